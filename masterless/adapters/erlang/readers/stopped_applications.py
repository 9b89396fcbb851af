"""Finds applications that have stopped on a node, and checks whether the node has a Mnesia schema
on disk.

OTP removes an application from its list of started applications only after an explicit stop. A
`temporary` application whose supervisor gave up is therefore listed as started but not as running,
and one poll detects it.

An application that was stopped with `application:stop/1` leaves a trace only if the node loads code
on demand. In that case its callback module is loaded, while that of an application that never
started is not. Releases load all code at boot and Mix loads what it compiles, so on those nodes a
stop is detected only if an earlier poll saw the application running.

Mnesia is not queried while it is stopped, because `running_db_nodes` would contact every node in
the schema, and any call would load the `mnesia` module. The schema file is located from the node's
configuration instead.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

from msgspec import Struct

from masterless.adapters.erlang.dist.terms import Atom, Pid, Term
from masterless.adapters.erlang.rpc import calls as remote_calls
from masterless.adapters.erlang.rpc.calls import CallResult, RemoteCall

CallSender = Callable[[list[RemoteCall]], Awaitable[list[CallResult]]]
TOOLS: Final = frozenset(
    {
        *("common_test", "debugger", "dialyzer", "edoc", "et", "eunit", "ex_unit", "hex", "iex"),
        *("mix", "observer", "observer_cli", "recon", "reltool", "runtime_tools", "tools", "wx"),
    }
)
"""Development tools that users start and stop while debugging. Stopping one is not reported."""
SOUGHT_MAX: Final = 32
"""Maximum number of loaded but idle applications whose callback module is checked."""
RAN_MAX: Final = 200
"""Maximum number of applications that are remembered as having run on a node."""
MNESIA: Final = "mnesia"


class NodeApplications(Struct, frozen=True):
    """The applications of one node that have processes, grouped by status."""

    runs: frozenset[str] = frozenset()
    elsewhere: frozenset[str] = frozenset()
    """Distributed applications (the `distributed` setting of `kernel`), which run on only one of
    several nodes.
    """
    crashed: frozenset[str] = frozenset()
    """Applications that terminated and that OTP will not restart."""
    stopped: tuple[str, ...] = ()
    """Applications that ran in an earlier poll and were stopped or not restarted, most recently
    started first.
    """
    starting: frozenset[str] = frozenset()
    """Applications that are still starting."""
    left_code: frozenset[str] = frozenset()
    """Idle applications whose callback module is loaded. They were stopped, or are used as
    libraries.
    """
    schema_kept: bool = False
    """Whether Mnesia is stopped and has a schema on the node's disk."""


class ApplicationStatusReader:
    """A reader for the status of one node's applications. It remembers which applications have run
    before, even after the node restarts.
    """

    def __init__(self, node: str, send_calls: CallSender) -> None:
        self._node = node
        self._call = send_calls
        self._seen_running: tuple[str, ...] = ()

    async def read(self) -> NodeApplications | None:
        """Return the status of the node's applications, or None if it is unavailable because the
        node is starting or stopping.
        """
        info, mode, distributed, permitted = await self._call(
            [
                remote_calls.STARTED,
                remote_calls.CODE_MODE,
                remote_calls.DISTRIBUTED,
                remote_calls.PERMISSIONS,
            ]
        )
        sections = {str(key): value for key, value in proplist_items(info)}
        if not {"loaded", "started", "running"} <= {*sections}:
            return None
        running = dict(proplist_items(sections["running"]))
        runs = [str(name) for name, process in running.items() if isinstance(process, Pid)]
        elsewhere = _parse_application_names(_unwrap_setting(distributed)) | {
            str(name) for name, location in running.items() if isinstance(location, tuple)
        }
        # Collect the applications that are about to start or lack permission to start.
        starting = _parse_application_names(sections.get("starting", []))
        waiting = starting | _parse_application_names(sections.get("start_p_false", []))
        waiting |= {
            str(name)
            for name, allowed in proplist_items(_unwrap_setting(permitted))
            if allowed == "false"
        }
        active = {*map(str, running)} | waiting
        started = {
            str(name): start_type for name, start_type in proplist_items(sections["started"])
        }
        crashed = {
            name for name, start_type in started.items() if start_type == "temporary"
        } - active
        idle = _parse_application_names(sections["loaded"]) - active - {*started} - TOOLS
        # Applications start one at a time, so the others may only be waiting for their turn.
        ran = () if starting else self._seen_running
        stopped = tuple(name for name in ran if name not in active and name not in started)
        left_code = set[str]()
        if mode == "interactive" and "mix" not in active:
            left_code = await self._apps_with_loaded_module(
                sorted(idle.difference(stopped))[:SOUGHT_MAX]
            )
        self._seen_running = tuple(
            name for name in dict.fromkeys([*runs, *self._seen_running]) if name not in TOOLS
        )[:RAN_MAX]
        has_schema = MNESIA not in active and await self._has_schema_file()
        return NodeApplications(
            runs=frozenset(runs),
            elsewhere=elsewhere,
            crashed=frozenset(crashed),
            stopped=stopped,
            starting=starting,
            left_code=frozenset(left_code),
            schema_kept=has_schema,
        )

    async def _apps_with_loaded_module(self, names: list[str]) -> set[str]:
        """Return the given applications whose callback module is loaded."""
        modules = await self._call(
            [remote_calls.callback_module_call(Atom(name)) for name in names]
        )
        callback_modules = {
            name: callback[0]
            for name, response in zip(names, modules, strict=True)
            if isinstance(callback := _unwrap_setting(response), tuple)
            and callback
            and isinstance(callback[0], Atom)
        }
        loaded = await self._call(
            [remote_calls.module_loaded_call(module) for module in callback_modules.values()]
        )
        return {
            name
            for name, response in zip(callback_modules, loaded, strict=True)
            if response == "true"
        }

    async def _has_schema_file(self) -> bool:
        """Return whether Mnesia's schema file exists in its configured or default directory."""
        setting, flags = await self._call(
            [remote_calls.MNESIA_DIRECTORY, remote_calls.MNESIA_FLAGS]
        )
        directory = _term_to_text(_unwrap_setting(setting)) or _mnesia_flag_value(
            _unwrap_setting(flags), "dir"
        )
        (exists,) = await self._call(
            [remote_calls.schema_file_check_call(directory or f"Mnesia.{self._node}")]
        )
        return exists == "true"


def proplist_items(response: CallResult) -> list[tuple[Atom, Term]]:
    """Return the first two elements of each tuple in a list, skipping tuples that don't start with
    an atom.
    """
    return [
        (item[0], item[1])
        for item in (response if isinstance(response, list) else [])
        if isinstance(item, tuple) and len(item) > 1 and isinstance(item[0], Atom)
    ]


def _parse_application_names(response: CallResult) -> frozenset[str]:
    return frozenset(str(name) for name, _ in proplist_items(response))


def _unwrap_setting(response: CallResult) -> Term:
    """Return the value in `{ok, Value}`, or an empty list if the setting is undefined."""
    return response[1] if isinstance(response, tuple) and len(response) == 2 else []


def _term_to_text(value: Term) -> str:
    if isinstance(value, Atom):
        return str(value)
    code_points = value if isinstance(value, list) else []
    return "".join(
        chr(item) for item in code_points if isinstance(item, int) and 31 < item < 0x11_0000
    )


def _mnesia_flag_value(flags: Term, name: str) -> str:
    """Return the value of the command-line flag `-mnesia NAME VALUE`, without its quotes."""
    for group in flags if isinstance(flags, list) else []:
        arguments = (
            [_term_to_text(argument) for argument in group] if isinstance(group, list) else []
        )
        if name in arguments[:-1]:
            return arguments[arguments.index(name) + 1].strip("\"'")
    return ""
