"""The supervision trees of a node's applications.

A supervisor is linked with its children, and the node itself tells links. So a tree is read from its top, a level at a
time: how many links there are, and who the first are (`erlang_programs.LINKED`). `supervisor:which_children` was
rejected: it copies all children, and whoever asks waits while the supervisor starts one.

To tell the links of 100,000 children stops their supervisor for 50 ms, so a supervisor with a large heap is asked how
many it has (`count_children`, 6 ms), and left alone for a while if it does not answer. Its first children are then
those that are found among some of the node's processes, by who began them.

OTP does not tell how often a process was restarted. Registered names are followed instead: whoever has another process
than the last time was restarted, once at least.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator, Mapping
from typing import Final, TypeAlias

from msgspec import Struct

from cluster.snapshot import RunningApplication, SupervisedProcess
from tui.engines.erlang.calls import CallAnswer, RemoteCall, count_children_of
from tui.engines.erlang.dist.terms import Atom, Pid, Term
from tui.engines.erlang.processes import (
    Run,
    began_with,
    details,
    function_text,
    plain_name,
    registered,
)
from tui.engines.erlang.programs import CHILDREN_MAX, LINKED, MASTERS, MET, SAMPLED

APPLICATIONS_MAX: Final = 100
DEPTH_MAX: Final = 12
PROCESSES_MAX: Final = 200
"""Told of one application: the upper levels first."""
ALL_MAX: Final = 500
"""Told of a node: applications that started last, which are the user's, first."""
SUPERVISORS: Final = ("supervisor", "supervisor_bridge")
"""Behaviours; Ranch has supervisors of its own kind, in modules whose names end with _sup."""
MASTER: Final = "application_master"
TREE_AT: Final = 1
"""The level of the tree's top: above it are two processes of OTP for each application."""
NAMES_MAX: Final = 2_000
"""Names whose processes are remembered."""
LARGE_HEAP: Final = 500_000
"""Words. A supervisor with 10,000 children has about so many; to tell their links takes 0.3 ms."""
WIDE: Final = 10_000
"""Children whose links are not asked for."""

Serve: TypeAlias = "Callable[[RemoteCall], Awaitable[CallAnswer | None]]"
"""What one server answers; None: it does not."""


class _Process(Struct, frozen=True):
    name: str
    module: str
    supervises: bool
    queue: int
    heap: int
    """Words."""


class _Links(Struct, frozen=True):
    """The children of a supervisor."""

    count: int
    """Below 0: it did not say."""
    first: list[Pid]


class _Tree(Struct):
    """The part of all applications' trees that has been read so far."""

    processes: dict[Pid, _Process] = {}
    links: dict[Pid, _Links] = {}


class TreeReader:
    """Reads the applications of one node, as long as it is connected."""

    def __init__(self, node: str, run: Run, serve: Serve) -> None:
        self._node = node
        self._run = run
        self._serve = serve
        self._named: dict[str, Pid] = {}
        """Who had a name when it was last seen."""
        self._restarts: dict[str, int] = {}

    async def read(self, versions: Mapping[str, str], count: int) -> tuple[RunningApplication, ...]:
        """All applications that run, with their versions as given; `count` is how many processes there are.

        Empty: the node could not tell.
        """
        names = list(versions)[:APPLICATIONS_MAX]
        (masters,) = await self._told(MASTERS, [*map(Atom, names)], 1)
        if len(masters) != len(names):
            return ()
        begun = [each if isinstance(each, Pid) else None for each in masters]
        tree = await self._levels([each for each in begun if each is not None], count)
        self._follow(tree.processes)
        return tuple(
            RunningApplication(name, versions[name], tuple(self._rows(tree, master)))
            for name, master in zip(names, begun, strict=True)
        )

    async def _told(self, program: Term, given: Term, parts: int) -> list[list[Term]]:
        """The lists that a program gives; empty ones when it could not be evaluated."""
        name = "From" if isinstance(given, int) else "Some"
        match await self._run(program, [(Atom(name), given)]):
            case ("value", tuple() as answer, _) if len(answer) == parts:
                return [each if isinstance(each, list) else [] for each in answer]
            case _:
                return [[] for _ in range(parts)]

    async def _levels(self, masters: list[Pid], count: int) -> _Tree:
        """Reads the trees below the first processes of applications, level by level."""
        tree = _Tree()
        level: dict[Pid, Pid | None] = dict.fromkeys(masters)
        """Supervisors, each with its own."""
        top = {master: master for master in masters}
        told = dict.fromkeys(masters, 0)
        for depth in range(DEPTH_MAX):
            links = await self._linked(level, tree.processes, count)
            below: dict[Pid, Pid | None] = {}
            for process, found in links.items():
                kept = [each for each in found.first if each not in top]
                kept.sort(key=lambda each: (each.serial, each.id))  # as they were started
                if depth >= TREE_AT:
                    left = min(PROCESSES_MAX - told[top[process]], ALL_MAX - sum(told.values()))
                    kept = kept[: max(0, left)]
                    told[top[process]] += len(kept)
                top.update(dict.fromkeys(kept, top[process]))
                below.update(dict.fromkeys(kept, process))
                tree.links[process] = _Links(found.count, kept)
            if not below:
                break
            new = await self._described([*below])
            tree.processes |= new
            level = {each: below[each] for each, process in new.items() if process.supervises}
        return tree

    async def _linked(
        self, level: Mapping[Pid, Pid | None], known: Mapping[Pid, _Process], count: int
    ) -> dict[Pid, _Links]:
        """The processes that each of these supervises; beside each its own supervisor, linked with it too."""
        wide: dict[Pid, _Links] = {}
        for process in level:
            if process in known and known[process].heap > LARGE_HEAP:
                active = _active(await self._serve(count_children_of(process)))
                if not 0 <= active <= WIDE:
                    wide[process] = _Links(active, [])
        if wide:
            some, parents = await self._told(SAMPLED, max(1, count // 2), 2)
            for process, parent in zip(some, parents, strict=False):
                match process, parent:
                    case Pid(), (_, Pid() as above) if above in wide:
                        if len(wide[above].first) < CHILDREN_MAX:
                            wide[above].first.append(process)
                    case _:
                        pass
        near = [process for process in level if process not in wide]
        counts, firsts = await self._told(LINKED, [*near], 2) if near else ([], [])
        found = {
            process: self._children(total, first, level[process])
            for process, total, first in zip(near, counts, firsts, strict=False)
        }
        return {process: links for process in level if (links := (wide | found).get(process))}

    def _children(self, total: Term, first: Term, above: Pid | None) -> _Links:
        """Of the processes linked with one, those that are neither ports, nor elsewhere, nor above it."""
        linked = first if isinstance(first, list) else []
        near = [
            each
            for each in linked
            if isinstance(each, Pid) and each.node == self._node and each != above
        ]
        others = max(len(linked) - len(near), above is not None)
        return _Links(total - others if isinstance(total, int) else len(near), near)

    async def _described(self, some: list[Pid]) -> dict[Pid, _Process]:
        """Describes those of them that still run."""
        infos, begun = await self._told(MET, [*some], 2)
        return {
            process: _process(details(info), first)
            for process, info, first in zip(some, infos, begun, strict=False)
            if isinstance(info, list)
        }

    def _follow(self, processes: Mapping[Pid, _Process]) -> None:
        """Count whose name another process has by now."""
        named = {process.name: pid for pid, process in processes.items() if process.name}
        for name, process in named.items():
            if self._named.get(name, process) != process:
                self._restarts[name] = self._restarts.get(name, 0) + 1
        before = {name: process for name, process in self._named.items() if name not in named}
        self._named = dict([*before.items(), *named.items()][-NAMES_MAX:])
        self._restarts = {n: count for n, count in self._restarts.items() if n in self._named}

    def _rows(self, tree: _Tree, above: Pid | None, depth: int = -1) -> Iterator[SupervisedProcess]:
        """The processes under one, each followed by its own."""
        for each in tree.links[above].first if above in tree.links else ():
            process = tree.processes.get(each)
            if process is None or (depth < 0 and not process.supervises):
                continue
            if depth >= 0:
                yield SupervisedProcess(
                    depth=depth,
                    process=f"<0.{each.id}.{each.serial}>",
                    name=process.name,
                    module=process.module,
                    supervises=process.supervises,
                    children=tree.links[each].count if each in tree.links else -1,
                    queue=process.queue,
                    restarts=self._restarts.get(process.name, 0),
                )
            yield from self._rows(tree, each, depth + 1)


def _active(answer: CallAnswer | None) -> int:
    """[{active, how many}, ...]; below 0: no answer."""
    counts = details(answer) if isinstance(answer, list) else {}
    active = counts.get("active")
    return active if isinstance(active, int) else -1


def _process(info: Mapping[str, Term], begun: Term) -> _Process:
    first = began_with(info, begun)
    code, supervises = function_text(first), False
    match first:
        case (Atom() as module, Atom() as called, _) if module in SUPERVISORS:
            code, supervises = plain_name(called), True
        case (Atom() as module, Atom() as called, _):
            code = plain_name(module) if called in ("init", "init_it") else code
            supervises = module == MASTER or module.endswith("_sup")
        case _:
            pass
    queue, heap = info.get("message_queue_len"), info.get("total_heap_size")
    return _Process(
        registered(info),
        code,
        supervises,
        queue if isinstance(queue, int) else 0,
        heap if isinstance(heap, int) else 0,
    )
