"""Finds the calls that `gen_statem` processes have postponed.

A postponed call has left the mailbox, so only `sys:get_status/2` shows it. That request is sent only
to a small, idle state machine that has a caller, which monitors the machine while it waits. A machine
without postponed calls isn't queried again until its monitors change.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from masterless.adapters.erlang.dist.terms import Atom, Pid, Term
from masterless.adapters.erlang.elixir.programs import POSTPONED_CALLS, WATCHERS
from masterless.adapters.erlang.elixir.remote import UNEXPECTED, RemoteReadError, RpcClient
from masterless.adapters.erlang.replies import as_integer

IN_CALL: Final = (Atom("gen"), Atom("do_call"), 4)
"""The current function of a process that is waiting for a server's reply."""
MACHINE_BYTES_MAX: Final = 8_000_000
"""Size above which a state machine isn't queried, because it would copy its whole state."""


class PostponedCalls(NamedTuple):
    total: int
    oldest: list[tuple[Term, ...]]
    """The `{Caller, Tag}` of the first calls, starting with the oldest."""


class PostponedCallReader:
    """A reader for the postponed calls on one node. Each instance is used for a single connection."""

    def __init__(self, remote: RpcClient) -> None:
        self.failures: dict[Pid, str] = {}
        """The machines that the latest read couldn't query, each with the reason."""
        self.skipped: dict[Pid, str] = {}
        """The `failures` that the previous read had too. A single failure is usually an exit."""
        self._remote = remote
        self._cleared: dict[Pid, list[Term]] = {}
        """The monitors that each machine had when it reported no postponed calls."""

    async def read(self, machines: list[Pid]) -> dict[Pid, PostponedCalls]:
        """Return the postponed calls of those idle state machines that have any."""
        self._cleared = {pid: self._cleared[pid] for pid in machines if pid in self._cleared}
        postponed: dict[Pid, PostponedCalls] = {}
        failures: dict[Pid, str] = {}
        for machine in machines:
            try:
                if calls := await self._read_postponed_calls(machine):
                    postponed[machine] = calls
            except RemoteReadError as error:
                failures[machine] = str(error)
        self.skipped = {pid: failures[pid] for pid in failures if pid in self.failures}
        self.failures = failures
        return postponed

    async def _read_postponed_calls(self, machine: Pid) -> PostponedCalls | None:
        watchers, functions, sizes = await self._remote.evaluate_to_lists(
            WATCHERS, 3, Server=machine
        )
        # A process on another node can't be examined from here, so it might be a caller.
        has_caller = ("current_function", IN_CALL) in functions or len(functions) < len(watchers)
        if not has_caller or self._cleared.get(machine) == watchers:
            return None
        if sum(map(as_integer, sizes)) > MACHINE_BYTES_MAX:
            raise RemoteReadError(f"it uses over {MACHINE_BYTES_MAX // 1_000_000} MB")
        results: object = await self._remote.evaluate(POSTPONED_CALLS, Server=machine)
        match results:
            case (0, []):
                self._cleared[machine] = watchers
                return None
            case (int(total), [_, *_] as tags) if all(isinstance(t, tuple) and t for t in tags):
                return PostponedCalls(as_integer(total), list(tags))
            case _:
                raise RemoteReadError(UNEXPECTED)
