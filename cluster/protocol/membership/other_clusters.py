"""The nodes that expect to be in this node's cluster, but belong to another one.

After a wipe or a replacement, two clusters can have the same node names and addresses. Neither
side can tell whether the other side's data is wanted, so both sides store what they have seen, and
`status` reports it. A record ends when its node is a member again, or when an operator accepts the
loss. It doesn't end when the other node stops, because that node's data is still missing here.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.protocol.effects import PutMeta, Records
from cluster.protocol.membership.member_table import MemberTable
from cluster.protocol.outbox import Outbox
from cluster.util.undecodable import decode_or_none
from cluster.values.members import LEFT, Address, MemberRecord, NodeId
from cluster.values.snapshot import OtherClusterNode, OtherClusterRelation

_SAVED_KEY: Final = "other-clusters"
"""Metadata key of the stored records."""
OTHER_NODES_MAX: Final = 64
"""Maximum number of records. A new record then replaces the oldest one."""


class OtherClusters:
    """One node's records of the nodes that stay separate from its cluster."""

    def __init__(self, out: Outbox, roster: MemberTable) -> None:
        self._out = out
        self._roster = roster
        self._nodes: dict[tuple[NodeId, Address], OtherClusterNode] = {}
        self.on_recorded: Callable[[], None] = lambda: None
        """Callback for when a record is added or changed."""

    def load(self, records: Records) -> None:
        saved = decode_or_none(records.meta(_SAVED_KEY), tuple[OtherClusterNode, ...])
        self._nodes = {(node.name, node.gossip): node for node in saved or ()}

    def status_rows(self) -> tuple[OtherClusterNode, ...]:
        return tuple(
            replace(node, has_former_address=self._is_former_address(node.gossip))
            for node in self._nodes.values()
        )

    def find_with_same_members(self) -> OtherClusterNode | None:
        """Return a node of a cluster that claims the members of this one, if any is known."""
        for node in self._nodes.values():
            if node.has_same_members:
                return node
        return None

    def _is_former_address(self, address: Address) -> bool:
        name = self._roster.name_by_address(address)
        return name is not None and self._roster.records[name].state is LEFT

    def record(self, record: MemberRecord, cluster: str, relation: OtherClusterRelation) -> None:
        """Record that the node with this membership record belongs to another cluster."""
        node = OtherClusterNode(record.name, record.gossip, record.http_address, cluster, relation)
        known = self._nodes.get((node.name, node.gossip))
        if known == node or (known is not None and relation == "seed"):
            return
        self._nodes[node.name, node.gossip] = node
        if len(self._nodes) > OTHER_NODES_MAX:
            del self._nodes[next(iter(self._nodes))]
        self._save()
        self.on_recorded()

    def on_member_alive(self, record: MemberRecord) -> None:
        """Remove the record of a node that is now a member of this node's cluster."""
        if self._nodes.pop((record.name, record.gossip), None) is not None:
            self._save()

    def on_joined(self, cluster: str) -> None:
        """Remove the records of a cluster that this node has joined."""
        remaining = {key: node for key, node in self._nodes.items() if node.cluster != cluster}
        if remaining != self._nodes:
            self._nodes = remaining
            self._save()

    def clear(self) -> None:
        """Remove all records. A node that is still running will be recorded again."""
        if self._nodes:
            self._nodes = {}
            self._save()

    def _save(self) -> None:
        nodes = tuple(self._nodes.values())
        self._out.persist((PutMeta(_SAVED_KEY, msgspec.msgpack.encode(nodes)),))
