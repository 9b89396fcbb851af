"""A cluster of simulated nodes, with helpers to start it, send requests and check convergence.

`SimulatedCluster` knows which nodes should be running, and can inspect every node and disk. It
reports whether the nodes agree, whether partition transfers have finished, and whether all replicas
of a key are equal. Trials, comparisons, experiments and tests build on these checks.

To observe a cluster, append callbacks to its `World`: `watchers` receive facts, `packet_watchers`
receive packets, and `persist_watchers` receive disk writes. Inject faults through the `World`
(`kill`, `pause`, `network.cut`), or as timed episodes with `cluster.sim.faults`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Final

from msgspec import Struct

from cluster.config import MS, SECOND, DurationUs
from cluster.node.node import Node
from cluster.protocol.effects import Response
from cluster.protocol.inputs import Request
from cluster.protocol.messages import ReadResponse, Refusal, WriteResponse
from cluster.protocol.records.versions import EMPTY, Versions, contains_or_supersedes, fingerprint
from cluster.protocol.store.reads import NOT_KNOWN
from cluster.protocol.store.ring import build_architecture_ring, partition_of
from cluster.sim.simulator import World
from cluster.values.members import NodeId

POLL_INTERVAL_US: Final = 20 * MS
"""Simulated time between checks of a condition. Some checks visit every partition of every node."""
RESPONSE_TIMEOUT_US: Final = 10 * SECOND
"""Timeout for one request. It is longer than any deadline within a node."""
CONCURRENT_REQUESTS: Final = 64
"""Default number of concurrent requests in `send_requests`."""


class NotReachedError(Exception):
    """The simulated cluster did not reach the expected state in time."""


class TimedResponse(Struct, frozen=True):
    """The response to one request and its latency. The response is None if the node died first."""

    response: Response
    took_us: int

    @property
    def is_write_ack(self) -> bool:
        """Whether a write was acknowledged."""
        return isinstance(self.response, WriteResponse) and self.response.outcome == "ok"

    @property
    def values(self) -> tuple[str, ...] | None:
        """The values that a read returned, or None if the read failed. The tuple is empty if the
        key doesn't exist.
        """
        if not isinstance(self.response, ReadResponse):
            return None
        raw_values = (sibling.value for sibling in self.response.versions.siblings)
        return tuple(value.decode() for value in raw_values if value is not None)


class SimulatedCluster:
    """A view of a simulation as a cluster. It tracks which nodes should be running, and checks
    whether they have converged.
    """

    def __init__(self, world: World, expected_nodes: list[str] | None = None) -> None:
        """Wrap a simulation. `expected_nodes` lists the nodes that should be running.

        The list is shared and not copied, so a fault injector can keep it up to date.
        """
        self.world = world
        self.expected: list[str] = [] if expected_nodes is None else expected_nodes

    # --- nodes ---------------------------------------------------------------------------------

    def start_initial_nodes(self, size: int) -> None:
        """Start the nodes n1, n2 and so on, which join through n1. This method doesn't wait for
        them.
        """
        for number in range(1, size + 1):
            self.start(f"n{number}")

    def start(self, name: str, seeds: tuple[str, ...] | None = None) -> None:
        """Start a node and add it to the nodes that should be running. The node joins through
        `seeds`, which defaults to the first node.
        """
        contacts = tuple(self.expected[:1]) if seeds is None else seeds
        self.expected.append(name)
        self.world.start(name, contacts)

    def kill(self, name: str, *, silent: bool = False) -> None:
        """Kill a node and remove it from the nodes that should be running. If `silent` is true,
        simulate a power failure.
        """
        self.expected.remove(name)
        self.world.kill(name, silent=silent)

    def node(self, name: str) -> Node:
        node = self.world.host(name).node
        assert node is not None, f"{name} is not running"
        return node

    def running_nodes(self) -> list[Node]:
        """Return the expected nodes that are currently running."""
        host = self.world.host
        return [node for name in self.expected if (node := host(name).node) is not None]

    def is_reported_lost(self, key: bytes, response: object) -> bool:
        """Return whether a response rejects a key as unknown, and its partition has an open loss."""
        if not isinstance(response, Refusal) or response.error != NOT_KNOWN:
            return False
        partition = partition_of(key, self.world.config.ring.partitions)
        return any(node.transfers.losses.is_lost(partition) for node in self.running_nodes())

    # --- convergence checks ---------------------------------------------------------------------

    def membership_and_ring_agree(self) -> bool:
        """Return whether all expected nodes are running and agree on the membership and the ring."""
        nodes = self.running_nodes()
        if not nodes or len(nodes) != len(self.expected) or nodes[0].members.stopping:
            return False
        view, ring = nodes[0].members.digest(), nodes[0].placement.ring
        for node in nodes:
            # Compare digests first. This check runs before every event while the cluster forms.
            if node.members.digest() != view or node.placement.ring.digest != ring.digest:
                return False
        config = self.world.config
        names = tuple(node.name for node in nodes)
        return (
            ring.members == build_architecture_ring(config.architecture, config.ring, names).members
        )

    def has_one_master(self) -> bool:
        """Return whether the nodes agree on a single master. In a masterless cluster, return
        whether no node acts as master.
        """
        rules = [node.policy.rule() for node in self.running_nodes()]
        followed = {rule.master for rule in rules if rule.master}
        expected_masters = 0 if self.world.config.architecture.kind == "masterless" else 1
        return sum(rule.leads for rule in rules) == len(followed) == expected_masters

    def transfers_finished(self) -> bool:
        """Return whether all partition transfers have finished."""
        return not any(node.transfers.receiving for node in self.running_nodes())

    def has_converged(self) -> bool:
        """Return whether the nodes agree on the ring and all partition transfers have finished."""
        return self.membership_and_ring_agree() and self.transfers_finished()

    def hints_delivered(self) -> bool:
        """Return whether no node has a pending hint, either in memory or on disk."""
        return not any(
            node.hints.counts_by_target() or self.world.hosts[node.name].disk.durable.hints
            for node in self.running_nodes()
        )

    def stored_versions(self, key: bytes) -> dict[NodeId, Versions | None]:
        """Return the versions of a key that are on disk, for each node that should store a replica
        of the key.
        """
        ring = self.running_nodes()[0].placement.ring
        partition = partition_of(key, ring.partitions)
        hosts = self.world.hosts
        records = {name: hosts[name].disk.record(partition, key) for name in ring.owners[partition]}
        return {name: record.versions if record else None for name, record in records.items()}

    def divergent_keys(self, keys: Iterable[bytes]) -> list[bytes]:
        """Return those of the given keys whose replicas are not identical."""
        different: list[bytes] = []
        for key in keys:
            copies = self.stored_versions(key).values()
            if len({None if v is None else fingerprint(key, v) for v in copies}) > 1:
                different.append(key)
        return different

    def nodes_ahead_of_owners(self, key: bytes) -> list[NodeId]:
        """Return the running nodes whose disks have a version of a key that an owner lacks."""
        partition = partition_of(key, self.world.config.ring.partitions)
        replicas = [versions or EMPTY for versions in self.stored_versions(key).values()]
        ahead: list[NodeId] = []
        for node in self.running_nodes():
            record = self.world.hosts[node.name].disk.record(partition, key)
            if record is None:
                continue
            if not all(contains_or_supersedes(replica, record.versions) for replica in replicas):
                ahead.append(node.name)
        return ahead

    # --- time ----------------------------------------------------------------------------------

    def run(self, span_us: int) -> None:
        """Advance the simulation by `span_us` microseconds."""
        self.world.run(self.world.now + span_us)

    def wait(
        self,
        condition: Callable[[], bool],
        within_us: int,
        what: str,
        poll_us: int = POLL_INTERVAL_US,
    ) -> DurationUs:
        """Run the simulation until the condition is true, and return the elapsed microseconds.

        Raise `NotReachedError` after `within_us`.
        """
        world, started_at = self.world, self.world.now
        while not condition():
            if world.now - started_at >= within_us:
                raise NotReachedError(f"timed out after {within_us / SECOND:g} s: {what}")
            world.run(world.now + poll_us)
        return world.now - started_at

    # --- requests ------------------------------------------------------------------------------

    def send_requests(
        self,
        requests: Iterable[tuple[str, Request]],
        concurrency: int = CONCURRENT_REQUESTS,
        progress: Callable[[int], None] | None = None,
    ) -> list[TimedResponse]:
        """Send requests, `concurrency` at a time, and return the responses in request order.

        `progress` is called with the number of responses so far. Raise `NotReachedError` if no
        response arrives for `RESPONSE_TIMEOUT_US`.
        """
        world = self.world
        pending: Iterator[tuple[int, tuple[str, Request]]] = enumerate(requests)
        responses: dict[int, TimedResponse] = {}
        sent = 0

        def send_next() -> None:
            nonlocal sent
            item = next(pending, None)
            if item is None:
                return
            number, (name, request) = item
            sent, started_at = sent + 1, world.now

            def on_response(response: Response) -> None:
                responses[number] = TimedResponse(response, world.now - started_at)
                if progress is not None:
                    progress(len(responses))
                send_next()

            world.ask(name, request, on_response)

        for _ in range(concurrency):
            send_next()
        while len(responses) < sent:
            before = len(responses)
            if not world.run_until(
                lambda before=before: len(responses) > before, RESPONSE_TIMEOUT_US
            ):
                raise NotReachedError(f"no response within {RESPONSE_TIMEOUT_US / SECOND:g} s")
        return [responses[number] for number in sorted(responses)]
