"""`Simulation`: a deterministic cluster in virtual time, with the interface of `LocalCluster`."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial, wraps
from typing import ClassVar, ParamSpec, Self, TypeVar, get_args

from msgspec.structs import replace

from cluster.client.arguments import check_choice, check_seconds, check_type
from cluster.client.errors import ClusterError
from cluster.client.failover import RETRY_FOR_S, TIMEOUT_S
from cluster.client.sync_client import Client
from cluster.config import (
    DEMO,
    SECOND,
    ArchitectureConfig,
    ArchitectureName,
    Config,
)
from cluster.facts.envelope import Fact
from cluster.node.rooms.json_room import JsonBehaviour, JsonRoom
from cluster.node.rooms.quiz import BEHAVIOURS
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from cluster.protocol.effects import Response
from cluster.protocol.inputs import SnapshotQuery
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.faults import FaultEpisodeInjector, node_names
from cluster.sim.hosts import Host
from cluster.sim.interactive.manual_faults import ManualFaults
from cluster.sim.simulator import FAULT_SOURCE, START, World
from cluster.sim.stepping.gate import MessageGate, StepRefusedError
from cluster.sim.stepping.steps import ANY, CLIENT, MESSAGE_KINDS, StepCommand
from cluster.values.fault_actions import FaultAction
from cluster.values.fault_state import FaultRefusedError, RefusalCode
from cluster.values.faults import FaultCommand
from cluster.values.members import NodeId
from masterless.api.simulated_transport import SIMULATION_LOCK, SimulatedTransport
from masterless.api.status import Status

READY_WITHIN_S = 120.0
READY_CHECK_S = 0.05
RUN_MAX_S = 1_000_000_000
SNAPSHOT_WITHIN_S = 1.0

P = ParamSpec("P")
T = TypeVar("T")


def _locked(method: Callable[P, T]) -> Callable[P, T]:
    @wraps(method)
    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        with SIMULATION_LOCK:
            return method(*args, **kwargs)

    return call


def _pass_fact_of_node(on_fact: Callable[[Fact], None], fact: Fact) -> None:
    if fact.node != FAULT_SOURCE:
        on_fact(fact)


class Simulation:
    """A simulated cluster with a simulated network, simulated disks and a virtual clock. Its nodes
    are named n1, n2 and so on.

    The nodes run the same code as real nodes, in the caller's thread. Time passes only inside
    `run`, `wait_until_ready` and client requests. The same arguments and calls always give the same
    results. Calls from several threads run one at a time, in an order that can differ between runs.
    A forked child continues with an independent copy.
    """

    DEFAULT_CONFIG: ClassVar[Config] = DEMO
    """The default value of the `config` argument."""

    def __init__(
        self,
        nodes: int = 3,
        *,
        seed: int = 0,
        architecture: ArchitectureName | None = None,
        rooms: Iterable[type[JsonRoom]] = (),
        config: Config = DEMO,
        on_fact: Callable[[Fact], None] | None = None,
    ) -> None:
        """Start the nodes, and run until they are ready.

        `architecture` overrides the one in `config`. `rooms` are the room classes that the nodes can
        run. `on_fact` receives every fact that a node reports.
        """
        check_type("nodes", nodes, int, "an integer")
        check_type("config", config, Config, "a Config")
        if architecture is not None:
            check_choice("architecture", architecture, get_args(ArchitectureName))
        if on_fact is not None and not callable(on_fact):
            raise TypeError(f"on_fact must be a function, not {type(on_fact).__name__}")
        if nodes < 1:
            raise ClusterError(f"a cluster needs at least one node, not {nodes}", "bad-node-count")
        kind = architecture or config.architecture.kind
        if kind != config.architecture.kind or kind != "masterless":
            founders = tuple(NodeId(f"n{number}") for number in range(1, nodes + 1))
            config = replace(config, architecture=ArchitectureConfig(kind=kind, founders=founders))
        if nodes < config.data.write_quorum:
            data = replace(config.data, read_quorum=nodes, write_quorum=nodes)
            config = replace(config, ring=replace(config.ring, replicas=nodes), data=data)
        self.config = config
        """The nodes' configuration, after it was adjusted to the other arguments."""
        self._behaviours = self._load_rooms(rooms)
        self._interrupt: KeyboardInterrupt | None = None
        self._world = World(seed, config)
        self._gate = MessageGate(self._world)
        if on_fact is not None:
            self._world.watchers.append(partial(_pass_fact_of_node, on_fact))
        episodes = FaultEpisodeInjector(self._world, ())
        episodes.choose_seeds = self._seeds
        self._faults = ManualFaults(self._world, episodes)
        self._cluster = SimulatedCluster(self._world, episodes.expected)
        with SIMULATION_LOCK:
            episodes.start_initial_nodes(node_names(nodes))
        self.wait_until_ready()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_exception: object) -> None:
        """Do nothing, because a simulation holds no resources."""

    def __repr__(self) -> str:
        return f"<Simulation of {len(self.nodes)} nodes at {self.now:.3f} s>"

    @property
    def nodes(self) -> tuple[str, ...]:
        """The names of the nodes, including killed and paused nodes."""
        return tuple(self._cluster.expected)

    @property
    def now(self) -> float:
        """The virtual time since the start, in seconds."""
        return (self._world.now - START) / SECOND

    def client(
        self, *nodes: str, timeout: float = TIMEOUT_S, retry_for: float = RETRY_FOR_S
    ) -> Client:
        """Return a client that connects to the given nodes (default: all). The client supports
        key-value and room requests, but not publish/subscribe topics.
        """
        addresses = [f"{self._host(node).name}:1" for node in nodes or self.nodes]
        transport = SimulatedTransport(self._gate, self._run_until, timeout)
        return Client(addresses, timeout=timeout, retry_for=retry_for, transport=transport)

    @_locked
    def status(self) -> Status:
        """Query every running node, and return the cluster's health."""
        running = [node for node in self.nodes if self._host(node).running]
        responses: list[Response] = []
        for node in running:
            ask = partial(self._world.ask, node, SnapshotQuery(), responses.append)
            self._with_room_types_registered(ask)
        self._run_until(lambda: len(responses) == len(running), SNAPSHOT_WITHIN_S)
        snapshots = [response for response in responses if isinstance(response, Fact)]
        # The snapshots don't say which absent node is paused, so only kills are known faults.
        has_paused_node = any(self._host(node).paused for node in self.nodes)
        view = ClusterView(launcher="" if has_paused_node else "simulation")
        return Status(fold(view, snapshots), self._world.now)

    @_locked
    def digest(self) -> str:
        """Return a hash of all events so far and of all disks. Equal runs have equal digests."""
        return self._world.state_digest()

    # --- time ------------------------------------------------------------------------------------

    def run(self, seconds: float) -> None:
        """Advance virtual time."""
        check_seconds("the duration", seconds, maximum=RUN_MAX_S)
        self._run_until(lambda: False, seconds)

    @_locked
    def wait_until_ready(self) -> None:
        """Run until the nodes agree on the ring, and have transferred all partitions and hints."""
        cluster, deadline = self._cluster, self.now + READY_WITHIN_S
        while not (
            cluster.has_converged() and cluster.has_one_master() and cluster.hints_delivered()
        ):
            if self.now >= deadline:
                raise ClusterError(
                    f"the cluster did not become ready in {READY_WITHIN_S:g} simulated seconds. "
                    "Check that no node is killed, stopped, paused or cut off.",
                    "not-ready",
                )
            self.run(READY_CHECK_S)

    def _run_until(self, condition: Callable[[], bool], timeout_s: float) -> bool:
        def should_stop() -> bool:
            return self._interrupt is not None or condition()

        span_us = round(timeout_s * SECOND)
        return self._with_room_types_registered(
            lambda: condition() or self._world.run_until(should_stop, span_us)
        )

    @_locked
    def _with_room_types_registered(self, work: Callable[[], T]) -> T:
        # Nodes find room classes in a process-wide table, which simulations must not share.
        before = dict(BEHAVIOURS)
        BEHAVIOURS.update(self._behaviours)
        try:
            result = work()
        finally:
            BEHAVIOURS.clear()
            BEHAVIOURS.update(before)
        interrupt, self._interrupt = self._interrupt, None
        if interrupt is not None:
            raise interrupt
        return result

    # --- rooms -----------------------------------------------------------------------------------

    def _load_rooms(self, rooms: Iterable[type[JsonRoom]]) -> dict[str, JsonBehaviour]:
        if isinstance(rooms, str) or not isinstance(rooms, Iterable):
            raise TypeError(f"rooms must be a list of JsonRoom classes, not {rooms!r}")
        behaviours: dict[str, JsonBehaviour] = {}
        for room in dict.fromkeys(rooms):
            if not (isinstance(room, type) and issubclass(room, JsonRoom)):
                raise TypeError(f"rooms must contain JsonRoom classes, not {room!r}")
            behaviour = JsonBehaviour(room(), self._run_callback)
            if behaviours.setdefault(room.name, behaviour) is not behaviour:
                raise ValueError(f"two room classes have the name {room.name!r}")
        return behaviours

    def _run_callback(self, callback: Callable[[], T]) -> T:
        """Run a room's callback, and remember any `KeyboardInterrupt`. The node would treat the
        interrupt as a room crash, so `_with_room_types_registered` raises it again afterwards.
        """
        try:
            return callback()
        except KeyboardInterrupt as interrupt:
            self._interrupt = interrupt
            raise

    # --- individual messages ---------------------------------------------------------------------

    def drop(self, sender: str = ANY, receiver: str = ANY, kind: str = ANY) -> None:
        """Drop one message: the oldest held message that matches, or else the next one that matches.

        `sender` and `receiver` are a node, "client" or "*". `kind` is a kind of message, such as
        "write", "ack" or "reply", or "*". Dropping a TCP message closes its connection.
        """
        self._apply_step_command(StepCommand("drop", sender, receiver, kind))

    def hold(self, sender: str = ANY, receiver: str = ANY, kind: str = ANY) -> None:
        """Hold the next message that matches, until `deliver` or `drop` is called.

        A held TCP message blocks the messages behind it. After 3 seconds, a blocked connection
        between two nodes times out, and its messages are lost.
        """
        self._apply_step_command(StepCommand("hold", sender, receiver, kind))

    def deliver(self, sender: str = ANY, receiver: str = ANY, kind: str = ANY) -> None:
        """Deliver the oldest held message that matches, and then the messages that it blocked."""
        self._apply_step_command(StepCommand("deliver", sender, receiver, kind))

    @property
    def held(self) -> tuple[tuple[str, str, str], ...]:
        """The held messages as (sender, receiver, kind), oldest first."""
        with SIMULATION_LOCK:
            self._gate.discard_undeliverable()
            held = (flight for flight in self._gate.flights if flight.fate == "held")
            return tuple((flight.sender, flight.receiver, flight.kind) for flight in held)

    def _apply_step_command(self, command: StepCommand) -> None:
        for name in (command.sender, command.receiver):
            if name not in (ANY, CLIENT):
                self._host(name)
        check_choice("kind", command.kind, (*MESSAGE_KINDS, ANY))
        try:
            self._with_room_types_registered(lambda: self._gate.apply(command))
        except StepRefusedError as error:
            raise ClusterError(str(error), "no-such-message") from None

    # --- faults and membership -------------------------------------------------------------------

    def kill(self, node: str) -> None:
        """Kill a node. Its disk remains."""
        self._apply_fault("kill", node)

    @_locked
    def stop(self, node: str) -> None:
        """Stop a node as SIGTERM does, and run until it exits. It keeps its data and remains a member."""
        self._apply_fault("stop", node)
        self._run_until(lambda: self._host(node).node is None, READY_WITHIN_S)

    def wipe(self, node: str) -> None:
        """Kill a node if it is running, and erase its disk."""
        self._apply_fault("wipe", node)

    @_locked
    def start(self, node: str) -> None:
        """Restart a node that was killed or stopped."""
        self._apply_fault("start", node)
        # An empty disk must not start in the same millisecond as the node's earlier process.
        self._run_until(lambda: self._host(node).node is not None, READY_CHECK_S)

    def pause(self, node: str) -> None:
        """Suspend a node. It accepts requests but doesn't respond."""
        self._apply_fault("pause", node)

    def resume(self, node: str) -> None:
        """Resume a paused node."""
        self._apply_fault("resume", node)

    def split(self, *nodes: str) -> None:
        """Partition the network between the given nodes and the rest. Clients reach both sides."""
        self._apply_fault("split", *nodes, needless="already-cut")

    def heal(self) -> None:
        """End all network partitions."""
        self._apply_fault("heal", needless="not-cut")

    @_locked
    def add(self) -> str:
        """Start an additional node, and return its name. During a split, it joins the unlisted side."""
        self._apply_fault("add")
        return self.nodes[-1]

    @_locked
    def _apply_fault(
        self, order: FaultCommand, *nodes: str, needless: RefusalCode | None = None
    ) -> None:
        """Run a fault command. The refusal `needless` means that the command has nothing to change."""
        action = FaultAction(order, tuple(self._host(node).name for node in nodes))
        try:
            self._with_room_types_registered(lambda: self._faults.perform(action))
        except FaultRefusedError as error:
            if error.code != needless:
                raise ClusterError(str(error), error.code) from None

    def _seeds(self, name: str) -> tuple[str, ...]:
        """Return the nodes through which a node joins, preferring those on its side of a split.

        If no node is running, return all peers, so that a wiped node doesn't found another cluster.
        """
        running = [NodeId(node) for node in self.nodes if self._host(node).running]
        if not running:
            return tuple(node for node in self.nodes if node != name)
        running.sort(key=lambda node: self._world.network.is_cut(NodeId(name), node))
        return tuple(running[:3])

    def _host(self, node: str) -> Host:
        check_type("a node", node, str, 'a name such as "n1"')
        if node not in self._cluster.expected:
            raise ClusterError(
                f"there is no node {node}; the nodes are {', '.join(self.nodes)}", "unknown-node"
            )
        return self._world.host(node)
