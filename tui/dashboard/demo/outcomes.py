"""The guide's sentences about the result of each step.

An outcome is shown only while its condition holds, so the guide never describes a result that didn't
happen. No condition depends on the order of two replies, so every run teaches the same terms. The
sentence that first uses a term also explains it. The longest wording of each sentence fits in 116
columns, and the shortest one in 76.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Final

from tui.dashboard.demo.situation import Situation
from tui.guided import StepCaption


@dataclass(frozen=True)
class Outcome:
    """One way in which a step can end. `{at}` in a text is the current `Situation`."""

    headline: str
    """The result in plain words. The site shows it above the sentences."""
    events: tuple[str, ...]
    """Wordings of what has happened, longest first."""
    rules: tuple[str, ...] = ("",)
    """Wordings of the sentence that a student should remember, longest first."""
    term: str = ""
    """The words to emphasize in the rule."""
    has_happened: Callable[[Situation], bool] = lambda _: True
    special_case: Outcome | None = None
    """The outcome that replaces this one if both have happened."""
    site_events: str = ""
    site_rule: str = ""
    """The site's wordings, where they differ. The site has another picture and more room, and its
    reader might have skipped the introduction.
    """


def filled(templates: Iterable[str], at: Situation) -> tuple[str, ...]:
    return tuple(each.format(at=at) for each in templates)


def first_happened(outcomes: Iterable[Outcome], at: Situation) -> Outcome | None:
    for outcome in outcomes:
        if outcome.has_happened(at):
            special_cases = [outcome.special_case] if outcome.special_case is not None else []
            return first_happened(special_cases, at) or outcome
    return None


def describe(outcomes: Iterable[Outcome], at: Situation) -> StepCaption:
    """Return the caption of the first outcome that has happened. Without one, it is blank."""
    outcome = first_happened(outcomes, at)
    if outcome is None:
        return StepCaption()
    return StepCaption(filled(outcome.events, at), filled(outcome.rules, at), outcome.term)


def _has_any_hint(at: Situation) -> bool:
    """Return whether any node has a hint for the victim. In a small cluster, a replica keeps it."""
    return any(at.victim in copy.hints_for for copy in at.copies.values())


def _replaces_master(at: Situation) -> bool:
    incidents = (each for each in at.open_incidents if each.is_failure_of(at.victim))
    stages = (stage for each in incidents for stage in each.stages if stage.name == "promoted")
    return any(stage.began and not stage.skipped for stage in stages)


OTHER_READS: Final = (
    Outcome(
        headline="The client gets {at.got}",
        events=("A client read {at.key}, and got {at.got}.",),
        has_happened=Situation.has_answer,
    ),
    Outcome(headline="The client gets no value", events=("The client's read returned no value.",)),
)
"""The outcomes of a read that doesn't have its step's intended result."""

# --- A failed node -------------------------------------------------------------------------------

_DECLARED_DEAD: Final = (
    "{at.victim} was killed. It stopped answering pings, so the other nodes suspected it, and then declared it dead.",
    "{at.victim} was killed, and the other nodes have declared it dead.",
)
_QUORUM: Final = ("Quorum: a write needs only {at.quorum} of its {at.replica_count} replicas.",)
KILLED: Final = Outcome(
    headline="{at.victim} is down",
    events=(
        "No client can reach {at.victim}'s replica (copy) of {at.key}, but {at.survivors} still have {at.value}.",
    ),
    rules=(
        "Each slice of the ring is a share of the keys. The slices with a replica on {at.victim} have turned amber.",
    ),
    has_happened=lambda at: at.view.nodes[at.victim].process == "gone",
)
DETECTED: Final = Outcome(
    headline="The other nodes notice",
    events=_DECLARED_DEAD,
    rules=(
        "Failure detection: nodes ping each other. A silent node might only be slow, so it is a suspect until a timeout.",
        "Failure detection: a node that ignores pings is first a suspect, then dead.",
    ),
    term="Failure detection",
    special_case=Outcome(
        headline="The master is gone",
        events=_DECLARED_DEAD,
        rules=("{at.victim} was the master, so writes fail until another node is the new master.",),
        term="new master",
        has_happened=_replaces_master,
    ),
    site_events="No master (a node in charge) is watching, so the nodes ping each other. {at.victim} didn't answer, so the others declared it dead.",
    site_rule="This is called failure detection.",
)
HINT_KEPT: Final = Outcome(
    headline="The write succeeds anyway",
    events=(
        "{at.victim} missed the write of {at.value}, so the fallback node {at.holder} keeps a hint: a copy for {at.victim}, to be delivered later.",
        "{at.victim} missed {at.value}, so the fallback node {at.holder} keeps a hint: a copy for {at.victim}.",
    ),
    rules=(
        "Sloppy quorum: a write is saved once any {at.quorum} nodes have stored it, even if one of them only keeps a hint.",
        "Sloppy quorum: any {at.quorum} stored copies save a write, even if one is a hint.",
    ),
    term="Sloppy quorum",
    has_happened=Situation.has_hint,
    site_events="{at.survivors} store {at.value}. {at.victim} missed it, so its {at.old_value} is outdated. {at.holder} keeps {at.value} for {at.victim}, as a note called a hint.",
    site_rule="A write needs only {at.quorum} copies. A hint can be one of them, which is called a sloppy quorum.",
)
RESTARTED_OUTDATED: Final = Outcome(
    headline="{at.victim} restarts with an old value",
    events=(
        "Its disk still has {at.old_value}. {at.holder} still keeps the hint with {at.value}.",
    ),
    has_happened=lambda at: (
        at.view.nodes[at.victim].process == "running" and at.is_victim_outdated() and at.has_hint()
    ),
)
HINT_DELIVERED: Final = Outcome(
    headline="The write has arrived",
    events=(
        "{at.victim} is back, and received {at.value} from {at.repairer}'s hint. The Recovery view, at the bottom, lists the stages.",
        "{at.victim} is back, and received {at.value} from {at.repairer}'s hint.",
    ),
    rules=("Hinted handoff: a fallback node delivers its hints when the replica returns.",),
    term="Hinted handoff",
    has_happened=lambda at: at.is_repaired_by("hint"),
    site_events="{at.repairer} delivered {at.value} to {at.victim}, and deleted the hint. The write survived the failure, and no master was involved.",
    site_rule="Hinted handoff: a hint is delivered when its node returns, so all replicas agree again.",
)
SAVED_BY_QUORUM: Final = Outcome(
    headline="The write succeeds anyway",
    events=("The cluster saved {at.value} without {at.victim}.",),
    rules=_QUORUM,
    term="Quorum",
    has_happened=lambda at: at.is_saved() and at.quorum < at.replica_count,
    special_case=Outcome(
        headline="The write succeeds anyway",
        events=(
            "The cluster saved {at.value} without {at.victim}, and keeps a hint: a copy that names the replica that missed it.",
            "The cluster saved {at.value} without {at.victim}, and keeps a hint: a copy for {at.victim}.",
        ),
        rules=_QUORUM,
        term="Quorum",
        has_happened=_has_any_hint,
    ),
)
SAVED_BY_MASTER: Final = Outcome(
    headline="The write succeeds anyway",
    events=("The cluster saved {at.value} without {at.victim}.",),
    rules=("Every write goes through a master, so one must be running.",),
    term="master",
    has_happened=lambda at: at.is_saved() and not at.is_masterless(),
)
NOT_SAVED_BY_MASTER: Final = Outcome(
    headline="The write isn't confirmed",
    events=("The cluster didn't confirm the write.",),
    rules=SAVED_BY_MASTER.rules,
    term="master",
    has_happened=lambda at: at.is_unconfirmed() and not at.is_masterless(),
)
NOT_SAVED: Final = Outcome(
    headline="The write isn't confirmed",
    events=("The cluster didn't confirm the write.",),
    has_happened=Situation.is_unconfirmed,
)
CAUGHT_UP: Final = Outcome(
    headline="{at.victim} has caught up",
    events=("{at.victim} is back, and stores {at.value}, like the other copies.",),
    rules=("Replication: several nodes keep a copy, so the data outlives one of them.",),
    term="Replication",
    has_happened=Situation.has_victim_caught_up,
)
RESTARTED: Final = Outcome(
    headline="{at.victim} is back", events=("{at.victim} is running again.",)
)

# --- A network split -----------------------------------------------------------------------------

SPLIT: Final = Outcome(
    headline="The network is split",
    events=(
        "All nodes keep running, but no message crosses the red wall, so each side has declared the other side dead.",
        "No message crosses the wall, so each side has declared the other side dead.",
    ),
    rules=(
        "Network split: a node can't tell whether a silent peer has crashed, or is only unreachable.",
        "Network split: to a node, an unreachable peer looks like a crashed one.",
    ),
    term="Network split",
    site_events="The key {at.key} has {at.replica_count} replicas (copies). No message crosses the red wall, so each side has declared the other side dead. Amber slices have a replica that one side can't reach.",
)
SAVED_WITH_HINTS: Final = Outcome(
    headline="One side accepts {at.value}",
    events=(
        "One side saved {at.value}. It can reach only the replica {at.replica_hint.holder}, so the fallback node {at.fallback_hint.holder} keeps the second copy, as a hint.",
        "One side saved {at.value}: on the replica {at.replica_hint.holder}, and as a hint on {at.fallback_hint.holder}.",
    ),
    rules=(
        "Availability: a side with {at.quorum} nodes can save a write, even if only one of them is a replica of the key.",
        "Availability: a side with {at.quorum} nodes can save a write, even with one replica.",
    ),
    term="Availability",
    has_happened=lambda at: at.is_saved_on_one_replica() and at.has_hints_on_fallback_and_replica(),
    site_events="{at.writer} stores {at.value}, but can't reach the other replicas. {at.fallback_hint.holder} and {at.replica_hint.holder} each keep a hint: a copy to deliver to {at.fallback_hint.target} or {at.replica_hint.target} later.",
    site_rule="Availability: a side with {at.quorum} nodes can still save writes.",
)
SAVED_ON_ONE_SIDE: Final = Outcome(
    headline="One side accepts {at.value}",
    events=("One side saved {at.value}. The other side doesn't know about it.",),
    rules=("Availability: a hint counts as a copy, so any {at.quorum} nodes can save a write.",),
    term="Availability",
    has_happened=Situation.is_saved,
)
STALE_READ: Final = Outcome(
    headline="The other side gets old data",
    events=(
        "A client on the other side read the cart, and got the old {at.got}, although {at.value} was already saved.",
        "A client on the other side got the old {at.got}, although {at.value} was saved.",
    ),
    rules=(
        "Stale read: the write's quorum counted a hint instead of a replica, so the read's quorum didn't overlap with it.",
        "Stale read: a hint counted instead of a replica, so the quorums didn't meet.",
    ),
    term="Stale read",
    has_happened=lambda at: at.got_stale() and at.is_saved_on_one_replica(),
    site_events="A client on the other side read {at.key}, and got the old {at.got}, although {at.value} was already saved.",
    site_rule="This is called a stale read. The wall has kept the write from the replicas that the read asked.",
)
CONFLICT: Final = Outcome(
    headline="The other side writes too",
    events=(
        "A client on the other side wrote too, so the two sides now store different values: {at.value}.",
        "The two sides now store different values: {at.value}.",
    ),
    rules=(
        "Concurrent writes: neither writer had seen the other's value, so neither value may replace the other.",
        "Concurrent writes: neither writer had seen the other's value.",
    ),
    term="Concurrent writes",
    has_happened=Situation.has_conflict,
    site_events="Both writes were saved, so {at.key} now has two values: {at.value}. Which one will win when the network heals?",
    site_rule="Concurrent writes: neither writer had seen the other's value.",
)
SIBLINGS_KEPT: Final = Outcome(
    headline="Both values survive",
    events=(
        "The split has healed, and the hints have been delivered. Each replica kept both {at.value}.",
        "The hints have been delivered, and each replica kept both {at.value}.",
    ),
    rules=("Siblings: the replicas keep all concurrent values, so neither write is lost.",),
    term="Siblings",
    has_happened=lambda at: at.has_siblings() and not at.has_any_hints(),
    site_events="The hints were delivered. Neither writer had seen the other's value, so every replica keeps both {at.value}.",
    site_rule="The values are called siblings, and the client must merge them.",
)
HEALED: Final = Outcome(headline="The network is whole again", events=("The split has healed.",))
SIBLINGS_READ: Final = Outcome(
    headline="The client gets both values",
    events=("A client read the cart, and got both {at.got}.",),
    rules=(
        "A read returns all siblings, because only the client's application knows how to merge them.",
        "A read returns all siblings, because only the client can merge them.",
    ),
    term="all siblings",
    has_happened=lambda at: at.has_siblings() and at.got_newest(),
    site_rule="A read returns all siblings, because only the client knows how to merge them.",
    site_events="A client read {at.key}, and got both {at.got}.",
)
SIBLINGS_TRACED: Final = Outcome(
    headline="Neither had seen the other",
    events=(
        "Each value counts the writes that it has seen, per node. {at.value} have each seen a write that the other hasn't.",
        "{at.value} have each seen a write that the other hasn't.",
    ),
    rules=(
        "Version vector: these counters show that neither value is newer, so both must stay.",
        "Version vector: each value is ahead in one counter, so neither is newer.",
    ),
    term="Version vector",
    has_happened=Situation.has_sibling_counters,
    site_events="Each value has one counter for each node that has received a write. {at.sibling_comparison}",
    site_rule="These counters are a version vector. A value replaces another only if it is behind in no counter.",
)
SIBLINGS_MERGED: Final = Outcome(
    headline="One value again",
    events=(
        "The client merged the siblings, and wrote {at.value}. That write had seen both values, so it replaced them.",
        "The client had seen both siblings, so its write of {at.value} replaced them.",
    ),
    rules=("Siblings stay until a client that has read them all writes a new value.",),
    term="Siblings",
    has_happened=Situation.is_replicated,
    site_events="The client read both siblings first, so its write of {at.value} replaced them.",
    site_rule="Both sides saved a write during the split, and the siblings preserved both.",
)

# --- A lost hint ---------------------------------------------------------------------------------

HINT_AGAIN: Final = Outcome(
    headline="Another hint is kept",
    events=(
        "{at.victim} is down and has missed {at.value}, so {at.holder} keeps a hint for it, as before.",
    ),
    rules=("Only {at.holder} has that hint. What happens if {at.holder} loses its disk?",),
    has_happened=Situation.has_hint,
)
LOSING_HINT: Final = Outcome(
    headline="The hint gets lost",
    events=("{at.victim} misses another write, and its hints are lost.",),
)
HINT_LOST: Final = Outcome(
    headline="{at.victim} is left with an old value",
    events=(
        "{at.wiped} lost its disk before {at.victim} returned. {at.wiped} can copy its own partitions back, but not the hint with {at.value}.",
        "{at.wiped} lost its disk before {at.victim} returned, and with it the hint with {at.value}.",
    ),
    rules=(
        "A hint can be lost. The replica {at.victim} is then outdated: it still has {at.old_value}, and no hint will come.",
        "A hint can be lost. {at.victim} is then outdated: it still has {at.old_value}.",
    ),
    term="outdated",
    has_happened=Situation.is_victim_outdated,
)
REPAIRED_BY_READ: Final = Outcome(
    headline="A read repairs the old value",
    events=(
        "{at.victim} answered with the old {at.old_value}, but the read also asked a replica with the newer {at.got}. The client got {at.got}.",
        "{at.victim} answered with the old {at.old_value}, but the client still got {at.got}.",
    ),
    rules=(
        "Read repair: the coordinator combines the answers, and sends the result to each outdated replica that it asked.",
        "Read repair: a read updates the outdated replicas that it has asked.",
    ),
    term="Read repair",
    has_happened=lambda at: (
        at.got_newest() and at.has_read_met_outdated() and at.is_repaired_by("read repair")
    ),
    site_rule="Read repair: the node that handles a read combines the answers, and sends the result to each outdated replica that it asked.",
)
READ_MISSED: Final = Outcome(
    headline="The read missed {at.victim}",
    events=("This read got no answer from {at.victim}, so {at.victim} is still outdated.",),
    rules=("A read can repair only the replicas that have answered it.",),
    has_happened=Situation.has_read_missed_victim,
)
UNREAD: Final = Outcome(
    headline="No client reads this key",
    events=(
        "The columns now show another key, {at.key}. {at.victim} also missed a write of that key, whose hint was lost too.",
        "{at.victim} also missed a write of another key, {at.key}, and that hint is gone.",
    ),
    rules=(
        "Read repair fixes only the keys that clients read. No client reads this key, so {at.victim} would never get it.",
        "Read repair fixes only the keys that clients read, and none reads this one.",
    ),
    term="only the keys that clients read",
    has_happened=Situation.is_victim_outdated,
    site_events="The picture now shows another key, {at.key}. {at.victim} also missed a write of that key, whose hint was lost too.",
)
REPAIRED_BY_ANTI_ENTROPY: Final = Outcome(
    headline="The replicas repair it themselves",
    events=(
        "{at.victim} received {at.value} from {at.repairer}, although no client asked for it.",
    ),
    rules=(
        "Anti-entropy: in the background, replicas regularly compare hashes of their data, and copy what differs.",
        "Anti-entropy: replicas compare hashes of their data, and copy what differs.",
    ),
    term="Anti-entropy",
    has_happened=lambda at: at.is_repaired_by("anti-entropy"),
    site_rule="Anti-entropy: in the background, replicas regularly compare hashes (short fingerprints) of their data, and copy what differs.",
)
REPAIRED_OTHERWISE: Final = Outcome(
    headline="{at.victim} has caught up",
    events=("{at.victim} received {at.value} in another way than this experiment shows.",),
    has_happened=Situation.has_victim_caught_up,
)

# --- A change of the members ---------------------------------------------------------------------

REPLICAS_MISSING: Final = Outcome(
    headline="{at.victim} stays dead",
    events=(
        "This time, {at.victim} stays dead. It stored {at.victim_partition_count} of the {at.partition_count} partitions, which now have one replica fewer.",
        "{at.victim} stays dead, so {at.victim_partition_count} of the {at.partition_count} partitions have one replica fewer.",
    ),
    rules=(
        "Fewer replicas are a risk: if the disks of a key's remaining replicas fail too, that key is lost.",
        "Fewer replicas are a risk: a key is lost if its remaining disks fail too.",
    ),
    term="Fewer replicas",
)
STILL_DEAD: Final = Outcome(
    headline="{at.victim} doesn't return",
    events=("The demo skips the wait for {at.victim}'s removal.",),
)
REBUILT: Final = Outcome(
    headline="Other nodes replace {at.victim}",
    events=(
        "{at.victim} was removed from the ring, and other nodes have copied its partitions. The cart is now on {at.replica_names}.",
        "{at.victim} was removed from the ring. The cart is now on {at.replica_names}.",
    ),
    rules=(
        "Re-replication: if a node stays dead for too long, a majority removes it, and copies its partitions to others.",
        "Re-replication: if a node stays dead too long, others take its partitions.",
    ),
    term="Re-replication",
    has_happened=Situation.is_rebuilt,
    site_events="{at.victim} was removed, and other nodes now store its partitions. The key {at.key} is on {at.replica_names}.",
)
RETURNED: Final = Outcome(
    headline="{at.victim} gets its partitions back",
    events=("{at.victim} is a member again, and has copied its partitions back to catch up.",),
    rules=(
        "Placement depends only on the list of members. That list is the same again, so {at.victim} gets the same partitions.",
        "Placement depends only on the members, so {at.victim} gets the same partitions.",
    ),
    term="Placement",
    has_happened=lambda at: at.victim in at.replicas and at.has_victim_caught_up(),
)
JOINED: Final = Outcome(
    headline="{at.newcomer} has joined",
    events=(
        "{at.newcomer} joined, and received {at.received_count} of the {at.ring_replica_count} replicas ({at.replica_count} for each of the {at.partition_count} partitions).",
        "{at.newcomer} joined, and received {at.received_count} of the {at.ring_replica_count} replicas.",
    ),
    rules=(
        "Rebalancing: a new node takes its share of the replicas from the other nodes.",
        "Rebalancing: a new node takes its share of the replicas.",
    ),
    term="Rebalancing",
    has_happened=lambda at: at.join is not None,
    site_events="Each slice of the ring is a partition of the keys, and {at.replica_count} nodes store a replica (a copy) of it. Of the {at.ring_replica_count} replicas, {at.moves}. They are circled in white.",
    site_rule="Rebalancing: a new node takes its share of the replicas, and their former nodes delete them.",
)
MOVED: Final = Outcome(
    headline="{at.unmoved_count} of {at.ring_replica_count} replicas stayed",
    events=("{at.unmoved_count} of the {at.ring_replica_count} replicas stayed where they were.",),
    rules=(
        "Consistent hashing: a join moves little more than the new node's own share of the data.",
        "Consistent hashing: a join moves little more than the new node's share.",
    ),
    term="Consistent hashing",
    has_happened=JOINED.has_happened,
    site_events="The partitions are fixed, and each one ranks the nodes by a hash: a number computed from their names. {at.newcomer} takes those that rank it highly. A limit on each node's load can move a few more.",
    site_rule="Consistent hashing: a join moves little more than the new node's share.",
)
GROWN: Final = Outcome(headline="A node has joined", events=("A new node has joined the cluster.",))

# --- Other designs -------------------------------------------------------------------------------


def _is_refused(at: Situation) -> bool:
    story = at.carts.get("majority")
    if story is None or story.small.masters or story.small.read is not None:
        return False
    return story.large.answer == "saved" and story.fate == "refused"


def _is_lost_in_split_brain(at: Situation) -> bool:
    story = at.carts.get("failover")
    if story is None or not all(side.masters for side in story.sides):
        return False
    is_discarded = set(story.small.masters) <= set(story.discarders)
    return is_discarded and story.small.is_stale and story.fate == "lost"


def _is_kept_as_sibling(at: Situation) -> bool:
    story = at.carts.get("masterless")
    if story is None or not story.small.is_stale:
        return False
    return story.fate == "kept" and story.large.value in story.after


MAJORITY: Final = Outcome(
    headline="Majority refuses the write",
    events=(
        "A master is one node that orders all writes, so they never conflict. This one needs a majority: 3 of the 5 nodes.",
        "A master is one node that orders all writes. This one needs 3 of 5 nodes.",
    ),
    rules=(
        "The price: the small side has no majority and no master, so it refuses all requests. But no saved write is lost.",
        "The price: the small side has no master, so it refuses all reads and writes.",
    ),
    term="The price",
    has_happened=_is_refused,
    site_events="A client on each side of a split reads the cart, and then writes it. This design has a master: one node that orders all writes. It needs a majority of the nodes.",
)
FAILOVER: Final = Outcome(
    headline="Failover loses the write",
    events=(
        "With failover, the small side thought that the master was dead, and chose its own. Split brain: two masters at once.",
        "The small side chose its own master. Split brain: two masters saved writes.",
    ),
    rules=(
        "The price: an outdated read, and a lost write. The heal kept only one master's data, although {at.carts[failover].small.value} was saved too.",
        "The price: an old read, and the heal discarded {at.carts[failover].small.value}, although it was saved.",
    ),
    term="The price",
    has_happened=_is_lost_in_split_brain,
)
MASTERLESS: Final = Outcome(
    headline="Masterless keeps both writes",
    events=(
        "Without a master, both sides saved their write, and the heal kept both {at.carts[masterless].large.value} and {at.carts[masterless].small.value}.",
        "Without a master, both sides saved a write, and the heal kept {at.carts[masterless].large.value} and {at.carts[masterless].small.value}.",
    ),
    rules=(
        "The price: an old read, and values to merge. On the small side, a fallback node gave one of the read's 2 answers.",
        "The price: outdated reads, and two values that a client must merge.",
    ),
    term="The price",
    has_happened=_is_kept_as_sibling,
    site_rule="The price: an old read, and values to merge. On the small side, a node that isn't a replica gave one of the read's 2 answers.",
)
CHOICE: Final = Outcome(
    headline="Every design gives something up",
    events=(
        "A bank would rather refuse a request, as majority does. A shop would rather keep every write, as masterless does.",
        "A bank would rather refuse a write. A shop would rather keep every write.",
    ),
    rules=(
        "CAP theorem: in a split, a design must give up consistency (no old reads) or availability (both sides answer).",
        "CAP theorem: in a split, either reads can be old, or a side must refuse.",
    ),
    term="CAP theorem",
    has_happened=lambda at: _is_refused(at) and _is_kept_as_sibling(at),
)
COMPARED: Final = Outcome(
    headline="The same split in each design",
    events=("The picture shows what each design did in a simulated split.",),
    has_happened=lambda at: bool(at.carts),
)
NOT_COMPARED: Final = Outcome(
    headline="There is no result", events=("The comparison didn't finish.",)
)

# --- The summary ---------------------------------------------------------------------------------

NO_LESSONS: Final = Outcome(headline="That is all", events=("That was the last experiment.",))
LESSONS: Final = Outcome(
    headline="What you have seen",
    events=("You have seen each of these problems, and the idea that addresses it.",),
)
FURTHER_TOPICS: Final = (
    "Lesson 4 covers slow nodes. Lesson 6 covers quorums.",
    "The manual's page on replication covers deletes.",
    "The talk builds a masterless cluster in Elixir.",
)
"""The places that answer what the demo omits."""
EVENTUAL_CONSISTENCY: Final = Outcome(
    headline="What you have seen",
    events=LESSONS.events,
    site_events="Lesson 4 covers slow nodes, and lesson 6 quorums (how many nodes must answer). The manual covers deletes, and the talk builds this in Elixir.",
    rules=(
        "Eventual consistency: replicas can differ, but they agree once the writes stop and the messages arrive.",
        "Eventual consistency: replicas agree once writes stop and messages arrive.",
    ),
    term="Eventual consistency",
)
