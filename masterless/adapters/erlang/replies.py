"""Converts Erlang responses to Python values, and defines the inputs of the health checks.

A malformed response converts to an empty value, and the next poll requests it again.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from cluster.values.members import NodeId
from cluster.values.snapshot import ProcessRow
from masterless.adapters.erlang.dist.handshake import NODE
from masterless.adapters.erlang.dist.terms import Atom, ErlangRecord, Pid, Term
from masterless.adapters.erlang.elixir.syntax import format_pid
from masterless.adapters.erlang.rabbitmq.state import Broker
from masterless.adapters.erlang.readers.stopped_applications import NodeApplications
from masterless.adapters.erlang.rpc.calls import CallResult
from masterless.adapters.erlang.runtime_state import (
    DistributionSettings,
    GlobalLock,
    ResourceUse,
    TickSettings,
)

LISTED_MAX = 4
"""Maximum number of names on one line. The rest are counted."""
PREFIX = "Elixir."
LabelAndValue = tuple[str, str]


def strip_elixir_prefix(name: str) -> str:
    """Return a module or process name as Elixir displays it, without the `Elixir.` prefix."""
    return name.removeprefix(PREFIX)


def format_name_list(names: list[str] | tuple[str, ...]) -> str:
    """Format the first few names, followed by the number of remaining names."""
    remaining = len(names) - LISTED_MAX
    return ", ".join(names[:LISTED_MAX]) + (f" and {remaining} more" if remaining > 0 else "")


NUMBER_MAX = 2**63 - 1


def as_integer(response: CallResult, default: int = 0) -> int:
    """Return the response as a bounded integer, or `default` if it is not an integer."""
    return clamp_integer(response) if isinstance(response, int) else default


def as_atoms(response: CallResult) -> list[Atom]:
    return [item for item in as_list(response) if isinstance(item, Atom)]


def as_pids(response: CallResult) -> list[Pid]:
    return [item for item in as_list(response) if isinstance(item, Pid)]


def as_list(response: CallResult) -> list[Term]:
    return response if isinstance(response, list) else []


def unwrap_ok(response: CallResult) -> Term | None:
    """Return the value in `{ok, Value}`, or None for any other response."""
    if isinstance(response, tuple) and len(response) == 2 and response[0] == "ok":
        return response[1]
    return None


NODES_LISTED_MAX = 1_000
UNNAMED = "nonode@nohost"
"""The name of a node before distribution starts. The node can keep listing this name for a while.
"""


def node_names(response: CallResult) -> frozenset[NodeId]:
    """Return the valid node names in a list."""
    listed = as_atoms(response)[:NODES_LISTED_MAX]
    return frozenset(NodeId(str(name)) for name in listed if NODE.match(name) and name != UNNAMED)


def parse_ets_select_rows(response: CallResult) -> list[Term] | None:
    """Return the rows in a result of `ets:select/3`, or None if the call failed."""
    if isinstance(response, tuple) and len(response) == 2 and isinstance(response[0], list):
        return response[0]
    return [] if response == "$end_of_table" else None


def charlist_to_str(response: CallResult) -> str:
    """Convert an Erlang character list to a string, dropping control characters."""
    codes = [item for item in as_list(response) if isinstance(item, int) and 31 < item < 0x11_0000]
    return "".join(map(chr, codes))


def parse_bytes_by_category(response: CallResult) -> dict[str, int]:
    """Convert `[{Category, Bytes}, ...]` to a dictionary."""
    return {
        str(item[0]): clamp_integer(item[1])
        for item in as_list(response)
        if isinstance(item, tuple) and len(item) == 2 and isinstance(item[1], int)
    }


def clamp_integer(number: int) -> int:
    """Clamp an integer to 64 bits. Erlang integers can have any size, which would be unsafe to
    divide or store here.
    """
    return min(max(number, -NUMBER_MAX), NUMBER_MAX)


def parse_app_versions(response: CallResult) -> dict[str, str]:
    """Return the version of each application in `[{Application, Description, Version}, ...]`."""
    return {
        str(item[0]): charlist_to_str(item[2])
        for item in as_list(response)
        if isinstance(item, tuple) and len(item) == 3 and isinstance(item[0], Atom)
    }


def format_term(term: Term) -> str:
    """Format any term as a short display name."""
    if isinstance(term, Atom):
        return term[:24]
    if isinstance(term, bytes):
        return term.decode(errors="replace")[:24]
    if isinstance(term, ErlangRecord):
        return f"#{term.module}:{term.name}"[:24]
    if isinstance(term, tuple):
        return ":".join(format_term(item) for item in term[:3])[:24]
    if isinstance(term, list):
        return charlist_to_str(term)[:24] or "[]"
    if isinstance(term, int):
        return str(term) if abs(term) <= NUMBER_MAX else "…"
    return str(term) if isinstance(term, float) else "…"


# --- inputs of the health checks ----------------------------------------------------------------------


class MnesiaTable(NamedTuple):
    """The replica locations of one Mnesia table."""

    copies: frozenset[NodeId]
    memory: frozenset[NodeId] = frozenset()
    """The nodes that keep their replica only in memory."""
    majority: bool = False
    """Whether a write requires more than half of the replicas to be reachable."""


class MnesiaLock(NamedTuple):
    """A Mnesia lock that blocks other transactions."""

    table: str
    holder: str
    """The pid of the transaction that holds the lock, as it appears on its own node."""
    node: NodeId
    number: int
    """The ID of the transaction that holds the lock."""
    waiting: int


class BeamNodeState(NamedTuple):
    """The latest state of one Erlang node, as input for the health checks."""

    connected: frozenset[NodeId]
    connects_all: bool = True
    """Whether the node connects automatically to every node that it learns about (`connect_all`).
    """
    mnesia_nodes: frozenset[NodeId] = frozenset()
    """The nodes that run Mnesia according to this node. Empty if Mnesia is not running on this
    node.
    """
    schema: frozenset[NodeId] = frozenset()
    """The nodes in Mnesia's schema."""
    hidden: frozenset[NodeId] = frozenset()
    """Connected hidden nodes, such as shells and tools."""
    processes: tuple[ProcessRow, ...] = ()
    """The node's busiest processes."""
    waits: Mapping[str, frozenset[str]] = {}
    """The servers that each stuck process is waiting for (see `ProcessReader.waits`)."""
    detection_s: int = 75
    """Maximum number of seconds before the node disconnects a silent peer. By default, this is 1.25
    times `net_ticktime`.
    """
    disconnected: frozenset[NodeId] = frozenset()
    """Recently connected peers about which nothing else is known. They are shells or former
    members.
    """
    expected_peers: frozenset[NodeId] = frozenset()
    """The nodes that should be connected to this node, if it is isolated."""
    refused: frozenset[str] = frozenset()
    """Mnesia tables that this node can neither read nor write."""
    reads: Mapping[str, NodeId] = {}
    """Mnesia tables that this node reads remotely, each mapped to the node that serves it."""
    tables: Mapping[str, MnesiaTable] = {}
    """The replica locations of each Mnesia table. Empty if they were not read."""
    lock: MnesiaLock | None = None
    applications: NodeApplications = NodeApplications()
    started_at: int = 0
    """Start time by the node's own clock, in microseconds since the Unix epoch, or 0 if it is
    unknown.
    """
    named: bool = False
    """Whether the node is specified in the address, and is therefore expected to be running."""
    usage: tuple[ResourceUse, ...] = ()
    global_locks: tuple[GlobalLock, ...] = ()
    lock_waiters: int = 0
    """Number of local processes that are waiting for a `global` lock."""
    distribution: DistributionSettings = DistributionSettings()
    broker: Broker | None = None
    """The node's RabbitMQ broker, if it has one."""
    has_global_names: bool = False
    is_expected: bool = False
    """Whether the node is a member whose absence would be a problem, unlike a shell."""
    ticks: TickSettings | None = None
    prevents_overlaps: bool | None = None
    """The value of `prevent_overlapping_partitions`, or None if the node has no such setting."""
    connection_ids: Mapping[NodeId, int] = {}
    """The ID of the connection to each visible peer. A reconnection changes the ID."""
    loss_times: Mapping[tuple[NodeId, NodeId], int] = {}
    """The time of the latest lost connection for each (reporter, peer), as far as `global` knows."""


class UnreachableNodes(NamedTuple):
    """The nodes that the inspector currently can't read, grouped by cause."""

    other_cookie: frozenset[NodeId] = frozenset()
    """Nodes that the responding nodes know, but that use a different cookie."""
    hung: frozenset[NodeId] = frozenset()
    """Nodes that accept connections but don't respond."""
    lost: Mapping[NodeId, str] = {}
    """Nodes that responded earlier and are now unreachable, each with its error message."""
    full: frozenset[NodeId] = frozenset()
    """Running nodes that close new connections immediately."""
    never_reached: frozenset[NodeId] = frozenset()
    """Nodes that have never been reachable from this host."""
    down_members: frozenset[NodeId] = frozenset()
    """Known members that are down."""
    absent: Mapping[NodeId, str] = {}
    """Specified nodes that no peer is connected to, each with its error message. The message is
    empty if the node is not running.
    """
    short_causes: Mapping[NodeId, str] = {}
    """Short forms of the messages in `lost` and `absent`, where there are any."""
    exited: frozenset[NodeId] = frozenset()
    """Nodes whose host responds, but doesn't run them."""


NodeStates = Mapping[NodeId, BeamNodeState]


def parse_mnesia_tables(response: CallResult) -> dict[str, MnesiaTable]:
    """Parse Mnesia's `[{Table, Key, Value}, ...]`, omitting the schema table and tables with local
    content.
    """
    properties: dict[str, dict[str, Term]] = {}
    for item in as_list(response):
        if isinstance(item, tuple) and len(item) == 3 and isinstance(item[0], Atom):
            properties.setdefault(str(item[0]), {})[str(item[1])] = item[2]
    return {
        table: MnesiaTable(
            frozenset(map(NodeId, as_atoms(keys.get("all_nodes", [])))),
            frozenset(map(NodeId, as_atoms(keys.get("ram_copies", [])))),
            "majority" in keys,
        )
        for table, keys in properties.items()
        if table != "schema" and "local_content" not in keys
    }


def parse_blocking_lock(response: object) -> MnesiaLock | None:
    """Return the first Mnesia lock that blocks other transactions, or None.

    `response` is the result of the `LOCKS` program. A lock is skipped if its holder is waiting for
    another lock.
    """
    match response:
        case ("value", (int(waiting), list(tables), list(waiters), list(holders)), _):
            for table, holder in zip(tables, holders, strict=False):
                match holder:
                    case ("tid", int(number), Pid() as process) if holder not in waiters:
                        name = format_pid(process)
                        node = NodeId(str(process.node))
                        return MnesiaLock(
                            format_term(table), name, node, number, as_integer(waiting)
                        )
                    case _:
                        pass
        case _:
            pass
    return None
