"""Chooses the keys whose disks an observer audits: those that were written while they were followed."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from cluster.client.demo_key.writer import is_own_value
from cluster.config import SECOND, TimeUs
from cluster.facts.observer import DisksAudited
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

    @property
    def keys(self) -> tuple[str, ...]:
        return tuple(self._newest_writes)

    def note_record(self, key: str, record: ReplicaJson, followed_since: TimeUs) -> None:
        """Add the followed key if one of its records has a new value."""
        for version in record.siblings:
            known = self._newest_writes.get(key, followed_since - CLOCK_SKEW_US)
            if version.written_at > known and not is_own_value(version):
                self._newest_writes.pop(key, None)
                self._newest_writes[key] = version.written_at
        for oldest in self.keys[:-KEYS_MAX]:
            del self._newest_writes[oldest]


def audit_report(key: str, records: Mapping[NodeId, ReplicaJson]) -> DisksAudited:
    """Return the fact for the records that were read. The fact has no stored values."""
    stored: list[ReplicaJson] = []
    empty: list[NodeId] = []
    for name, record in records.items():
        if record.context or record.siblings:
            versions = tuple(replace(each, value="", room=None) for each in record.siblings)
            stored.append(ReplicaJson(name, record.owner, record.context, versions))
        else:
            empty.append(name)
    return DisksAudited(key, tuple(stored), tuple(empty))
