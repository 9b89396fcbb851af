"""The measures that claims and cues are written with: a name, its arguments, one number.

A measure reads `Evidence` and nothing else. What cannot be known now is `UNKNOWN`, which is neither true nor
false: no node has reported, no audit has ended, nothing happened that could be measured. To add a measure, write its
function, a row in `MEASURES`, and a test in which it holds and in which it does not.

Do not measure by a number that is told late: "at most 20 answers after the kill" failed on a busy machine,
"nobody is answered for two seconds" cannot.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from typing import Final, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.incident_stages import Incident
from cluster.config import MS
from cluster.facts import (
    Fact,
    HintsDelivered,
    HintStored,
    MemberChanged,
    NameLost,
    NameWon,
    PartitionFilled,
    PulseReported,
    RingChanged,
    RoomCounted,
    RoomExited,
    RoomMoved,
    RoomStarted,
    StallNoticed,
    SupervisorEscalated,
    SuspicionRaised,
    SuspicionRefuted,
    TermRefused,
    TreeCompared,
    WorkloadCounted,
    WritesDiscarded,
)
from cluster.membership.members import MemberState, NodeId
from talk.deck.model import Relation
from tui.status.agreement import agreement, live_observers
from tui.status.coverage import common_ring, places, served
from tui.status.masters import leaders
from tui.status.rooms import check_rooms, counting
from tui.view.model import ClusterView

# --- evidence --------------------------------------------------------------------------------------

_Key = TypeVar("_Key")
KEPT_MAX: Final = 10_000
"""Facts remembered one by one for a slide; beyond that they are only counted."""


class MeasuredValue(Struct, frozen=True):
    value: float | None
    """None: it cannot be known now."""
    of: int = 0
    """The denominator: of how many."""
    of_what: str = ""
    fact: Fact | None = None
    """The fact that decided it, where one did."""


UNKNOWN: Final = MeasuredValue(None)


class FactsSince:
    """Facts counted since a moment."""

    def __init__(self, view: ClusterView, at: int) -> None:
        self.view = view
        """As it was then."""
        self.at = at
        self._earliest = at - 500 * MS
        """Facts that happened before do not count, whenever they come."""
        self.facts = 0
        self.deaths: dict[tuple[NodeId, NodeId], Fact] = {}
        """Who declared whom dead: (observer, subject)."""
        self.suspicions: dict[tuple[NodeId, NodeId], Fact] = {}
        self.refutations: dict[NodeId, Fact] = {}
        self.last: dict[str, Fact] = {}
        """The latest fact of each sort counted in `counts`."""
        self.counts: Counter[str] = Counter()
        self.restarts_us: list[int] = []
        """How long rooms took to start again after a crash or a death."""
        self.lost_us: list[int] = []
        """How long nobody served each room that was handed over."""
        self.merged: set[str] = set()
        """Rooms of which there were two, and whose states were merged."""
        self.rooms_counted: dict[str, Fact] = {}
        """The last count of each room whose answers were counted."""
        self.lag_us = 0
        self.sent: Counter[str] = Counter()
        """Messages by kind, from pulses."""
        self.pulses_us: Counter[NodeId] = Counter()
        """Of how much time each node's pulses have told."""
        self.load: WorkloadCounted | None = None
        self.attempts = self.successes = 0
        self.audits = 0
        """Audits that ended."""
        self.silence_us = self._silent_us = 0
        """The longest time in which operations came due and none was answered, and that until now."""

    def observe(self, facts: Iterable[Fact]) -> None:
        for fact in facts:
            if fact.at >= self._earliest:
                self.facts += 1
                self._count(fact)

    def _count(self, fact: Fact) -> None:
        match fact.payload:
            case MemberChanged(claim=claim):
                if claim.state is MemberState.DEAD:
                    self._keep(self.deaths, (fact.node, claim.name), fact)
            case SuspicionRaised(subject=subject):
                self._keep(self.suspicions, (fact.node, subject), fact)
            case SuspicionRefuted():
                self._keep(self.refutations, fact.node, fact)
                self._note("refutations", fact)
            case PulseReported() as pulse:
                self.lag_us = max(self.lag_us, pulse.lag_us)
                self.sent.update(pulse.sent)
                self.pulses_us[fact.node] += pulse.interval_us
            case WorkloadCounted() as load:
                self._counted(load)
            case StallNoticed():
                self._note("stalls", fact)
            case _:
                self._count_more(fact)

    def _count_more(self, fact: Fact) -> None:
        match fact.payload:
            case HintStored():
                self._note("hints-stored", fact)
            case HintsDelivered(delivered=delivered):
                self._note("hints-delivered", fact, delivered)
            case TreeCompared(keys_repaired=keys):
                self._note("keys-repaired", fact, keys)
            case PartitionFilled():
                self._note("partitions-filled", fact)
            case RingChanged():
                self._note("ring-changes", fact)
            case TermRefused():
                self._note("terms-refused", fact)
            case WritesDiscarded(count=count):
                self._note("writes-discarded", fact, count)
            case _:
                self._count_rooms(fact)

    def _count_rooms(self, fact: Fact) -> None:
        match fact.payload:
            case RoomStarted(why=why, took_us=took):
                self._note(f"rooms-{why}", fact)
                if why in ("crashed", "died", "escalated") and len(self.restarts_us) < KEPT_MAX:
                    self.restarts_us.append(took)
            case RoomExited(why=why):
                self._note(f"exits-{why}", fact)
            case RoomMoved(lost_us=lost):
                self._note("rooms-handed-over", fact)
                if len(self.lost_us) < KEPT_MAX:
                    self.lost_us.append(lost)
            case RoomCounted(room=room):
                self.rooms_counted[room] = fact
            case NameLost():
                self._note("names-lost", fact)
            case NameWon(room=room):
                self._note("names-won", fact)
                self.merged.add(room)
            case SupervisorEscalated():
                self._note("escalations", fact)
            case _:
                pass

    def _counted(self, load: WorkloadCounted) -> None:
        before = self.load or self.view.load
        self.load = load
        self.attempts += load.attempts
        self.successes += load.successes
        self._silent_us = 0 if load.successes else self._silent_us + load.interval_us
        self.silence_us = max(self.silence_us, self._silent_us)
        self.audits += max(0, load.audits - (before.audits if before is not None else 0))

    def counted(self, sort: str) -> MeasuredValue:
        """The number of facts of a sort, and the latest of them."""
        return MeasuredValue(float(self.counts[sort]), self.facts, "reports", self.last.get(sort))

    def _note(self, sort: str, fact: Fact, count: int = 1) -> None:
        self.counts[sort] += count
        self.last[sort] = fact

    def _keep(self, kept: dict[_Key, Fact], key: _Key, fact: Fact) -> None:
        if len(kept) < KEPT_MAX:
            kept.setdefault(key, fact)


class Evidence(Struct, frozen=True):
    """The facts that a measure is computed from."""

    view: ClusterView
    now: int
    since: FactsSince


# --- data: what was acknowledged, what is lost, where copies are -----------------------------------

Args = tuple[str, ...]


def answers(evidence: Evidence, _args: Args) -> MeasuredValue:
    now, then = evidence.since.load, evidence.since.view.load
    if now is None:
        return UNKNOWN
    count = now.acknowledged - (then.acknowledged if then is not None else 0)
    return MeasuredValue(float(count), evidence.since.attempts, "operations")


def answers_failed(evidence: Evidence, _args: Args) -> MeasuredValue:
    now, then = evidence.since.load, evidence.since.view.load
    if now is None:
        return UNKNOWN
    count = now.failed - (then.failed if then is not None else 0)
    return MeasuredValue(float(count), evidence.since.attempts, "operations")


def availability(evidence: Evidence, _args: Args) -> MeasuredValue:
    since = evidence.since
    if not since.attempts:
        return UNKNOWN
    return MeasuredValue(100 * since.successes / since.attempts, since.attempts, "operations")


def silence(evidence: Evidence, _args: Args) -> MeasuredValue:
    """In seconds, of the time since in which players were counted."""
    since = evidence.since
    if since.load is None:
        return UNKNOWN
    return MeasuredValue(since.silence_us / 1e6, since.attempts)


def lost(evidence: Evidence, _args: Args) -> MeasuredValue:
    """Known only once an audit has ended since."""
    load = evidence.since.load
    if load is None or not evidence.since.audits or load.unreadable < 0:
        return UNKNOWN
    return MeasuredValue(float(load.unreadable), load.audited, "answers read back")


def _depth(evidence: Evidence, target: str) -> MeasuredValue:
    observers = live_observers(evidence.view.nodes, evidence.now)
    if not observers:
        return UNKNOWN
    kept = [d for name in observers for d in evidence.view.nodes[name].hints]
    count = sum(depth.count for depth in kept if target in ("", depth.target))
    return MeasuredValue(float(count), len(observers), "nodes")


def hints(evidence: Evidence, _args: Args) -> MeasuredValue:
    return _depth(evidence, "")


def hints_for(evidence: Evidence, args: Args) -> MeasuredValue:
    return _depth(evidence, args[0])


def hints_stored(evidence: Evidence, _args: Args) -> MeasuredValue:
    return evidence.since.counted("hints-stored")


def hints_delivered(evidence: Evidence, _args: Args) -> MeasuredValue:
    return evidence.since.counted("hints-delivered")


def _serving(evidence: Evidence) -> tuple[int, ...]:
    judged = agreement(evidence.view, evidence.now)
    return served(evidence.view.nodes, judged, evidence.now)


def unserved(evidence: Evidence, _args: Args) -> MeasuredValue:
    counts = _serving(evidence)
    return MeasuredValue(float(counts[0]), sum(counts), "partitions") if counts else UNKNOWN


def short(evidence: Evidence, _args: Args) -> MeasuredValue:
    counts = _serving(evidence)
    return MeasuredValue(float(sum(counts[:-1])), sum(counts), "partitions") if counts else UNKNOWN


def filling(evidence: Evidence, _args: Args) -> MeasuredValue:
    observers = live_observers(evidence.view.nodes, evidence.now)
    if not observers:
        return UNKNOWN
    count = sum(evidence.view.nodes[name].filling for name in observers)
    return MeasuredValue(float(count), len(observers), "nodes")


def unequal(evidence: Evidence, _args: Args) -> MeasuredValue:
    """Pairs that were not compared since count as unequal."""
    observers = live_observers(evidence.view.nodes, evidence.now)
    rows = [
        row
        for name in observers
        for row in evidence.view.nodes[name].trees
        if row.peer in observers and row.shared
    ]
    if not rows:
        return UNKNOWN
    wrong = sum(not row.clean or row.at < evidence.since.at for row in rows)
    return MeasuredValue(float(wrong), len(rows), "pairs of owners")


def repaired(evidence: Evidence, _args: Args) -> MeasuredValue:
    return evidence.since.counted("keys-repaired")


def share(evidence: Evidence, args: Args) -> MeasuredValue:
    ring = common_ring(evidence.view.nodes, evidence.now)
    if ring is None:
        return UNKNOWN
    held = places(ring)
    whole = sum(held.values())
    return (
        MeasuredValue(100 * held.get(NodeId(args[0]), 0) / whole, whole, "places")
        if whole
        else UNKNOWN
    )


def largest(evidence: Evidence, _args: Args) -> MeasuredValue:
    ring = common_ring(evidence.view.nodes, evidence.now)
    held = places(ring) if ring is not None else {}
    whole = sum(held.values())
    if not whole:
        return UNKNOWN
    return MeasuredValue(max(held.values()) * len(held) / whole, whole, "places")


# --- membership: who believes what, how fast it was noticed, what it costs -------------------------


def views(evidence: Evidence, _args: Args) -> MeasuredValue:
    judged = agreement(evidence.view, evidence.now)
    if not judged.observers:
        return UNKNOWN
    different = set(judged.differing.values())
    return MeasuredValue(float(len(different)), len(judged.observers), "nodes")


def rings(evidence: Evidence, _args: Args) -> MeasuredValue:
    observers = live_observers(evidence.view.nodes, evidence.now)
    held = [evidence.view.nodes[name].ring for name in observers]
    digests = {ring.digest for ring in held if ring is not None}
    return MeasuredValue(float(len(digests)), len(held), "nodes") if digests else UNKNOWN


def members(evidence: Evidence, _args: Args) -> MeasuredValue:
    """Nodes that most others hold alive."""
    judged = agreement(evidence.view, evidence.now)
    alive = sum(judged.state(name) is MemberState.ALIVE for name in judged.subjects)
    return (
        MeasuredValue(float(alive), len(judged.subjects), "nodes ever seen") if alive else UNKNOWN
    )


def _holding(evidence: Evidence, args: Args, *states: MemberState) -> MeasuredValue:
    name = NodeId(args[0])
    observers = live_observers(evidence.view.nodes, evidence.now)
    others = [other for other in observers if other != name]
    if not others:
        return UNKNOWN
    held = [evidence.view.nodes[other].beliefs.get(name) for other in others]
    count = sum(belief is not None and belief.state in states for belief in held)
    return MeasuredValue(float(count), len(others), "others")


def suspecting(evidence: Evidence, args: Args) -> MeasuredValue:
    doubted = (MemberState.SUSPECT, MemberState.DEAD, MemberState.REMOVED)
    return _holding(evidence, args, *doubted)


def believing_dead(evidence: Evidence, args: Args) -> MeasuredValue:
    return _holding(evidence, args, MemberState.DEAD, MemberState.REMOVED)


def believing_alive(evidence: Evidence, args: Args) -> MeasuredValue:
    return _holding(evidence, args, MemberState.ALIVE)


def suspicions(evidence: Evidence, _args: Args) -> MeasuredValue:
    found = evidence.since.suspicions
    fact = next(iter(found.values()), None)
    return MeasuredValue(float(len(found)), evidence.since.facts, "reports", fact)


def deaths(evidence: Evidence, _args: Args) -> MeasuredValue:
    found = evidence.since.deaths
    fact = next(iter(found.values()), None)
    return MeasuredValue(float(len(found)), evidence.since.facts, "reports", fact)


def deaths_of(evidence: Evidence, args: Args) -> MeasuredValue:
    found = [f for (_, subject), f in evidence.since.deaths.items() if subject == args[0]]
    return MeasuredValue(
        float(len(found)), evidence.since.facts, "reports", found[0] if found else None
    )


def refutations(evidence: Evidence, _args: Args) -> MeasuredValue:
    since = evidence.since
    count = since.counts["refutations"]
    return MeasuredValue(float(count), since.facts, "reports", since.last.get("refutations"))


def incarnations(evidence: Evidence, args: Args) -> MeasuredValue:
    name = NodeId(args[0])
    now, then = evidence.view.nodes.get(name), evidence.since.view.nodes.get(name)
    if now is None or then is None or now.epoch != then.epoch:
        return UNKNOWN
    return MeasuredValue(float(now.incarnation - then.incarnation), 1, "life")


def _incident(evidence: Evidence, args: Args) -> Incident | None:
    """The latest of a node that is no older than the moment that counts."""
    began = evidence.since.at - 2_000_000
    mine = [
        i for i in evidence.view.incidents if i.subject == args[0] and i.began >= began
    ]  # fmt: skip
    return mine[-1] if mine else None


def _span(evidence: Evidence, args: Args, first: str, last: str) -> MeasuredValue:
    incident = _incident(evidence, args)
    if incident is None:
        return UNKNOWN
    stages = {str(stage.name): stage for stage in incident.stages}
    began = incident.began if first == "fault" else stages[first].ended
    stage = stages[last]
    if not began or not stage.ended or stage.skipped or stage.overtaken:
        return UNKNOWN
    if last == "suspected" and (incident.false_alarm or not stages["dead"].began):
        return UNKNOWN  # the suspicion ended, and nobody had declared it dead
    return MeasuredValue((stage.ended - began) / 1e6, 1, "incident")


def noticed(evidence: Evidence, args: Args) -> MeasuredValue:
    return _span(evidence, args, "fault", "silent")


def declared(evidence: Evidence, args: Args) -> MeasuredValue:
    return _span(evidence, args, "fault", "suspected")


def spread(evidence: Evidence, args: Args) -> MeasuredValue:
    return _span(evidence, args, "suspected", "dead")


def back(evidence: Evidence, args: Args) -> MeasuredValue:
    # It may have gone long before the moment that counts: what counts is when it returned.
    began = evidence.since.at - 2_000_000
    mine = [i.stage("back") for i in evidence.view.incidents if i.subject == args[0]]
    stage = next((stage for stage in reversed(mine) if stage.began >= began), None)
    if stage is None or not stage.began or not stage.ended:
        return UNKNOWN
    return MeasuredValue((stage.ended - stage.began) / 1e6, 1, "incident")


def ring_changes(evidence: Evidence, _args: Args) -> MeasuredValue:
    since = evidence.since
    count = since.counts["ring-changes"]
    return MeasuredValue(float(count), since.facts, "reports", since.last.get("ring-changes"))


def messages(evidence: Evidence, _args: Args) -> MeasuredValue:
    spans = evidence.since.pulses_us
    covered_us = sum(spans.values())
    if not covered_us:
        return UNKNOWN
    return MeasuredValue(sum(evidence.since.sent.values()) * 1e6 / covered_us, len(spans), "nodes")


def lag(evidence: Evidence, _args: Args) -> MeasuredValue:
    if not evidence.since.pulses_us:
        return UNKNOWN
    return MeasuredValue(evidence.since.lag_us / 1e3, len(evidence.since.pulses_us), "nodes")


# --- processes: nodes, masters, rooms --------------------------------------------------------------


def running(evidence: Evidence, _args: Args) -> MeasuredValue:
    """The number of running processes, as the lab sees them from outside."""
    seen = [node.process for node in evidence.view.nodes.values()]
    if not any(state != "unknown" for state in seen):
        return UNKNOWN
    return MeasuredValue(float(seen.count("running")), len(seen), "processes")


def masters(evidence: Evidence, _args: Args) -> MeasuredValue:
    """By the nodes' own reports; unknown where none reports."""
    observers = live_observers(evidence.view.nodes, evidence.now)
    if not observers:
        return UNKNOWN
    return MeasuredValue(float(len(leaders(evidence.view, evidence.now))), len(observers), "nodes")


def two_masters(evidence: Evidence, _args: Args) -> MeasuredValue:
    """Seconds since the moment that counts in which more than one node acted as master."""
    terms = [
        (max(term.began, evidence.since.at), term.ended or evidence.now)
        for term in evidence.view.court.reigns
        if (term.ended or evidence.now) > evidence.since.at
    ]
    if not terms:
        return UNKNOWN
    edges = sorted([(began, 1) for began, _ in terms] + [(ended, -1) for _, ended in terms])
    total, holding, last = 0, 0, 0
    for at, step in edges:
        if holding > 1:
            total += at - last
        holding, last = holding + step, at
    return MeasuredValue(total / 1e6, len(terms), "terms")


def terms_refused(evidence: Evidence, _args: Args) -> MeasuredValue:
    """A master that slept through an election wrote on."""
    return evidence.since.counted("terms-refused")


def discarded(evidence: Evidence, _args: Args) -> MeasuredValue:
    return evidence.since.counted("writes-discarded")


def queue(evidence: Evidence, _args: Args) -> MeasuredValue:
    observers = live_observers(evidence.view.nodes, evidence.now)
    if not observers:
        return UNKNOWN
    longest = max(evidence.view.nodes[name].queue for name in observers)
    return MeasuredValue(float(longest), len(observers), "nodes")


def rooms(evidence: Evidence, _args: Args) -> MeasuredValue:
    total = check_rooms(evidence.view, evidence.now).total
    return MeasuredValue(float(total), total, "rooms") if total else UNKNOWN


def rooms_served(evidence: Evidence, _args: Args) -> MeasuredValue:
    found = check_rooms(evidence.view, evidence.now)
    if not found.total:
        return UNKNOWN
    odd = len(found.twice) + len(found.failed) + len(found.waiting)
    return MeasuredValue(float(found.total - odd), found.total, "rooms")


def rooms_unserved(evidence: Evidence, _args: Args) -> MeasuredValue:
    found = check_rooms(evidence.view, evidence.now)
    if not found.total:
        return UNKNOWN
    return MeasuredValue(float(len(found.waiting) + len(found.failed)), found.total, "rooms")


def rooms_twice(evidence: Evidence, _args: Args) -> MeasuredValue:
    found = check_rooms(evidence.view, evidence.now)
    return MeasuredValue(float(len(found.twice)), found.total, "rooms") if found.total else UNKNOWN


def rooms_on(evidence: Evidence, args: Args) -> MeasuredValue:
    """By its own report, while it is alive."""
    view, name = evidence.view, NodeId(args[0])
    total = len(view.rooms.by_name)
    if not total or name not in view.nodes:
        return UNKNOWN
    alive = counting(view, evidence.now, agreement(view, evidence.now))
    held = view.rooms.held.get(name, 0) if alive.get(name) else 0
    return MeasuredValue(float(held), total, "rooms")


def crashes(evidence: Evidence, _args: Args) -> MeasuredValue:
    return evidence.since.counted("exits-crashed")


def restarts(evidence: Evidence, _args: Args) -> MeasuredValue:
    took = evidence.since.restarts_us
    return MeasuredValue(float(len(took)), evidence.since.facts, "reports")


def restart(evidence: Evidence, _args: Args) -> MeasuredValue:
    """From when a node began to start it until it served."""
    took = evidence.since.restarts_us
    return MeasuredValue(max(took) / 1e3, len(took), "restarts") if took else UNKNOWN


def answers_in(evidence: Evidence, args: Args) -> MeasuredValue:
    fact = evidence.since.rooms_counted.get(args[0])
    if fact is None or not isinstance(fact.payload, RoomCounted):
        return UNKNOWN
    counted = fact.payload
    return MeasuredValue(float(counted.held), counted.acknowledged, "answers acknowledged", fact)


def escalations(evidence: Evidence, _args: Args) -> MeasuredValue:
    return evidence.since.counted("escalations")


def handed_over(evidence: Evidence, _args: Args) -> MeasuredValue:
    return evidence.since.counted("rooms-handed-over")


def handover(evidence: Evidence, _args: Args) -> MeasuredValue:
    """By the clock of the node that gives the room away."""
    lost = evidence.since.lost_us
    return MeasuredValue(max(lost) / 1e3, len(lost), "handovers") if lost else UNKNOWN


def merged(evidence: Evidence, _args: Args) -> MeasuredValue:
    since = evidence.since
    return MeasuredValue(
        float(len(since.merged)), since.facts, "reports", since.last.get("names-won")
    )


Read = Callable[[Evidence, tuple[str, ...]], MeasuredValue]


class Measure(Struct, frozen=True):
    name: str
    args: tuple[str, ...]
    """Names of its arguments."""
    unit: str
    """What one of it is, as written behind a number; empty: a plain count."""
    says: str
    read: Read
    whole: float = 0.0
    """What it is where nothing is missing, if a slow machine alone makes something missing. That much
    more may then be missing as the machine is slow: as times stretch, so does what ran out of time."""
    counted: str = ""
    """The noun after the value, as in "0 unserved of 64 partitions". Text in parentheses is omitted
    if the value is 1."""
    preposition: str = "of"
    """The word between `counted` and the total."""
    template: str = ""
    """A form of `says` with `{}` in place of the argument. Empty if it doesn't mention one."""

    def allowed(self, bound: float, relation: Relation, stretch: float) -> float:
        """The bound on a machine that takes `stretch` times as long as planned."""
        if not self.whole or relation not in (">", ">="):
            return bound
        return max(0.0, self.whole - (self.whole - bound) * stretch)


def _about(
    name: str, args: tuple[str, ...], unit: str, template: str, read: Read, **wording: str
) -> Measure:
    """Return a measure whose description mentions its argument."""
    measure = Measure(name, args, unit, template.format("it"), read, template=template)
    return replace(measure, **wording)


def _all(*measures: Measure) -> dict[str, Measure]:
    return {measure.name: measure for measure in measures}


NODE: Final = ("NODE",)
MEASURES: Final = _all(
    # who is alive
    Measure("views", (), "", "different views of the members among nodes that report", views, counted="view(s)", preposition="at"),
    Measure("rings", (), "", "different rings among nodes that report", rings, counted="ring(s)", preposition="at"),
    Measure("members", (), "", "nodes that the others hold alive", members, counted="alive"),
    _about("suspecting", NODE, "", "nodes that suspect {} now, or hold it dead", suspecting),
    _about("believing-dead", NODE, "", "nodes that hold {} dead now", believing_dead),
    _about("believing-alive", NODE, "", "nodes that hold {} alive now", believing_alive),
    Measure("suspicions", (), "", "suspicions raised", suspicions, counted="suspicion(s)", preposition="in"),
    Measure("deaths", (), "", "times that a node declared another dead", deaths, counted="verdict(s)", preposition="in"),
    _about("deaths-of", NODE, "", "nodes that declared {} dead", deaths_of, counted="verdict(s)", preposition="in"),
    Measure("refutations", (), "", "accusations that the accused answered", refutations, counted="refutation(s)", preposition="in"),
    _about("incarnations", NODE, "", "how much {} raised its incarnation", incarnations),
    Measure("noticed-s", NODE, "s", "from the fault to the first suspicion", noticed),
    _about("declared-s", NODE, "s", "from the fault to the first that declared {} dead", declared),
    _about("spread-s", NODE, "s", "from the first that declared {} dead to the last", spread),
    _about("back-s", NODE, "s", "from its return until every node holds {} alive", back),
    Measure("ring-changes", (), "", "times that a node took another ring", ring_changes, counted="change(s)", preposition="in"),
    Measure("messages-per-node", (), "/s", "messages that one node sends a second", messages),
    Measure("lag", (), "ms", "the worst lateness of any node's loop", lag),
    # data
    Measure("answers", (), "", "answers acknowledged", answers, counted="answer(s)", preposition="in"),
    Measure("answers-failed", (), "", "answers refused", answers_failed, counted="refused"),
    Measure("availability", (), "%", "operations answered, of all that ended", availability, whole=100),
    Measure("silence", (), "s", "the longest time in which no player was answered", silence),
    Measure("lost", (), "", "acknowledged answers that the audit could not read back", lost, counted="lost"),
    Measure("hints", (), "", "writes kept for somebody absent", hints, counted="hint(s)", preposition="at"),
    _about("hints-for", NODE, "", "writes kept for {}", hints_for, counted="hint(s)", preposition="at"),
    Measure("hints-stored", (), "", "writes that a fallback took (of traced ones)", hints_stored, counted="hint(s)", preposition="in"),
    Measure("hints-delivered", (), "", "of them, brought home", hints_delivered, counted="hint(s)", preposition="in"),
    Measure("unserved", (), "", "partitions that no owner serves", unserved, counted="unserved"),
    Measure("short", (), "", "partitions with fewer than all copies serving", short, counted="short of copies,"),
    Measure("filling", (), "", "partitions being filled", filling, counted="to fill,", preposition="at"),
    Measure("unequal-trees", (), "", "pairs of owners whose hash trees are not known to be equal", unequal, counted="unequal"),
    Measure("keys-repaired", (), "", "keys that a comparison of trees brought back", repaired, counted="key(s)", preposition="in"),
    _about("share", NODE, "%", "of all places on the ring, held by {}", share),
    Measure("largest-share", (), "x", "the most that one node holds, over the mean", largest),
    # of masters and of rooms
    Measure("running", (), "", "processes that run", running),
    Measure("masters", (), "", "nodes that act as master now", masters, counted="master(s)", preposition="among"),
    Measure("two-masters", (), "s", "time with more than one master", two_masters),
    Measure("terms-refused", (), "", "writes of an old term, refused", terms_refused, counted="refused", preposition="in"),
    Measure("discarded", (), "", "acknowledged writes thrown away to copy another master", discarded, counted="thrown away", preposition="in"),
    Measure("queue", (), "", "requests waiting for the one process that takes them", queue, counted="waiting", preposition="at"),
    Measure("rooms", (), "", "rooms that are known", rooms),
    Measure("rooms-served", (), "", "rooms that exactly one node serves", rooms_served),
    Measure("rooms-unserved", (), "", "rooms that nobody serves", rooms_unserved, counted="unserved"),
    Measure("rooms-twice", (), "", "rooms that two nodes serve", rooms_twice, counted="served twice"),
    _about("rooms-on", NODE, "", "rooms that {} runs", rooms_on),
    Measure("crashes", (), "", "room processes that crashed", crashes, counted="crash(es)", preposition="in"),
    Measure("restarts", (), "", "rooms started again after a crash or a death", restarts, counted="restart(s)", preposition="in"),
    Measure("restart", (), "ms", "the longest of these restarts", restart),
    _about("answers-in", ("ROOM",), "", "answers that {} had when it was last counted", answers_in),
    Measure("escalations", (), "", "times that a supervisor gave its children up", escalations, counted="escalation(s)", preposition="in"),
    Measure("handed-over", (), "", "rooms that moved alive, with their state", handed_over, counted="moved", preposition="in"),
    Measure("handover", (), "ms", "the longest time that nobody served one of them", handover),
    Measure("merged", (), "", "rooms whose twins were merged", merged, counted="merged", preposition="in"),
)  # fmt: skip


def measure(name: str, evidence: Evidence, args: tuple[str, ...]) -> MeasuredValue:
    """A measure's present value. Raises KeyError for a name that is none."""
    return MEASURES[name].read(evidence, args)
