"""What one node contributes to a list of keys. `cluster.client.listing` combines these responses."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.config import ArchitectureName
from cluster.values.members import Hostname


class KeyEntry(Struct, frozen=True, gc=False):
    """One node's record of a key, without its values."""

    key: str
    """The percent-encoded key, as in `/kv/KEY`."""
    partition: int
    deleted: bool
    versions: bytes
    """The record's `Versions` as nodes exchange them, except that every value is empty."""


class KeyCursor(Struct, frozen=True):
    """A position in a node's records."""

    partition: int
    after: str = ""
    """The percent-encoded key that was read last, or an empty string at the partition's start."""


class KeyPage(Struct, frozen=True):
    """The response of `GET /keys`."""

    node: str
    keys: list[KeyEntry]
    next: KeyCursor | None
    """The start of the next page, or None at the end. Even a page without keys can have one."""


class KeyCoverage(Struct, frozen=True, kw_only=True):
    """The response of `GET /keys/coverage`: how far a list can rely on a node's records."""

    node: str
    epoch: int
    cluster: str
    architecture: ArchitectureName
    partitions: Annotated[int, Meta(ge=1, le=65_536)]
    replicas: int
    write_quorum: int
    members: dict[str, str]
    """The HTTP address of each member that might store keys. It is empty for a member that has left."""
    obstacle: str
    """The reason why a list of the cluster can't rely on this node, or an empty string."""
    master: str
    term: int
    leads: bool
    voters: tuple[str, ...]
    complete: frozenset[int]
    """The partitions of which this node has a complete replica."""
    damaged: frozenset[int]
    """The partitions in which this node has found a corrupt record that is not repaired yet."""
    lost: frozenset[int]
    """The partitions that might have lost writes with their disks, until that loss is accepted."""
    handed_over: dict[int, int]
    """For each partition, the number of records that this process has dropped as a non-owner."""
    reaped: dict[int, int]
    """For each partition, the number of records that this process has dropped as an owner."""
    hostnames: dict[str, Hostname] = {}
    """The host name of each member that advertises one. It serves only to verify TLS certificates."""
    drained: frozenset[str] = frozenset()
    """The `members` that can't have a write that the owners lack, so that a list doesn't need them."""
