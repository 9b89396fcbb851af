"""The host name in a member's record survives the nodes of earlier releases, which omit it."""

from __future__ import annotations

import msgspec
import pytest
from msgspec.structs import replace

from cluster.protocol.membership.gossip_queue import max_encoded_size
from cluster.runtime.network.names import hostname_of
from cluster.values.members import MemberRecord
from tests.cluster.protocol.membership.lone_node import EPOCH, member_record
from tests.support.scripted import ALIVE, B, ScriptedNode

LONGEST = ".".join(["a" * 63] * 3 + ["a" * 61])


def test_restarted_member_does_not_inherit_its_former_hostname() -> None:
    node = ScriptedNode()
    node.mark(B, ALIVE, http_hostname="b.example")
    node.mark(B, ALIVE, epoch=EPOCH + 1, http_hostname="")
    assert (node.members.records[B].epoch, node.members.records[B].http_hostname) == (EPOCH + 1, "")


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
    record = replace(member_record(B), http_hostname=hostname)
    encoded = msgspec.msgpack.encode(record)
    assert msgspec.msgpack.decode(encoded, type=MemberRecord) == record
    assert len(encoded) <= max_encoded_size(record)
