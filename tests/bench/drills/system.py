"""The interface that the fault injection runner uses to control one external system.

The module `tests.bench.drills.NAME` defines a subclass of `DataStore` that is named `Drill`. It uses
only the system's own programs and clients, and never the adapter that the drill judges.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from time import sleep
from typing import Any, ClassVar, NamedTuple

from tests.bench.drills.faults import Fault
from tests.bench.drills.journals.connection import Connection
from tests.bench.drills.rig import Rig, in_parallel

Json = dict[str, Any]
BACKUP_AGE_S = 3.0
"""Seconds of writes that a restored node lacks."""


class Request(NamedTuple):
    """The result of one read or write that was sent with the tested system's native client."""

    operation: str
    """Either "read" or "write"."""
    subject: str
    """The key range, queue or key that the request accessed. It includes the consistency level if
    the test uses several levels.
    """
    error: str = ""
    """The client's error message, or an empty string if the request succeeded."""


@dataclass(frozen=True)
class Switch:
    """An administrative setting or command of the tested system that takes a node out of normal
    service.
    """

    turn_on: Callable[[int], object]
    turn_off: Callable[[int], object]
    hides_node: bool = False
    """Whether this setting or command prevents `status` from reading the node."""


class BeyondRepairError(Exception):
    """The faults have destroyed data, so the cluster must be created again."""


class System(ABC):
    """A real cluster of an external system in the test environment (`Rig`). Any method may raise
    `RigError`, which makes the test round inconclusive.
    """

    node_count: ClassVar[int] = 3
    disk_mb: ClassVar[int] = 512
    """The size of each node's in-memory disk (tmpfs), in megabytes. Free space uses no memory."""
    detection_s: ClassVar[float]
    """Seconds that the system needs to detect a fault and fail over, with the timeouts that this
    test configures.
    """
    recovery_s: ClassVar[float] = 120.0
    """Seconds that the cluster may take to recover after a repair."""
    settings: ClassVar[str]
    """A description of the client, its consistency levels and the shortened timeouts."""
    status_environment: ClassVar[Mapping[str, str]] = {}
    status_options: ClassVar[Sequence[str]] = ()

    def __init__(self, rig: Rig, server: str | None) -> None:
        self.rig = rig
        self.server = server
        """The server installation to test, from the `--server` option. None selects the version
        that is installed on this machine.
        """

    @classmethod
    @abstractmethod
    def is_installed(cls) -> bool:
        """Return whether the default server and its client are installed."""

    @abstractmethod
    def version(self) -> str:
        """Return the product and version of the running cluster."""

    @abstractmethod
    def create(self) -> None:
        """Start all nodes on empty disks, form the cluster and store data in every range."""

    @abstractmethod
    def start(self, node: int) -> None:
        """Start a node's server process with `rig.spawn`, as a service manager would. The data
        directory might be empty, and the server isn't guaranteed to stay up.
        """

    @abstractmethod
    def address(self, nodes: Sequence[int]) -> str:
        """Return the argument that makes `masterless status` connect to these nodes."""

    @abstractmethod
    def name(self, node: int) -> str:
        """Return the name under which a node appears in the output of `status`."""

    @abstractmethod
    def requests(self, node: int) -> list[Request]:
        """Send reads and writes for every key range to one node, and return their results. The
        caller tests all nodes concurrently, each in its own thread.
        """

    @abstractmethod
    def switches(self) -> Mapping[str, Switch]:
        """Return the settings and commands that take a node out of normal service, by name."""

    @abstractmethod
    def is_whole(self) -> bool:
        """Return whether the system's own tools show a complete and fully replicated cluster."""

    def await_detection(self, faults: Sequence[Fault]) -> None:  # noqa: B027
        """Wait until the system has detected the faults. Override this method if waiting for
        `detection_s` seconds isn't always enough.
        """

    def repair(self, faults: Sequence[Fault]) -> None:
        """Return all nodes to service, as an operator would. The caller has already restored the
        links, resumed paused processes, freed full disks and reverted each `Switch` on running
        nodes.

        Raises:
            BeyondRepairError: Only a backup could repair the cluster.
        """
        for node in sorted(set(self.rig.nodes) - set(self.rig.running())):
            self.start(node)

    def is_readable(self, node: int) -> bool:
        """Return whether a running node accepts client connections. If it does, `status` must not
        report the cluster as unreachable (exit status 3).
        """
        return True

    def claim(self, reason: Json) -> str | None:
        """Return the operation that a `status` finding reports as failing: "read", "write" or
        "any". Return None if the finding reports no outage.
        """
        if reason["word"] in ("queries-refused", "too-few-owners", "no-master"):
            return "any"
        return "write" if reason["word"] == "writes-refused" else None

    def blamed(self, reason: Json) -> list[str]:
        """Return the nodes that `status` blames for one reported problem."""
        return [
            *reason["must_start"],
            *(reason["nodes"] if reason["word"] == "member-away" else ()),
        ]


class DataStore(System):
    """A system whose replicas the drill can slow down, restore, move and compare."""

    journals: ClassVar[Sequence[str]]
    """The ranges or queues that receive continuous writes."""
    replication_window_s: ClassVar[float | None] = None
    """The age up to which a failover may lose writes, or None if it may lose no write."""
    adopts_new_addresses: ClassVar[bool] = False
    """Whether a node can stay at a new address. Otherwise, the repair restores the old address."""

    @abstractmethod
    def connect(self, node: int, journal: str, label: str) -> Connection:
        """Open a journal through a node. `label` is the round's start in Unix milliseconds."""

    def await_quiet(self) -> None:
        """Wait until the servers have finished the background work of the previous round."""

    def discard_journals(self) -> None:
        """Delete the journals of earlier rounds, if they would slow down the next round."""

    @abstractmethod
    def replica_and_partner(self, candidates: Sequence[int]) -> tuple[int, int]:
        """Return the first candidate that can fall behind without stopping all writes, and a node
        whose loss would then make the cluster depend on that replica.
        """

    def stall(self, node: int) -> None:
        """Stop the replication to a node that keeps answering heartbeats. By default, large packets
        are dropped, as on a path with a wrong MTU.
        """
        self.rig.drop(node, self._remote_peers(node), "meta length > 1200")

    def slow_down(self, node: int) -> None:
        """Limit the bandwidth of the replication to a node."""
        self.rig.throttle(node, self._remote_peers(node))

    def restore_old_copy(self, node: int) -> None:
        """Restart a node with data that lacks the latest writes."""
        self.rig.back_up(node)
        sleep(BACKUP_AGE_S)
        self.rig.restore(node)
        self.start(node)

    def move(self, nodes: Sequence[int]) -> None:
        """Restart all nodes of some hosts with their data, but at other IP addresses."""
        for node in nodes:
            self.rig.kill(node)
        for machine in set(map(self.rig.machine, nodes)):
            self.rig.change_address(machine)
        in_parallel(self.start, nodes)

    def exposes_lag(self, faults: Sequence[Fault]) -> bool:
        """Return whether the servers show, without a scan, that these faults left a replica behind."""
        return True

    def remembers_lag(self) -> bool:
        """Return whether the servers of a repaired cluster still show that a replica lacks writes."""
        return True

    def hides_slow_link(self, faults: Sequence[Fault]) -> bool:
        """Return whether these faults can slow down a link without leaving a replica behind."""
        return False

    def host_name(self, node: int) -> str:
        """Return the name of a node's host for `status --without`."""
        return self.rig.host(node)

    def shortest_listing(self, node: int) -> tuple[int, ...]:
        """Return the nodes that the manual requires in an address that starts with this node."""
        return (node,)

    def _remote_peers(self, node: int) -> list[int]:
        return [peer for peer in self.rig.nodes if self.rig.host(peer) != self.rig.host(node)]
