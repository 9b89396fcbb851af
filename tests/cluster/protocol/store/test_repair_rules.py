"""The rules of anti-entropy, of the Merkle trees, and of the removal of misplaced copies."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, MS, SECOND
from cluster.facts.node import CopiesDropped, TreeCompared, TreeRebuilt
from cluster.protocol.effects import DropRecord, Persist
from cluster.protocol.inputs import CorruptionFound, DrainCommand
from cluster.protocol.messages import (
    GetRequest,
    LeafKeys,
    LeafPush,
    LeafRecords,
    ReplicaWrite,
    ReplicaWritten,
    TreeLeaves,
    TreeRoots,
)
from cluster.protocol.records.versions import EMPTY, fingerprint
from cluster.sim.simulator import START
from cluster.values.members import NodeId
from tests.support.scripted import (
    ALIVE,
    DEAD,
    KEY,
    KEY2,
    KEY3,
    KEYS,
    NEW,
    OLD,
    STRANGER,
    A,
    B,
    C,
    D,
    E,
    ScriptedNode,
)

PERIOD_US = DEMO.repair.exchange_period_us
OTHER_LEAVES = ((0, (1,)),)
"""The leaf hashes of a peer whose copy of partition 0 differs."""


def owner(*keys: bytes, name: NodeId = A, **limits: int) -> ScriptedNode:
    """Return one of two owners, which has the old value. Its tree has one leaf."""
    node = ScriptedNode(name, (A, B), repair={"tree_leaves": 1, **limits})
    node.store(OLD, *keys)
    node.now += PERIOD_US
    return node


def former_owner(**limits: int) -> ScriptedNode:
    """Return a node that has lost its partition to C, and still stores two keys."""
    node = ScriptedNode(D, (A, B, D), repair={"tree_leaves": 1, **limits})
    node.store(OLD, KEY, KEY2)
    node.mark(C, ALIVE)
    node.update_ring()
    return node


def start_round(node: ScriptedNode, peer: NodeId = B) -> TreeRoots:
    node.fire("antientropy")
    return node.expect(TreeRoots, peer)


def compare_keys(node: ScriptedNode, peer: NodeId = B) -> LeafKeys:
    node.receive(peer, TreeLeaves(start_round(node, peer).number, differing=OTHER_LEAVES))
    return node.expect(LeafKeys, peer)


def confirm(node: ScriptedNode, *owners: NodeId) -> None:
    for name in owners:
        node.receive(name, TreeLeaves(start_round(node, name).number))


def next_round_us(node: ScriptedNode) -> int:
    return node.timers["antientropy",] - node.now


def equal_roots(node: ScriptedNode) -> TreeRoots:
    return TreeRoots(7, node.core.placement.ring.digest, ((0, node.core.trees.root_hash(0)),))


@pytest.mark.parametrize(("name", "peer", "periods"), [(A, B, 1), (B, A, 1.5)])
def test_lower_name_starts_the_next_round_first(name, peer, periods):
    node = owner(name=name)
    confirm(node, peer)
    assert next_round_us(node) == periods * PERIOD_US


def test_invalid_tree_is_rebuilt_without_waiting_for_the_periodic_rebuild():
    node = owner(KEY)
    node.handle(CorruptionFound("record", 0, 1, ()))
    assert not node.core.trees.is_built(0)
    assert node.timers["trees",] == node.now + DEMO.repair.build_pause_us
    node.fire("trees")
    assert node.core.trees.is_built(0)


@pytest.mark.parametrize("omission", [{"unready": 1}, {"differing": ((0, ()),)}])
def test_incomplete_round_proves_no_agreement(omission):
    node = owner(KEY)
    confirm(node, B)
    agreed_at = node.now
    node.receive(B, TreeLeaves(start_round(node).number, **omission))
    number = start_round(node).number
    node.store(NEW, KEY)  # The next round skips this busy leaf, and relies on the earlier rounds.
    node.receive(B, TreeLeaves(number, differing=OTHER_LEAVES))
    (comparison,) = node.core.antientropy.latest_comparisons()
    assert comparison.is_in_sync
    assert comparison.at - comparison.unverified_us == agreed_at


def test_equal_trees_are_reported_only_when_they_become_equal():
    node = owner()
    confirm(node, B, B)
    assert len(node.facts(TreeCompared)) == 1
    node.receive(B, TreeLeaves(start_round(node).number, unready=1))
    assert (node.facts(TreeCompared), next_round_us(node)) == ([], PERIOD_US // 4)
    confirm(node, B)
    assert len(node.facts(TreeCompared)) == 1


def test_dead_peer_is_not_compared():
    node = owner()
    node.mark(B, DEAD)
    node.fire("antientropy")
    assert (node.recipients(TreeRoots), next_round_us(node)) == ([], PERIOD_US)


@pytest.mark.parametrize(
    "failure",
    [
        pytest.param(lambda node, _: node.fire("antientropy"), id="timeout"),
        pytest.param(lambda node, _: node.disconnect(B), id="connection"),
        pytest.param(
            lambda node, number: node.receive(B, TreeLeaves(number, "no")), id="rejection"
        ),
        pytest.param(
            lambda node, number: node.receive(B, TreeLeaves(number, differing=((0, (1, 2)),))),
            id="other-tree-size",
        ),
    ],
)
def test_failed_round_has_no_result_and_is_repeated_early(failure):
    node = owner()
    failure(node, start_round(node).number)
    assert (node.facts(TreeCompared), next_round_us(node)) == ([], PERIOD_US // 4)


def test_round_ignores_other_peers_and_earlier_requests():
    node = owner()
    number = start_round(node).number
    node.mark(C, ALIVE)
    node.receive(C, TreeLeaves(number))
    node.receive(B, TreeLeaves(number - 1))
    node.disconnect(C)
    node.receive(B, TreeLeaves(number, differing=OTHER_LEAVES))
    assert node.recipients(LeafKeys) == [B]


def test_each_step_of_a_round_has_its_own_timeout():
    node = owner()
    number = start_round(node).number
    node.now += SECOND
    node.receive(B, TreeLeaves(number, differing=OTHER_LEAVES))
    node.fire("antientropy")
    assert (node.recipients(TreeRoots), next_round_us(node)) == ([], SECOND)


@pytest.mark.parametrize(("operations", "postponed"), [(1, 0), (2, 2)])
def test_round_yields_to_clients_a_limited_number_of_times(operations, postponed):
    node = owner(busy_operations=1, busy_rounds_max=2)
    for _ in range(operations):
        node.ask(GetRequest(KEY))
    for _ in range(postponed):
        node.fire("antientropy")
        assert node.recipients(TreeRoots) == []
    assert start_round(node).roots


def test_each_side_gets_only_the_versions_that_it_lacks():
    node = owner(KEY, KEY3)
    node.store(NEW, KEY2)
    node.now += node.config.repair.quiet_us
    records = ((KEY, NEW), (KEY2, OLD))
    node.receive(B, LeafRecords(compare_keys(node).number, records=records, wanted=(KEY3, b"?")))
    push = node.expect(LeafPush, B)
    assert (node.stored(), push.records) == (NEW, ((KEY2, NEW), (KEY3, OLD)))
    node.now += MS
    node.receive(B, ReplicaWritten(push.number))
    assert node.facts(TreeCompared) == [TreeCompared(B, 1, 1, 3, MS, 1)]
    assert node.core.antientropy.latest_comparisons()[0].moving == 0


def test_repair_is_followed_by_a_limited_number_of_immediate_rounds():
    node, pauses = owner(rounds_in_a_row=2, quiet_us=0), []
    for key in KEYS:
        node.receive(B, LeafRecords(compare_keys(node).number, records=((key, NEW),)))
        pauses.append(next_round_us(node))
    assert pauses == [20 * MS, PERIOD_US // 4, 20 * MS]


def test_leaf_is_compared_one_page_per_step():
    node = owner(KEY, KEY2, keys_per_message=1)
    first = compare_keys(node)
    node.receive(B, LeafRecords(first.number, upto=first.upto))
    second = node.expect(LeafKeys, B)
    assert [(page.after, page.upto) for page in (first, second)] == [(b"", KEY), (KEY, b"")]


@pytest.mark.parametrize(
    ("leaves", "counts"), [((1,), (0, 1)), ((), (1, 0))], ids=["recent", "omitted"]
)
def test_recently_written_or_omitted_leaves_wait_for_a_later_round(leaves, counts):
    node = owner()
    node.store(NEW)
    node.receive(B, TreeLeaves(start_round(node).number, differing=((0, leaves), (1, (1,)))))
    (result,) = node.core.antientropy.latest_comparisons()
    assert ((result.differing, result.moving), node.recipients(LeafKeys)) == (counts, [])


@pytest.mark.parametrize(("name", "peer", "rejects"), [(A, B, True), (B, A, False)])
def test_lower_name_wins_if_both_nodes_start_a_round(name, peer, rejects):
    node = owner(name=name)
    node.receive(peer, start_round(node, peer))
    assert bool(node.expect(TreeLeaves, peer).refused) == rejects


def test_responder_records_equality_only_if_every_shared_root_matches():
    node = owner()
    for roots in ((), ((0, 1),)):
        node.receive(B, replace(equal_roots(node), roots=roots))
    assert node.facts(TreeCompared) == []
    node.receive(B, equal_roots(node))
    assert len(node.facts(TreeCompared)) == 1


def test_response_has_the_leaves_of_a_limited_number_of_owned_partitions():
    node = ScriptedNode(members=(A, B), ring={"partitions": 2}, repair={"partitions_per_round": 1})
    node.receive(B, replace(equal_roots(node), roots=((0, 1), (1, 1), (2, 1))))
    assert [len(leaves) for _, leaves in node.expect(TreeLeaves, B).differing] == [256, 0]


def test_tree_that_is_not_built_yet_is_not_compared():
    node = owner()
    node.restart()
    node.receive(B, equal_roots(node))
    assert (node.expect(TreeLeaves, B).unready, node.facts(TreeCompared)) == (1, [])
    node.mark(B, ALIVE)
    assert start_round(node).roots == ()


@pytest.mark.parametrize(("full", "answered"), [(False, [B]), (True, [])])
def test_responder_vouches_only_for_durable_data(full, answered):
    node = owner()
    node.disk.full = full
    with node.slow_disk():
        node.store(NEW)
        node.receive(B, equal_roots(node))
        assert node.recipients(TreeLeaves) == []
    assert node.recipients(TreeLeaves) == answered


@pytest.mark.parametrize(("name", "sender"), [(A, STRANGER), (E, B)])
def test_push_from_a_stranger_or_to_a_non_owner_is_not_stored(name, sender):
    node = ScriptedNode(name)
    node.receive(sender, LeafPush(7, node.core.placement.ring.digest, 0, ((KEY, NEW),)))
    assert node.stored() == EMPTY


@pytest.mark.parametrize(
    ("local", "remote", "upto", "records", "wanted"),
    [
        ((KEY, KEY2), (KEY, KEY3), b"", (KEY2,), (KEY3,)),
        ((KEY, KEY3), (KEY2,), KEY2, (KEY,), (KEY2,)),
        (KEYS, (KEY3,), b"", (KEY, KEY2), ()),
    ],
    ids=["whole-leaf", "remote-page-ends-first", "local-page-ends-first"],
)
def test_key_comparison_covers_the_overlap_of_both_pages(local, remote, upto, records, wanted):
    node = owner(*local, keys_per_message=2)
    keys = tuple((key, fingerprint(key, OLD)) for key in remote)
    node.receive(B, LeafKeys(7, node.core.placement.ring.digest, 0, 0, b"", upto, keys))
    response = node.expect(LeafRecords, B)
    assert (tuple(dict(response.records)), response.wanted) == (records, wanted)


def test_writes_on_both_sides_of_a_running_build_reach_the_tree():
    node = owner(KEY, KEY2, page_bytes=1)
    node.restart()
    node.fire("trees")
    node.store(NEW, KEY, KEY2)
    node.fire("trees")
    assert node.facts(TreeRebuilt) == []
    node.fire("trees")
    assert node.core.trees.root_hash(0) == fingerprint(KEY, NEW) ^ fingerprint(KEY2, NEW)
    assert node.facts(TreeRebuilt) == [TreeRebuilt(1, 2, 0)]


def test_failed_write_restarts_a_running_build():
    node = owner(page_bytes=1)
    node.restart()
    node.fire("trees")
    node.disk.full = True
    node.store(NEW)
    node.store(NEW)
    node.fire("trees")
    assert not node.core.trees.is_built(0)
    node.fire("trees")
    assert node.core.trees.root_hash(0) == fingerprint(KEY, OLD)
    assert len(node.facts(TreeRebuilt)) == 1


@pytest.mark.parametrize("lost", [(), (DropRecord(0, KEY),)])
def test_periodic_rebuild_counts_the_leaves_that_the_disk_has_lost(lost):
    node = owner()
    node.disk.enqueue_and_check_idle(Persist(0, lost))
    node.fire("trees")
    assert node.now == START + node.config.repair.rebuild_period_us
    assert node.facts(TreeRebuilt)[0].corrected_leaves == len(lost)


def test_misplaced_copy_is_deleted_page_by_page_after_every_owner_has_confirmed_it():
    node = former_owner(page_bytes=1)
    assert node.core.antientropy.latest_comparisons() == ()
    confirm(node, A, B)
    assert ("misplaced",) not in node.timers
    confirm(node, C)
    node.fire("misplaced")
    assert (node.stored(KEY), node.stored(KEY2)) == (EMPTY, OLD)
    assert node.core.misplaced.count_synced_owners(0) == 3
    node.fire("antientropy")
    node.fire("misplaced")
    node.fire("misplaced")
    assert node.facts(CopiesDropped) == [CopiesDropped(0, 2)]
    assert ("misplaced",) not in node.timers


def test_misplaced_key_with_a_hint_is_not_deleted():
    node = former_owner()
    node.store(NEW)
    node.now += SECOND
    confirm(node, A, B, C)
    node.fire("misplaced")
    assert (node.stored(KEY), node.stored(KEY2)) == (NEW, EMPTY)


def test_write_stops_the_deletion_of_a_misplaced_copy():
    node = former_owner(page_bytes=1)
    confirm(node, A, B, C)
    node.fire("misplaced")
    node.store(NEW, KEY2)
    assert node.core.misplaced.count_synced_owners(0) == 0
    node.fire("misplaced")
    assert ("misplaced",) not in node.timers
    assert (node.stored(KEY2), node.facts(CopiesDropped)) == (NEW, [])


def test_write_to_a_misplaced_copy_voids_earlier_confirmations():
    node = former_owner()
    confirm(node, A, B)
    node.store(NEW)
    assert node.core.misplaced.count_synced_owners(0) == 0
    confirm(node, C)
    assert node.core.misplaced.count_synced_owners(0) == 1


def test_write_during_the_last_comparison_keeps_a_misplaced_copy():
    node = former_owner()
    confirm(node, A, B)
    number = start_round(node, C).number
    node.store(NEW)
    node.receive(C, TreeLeaves(number))
    assert ("misplaced",) not in node.timers


def test_ring_change_stops_the_deletion_of_a_misplaced_copy():
    node = former_owner()
    confirm(node, A, B, C)
    node.mark(E, ALIVE)
    node.update_ring()
    node.fire("misplaced")
    assert node.stored() == OLD


@pytest.mark.parametrize(
    "response",
    [{"refused": "no"}, {"unready": 1}, {"differing": ((0, ()),)}, {"differing": OTHER_LEAVES}],
)
def test_owner_that_could_not_be_compared_confirms_nothing(response):
    node = former_owner()
    node.now += SECOND
    if response.get("differing") == OTHER_LEAVES:
        node.store(NEW)  # A recently written leaf can't be compared.
    node.receive(A, TreeLeaves(start_round(node, A).number, **response))
    assert (node.core.misplaced.count_synced_owners(0), node.recipients(LeafKeys)) == (0, [])


def test_owner_that_rejects_a_page_of_keys_confirms_nothing():
    node = former_owner()
    node.receive(A, LeafRecords(compare_keys(node, A).number, "no"))
    assert node.core.misplaced.count_synced_owners(0) == 0


@pytest.mark.parametrize(("error", "confirmed"), [("", 1), ("disk full", 0)])
def test_misplaced_copy_is_only_pushed_and_the_owner_must_store_it(error, confirmed):
    node = former_owner()
    number = compare_keys(node, A).number
    node.receive(A, LeafRecords(number, records=((KEY, NEW),), wanted=(KEY2,)))
    node.receive(A, ReplicaWritten(node.expect(LeafPush, A).number, error))
    assert (node.stored(), node.core.misplaced.count_synced_owners(0)) == (OLD, confirmed)


@pytest.mark.slow
def test_misplaced_partitions_take_turns_in_consecutive_rounds():
    node = ScriptedNode(
        B, (A, B), ring={"partitions": 3}, repair={"strays_per_round": 1}, data={"write_quorum": 1}
    )
    for partition in range(3):
        node.receive(A, ReplicaWrite(0, partition, KEY, OLD))
    node.ask(DrainCommand(True))
    node.update_ring()
    for partition in (0, 1, 2, 0):
        request = start_round(node, A)
        node.receive(A, TreeLeaves(request.number, unready=1))
        assert (request.roots[0][0], next_round_us(node)) == (partition, 20 * MS)


def test_misplaced_copy_owes_data_only_to_owners_that_have_not_confirmed_it():
    node = former_owner()
    confirm(node, A)
    assert [node.core.antientropy.owner_has_data(0, name, 0) for name in (A, B)] == [True, False]
    assert ScriptedNode(E).core.antientropy.owner_has_data(0, B, 0)
    assert node.core.misplaced.partitions_to_compare_with(E) == []


def test_deleted_record_leaves_the_tree():
    node = former_owner()
    confirm(node, A, B, C)
    node.fire("misplaced")
    assert node.core.trees.root_hash(0) == 0
