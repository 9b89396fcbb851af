"""The names and modules of the processes in the traffic.

Names come from the messages of `:global`, from the dashboard's polls, and from read-only lookups over
the polls' connections. A process keeps its last name, because its exit is seen after it has ended.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict, defaultdict
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Final

from msgspec import Struct

from cluster.config import SECOND
from cluster.values.members import NodeId
from cluster.values.observer.process_messages import ProcessRef
from masterless.adapters.erlang.dist.handshake import ErlangError
from masterless.adapters.erlang.dist.terms import Atom, Pid, Term
from masterless.adapters.erlang.elixir.monitor import MonitoredNode
from masterless.adapters.erlang.elixir.names import GLOBAL, RegistryNames
from masterless.adapters.erlang.elixir.remote import RpcClient
from masterless.adapters.erlang.elixir.syntax import NAME_MAX, format_name, format_pid
from masterless.adapters.erlang.rpc.calls import CallResult, RemoteCall, initial_call_query
from masterless.adapters.erlang.tap.signals import Process, Signal, list_items, tuple_items
from masterless.adapters.erlang.tap.text import printable

PROCESSES_MAX: Final = 50_000
LOOKUPS_MAX: Final = 24
"""Maximum number of processes that are looked up for one batch of messages."""
LOOKUP_TIMEOUT_S: Final = 0.25
REFRESH_US: Final = 10 * SECOND
"""Time after which a process without a name is looked up again."""
NAME_SERVER: Final = "global_name_server"
HORDE_CRDT_SUFFIX: Final = ".Crdt"
_GENERIC_MODULES: Final = ("proc_lib", "erlang", "erpc", "erts_internal")
"""Modules in which any process can start, and which therefore don't describe it."""


class Identity(Struct, gc=False):
    local_name: str = ""
    module: str = ""
    cluster_name: str = ""
    registry: str = ""
    looked_up_at: int = 0


class ProcessDirectory:
    def __init__(self) -> None:
        self._processes: OrderedDict[tuple[str, int, str], Identity] = OrderedDict()
        self._polled: dict[NodeId, dict[str, RegistryNames]] = {}

    def identify(self, process: Process) -> Identity:
        if isinstance(process, Pid):
            return self._entry(process.node, process.creation, format_pid(process))
        return Identity(local_name="" if process is None else _spell(process))

    def refer_to(self, process: Process, node: NodeId) -> ProcessRef:
        identity = self.identify(process)
        pid = format_pid(process) if isinstance(process, Pid) else ""
        name = identity.cluster_name or identity.local_name or identity.module
        return ProcessRef(node, pid, name, identity.registry)

    def learn_from_message(self, signal: Signal) -> None:
        """Note what the libraries' protocols reveal. They start before a node can be polled."""
        request = tuple_items(signal.content)
        if signal.receiver == NAME_SERVER:
            self._learn_global_names(signal, request)
        elif request[:2] == ("discover", signal.sender) and isinstance(signal.receiver, Atom):
            scope = self.identify(signal.sender)
            scope.module = scope.module or ":pg"
        elif request[1:] == ("features_request",) and signal.receiver == "rex":
            self.identify(signal.sender).module = ":rpc"
        elif request[:1] == ("diff",) and _is_horde_crdt(signal.receiver):
            replica = self.identify(signal.sender)
            replica.module = replica.module or "Horde"

    def _learn_global_names(self, signal: Signal, request: tuple[Term, ...]) -> None:
        entries: list[Term] = []
        if request[:1] == ("register",):
            entries = [request[1:]]
        elif request[:1] == ("exchange",) and len(request) > 2:
            entries = list_items(request[2])
            self.identify(signal.sender).local_name = _spell(Atom(NAME_SERVER))
        for entry in map(tuple_items, entries):
            if len(entry) > 1 and isinstance(process := entry[1], Pid):
                identity = self.identify(process)
                identity.registry, identity.cluster_name = GLOBAL, _spell(entry[0])

    def learn_from_polls(self, nodes: Mapping[NodeId, MonitoredNode]) -> None:
        for name, node in nodes.items():
            registries = node.reader.names
            if registries is self._polled.get(name) or node.connection != node.member.connection:
                continue
            self._polled[name] = registries
            for names in registries.values():
                for process in names.local:
                    identity = self._entry(name, node.member.creation, process.process)
                    identity.registry = printable(process.registry)
                    identity.cluster_name = printable(process.name)

    async def look_up(
        self, processes: Iterable[Process], nodes: Mapping[NodeId, MonitoredNode], now: int
    ) -> None:
        """Ask the nodes about the first of these processes that have no name yet."""
        unnamed: list[Pid] = []
        for process in dict.fromkeys(processes):
            if isinstance(process, Pid) and process.node in nodes:
                identity = self.identify(process)
                has_name = identity.cluster_name or identity.local_name
                if not has_name and now > identity.looked_up_at + REFRESH_US:
                    unnamed.append(process)
        by_node: dict[NodeId, list[Pid]] = defaultdict(list)
        for process in unnamed[:LOOKUPS_MAX]:
            by_node[NodeId(process.node)].append(process)
        await asyncio.gather(*(self._ask(nodes[name], pids, now) for name, pids in by_node.items()))

    async def _ask(self, node: MonitoredNode, processes: list[Pid], now: int) -> None:
        remote = RpcClient(node.member.call)
        with suppress(ErlangError, TimeoutError):
            async with asyncio.timeout(LOOKUP_TIMEOUT_S):
                # Many callers have already ended, and cost only this request.
                names = await remote.send_calls([_info(p, "registered_name") for p in processes])
                for process, name in zip(processes, names, strict=True):
                    if name != "undefined":
                        await self._read_identity(node, process, name)
                    self.identify(process).looked_up_at = now

    async def _read_identity(self, node: MonitoredNode, process: Pid, name: CallResult) -> None:
        registries = [horde for horde in node.reader.horde_states if horde.is_registry]
        requests = [initial_call_query(process), _info(process, "initial_call")]
        requests += [
            RemoteCall("Elixir.Horde.Registry", "keys", (r.name, process)) for r in registries
        ]
        started_in, spawned_in, *keys = await node.member.call(requests)
        identity = self.identify(process)
        if isinstance(local_name := _info_value(name), Atom):
            identity.local_name = _spell(local_name)
        module = _module_of(started_in) or _module_of(_info_value(spawned_in))
        identity.module = module or identity.module
        for registry, names in zip(registries, keys, strict=True):
            if isinstance(names, list) and names:
                identity.registry, identity.cluster_name = (
                    printable(registry.label),
                    _spell(names[0]),
                )

    def _entry(self, node: str, creation: int, pid: str) -> Identity:
        """Return a process's entry. A restarted node repeats its pids with a new creation."""
        key = (node, creation, pid)
        if key not in self._processes:
            self._processes[key] = Identity()
            if len(self._processes) > PROCESSES_MAX:
                self._processes.popitem(last=False)
        self._processes.move_to_end(key)
        return self._processes[key]


def _is_horde_crdt(process: Process) -> bool:
    return isinstance(process, Atom) and process.endswith(HORDE_CRDT_SUFFIX)


def _spell(name: Term) -> str:
    return printable(format_name(name), NAME_MAX)


def _info(process: Pid, item: str) -> RemoteCall:
    return RemoteCall("erlang", "process_info", (process, Atom(item)))


def _info_value(response: CallResult) -> CallResult:
    return response[1] if isinstance(response, tuple) and len(response) == 2 else []


def _module_of(function: CallResult) -> str:
    if not isinstance(function, tuple) or len(function) != 3 or function[0] in _GENERIC_MODULES:
        return ""
    return _spell(function[1] if function[0] == "supervisor" else function[0])
