"""Tests of draining and leaving: a node transfers all of its data before it exits."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import DrainEnded, DrainProgressed, HintsHandedOver, SnapshotTaken
from cluster.protocol.inputs import (
    DrainCommand,
    LeaveCommand,
    RequestId,
    SnapshotQuery,
    TransferCommand,
)
from cluster.protocol.messages import GetRequest, PutRequest, ReadResponse, WriteResponse
from cluster.protocol.store.ring import partition_of
from cluster.runtime.http_api.routes_monitoring import not_ready_reason
from cluster.values.members import MemberState, NodeId
from tests.cluster.protocol.store.test_transfers import loaded, running, slow
from tests.support.message_data import extract_data
from tests.support.world import World


def put(world: World, at: str, key: bytes, value: bytes, w: int = 0) -> WriteResponse:
    response = world.call(at, PutRequest(key, value, w=w))
    assert isinstance(response, WriteResponse), response
    return response


def read(world: World, at: str, key: bytes, r: int = 0) -> set[bytes | None]:
    response = world.call(at, GetRequest(key, r=r))
    assert isinstance(response, ReadResponse), response
    return {s.value for s in response.versions.siblings}


def has_exited(world: World, name: str) -> bool:
    return world.hosts[NodeId(name)].node is None


def drain_outcomes(world: World, name: str) -> list[str]:
    return [end.outcome for end in world.told(DrainEnded, by=name)]


@pytest.fixture
def world() -> World:
    made = World(5)
    made.until(made.agreed, 5, "a ring")
    for i in range(80):
        put(made, f"n{1 + i % 5}", b"key%d" % i, b"v%d" % i)
    return made


@pytest.mark.slow
def test_leaving_node_exits_only_after_its_data_is_readable_elsewhere(world: World) -> None:
    request = world.ask("n3", LeaveCommand())
    left: list[int] = []

    def unfilled_while_present() -> bool:
        if world.sees("n1", "n3") is MemberState.LEFT:
            left.append(sum(len(n.transfers.receiving) for n in world.live() if n.name != "n3"))
        return request in world.replies

    world.until(unfilled_while_present, 5, "n3 to leave")
    assert drain_outcomes(world, "n3") == ["drained"]
    assert left
    assert left[0] == 0
    assert has_exited(world, "n3")
    for i in range(80):
        assert read(world, "n1", b"key%d" % i) == {b"v%d" % i}


@pytest.mark.slow
def test_write_stored_only_on_the_leaving_node_survives() -> None:
    """With three nodes, the other nodes already own every partition, so no transfer copies the
    write.
    """
    world = World(3)
    world.until(world.agreed, 5, "a ring")
    world.partition(("n3",), ("n1", "n2"))
    for i in range(10):
        assert put(world, "n3", b"alone%d" % i, b"v", w=1).replicas == ("n3",)
    world.heal()
    world.hosts[NodeId("n3")].disk.durable.hints.clear()
    # Restart n3 to discard its in-memory hints, so that only its stored records have the writes.
    world.kill("n3")
    world.start("n3")
    world.until(world.agreed, 10, "one view")
    request = world.ask("n3", LeaveCommand())
    world.until(lambda: request in world.replies, 5, "n3 to leave")
    assert drain_outcomes(world, "n3") == ["drained"]
    for i in range(10):
        assert read(world, "n1", b"alone%d" % i) == {b"v"}


@pytest.mark.slow
def test_no_write_is_lost_while_a_node_leaves(world: World) -> None:
    asked: dict[RequestId, bytes] = {}
    world.ask("n3", LeaveCommand())
    for i in range(200):
        key = b"during%d" % i
        asked[world.ask(f"n{1 + i % 2}", PutRequest(key, key))] = key
        world.run(0.005)
    world.run(3)
    assert has_exited(world, "n3")
    for request, key in asked.items():
        response = world.replies[request]
        assert isinstance(response, WriteResponse)
        assert response.outcome == "ok"
        assert read(world, "n4", key) == {key}


@pytest.mark.slow
def test_client_load_does_not_prevent_a_leave() -> None:
    """Client load postpones anti-entropy by up to half a minute, but must not delay a drain."""
    repair = replace(DEMO.repair, busy_operations=-1, exchange_period_us=120 * SECOND)
    world = World(3, config=replace(DEMO, repair=repair))
    world.until(world.agreed, 5, "a ring")
    for i in range(80):
        put(world, f"n{1 + i % 3}", b"key%d" % i, b"v%d" % i)
    request = world.ask("n3", LeaveCommand())
    world.until(lambda: request in world.replies, 4, "n3 to leave")
    assert drain_outcomes(world, "n3") == ["drained"]


def test_lone_node_refuses_to_leave() -> None:
    world = World(1)
    world.run(1)
    assert world.call("n1", LeaveCommand(), 2).error == "too few members"
    assert not has_exited(world, "n1")


@pytest.mark.slow
def test_write_quorum_stays_if_all_nodes_leave_at_once(world: World) -> None:
    requests = [world.ask(f"n{i}", LeaveCommand()) for i in range(1, 6)]
    world.until(lambda: all(r in world.replies for r in requests), 10, "every response")
    assert sum(not has_exited(world, f"n{i}") for i in range(1, 6)) >= 2


@pytest.mark.slow
@pytest.mark.parametrize("pause_s", [0.3, 2])
def test_sequential_shutdown_leaves_each_key_on_a_write_quorum_of_disks(
    world: World, pause_s: float
) -> None:
    names = [f"n{i}" for i in range(1, 6)]
    for name in names:
        world.ask(name, LeaveCommand())
        world.run(pause_s)
    world.run(10)
    stayed = [name for name in names if not has_exited(world, name)]
    assert len(stayed) >= DEMO.data.write_quorum
    for name in stayed:
        world.kill(name)
    kept = [disk for disk in (world.hosts[NodeId(n)].disk for n in names) if not disk.meta("left")]
    for i in range(80):
        key = b"key%d" % i
        copies = sum(disk.record(partition_of(key, 64), key) is not None for disk in kept)
        assert copies >= DEMO.data.write_quorum
    for name in names:
        world.start(name, ("n1",))
    world.until(world.agreed, 20, "the same cluster")
    for i in range(80):
        assert read(world, "n1", b"key%d" % i) == {b"v%d" % i}


@pytest.mark.slow
def test_slow_leave_has_no_time_limit_and_reports_what_it_waits_for() -> None:
    world = loaded(slow(2_000), nodes=4)
    request = world.ask("n3", LeaveCommand())
    world.run(10)
    assert (request in world.replies, drain_outcomes(world, "n3")) == (False, [])
    assert any(p.row.waiting_on for p in world.told(DrainProgressed, by="n3"))


@pytest.mark.slow
def test_drained_node_coordinates_requests_without_owning_partitions(world: World) -> None:
    assert world.call("n3", DrainCommand(on=True)) is None
    world.until(lambda: drain_outcomes(world, "n3") == ["drained"], 5, "n3 to be drained")
    node = world.node("n3")
    assert node.placement.owned_partitions() == ()
    assert all(n.members.is_alive(NodeId("n3")) for n in world.live() if n.name != "n3")
    put(world, "n3", b"through n3", b"v")
    assert read(world, "n3", b"through n3") == {b"v"}
    row = node.drain.progress()
    assert row is not None
    assert (row.done, row.leaving, row.partitions, row.waiting_on) == (True, False, 0, "")


@pytest.mark.slow
def test_drain_survives_a_restart_and_can_be_reverted(
    world: World,
) -> None:
    world.call("n3", DrainCommand(on=True))
    world.until(lambda: drain_outcomes(world, "n3") == ["drained"], 5, "n3 to be drained")
    world.kill("n3")
    world.start("n3")
    world.run(2)
    assert all("n3" not in n.placement.ring.members for n in world.live())
    world.call("n3", DrainCommand(on=False))
    world.until(
        lambda: world.agreed() and bool(world.node("n3").placement.owned_partitions()), 5, "places"
    )
    for i in range(80):
        assert read(world, "n3", b"key%d" % i) == {b"v%d" % i}


@pytest.mark.slow
def test_false_death_declaration_does_not_end_a_drain(world: World) -> None:
    world.call("n3", DrainCommand(on=True))
    world.until(lambda: drain_outcomes(world, "n3") == ["drained"], 5, "n3 to be drained")
    world.pause("n3")
    world.until(lambda: world.all_see("n3", MemberState.DEAD), 10)
    world.resume("n3")
    world.until(lambda: world.all_see("n3", MemberState.ALIVE), 5)
    assert all("n3" not in n.placement.ring.members for n in world.live())


@pytest.mark.slow
def test_leaving_node_hands_its_hints_to_other_nodes(world: World) -> None:
    world.kill("n2")
    world.until(lambda: world.all_see("n2", MemberState.DEAD), 5)
    for i in range(120):
        put(world, "n1", b"later%d" % i, b"v")
    world.run(1)
    keeper = next(n.name for n in world.live() if n.hints.count_for_target(NodeId("n2")))
    kept = world.node(keeper).hints.count_for_target(NodeId("n2"))
    request = world.ask(keeper, LeaveCommand())
    world.until(lambda: request in world.replies, 8, "the keeper to leave")
    assert drain_outcomes(world, keeper) == ["drained"]
    assert sum(h.count for h in world.told(HintsHandedOver, by=keeper)) >= kept
    world.start("n2")
    world.until(world.agreed, 10, "n2 to be back")
    world.until(lambda: not any(n.hints.counts_by_target() for n in world.live()), 10, "hints home")
    held = world.node("n2")
    mine = [i for i in range(120) if held.placement.owns(partition_of(b"later%d" % i, 64))]
    assert mine
    for i in mine:
        key = b"later%d" % i
        assert held.replica.read(partition_of(key, 64), key).siblings


@pytest.mark.slow
def test_node_that_left_restarts_empty_and_resurrects_no_data(world: World) -> None:
    request = world.ask("n3", LeaveCommand())
    world.until(lambda: request in world.replies, 5, "n3 to leave")
    world.start("n3")
    disk = world.hosts[NodeId("n3")].disk
    assert not any(disk.keys(p) for p in range(64))
    world.until(lambda: not world.node("n3").members.is_waiting, 5, "n3 to be readmitted")
    world.until(world.agreed, 5, "n3 to be filled")
    for i in range(80):
        assert read(world, "n3", b"key%d" % i) == {b"v%d" % i}


@pytest.mark.slow
def test_node_with_an_empty_disk_is_not_ready_until_transfers_finish(world: World) -> None:
    request = world.ask("n3", LeaveCommand())
    world.until(lambda: request in world.replies, 5, "n3 to leave")
    world.start("n3", ("n1",))

    def ready() -> bool:
        response = world.call("n3", SnapshotQuery())
        assert isinstance(response, Fact)
        assert isinstance(response.payload, SnapshotTaken)
        return not not_ready_reason(response.payload)

    world.until(ready, 5, "n3 to be ready")
    assert world.node("n3").placement.owned_partitions()
    assert not world.node("n3").transfers.receiving


@pytest.mark.slow
def test_two_leaves_and_a_join_can_overlap(world: World) -> None:
    requests = [world.ask(name, LeaveCommand()) for name in ("n2", "n4")]
    world.start("n6", ("n1",))
    world.until(lambda: all(r in world.replies for r in requests), 8, "both to leave")
    assert drain_outcomes(world, "n2") == drain_outcomes(world, "n4") == ["drained"]
    world.until(world.agreed, 8, "the rest to settle")
    for i in range(80):
        assert read(world, "n6", b"key%d" % i) == {b"v%d" % i}


@pytest.mark.slow
def test_drain_reports_the_cancelled_transfer_that_blocks_it() -> None:
    world = loaded(slow(), nodes=4)
    world.call("n3", DrainCommand(on=True))
    world.until(lambda: any(running(world, n) for n in ("n1", "n2", "n4")), 5)
    name = next(n for n in ("n1", "n2", "n4") if running(world, n))
    partition = next(iter(sorted(world.node(name).transfers.receiving)))
    assert world.call(name, TransferCommand(partition, "cancel")) is None
    world.run(20)
    row = world.node("n3").drain.progress()
    assert row is not None
    assert extract_data(row.waiting_on) == [name, str(partition)]
    answer = world.call("n3", SnapshotQuery())
    assert getattr(getattr(answer, "payload", None), "drain", None) == row
