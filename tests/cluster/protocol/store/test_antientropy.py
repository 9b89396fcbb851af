"""Tests of anti-entropy: diverged replicas are detected and repaired without data loss."""

from __future__ import annotations

from random import Random

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, SECOND
from cluster.facts.node import TreeCompared, TreeRebuilt
from cluster.protocol.effects import DropRecord
from cluster.protocol.inputs import PacketReceived
from cluster.protocol.messages import (
    PROTOCOL,
    GetRequest,
    LeafKeys,
    LeafPush,
    LeafRecords,
    Packet,
    PutRequest,
    ReadResponse,
    TreeLeaves,
    TreeRoots,
    WriteResponse,
)
from cluster.protocol.records.versions import (
    EMPTY,
    Record,
    Versions,
    fingerprint,
    merkle_leaf_index,
    merkle_leaf_range,
    put,
    scan_position,
)
from cluster.protocol.store.ring import partition_of
from cluster.values.members import MemberState, NodeId
from tests.support.world import World

PERIOD = DEMO.repair.exchange_period_us / SECOND


def fill(world: World, count: int, size: int = 1) -> None:
    for i in range(count):
        key = b"key%d" % i
        response = world.call("n1", PutRequest(key, (b"%d" % i) * size, "text/plain"))
        assert isinstance(response, WriteResponse)
        assert response.outcome == "ok"
    world.run(0.2)


def lose(world: World, name: NodeId, key: bytes) -> None:
    """Silently remove a record from a node's disk."""
    world.change_disk(name, DropRecord(partition_of(key, 64), key))


def copies(world: World, key: bytes) -> list[Versions | None]:
    partition = partition_of(key, 64)
    records = [world.hosts[name].disk.record(partition, key) for name in world.owners(key)]
    return [record.versions if record is not None else None for record in records]


def equal(world: World, keys: int) -> bool:
    """Return whether all owners store equal versions of every key."""
    return all(
        all(copy is not None and copy == held[0] for copy in held)
        for held in (copies(world, b"key%d" % i) for i in range(keys))
    )


def clean(world: World) -> bool:
    """Return whether every node has found that its Merkle trees match those of its peers."""
    likenesses = [like for node in world.live() for like in node.antientropy.latest_comparisons()]
    return bool(likenesses) and all(like.is_in_sync and not like.moving for like in likenesses)


def bodies(world: World, since: int) -> list[object]:
    return [packet.body for _, _, packet in world.sent[since:]]


def received(world: World, packet: Packet) -> PacketReceived:
    return PacketReceived(packet, world.hosts[packet.sender].address, 100)


# --- Merkle trees --------------------------------------------------------------------------------


def test_fingerprint_covers_the_key_and_value_but_not_the_context_order() -> None:
    one = put(EMPTY, {}, "n1.1.1", b"v", "", 7)
    other = put(EMPTY, {}, "n1.1.1", b"w", "", 7)
    assert fingerprint(b"k", one) != fingerprint(b"k", other)
    assert fingerprint(b"k", one) != fingerprint(b"l", one)
    ab = Versions({"a": 1, "b": 2}, one.siblings)
    ba = Versions({"b": 2, "a": 1}, one.siblings)
    assert fingerprint(b"k", ab) == fingerprint(b"k", ba)


@pytest.mark.parametrize("leaves", [1, 256, 1024])
def test_every_leaf_is_one_range_of_positions(leaves: int) -> None:
    for i in range(500):
        place = scan_position(b"%d" % i)
        first, end = merkle_leaf_range(merkle_leaf_index(place, leaves), leaves)
        assert first <= place < end
        edge = int.from_bytes(first, "big")
        if edge:
            assert (
                merkle_leaf_index((edge - 1).to_bytes(2, "big"), leaves)
                == merkle_leaf_index(place, leaves) - 1
            )


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
def test_incrementally_updated_tree_equals_a_rebuilt_tree(seed: int) -> None:
    """A rebuilt tree matches the incremental tree, even if writes arrive during the rebuild."""
    print(f"seed {seed}")
    rng = Random(seed)
    config = replace(DEMO, repair=replace(DEMO.repair, page_bytes=300, rebuild_period_us=SECOND))
    world = World(1, seed, config)
    for i in range(400):
        key = b"key%d" % rng.randrange(60)
        world.ask("n1", PutRequest(key, b"%d" % i, w=1, context={}))
        world.run(0.02)
    world.run(5)
    rebuilt = world.told(TreeRebuilt)
    assert len(rebuilt) >= 5
    assert all(r.corrected_leaves == 0 for r in rebuilt)
    tree = world.node("n1").trees
    roots = [tree.root_hash(p) for p in range(64)]
    world.kill("n1")
    world.start("n1")
    world.run(1)
    assert [world.node("n1").trees.root_hash(p) for p in range(64)] == roots
    assert any(roots)


@pytest.mark.slow
def test_trees_are_built_in_bounded_pages_at_boot_before_any_comparison(world: World) -> None:
    fill(world, 200, size=400)
    world.kill("n2")
    world.start("n2")
    node = world.node("n2")
    held = [p for p in node.placement.owned_partitions() if world.hosts[NodeId("n2")].disk.keys(p)]
    assert held
    assert not any(node.trees.is_built(p) for p in held)
    world.until(lambda: all(node.trees.is_built(p) for p in held), 2, "trees")
    pages = sum(world.hosts[NodeId("n2")].disk.keys(p) for p in range(64)) * 1_000 / 65_536
    assert pages > 1


# --- comparing -----------------------------------------------------------------------------------


@pytest.mark.slow
def test_equal_replicas_cost_one_exchange_per_node_pair_and_period(world: World) -> None:
    fill(world, 100)
    world.until(lambda: clean(world), 3 * PERIOD, "clean trees")
    before = len(world.sent)
    world.run(2 * PERIOD)
    sent = bodies(world, before)
    roots = [b for b in sent if isinstance(b, TreeRoots)]
    # Five nodes form ten pairs, and each pair compares its Merkle trees about twice.
    assert 10 <= len(roots) <= 25
    answers = [b for b in sent if isinstance(b, TreeLeaves)]
    assert len(answers) == len(roots)
    assert not any(answer.differing for answer in answers)
    assert not any(isinstance(b, LeafKeys) for b in sent)


@pytest.mark.slow
def test_lost_record_is_repaired_within_two_periods(world: World) -> None:
    fill(world, 100)
    world.until(lambda: clean(world), 3 * PERIOD, "clean trees")
    victim = world.owners(b"key7")[0]
    world.kill(victim)
    lose(world, victim, b"key7")
    world.start(victim)
    world.until(lambda: equal(world, 100), 2 * PERIOD + 1, "the record to come back")
    world.until(lambda: clean(world), 2 * PERIOD, "clean trees again")
    repaired = [c for c in world.told(TreeCompared) if c.keys_repaired]
    # Each of the three pairs of owners might report the difference.
    assert 1 <= sum(c.keys_repaired for c in repaired) <= 4
    assert {victim} & {c.peer for c in repaired} or any(
        c for c in world.told(TreeCompared, by=victim) if c.keys_repaired
    )


@pytest.mark.slow
def test_diverged_replicas_are_merged_in_both_directions(world: World) -> None:
    fill(world, 60)
    a, b, _ = world.owners(b"key3")
    partition = partition_of(b"key3", 64)
    for name, value in ((a, b"left"), (b, b"right")):
        world.kill(name)
        disk = world.hosts[name].disk
        held = disk.record(partition, b"key3")
        assert held is not None
        apart = put(held.versions, {}, f"{name}.1.1", value, "", 0)
        disk.durable.records[partition][b"key3"] = Record(apart)
        world.start(name)
    world.until(lambda: equal(world, 60), 10, "equal copies")
    response = world.call("n3", GetRequest(b"key3"))
    assert isinstance(response, ReadResponse)
    assert {s.value for s in response.versions.siblings} >= {b"left", b"right"}


@pytest.mark.slow
def test_node_that_silently_lost_its_records_is_repaired(world: World) -> None:
    """The node's metadata is intact, so only the tree comparison can detect the loss."""
    fill(world, 300)
    world.kill("n2")
    world.hosts[NodeId("n2")].disk.durable.records.clear()
    world.start("n2")
    assert not world.node("n2").transfers.receiving
    world.until(lambda: equal(world, 300), 10, "equal copies")
    world.until(lambda: clean(world), 2 * PERIOD, "clean trees")


@pytest.mark.slow
def test_a_wiped_node_converges(world: World) -> None:
    fill(world, 200)
    world.kill("n4")
    world.start("n4", ("n1",), wipe=True)
    world.until(lambda: world.agreed() and equal(world, 200), 15, "equal copies")
    world.until(lambda: clean(world), 3 * PERIOD, "clean trees")


@pytest.mark.slow
def test_every_step_of_a_comparison_is_bounded() -> None:
    repair = replace(
        DEMO.repair, page_bytes=2_000, leaves_per_round=4, keys_per_message=3, tree_leaves=8,
        partitions_per_round=2,
    )  # fmt: skip
    world = World(3, config=replace(DEMO, repair=repair))
    world.until(world.agreed, 5, "a ring")
    fill(world, 400, size=30)
    world.kill("n2")
    world.hosts[NodeId("n2")].disk.durable.records.clear()
    world.start("n2")
    before = len(world.sent)
    world.until(lambda: equal(world, 400), 60, "equal copies")
    sent = bodies(world, before)
    for body in sent:
        if isinstance(body, LeafKeys):
            assert len(body.keys) <= 3
        elif isinstance(body, LeafRecords):
            assert len(body.records) <= 3
            assert len(body.wanted) <= 3
        elif isinstance(body, TreeLeaves):
            assert sum(bool(leaves) for _, leaves in body.differing) <= 2
    assert any(isinstance(b, LeafRecords) and b.upto for b in sent)


@pytest.mark.slow
def test_unresponsive_peer_does_not_block_comparisons_with_other_peers(
    world: World,
) -> None:
    fill(world, 50)
    world.until(lambda: clean(world), 3 * PERIOD)
    world.pause("n5")
    since = world.now
    world.run(3 * PERIOD)
    fresh = [like for like in world.node("n1").antientropy.latest_comparisons() if like.at > since]
    assert {like.peer for like in fresh} == {"n2", "n3", "n4"}


@pytest.mark.slow
def test_comparison_yields_to_client_load_for_a_bounded_time() -> None:
    repair = replace(DEMO.repair, busy_operations=-1, busy_rounds_max=8)
    world = World(3, config=replace(DEMO, repair=repair))
    world.until(world.agreed, 5, "a ring")
    world.run(PERIOD * 1.4)
    assert not any(isinstance(b, TreeRoots) for b in bodies(world, 0))
    world.run(PERIOD * 2)
    assert any(isinstance(b, TreeRoots) for b in bodies(world, 0))


@pytest.mark.slow
def test_partition_in_transfer_does_not_count_as_equal(world: World) -> None:
    fill(world, 100)
    world.until(lambda: clean(world), 3 * PERIOD)
    node = world.node("n3")
    partition = next(p for p in node.placement.owned_partitions())
    node.transfers.receiving.add(partition)
    world.run(2 * PERIOD)
    peers = [o for o in node.placement.ring.owners[partition] if o != "n3"]
    for like in node.antientropy.latest_comparisons():
        assert like.unready == (1 if like.peer in peers else 0)
        assert like.is_in_sync == (like.peer not in peers)
    for peer in peers:
        like = next(x for x in world.node(peer).antientropy.latest_comparisons() if x.peer == "n3")
        assert not like.is_in_sync


def compare_under_another_ring(world: World) -> TreeLeaves:
    body = TreeRoots(5, "another", ((0, 1),))
    host = world.hosts[NodeId("n1")]
    packet = Packet(
        "masterless", NodeId("n2"), world.node("n2").epoch, 999, 0, False, body, protocol=PROTOCOL
    )
    before = len(world.sent)
    world.give(host, received(world, packet))
    world.run(0.01)
    (answer,) = [b for b in bodies(world, before) if isinstance(b, TreeLeaves) and b.number == 5]
    return answer


@pytest.mark.slow
def test_comparison_under_a_different_ring_is_rejected(world: World) -> None:
    answer = compare_under_another_ring(world)
    assert "n1" in answer.refused
    assert answer == TreeLeaves(5, answer.refused)
    assert world.node("n1").antientropy.latest_comparisons()


def compare_a_leaf_out_of_range(world: World) -> LeafRecords:
    ring = world.node("n1").placement.ring
    partition = next(p for p, names in enumerate(ring.owners) if "n1" in names)
    body = LeafKeys(6, ring.digest, partition, DEMO.repair.tree_leaves, b"", b"", ())
    packet = Packet(
        "masterless", NodeId("n2"), world.node("n2").epoch, 999, 0, False, body, protocol=PROTOCOL
    )
    before = len(world.sent)
    world.give(world.hosts[NodeId("n1")], received(world, packet))
    world.run(0.01)
    (answer,) = [b for b in bodies(world, before) if isinstance(b, LeafRecords) and b.number == 6]
    return answer


@pytest.mark.slow
def test_request_for_an_out_of_range_leaf_is_rejected(world: World) -> None:
    answer = compare_a_leaf_out_of_range(world)
    assert answer.refused
    assert answer == LeafRecords(6, answer.refused)


@pytest.mark.slow
def test_wording_of_rejected_comparisons(world: World) -> None:
    assert compare_under_another_ring(world).refused == "n1 follows another ring"
    assert compare_a_leaf_out_of_range(world).refused == "no such leaf"


@pytest.mark.slow
def test_invalid_keys_from_peers_are_not_stored(world: World) -> None:
    ring = world.node("n1").placement.ring
    partition = next(p for p, names in enumerate(ring.owners) if "n1" in names)
    versions = put(EMPTY, {}, "n2.1.1", b"v", "", 7)
    long = b"k" * (DEMO.data.key_bytes_max + 1)
    body = LeafPush(7, ring.digest, partition, tuple((k, versions) for k in (b"", b"key", long)))
    packet = Packet(
        "masterless", NodeId("n2"), world.node("n2").epoch, 999, 0, False, body, protocol=PROTOCOL
    )
    host = world.hosts[NodeId("n1")]
    world.give(host, received(world, packet))
    world.run(0.01)
    held = [host.disk.record(partition, key) is not None for key in (b"", b"key", long)]
    assert held == [False, True, False]


@pytest.mark.slow
def test_in_flight_writes_are_not_mistaken_for_differences(world: World) -> None:
    fill(world, 50)
    world.until(lambda: clean(world), 3 * PERIOD)
    before = len(world.facts)
    for i in range(400):
        world.ask(f"n{i % 5 + 1}", PutRequest(b"key%d" % (i % 50), b"%d" % i))
        world.run(0.02)
    compared = [f.payload for f in world.facts[before:] if isinstance(f.payload, TreeCompared)]
    assert sum(c.keys_repaired for c in compared) <= 2
    world.run(1)
    world.until(lambda: clean(world) and equal(world, 50), 2 * PERIOD, "clean trees")


@pytest.mark.slow
def test_failed_disk_writes_do_not_remain_in_the_tree(world: World) -> None:
    fill(world, 50)
    for name in world.owners(b"key1")[:2]:
        world.hosts[name].disk.full = True
    for i in range(50):
        world.ask("n1", PutRequest(b"key%d" % i, b"more"))
    world.run(1)
    for host in world.hosts.values():
        host.disk.full = False
    for name in sorted(world.hosts):
        world.kill(name)
        world.start(name)
    world.until(world.agreed, 10)
    world.until(lambda: equal(world, 50) and clean(world), 4 * PERIOD + 5, "equal copies")


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_replicas_converge_after_faults_and_lost_records(seed: int) -> None:
    print(f"seed {seed}")
    rng = Random(seed)
    world = World(5, seed)
    world.until(world.agreed, 20, "a ring")
    for burst in range(3):
        victim = rng.choice(sorted(world.hosts))
        world.kill(victim)
        for i in range(60):
            at = rng.choice([n.name for n in world.live()])
            world.ask(at, PutRequest(b"key%d" % rng.randrange(80), b"%d.%d" % (burst, i)))
            world.run(0.02)
        disk = world.hosts[victim].disk
        for held in disk.durable.records.values():
            for key in [k for k in held if rng.random() < 0.2]:
                del held[key]
        world.start(victim)
        world.run(2)
    world.until(world.agreed, 30, "one view")
    world.run(5)
    written = {
        key for h in world.hosts.values() for p in h.disk.durable.records.values() for key in p
    }
    keys = [int(key[3:]) for key in written]

    def same() -> bool:
        held = [copies(world, b"key%d" % i) for i in keys]
        return all(all(c is not None and c == each[0] for c in each) for each in held)

    world.until(lambda: same() and clean(world), 5 * PERIOD, "equal copies")
    assert world.all_see(world.live()[0].name, MemberState.ALIVE)
