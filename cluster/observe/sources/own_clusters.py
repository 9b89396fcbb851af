"""The list of the clusters that this user's `demo`, `up` and `talk` commands are running.

Each command keeps one file in the user's state directory, which only that user can read. The
command holds a lock on its file, and the kernel releases the lock however the command ends. A file
without a lock is therefore stale, and a reader deletes it without contacting its addresses.
"""

from __future__ import annotations

import fcntl
import os
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final, Literal

import msgspec
from msgspec import Meta, Struct
from msgspec.structs import replace
from platformdirs import user_state_path

from cluster.facts.envelope import Fact
from cluster.facts.observer import ProcessObserved
from cluster.util.undecodable import UNDECODABLE
from cluster.values.members import NodeId, natural_sort_key

if TYPE_CHECKING:
    from cluster.observe.view.model import ClusterView, Launcher

LaunchCommand = Literal["demo", "up", "talk"]
Interlude = Literal["", "talk", "tutorial", "reset"]
_SUFFIX: Final = ".json"
_BYTES_MAX: Final = 65_536


class OwnNode(Struct, frozen=True):
    name: NodeId
    http_address: Annotated[str, Meta(pattern=r"^127\.0\.0\.1:[0-9]{1,5}\Z")]
    pid: int


class OwnCluster(Struct, frozen=True):
    command: LaunchCommand
    pid: int
    """Process ID of the command."""
    nodes: tuple[OwnNode, ...]
    """The nodes that are running and not paused, in natural order."""
    id: str = ""
    """The name of the command's file. Unlike a process ID, it is never reused."""
    showing: Interlude = ""
    """What a demo shows while it has no cluster. A talk shows "talk" between two clusters."""
    phase: int = 0
    """Number of times that the command has stopped its cluster or started another one."""
    has_dashboard: bool = False
    restart_commands: dict[NodeId, Annotated[str, Meta(pattern=r"^kill -[A-Z0-9]+ [0-9]+\Z")]] = {}
    """The shell command that restarts each node after an exit. An `up` before 0.12 lists none,
    because the signal would stop it.
    """

    @property
    def launcher(self) -> Launcher:
        return "plain-demo" if self.command == "demo" and not self.has_dashboard else self.command


class ClusterListing:
    """The entry of one running cluster in the list. If its file can't be written, the cluster runs
    without being listed.
    """

    def __init__(
        self, command: LaunchCommand, *, has_dashboard: bool = False, restart_command: str = ""
    ) -> None:
        self._command: LaunchCommand = command
        self._has_dashboard = has_dashboard
        self._restart_command = restart_command
        self._restart_commands: dict[NodeId, str] = {}
        self._showing: Interlude = ""
        self._phase = 0
        self._nodes: dict[NodeId, OwnNode] = {}
        self._descriptor: int | None = None
        self._path = ""

    @property
    def nodes(self) -> tuple[OwnNode, ...]:
        """The nodes that are running and not paused, in natural order."""
        return tuple(self._nodes[name] for name in sorted(self._nodes, key=natural_sort_key))

    @property
    def first_address(self) -> str:
        """The HTTP address of the first of those nodes, or an empty string if there is none."""
        return self.nodes[0].http_address if self._nodes else ""

    def on_fact(self, fact: Fact) -> None:
        """Update the entry if a fact of the launcher reports the state of a node's process."""
        process = fact.payload
        if not isinstance(process, ProcessObserved):
            return
        name = process.subject
        if process.state == "running":
            self._nodes[name] = OwnNode(name, process.http_address, process.pid)
            if self._restart_command:
                self._restart_commands[name] = self._restart_command
        elif self._nodes.pop(name, None) is None:
            return
        self._update("")

    def show_interlude(self, interlude: Interlude) -> None:
        """Keep a command in the list after it has stopped its cluster to show something else."""
        self._nodes.clear()
        self._update(interlude)

    def _update(self, showing: Interlude) -> None:
        if showing != self._showing:
            self._showing, self._phase = showing, self._phase + 1
        with suppress(OSError, RuntimeError):  # A user without a home directory causes the latter.
            self._write()

    def close(self) -> None:
        """Remove the cluster from the list."""
        self._nodes.clear()
        if self._descriptor is None:
            return
        with suppress(OSError):
            os.unlink(self._path)
        os.close(self._descriptor)
        self._descriptor = None

    def _write(self) -> None:
        if self._descriptor is None:
            directory = _directory()
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            self._descriptor, self._path = tempfile.mkstemp(_SUFFIX, f"{self._command}-", directory)
            fcntl.flock(self._descriptor, fcntl.LOCK_EX)
        # The file is overwritten in place, because the lock belongs to it and not to its name.
        entry = OwnCluster(
            self._command,
            os.getpid(),
            self.nodes,
            id=os.path.basename(self._path),
            showing=self._showing,
            phase=self._phase,
            has_dashboard=self._has_dashboard,
            restart_commands=self._restart_commands,
        )
        line = msgspec.json.encode(entry) + b"\n"
        os.pwrite(self._descriptor, line, 0)
        os.ftruncate(self._descriptor, len(line))


def running_clusters() -> list[OwnCluster]:
    """Return the result of `read_cluster_list`, or nothing if the list can't be read."""
    try:
        return read_cluster_list()
    except (OSError, RuntimeError):
        return []


def own_cluster_of(view: ClusterView) -> OwnCluster | None:
    """Return the entry of the user's command that runs a view's nodes, if any does."""
    processes = {(node.window, node.pid) for node in view.nodes.values()}
    for cluster in running_clusters():
        if any((node.http_address, node.pid) in processes for node in cluster.nodes):
            return cluster
    return None


def with_launcher(view: ClusterView) -> ClusterView:
    """Record in a view which of the user's commands runs its nodes, if any does."""
    cluster = own_cluster_of(view)
    if cluster is None:
        return view
    nodes = dict(view.nodes)
    for own in cluster.nodes:  # A paused node can't report its process ID.
        if own.name in nodes and not nodes[own.name].pid:
            nodes[own.name] = replace(nodes[own.name], pid=own.pid)
    commands = cluster.restart_commands
    return replace(view, nodes=nodes, launcher=cluster.launcher, restart_commands=commands)


def read_cluster_list() -> list[OwnCluster]:
    """Return the listed clusters whose command is still running, ordered by its process ID.

    Raise `OSError` if the list can't be read, and `RuntimeError` if the user has no home directory.
    """
    try:
        paths = [path for path in _directory().iterdir() if path.suffix == _SUFFIX]
    except FileNotFoundError:
        return []
    clusters: list[OwnCluster] = []
    for path in paths:
        with suppress(OSError, *UNDECODABLE):
            if line := _read_unless_stale(path):
                clusters.append(msgspec.json.decode(line, type=OwnCluster))
    return sorted(clusters, key=lambda cluster: cluster.pid)


def _directory() -> Path:
    return user_state_path("masterless") / "clusters"


def _read_unless_stale(path: Path) -> bytes:
    """Return the first line of a running command's file, and nothing for any other file."""
    with open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as file:
        status = os.fstat(file.fileno())
        # The command locks its file before the first write, so an empty file might be new.
        if status.st_uid != os.geteuid() or not status.st_size:
            return b""
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return file.readline(_BYTES_MAX)
    path.unlink()
    return b""
