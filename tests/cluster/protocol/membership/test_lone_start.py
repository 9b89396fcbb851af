"""Tests of the rules by which a starting node decides that it has no peer to wait for."""

from __future__ import annotations

import pytest

from cluster.node.node import SAVED_STATE
from cluster.protocol.effects import PutMeta
from cluster.protocol.messages import PutRequest
from cluster.runtime.network.names import build_advertised_addresses
from tests.support.scripted import KEY, LEFT, A, B, ScriptedNode, member_record

OWN, OTHER = member_record(A).gossip, member_record(B).gossip
ONE_REPLICA = {"ring": {"replicas": 1}, "data": {"read_quorum": 1, "write_quorum": 1}}


def counts_a_write(node: ScriptedNode) -> bool:
    before = node.disk.commits
    node.ask(PutRequest(KEY, b"value"))
    assert node.reply().outcome == "ok"
    return node.disk.commits > before


@pytest.mark.parametrize("has_data", [False, True])
@pytest.mark.parametrize(
    ("seeds", "has_host_name", "is_alone"),
    [((), False, True), ((OWN,), False, True), ((OWN,), True, False), ((OWN, OTHER), False, False)],
)
def test_node_is_alone_only_without_other_seeds(seeds, has_host_name, is_alone, has_data):
    node = ScriptedNode(members=(A,), **ONE_REPLICA)
    if has_data:
        assert counts_a_write(node)
    node.restart(seeds=seeds, joins=has_host_name)
    node.disconnect(B, refused=True)
    assert node.members.is_waiting == (not is_alone and not has_data)
    assert (not node.members.is_waiting and counts_a_write(node)) == is_alone
    assert node.members.is_joining == bool(node.core.transfers.receiving) != is_alone


@pytest.mark.parametrize("is_corrupt", [False, True])
def test_directory_that_has_listed_another_member_needs_an_admission(is_corrupt):
    node = ScriptedNode(members=(A, B), **ONE_REPLICA)
    node.mark(B, LEFT, draining=True)
    node.update_ring()
    if is_corrupt:
        node.disk.durable.apply((PutMeta(SAVED_STATE, b"?"),))
    node.restart()
    assert not counts_a_write(node)


def test_single_master_with_other_founders_needs_an_admission():
    node = ScriptedNode(members=(A,), architecture={"kind": "single", "founders": (A, B)})
    node.restart()
    assert not counts_a_write(node)


@pytest.mark.parametrize(
    ("seed", "seeds", "is_named"),
    [("127.0.0.1:7400", (), False), ("localhost:7400", ("localhost:7400",), True)],
)
def test_bound_address_is_no_seed_but_its_host_name_is(seed, seeds, is_named):
    names = build_advertised_addresses("127.0.0.1:7400", "127.0.0.1:7500", OWN, "", (seed,))
    assert (names.seeds, names.has_named_seeds) == (seeds, is_named)
