"""The latest responses of one Erlang node, and the detail lines that display them.

A value that the node didn't report is omitted or marked as unreadable. Names can be shortened, but
numbers never are.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from cluster.util.grammar import counted
from cluster.util.quantities import format_bytes
from cluster.values.members import NodeId
from cluster.values.observer.observed import SkippedCheck
from cluster.values.snapshot import ProcessRow, RunningApplication
from masterless.adapters.erlang.rabbitmq.state import Broker
from masterless.adapters.erlang.readers.libraries import (
    LibraryState,
    detected_library_names,
    library_detail_rows,
)
from masterless.adapters.erlang.readers.processes import SERVER_BACKLOG
from masterless.adapters.erlang.readers.stopped_applications import NodeApplications
from masterless.adapters.erlang.replies import (
    LabelAndValue,
    MnesiaLock,
    MnesiaTable,
    format_name_list,
)
from masterless.adapters.erlang.runtime_state import DistributionSettings, GlobalLock, ResourceUse

MEGA = 1_000_000
UNCHECKED_LIBRARIES = frozenset(
    {"cpg", "gproc", "partisan", "pogo", "process_hub", "ra", "riak_core", "swarm", "syn"}
)
"""Process registries and membership libraries whose state no health check examines."""
LIBRARIES = UNCHECKED_LIBRARIES | {"horde", "phoenix_pubsub", "libcluster", "libring"}
"""Cluster libraries that are listed in a node's details when they run. `LibraryState` has the state
of some of them.
"""


class ProcessCount(Struct, frozen=True):
    """The number of processes under one global name or group, on this node and in the whole
    cluster.
    """

    name: str
    here: int
    everywhere: int


class NodeResponses(Struct):
    """The latest response to each call on one node. A call that fails leaves its field unchanged."""

    release: str = ""
    version: str = ""
    started_at: int = 0
    """Start time of the node, in microseconds since the Unix epoch."""
    tick_s: int = 0
    is_tick_changing: bool = False
    """Whether `tick_s` is the target of a change that is in progress."""
    ticks: int = 4
    """Number of times per `tick_s` that the node checks its peers for silence
    (`net_tickintensity`).
    """
    prevents_overlaps: bool | None = None
    """The value of `prevent_overlapping_partitions`, or None if the node has no such setting."""
    schedulers: int = 0
    run_queue: int = -1
    processes: int = -1
    processes_max: int = 0
    memory: dict[str, int] = {}
    """Memory use in bytes by category, including `total`."""
    names: tuple[ProcessCount, ...] | None = None
    names_total: int = 0
    groups: tuple[ProcessCount, ...] | None = None
    groups_total: int = 0
    applications: dict[str, str] = {}
    """The version of each running application, most recently started first."""
    application_states: NodeApplications = NodeApplications()
    """The status of the applications that were started on the node."""
    trees: tuple[RunningApplication, ...] = ()
    """The running applications with their supervision trees."""
    mnesia_nodes: tuple[str, ...] = ()
    """The nodes that run Mnesia, according to this node."""
    mnesia_schema: tuple[str, ...] = ()
    """The nodes in Mnesia's schema."""
    mnesia_tables: int = 0
    mnesia_refused: frozenset[str] = frozenset()
    """Mnesia tables with no loaded replica, so that reads and writes fail."""
    mnesia_reads: dict[str, NodeId] = {}
    """Mnesia tables that are read remotely, each mapped to the node that serves it."""
    mnesia_copies: dict[str, MnesiaTable] = {}
    """The replica locations of each Mnesia table."""
    mnesia_lock: MnesiaLock | None = None
    lost: frozenset[tuple[NodeId, ...]] = frozenset()
    """Pairs of nodes that lost their connection in the last hour according to `global`, even if
    they have reconnected.
    """
    loss_times: dict[tuple[NodeId, NodeId], int] = {}
    """The time of the latest loss for each (reporter, peer), in microseconds since the Unix epoch."""
    connection_ids: dict[NodeId, int] = {}
    """The ID of the connection to each visible peer. A reconnection changes the ID."""
    libraries: LibraryState = LibraryState()
    """The state of the node's cluster libraries."""
    ports: int = -1
    ports_max: int = 0
    tables: int = 0
    """Number of ETS tables."""
    largest: tuple[tuple[str, int], ...] = ()
    """The largest named ETS tables, with their sizes in bytes."""
    busiest: tuple[ProcessRow, ...] = ()
    """The processes with the longest queues, the most memory or the most reductions."""
    waits: Mapping[str, frozenset[str]] = {}
    """The servers that each stuck process is waiting for."""
    unread: set[str] = set()
    """Calls whose latest response couldn't be decoded."""
    usage: tuple[ResourceUse, ...] = ()
    global_locks: tuple[GlobalLock, ...] = ()
    lock_waiters: int = 0
    """Number of local processes that are waiting for a `global` lock."""
    distribution: DistributionSettings = DistributionSettings()
    broker: Broker | None = None
    skipped: dict[str, str] = {}
    """The reason for each check that couldn't be performed, by the check's subject."""
    broker_skipped: dict[str, SkippedCheck] = {}
    """Each check of RabbitMQ that couldn't be performed, by the check's subject."""


SHELL: Final = frozenset({"kernel", "stdlib", "compiler", "elixir", "iex", "logger", "sasl"})
"""Applications that also run in a plain shell."""


def has_workload(responses: NodeResponses) -> bool:
    """Return whether the node does real work, as opposed to being a remote shell. A node does if it
    runs its own applications or registered processes.
    """
    counts = (*(responses.names or ()), *(responses.groups or ()))
    return bool({*responses.applications} - SHELL) or any(entry.here for entry in counts)


def detail_rows(responses: NodeResponses) -> tuple[LabelAndValue, ...]:
    """Return a node's Erlang-specific metrics as (label, value) lines, most important first."""
    lines: list[LabelAndValue] = []
    if responses.run_queue >= 0:
        lines.append(("run queue", f"{responses.run_queue}"))
    if responses.processes >= 0:
        lines.append(("processes", f"{responses.processes:,}"))
    if responses.busiest:
        longest = max(responses.busiest, key=lambda row: row.queue)
        location = f" at {longest.name or longest.initial_call}" if longest.queue else ""
        queue_line = "longest mailbox", f"{longest.queue:,}{location}"
        # A long queue goes first, because narrow screens show only the first line.
        lines.insert(0 if longest.queue >= SERVER_BACKLOG else len(lines), queue_line)
    if responses.memory:
        parts = [
            f"{name} {responses.memory[name] / MEGA:.1f}"
            for name in ("processes", "binary", "ets", "code")
            if name in responses.memory
        ]
        lines.append(("of its memory", f"MB: {', '.join(parts)}"))
    if responses.processes_max and responses.schedulers:
        limits = f"limit of {responses.processes_max:,} processes"
        lines.append(("schedulers", f"{responses.schedulers}; {limits}"))
    if responses.tables:
        largest = ", ".join(f"{name} {format_bytes(count)}" for name, count in responses.largest)
        lines.append(("ETS tables", f"{responses.tables:,}" + (f": {largest}" if largest else "")))
    if responses.ports_max:
        lines.append(("ports", f"{responses.ports:,} of {responses.ports_max:,}"))
    lines += [
        ("atoms", f"{u.used:,} of {u.limit:,}") for u in responses.usage if u.resource == "atoms"
    ]
    if responses.tick_s:
        tolerance_s = responses.tick_s / responses.ticks
        bounds = f"{responses.tick_s - tolerance_s:.0f} to {responses.tick_s + tolerance_s:.0f} s"
        lines.append(("gives up the silent", f"after {bounds} (net_ticktime {responses.tick_s})"))
    if responses.release:
        lines.append(("Erlang/OTP", f"{responses.release} (erts {responses.version})"))
    lines += _cluster_wide_lines(responses)
    return tuple(lines)


def _cluster_wide_lines(state: NodeResponses) -> list[LabelAndValue]:
    """Return the display rows that describe cluster-wide data, such as global names and process
    groups.
    """
    lines: list[LabelAndValue] = []
    if state.names_total:
        lines.append(("global names", _format_process_counts(state.names or (), state.names_total)))
    if state.groups_total:
        lines.append(("pg groups", _format_process_counts(state.groups or (), state.groups_total)))
    if state.global_locks:
        waiters = counted(state.lock_waiters, "waiter")
        lines.append(("global locks", f"{len(state.global_locks):,} held; {waiters} here"))
    if state.broker:
        lines.append(("RabbitMQ", _format_broker(state.broker)))
    elif state.mnesia_nodes:
        node_list = format_name_list(list(state.mnesia_nodes))
        lines.append(("Mnesia", f"runs on {node_list}; {counted(state.mnesia_tables, 'table')}"))
    if "elixir" in state.applications:
        lines.append(("Elixir", state.applications["elixir"]))
    lines += library_detail_rows(state.libraries)
    libraries = sorted(LIBRARIES & {*state.applications})
    if libraries:
        description = format_name_list([f"{name} {state.applications[name]}" for name in libraries])
        unread = [name for name in libraries if name not in detected_library_names(state.libraries)]
        if len(unread) == len(libraries):
            description += " (state not inspected)"
        elif unread:
            description += f" (not inspected: {format_name_list(unread)})"
        lines.append(("also runs", description))
    if state.unread:
        lines.append(("not understood", format_name_list(sorted(state.unread))))
    return lines


def _format_broker(broker: Broker) -> str:
    parts = [broker.phase, counted(len(broker.members), "member")]
    parts += sorted({f"{alarm.resource} alarm" for alarm in broker.alarms})
    parts.append(f"partition handling: {broker.partition_handling}")
    return "; ".join(parts)


def _format_process_counts(sample: tuple[ProcessCount, ...], total: int) -> str:
    if not sample:
        return f"{total:,} (too many to list)"
    local_names = [
        f"{entry.name} {entry.here}/{entry.everywhere}" if entry.everywhere > 1 else entry.name
        for entry in sample
        if entry.here
    ]
    sample_note = "" if total == len(sample) else f" of the first {len(sample)}"
    return f"{total:,}, {len(local_names)}{sample_note} here" + (
        f": {format_name_list(local_names)}" if local_names else ""
    )
