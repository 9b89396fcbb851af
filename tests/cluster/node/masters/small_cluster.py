"""A small simulated cluster of one architecture, with helpers for requests and faults."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from cluster.config import DEMO, SECOND, ArchitectureConfig, ArchitectureName
from cluster.facts.envelope import Fact
from cluster.node.node import Node
from cluster.protocol.effects import Response
from cluster.protocol.inputs import Request
from cluster.protocol.messages import GetRequest, PutRequest, ReadResponse, WriteResponse
from cluster.sim.simulator import World
from cluster.values.members import NodeId
from cluster.values.snapshot import FollowedMaster

FOUNDERS = ("n1", "n2", "n3", "n4", "n5")
PATIENCE_US = 5 * SECOND


class Mastered:
    """A simulated cluster of five initial nodes that have agreed on a master."""

    def __init__(self, kind: ArchitectureName, seed: int = 1, queue_max: int = 64) -> None:
        architecture = ArchitectureConfig(kind=kind, founders=FOUNDERS, queue_max=queue_max)
        self.world = World(seed, replace(DEMO, architecture=architecture))
        self.facts: list[Fact] = []
        self.world.watchers.append(self.facts.append)
        for name in FOUNDERS:
            self.start(name)
        self.wait(3)

    def start(self, name: str) -> None:
        """Start a node that joins the cluster through nodes that are already running."""
        others = [n for n, host in self.world.hosts.items() if host.node is not None]
        self.world.start(name, tuple(others[:2]))

    def wait(self, seconds: float) -> None:
        """Advance virtual time."""
        self.world.run(self.world.now + int(seconds * SECOND))

    def until(self, condition: Callable[[], bool], seconds: float = 20) -> bool:
        """Run until the condition holds, and return False on timeout."""
        return self.world.run_until(condition, int(seconds * SECOND))

    def ask(self, node: str, request: Request) -> Response | None:
        """Send a request and wait for the response."""
        box: list[Response | None] = []
        self.world.ask(node, request, box.append)
        assert self.world.run_until(lambda: bool(box), PATIENCE_US), f"{node} never answered"
        return box[0]

    def put(self, node: str, key: str, value: str) -> str:
        """Write a value, and return the outcome or the error code."""
        answer = self.ask(node, PutRequest(key.encode(), value.encode()))
        return answer.outcome if isinstance(answer, WriteResponse) else getattr(answer, "error", "")

    def get(self, node: str, key: str) -> str:
        """Return the value, "" if the key is absent, or "!" followed by the error code."""
        answer = self.ask(node, GetRequest(key.encode()))
        if isinstance(answer, ReadResponse):
            values = [s.value for s in answer.versions.siblings if s.value is not None]
            return b"|".join(values).decode()
        return f"!{getattr(answer, 'error', '')}"

    def node(self, name: str) -> Node:
        """Return a running node."""
        node = self.world.host(name).node
        assert node is not None
        return node

    def rule(self, name: str) -> FollowedMaster:
        """Return a node's view of the master and term."""
        return self.node(name).policy.rule()

    def masters(self) -> list[NodeId]:
        """Return the running nodes that act as master."""
        return [
            name
            for name, host in self.world.hosts.items()
            if host.running and host.node is not None and host.node.policy.rule().leads
        ]

    def told(self, kind: type) -> list[Fact]:
        """Return all events of one type that the nodes have reported so far."""
        return [fact for fact in self.facts if isinstance(fact.payload, kind)]

    def copies(self, name: str) -> dict[bytes, str]:
        """Return the records on a node's disk."""
        disk = self.world.host(name).disk
        found: dict[bytes, str] = {}
        for partition, key in disk.partition_key_pairs():
            record = disk.record(partition, key)
            if record is not None:
                found[key] = repr(record.versions)
        return found

    def cut(self, *side: str) -> None:
        """Partition these nodes from the other nodes."""
        network = self.world.network
        for a in self.world.hosts:
            for b in self.world.hosts:
                if (a in side) != (b in side):
                    network.cut(a, b)

    def heal(self) -> None:
        """Heal all links."""
        self.world.network.heal()
