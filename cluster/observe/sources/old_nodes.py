"""Recognizes a live node whose version is too old to inspect.

Such a node omits fields on which the health checks rely, so its reports could look healthier than
the node is.
"""

from __future__ import annotations

from typing import Final

import msgspec

from cluster.facts.envelope import Fact
from cluster.facts.node import SnapshotTaken

_PAYLOAD_INDEX: Final = Fact.__struct_fields__.index("payload")
_OLDEST_SNAPSHOT_LENGTH: Final = SnapshotTaken.__struct_fields__.index("blocked_keys") + 2
"""Number of elements in a snapshot of version 0.15, including its tag. That version doesn't report
its number, but each version sends all of its fields.
"""


class OldNodeError(Exception):
    """A node runs a version before `OLDEST_PEER_VERSION`."""


def is_from_old_node(fact: Fact, encoded: bytes) -> bool:
    """Return whether a fact is the snapshot of an old node. `encoded` is the MessagePack form of the
    fact, which shows whether a field was absent.
    """
    if not _lacks_version(fact):
        return False
    return len(msgspec.msgpack.decode(encoded)[_PAYLOAD_INDEX]) < _OLDEST_SNAPSHOT_LENGTH


def require_supported_version(facts: list[Fact], encoded: bytes) -> None:
    """Raise `OldNodeError` if a batch of facts, whose MessagePack form is `encoded`, has the snapshot
    of an old node.
    """
    if any(map(_lacks_version, facts)):
        parts = msgspec.msgpack.decode(encoded, type=list[msgspec.Raw])
        if any(map(is_from_old_node, facts, map(bytes, parts))):
            raise OldNodeError


def _lacks_version(fact: Fact) -> bool:
    return isinstance(fact.payload, SnapshotTaken) and not fact.payload.version
