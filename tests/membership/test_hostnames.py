"""The host name in a member's record survives the nodes of earlier releases, which omit it."""

from __future__ import annotations

import msgspec
import pytest
from msgspec.structs import replace

from cluster.facts import MemberChanged
from cluster.membership.gossip_queue import max_encoded_size
from cluster.runtime.network.names import hostname_of
from cluster.values.members import Claim
from tests.membership.lone_node import EPOCH, claim
from tests.scripted import ALIVE, DEAD, SUSPECT, B, ScriptedNode

LONGEST = ".".join(["a" * 63] * 3 + ["a" * 61])


@pytest.mark.parametrize("state", [ALIVE, SUSPECT, DEAD])
def test_newer_record_without_the_hostname_keeps_it(state) -> None:
    node = ScriptedNode()
    node.mark(B, ALIVE, http_hostname="b.example")
    node.mark(B, state, http_hostname="")
    stored = node.members.claims[B]
    assert (stored.state, stored.incarnation, stored.http_hostname) == (state, 2, "b.example")


def test_repeated_record_supplies_the_missing_hostname_and_observers_learn_it_once() -> None:
    node = ScriptedNode()
    before = node.members.claims[B]
    for _ in range(2):
        node.mark(B, ALIVE, incarnation=before.incarnation, http_hostname="b.example")
    completed = replace(before, http_hostname="b.example")
    assert node.members.claims[B] == completed
    assert [fact.claim for fact in node.facts(MemberChanged)] == [completed]


def test_restarted_member_does_not_inherit_its_former_hostname() -> None:
    node = ScriptedNode()
    node.mark(B, ALIVE, http_hostname="b.example")
    node.mark(B, ALIVE, epoch=EPOCH + 1, http_hostname="")
    assert (node.members.claims[B].epoch, node.members.claims[B].http_hostname) == (EPOCH + 1, "")


@pytest.mark.parametrize(
    ("address", "hostname"),
    [
        ("n1:7500", "n1"),
        ("n1.example.:7500", "n1.example"),
        (f"{LONGEST}:7500", LONGEST),
        ("10.0.0.1:7500", ""),
        ("[::1]:7500", ""),
        (".example:7500", ""),
        (f"{'a' * 64}:7500", ""),
    ],
)
def test_node_advertises_only_a_hostname_that_its_peers_can_decode(address, hostname) -> None:
    assert hostname_of(address) == hostname
    record = replace(claim(B), http_hostname=hostname)
    encoded = msgspec.msgpack.encode(record)
    assert msgspec.msgpack.decode(encoded, type=Claim) == record
    assert len(encoded) <= max_encoded_size(record)
