"""Reads the state of one Erlang node. The size of a table is checked before the table is read, so that
responses stay small. No call makes the node contact another node. For example, Horde's cluster-wide
`count_children` would reconnect partitioned nodes.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from math import inf
from typing import Final

from cluster.runtime import clock as wall_clock
from cluster.values.members import NodeId
from masterless.adapters.erlang.dist.handshake import ErlangError
from masterless.adapters.erlang.dist.terms import Atom, Pid, Term
from masterless.adapters.erlang.node_details import NodeResponses, ProcessCount
from masterless.adapters.erlang.rabbitmq.reader import read_broker_and_errors
from masterless.adapters.erlang.readers.applications import SupervisionTreeReader
from masterless.adapters.erlang.readers.connections import parse_loss_times
from masterless.adapters.erlang.readers.global_locks import (
    LOCK_CALLS,
    LockTracker,
    parse_waiter_count,
)
from masterless.adapters.erlang.readers.libraries import BackoffServerCaller, LibraryReader
from masterless.adapters.erlang.readers.limits import (
    FILE_LIMIT_CALL,
    USAGE_CALLS,
    parse_file_limit,
    parse_usage,
)
from masterless.adapters.erlang.readers.processes import ProcessReader
from masterless.adapters.erlang.readers.stopped_applications import (
    ApplicationStatusReader,
    proplist_items,
)
from masterless.adapters.erlang.replies import (
    LISTED_MAX,
    as_atoms,
    as_integer,
    as_list,
    as_pids,
    charlist_to_str,
    clamp_integer,
    format_term,
    node_names,
    parse_app_versions,
    parse_blocking_lock,
    parse_mnesia_tables,
    unwrap_ok,
)
from masterless.adapters.erlang.rpc import calls as remote_calls
from masterless.adapters.erlang.rpc.calls import CallResult, RemoteCall
from masterless.adapters.erlang.rpc.programs import LOCK_WAITERS, LOCKS, LOSS_TIMERS, SLICE, TABLES
from masterless.adapters.erlang.runtime_state import DistributionSettings

SLOW_POLL_EVERY_S: Final = 15.0
PROCESSES_EVERY_S: Final = 4.0
PROCESSES_WITHIN_S: Final = 10.0
"""Timeout for scanning a node's processes, in seconds. A busy node with a million processes took 4
seconds.
"""
TREES_WAIT_S: Final = 3.0
"""Seconds that the first scan counts as running while it reads the supervision trees. No check
needs them, so a slow read must not leave the verdict unverified.
"""
PROCESSES_RETRY_S: Final = 600.0
COUNTED_MAX: Final = 1_000
"""Number of global names or groups above which only their count is requested. Listing 100,000
groups costs the node 1.1% of a core, and counting them costs 0.1%.
"""
LOOKUPS_MAX: Final = 16
"""Maximum number of global names, and of groups, whose processes are looked up."""
COPIES_EVERY_S: Final = 5.0
MNESIA_TABLES_MAX: Final = 1_000
"""Maximum number of Mnesia tables for which replica locations are requested. The response is 300 kB
at this limit.
"""
WAITING_MAX: Final = 20_000
"""Number of transactions waiting for locks above which their details are not requested, because
Mnesia copies the whole list.
"""
_QUEUES: Final = "the message queues"
_MNESIA_STATE: Final = "Mnesia"
_MNESIA_LOCKS: Final = "Mnesia's locks"
_MNESIA_REPLICAS: Final = "Mnesia's table replicas"
_NO_RESULT: Final = "the node returned no result"
NOWHERE: Final = "nowhere"
CONNECT_ALL_CALLS: Final = (remote_calls.CONNECT_ALL, remote_calls.CONNECT_ALL_FLAG)
OFF: Final = (Atom("ok"), Atom("false"))
OFF_BY_FLAG: Final = (Atom("ok"), [[*map(ord, "false")]])


class NodeReader:
    """Reads the state of one node into `responses`. A reader is valid for only one connection."""

    def __init__(
        self,
        name: NodeId,
        responses: NodeResponses,
        call: Callable[..., Awaitable[list[CallResult]]],
        clock: Callable[[], float],
    ) -> None:
        self.name, self.responses, self._call, self._clock = name, responses, call, clock
        self.connects_all = True
        self.processes = ProcessReader(self._evaluate)
        self._libraries = LibraryReader(name, call, clock, format_term)
        servers = BackoffServerCaller(lambda requests: call(requests, PROCESSES_WITHIN_S), clock)
        self._trees = SupervisionTreeReader(name, self._evaluate, servers.call)
        self._locks = LockTracker(clock)
        self._due: dict[str, float] = {}
        self._file_limit = 0
        self._scan_task: asyncio.Task[None] | None = None
        """The background task that scans the node's processes while other requests continue."""
        self._scanned_count = 0
        """Number of processes that the scans have covered."""
        self._scanned = False
        self._wait_for_trees_until = inf
        self._scan_interval_s = PROCESSES_EVERY_S

    def record_if_check_skipped(
        self, check_name: str, has_data: bool, skip_reason: str = _NO_RESULT
    ) -> None:
        """Record whether the data for a health check could be read."""
        if has_data:
            self.responses.skipped.pop(check_name, None)
        else:
            self.responses.skipped[check_name] = skip_reason

    @property
    def is_first_scan_running(self) -> bool:
        is_running = self._scan_task is not None and not self._scan_task.done()
        return is_running and not self._scanned and self._clock() < self._wait_for_trees_until

    def start_process_scan(self) -> None:
        """Start a scan of the node's processes in the background, if one is due."""
        is_idle = self._scan_task is None or self._scan_task.done()
        if is_idle and self.is_due("processes", self._scan_interval_s):
            name = f"processes of {self.name}"
            self._scan_task = asyncio.create_task(self._scan_processes(), name=name)

    async def stop_process_scan(self) -> None:
        scan_task, self._scan_task = self._scan_task, None
        if scan_task is not None:
            scan_task.cancel()
            await asyncio.wait([scan_task])

    async def _evaluate(self, expression: Term, variables: list[Term]) -> CallResult:
        request = remote_calls.eval_program_call(expression, variables)
        return (await self._call([request], PROCESSES_WITHIN_S))[0]

    async def _scan_processes(self) -> None:
        """Read the node's largest tables, busiest processes and supervision trees.

        A read that times out is retried after a longer interval.
        """
        try:
            await self._update_lock_waiter_count()
            if self.is_due("tables", SLOW_POLL_EVERY_S):
                await self._read_ets_tables()
            previous = self.responses.busiest
            self.responses.busiest = await self.processes.read_busiest(self.responses.processes)
            self.responses.waits = self.processes.waits
            self._record_scan_coverage(bool(previous))
            self._scan_interval_s = PROCESSES_EVERY_S
        except ErlangError:  # If the whole node is unresponsive, the next poll detects that.
            self.record_if_check_skipped(_QUEUES, False, "the scan of the processes timed out")
            self._scan_interval_s = min(4 * self._scan_interval_s, PROCESSES_RETRY_S)
            self._due["processes"] = self._clock() + self._scan_interval_s
            return
        self._wait_for_trees_until = self._clock() + TREES_WAIT_S
        try:
            if self.is_due("trees", SLOW_POLL_EVERY_S):
                trees = await self._trees.read(
                    self.responses.applications, self.responses.processes
                )
                # Keep the old object if nothing changed, so that it isn't reported again.
                if trees and trees != self.responses.trees:
                    self.responses.trees = trees
        except ErlangError:
            self._due["trees"] = self._clock() + PROCESSES_RETRY_S
        self._scanned = True

    def _record_scan_coverage(self, has_earlier_scan: bool) -> None:
        """Record whether the process scans have examined every process on the node at least once.

        One scan without a result is normal after the number of processes has shrunk.
        """
        if not self.responses.busiest:
            self.record_if_check_skipped(_QUEUES, has_earlier_scan)
            return
        self._scanned_count += SLICE
        reason = f"only {self._scanned_count:,} processes have been examined so far"
        self.record_if_check_skipped(
            _QUEUES, self._scanned_count >= self.responses.processes, reason
        )

    async def _update_lock_waiter_count(self) -> None:
        """Count the processes that wait for a `global` lock, if an application holds one."""
        count: int | None = 0
        if any(not lock.is_registry_lock for lock in self.responses.global_locks):
            count = parse_waiter_count(await self._evaluate(LOCK_WAITERS, []))
        self.responses.lock_waiters = count or 0
        self.record_if_check_skipped(
            "the processes that wait for `global` locks", count is not None
        )

    def is_due(self, task_name: str, every_s: float) -> bool:
        now = self._clock()
        if now < self._due.get(task_name, now):
            return False
        self._due[task_name] = now + every_s
        return True

    async def read_static_info(self) -> None:
        """Read the properties that stay constant until the node restarts."""
        state = self.responses
        names = ("otp_release", "version", "process_limit", "schedulers_online", "start_time")
        responses = await self._call(
            [
                *map(remote_calls.system_info_call, names),
                remote_calls.TIME_OFFSET,
                remote_calls.PREVENTS_OVERLAPS,
                *CONNECT_ALL_CALLS,
            ]
        )
        state.release, state.version = charlist_to_str(responses[0]), charlist_to_str(responses[1])
        state.processes_max, state.schedulers = as_integer(responses[2]), as_integer(responses[3])
        start_time = as_integer(responses[4]) + as_integer(responses[5])
        if (prevents_overlaps := unwrap_ok(responses[6])) in ("true", "false"):
            state.prevents_overlaps = prevents_overlaps == "true"
        await self.read_tick_time()
        (intensity,) = await self._call([remote_calls.TICK_INTENSITY])  # Available since OTP 24.
        if isinstance(intensity, tuple) and intensity and isinstance(intensity[-1], int):
            state.ticks = min(max(intensity[-1], 4), 1_000)
        self.connects_all = responses[7] != OFF and responses[8] != OFF_BY_FLAG
        long_names, protocol, files, *usage = await self._call(
            [remote_calls.LONG_NAMES, remote_calls.PROTOCOL_FLAG, FILE_LIMIT_CALL, *USAGE_CALLS]
        )
        state.distribution = _parse_distribution(long_names, protocol)
        self._file_limit = parse_file_limit(files)
        state.usage = parse_usage(usage, self._file_limit)
        (started_at,) = await self._call([remote_calls.to_microseconds_call(start_time)])
        state.started_at = as_integer(started_at)

    async def read_tick_time(self) -> None:
        """Read `net_ticktime`, or the value to which it is changing."""
        (response,) = await self._call([remote_calls.TICK_TIME])
        self.responses.is_tick_changing = False
        if isinstance(response, tuple) and response[:1] == ("ongoing_change_to",):
            self.responses.is_tick_changing = True
            response = response[-1]
        self.responses.tick_s = max(0, as_integer(response))

    async def read_applications(self, status_reader: ApplicationStatusReader) -> None:
        state = self.responses
        state.broker, state.broker_skipped = await read_broker_and_errors(self.name, self._call)
        running = parse_app_versions((await self._call([remote_calls.APPLICATIONS]))[0])
        state.applications = running or state.applications
        applications = await status_reader.read()
        state.application_states = applications or state.application_states
        self.record_if_check_skipped("the applications", applications is not None and bool(running))

    async def read_limits_and_locks(self) -> None:
        state = self.responses
        registry_lock, other_locks, *counts = await self._call([*LOCK_CALLS, *USAGE_CALLS])
        usage = parse_usage(counts, self._file_limit)
        state.usage = usage or state.usage
        self.record_if_check_skipped("the limits of atoms, processes and ports", bool(usage))
        locks = self._locks.update_held_locks(registry_lock, other_locks)
        state.global_locks = locks or ()
        self.record_if_check_skipped("the `global` locks", locks is not None)

    async def read_registries(self, on_registered: Callable[[CallResult], None]) -> None:
        """Read the global names, the process groups and the state of cluster libraries."""
        state = self.responses
        tables = remote_calls.NAMES_TABLE, remote_calls.GROUPS_TABLE, remote_calls.LOST_TABLE
        registered, names, groups, lost = await self._call(
            [remote_calls.REGISTERED, *map(remote_calls.table_size_call, tables)]
        )
        if 0 < as_integer(lost) <= COUNTED_MAX:
            pairs = (await self._call([remote_calls.LOST]))[0]
            state.lost = frozenset(tuple(node_names(pair)) for pair in as_list(pairs))
            timers = await self._evaluate(LOSS_TIMERS, [])
            state.loss_times = parse_loss_times(timers, wall_clock.now())
        registered_names = as_atoms(registered)
        self.record_if_check_skipped("the cluster libraries", bool(registered_names))
        on_registered(registered)
        state.names_total, state.names = await self._read_registry_size_and_sample(
            names, remote_calls.NAMES, remote_calls.global_whereis_call
        )
        state.groups_total, state.groups = await self._read_registry_size_and_sample(
            groups, remote_calls.GROUPS, remote_calls.group_members_call
        )
        state.libraries = await self._libraries.read(registered_names, state.applications)

    async def _read_ets_tables(self) -> None:
        """Read the largest ETS tables and the port count."""
        state = self.responses
        state.ports, state.ports_max, word_size = map(
            as_integer,
            await self._call(
                [*map(remote_calls.system_info_call, ("port_count", "port_limit", "wordsize"))]
            ),
        )
        match await self._evaluate(TABLES, []):
            case ("value", (int(count), list(largest_rows)), _):
                state.tables = as_integer(count)
                named = [
                    (format_term(t), clamp_integer(n * word_size))
                    for n, t in _parse_table_sizes_and_names(largest_rows)
                ]
                state.largest = tuple(named[:LISTED_MAX])
            case _:
                pass

    async def read_mnesia(self) -> None:
        """Read Mnesia's running nodes, schema, tables and lock queue."""
        state = self.responses
        if "mnesia" not in state.applications:
            state.mnesia_nodes = state.mnesia_schema = ()
            state.mnesia_refused, state.mnesia_reads, state.mnesia_copies = frozenset(), {}, {}
            state.mnesia_lock = None
            for subject in (_MNESIA_STATE, _MNESIA_LOCKS, _MNESIA_REPLICAS):
                self.record_if_check_skipped(subject, True)
            return
        nodes, schema, tables, elsewhere, waiting = await self._call(
            [
                remote_calls.MNESIA_NODES, remote_calls.MNESIA_SCHEMA, remote_calls.MNESIA_TABLES,
                remote_calls.MNESIA_ELSEWHERE, remote_calls.MNESIA_WAITING,
            ]
        )  # fmt: skip
        state.mnesia_nodes = tuple(sorted(node_names(as_list(nodes)[0] if as_list(nodes) else [])))
        state.mnesia_schema = tuple(sorted(node_names(schema)))
        state.mnesia_tables = len(as_atoms(tables))
        reads = {
            str(table): node for table, node in proplist_items(elsewhere) if isinstance(node, Atom)
        }
        state.mnesia_refused = frozenset(table for table, node in reads.items() if node == NOWHERE)
        state.mnesia_reads = {t: NodeId(node) for t, node in reads.items() if node != NOWHERE}
        is_read = all((state.mnesia_nodes, state.mnesia_schema, state.mnesia_tables))
        self.record_if_check_skipped(_MNESIA_STATE, is_read and isinstance(elsewhere, list))
        if as_integer(waiting) > WAITING_MAX:  # The previous lock is kept.
            reason = f"more than {WAITING_MAX:,} transactions are waiting"
            self.record_if_check_skipped(_MNESIA_LOCKS, False, reason)
        else:
            locks = await self._evaluate(LOCKS, []) if as_integer(waiting) else []
            state.mnesia_lock = parse_blocking_lock(locks)
            has_result = isinstance(locks, tuple) and locks[:1] == ("value",)
            self.record_if_check_skipped(_MNESIA_LOCKS, waiting == 0 or has_result)
        if state.mnesia_tables > MNESIA_TABLES_MAX:
            state.mnesia_copies = {}
            reason = f"there are more than {MNESIA_TABLES_MAX:,} tables"
            self.record_if_check_skipped(_MNESIA_REPLICAS, False, reason)
        elif self.is_due("copies", COPIES_EVERY_S):
            (copies,) = await self._call([remote_calls.MNESIA_COPIES])
            state.mnesia_copies = parse_mnesia_tables(copies)
            self.record_if_check_skipped(
                _MNESIA_REPLICAS, bool(proplist_items(copies))
            )  # The schema is a table too.

    async def _read_registry_size_and_sample(
        self,
        table_size: CallResult,
        list_call: RemoteCall,
        lookup_call: Callable[[Term], RemoteCall],
    ) -> tuple[int, tuple[ProcessCount, ...] | None]:
        """Count the node's global names or process groups. Return the total, and the number of
        processes for each of the first few.

        The process counts are None if the node can't list the names, and empty if there are too
        many names.
        """
        if as_integer(table_size) > COUNTED_MAX:
            return as_integer(table_size), ()
        (response,) = await self._call([list_call])
        if not isinstance(response, list):
            return 0, None
        first_names = sorted(response, key=format_term)[:LOOKUPS_MAX]
        lookups = await self._call([lookup_call(name) for name in first_names])
        counts: list[ProcessCount] = []
        for name, found in zip(first_names, lookups, strict=True):
            processes = [found] if isinstance(found, Pid) else as_pids(found)
            local_count = sum(process.node == self.name for process in processes)
            counts.append(ProcessCount(format_term(name), local_count, len(processes)))
        return len(response), tuple(counts)


def _parse_table_sizes_and_names(rows: list[Term]) -> Iterator[tuple[int, Atom]]:
    """Yield the size and name of each named table in `[{Words, Table}, ...]`."""
    for row in rows:
        match row:
            case (int(words), Atom() as table):
                yield words, table
            case _:
                pass


def _parse_distribution(long_names: CallResult, protocol_flag: CallResult) -> DistributionSettings:
    settings = DistributionSettings(
        long_names == "true" if long_names in ("true", "false") else None
    )
    match protocol_flag:
        case ("ok", [[protocol, *_], *_]):
            return settings._replace(protocol=charlist_to_str(protocol))
        case _:
            return settings
