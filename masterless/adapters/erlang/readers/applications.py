"""Reads the supervision trees of an Erlang node's applications.

A supervisor is linked to its children, and the runtime reports links without involving the
supervisor. A tree is therefore read from the root, one level at a time, by requesting each
supervisor's link count and its first links (`programs.LINKED`). `supervisor:which_children` is not
used, because it copies all children and blocks while the supervisor starts a child.

Listing the links of 100,000 children pauses their supervisor for 50 ms. A supervisor with a large
heap is therefore sent `count_children` first (6 ms), and is skipped for a while if it doesn't
respond. If it has too many children, some of them are found by sampling the node's processes and
checking their parents.

OTP doesn't report restart counts, so this module tracks registered names. If a name belongs to a
different process than in the previous read, the process was restarted at least once.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator, Mapping
from typing import Final, TypeAlias

from msgspec import Struct

from cluster.values.snapshot import RunningApplication, SupervisedProcess
from masterless.adapters.erlang.dist.terms import Atom, Pid, Term
from masterless.adapters.erlang.elixir.syntax import format_pid
from masterless.adapters.erlang.readers.processes import (
    Evaluator,
    display_name,
    format_mfa,
    get_registered_name,
    parse_property_list,
    resolve_initial_call,
)
from masterless.adapters.erlang.replies import as_list, as_pids
from masterless.adapters.erlang.rpc.calls import CallResult, RemoteCall, count_children_call
from masterless.adapters.erlang.rpc.programs import (
    CHILDREN_MAX,
    DESCRIBED_SUPERVISED,
    LINKED,
    MASTERS,
    SAMPLED,
)

APPLICATIONS_MAX: Final = 100
DEPTH_MAX: Final = 12
PROCESSES_MAX: Final = 200
"""Maximum number of processes reported per application. Upper levels take priority."""
ALL_MAX: Final = 500
"""Maximum number of processes reported per node. The applications that started last take priority,
because they are usually the user's.
"""
SUPERVISORS: Final = ("supervisor", "supervisor_bridge")
"""OTP's supervisor behaviours. Ranch has custom supervisors, which are recognized by module names
that end in `_sup`.
"""
MASTER: Final = "application_master"
TREE_AT: Final = 1
"""Level of an application's root supervisor. OTP runs two processes of its own above it."""
NAMES_MAX: Final = 2_000
"""Maximum number of registered names that are tracked to detect restarts."""
LARGE_HEAP: Final = 500_000
"""Heap size, in words, above which a supervisor's children are counted before its links are read. A
supervisor with 10,000 children has about this size, and listing its links takes 0.3 ms.
"""
WIDE: Final = 10_000
"""Number of children above which a supervisor's links are not requested."""

ServerCaller: TypeAlias = "Callable[[RemoteCall], Awaitable[CallResult | None]]"
"""A function that calls one server process. It returns None if the server doesn't respond."""


class _Process(Struct, frozen=True):
    name: str
    module: str
    supervises: bool
    queue: int
    heap: int
    """Total heap size, in words."""


class _SupervisorChildren(Struct, frozen=True):
    """The children of a supervisor."""

    count: int
    """Number of children. Negative if the supervisor didn't respond."""
    first: list[Pid]


class _SupervisionTree(Struct):
    """The supervisors and workers that have been read from a node's supervision trees so far."""

    processes: dict[Pid, _Process] = {}
    links: dict[Pid, _SupervisorChildren] = {}


class SupervisionTreeReader:
    """A reader for the applications and supervision trees of one Erlang node. Each connection has
    its own reader.
    """

    def __init__(self, node: str, evaluate: Evaluator, call_server: ServerCaller) -> None:
        self._node = node
        self._run = evaluate
        self._serve = call_server
        self._pid_by_name: dict[str, Pid] = {}
        """The process that each registered name belonged to when it was last seen."""
        self._restarts: dict[str, int] = {}

    async def read(
        self, versions: Mapping[str, str], process_count: int
    ) -> tuple[RunningApplication, ...]:
        """Return the running applications with their supervision trees, or an empty tuple if the
        node can't report them.

        `versions` maps each application to its version, and `process_count` is the node's process count.
        """
        names = list(versions)[:APPLICATIONS_MAX]
        (masters,) = await self._evaluate_to_lists(MASTERS, [*map(Atom, names)], 1)
        if len(masters) != len(names):
            return ()
        master_pids = [pid if isinstance(pid, Pid) else None for pid in masters]
        tree = await self._read_trees(as_pids(masters), process_count)
        self._track_restarts(tree.processes)
        return tuple(
            RunningApplication(name, versions[name], tuple(self._walk_tree(tree, master)))
            for name, master in zip(names, master_pids, strict=True)
        )

    async def _evaluate_to_lists(
        self, program: Term, argument: Term, list_count: int
    ) -> list[list[Term]]:
        """Run an Erlang expression on the node, and return the lists that it produces.

        `list_count` is the expected number of lists. If the evaluation fails, all lists are empty.
        """
        name = "From" if isinstance(argument, int) else "Some"
        match await self._run(program, [(Atom(name), argument)]):
            case ("value", tuple() as response, _) if len(response) == list_count:
                return [as_list(part) for part in response]
            case _:
                return [[] for _ in range(list_count)]

    async def _read_trees(self, app_masters: list[Pid], process_count: int) -> _SupervisionTree:
        """Read the supervision trees below the application masters, one level at a time."""
        tree = _SupervisionTree()
        level: dict[Pid, Pid | None] = dict.fromkeys(app_masters)
        """The supervisors on the current level, each mapped to its parent."""
        master_of = {master: master for master in app_masters}
        reported = dict.fromkeys(app_masters, 0)
        for depth in range(DEPTH_MAX):
            links = await self._read_children(level, tree.processes, process_count)
            next_level: dict[Pid, Pid | None] = {}
            for process, children in links.items():
                kept = [pid for pid in children.first if pid not in master_of]
                # Sort the children in the order in which they started.
                kept.sort(key=lambda pid: (pid.serial, pid.id))
                if depth >= TREE_AT:
                    remaining = min(
                        PROCESSES_MAX - reported[master_of[process]],
                        ALL_MAX - sum(reported.values()),
                    )
                    kept = kept[: max(0, remaining)]
                    reported[master_of[process]] += len(kept)
                master_of.update(dict.fromkeys(kept, master_of[process]))
                next_level.update(dict.fromkeys(kept, process))
                tree.links[process] = _SupervisorChildren(children.count, kept)
            if not next_level:
                break
            described = await self._read_process_details([*next_level])
            tree.processes |= described
            level = {
                pid: next_level[pid] for pid, process in described.items() if process.supervises
            }
        return tree

    async def _read_children(
        self, parent_of: Mapping[Pid, Pid | None], known: Mapping[Pid, _Process], process_count: int
    ) -> dict[Pid, _SupervisorChildren]:
        """Return the children of each supervisor at one depth of the supervision tree. `parent_of` maps
        each of these supervisors to its parent.
        """
        wide: dict[Pid, _SupervisorChildren] = {}
        for process in parent_of:
            if process in known and known[process].heap > LARGE_HEAP:
                active = _parse_active_child_count(await self._serve(count_children_call(process)))
                if not 0 <= active <= WIDE:
                    wide[process] = _SupervisorChildren(active, [])
        if wide:
            sampled, parents = await self._evaluate_to_lists(SAMPLED, max(1, process_count // 2), 2)
            for process, parent in zip(sampled, parents, strict=False):
                match process, parent:
                    case Pid(), (_, Pid() as supervisor) if supervisor in wide:
                        if len(wide[supervisor].first) < CHILDREN_MAX:
                            wide[supervisor].first.append(process)
                    case _:
                        pass
        narrow = [process for process in parent_of if process not in wide]
        counts, first_links = (
            await self._evaluate_to_lists(LINKED, [*narrow], 2) if narrow else ([], [])
        )
        narrow_links = {
            process: self._children_from_links(total, first, parent_of[process])
            for process, total, first in zip(narrow, counts, first_links, strict=False)
        }
        return {
            process: links for process in parent_of if (links := (wide | narrow_links).get(process))
        }

    def _children_from_links(
        self, link_count: Term, links: Term, parent: Pid | None
    ) -> _SupervisorChildren:
        """Derive a supervisor's children from its process links. Links to ports, to remote
        processes and to the supervisor's parent are ignored.
        """
        local_pids = [pid for pid in as_pids(links) if pid.node == self._node and pid != parent]
        excluded = max(len(as_list(links)) - len(local_pids), parent is not None)
        return _SupervisorChildren(
            link_count - excluded if isinstance(link_count, int) else len(local_pids), local_pids
        )

    async def _read_process_details(self, pids: list[Pid]) -> dict[Pid, _Process]:
        """Return the details of the given processes, omitting those that have exited."""
        infos, initial_calls = await self._evaluate_to_lists(DESCRIBED_SUPERVISED, [*pids], 2)
        return {
            process: _parse_process(parse_property_list(info), initial_call)
            for process, info, initial_call in zip(pids, infos, initial_calls, strict=False)
            if isinstance(info, list)
        }

    def _track_restarts(self, processes: Mapping[Pid, _Process]) -> None:
        """Detect and count process restarts. A process has restarted if its registered name now has
        a different pid.
        """
        named = {process.name: pid for pid, process in processes.items() if process.name}
        for name, process in named.items():
            if self._pid_by_name.get(name, process) != process:
                self._restarts[name] = self._restarts.get(name, 0) + 1
        unseen = {name: process for name, process in self._pid_by_name.items() if name not in named}
        self._pid_by_name = dict([*unseen.items(), *named.items()][-NAMES_MAX:])
        self._restarts = {n: count for n, count in self._restarts.items() if n in self._pid_by_name}

    def _walk_tree(
        self, tree: _SupervisionTree, parent: Pid | None, depth: int = -1
    ) -> Iterator[SupervisedProcess]:
        """Yield the descendants of `parent` in depth-first order."""
        for pid in tree.links[parent].first if parent in tree.links else ():
            process = tree.processes.get(pid)
            if process is None or (depth < 0 and not process.supervises):
                continue
            if depth >= 0:
                yield SupervisedProcess(
                    depth=depth,
                    process=format_pid(pid),
                    name=process.name,
                    module=process.module,
                    supervises=process.supervises,
                    children=tree.links[pid].count if pid in tree.links else -1,
                    queue=process.queue,
                    restarts=self._restarts.get(process.name, 0),
                )
            yield from self._walk_tree(tree, pid, depth + 1)


def _parse_active_child_count(response: CallResult | None) -> int:
    """Return the number of active children in a `count_children` response, or -1 if it is missing."""
    counts = parse_property_list(response) if isinstance(response, list) else {}
    active = counts.get("active")
    return active if isinstance(active, int) else -1


def _parse_process(info: Mapping[str, Term], proc_lib_call: Term) -> _Process:
    initial_call = resolve_initial_call(info, proc_lib_call)
    code, supervises = format_mfa(initial_call), False
    match initial_call:
        case (Atom() as module, Atom() as function, _) if module in SUPERVISORS:
            code, supervises = display_name(function), True
        case (Atom() as module, Atom() as function, _):
            code = display_name(module) if function in ("init", "init_it") else code
            supervises = module == MASTER or module.endswith("_sup")
        case _:
            pass
    queue, heap = info.get("message_queue_len"), info.get("total_heap_size")
    return _Process(
        get_registered_name(info),
        code,
        supervises,
        queue if isinstance(queue, int) else 0,
        heap if isinstance(heap, int) else 0,
    )
