"""The rules for forgotten members, from "If a forgotten node returns" in the manual."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING

from cluster.node.node import Node
from cluster.protocol.effects import Halt
from cluster.protocol.messages import PushPull
from cluster.values.members import MemberRecord, NodeId
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.masterless.history import MasterlessHistory


def is_voucher(listed: MemberRecord | None, peer: MemberRecord) -> bool:
    """Return whether the forgetting side's record of a peer shows that the peer was never lost."""
    if listed is None:
        return False
    return listed.epoch == peer.epoch if listed.is_forcibly_removed else listed.disk == peer.disk


def _rejects(view: PushPull, node: Node) -> bool:
    """Return whether a member list has forgotten the data directory with which a node runs."""
    own = node.members.own_record
    return any(
        c.name == own.name and c.is_forcibly_removed and c.disk > own.disk for c in view.records
    )


class MemberRules:
    def __init__(self, history: MasterlessHistory) -> None:
        self._require, self._world = history.require, history.world
        self._accepted_by: dict[Node, set[NodeId]] = defaultdict(set)
        """The peers that have sent an ordinary member list to each process."""
        self._views: dict[int, tuple[PushPull, dict[NodeId, MemberRecord]]] = {}
        """Each rejection by identity, with the members that its sender knew."""
        self._world.on_send[PushPull].append(self._on_push_pull_sent)
        self._world.on_input[PushPull].append(self._on_push_pull)

    def _on_push_pull_sent(self, step: Step, _to: NodeId, view: PushPull) -> None:
        if any(record.is_forcibly_removed for record in view.records):
            self._views[id(view)] = view, dict(step.host.node.members.records)

    def _on_push_pull(self, step: Step, view: PushPull) -> None:
        node = step.host.node
        if not _rejects(view, node):
            self._accepted_by[node].add(step.sender)
            return
        is_ignored = step.sender not in node.members.records or _has_forgotten_sender(step)
        if is_ignored or any(type(effect) is Halt for effect in step.effects):
            return
        _, listed = self._views[id(view)]
        peers = (step.name, *self._accepted_by[node].intersection(node.members.records))
        self._require(
            any(is_voucher(listed.get(name), node.members.records[name]) for name in peers),
            "forgotten-node-serves",
            f"{step.sender} has forgotten {step.name}, which keeps running although it has "
            "restarted and no peer vouches for it",
        )


def _has_forgotten_sender(step: Step) -> bool:
    return step.host.node.members.records[step.sender].is_forcibly_removed
