"""Finds applications that were started on a node and do not run any more, and whether it keeps a Mnesia schema.

OTP forgets that an application was started only when somebody stops it. So one whose supervisor gave up, and that ran
as `temporary`, still stands among the started ones and not among those that run: one look is enough.

Of one that was stopped by order (`application:stop/1`) only a trace is left, and only where code is loaded when it is
first called: the module that OTP begins an application with is then loaded, and that of a library is not. Releases load
all code when they start, and Mix loads what it compiles; there only who saw the application run knows.

Mnesia is not asked while it does not run: its `running_db_nodes` then asks all nodes of the schema, and who calls
`mnesia` where nobody did loads it. Its schema is a file, whose place the node's settings tell.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

from msgspec import Struct

from tui.engines.erlang import calls as asking
from tui.engines.erlang.calls import CallAnswer, RemoteCall
from tui.engines.erlang.dist.terms import Atom, Pid, Term

Ask = Callable[[list[RemoteCall]], Awaitable[list[CallAnswer]]]
TOOLS: Final = frozenset(
    {
        *("common_test", "debugger", "dialyzer", "edoc", "et", "eunit", "ex_unit", "hex", "iex"),
        *("mix", "observer", "observer_cli", "recon", "reltool", "runtime_tools", "tools", "wx"),
    }
)
"""Applications that people start and stop while they look for something."""
SOUGHT_MAX: Final = 32
"""Applications that are loaded and do not run, and are looked into."""
RAN_MAX: Final = 200
"""Applications that are remembered to have run on a node."""
MNESIA: Final = "mnesia"


class NodeApplications(Struct, frozen=True):
    """The applications of one node that have processes, by what became of them."""

    runs: frozenset[str] = frozenset()
    elsewhere: frozenset[str] = frozenset()
    """Distributed ones (`kernel`'s `distributed`): one node of several runs them."""
    gave_up: frozenset[str] = frozenset()
    """They ended by themselves, and nobody starts them again."""
    stopped: tuple[str, ...] = ()
    """We saw them run, and they were stopped or not started again; first those that started last."""
    starting: frozenset[str] = frozenset()
    """Begun, and not ready."""
    left_code: frozenset[str] = frozenset()
    """Their first module is loaded: they were stopped, or are used as libraries."""
    schema_kept: bool = False
    """Mnesia does not run, and its schema is on the node's disk."""


class StoppedReader:
    """Reads the applications of one node, and remembers what ran there, also before it was started again."""

    def __init__(self, node: str, ask: Ask) -> None:
        self._node = node
        self._ask = ask
        self._ran: tuple[str, ...] = ()

    async def read(self) -> NodeApplications | None:
        """None: the node does not say; it is on its way up or down."""
        info, mode, distributed, permitted = await self._ask(
            [asking.STARTED, asking.CODE_MODE, asking.DISTRIBUTED, asking.PERMISSIONS]
        )
        told = {str(key): value for key, value in pairs(info)}
        if not {"loaded", "started", "running"} <= {*told}:
            return None
        running = dict(pairs(told["running"]))
        runs = [str(name) for name, process in running.items() if isinstance(process, Pid)]
        elsewhere = _names(_setting(distributed)) | {
            str(name) for name, where in running.items() if isinstance(where, tuple)
        }
        # Who is about to start, or may not.
        starting = _names(told.get("starting", []))
        waiting = starting | _names(told.get("start_p_false", []))
        waiting |= {str(name) for name, may in pairs(_setting(permitted)) if may == "false"}
        here = {*map(str, running)} | waiting
        started = {str(name): how for name, how in pairs(told["started"])}
        gave_up = {name for name, how in started.items() if how == "temporary"} - here
        idle = _names(told["loaded"]) - here - {*started} - TOOLS
        # While one starts, others wait for their turn.
        ran = () if starting else self._ran
        stopped = tuple(name for name in ran if name not in here and name not in started)
        left_code = set[str]()
        if mode == "interactive" and "mix" not in here:
            left_code = await self._began(sorted(idle.difference(stopped))[:SOUGHT_MAX])
        self._ran = tuple(name for name in dict.fromkeys([*runs, *self._ran]) if name not in TOOLS)[
            :RAN_MAX
        ]
        kept = MNESIA not in here and await self._schema_kept()
        return NodeApplications(
            runs=frozenset(runs),
            elsewhere=elsewhere,
            gave_up=frozenset(gave_up),
            stopped=stopped,
            starting=starting,
            left_code=frozenset(left_code),
            schema_kept=kept,
        )

    async def _began(self, names: list[str]) -> set[str]:
        """The applications whose first module is loaded."""
        modules = await self._ask([asking.callback_module_of(Atom(name)) for name in names])
        known = {
            name: found[0]
            for name, answer in zip(names, modules, strict=True)
            if isinstance(found := _setting(answer), tuple) and found and isinstance(found[0], Atom)
        }
        loaded = await self._ask([asking.is_loaded(module) for module in known.values()])
        return {name for name, answer in zip(known, loaded, strict=True) if answer == "true"}

    async def _schema_kept(self) -> bool:
        """Whether Mnesia's schema is on the disk, where it would be looked for."""
        setting, flags = await self._ask([asking.MNESIA_DIRECTORY, asking.MNESIA_FLAGS])
        place = _text(_setting(setting)) or _flag(_setting(flags), "dir")
        (found,) = await self._ask([asking.schema_file(place or f"Mnesia.{self._node}")])
        return found == "true"


def pairs(answer: CallAnswer) -> list[tuple[Atom, Term]]:
    """The first two parts of each tuple of a list that begins with a name."""
    return [
        (each[0], each[1])
        for each in (answer if isinstance(answer, list) else [])
        if isinstance(each, tuple) and len(each) > 1 and isinstance(each[0], Atom)
    ]


def _names(answer: CallAnswer) -> frozenset[str]:
    return frozenset(str(name) for name, _ in pairs(answer))


def _setting(answer: CallAnswer) -> Term:
    """The value in {ok, Value}; an empty list: it is not set."""
    return answer[1] if isinstance(answer, tuple) and len(answer) == 2 else []


def _text(value: Term) -> str:
    if isinstance(value, Atom):
        return str(value)
    signs = value if isinstance(value, list) else []
    return "".join(chr(each) for each in signs if isinstance(each, int) and 31 < each < 0x11_0000)


def _flag(groups: Term, name: str) -> str:
    """The value of `-mnesia NAME VALUE`, which is written as an Erlang term."""
    for group in groups if isinstance(groups, list) else []:
        words = [_text(word) for word in group] if isinstance(group, list) else []
        if name in words[:-1]:
            return words[words.index(name) + 1].strip("\"'")
    return ""
