"""Tests of the rules by which a node accepts version 0.15, and refuses older peers."""

import msgspec
import pytest
from msgspec.structs import replace

from cluster.protocol import inputs
from cluster.protocol.membership.protocols import POSTPONED_BYTES_MAX, POSTPONED_US_MAX
from cluster.protocol.messages import (
    OBSOLETE_PROTOCOL,
    OLDEST_PROTOCOL,
    PROTOCOL,
    UNKNOWN_PROTOCOL,
    Ack,
    Packet,
    Ping,
    PushPull,
    ReplicaWrite,
    Vote,
    VoteRequest,
)
from cluster.protocol.wire import decode, encode
from tests.cluster.node.masters.scripted_voter import follower
from tests.cluster.protocol.membership.lone_node import EPOCH, claim
from tests.support.scripted import KEY, NEW, STRANGER, A, B, C, D, ScriptedNode

OTHER_CLUSTER = "0000000000ff-0123"
EARLIER, LATER = EPOCH - 1, EPOCH + 1
"""Boot epochs of peers that started before and after the node."""


def refused(node: ScriptedNode) -> tuple[str, ...]:
    node.replies.clear()
    node.ask(inputs.SnapshotQuery())
    return node.reply().payload.refused_nodes


def push_pull(node, sender, protocol, *, epoch=EPOCH, answer=True, joins=False, **envelope) -> None:
    view = PushPull((claim(sender, epoch=epoch),), answer, joins, partitions=1)
    node.receive(sender, view, protocol=protocol, epoch=epoch, **envelope)


def as_sent_by(packet: Packet, push_pull_length: int) -> bytes:
    """Encode a packet without the fields that an earlier version lacks."""
    elements = msgspec.msgpack.decode(encode(packet))[:9]
    elements[6] = elements[6][:push_pull_length]
    return msgspec.msgpack.encode(elements)


@pytest.mark.parametrize(
    ("body", "length", "protocol"),
    [
        (PushPull((), True), 24, OLDEST_PROTOCOL),
        (PushPull((), True), 23, OBSOLETE_PROTOCOL),
        (PushPull((), True), 3, OBSOLETE_PROTOCOL),
        (Ping(1, A), 24, UNKNOWN_PROTOCOL),
    ],
)
def test_only_a_push_pull_shows_the_protocol_of_an_earlier_version(body, length, protocol):
    packet = Packet("c", B, 1, 1, 0, False, body, protocol=PROTOCOL)
    assert decode(as_sent_by(packet, length)).protocol == protocol
    assert decode(encode(packet)).protocol == PROTOCOL


def test_node_sends_its_protocol_and_accepts_a_later_one():
    node = ScriptedNode()
    node.receive(B, Ping(1, A), protocol=PROTOCOL + 1)
    assert [send.packet.protocol for send in node.sends(Ack)] == [PROTOCOL]


def test_packets_of_0_15_wait_for_its_push_pull_and_keep_their_order():
    node = ScriptedNode()
    node.sends(PushPull)
    for number in (1, 2):
        node.receive(B, Ping(number, A), protocol=UNKNOWN_PROTOCOL)
    node.receive(C, Ping(3, A), protocol=UNKNOWN_PROTOCOL)
    assert (node.messages(Ack), node.recipients(PushPull)) == ([], [B, C])

    push_pull(node, B, OLDEST_PROTOCOL)
    node.receive(B, Ping(4, A), protocol=UNKNOWN_PROTOCOL)
    assert [ack.number for ack in node.messages(Ack)] == [1, 2, 4]


def test_each_process_of_a_member_is_checked():
    node = ScriptedNode()
    push_pull(node, B, OLDEST_PROTOCOL)
    node.receive(B, Ping(1, A), protocol=UNKNOWN_PROTOCOL, epoch=LATER)
    assert node.messages(Ack) == []


def test_postponed_write_is_dropped_when_it_expires():
    node = ScriptedNode()
    node.receive(B, ReplicaWrite(0, 0, KEY, NEW), protocol=UNKNOWN_PROTOCOL)
    node.now += POSTPONED_US_MAX
    push_pull(node, B, OLDEST_PROTOCOL)
    assert not node.stored().siblings


def test_oldest_postponed_packet_is_dropped_at_the_size_limit():
    node = ScriptedNode()
    packet = Packet(node.config.cluster, B, EPOCH, 1, 0, False, Ping(1, A))
    for number in (1, 2, 3):
        each = replace(packet, body=Ping(number, A))
        node.handle(inputs.PacketReceived(each, claim(B).gossip, POSTPONED_BYTES_MAX // 2))
    push_pull(node, B, OLDEST_PROTOCOL, identity="")
    assert [ack.number for ack in node.messages(Ack)] == [2, 3]


def test_member_list_is_not_sent_to_an_unknown_process_of_another_cluster():
    node = ScriptedNode()
    node.sends(PushPull)
    node.receive(STRANGER, Ping(1, A), protocol=UNKNOWN_PROTOCOL, identity=OTHER_CLUSTER)
    assert node.sends(PushPull) == []


def test_voter_gives_no_vote_to_an_old_candidate():
    node = follower()
    request = VoteRequest(2, False, voters=node.members.founders.checksum)
    node.receive(C, request, protocol=UNKNOWN_PROTOCOL)
    push_pull(node, C, OBSOLETE_PROTOCOL)
    node.receive(C, request, protocol=UNKNOWN_PROTOCOL)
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
    assert (node.halts, B in node.members.claims) == (["old-version"], False)


def test_running_node_reports_an_old_member_until_it_is_upgraded():
    node = ScriptedNode()
    node.sends(PushPull)
    push_pull(node, B, OBSOLETE_PROTOCOL, epoch=LATER, answer=False)
    assert (node.halts, refused(node), node.sends(PushPull)) == ([], (B,), [])
    assert node.members.claims[B].epoch == EPOCH

    node.disconnect(B, refused=True)
    push_pull(node, B, PROTOCOL, epoch=LATER + 1)
    assert refused(node) == ()


@pytest.mark.parametrize("epoch", [EARLIER, LATER])
def test_old_node_that_asks_to_join_is_reported_while_it_keeps_trying(epoch):
    node = ScriptedNode()
    request = {"answer": False, "joins": True, "identity": OTHER_CLUSTER}
    push_pull(node, STRANGER, OBSOLETE_PROTOCOL, epoch=epoch, **request)
    assert (node.halts, refused(node), STRANGER in node.members.claims) == ([], (STRANGER,), False)

    node.now += 2 * node.config.membership.reconnect_max_us + 2_000_000
    assert refused(node) == ()


def test_old_node_of_an_unrelated_cluster_has_no_effect():
    node = ScriptedNode()
    push_pull(node, B, OBSOLETE_PROTOCOL, epoch=EARLIER, answer=False, identity=OTHER_CLUSTER)
    assert (node.halts, refused(node)) == ([], ())
