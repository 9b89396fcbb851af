"""Describes a part of the ring in partitions, or in percent of the hash slots."""

from __future__ import annotations

from cluster.util.grammar import (
    counted,
)
from cluster.values.snapshot import RingTable


def format_ring_share(ring: RingTable, partition_count: int) -> str:
    """Describe a portion of the key space, such as "12 of 64 partitions". For a system that uses
    hash slots, the text is like "67% of the slots".
    """
    if not ring.slots:
        return f"{partition_count} of {ring.partitions} partitions"
    if partition_count == ring.partitions:
        return "all slots"
    return f"{percent_of_ring(ring, partition_count)}% of the slots"


def percent_of_ring(ring: RingTable, partition_count: int) -> int:
    """Return the share of some partitions in percent. It is 0 or 100 only if that is exact."""
    return max(partition_count * 100 // ring.partitions, min(partition_count, 1))


def format_partitions(ring: RingTable | None, count: int) -> str:
    """Count partitions, or give their share if they only group the hash slots of another system."""
    if ring is not None and ring.slots:
        return f"{percent_of_ring(ring, count)}% of slots"
    return counted(count, "partition")
