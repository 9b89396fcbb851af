"""Phrases for the text that says what a stage is waiting for."""

from __future__ import annotations

from collections.abc import Collection

from cluster.values.members import NodeId


def format_names(nodes: Collection[NodeId]) -> str:
    """Format node names as "n1 n2 n5", or as a count such as "8 nodes" if there are more than five."""
    if len(nodes) > 5:
        return f"{len(nodes)} nodes"
    return " ".join(sorted(nodes, key=lambda name: (len(name), name)))


def format_names_with_verb(nodes: list[NodeId], singular: str, plural: str) -> str:
    return f"{format_names(nodes)} {singular if len(nodes) == 1 else plural}"


def format_partition_count(count: int) -> str:
    return "1 partition" if count == 1 else f"{count} partitions"


def format_transfer_count(count: int, receiver_count: int) -> str:
    """Format a number of partition transfers. Several nodes can receive the same partition, so their
    sum is a number of replicas.
    """
    return format_partition_count(count) if receiver_count < 2 else f"{count} replicas"
