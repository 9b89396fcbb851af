"""The guide's sentences about the result of each move.

An outcome is shown only while its condition holds, so the guide never describes a result that didn't
happen. The sentence that first uses a term also explains it. The shortest wording of each sentence
fits in 76 columns.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Final

from tui.dashboard.path.situation import Situation
from tui.scene import StepCaption
from tui.status.details.key_writes import key_writes


@dataclass(frozen=True)
class Outcome:
    """One way in which a step can end. `{at}` in a text is the current `Situation`."""

    events: tuple[str, ...]
    """Wordings of what has happened, longest first."""
    rule: str = ""
    """The sentence that a student should remember."""
    term: str = ""
    """The words to emphasize in the rule."""
    has_happened: Callable[[Situation], bool] = lambda _: True
    special_case: Outcome | None = None
    """The outcome that replaces this one if both have happened."""


def describe(outcomes: Iterable[Outcome], at: Situation) -> StepCaption:
    """Return the caption of the first outcome that has happened. Without one, it is blank."""
    for outcome in outcomes:
        if outcome.has_happened(at):
            if outcome.special_case is not None and outcome.special_case.has_happened(at):
                return describe([outcome.special_case], at)
            events = tuple(event.format(at=at) for event in outcome.events)
            return StepCaption(events, outcome.rule.format(at=at), outcome.term)
    return StepCaption()


def _has_sloppy_quorum(at: Situation) -> bool:
    """Return whether the quorum of the latest write counted a hint."""
    results = (each.result for each in key_writes(at.view.followed)[-1:])
    return at.is_saved() and any(each and each.primaries < len(each.replicas) for each in results)


def _has_any_hint(at: Situation) -> bool:
    """Return whether any node has a hint for the victim. In a small cluster, a replica keeps it."""
    return any(at.victim in copy.hints_for for copy in at.copies.values())


def _replaces_master(at: Situation) -> bool:
    incidents = (each for each in at.open_incidents if each.is_failure_of(at.victim))
    stages = (stage for each in incidents for stage in each.stages if stage.name == "promoted")
    return any(stage.began and not stage.skipped for stage in stages)


# --- A failed node -------------------------------------------------------------------------------

_DECLARED_DEAD: Final = ("{at.victim} was killed, and the other nodes have declared it dead.",)
_MISSED: Final = (
    "{at.victim} missed the write of {at.value}, so {at.holder} keeps a hint: a copy to deliver later.",
    "{at.victim} missed {at.value}, so {at.holder} keeps a hint: a copy to deliver later.",
)
_QUORUM: Final = "Quorum: a write needs only {at.quorum} of its {at.replica_count} replicas."
DETECTED: Final = Outcome(
    events=_DECLARED_DEAD,
    rule="Failure detection: a node that stops answering is suspected, then dead.",
    term="Failure detection",
    special_case=Outcome(
        events=_DECLARED_DEAD,
        rule="{at.victim} was the master, so writes fail until another node is the new master.",
        term="new master",
        has_happened=_replaces_master,
    ),
)
HINT_KEPT: Final = Outcome(
    events=_MISSED,
    rule=_QUORUM,
    term="Quorum",
    has_happened=Situation.has_hint,
    special_case=Outcome(
        events=_MISSED,
        rule="Sloppy quorum: a hint counts toward the {at.quorum} copies that a write needs.",
        term="Sloppy quorum",
        has_happened=_has_sloppy_quorum,
    ),
)
HINT_DELIVERED: Final = Outcome(
    events=("{at.victim} is back, and received {at.value} from {at.repairer}'s hint.",),
    rule="Hinted handoff: another node keeps a missed write, and delivers it later.",
    term="Hinted handoff",
    has_happened=lambda at: at.is_repaired_by("hint"),
)
SAVED_BY_QUORUM: Final = Outcome(
    events=("The cluster saved {at.value} without {at.victim}.",),
    rule=_QUORUM,
    term="Quorum",
    has_happened=lambda at: at.is_saved() and at.quorum < at.replica_count,
    special_case=Outcome(
        events=(
            "The cluster saved {at.value} without {at.victim}, and keeps a hint: a copy to deliver later.",
            "The cluster saved {at.value} without {at.victim}, and keeps a hint: a copy for {at.victim}.",
        ),
        rule=_QUORUM,
        term="Quorum",
        has_happened=_has_any_hint,
    ),
)
SAVED_BY_MASTER: Final = Outcome(
    events=("The cluster saved {at.value} without {at.victim}.",),
    rule="Every write goes through a master, so one must be running.",
    term="master",
    has_happened=lambda at: at.is_saved() and not at.is_masterless(),
)
NOT_SAVED_BY_MASTER: Final = Outcome(
    events=("The cluster didn't confirm the write.",),
    rule=SAVED_BY_MASTER.rule,
    term="master",
    has_happened=lambda at: at.is_unconfirmed() and not at.is_masterless(),
)
NOT_SAVED: Final = Outcome(
    events=("The cluster didn't confirm the write.",), has_happened=Situation.is_unconfirmed
)
CAUGHT_UP: Final = Outcome(
    events=("{at.victim} is back, and stores {at.value}, like the other copies.",),
    rule="Replication: several nodes keep a copy, so the data outlives one of them.",
    term="Replication",
    has_happened=Situation.has_victim_caught_up,
)
RESTARTED: Final = Outcome(events=("{at.victim} is running again.",))

# --- A network split -----------------------------------------------------------------------------

SPLIT: Final = Outcome(
    events=("The network is split, and each side considers the other dead.",),
    rule="Network split: all nodes keep running, but no message crosses the wall.",
    term="Network split",
)
_ONE_SIDE: Final = ("One side saved {at.value}. The other side doesn't know about it.",)
SAVED_ON_ONE_SIDE: Final = Outcome(
    events=_ONE_SIDE,
    rule="Availability: a hint counts as a copy, so any {at.quorum} nodes can save a write.",
    term="Availability",
    has_happened=Situation.is_saved,
    special_case=Outcome(
        events=_ONE_SIDE,
        rule="Sloppy quorum: a hint counts as a copy, so any {at.quorum} nodes can save a write.",
        term="Sloppy quorum",
        has_happened=_has_sloppy_quorum,
    ),
)
CONFLICT: Final = Outcome(
    events=("The two sides now store different values: {at.value}.",),
    rule="Conflict: neither write knew of the other, so neither one is newer.",
    term="Conflict",
    has_happened=Situation.has_conflict,
)
SIBLINGS_KEPT: Final = Outcome(
    events=("The split has healed, and each replica kept both {at.value}.",),
    rule="Siblings: conflicting values are all kept, so that no write is lost.",
    term="Siblings",
    has_happened=Situation.has_siblings,
)
HEALED: Final = Outcome(events=("The split has healed.",))
SIBLINGS_TRACED: Final = Outcome(
    events=("The Keys tab shows why neither value replaced the other.",),
    rule="Version vector: each value records which earlier writes it has seen.",
    term="Version vector",
    has_happened=Situation.has_siblings,
)
SIBLINGS_REPLACED: Final = Outcome(
    events=("A new write had seen both siblings, so {at.value} replaced them.",),
    rule="Siblings stay until a client that has read them all writes a new value.",
    term="Siblings",
    has_happened=Situation.is_replicated,
)

# --- A lost hint ---------------------------------------------------------------------------------

OUTDATED: Final = Outcome(
    events=("{at.wiped} lost the hint, so {at.victim} is back without {at.value}.",),
    rule="Without a hint, a replica stays outdated until something repairs it.",
    term="outdated",
    has_happened=Situation.is_victim_outdated,
)
REPAIRED_BY_ANTI_ENTROPY: Final = Outcome(
    events=(
        "{at.victim} received {at.value} from {at.repairer}, although no client asked for it.",
    ),
    rule="Anti-entropy: replicas compare checksums (hashes), and copy what differs.",
    term="Anti-entropy",
    has_happened=lambda at: at.is_repaired_by("anti-entropy"),
)
REPAIRED_BY_READ: Final = Outcome(
    events=("The read found that {at.victim} was outdated, and gave it {at.value}.",),
    rule="Read repair: a read updates the outdated replicas of its own key.",
    term="Read repair",
    has_happened=lambda at: at.is_repaired_by("read repair", "own read"),
)
REPAIRED_OTHERWISE: Final = Outcome(
    events=("{at.victim} received {at.value} in another way than this experiment shows.",),
    has_happened=Situation.is_repaired,
)

# --- A change of the members ---------------------------------------------------------------------

STILL_DEAD: Final = Outcome(events=("The timers run again, and {at.victim} is still dead.",))
REBUILT: Final = Outcome(
    events=("{at.victim} was removed, and other nodes now store its replicas.",),
    rule="Re-replication: the remaining nodes copy the partitions of a dead node.",
    term="Re-replication",
    has_happened=Situation.is_rebuilt,
)
RETURNED: Final = Outcome(
    events=("{at.victim} is a member again, and has copied its replicas back.",),
    rule="Re-replication restores {at.replica_count} replicas of each key when the members change.",
    term="Re-replication",
    has_happened=lambda at: at.victim in at.replicas and at.has_victim_caught_up(),
)
_COPIED: Final = (
    "{at.newcomer} joined, and copied {at.join.to_new_nodes} of the cluster's "
    "{at.ring_replica_count} replicas"
)
_REBALANCING: Final = "Rebalancing: a new node takes over its share of the data."
JOINED: Final = Outcome(
    events=(f"{_COPIED}.",),
    rule=_REBALANCING,
    term="Rebalancing",
    has_happened=lambda at: at.join is not None,
    special_case=Outcome(
        events=(f"{_COPIED} ({{at.replica_count}} per partition).",),
        rule=_REBALANCING,
        term="Rebalancing",
        has_happened=lambda at: bool(at.replicas),
    ),
)
MOVED: Final = Outcome(
    events=("Of {at.ring_replica_count} replicas, {at.moves}.",),
    rule="Rebalancing moves only those replicas. All others stay in place.",
    term="Rebalancing",
    has_happened=JOINED.has_happened,
)
GROWN: Final = Outcome(events=("A new node has joined the cluster.",))

# --- Other designs -------------------------------------------------------------------------------

_WRITERS: Final = (
    "In the split, masterless took writes through {at.designs[masterless].writers} nodes, "
    "majority through {at.designs[majority].writers}."
)
COMPARING: Final = Outcome(
    events=("Each design meets the same split.",),
    rule="Four have a master, which takes every write.",
    term="master",
)
TRADE_OFF: Final = Outcome(
    events=(f"{_WRITERS} Failover lost {{at.designs[failover].lost}}.", _WRITERS),
    rule="Trade-off: masterless lost no write, but had {at.designs[masterless].stale} (old values).",
    term="Trade-off",
    has_happened=Situation.shows_trade_off,
)
COMPARED: Final = Outcome(events=(_WRITERS,), has_happened=lambda at: bool(at.designs))
NOT_COMPARED: Final = Outcome(events=("The comparison didn't finish.",))
