"""The evidence that measures read: the cluster view, and the facts since a slide or cue began."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from functools import cached_property
from typing import Final, TypeVar

from msgspec import Struct

from cluster.config import MS
from cluster.facts.envelope import Fact
from cluster.facts.node import (
    HintsDelivered,
    HintStored,
    MemberChanged,
    MetricsReported,
    NameLost,
    NameWon,
    PartitionFilled,
    RingChanged,
    RoomExited,
    RoomMoved,
    RoomStarted,
    StallNoticed,
    SupervisorEscalated,
    SuspicionRaised,
    SuspicionRefuted,
    TermRefused,
    TreeCompared,
    WritesDiscarded,
)
from cluster.facts.observer import MessagesObserved, ProcessObserved, RoomCounted, WorkloadCounted
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.traces.sequence import SequenceDiagram
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.model import ClusterView
from cluster.sim.stepping.steps import StepState
from cluster.values.members import MemberState, NodeId, natural_sort_key
from cluster.values.snapshot import RingTable
from talk.pictures.story.steps import ScriptedWrite
from talk.pictures.views.refutation import Refutation

_Key = TypeVar("_Key")
KEPT_MAX: Final = 10_000
"""Maximum number of entries that a slide keeps in each per-fact collection."""

REPORTS: Final = "reports"
"""What the total of a measured value counts if the value is a number of events."""


class MeasuredValue(Struct, frozen=True):
    """The value of a cluster metric and the total that it is part of, such as 0 lost out of 599
    answers.
    """

    value: float | None
    """The value, or None if it isn't known."""
    total: int = 0
    """The total or sample size. `total_unit` names its unit."""
    total_unit: str = ""
    fact: Fact | None = None
    """The fact that determined the value, if there is one."""


UNKNOWN: Final = MeasuredValue(None)


class KeyActivity(Struct, frozen=True):
    """The reads and writes that one step of a lesson has sent."""

    operations: tuple[KeyOperation, ...] = ()
    steps: StepState | None = None
    """The state of step mode, or None if it is off."""


class FactStatistics:
    """Statistics about the cluster events (facts) that have arrived since a given time."""

    def __init__(self, view: ClusterView, start_us: int) -> None:
        self.view = view
        """The cluster view at the start time."""
        self.at = start_us
        self._earliest = start_us - 500 * MS
        """Facts with an earlier timestamp are ignored, regardless of when they arrive."""
        self.facts = 0
        self.keys = KeyActivity()
        self.deaths: dict[tuple[NodeId, NodeId], Fact] = {}
        """The first fact in which each observer declared a node dead, keyed by (observer, subject).
        """
        self.suspicions: dict[tuple[NodeId, NodeId], Fact] = {}
        self.suspect_marks: dict[tuple[NodeId, NodeId], Fact] = {}
        """Like `suspicions`, but includes the observers that heard of a suspicion by gossip."""
        self.refutations: dict[NodeId, Fact] = {}
        self.last: dict[str, Fact] = {}
        """The latest fact for each key in `counts`."""
        self.counts: Counter[str] = Counter()
        self.restarts_us: list[int] = []
        """Durations of room restarts after a crash or a node failure, in microseconds."""
        self.lost_us: list[int] = []
        """Downtime of each room that was handed over, in microseconds."""
        self.merged: set[str] = set()
        """Names of duplicate rooms whose states were merged."""
        self.rooms_counted: dict[str, Fact] = {}
        """The latest `RoomCounted` fact for each room."""
        self.lag_us = 0
        self.sent: Counter[str] = Counter()
        """Number of messages sent, by kind, from the nodes' periodic reports."""
        self.reported_us: Counter[NodeId] = Counter()
        """Microseconds covered by each node's periodic reports."""
        self.load: WorkloadCounted | None = None
        self.attempts = self.successes = 0
        self.audits = 0
        """Number of finished audits."""
        self.silence_us = self._silent_us = 0
        """The longest and the current period without a successful operation, in microseconds."""

    @cached_property
    def first_ring(self) -> RingTable | None:
        """The ring that most nodes had at the start time."""
        return most_common_ring(self.view.nodes, self.at)

    @property
    def room_counts(self) -> dict[str, RoomCounted]:
        payloads = (fact.payload for fact in self.rooms_counted.values())
        return {each.room: each for each in payloads if isinstance(each, RoomCounted)}

    @property
    def refutation(self) -> Refutation | None:
        """The refutation of the node that the most peers suspected."""
        found: list[Refutation] = []
        for name in self.refutations:
            peers = [peer for peer, subject in self.suspect_marks if subject == name != peer]
            if peers:
                peers.sort(key=natural_sort_key)
                found.append(Refutation(name, tuple(peers)))
        return max(found, key=lambda each: len(each.peers), default=None)

    def observe(self, facts: Iterable[Fact]) -> None:
        for fact in facts:
            if fact.at >= self._earliest:
                self.facts += 1
                self._count_fact(fact)

    def _count_fact(self, fact: Fact) -> None:
        match fact.payload:
            case MemberChanged(record=record):
                if record.state is MemberState.DEAD:
                    self._keep_first_fact(self.deaths, (fact.node, record.name), fact)
                elif record.state is MemberState.SUSPECT:
                    self._keep_first_fact(self.suspect_marks, (fact.node, record.name), fact)
            case SuspicionRaised(subject=subject):
                self._keep_first_fact(self.suspicions, (fact.node, subject), fact)
            case SuspicionRefuted():
                self._keep_first_fact(self.refutations, fact.node, fact)
                self._increment("refutations", fact)
            case MetricsReported() as metrics_report:
                self.lag_us = max(self.lag_us, metrics_report.lag_us)
                self.sent.update(metrics_report.sent)
                self.reported_us[fact.node] += metrics_report.interval_us
            case WorkloadCounted() as load:
                self._count_workload(load)
            case ProcessObserved(state="paused" | "gone"):
                self._increment("stops", fact)
            case StallNoticed():
                self._increment("stalls", fact)
            case _:
                self._count_storage_fact(fact)

    def _count_storage_fact(self, fact: Fact) -> None:
        match fact.payload:
            case HintStored():
                self._increment("hints-stored", fact)
            case HintsDelivered(delivered=delivered):
                self._increment("hints-delivered", fact, delivered)
            case TreeCompared(keys_repaired=keys):
                self._increment("keys-repaired", fact, keys)
            case PartitionFilled():
                self._increment("partitions-filled", fact)
            case RingChanged():
                self._increment("ring-changes", fact)
            case TermRefused():
                self._increment("terms-refused", fact)
            case WritesDiscarded(count=count):
                self._increment("writes-discarded", fact, count)
            case _:
                self._count_room_fact(fact)

    def _count_room_fact(self, fact: Fact) -> None:
        match fact.payload:
            case RoomStarted(why=reason, took_us=duration_us):
                self._increment(f"rooms-{reason}", fact)
                if reason in ("crashed", "died", "escalated") and len(self.restarts_us) < KEPT_MAX:
                    self.restarts_us.append(duration_us)
            case RoomExited(why=reason):
                self._increment(f"exits-{reason}", fact)
            case MessagesObserved(messages=messages):
                kills = sum((each.kind, each.tag) == ("exit", ":kill") for each in messages)
                self._increment("kill-signals", fact, kills)
                merges = sum((each.kind, each.tag) == ("call", ":merge") for each in messages)
                self._increment("merge-calls", fact, merges)
            case RoomMoved(lost_us=lost_us):
                self._increment("rooms-handed-over", fact)
                if len(self.lost_us) < KEPT_MAX:
                    self.lost_us.append(lost_us)
            case RoomCounted(room=room):
                self.rooms_counted[room] = fact
            case NameLost():
                self._increment("names-lost", fact)
            case NameWon(room=room):
                self._increment("names-won", fact)
                self.merged.add(room)
            case SupervisorEscalated():
                self._increment("escalations", fact)
            case _:
                pass

    def _count_workload(self, load: WorkloadCounted) -> None:
        before = self.load or self.view.load
        self.load = load
        self.attempts += load.attempts
        self.successes += load.successes
        self._silent_us = 0 if load.successes else self._silent_us + load.interval_us
        self.silence_us = max(self.silence_us, self._silent_us)
        self.audits += max(0, load.audits - (before.audits if before is not None else 0))

    def category_count(self, category: str) -> MeasuredValue:
        """Return how many events of the category `category` have arrived, together with the most recent
        one.
        """
        return MeasuredValue(
            float(self.counts[category]), self.facts, REPORTS, self.last.get(category)
        )

    def _increment(self, category: str, fact: Fact, count: int = 1) -> None:
        self.counts[category] += count
        self.last[category] = fact

    def _keep_first_fact(self, first_facts: dict[_Key, Fact], key: _Key, fact: Fact) -> None:
        if len(first_facts) < KEPT_MAX:
            first_facts.setdefault(key, fact)


class ClusterStats(Struct, frozen=True):
    """The data from which a metric is computed: the cluster's state, the current time and
    statistics about recent events.
    """

    view: ClusterView
    now: int
    since: FactStatistics
    examples: dict[str, SequenceDiagram] = {}
    """The examples that the slide has found for its sequence diagrams."""
    writes: tuple[ScriptedWrite, ...] = ()
