"""Tests that only a node with the wrong architecture or fixed master is out of service."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.api.routes_monitoring import not_ready_reason
from cluster.config import DEMO, ArchitectureConfig, Config, apply_architecture_quorums
from cluster.inputs import SnapshotQuery
from cluster.messages import GetRequest, PutRequest, ReadResponse, Refusal, RoomRequest
from masterless import Simulation
from tests.world import World


def options(kind: str = "masterless", founders: tuple[str, ...] = (), replicas: int = 3) -> Config:
    ring = replace(DEMO.ring, partitions=8, replicas=replicas)
    architecture = ArchitectureConfig(kind, founders)
    return apply_architecture_quorums(replace(DEMO, ring=ring, architecture=architecture))


MASTERLESS, FAILOVER = options(), options("failover", ("n1", "n2", "n3"))


def formed(size: int, config: Config) -> World:
    world = World(size, config=config)
    world.run(3)
    return world


def restart(world: World, name: str, config: Config | None) -> None:
    """Start a member or a new node with other options. None stands for those of the cluster."""
    if name not in world.hosts:
        world.start(name, ("n1",))
    world.kill(name)
    world.hosts[name].config = config
    world.start(name, ("n1",))
    world.run(3)


def out_of_service(world: World) -> set[str]:
    responses = {each.name: world.call(each.name, GetRequest(b"key")) for each in world.live()}
    refusals = {name: each for name, each in responses.items() if isinstance(each, Refusal)}
    return {name for name, each in refusals.items() if each.error == "wrong options"}


def unready_reason(world: World, name: str) -> str:
    return not_ready_reason(world.call(name, SnapshotQuery()).payload)


@pytest.mark.parametrize("name", ["n3", "n4"], ids=["restarted", "joining"])
@pytest.mark.parametrize(
    ("right", "wrong", "option"),
    [
        (FAILOVER, MASTERLESS, "--architecture masterless"),
        (MASTERLESS, FAILOVER, "--architecture failover"),
        (options("single", ("n1",)), options("single", ("n3",)), "(starting with n3)"),
    ],
)
def test_wrong_node_keeps_running_but_serves_no_client(name, right, wrong, option) -> None:
    world = formed(3, right)
    restart(world, name, wrong)
    assert option in unready_reason(world, name)
    for request in (PutRequest(b"key", b"v"), GetRequest(b"key"), RoomRequest("room", b"")):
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
    assert out_of_service(world).isdisjoint(("n1", "n2", "n3"))


@pytest.mark.slow
@pytest.mark.parametrize("size", [2, 3])
def test_wrong_node_stays_in_service_without_a_majority_against_it(size) -> None:
    world = formed(size, FAILOVER if size == 3 else options("failover", ("n1", "n2")))
    if size == 3:
        world.kill("n3")
    restart(world, "n2", MASTERLESS)
    assert not out_of_service(world)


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
