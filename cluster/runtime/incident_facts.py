"""The history that a node retains for `incidents` and `inspect` (`GET /record`).

The full log of a busy node covers only a minute or two. This history has only the kinds of fact that
the analysis needs. The number of reports alone decides how far it reaches back, because each kind has a
buffer of its own. The facts are stored encoded, because small Python objects take ten times as much
memory.
"""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple, get_args

import msgspec
from msgspec.structs import replace

from cluster.analysis.incidents.observed.facts import OBSERVED_KINDS
from cluster.analysis.incidents.observed.masters import ElectionPayload
from cluster.facts.envelope import Fact, decode_fact
from cluster.facts.node import (
    FactsLost,
    HintsDelivered,
    HintStored,
    MasterChosen,
    MemberChanged,
    MetricsReported,
    SnapshotTaken,
    WritesDiscarded,
)
from cluster.protocol.effects import Response
from cluster.protocol.inputs import RequestId
from cluster.values.members import NodeId

_encode = msgspec.msgpack.Encoder().encode
_RETAINED_KINDS: Final = OBSERVED_KINDS | {WritesDiscarded, *get_args(ElectionPayload)}
DISCARDS_MAX: Final = 16
SNAPSHOTS: Final = 64
"""Number of snapshots in a full history. It is also the largest number of reports between two."""


class _Entry(NamedTuple):
    seq: int
    encoded: bytes


class IncidentFacts:
    """A node's latest `facts_max` reports, with the snapshots and the events of the same period."""

    def __init__(self, facts_max: int) -> None:
        self._reports_per_snapshot = min(SNAPSHOTS, max(1, facts_max // SNAPSHOTS))
        # A history begins with a snapshot, so the reports before the oldest one don't count.
        self._kind_max = facts_max + self._reports_per_snapshot - 1
        self._by_kind: dict[type, deque[_Entry]] = {kind: deque() for kind in _RETAINED_KINDS}
        self._evicted: dict[type, _Entry] = {}
        """The latest fact of each kind that didn't fit in its buffer."""
        self._reports_until_snapshot = 0
        self._hint_runs: dict[tuple[type, NodeId], Fact | None] = {}
        """The latest fact of each run of hint facts, or None if the run has only its first one."""
        self._count = 0
        self._master_choices: deque[Fact] = deque(maxlen=2)
        """The events in which the node chose its latest two masters. They outlast the buffer,
        because nothing else shows that a node that has failed was the master.
        """
        self._discards: deque[Fact] = deque(maxlen=DISCARDS_MAX)
        """The latest events about discarded writes, which outlast the buffer too."""

    @property
    def needs_snapshot(self) -> bool:
        """Whether a snapshot is due. The health checks can read a history only from a snapshot on."""
        return self._reports_until_snapshot <= 0

    def answer(self, _request_id: RequestId, response: Response, /) -> None:
        """Retain the response to a `SnapshotQuery`."""
        if isinstance(response, Fact):
            self.append(response)

    def append(self, fact: Fact) -> None:
        payload = fact.payload
        if type(payload) not in _RETAINED_KINDS:
            return
        if isinstance(payload, HintStored | HintsDelivered):
            self._append_hint_fact(fact, payload)
            return
        if isinstance(payload, MetricsReported):
            self._reports_until_snapshot -= 1
        elif isinstance(payload, SnapshotTaken):
            self._reports_until_snapshot = self._reports_per_snapshot
            # Thousands of rooms would take more memory than all other facts.
            fact = replace(fact, payload=replace(payload, rooms=()))
        elif isinstance(payload, MemberChanged):
            self._end_hint_runs(payload.record.name)
        elif isinstance(payload, MasterChosen) and payload.master:
            self._master_choices.append(fact)
        elif isinstance(payload, WritesDiscarded):
            self._discards.append(fact)
        self._store(fact)

    def _append_hint_fact(self, fact: Fact, payload: HintStored | HintsDelivered) -> None:
        """Keep the first and the last of a run of facts about the hints for one node, because a busy
        outage has dozens per second. The reports have the numbers in between.
        """
        run = type(payload), payload.target
        if run not in self._hint_runs:
            self._hint_runs[run] = None
            self._store(fact)
        else:
            replaced = self._hint_runs[run]
            if replaced is not None and isinstance(replaced.payload, HintsDelivered):
                assert isinstance(payload, HintsDelivered)
                total = replaced.payload.delivered + payload.delivered
                fact = replace(fact, payload=replace(payload, delivered=total))
            self._hint_runs[run] = fact
        if isinstance(payload, HintsDelivered) and not payload.remaining:
            self._end_hint_runs(payload.target)

    def _end_hint_runs(self, target: NodeId) -> None:
        for kind in (HintStored, HintsDelivered):
            if (last := self._hint_runs.pop((kind, target), None)) is not None:
                self._store(last)

    def _store(self, fact: Fact) -> None:
        kind = type(fact.payload)
        entries = self._by_kind[kind]
        if len(entries) >= self._kind_max:
            self._evicted[kind] = entries.popleft()
        entries.append(_Entry(fact.seq, _encode(fact)))
        self._count += 1
        if kind is SnapshotTaken and (oldest := self._evicted.get(MetricsReported)):
            self._drop_older_than(oldest.seq)

    def _drop_older_than(self, seq: int) -> None:
        for entries in self._by_kind.values():
            while entries and entries[0].seq < seq:
                entries.popleft()

    def read(self) -> list[Fact]:
        """Return the retained facts, oldest first.

        If older reports were evicted, the list starts with a `FactsLost` marker, the evicted events
        that outlast the buffer, and a snapshot. If a kind of event has overflowed its own buffer, a
        marker takes the place of the last event that is missing.
        """
        facts = [decode_fact(e.encoded) for entries in self._by_kind.values() for e in entries]
        lost = self._count - len(facts)
        facts += filter(None, self._hint_runs.values())
        for kind, entry in self._evicted.items():
            if kind not in (MetricsReported, SnapshotTaken, HintStored, HintsDelivered):
                facts.append(replace(decode_fact(entry.encoded), payload=FactsLost(lost)))
        facts.sort(key=lambda fact: (fact.seq, isinstance(fact.payload, SnapshotTaken), fact.hlc))
        if MetricsReported not in self._evicted:
            return facts
        last = decode_fact(self._evicted[MetricsReported].encoded)
        snapshots = (f for f in facts if isinstance(f.payload, SnapshotTaken) and f.seq >= last.seq)
        if (first := next(snapshots, None)) is not None:
            last, kept = first, facts[facts.index(first) :]
        else:
            kept = [fact for fact in facts if fact.seq > last.seq]
        marker = replace(last, payload=FactsLost(lost + len(facts) - len(kept)))
        lasting = sorted((*self._master_choices, *self._discards), key=lambda fact: fact.seq)
        return [marker, *(fact for fact in lasting if fact.seq <= last.seq), *kept]
