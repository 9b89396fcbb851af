"""Tests that a node reports how its versions arrived (`cluster.protocol.store.arrivals`)."""

from __future__ import annotations

import pytest
from msgspec import msgpack

from cluster.config import ARRIVALS_PER_KEY_MAX, REPAIR_ARRIVALS_MAX, WATCHED_KEYS_MAX
from cluster.protocol.inputs import PersistRefused
from cluster.protocol.messages import (
    GetRequest,
    PutRequest,
    ReadResponse,
    ReplicaRead,
    ReplicaValue,
    ReplicaWrite,
)
from cluster.protocol.records.versions import EMPTY
from cluster.protocol.store.arrivals import ArrivalLog
from tests.support.scripted import KEY, KEY2, NEW, OLD, A, B, C, D, ScriptedNode, version


def arrivals(node: ScriptedNode, key: bytes = KEY) -> list[tuple[str, str]]:
    node.ask(GetRequest(key, here=True))
    return [(each.kind, each.sender) for each in node.reply().arrivals]


@pytest.mark.parametrize(
    ("number", "versions", "kind"),
    [
        (7, NEW, "write"),
        (-7, NEW, "hint"),
        (0, NEW, "read repair"),
        (0, version(3, None), "tombstone"),
    ],
)
def test_only_the_first_message_with_a_version_is_reported(number, versions, kind):
    node = ScriptedNode(A)
    node.receive(B, ReplicaWrite(number, 0, KEY, versions))
    node.receive(C, ReplicaWrite(-1, 0, KEY, versions))
    assert arrivals(node) == [(kind, B)]


def test_write_of_a_client_has_no_sender():
    node = ScriptedNode(A)
    node.ask(PutRequest(KEY, b"tea", "", {}))
    assert arrivals(node) == [("write", "")]


def test_coordinator_that_repairs_itself_names_the_replica_that_replied():
    node = ScriptedNode(A)
    node.ask(GetRequest(KEY))
    number = node.messages(ReplicaRead)[0].number
    node.receive(B, ReplicaValue(number, NEW, False, True))
    node.reply()
    assert arrivals(node) == [("own read", B)]


def test_rejected_hint_is_not_reported():
    node = ScriptedNode(D, data={"hints_max": 1})
    node.store(OLD, KEY, KEY2, hint_for=A)
    assert arrivals(node, KEY)
    assert not arrivals(node, KEY2)


def test_write_that_the_disk_rejected_is_not_reported():
    node = ScriptedNode(A)
    node.receive(B, ReplicaWrite(-1, 0, KEY, NEW))
    node.handle(PersistRefused(1, "the disk is full"))
    assert not arrivals(node)


def test_clients_of_earlier_releases_can_decode_the_response():
    node = ScriptedNode(A)
    node.store(NEW, KEY)
    node.ask(GetRequest(KEY, here=True))
    assert msgpack.decode(msgpack.encode(node.reply()), type=ReadResponse).versions == NEW


def test_large_transfer_evicts_only_the_transfers_of_keys_that_are_not_watched():
    log = ArrivalLog()
    log.watch(b"watched")
    log.add(b"hinted", EMPTY, NEW, kind="hint", sender=B, at=1)
    for key in (b"watched", b"other", *(b"%d" % n for n in range(REPAIR_ARRIVALS_MAX))):
        log.add(key, EMPTY, NEW, kind="transfer", sender=C, at=2)
    assert [len(log.watch(key)) for key in (b"hinted", b"other", b"watched")] == [1, 0, 1]
    for number in range(WATCHED_KEYS_MAX):
        log.watch(b"%d" % number)
    assert not log.watch(b"watched")


def test_later_writes_of_a_key_do_not_evict_its_repair():
    log = ArrivalLog()
    log.add(KEY, EMPTY, OLD, kind="hint", sender=B, at=0)
    for at in range(1, 20):
        log.add(KEY, version(at, b""), version(at + 1, b""), kind="write", sender=C, at=at)
    assert [each.kind for each in log.watch(KEY)] == ["hint", *["write"] * ARRIVALS_PER_KEY_MAX]
