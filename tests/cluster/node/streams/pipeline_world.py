"""Helpers that declare and inspect pipelines in a simulated cluster."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from cluster.config import SECOND
from cluster.facts.node import PipelineMeasured
from cluster.node.streams.stage import PipelineStage
from cluster.protocol.inputs import StartPipelineCommand
from cluster.protocol.messages import FlowDemand, FlowItems, Refusal
from cluster.values.members import NodeId
from cluster.values.pipelines import FlowSpec, StageRow, StageSpec, Way
from tests.support.world import World

N1, N2, N3 = NodeId("n1"), NodeId("n2"), NodeId("n3")
COST_US = 5_000
"""Microseconds that the pipeline's middle stage takes per item, which allows 200 items
per second.
"""


def three(
    way: Way,
    *,
    name: str = "quiz",
    rate: int = 1_000,
    lasting_s: float = 0,
    demand: int = 100,
    queue: int = 100,
    nodes: tuple[NodeId, NodeId, NodeId] = (N1, N2, N3),
    worker: str = "",
    limit: int = 0,
) -> FlowSpec:
    """Return a three-stage pipeline whose source is five times as fast as its middle stage."""
    return FlowSpec(
        name,
        way,
        (
            StageSpec("answers", "producer", nodes[0], rate_per_s=rate),
            StageSpec(
                "grade", "relay", nodes[1], cost_us=COST_US, worker=worker, limit_per_s=limit
            ),
            StageSpec("store", "consumer", nodes[2], cost_us=1_000),
        ),
        max_demand=demand,
        queue_max=queue,
        lasting_us=int(lasting_s * SECOND),
    )


def world_of(size: int, seed: int = 1) -> World:
    world = World(size, seed)
    world.until(world.agreed, 20, "the nodes agree")
    return world


def declare(world: World, spec: FlowSpec, at: str = "n1") -> None:
    assert not isinstance(world.call(at, StartPipelineCommand(spec)), Refusal)


def stage(world: World, index: int, name: str = "quiz") -> PipelineStage:
    """Return a pipeline stage from whichever node is running it."""
    found = [node.flows.stages.get((name, index)) for node in world.live()]
    (only,) = [each for each in found if each is not None]
    return only


def rows(world: World, index: int, name: str = "quiz") -> list[StageRow]:
    """Return all reported measurements of one pipeline stage."""
    reported = [f for f in world.told(PipelineMeasured) if f.flow == name]
    return [row for f in reported for row in f.rows if row.index == index]


class Books:
    """The item counters of all pipeline stages, accumulated across node restarts."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._dead: Counter[str] = Counter()

    def _of(self, stages: Iterable[PipelineStage]) -> Counter[str]:
        found: Counter[str] = Counter()
        for each in stages:
            if each.source is not None:
                found["arrived"] += each.source.produced_count(self._world.now)
                found["waiting"] += each.source.waiting_count(self._world.now)
            found["refused"] += each.refused
            found["queued"] += each.item_count
            if each.outlet is not None:
                found["lost"] += each.outlet.lost_count
                found["unsure"] += each.outlet.unconfirmed_count
            else:
                found["delivered"] += each.left
        return found

    def _here(self, name: str) -> list[PipelineStage]:
        node = self._world.node(name)
        return [s for (flow, _), s in node.flows.stages.items() if flow == "quiz"]

    def kill(self, name: str) -> None:
        """Save a node's item counts, and then kill the node. The items that are queued in its
        pipeline stages are lost.
        """
        self._dead += self._of(self._here(name))
        self._dead["died with"] += self._dead.pop("queued", 0)
        self._world.kill(name)

    def balance(self) -> Counter[str]:
        """Return the item counts summed over all pipeline stages, including those on killed nodes."""
        found = self._dead.copy()
        for host in self._world.hosts.values():
            if host.node is not None:
                found += self._of(self._here(host.name))
        return found

    def quiet(self) -> bool:
        """Return whether no item is waiting in any running pipeline stage or at its source."""
        living = self.balance() - self._dead
        return not living["queued"] and not living["waiting"]

    @staticmethod
    def missing(counters: Counter[str]) -> int:
        """Return the number of items that entered the pipeline but are unaccounted for: neither
        delivered, rejected, waiting nor queued.
        """
        known = ("delivered", "refused", "waiting", "queued")
        return counters["arrived"] - sum(counters[what] for what in known)


def asked_and_sent(world: World) -> tuple[dict[object, int], dict[object, int]]:
    """Return how many items were requested and how many were sent on each link between stages."""
    asked: dict[object, int] = {}
    sent: dict[object, int] = {}
    for sender, to, packet in world.sent:
        match packet.body:
            case FlowDemand() as ask:
                link = (ask.flow, ask.stage, to, ask.epoch, sender, ask.link)
                asked[link] = max(asked.get(link, 0), ask.asked)
            case FlowItems() as body if body.items:
                link = (body.flow, body.stage - 1, sender, packet.epoch, to, body.link)
                sent[link] = sent.get(link, 0) + len(body.items)
                assert sent[link] <= asked.get(link, 0), f"more than asked on {link}"
            case _:
                pass
    return asked, sent
