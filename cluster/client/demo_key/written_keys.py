"""Chooses the keys whose disks an observer audits: those that were written while they were followed,
and those with a record that was corrupted on purpose.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from cluster.client.demo_key.writer import is_own_value
from cluster.config import SECOND, TimeUs
from cluster.facts.node import FaultInjected
from cluster.facts.observer import DisksAudited
from cluster.values.faults import FAULTS
from cluster.values.members import NodeId
from cluster.values.replicas import ReplicaJson

KEYS_MAX: Final = 16
"""Number of the most recently written keys that are audited."""
AUDIT_PERIOD_US: Final = SECOND
"""Interval between two audits of a key."""
CLOCK_SKEW_US: Final = 5 * SECOND
"""Time by which a new version can seem older than the choice of its key."""


class WrittenKeys:
    """The keys to which a client other than the demo has written since they were first followed."""

    def __init__(self) -> None:
        self._newest_writes: dict[str, TimeUs] = {}
        self._corrupted: list[str] = []
        self._trusts_clocks = True

    @property
    def keys(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys((*self._newest_writes, *self._corrupted)))

    def note_fault(self, fault: FaultInjected) -> None:
        if fault.key:
            others = [key for key in self._corrupted if key != fault.key]
            self._corrupted = [*others, fault.key][-KEYS_MAX:]
        if FAULTS[fault.kind].effect == "clock":
            self._trusts_clocks = False

    def note_record(self, key: str, record: ReplicaJson, followed_since: TimeUs) -> None:
        """Add the followed key if one of its records has a new value."""
        for version in record.siblings:
            known = self._newest_writes.get(key, followed_since - CLOCK_SKEW_US)
            is_new = version.written_at > known or not self._trusts_clocks
            if is_new and not is_own_value(version):
                self._newest_writes.pop(key, None)
                self._newest_writes[key] = version.written_at
        for oldest in list(self._newest_writes)[:-KEYS_MAX]:
            del self._newest_writes[oldest]


def audit_report(key: str, records: Mapping[NodeId, ReplicaJson]) -> DisksAudited:
    """Return the fact for the records that were read. The fact has no stored values."""
    stored: list[ReplicaJson] = []
    empty: list[NodeId] = []
    for name, record in records.items():
        if record.context or record.siblings or record.corrupt:
            versions = tuple(replace(each, value="", room=None) for each in record.siblings)
            stored.append(replace(record, node=name, siblings=versions, hints_for=(), merged=None))
        else:
            empty.append(name)
    return DisksAudited(key, tuple(stored), tuple(empty))
