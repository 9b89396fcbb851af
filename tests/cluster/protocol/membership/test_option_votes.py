"""Tests that only a node with the wrong architecture or fixed master is out of service."""

from __future__ import annotations

from itertools import permutations

import pytest
from msgspec.structs import replace

from cluster.config import ArchitectureConfig
from cluster.facts.node import CopiesDropped, RoomStarted, TermBegan
from cluster.protocol.effects import PutMeta
from cluster.protocol.inputs import DrainCommand, LeaveCommand, SnapshotQuery
from cluster.protocol.membership.option_record import SAVED_OPTIONS
from cluster.protocol.messages import (
    DeleteRequest,
    GetRequest,
    PutRequest,
    ReadResponse,
    RoomRequest,
)
from cluster.protocol.records.versions import has_value
from cluster.runtime.http_api.routes_monitoring import not_ready_reason
from masterless import Simulation
from tests.cluster.protocol.membership.reconfigured import (
    ALL,
    ARCHITECTURES,
    FAILOVER,
    MASTERLESS,
    PRIMARY,
    acknowledged_writes,
    blamed_by_status,
    formed,
    is_written,
    options,
    out_of_service,
    start,
)
from tests.support.world import World


def restart(world: World, name: str, config) -> None:
    start(world, config, name, seeds=("n1",))
    world.run(3)


def unready_reason(world: World, name: str) -> str:
    return not_ready_reason(world.call(name, SnapshotQuery()).payload)


def stop_all(world: World, *, erase_records: bool = False) -> None:
    """Kill every node. Without their records, the disks are those of an earlier release."""
    for name in world.hosts:
        world.kill(name)
        if erase_records:
            world.change_disk(name, PutMeta(SAVED_OPTIONS, b""))


def assert_kept_out(world: World, *names: str, seconds: float = 3) -> None:
    assert not acknowledged_writes(world, names, seconds)
    assert out_of_service(world) == blamed_by_status(world) == set(names)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["n3", "n4"], ids=["restarted", "joining"])
@pytest.mark.parametrize(
    ("right", "wrong", "option"),
    [
        (FAILOVER, MASTERLESS, "--architecture masterless"),
        (MASTERLESS, PRIMARY, "--architecture primary"),
        (options("single", ("n1",)), options("single", ("n3",)), "(starting with n3)"),
    ],
)
def test_wrong_node_keeps_running_but_serves_no_client(name, right, wrong, option) -> None:
    world = formed(3, right)
    restart(world, name, wrong)
    assert option in unready_reason(world, name)
    changes = (DrainCommand(True), LeaveCommand())
    for request in (
        PutRequest(b"key", b"v"),
        GetRequest(b"key"),
        RoomRequest("room", b""),
        *changes,
    ):
        response = world.call(name, request)
        assert (response.status, response.error) == (503, "wrong options")
        assert option in response.detail
    assert isinstance(world.call(name, GetRequest(b"key", here=True)), ReadResponse)
    assert out_of_service(world) == {name}
    assert not unready_reason(world, "n1")

    restart(world, name, None)
    assert not unready_reason(world, name)
    assert not out_of_service(world)


@pytest.mark.slow
def test_right_nodes_stay_in_service_when_they_restart_or_are_outnumbered() -> None:
    world = formed(3, MASTERLESS)
    restart(world, "n4", FAILOVER)
    for name in ("n1", "n2", "n3"):
        restart(world, name, None)
        assert out_of_service(world) == {"n4"}
    for name in ("n5", "n6", "n7"):
        restart(world, name, FAILOVER)
    assert out_of_service(world) == {"n4", "n5", "n6", "n7"}


@pytest.mark.slow
@pytest.mark.parametrize("size", [2, 3])
def test_one_right_node_keeps_a_wrong_node_out_of_service(size) -> None:
    world = formed(size, FAILOVER if size == 3 else options("failover", ("n1", "n2")))
    if size == 3:
        world.kill("n3")
    start(world, MASTERLESS, "n2")
    assert_kept_out(world, "n2")


@pytest.mark.slow
@pytest.mark.parametrize("replicas", [2, 4])
def test_rolling_change_of_replicas_takes_no_node_out_of_service(replicas) -> None:
    world = formed(4, MASTERLESS)
    for name in ("n1", "n2", "n3", "n4"):
        restart(world, name, options(replicas=replicas))
        assert not out_of_service(world)
        assert not world.call(name, SnapshotQuery()).payload.options_error


def test_client_tries_another_node() -> None:
    with Simulation(3, architecture="failover") as simulation:
        world = simulation._world
        world.kill("n3")
        world.host("n3").config = replace(world.config, architecture=ArchitectureConfig())
        world.start("n3")
        simulation.run(3)
        simulation.client("n3", "n1").put("key", "value")
        assert simulation.client("n1").get("key").value == b"value"


@pytest.mark.slow
def test_wrong_majority_stays_out_even_after_the_right_node_fails() -> None:
    world = formed(3, FAILOVER)
    start(world, MASTERLESS, "n2", "n3")
    assert_kept_out(world, "n2", "n3", seconds=1)
    world.kill("n1")
    assert_kept_out(world, "n2", "n3")


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("names", [("n1",), ("n2", "n3")], ids=["first", "majority"])
@pytest.mark.parametrize(
    ("right", "wrong"), [pair for pair in permutations(ARCHITECTURES, 2) if pair[1] != "failover"]
)
def test_wrong_restart_changes_no_data(right, wrong, names) -> None:
    world = formed(3, ARCHITECTURES[right])
    keys = [b"k%d" % number for number in range(12)]
    contexts = [world.call("n1", PutRequest(key, b"v")).context for key in keys]
    world.call("n1", DeleteRequest(keys[0], contexts[0]))
    world.call("n1", RoomRequest("quiz", "open", b"{}"))
    world.run(0.5)
    world.facts.clear()
    start(world, ARCHITECTURES[wrong], *names, seeds=("n1",))
    assert_kept_out(world, *names, seconds=6)
    for name in names:
        assert not world.told(TermBegan | CopiesDropped | RoomStarted, name)

    start(world, None, *names, seeds=("n1",))
    world.run(5)
    assert [key for key in keys if has_value(world.call("n1", GetRequest(key)).versions)] == keys[
        1:
    ]
    assert not any(unready_reason(world, name) for name in ALL)


@pytest.mark.parametrize(("seeds", "has_data"), [((), False), ((), True), (ALL, True)])
def test_empty_joiners_do_not_outvote_the_first_node(seeds, has_data) -> None:
    world = World(config=options("failover", ("n1",)))
    world.start("n1", seeds)
    world.run(1.5)
    assert not has_data or is_written(world, "n1")
    for _ in range(2):
        start(world, MASTERLESS, "n2", "n3")
        assert_kept_out(world, "n2", "n3", seconds=1)


def test_empty_joiners_do_not_outrank_a_first_node_that_was_down() -> None:
    world = formed(1, options("failover", ("n1",)))
    world.kill("n1")
    start(world, MASTERLESS, "n2", "n3")
    world.run(1)
    world.start("n1")
    world.run(3)
    assert_kept_out(world, "n2", "n3", seconds=0.2)


@pytest.mark.parametrize("seed", range(6))
def test_majority_decides_among_nodes_that_start_together(seed) -> None:
    world = World(seed=seed, config=FAILOVER)
    start(world, None, "n1", "n2")
    start(world, MASTERLESS, "n3")
    assert_kept_out(world, "n3", seconds=1)


def test_wiped_node_with_wrong_options_acknowledges_nothing() -> None:
    world = formed(3, FAILOVER)
    start(world, options("single", ("n3",)), "n3", wipe=True)
    assert_kept_out(world, "n3", seconds=1)


def test_stored_term_stands_in_for_a_missing_record() -> None:
    world = formed(3, FAILOVER)
    stop_all(world, erase_records=True)
    start(world, MASTERLESS, "n2", "n3")
    start(world, None, "n1")
    assert_kept_out(world, "n2", "n3", seconds=1)


@pytest.mark.slow
def test_serving_node_without_a_record_wins_until_a_third_node_arrives() -> None:
    world = formed(3, MASTERLESS)
    stop_all(world, erase_records=True)
    restart(world, "n3", PRIMARY)
    restart(world, "n1", None)
    assert out_of_service(world) == blamed_by_status(world) == {"n1"}
    restart(world, "n2", None)
    assert out_of_service(world) == blamed_by_status(world) == {"n3"}


@pytest.mark.slow
def test_changed_node_serves_only_while_every_right_node_is_dead() -> None:
    world = formed(3, FAILOVER)
    stop_all(world)
    start(world, MASTERLESS, "n3")
    world.run(0.05)
    assert blamed_by_status(world) == {"n3"}
    world.run(10)
    assert is_written(world, "n3")
    restart(world, "n1", None)
    assert_kept_out(world, "n3", seconds=0.2)


@pytest.mark.parametrize("kind", ARCHITECTURES)
def test_only_a_fixed_master_waits_after_an_ordinary_restart(kind) -> None:
    world = formed(3, ARCHITECTURES[kind])
    world.partition(("n1",), ("n2",), ("n3",))
    start(world, None, *ALL)
    waiting = {name for name in ALL if world.call(name, SnapshotQuery()).payload.options_error}
    assert waiting == ({"n1"} if kind in ("single", "primary") else set())
    assert not out_of_service(world)


@pytest.mark.slow
@pytest.mark.parametrize("is_rolling", [False, True])
def test_cluster_adopts_the_options_with_which_all_nodes_restart(is_rolling) -> None:
    world = formed(3, FAILOVER)
    for config in (PRIMARY, options("single", ("n2",)), MASTERLESS):
        start(world, config, "n1", "n2")
        if is_rolling:
            assert_kept_out(world, "n1", "n2", seconds=1)
        start(world, config, "n3")
        world.run(0.5)
        assert not out_of_service(world)
        world.run(3)
        assert all(is_written(world, name) for name in ALL)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["single", "primary"])
def test_replaced_master_yields_to_a_single_node_that_knows_its_successor(kind) -> None:
    world = formed(3, ARCHITECTURES[kind])
    stop_all(world)
    start(world, options(kind, ("n2", "n1", "n3")), "n2", "n3")
    world.until(lambda: not world.node("n2").members.options.error(), 10)
    world.run(3)
    assert is_written(world, "n2")
    world.kill("n3")
    start(world, None, "n1", seeds=())
    assert_kept_out(world, "n1", seconds=1)


@pytest.mark.slow
def test_node_that_missed_a_change_yields_to_one_peer_and_remembers_it() -> None:
    world = formed(3, MASTERLESS)
    stop_all(world)
    start(world, PRIMARY, "n1", "n2")
    world.run(5)
    stop_all(world)
    restart(world, "n3", None)
    restart(world, "n1", PRIMARY)
    start(world, None, "n3")
    assert_kept_out(world, "n3", seconds=0.5)


@pytest.mark.slow
def test_forwarded_write_skips_wrong_replicas_without_delay() -> None:
    world = formed(5, MASTERLESS)
    start(world, PRIMARY, "n4", "n5")
    world.run(0.5)
    for number in range(30):
        response = world.call("n1", PutRequest(b"k%d" % number, b"v"), seconds=0.1)
        assert len(response.replicas) >= 2


def test_wrong_node_runs_no_room_for_its_peers() -> None:
    world = formed(3, MASTERLESS)
    start(world, options("single", ("n3",)), "n3")
    for number in range(12):
        world.ask("n1", RoomRequest(f"quiz{number}", "open", b"{}"))
    world.run(1)
    assert world.told(RoomStarted)
    assert not world.call("n3", SnapshotQuery()).payload.rooms


@pytest.mark.slow
def test_wrong_node_reports_no_loss_of_its_supposed_master() -> None:
    world = formed(3, MASTERLESS)
    world.kill("n3")
    world.kill("n1")
    world.start("n1", ("n2",), wipe=True)
    world.run(2)
    restart(world, "n3", options("single", ("n1",)))
    world.run(2)
    rows = [row for node in world.live() for row in node.transfers.losses.status_rows()]
    assert not any(row.is_certain for row in rows)
