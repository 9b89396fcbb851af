"""Tests of the rules by which a node refuses old peers."""

import pytest

from cluster.protocol import inputs
from cluster.protocol.messages import (
    OLDEST_PROTOCOL,
    PROTOCOL,
    Ack,
    Ping,
    PushPull,
    ReplicaWrite,
    Vote,
    VoteRequest,
)
from tests.cluster.node.masters.scripted_voter import follower
from tests.cluster.protocol.membership.lone_node import EPOCH, member_record
from tests.support.scripted import KEY, NEW, STRANGER, A, B, C, D, ScriptedNode

OBSOLETE_PROTOCOL = 0
"""The number in a packet of a version before 0.16, which sends none."""
OTHER_CLUSTER = "0000000000ff-0123"
EARLIER, LATER = EPOCH - 1, EPOCH + 1
"""Boot epochs of peers that started before and after the node."""


def refused(node: ScriptedNode) -> tuple[str, ...]:
    node.replies.clear()
    node.ask(inputs.SnapshotQuery())
    return node.reply().payload.refused_nodes


def push_pull(node, sender, protocol, *, epoch=EPOCH, answer=True, joins=False, **envelope) -> None:
    view = PushPull((member_record(sender, epoch=epoch),), answer, joins, partitions=1)
    node.receive(sender, view, protocol=protocol, epoch=epoch, **envelope)


def test_node_sends_its_protocol_and_accepts_a_later_one():
    node = ScriptedNode()
    node.receive(B, Ping(1, A), protocol=PROTOCOL + 1)
    assert [send.packet.protocol for send in node.sends(Ack)] == [PROTOCOL]


def test_node_accepts_the_oldest_supported_protocol():
    node = ScriptedNode()
    node.receive(B, Ping(1, A), protocol=OLDEST_PROTOCOL)
    assert [ack.number for ack in node.messages(Ack)] == [1]


def test_write_of_an_old_member_is_not_stored():
    node = ScriptedNode()
    node.receive(B, ReplicaWrite(0, 0, KEY, NEW), protocol=OBSOLETE_PROTOCOL)
    assert (node.stored().siblings, refused(node)) == ((), (B,))


def test_voter_gives_no_vote_to_an_old_candidate():
    node = follower()
    request = VoteRequest(2, False, voters=node.members.founders.checksum)
    node.receive(C, request, protocol=OBSOLETE_PROTOCOL)
    assert node.messages(Vote) == []


def test_restarted_node_halts_beside_an_old_member():
    node = ScriptedNode()
    node.restart()
    push_pull(node, B, OBSOLETE_PROTOCOL)
    assert node.halts == ["old-version"]


@pytest.mark.parametrize(("peers", "halts"), [((C,), ["old-version"]), ((C, D), [])])
def test_node_that_has_met_a_majority_survives_the_return_of_an_old_member(peers, halts):
    node = ScriptedNode()
    node.restart()
    for peer in peers:
        node.receive(peer, Ping(1, A))
    push_pull(node, B, OBSOLETE_PROTOCOL)
    assert node.halts == halts


def test_new_node_halts_if_an_old_cluster_accepts_its_join():
    node = ScriptedNode(members=(A,))
    push_pull(node, B, OBSOLETE_PROTOCOL, epoch=EARLIER, joins=True, identity=OTHER_CLUSTER)
    assert (node.halts, B in node.members.records) == (["old-version"], False)


def test_running_node_reports_an_old_member_until_it_is_upgraded():
    node = ScriptedNode()
    node.sends(PushPull)
    push_pull(node, B, OBSOLETE_PROTOCOL, epoch=LATER, answer=False)
    assert (node.halts, refused(node), node.sends(PushPull)) == ([], (B,), [])
    assert node.members.records[B].epoch == EPOCH

    node.disconnect(B, refused=True)
    push_pull(node, B, PROTOCOL, epoch=LATER + 1)
    assert refused(node) == ()


@pytest.mark.parametrize("epoch", [EARLIER, LATER])
def test_old_node_that_asks_to_join_is_reported_while_it_keeps_trying(epoch):
    node = ScriptedNode()
    request = {"answer": False, "joins": True, "identity": OTHER_CLUSTER}
    push_pull(node, STRANGER, OBSOLETE_PROTOCOL, epoch=epoch, **request)
    assert (node.halts, refused(node), STRANGER in node.members.records) == ([], (STRANGER,), False)

    node.now += 2 * node.config.membership.reconnect_max_us + 2_000_000
    assert refused(node) == ()


def test_old_node_of_an_unrelated_cluster_has_no_effect():
    node = ScriptedNode()
    push_pull(node, B, OBSOLETE_PROTOCOL, epoch=EARLIER, answer=False, identity=OTHER_CLUSTER)
    assert (node.halts, refused(node)) == ([], ())
