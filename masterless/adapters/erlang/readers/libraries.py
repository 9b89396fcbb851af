"""Reads Phoenix.Tracker, Swarm and libcluster on an Erlang node, and formats the libraries' lines in
the node's details. The package `elixir` reads Horde, which needs a higher polling rate.

A process receives a library's request only after its initial call shows that the library started
it, because an unrelated server would crash on an unknown request. A server that doesn't respond is
retried with exponential backoff, because every pending call also uses resources on the node.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterator
from typing import Final

from msgspec import Struct

from cluster.util.grammar import counted
from masterless.adapters.erlang.dist.handshake import ErlangError
from masterless.adapters.erlang.dist.terms import Atom, Pid, Term
from masterless.adapters.erlang.replies import LabelAndValue, format_name_list, strip_elixir_prefix
from masterless.adapters.erlang.rpc import calls as remote_calls
from masterless.adapters.erlang.rpc.calls import CallResult, RemoteCall

UNKNOWN = -1
STRATEGIES = "Cluster.Strategy."


class RegisteredNames(Struct, frozen=True):
    """The names in a cluster-wide process registry, as one node sees them."""

    count: int = UNKNOWN
    here: int = UNKNOWN
    """Number of names whose process runs on this node. `UNKNOWN` if there are too many names to
    list.
    """
    first: tuple[str, ...] = ()
    """The first few names whose process runs on this node."""


class HordeSummary(Struct, frozen=True):
    """The state of one Horde registry or supervisor."""

    name: str
    members: tuple[str, ...] | None = None
    """The member nodes that this node knows. None if they couldn't be read."""
    names: RegisteredNames | None = None
    """The registered names. None for a supervisor."""
    children: int = UNKNOWN
    """Number of a supervisor's children that run on this node."""
    answers: bool = True
    """Whether the Horde process responded."""


class PresenceTracker(Struct, frozen=True):
    """The number of presences in one Phoenix tracker. The total includes all nodes, even those that
    disconnected recently.
    """

    name: str
    presences: int
    here: int
    shards: int


class LibclusterTopology(Struct, frozen=True):
    """A libcluster topology and its node discovery strategy. Its configuration is not read."""

    name: str
    strategy: str


class LibraryState(Struct, frozen=True):
    """The state of the cluster libraries on one node. A field is empty if the library isn't running
    or its processes weren't found.
    """

    hordes: tuple[HordeSummary, ...] = ()
    swarm: RegisteredNames | None = None
    trackers: tuple[PresenceTracker, ...] = ()
    topologies: tuple[LibclusterTopology, ...] = ()
    rings: tuple[str, ...] = ()
    """The names of the libring rings."""
    pubsubs: tuple[str, ...] = ()
    """The names of the Phoenix.PubSub instances."""


def library_detail_rows(libraries: LibraryState) -> Iterator[LabelAndValue]:
    """Yield a (label, value) line for each library instance."""
    for horde in libraries.hordes:
        yield f"Horde {strip_elixir_prefix(horde.name)}", _format_horde(horde)
    if libraries.swarm is not None:
        yield "Swarm", _format_names(libraries.swarm)
    for tracker in libraries.trackers:
        description = "presences unreadable"
        if tracker.presences != UNKNOWN:
            here = f", {tracker.here} here" if tracker.here != UNKNOWN else ""
            description = f"{counted(tracker.presences, 'presence')}{here}; "
            description += counted(tracker.shards, "shard")
        yield f"Phoenix {strip_elixir_prefix(tracker.name)}", description
    if libraries.topologies:
        topologies = [f"{each.name} using {each.strategy}" for each in libraries.topologies]
        yield "libcluster", format_name_list(topologies)


def detected_library_names(libraries: LibraryState) -> set[str]:
    """Return the names of the library applications whose state was read."""
    states = {
        "horde": libraries.hordes,
        "swarm": libraries.swarm,
        "phoenix_pubsub": libraries.trackers or libraries.pubsubs,
        "libring": libraries.rings,
        "libcluster": libraries.topologies,
    }
    return {application for application, state in states.items() if state}


def _format_horde(horde: HordeSummary) -> str:
    if not horde.answers:
        return "not responding"
    members = "members unreadable"
    if horde.members is not None:
        members = counted(len(horde.members), "member")
        members += (
            f" ({format_name_list(_shorten_node_names(horde.members))})" if horde.members else ""
        )
    if horde.names is not None:
        return f"{members}; {_format_names(horde.names)}"
    if horde.children == UNKNOWN:
        return f"{members}; children unreadable"
    return f"{members}; {counted(horde.children, 'child', 'children')} here"


def _format_names(names: RegisteredNames) -> str:
    if names.count == UNKNOWN:
        return "names unreadable"
    description = counted(names.count, "name")
    if names.here == UNKNOWN:
        return description
    return f"{description}, {names.here} here" + (
        f": {format_name_list(names.first)}" if names.first else ""
    )


def _shorten_node_names(nodes: tuple[str, ...]) -> list[str]:
    """Return the node names without their hosts, unless that would make them ambiguous."""
    short = [node.partition("@")[0] for node in nodes]
    return short if len({*short}) == len(nodes) else list(nodes)


def short_strategy_name(module: str) -> str:
    """Return a strategy's module name without libcluster's common prefix."""
    return strip_elixir_prefix(module).removeprefix(STRATEGIES)


SERVERS_MAX: Final = 8
"""Maximum number of libcluster supervisors that are read."""
CANDIDATES_MAX: Final = 64
"""Maximum number of registered processes whose initial call is checked."""
SHARDS_MAX: Final = 64
"""Maximum number of shards of a tracker whose presences are counted."""
NAMES_MAX: Final = 256
"""Maximum size of a registry whose names are listed. Larger registries are only counted."""
MEMBERS_MAX: Final = 1_000
ASKED_MAX: Final = 8
BACKOFF_INITIAL_S: Final = 60.0
"""Initial backoff for an unresponsive server, in seconds. It doubles after each further timeout."""
REGISTRY: Final = (Atom("Elixir.Horde.RegistryImpl"), Atom("init"), 1)
SUPERVISOR: Final = (Atom("Elixir.Horde.DynamicSupervisorImpl"), Atom("init"), 1)
TRACKER: Final = (Atom("supervisor"), Atom("Elixir.Phoenix.Tracker"), 1)
CLUSTER: Final = (Atom("supervisor"), Atom("Elixir.Cluster.Supervisor"), 1)
SWARM_TABLE: Final = Atom("swarm_registry")
CallSender = Callable[[list[RemoteCall]], Awaitable[list[CallResult]]]
TermFormatter = Callable[[Term], str]
"""A function that formats any term as a display name."""


class BackoffServerCaller:
    """Calls server processes on a node, and backs off from those that don't respond."""

    def __init__(self, send_calls: CallSender, clock: Callable[[], float]) -> None:
        self._call = send_calls
        self._clock = clock
        self._backoff: dict[RemoteCall, tuple[float, float]] = {}
        """For each failed call, the earliest retry time and the current backoff, in seconds."""

    async def call(self, request: RemoteCall) -> CallResult | None:
        """Call a server process, and return its response. Return None if the call fails, or is
        skipped because it failed recently.
        """
        now = self._clock()
        retry_at, previous_backoff_s = self._backoff.get(request, (now, 0.0))
        if now < retry_at:
            return None
        try:
            response = (await self._call([request]))[0]
        except ErlangError:  # If the whole node is unresponsive, the next poll detects that.
            backoff_s = 2 * previous_backoff_s or BACKOFF_INITIAL_S
            self._backoff[request] = (self._clock() + backoff_s, backoff_s)
            return None
        self._backoff.pop(request, None)
        return response


class LibraryReader:
    """Reads the cluster libraries of one node for the lifetime of one connection."""

    def __init__(
        self,
        node: str,
        send_calls: CallSender,
        clock: Callable[[], float],
        format_name: TermFormatter,
    ) -> None:
        self._node = node
        self._call = send_calls
        self._format_name = format_name
        self._servers = BackoffServerCaller(send_calls, clock)

    async def read(
        self, registered: Collection[Atom], applications: Collection[str]
    ) -> LibraryState:
        """Return the state of the node's cluster libraries. Raises ErlangError if the node doesn't
        respond.
        """
        candidates = _likely_library_processes(registered, applications)
        processes = await read_initial_calls(self._call, self._node, candidates)
        names = {str(name) for name in registered}
        trackers = [name for name, _, initial_call in processes if initial_call == TRACKER]
        clusters = [name for name, _, initial_call in processes if initial_call == CLUSTER]
        # The calls run concurrently, so several slow servers cost only one timeout.
        topologies = await asyncio.gather(*map(self._read_topologies, clusters[:SERVERS_MAX]))
        return LibraryState(
            (),
            await self._read_swarm() if "swarm" in applications else None,
            tuple([await self._read_tracker(name, names) for name in trackers]),
            tuple(topology for group in topologies for topology in group),
        )

    # --- individual libraries --------------------------------------------------------------------

    async def _read_swarm(self) -> RegisteredNames:
        """Count the names in Swarm's registry. If the registry is small, also list the names
        whose processes run on this node.
        """
        (count,) = await self._call([remote_calls.table_size_call(SWARM_TABLE)])
        if not isinstance(count, int):
            return RegisteredNames()
        if count > NAMES_MAX:
            return RegisteredNames(count)
        (entries,) = await self._call([remote_calls.SWARM_NAMES])
        if not isinstance(entries, list):
            return RegisteredNames(count)
        local_names: list[str] = []
        for entry in entries:
            match entry:
                case (name, Pid(node=node) | Atom(node)):  # pyrefly: ignore[bad-match, unreachable-match-case]
                    if node == self._node:
                        local_names.append(self._format_name(name))
                case _:
                    return RegisteredNames(count)
        return RegisteredNames(
            len(entries), len(local_names), tuple(sorted(local_names)[:ASKED_MAX])
        )

    async def _read_tracker(self, name: Atom, registered: Collection[str]) -> PresenceTracker:
        """Count a tracker's presences. Each shard stores them in an ETS table with the shard's
        name.

        The presences of a failed node count until Phoenix discards them, by default after 20
        minutes.
        """
        shards = count_shards(name, registered)
        if shards > SHARDS_MAX:
            return PresenceTracker(str(name), UNKNOWN, UNKNOWN, shards)
        tables = [Atom(f"{name}_shard{n}") for n in range(shards)]
        totals = await self._call([remote_calls.table_size_call(table) for table in tables])
        local_counts = await self._call([*map(remote_calls.presence_count_call, tables)])
        return PresenceTracker(str(name), _sum_counts(totals), _sum_counts(local_counts), shards)

    async def _read_topologies(self, name: Atom) -> list[LibclusterTopology]:
        """Return the running topologies, which are the children of a libcluster supervisor."""
        children = await self._servers.call(remote_calls.which_children_call(name))
        topologies: list[LibclusterTopology] = []
        for child in children[:ASKED_MAX] if isinstance(children, list) else []:
            match child:
                case (topology, _, Atom("worker"), [Atom() as module]):  # pyrefly: ignore[bad-match]
                    topologies.append(
                        LibclusterTopology(self._format_name(topology), short_strategy_name(module))
                    )
                case _:
                    pass
        return sorted(topologies, key=lambda child: child.name)


async def read_initial_calls(
    send_calls: CallSender, node: str, names: list[Atom]
) -> list[tuple[Atom, Pid, CallResult]]:
    """Return the name, the pid and the initial call of each named process that runs on `node`."""
    pids = await send_calls([remote_calls.whereis(name) for name in names])
    named = zip(names, pids, strict=True)
    local = {name: pid for name, pid in named if isinstance(pid, Pid) and pid.node == node}
    initial_calls = await send_calls(
        [remote_calls.initial_call_query(pid) for pid in local.values()]
    )
    return list(zip(local, local.values(), initial_calls, strict=True))


def count_shards(tracker: str, registered: Collection[str]) -> int:
    """Return the number of shards of a Phoenix tracker, which are numbered from 0."""
    return next(n for n in range(len(registered) + 1) if f"{tracker}_shard{n}" not in registered)


def _likely_library_processes(
    registered: Collection[Atom], applications: Collection[str]
) -> list[Atom]:
    """Return the registered names that might belong to a library, based on each library's naming
    conventions.
    """
    known = {str(name) for name in registered}
    trackers = [n for n in known if "phoenix_pubsub" in applications and f"{n}_shard0" in known]
    clusters = [n for n in known if "libcluster" in applications and "cluster" in n.lower()]
    groups = [sorted(group)[: CANDIDATES_MAX // 2] for group in (trackers, clusters)]
    return [Atom(name) for name in dict.fromkeys(name for group in groups for name in group)]


def _sum_counts(responses: list[CallResult]) -> int:
    """Return the sum of the responses, or `UNKNOWN` if any of them is not an integer."""
    numbers = [response for response in responses if isinstance(response, int)]
    return sum(numbers) if len(numbers) == len(responses) else UNKNOWN
