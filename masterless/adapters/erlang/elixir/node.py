"""Keeps the state of the application on one node up to date.

Each kind of data is read by its own background task, so a hung server delays nothing else. A healthy
node is read slowly. While a failure is being timed or a problem is being confirmed, the reads become
urgent. In both cases, the interval grows with the amount of data, which bounds the node's load.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from typing import Final

from msgspec import Struct

from cluster.runtime import clock as wall_clock
from cluster.runtime.tasks import cancel_and_wait
from cluster.util.grammar import counted
from cluster.values.members import NodeId
from cluster.values.observer.observed import PeerTraffic, SkippedCheck
from masterless.adapters.erlang.dist.handshake import ErlangError
from masterless.adapters.erlang.dist.terms import Atom, Pid
from masterless.adapters.erlang.elixir import horde
from masterless.adapters.erlang.elixir.blocked import BlockedProcessReader
from masterless.adapters.erlang.elixir.horde import HordeReader, HordeState
from masterless.adapters.erlang.elixir.names import NAMES_MAX, RegistryNames, read_registry_names
from masterless.adapters.erlang.elixir.presence import Presences, count_rows_to_scan, read_presences
from masterless.adapters.erlang.elixir.programs import INVENTORY
from masterless.adapters.erlang.elixir.pubsub import PubSubState, read_pubsubs
from masterless.adapters.erlang.elixir.remote import UNEXPECTED, RemoteReadError, RpcClient
from masterless.adapters.erlang.elixir.rings import RingReader
from masterless.adapters.erlang.elixir.scopes import ScopeFinder
from masterless.adapters.erlang.elixir.syntax import format_pid
from masterless.adapters.erlang.elixir.traffic import read_traffic
from masterless.adapters.erlang.readers.libraries import PresenceTracker
from masterless.adapters.erlang.readers.processes import CALL_S
from masterless.adapters.erlang.replies import as_atoms
from masterless.adapters.erlang.rpc.calls import PUBSUB_SCOPE, whereis

TRAFFIC_EVERY_S: Final = 1.0
STATE_EVERY_S: Final = 2.0
"""Seconds between reads of members, names and rings on a healthy node."""
SCAN_EVERY_S: Final = 4.0
"""Seconds between scans for blocked servers, and between searches for new libraries."""
URGENT_EVERY_S: Final = 0.2
URGENT_SCAN_EVERY_S: Final = 0.4
NAMES_PER_S: Final = 1_000
"""Number of names that a node examines per second at most, unless the reads are urgent."""
PROCESSES_PER_S: Final = 10_000
"""Number of processes that a node scans per second at most, unless the reads are urgent."""
PRESENCE_ROWS_PER_S: Final = 100_000
"""Number of rows of trackers that a node scans per second at most, unless the reads are urgent."""
URGENT_SPEEDUP: Final = 10
PROCESSES_MAX: Final = 250_000
"""Number of processes above which a node isn't scanned for blocked servers."""
FIRST_SCANS: Final = 3
"""Number of scans that can tell a busy server from a blocked one."""
SLOW_S: Final = 0.5
"""Seconds after which a pending request to a Horde server suggests that the server is blocked."""
OVERDUE_S: Final = 3.0
"""Seconds after which a pending first read is reported as a skipped check."""
NO_RESPONSE: Final = "the node did not respond in time"
INVENTORY_TOPIC: Final = "Horde, PubSub and libring"
NAMES_TOPIC: Final = "the unique names"
PUBSUB_TOPIC: Final = "the PubSub shards"
PRESENCES_TOPIC: Final = "the presences"
RINGS_TOPIC: Final = "the libring rings"
BLOCKED_TOPIC: Final = "for hung processes"
CALLEES_TOPIC: Final = "for deadlocks"
TRAFFIC_TOPIC: Final = "the traffic"


class _PeriodicReadJob(Struct):
    """The schedule and the latest outcome of one periodic read."""

    task: asyncio.Task[None]
    started_at: float
    completed: int = 0
    failure: str = ""


class ApplicationReader:
    """A reader for the application state of one node. Each instance is used for a single
    connection.
    """

    def __init__(self, node: NodeId, remote: RpcClient, clock: Callable[[], float]) -> None:
        self.is_stopping = False
        """Whether the node is shutting down."""
        self.names: dict[str, RegistryNames] = {}
        self.pubsubs: dict[str, PubSubState] = {}
        self.trackers: tuple[PresenceTracker, ...] = ()
        """The trackers whose presences are read."""
        self.presences = Presences()
        self.traffic: dict[NodeId, PeerTraffic] = {}
        self.traffic_at = 0
        """Time of `traffic`, in microseconds since the Unix epoch."""
        self.rings = RingReader(remote)
        self.pg = ScopeFinder(remote, node)
        self.servers = BlockedProcessReader(remote, clock)
        self.registered: frozenset[str] = frozenset()
        self.called_names: frozenset[Atom] = frozenset()
        """The registered names on this node that blocked servers are calling."""
        self.callees: dict[str, Pid] = {}
        """The process that has each of `called_names`."""
        self._node = node
        self._remote = remote
        self._clock = clock
        self._tables: frozenset[str] = frozenset()
        self._hordes: dict[Pid, HordeReader] = {}
        self._jobs: dict[str, _PeriodicReadJob] = {}
        """The reads, by the subject that completes "Could not check ..."."""

    @property
    def horde_states(self) -> list[HordeState]:
        return [reader.state for reader in self._hordes.values()]

    def has_job_run_once(self, job_name: str) -> bool:
        """Return whether at least one read of a topic has ended, even if it failed."""
        return job_name in self._jobs and self._jobs[job_name].completed > 0

    @property
    def is_first_read_running(self) -> bool:
        """Whether some part of the node's state hasn't been evaluated yet."""
        if not self.has_job_run_once(NAMES_TOPIC) or not all(
            map(self.has_job_run_once, self._jobs)
        ):
            return True
        scan = self._jobs.get(BLOCKED_TOPIC)
        return scan is not None and scan.completed < FIRST_SCANS and self.servers.has_suspects

    @property
    def suspects_blocked_server(self) -> bool:
        """Whether a server is blocked, but not yet for long enough to be reported."""
        return any(server.blocked_s < CALL_S for server in self.servers.blocked) or any(
            not job.task.done() and self._clock() - job.started_at > SLOW_S and not job.failure
            for horde_state in self.horde_states
            if (job := self._jobs.get(_horde_read_job_name(horde_state)))
        )

    def skipped_checks(self) -> Iterator[SkippedCheck]:
        """Yield each health check that was skipped because its data is unavailable."""
        for topic, job in self._jobs.items():
            is_overdue = not job.completed and self._clock() - job.started_at > OVERDUE_S
            if (job.failure or is_overdue) and topic != TRAFFIC_TOPIC:
                yield SkippedCheck(topic, job.failure or NO_RESPONSE)
        for registry, names in self.names.items():
            if names.skipped:
                subject, is_large = f"{registry} for duplicate names", names.total > NAMES_MAX
                yield SkippedCheck(subject, names.skipped, is_lasting=is_large)
        for ring, reason in self.rings.skipped.items():
            yield SkippedCheck(f"the libring ring {ring}", reason)
        # A broker's large state machines are its Raft replicas, whose progress is checked instead.
        if "rabbit_sup" not in self.registered:
            for machine, reason in self.servers.machines.skipped.items():
                subject = f"the state machine {format_pid(machine)} for postponed calls"
                yield SkippedCheck(subject, reason)
        for server in self.servers.blocked:
            if server.may_block_by_design and server.blocked_s >= CALL_S:
                calls = f"{counted(server.postponed, 'call')} for over {CALL_S:.0f} s"
                reason = f"it has postponed {calls}, which can be deliberate"
                yield SkippedCheck(f"`{server.label}`", reason)
        if len(horde.possible_horde_names(self.registered)) > horde.INSTANCES_MAX:
            reason = f"the node has over {horde.INSTANCES_MAX} of them"
            yield SkippedCheck("every Horde process", reason, is_lasting=True)

    def start_reads(
        self, peers: frozenset[NodeId], process_count: int, *, urgent: bool
    ) -> list[asyncio.Task[None]]:
        """Start the reads that are due, and return their tasks."""
        state_s = URGENT_EVERY_S if urgent else STATE_EVERY_S
        name_count = sum(min(names.total, NAMES_MAX) for names in self.names.values())
        names_s = name_count / NAMES_PER_S / (URGENT_SPEEDUP if urgent else 1)
        scan_s = max(SCAN_EVERY_S, process_count / PROCESSES_PER_S)
        if self.suspects_blocked_server or self.is_first_read_running:
            scan_s /= URGENT_SPEEDUP
        inventory_s = URGENT_SCAN_EVERY_S if urgent else SCAN_EVERY_S
        reads: list[tuple[str, float, Callable[[], Awaitable[None]]]] = [
            (INVENTORY_TOPIC, inventory_s, self._discover_libraries),
            (TRAFFIC_TOPIC, TRAFFIC_EVERY_S, lambda: self._read_traffic(peers)),
            (BLOCKED_TOPIC, scan_s, lambda: self._read_blocked_processes(process_count)),
        ]
        if self.has_job_run_once(INVENTORY_TOPIC):
            reads += [
                (_horde_read_job_name(h.state), state_s, h.refresh) for h in self._hordes.values()
            ]
            reads += [
                (NAMES_TOPIC, max(state_s, names_s), self._read_process_names),
                (PUBSUB_TOPIC, state_s, self._read_pubsubs),
                (RINGS_TOPIC, state_s, lambda: self.rings.refresh(self._tables)),
            ]
        if peers and (self.trackers or PRESENCES_TOPIC in self._jobs):
            rows_s = count_rows_to_scan(self.trackers, len(peers) + 1) / PRESENCE_ROWS_PER_S
            every_s = max(state_s, rows_s / (URGENT_SPEEDUP if urgent else 1))
            reads.append((PRESENCES_TOPIC, every_s, lambda: self._read_presences(peers)))
        if self.called_names or self.callees:
            reads.append((CALLEES_TOPIC, scan_s, self._resolve_awaited_server_pids))
        return [task for read in reads if (task := self._start_if_due(*read))]

    async def close(self) -> None:
        await cancel_and_wait(*(job.task for job in self._jobs.values()))

    def _start_if_due(
        self, job_name: str, every_s: float, read: Callable[[], Awaitable[None]]
    ) -> asyncio.Task[None] | None:
        job, now = self._jobs.get(job_name), self._clock()
        if job is not None:
            if not job.task.done() or now < job.started_at + every_s:
                return None
            job.task.result()
        task = asyncio.create_task(
            self._run_read_job(job_name, read), name=f"{job_name} of {self._node}"
        )
        self._jobs[job_name] = (
            _PeriodicReadJob(task, now, job.completed, job.failure)
            if job
            else _PeriodicReadJob(task, now)
        )
        return task

    async def _run_read_job(self, job_name: str, read: Callable[[], Awaitable[None]]) -> None:
        job = self._jobs[job_name]
        try:
            await read()
            job.failure = ""
        except RemoteReadError as error:
            job.failure = str(error)
        except ErlangError as error:
            if error.kind == "closed":  # The next poll reports the lost connection.
                return
            job.failure = NO_RESPONSE
        job.completed += 1

    async def _discover_libraries(self) -> None:
        results = await self._remote.evaluate(INVENTORY)
        if len(results) != 3 or not all(isinstance(result, list) for result in results[1:]):
            raise RemoteReadError(UNEXPECTED)
        status, names, tables = results
        self.is_stopping = isinstance(status, tuple) and status[:1] == ("stopping",)
        self.registered, self._tables = frozenset(as_atoms(names)), frozenset(as_atoms(tables))
        instances = await horde.find_horde_instances(self._remote, self._node, self.registered)
        previous = self._hordes
        self._hordes = {
            state.process: previous.get(state.process)
            or HordeReader(self._remote, state, self._clock)
            for state in instances
        }
        for process in previous.keys() - self._hordes.keys():
            if job := self._jobs.pop(_horde_read_job_name(previous[process].state), None):
                job.task.cancel()
        await self.pg.refresh(self.registered, self._tables)

    async def _read_traffic(self, peers: frozenset[NodeId]) -> None:
        self.traffic = await read_traffic(self._remote, peers) if peers else {}
        self.traffic_at = wall_clock.now()

    async def _read_blocked_processes(self, process_count: int) -> None:
        try:
            if process_count > PROCESSES_MAX:
                raise RemoteReadError(f"the node has over {PROCESSES_MAX:,} processes")
            await self.servers.refresh()
        except (RemoteReadError, ErlangError):
            self.servers = BlockedProcessReader(self._remote, self._clock)
            raise

    async def _resolve_awaited_server_pids(self) -> None:
        names = sorted(self.called_names)
        processes = await self._remote.send_calls([whereis(name) for name in names])
        pairs = zip(names, processes, strict=True)
        self.callees = {str(name): process for name, process in pairs if isinstance(process, Pid)}

    async def _read_process_names(self) -> None:
        self.names = await read_registry_names(self._remote, self._node, self.horde_states)

    async def _read_pubsubs(self) -> None:
        has_pubsub = PUBSUB_SCOPE in self.registered
        self.pubsubs = await read_pubsubs(self._remote, self._node) if has_pubsub else {}

    async def _read_presences(self, peers: frozenset[NodeId]) -> None:
        copies = await read_presences(self._remote, self.trackers, sorted({self._node, *peers}))
        self.presences = Presences(copies, self._clock())


def _horde_read_job_name(state: HordeState) -> str:
    return f"the members of {state.label}"
