"""Reads the locks of `global`, and reports a lock that blocks other processes.

`global` takes one cluster-wide lock to register a name and to admit a node. It normally holds that
lock for milliseconds, so a long hold is always a problem.

An application can hold its own locks for as long as it likes. In a leader election, for example,
one process holds the lock and one process on each other node waits for it. `global` keeps no queue:
a waiting process sleeps and retries. An application's lock is therefore reported only if some node
has more sleeping processes than there are locks.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.util.grammar import counted
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.erlang.commands import shell_language_of
from masterless.adapters.erlang.dist.terms import ErlangRef, Pid
from masterless.adapters.erlang.elixir.syntax import format_pid
from masterless.adapters.erlang.replies import (
    NodeStates,
    as_integer,
    as_list,
    format_term,
    parse_ets_select_rows,
)
from masterless.adapters.erlang.rpc.calls import APPLICATION_LOCKS, REGISTRY_LOCK, CallResult
from masterless.adapters.erlang.runtime_state import GlobalLock

LOCK_CALLS: Final = (REGISTRY_LOCK, APPLICATION_LOCKS)
STUCK_AFTER_S: Final = 2.0
"""Seconds that a lock must be held without interruption before it is reported."""
_NOT_YET_US: Final = 2**62
"""A delay that keeps a candidate finding unreported, but makes a one-shot command poll again."""


class LockTracker:
    """Measures how long each lock on one node has been held.

    `global` creates a new monitor for each acquisition, so the monitor's reference distinguishes
    a lock that stays held from one that is taken repeatedly.
    """

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._first_seen: dict[ErlangRef, float] = {}

    def update_held_locks(
        self, registry_lock: CallResult, other_locks: CallResult
    ) -> tuple[GlobalLock, ...] | None:
        """Return the locks in the responses to `LOCK_CALLS`, or None if they are unreadable."""
        other_rows = parse_ets_select_rows(other_locks)
        if not isinstance(registry_lock, list) or other_rows is None:
            return None
        now = self._clock()
        locks: dict[ErlangRef, GlobalLock] = {}
        for row in (*as_list(registry_lock), *other_rows):
            match row:
                case (resource, [*_, (Pid() as holder, *_, ErlangRef() as monitor)]):
                    locks[monitor] = GlobalLock(
                        format_term(resource),
                        format_pid(holder),
                        NodeId(str(holder.node)),
                        resource == "global",
                        now - self._first_seen.setdefault(monitor, now),
                    )
                case _:
                    return None
        self._first_seen = {monitor: self._first_seen[monitor] for monitor in locks}
        return tuple(locks.values())


def parse_waiter_count(response: CallResult) -> int | None:
    """Return the result of the program `LOCK_WAITERS`, or None if it failed."""
    match response:
        case ("value", (int(count),), _):
            return as_integer(count)
        case _:
            return None


def find_stuck_locks(states: NodeStates) -> Iterator[CandidateFinding]:
    """Yield a candidate finding for the `global` lock that blocks other processes, if there is one."""
    locks = [lock for _, state in sorted(states.items()) for lock in state.global_locks]
    locks.sort(key=lambda lock: -lock.held_s)
    if lock := next((each for each in locks if each.is_registry_lock), None):
        impact = "Registrations of global names hang"
        cause = f"{lock.holder} on {lock.node} holds the cluster-wide lock of `global`"
        yield _stuck_lock_finding(states, lock, impact, cause, "global-lock-held")
    own_locks = [lock for lock in locks if not lock.is_registry_lock]
    resources = {(lock.resource, lock.holder, lock.node) for lock in own_locks}
    waiters = [state.lock_waiters for state in states.values()]
    if own_locks and max(waiters) > len(resources):
        lock = own_locks[0]
        impact = f"{sum(waiters):,} processes are waiting for a `global` lock"
        cause = f"{lock.holder} on {lock.node} holds the lock on `{lock.resource}`"
        if len(resources) > 1:
            cause += f", and other processes hold {counted(len(resources) - 1, 'lock')}"
        yield _stuck_lock_finding(states, lock, impact, cause, "application-lock-held")


def _stuck_lock_finding(
    states: NodeStates, lock: GlobalLock, impact: str, cause: str, subcode: str
) -> CandidateFinding:
    # The advice is never to kill the holder. It can be a process of `global`, whose exit stops the
    # node.
    command = shell_language_of(states.get(lock.node)).format_stack_trace_call(lock.holder)
    step = f"to see what it is waiting for, run {command} there"
    finding = Finding(
        "writes-refused", impact, cause, (lock.node,), next_step=step, subcode=subcode
    )
    delay_us = 0 if lock.held_s >= STUCK_AFTER_S else _NOT_YET_US
    return CandidateFinding(finding, delay_us, object_id=int(lock.is_registry_lock))


DIAGNOSES: Final = (
    Diagnosis(
        "writes-refused",
        ("global-lock-held", "application-lock-held"),
        "affected",
        "A `global` lock is held for a long time, by `global` itself or by an application.",
    ),
)
