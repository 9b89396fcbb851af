"""The experiments of the path, in order. Each is one record, which `runner` performs."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from cluster.config import MS
from cluster.experiments.compare.rerun import COMPARED_DESIGNS
from tui.dashboard.demo import outcomes
from tui.dashboard.demo.moves import ALL_TIMERS, Experiment, Move, Onset, Repetition, Wait
from tui.dashboard.demo.outcomes import Outcome
from tui.dashboard.demo.situation import Situation
from tui.guided import StepPicture


def _obstacle_to_hint(at: Situation) -> str:
    if at.view.nodes[at.victim].process != "gone" or at.victim in at.replicas:
        return ""
    if any(each.is_failure_of(at.victim) and each.removed for each in at.view.incidents):
        return f"{at.victim} left the ring"
    return f"{at.victim} doesn't store {at.key}"


# --- The moves that several experiments share ----------------------------------------------------

_DETECTION: Final = Wait(("Wait for the detection.",), 1_500 * MS)
RECOVERY: Final = Wait(("Wait for the recovery.",), 1_500 * MS)

_KILL: Final = Move(
    operation="kill",
    offers=("kill {at.victim}{at.role}", "kill {at.victim}"),
    wait=_DETECTION,
    is_done=Situation.is_detected,
    outcomes=(outcomes.DETECTED,),
)
_MISS_WRITE: Final = Move(
    operation="write",
    offers=("write a value of {at.key} that {at.victim} will miss", "write {at.key}"),
    is_done=Situation.has_hint,
    is_implied=True,
    outcomes=(outcomes.HINT_KEPT,),
)
_START: Final = Move(
    operation="start",
    offers=("start {at.victim}",),
    wait=RECOVERY,
    is_done=Situation.has_recovered,
    key="start",
)
_FINISH_RECOVERY: Final = Move(operation="release", key=None, is_done=Situation.has_recovered)
"""Follows a delivery of hints. Anti-entropy is held until then, because it could arrive first."""
_READ: Final = Move(operation="read", needs_hold=True)

# --- A failed node -------------------------------------------------------------------------------

_FAILURE: Final = Experiment(
    name="failure",
    title="a failure",
    problem="a node fails",
    is_possible=lambda cluster: cluster.has_peers and not cluster.keeps_hints,
    moves=(
        replace(_KILL, key="kill"),
        replace(
            _MISS_WRITE,
            is_done=Situation.is_written,
            may_fail=True,
            outcomes=(
                outcomes.SAVED_BY_QUORUM,
                outcomes.SAVED_BY_MASTER,
                outcomes.NOT_SAVED_BY_MASTER,
                outcomes.NOT_SAVED,
            ),
        ),
        replace(_START, outcomes=(outcomes.CAUGHT_UP, outcomes.RESTARTED), solves="a node fails"),
    ),
)
_HINT: Final = Experiment(
    name="hint",
    title="hinted handoff",
    problem="a node misses a write",
    leaves_replicas_different=True,
    is_possible=lambda cluster: cluster.keeps_hints,
    moves=(
        replace(
            _KILL,
            key="kill",
            onset=Onset(outcomes.KILLED, ("see who notices",)),
            solves="a node goes silent",
        ),
        replace(_MISS_WRITE, solves="a replica is down"),
        replace(
            _START,
            offers=("start {at.victim}, so that it receives {at.value}", *_START.offers),
            is_done=lambda at: at.is_victim_back() and at.is_replicated(),
            timers=ALL_TIMERS,
            onset=Onset(outcomes.RESTARTED_OUTDATED, ("let the time run",)),
        ),
        replace(
            _FINISH_RECOVERY,
            outcomes=(outcomes.HINT_DELIVERED, outcomes.REPAIRED_OTHERWISE, outcomes.RESTARTED),
            solves="a node misses a write",
        ),
    ),
    obstacle=_obstacle_to_hint,
)

# --- A network split -----------------------------------------------------------------------------

_ON_KEYS_TAB: Final = StepPicture(explains_siblings=True)
_FORK: Final = Experiment(
    name="fork",
    title="stale reads and siblings",
    problem="the network splits",
    leaves_replicas_different=True,
    alarms=("member-away", "views-differ", "split"),
    is_possible=lambda cluster: cluster.forks_keys,
    moves=(
        Move(
            operation="split",
            offers=("split the network",),
            wait=_DETECTION,
            is_done=Situation.is_detected,
            outcomes=(outcomes.SPLIT,),
        ),
        Move(
            operation="write",
            offers=("write {at.key} on one side", "write on one side"),
            is_done=Situation.is_written,
            side="small",
            outcomes=(outcomes.SAVED_WITH_HINTS, outcomes.SAVED_ON_ONE_SIDE),
        ),
        replace(
            _READ,
            offers=("read {at.key} on the other side", "read on the other side"),
            side="large",
            outcomes=(outcomes.STALE_READ, *outcomes.OTHER_READS),
        ),
        Move(
            operation="write",
            offers=("write another value on the other side", "write on the other side"),
            is_done=Situation.has_conflict,
            side="large",
            outcomes=(outcomes.CONFLICT,),
        ),
        Move(
            operation="heal",
            offers=("heal the split",),
            wait=RECOVERY,
            is_done=lambda at: at.has_siblings() or at.has_recovered(),
            key="undo",
            timers=ALL_TIMERS,
        ),
        replace(
            _FINISH_RECOVERY,
            outcomes=(outcomes.SIBLINGS_KEPT, outcomes.HEALED),
            solves="two writes are concurrent",
        ),
        replace(
            _READ,
            offers=("see what a client reads now", "read {at.key}"),
            outcomes=(outcomes.SIBLINGS_READ, *outcomes.OTHER_READS),
        ),
        Move(
            operation="open",
            offers=("see how the replicas recognized the siblings", "see the siblings"),
            is_done=lambda at: at.screen == "key",
            key="key",
            tab="key",
            focus=("siblings",),
            picture=_ON_KEYS_TAB,
            outcomes=(outcomes.SIBLINGS_TRACED,),
        ),
        Move(
            operation="write",
            offers=("merge {at.value} into one value", "merge the siblings"),
            is_done=Situation.is_replicated,
            merges=True,
            tab="key",
            focus=("siblings",),
            picture=_ON_KEYS_TAB,
            outcomes=(outcomes.SIBLINGS_MERGED,),
        ),
    ),
)

# --- A lost hint ---------------------------------------------------------------------------------

_WITH_OUTDATED: Final = StepPicture(contrasts_outdated=True)
_PAUSES_CLIENTS: Final = (
    "Other clients pause until both nodes are back.",
    "Other clients pause briefly.",
)
_WITH_LOST_HINT: Final = _WITH_OUTDATED._replace(draws_lost_hint=True)
_KEEP_HINT: Final = (
    replace(
        _KILL,
        offers=(
            "let {at.victim} miss a write, as in the first experiment",
            "let {at.victim} miss a write",
        ),
        outcomes=(),
    ),
    Move(operation="write", key=None, is_done=Situation.has_hint, outcomes=(outcomes.HINT_AGAIN,)),
)
_LOSE_HINT: Final = (
    Move(
        operation="write",
        offers=("wipe the disk with the hint, and then start {at.victim}", "lose the hint"),
        wait=Wait(("One moment.",), 3_000 * MS, caption=outcomes.LOSING_HINT),
        is_done=Situation.has_hint,
        uses_second_key=True,  # No client reads this key, so only anti-entropy can repair it.
    ),
    # Requests for the partitions that both nodes share would fail until the victim is back.
    Move(
        operation="wipe",
        key=None,
        is_done=Situation.is_holder_back,
        timers=ALL_TIMERS,
        pauses_clients=True,
        remark=_PAUSES_CLIENTS,
    ),
    Move(
        operation="start",
        key=None,
        is_done=Situation.has_only_repairs_left,
        timers=ALL_TIMERS,
        pauses_clients=True,
        remark=_PAUSES_CLIENTS,
    ),
    Move(
        operation="look",
        key=None,
        timers=ALL_TIMERS,
        picture=_WITH_LOST_HINT,
        outcomes=(outcomes.HINT_LOST, outcomes.REPAIRED_OTHERWISE),
    ),
)
_LOST_HINT: Final = Experiment(
    name="lost hint",
    title="read repair and anti-entropy",
    problem="a hint is lost",
    leaves_replicas_different=True,
    is_possible=lambda cluster: cluster.survives_wipe,
    moves=(
        *_KEEP_HINT,
        *_LOSE_HINT,
        replace(
            _READ,
            offers=("see what a client gets if its read asks {at.victim}", "read {at.key}"),
            is_done=lambda at: at.is_replicated() or at.has_read_missed_victim(),
            repetition=Repetition(Situation.has_read_missed_victim, ("read {at.key} again",)),
            timers=ALL_TIMERS,
            asks_victim=True,
            picture=_WITH_OUTDATED,
            outcomes=(outcomes.REPAIRED_BY_READ, outcomes.READ_MISSED, *outcomes.OTHER_READS),
            solves="a read finds an old copy",
        ),
        Move(
            operation="look",
            offers=("look at a key that no client reads", "look at another key"),
            timers=ALL_TIMERS,
            uses_second_key=True,
            picture=_WITH_LOST_HINT,
            outcomes=(outcomes.UNREAD, outcomes.REPAIRED_OTHERWISE),
        ),
        Move(
            operation="release",
            offers=("let the replicas compare their data", "compare the replicas"),
            wait=Wait(("Wait for the repair.",), 1_500 * MS),
            is_done=lambda at: at.is_replicated() and at.has_recovered(),
            uses_second_key=True,
            picture=_WITH_OUTDATED,
            outcomes=(outcomes.REPAIRED_BY_ANTI_ENTROPY, outcomes.REPAIRED_OTHERWISE),
            solves="an old copy is never read",
        ),
    ),
    is_ready=Situation.is_safe_to_wipe,
    unready_texts=(
        "A wipe isn't safe while a replica might be incomplete. Wait, or choose another experiment with o.",
        "A replica might be incomplete. Wait, or choose another experiment with o.",
    ),
    obstacle=_obstacle_to_hint,
)

# --- A change of the members ---------------------------------------------------------------------

_WITH_COUNTS: Final = StepPicture(counts_replicas=True)
_REBUILD: Final = Experiment(
    name="rebuild",
    title="re-replication",
    problem="a node stays dead",
    is_possible=lambda cluster: cluster.keeps_hints and cluster.removes_soon,
    moves=(
        replace(
            _KILL,
            offers=("kill {at.victim}, and leave it dead", "kill {at.victim}"),
            focus=("ring", "membership"),
            picture=_WITH_COUNTS,
            outcomes=(outcomes.REPLICAS_MISSING,),
        ),
        Move(
            operation="release",
            offers=(
                "skip to the time at which the cluster gives up on {at.victim}",
                "skip to {at.victim}'s removal",
            ),
            wait=Wait(("Wait for the new replicas.",), 2_500 * MS, caption=outcomes.STILL_DEAD),
            is_done=Situation.is_rebuilt,
            timers=("hint-expiry",),  # The nodes then skip the rest of the removal's timeout.
            focus=("ring", "messages"),
            picture=_WITH_COUNTS,
            outcomes=(outcomes.REBUILT,),
            solves="a node stays dead",
        ),
        replace(
            _START,
            offers=("start {at.victim} after all", *_START.offers),
            is_done=lambda at: at.has_recovered() and at.is_replicated(),
            focus=("ring", "messages"),
            picture=_WITH_COUNTS,
            outcomes=(outcomes.RETURNED, outcomes.RESTARTED),
        ),
    ),
)
_JOIN: Final = Experiment(
    name="join",
    title="consistent hashing",
    problem="a node is added",
    is_possible=lambda cluster: cluster.is_masterless,
    moves=(
        Move(
            operation="add",
            offers=("add a node",),
            wait=Wait(("Wait for the new node.",), 1_500 * MS),
            is_done=Situation.has_joined,
            key="add",
            focus=("ring", "membership"),
            picture=_WITH_COUNTS,
            outcomes=(outcomes.JOINED, outcomes.GROWN),
        ),
        Move(
            operation="open",
            offers=("see why so little moved",),
            is_done=lambda at: at.screen == "ring",
            key="ring",
            tab="ring",
            focus=("moves",),
            picture=StepPicture(explains_join=True),
            outcomes=(outcomes.MOVED, outcomes.GROWN),
            solves="a node is added",
        ),
    ),
    is_ready=lambda at: at.is_established() and at.has_settled_ring(),
)

# --- Other designs -------------------------------------------------------------------------------


def _add_design(count: int, outcome: Outcome, *offers: str) -> Move:
    """Return the move that shows the first `count` designs."""
    designs = COMPARED_DESIGNS[:count]
    return Move(
        operation="compare",
        offers=offers,
        tab="compare",
        focus=("designs",),
        picture=StepPicture(designs=designs),
        outcomes=(outcome, outcomes.COMPARED, outcomes.NOT_COMPARED),
    )


_DESIGNS: Final = Experiment(
    name="compare",
    title="other designs",
    problem="a split forces a choice",
    is_possible=lambda cluster: cluster.compares and cluster.holds_timers,
    moves=(
        _add_design(1, outcomes.MAJORITY, "compare designs in a split", "compare designs"),
        _add_design(2, outcomes.FAILOVER, "try a master that needs no majority", "try failover"),
        _add_design(3, outcomes.MASTERLESS, "try the masterless design", "try masterless"),
        replace(
            _add_design(3, outcomes.CHOICE, "see what each design gives up", "see the choice"),
            picture=StepPicture(designs=COMPARED_DESIGNS, states_choice=True),
            solves="a split forces a choice",
        ),
    ),
)
_ALL_DESIGNS: Final = replace(
    _DESIGNS,
    is_possible=lambda cluster: cluster.compares and not cluster.holds_timers,
    moves=(
        Move(
            operation="compare",
            offers=("give five designs the same fault", "compare five designs"),
            wait=Wait(("Wait for the results.",), 1_500 * MS),
            is_done=lambda at: not at.is_comparing(),
            tab="compare",
        ),
    ),
)
"""The comparison of a demo without holds, which has no guide to explain one design at a time."""

EXPERIMENTS: Final = (_FAILURE, _HINT, _FORK, _LOST_HINT, _REBUILD, _JOIN, _DESIGNS, _ALL_DESIGNS)
