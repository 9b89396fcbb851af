"""Finds the OTP servers on one node that have stopped making progress, however few callers wait.

The length of a short queue proves nothing, because a busy server can always have two messages. This
module therefore tracks the identity of the work that is pending:

- Every call has a unique tag. A server is blocked while the same call stays first in its mailbox.
- A supervisor is blocked while it waits for the `init` of the same child.
- A state machine is blocked while the same call stays first among its postponed calls.

A server that waits for a supervisor, as Horde does during a failover, makes progress whenever that
supervisor starts another child. Only `state_machines` sends a message to any of these processes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

from msgspec import Struct

from masterless.adapters.erlang.dist.terms import Pid, Term
from masterless.adapters.erlang.elixir.programs import (
    NEWEST_LINKS,
    QUEUED_CALLS,
    STARTING_CHILD,
    SUSPECTS,
)
from masterless.adapters.erlang.elixir.remote import RpcClient
from masterless.adapters.erlang.elixir.state_machines import IN_CALL, PostponedCallReader
from masterless.adapters.erlang.readers.processes import (
    ProcessRef,
    format_mfa,
    get_registered_name,
    parse_monitors,
    parse_property_list,
    resolve_initial_call,
)
from masterless.adapters.erlang.replies import as_list, as_pids
from masterless.adapters.erlang.rpc.programs import DESCRIBED, MONITORS

POSTPONED_MIN: Final = 10
"""Number of postponed calls from which a state machine counts as hung."""


class BlockedProcess(Struct, frozen=True):
    """A server process that has had the same work pending in at least two consecutive scans."""

    process: Pid
    name: str
    """The registered name. Empty if the process has none."""
    label: str
    """The registered name or, failing that, the initial call."""
    is_supervisor: bool
    function: str
    """The function that the process is executing."""
    blocked_s: float
    """Seconds between the first and the latest read that found the same work pending."""
    callers: tuple[Pid, ...] = ()
    """The sender of each call in the mailbox."""
    monitored: tuple[ProcessRef, ...] = ()
    """The processes that the server monitors while it is in a call. One of them is the callee."""
    child: Pid | None = None
    """The child whose `init` the supervisor is waiting for."""
    child_label: str = ""
    postponed: int = 0
    """Number of calls that a state machine has postponed."""

    @property
    def may_block_by_design(self) -> bool:
        """Whether so few calls are postponed that they could be, for example, idle consumers."""
        return 0 < self.postponed < POSTPONED_MIN


class _PossiblyBlockedProcess(NamedTuple):
    process: Pid
    is_supervisor: bool
    function: Term

    @property
    def is_starting_child(self) -> bool:
        match self.function:
            case ("proc_lib", function, _):
                return self.is_supervisor and function in STARTING_CHILD
            case _:
                return False


class BlockedProcessReader:
    """A reader that detects blocked server processes on one node. Each instance is used for a
    single connection.
    """

    def __init__(self, remote: RpcClient, clock: Callable[[], float]) -> None:
        self.blocked: tuple[BlockedProcess, ...] = ()
        self.has_suspects = False
        """Whether the latest read found pending work, which only another read can evaluate."""
        self.machines = PostponedCallReader(remote)
        self._remote = remote
        self._clock = clock
        self._pending: dict[Pid, tuple[object, float]] = {}
        """The identity of each server's pending work, and the time when it was first seen."""

    async def refresh(self) -> None:
        """Scan the node's processes, and update `blocked`."""
        rows, machines = await self._remote.evaluate_to_lists(SUSPECTS, 2)
        suspects = {suspect.process: suspect for suspect in _parse_blocked_candidates(rows)}
        calls = await self._read_queued_calls([*suspects])
        postponed = await self.machines.read(as_pids(machines))
        suspects |= {pid: _PossiblyBlockedProcess(pid, False, ()) for pid in postponed}
        calls |= {pid: each.oldest for pid, each in postponed.items()}
        starting = [pid for pid, suspect in suspects.items() if suspect.is_starting_child]
        # Listing links pauses a large supervisor, so it is done only from the second read on.
        children = await self._read_newest_children([p for p in starting if p in self._pending])
        calling = [pid for pid in calls if suspects[pid].function == IN_CALL]
        monitored = await self._read_monitor_targets(calling)
        work: dict[Pid, object] = {
            pid: (tags[0], [children.get(p) for p in starting if p in monitored.get(pid, ())])
            for pid, tags in calls.items()
        }
        work |= {pid: children.get(pid) for pid in starting}
        now, previous = self._clock(), self._pending
        unchanged = [pid for pid in work if pid in previous and previous[pid][0] == work[pid]]
        self._pending = {
            pid: previous[pid] if pid in unchanged else (work[pid], now) for pid in work
        }
        labels = await self._read_names_and_labels(
            [*unchanged, *filter(None, map(children.get, unchanged))]
        )
        self.has_suspects = bool(work or self.machines.failures)
        self.blocked = tuple(
            BlockedProcess(
                pid,
                *labels[pid],
                is_supervisor=suspects[pid].is_supervisor,
                function=format_mfa(suspects[pid].function),
                blocked_s=now - previous[pid][1],
                callers=tuple(as_pids([tag[0] for tag in calls.get(pid, ())])),
                monitored=monitored.get(pid, ()),
                child=(child := children.get(pid)),
                child_label=labels[child][1] if child in labels else "",
                postponed=postponed[pid].total if pid in postponed else 0,
            )
            for pid in unchanged
            if pid in labels
        )

    async def _read_queued_calls(self, servers: list[Pid]) -> dict[Pid, list[tuple[Term, ...]]]:
        """Return the `{Caller, Tag}` tuples of the calls in each server's mailbox. Servers without
        queued calls are omitted.
        """
        if not servers:
            return {}
        short, mailboxes = await self._remote.evaluate_to_lists(QUEUED_CALLS, 2, Servers=[*servers])
        return {
            process: tags
            for process, mailbox in zip(as_pids(short), mailboxes, strict=False)
            if process in servers
            if (tags := [tag for tag in as_list(mailbox) if isinstance(tag, tuple) and tag])
        }

    async def _read_newest_children(self, supervisors: list[Pid]) -> dict[Pid, Pid]:
        if not supervisors:
            return {}
        (newest,) = await self._remote.evaluate_to_lists(NEWEST_LINKS, 1, Some=[*supervisors])
        return {
            supervisor: child
            for supervisor, child in zip(supervisors, newest, strict=False)
            if isinstance(child, Pid) and child.node == supervisor.node
        }

    async def _read_monitor_targets(self, callers: list[Pid]) -> dict[Pid, tuple[ProcessRef, ...]]:
        if not callers:
            return {}
        (monitors,) = await self._remote.evaluate_to_lists(MONITORS, 1, Some=[*callers])
        return {
            caller: tuple(parse_monitors(as_list(entries)))
            for caller, entries in zip(callers, monitors, strict=False)
        }

    async def _read_names_and_labels(self, processes: list[Pid]) -> dict[Pid, tuple[str, str]]:
        """Return the registered name and the label of each process that is still alive."""
        if not processes:
            return {}
        infos, initial_calls = await self._remote.evaluate_to_lists(DESCRIBED, 2, Some=[*processes])
        labels: dict[Pid, tuple[str, str]] = {}
        for process, info, initial_call in zip(processes, infos, initial_calls, strict=False):
            if isinstance(info, list):
                properties = parse_property_list(info)
                name = get_registered_name(properties)
                function = format_mfa(resolve_initial_call(properties, initial_call))
                labels[process] = name, name or function
        return labels


def _parse_blocked_candidates(rows: list[Term]) -> Iterator[_PossiblyBlockedProcess]:
    for row in rows:
        match row:
            case ((module, _, _), Pid() as process, tuple() as function):
                yield _PossiblyBlockedProcess(process, module == "supervisor", function)
            case _:
                pass
