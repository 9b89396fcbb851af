"""Reads the unique names whose processes run on one node, from Horde registries and from `global`.

Each node is asked only for its own processes. Its entries for other nodes can be stale, and a name
that runs twice is then simply a name that two nodes report.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from msgspec import Struct

from cluster.values.members import NodeId
from cluster.values.observer.observed import NOT_REPORTED, NamedProcess
from masterless.adapters.erlang.dist.terms import ATOM_MAX, Atom, Pid
from masterless.adapters.erlang.elixir.horde import HordeState
from masterless.adapters.erlang.elixir.remote import UNEXPECTED, RpcClient
from masterless.adapters.erlang.elixir.syntax import format_name, format_pid
from masterless.adapters.erlang.replies import as_pids
from masterless.adapters.erlang.rpc import calls
from masterless.adapters.erlang.rpc.calls import CallResult, RemoteCall

NAMES_MAX: Final = 20_000
"""Maximum size of a registry whose names are listed. A larger registry is only counted."""
GLOBAL: Final = ":global"


class RegistryNames(Struct, frozen=True):
    """The names in one registry, as one node sees them."""

    total: int = NOT_REPORTED
    """Number of names on all nodes."""
    local: tuple[NamedProcess, ...] = ()
    skipped: str = ""
    """The reason why the names were not listed. Empty if they were."""


async def read_registry_names(
    remote: RpcClient, node: NodeId, hordes: Iterable[HordeState]
) -> dict[str, RegistryNames]:
    """Return the process names that are registered in `global` and in each Horde registry, keyed by
    the registry's label.
    """
    hordes = list(hordes)
    table = calls.NAMES_TABLE
    queries = {
        GLOBAL: (
            calls.table_size_call(table),
            RemoteCall("ets", "select", (table, calls.LOCAL_GLOBAL_NAMES)),
        )
    } | {
        horde.label: (
            calls.horde_name_count_call(horde.name),
            RemoteCall("Elixir.Horde.Registry", "select", (horde.name, calls.LOCAL_HORDE_NAMES)),
        )
        for horde in hordes
        if horde.is_registry
    }
    totals = await remote.send_calls([count for count, _ in queries.values()])
    registries = {
        label: _parse_name_count(total) for label, total in zip(queries, totals, strict=True)
    }
    listed = [label for label, names in registries.items() if names.total and not names.skipped]
    responses = await remote.send_calls([queries[label][1] for label in listed])
    supervisors = await _read_supervisor_by_child(remote, hordes) if listed else {}
    for label, response in zip(listed, responses, strict=True):
        total = registries[label].total
        try:
            local = _parse_named_processes(response, label, node, supervisors)
            registries[label] = RegistryNames(total, tuple(sorted(local, key=lambda p: p.name)))
        except ValueError:
            registries[label] = RegistryNames(total, skipped=UNEXPECTED)
    return registries


def _parse_name_count(total: CallResult) -> RegistryNames:
    if not isinstance(total, int):
        return RegistryNames(skipped=UNEXPECTED)
    return RegistryNames(total, skipped=f"it has over {NAMES_MAX:,} names" * (total > NAMES_MAX))


async def _read_supervisor_by_child(remote: RpcClient, hordes: list[HordeState]) -> dict[Pid, str]:
    """Return a mapping from each local child process to the label of its Horde supervisor.

    The children are found by reading each supervisor's links, which doesn't block the supervisor.
    """
    supervisors: dict[Pid, str] = {}
    for horde in hordes:
        if horde.is_registry or not 0 <= horde.children <= NAMES_MAX:
            continue
        name = Atom(f"{horde.name}{calls.LOCAL_SUPERVISOR_SUFFIX}"[:ATOM_MAX])
        process = await remote.send_call(calls.whereis(name))
        if isinstance(process, Pid) and process.node == horde.process.node:
            links = await remote.call("erlang", "process_info", process, Atom("links"))
            if isinstance(links, tuple) and links:
                supervisors |= dict.fromkeys(as_pids(links[-1]), horde.label)
    return supervisors


def _parse_named_processes(
    response: CallResult, registry: str, node: NodeId, supervisors: Mapping[Pid, str]
) -> Iterator[NamedProcess]:
    """Parse a response of the form `[{Name, Pid | Node}, ...]`, and yield the entries that belong
    to `node`.

    Raises ValueError if the response is malformed.
    """
    if not isinstance(response, list):
        raise ValueError(UNEXPECTED)
    for entry in response:
        if not isinstance(entry, tuple):
            raise ValueError(UNEXPECTED)
        name, process = entry
        if isinstance(process, Pid) and process.node == node:
            supervisor = supervisors.get(process, "")
            yield NamedProcess(registry, format_name(name), node, format_pid(process), supervisor)
        elif process == node:
            yield NamedProcess(registry, format_name(name), node)
