"""Tests of single rules for postponed requests, the record, and the votes."""

from __future__ import annotations

import pytest

from cluster.config import RECEIPTS_MAX, SECOND
from cluster.protocol.effects import PutMeta
from cluster.protocol.inputs import RequestAbandoned
from cluster.protocol.membership.option_record import CONFIRMED, SAVED_OPTIONS
from cluster.protocol.messages import (
    CopyRequest,
    Heartbeat,
    PushPull,
    PutRequest,
    RoomAnswer,
    RoomAsk,
    RoomRequest,
    UpdateRequest,
)
from cluster.protocol.records.crdt import SetAdd
from cluster.protocol.records.receipts import derive_write_id
from cluster.values.ring_options import ring_options
from cluster.values.rooms import NO_TOKEN
from tests.support.scripted import DEAD, DELETED, EMPTY, KEY, A, B, C, ScriptedNode, member_record

MASTERLESS, FAILOVER = ring_options("masterless", 3, ()), ring_options("failover", 3, ())
PUT = PutRequest(KEY, b"value", w=1)


def upgraded(node: ScriptedNode | None = None, **settings) -> ScriptedNode:
    """Restart a member without its record."""
    node = node or ScriptedNode(members=(A, B, C), **settings)
    node.disk.durable.apply((PutMeta(SAVED_OPTIONS, b""),))
    node.restart()
    return node


def vote(node: ScriptedNode, sender, options: str, rank: int = 0, **fields) -> PushPull:
    """Deliver a peer's options, and return the node's latest push/pull."""
    view = PushPull(
        (member_record(sender),), False, ring_options=options, options_rank=rank, **fields
    )
    node.receive(sender, view)
    return node.messages(PushPull)[-1]


def test_postponed_requests_are_bounded_and_one_confirmed_peer_releases_them():
    node = upgraded(data={"operations_max": 2})
    for _ in range(3):
        node.ask(PUT)
    assert node.reply().error == "wrong options"
    vote(node, B, MASTERLESS, CONFIRMED)
    assert [reply.outcome for reply in node.replies] == ["ok", "ok"]


def test_abandoned_request_is_not_applied():
    node = upgraded()
    node.handle(RequestAbandoned(node.ask(PUT)))
    node.fire("options")
    assert node.stored() == EMPTY


def test_pause_of_the_node_extends_its_wait():
    node = upgraded()
    node.ask(PUT)
    node.fire("options", late_us=SECOND)
    assert not node.replies
    node.fire("options")
    assert node.reply().outcome == "ok"


@pytest.mark.slow
def test_node_also_waits_for_a_member_that_it_considers_dead():
    node = upgraded()
    node.mark(C, DEAD)
    node.ask(PUT)
    node.disconnect(B, refused=True)
    assert not node.replies
    node.disconnect(C, refused=True)
    assert node.reply().outcome == "ok"


@pytest.mark.slow
def test_postponed_repeat_keeps_the_time_of_its_first_attempt():
    node = ScriptedNode(data={"read_quorum": 1, "write_quorum": 1})
    node.store(DELETED)  # The read before an update then needs no peer.
    for number in range(RECEIPTS_MAX + 2):
        node.ask(UpdateRequest(KEY, SetAdd((number,)), write_id=derive_write_id(number)))
    upgraded(node)
    write_id = derive_write_id("lost").for_retry(SECOND // 10)
    node.ask(UpdateRequest(KEY, SetAdd(("new",)), write_id=write_id))
    while node.timers["gossip",] < node.timers["options",]:
        node.fire("gossip")
    node.fire("options")
    assert node.reply().outcome == "maybe written"


def test_record_that_the_disk_rejected_is_saved_with_the_next_write():
    node = upgraded()
    node.disk.full = True
    vote(node, B, MASTERLESS, CONFIRMED)
    node.disk.full = False
    node.ask(PUT)
    node.restart()
    assert node.members.options.rank == CONFIRMED


def test_wrong_node_copies_no_master():
    node = upgraded(architecture={"kind": "failover", "founders": (A, B)})
    vote(node, C, MASTERLESS, CONFIRMED)
    node.receive(B, Heartbeat(1, 0, 1, True))
    assert not node.messages(CopyRequest)


def test_wrong_node_redirects_the_room_calls_of_its_peers():
    node = upgraded()
    vote(node, C, FAILOVER, CONFIRMED)
    node.receive(B, RoomAsk(1, RoomRequest("quiz", "open"), NO_TOKEN))
    assert node.expect(RoomAnswer, B).response.error == "elsewhere"
