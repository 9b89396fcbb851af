"""Tests that a node reports the peers that use a different secret."""

from __future__ import annotations

from cluster.facts.envelope import Fact
from cluster.facts.node import SnapshotTaken
from cluster.protocol.effects import Reply
from cluster.protocol.inputs import PacketRejected, RequestId, RequestReceived, SnapshotQuery
from tests.cluster.protocol.membership.lone_node import Lone


def test_snapshot_lists_peers_with_another_secret_but_not_corrupt_packets() -> None:
    lone = Lone("n2", "n3")
    for peer, code in (
        ("10.0.0.2:7000", "other-secret"),
        ("10.0.0.3:7000", "damaged"),
    ):
        lone.node.handle(PacketRejected("secret", peer, "any", code), lone.now)
    effects = lone.node.handle(RequestReceived(RequestId(1), SnapshotQuery()), lone.now)
    (reported,) = [effect.response for effect in effects if isinstance(effect, Reply)]
    assert isinstance(reported, Fact)
    assert isinstance(reported.payload, SnapshotTaken)
    assert reported.payload.other_secrets == {"10.0.0.2:7000": lone.now}
