"""Simulated clusters whose nodes restart with other options."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.config import DEMO, ArchitectureConfig, Config, apply_architecture_quorums
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.view.model import ClusterView
from cluster.protocol.inputs import SnapshotQuery
from cluster.protocol.messages import GetRequest, PutRequest, Refusal, WriteResponse
from tests.support.world import World

ALL = ("n1", "n2", "n3")


def options(kind: str = "masterless", founders: tuple[str, ...] = (), replicas: int = 3) -> Config:
    ring = replace(DEMO.ring, partitions=8, replicas=replicas)
    architecture = ArchitectureConfig(kind, founders)
    return apply_architecture_quorums(replace(DEMO, ring=ring, architecture=architecture))


MASTERLESS, FAILOVER, PRIMARY = options(), options("failover", ALL), options("primary", ALL)
ARCHITECTURES = {
    config.architecture.kind: config
    for config in (MASTERLESS, FAILOVER, PRIMARY, options("single", ALL))
}


def formed(size: int, config: Config) -> World:
    world = World(size, config=config)
    world.run(2)
    assert is_written(world, "n1")
    world.run(0.1)
    return world


def start(
    world: World,
    config: Config | None,
    *names: str,
    seeds: tuple[str, ...] = ALL,
    wipe: bool = False,
) -> None:
    """Start or restart nodes at the same instant. None stands for the cluster's first options."""
    for name in names:
        world.kill(name)
    for name in names:
        world.hosts[name].config = config
        world.start(name, seeds, wipe=wipe)


def _easiest_write(world: World, name: str) -> PutRequest:
    has_quorums = world.node(name).config.architecture.kind == "masterless"
    return PutRequest(b"at %d" % world.now, b"v", w=int(has_quorums))


def _is_acknowledgement(response: object) -> bool:
    return isinstance(response, WriteResponse) and response.outcome == "ok"


def is_written(world: World, name: str) -> bool:
    return _is_acknowledgement(world.call(name, _easiest_write(world, name)))


def acknowledged_writes(world: World, names: tuple[str, ...], seconds: float) -> int:
    """Write through the nodes from this instant on, and count the acknowledgements."""
    requests = []
    for _ in range(int(seconds * 10)):
        requests += [world.ask(name, _easiest_write(world, name)) for name in names]
        world.run(0.1)
    return sum(_is_acknowledgement(world.replies[number]) for number in requests)


def out_of_service(world: World) -> set[str]:
    responses = {each.name: world.call(each.name, GetRequest(b"key")) for each in world.live()}
    refusals = {name: each for name, each in responses.items() if isinstance(each, Refusal)}
    return {name for name, each in refusals.items() if each.error == "wrong options"}


def blamed_by_status(world: World) -> set[str]:
    view = fold(ClusterView(), [world.call(node.name, SnapshotQuery()) for node in world.live()])
    findings = [entry.finding for entry in assess_health(view, world.now).entries]
    alarms = [each for each in findings if each.subcode == "ring-options-differ"]
    return {name for alarm in alarms for name in alarm.nodes}
