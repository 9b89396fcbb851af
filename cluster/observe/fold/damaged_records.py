"""Follows each corrupt record until the observer reads an intact one in its place."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.client.demo_key.written_keys import KEYS_MAX
from cluster.config import SECOND
from cluster.observe.view.damaged_records import DamagedRecord, DamagedRecords
from cluster.observe.view.status_line import Phrase
from cluster.protocol.store.ring import partition_of
from cluster.values.key_names import format_key
from cluster.values.members import NodeId
from cluster.values.replicas import ReplicaJson

RECORDS_MAX: Final = 64
_OVERTAKEN_US: Final = 2 * SECOND
"""Time after a corruption during which a read that preceded it can still be reported."""


def add_damage(records: DamagedRecords, node: NodeId, key: str, at: int) -> DamagedRecords:
    """Add a corrupt record, unless it is known. The observer reads only the latest keys."""
    if any((each.node, each.key, each.repaired_at) == (node, key, 0) for each in records):
        return records
    kept = [each for each in records if (each.node, each.key) != (node, key)]
    kept.append(DamagedRecord(node, key, at))
    keys = list(dict.fromkeys(each.key for each in reversed(kept)))[:KEYS_MAX]
    return tuple(each for each in kept if each.key in keys)[-RECORDS_MAX:]


def mark_found(
    records: DamagedRecords, node: NodeId, at: int, *, partition: int, partitions: int
) -> DamagedRecords:
    """Return the records after a node has reported a failed checksum in one partition."""

    def updated(record: DamagedRecord) -> DamagedRecord:
        if record.node != node or record.found_at:
            return record
        if partition_of(record.key.encode(), partitions) != partition:
            return record
        return replace(record, found_at=at)

    return tuple(map(updated, records))


def apply_reading(records: DamagedRecords, key: str, held: ReplicaJson, at: int) -> DamagedRecords:
    """Return the records after one node's record of a key was read."""
    node = NodeId(held.node)
    if held.corrupt:
        records = add_damage(records, node, key, at)
    updated: list[DamagedRecord] = []
    for record in records:
        is_recent = at - record.began < _OVERTAKEN_US
        if (record.node, record.key) != (node, key) or record.repaired_at:
            updated.append(record)
        elif held.corrupt:
            updated.append(replace(record, is_observed=True))
        elif is_recent and not (record.is_observed or record.found_at):
            updated.append(record)
        elif held.siblings:
            # A corrupt record reads as absent, so its replacement had no earlier versions.
            repairs = (each for each in reversed(held.arrivals or ()) if not each.before)
            repair = next((each for each in repairs if each.at > record.began - SECOND), None)
            updated.append(replace(record, repaired_at=at, repair=repair))
    return tuple(updated)


def describe_repair(record: DamagedRecord) -> Phrase:
    """Return the log line of a node whose corrupt record has been replaced."""
    text = f"repaired its record of {format_key(record.key.encode())}"
    if record.repair is not None and record.repair.sender:
        text += f" from {record.repair.sender}"
    return Phrase(text, "good")


def without_node(records: DamagedRecords, node: NodeId) -> DamagedRecords:
    return tuple(each for each in records if each.node != node)
