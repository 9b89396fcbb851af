"""Finds the busiest processes of an Erlang node by queue length, memory and reductions per second.

The node sorts its own processes (see `programs`). If it has more than `SLICE` processes, each read
scans the next slice. A top process stays in the result until other processes outrank it.

Reductions don't show whether a mailbox is being served. A process in an infinite loop has many, and
a process that waits for a database has few. The length of a long queue is therefore sampled every
millisecond for up to a few seconds. Each decrease means that a message was handled. A message that
arrives in the same interval hides the decrease, so `estimate_handled_messages` corrects the count
for the arrival rate.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Final, TypeAlias

from msgspec.structs import replace

from cluster.values.snapshot import ProcessRow
from masterless.adapters.erlang.dist.terms import Atom, Pid, Term
from masterless.adapters.erlang.elixir.syntax import format_pid
from masterless.adapters.erlang.replies import as_list
from masterless.adapters.erlang.rpc.programs import (
    BUSIEST,
    DESCRIBED,
    MONITORS,
    SLICE,
    TOP,
    WATCHED,
)

ELIXIR: Final = "Elixir."
UNKNOWN_INITIAL_CALL: Final = (Atom("proc_lib"), Atom("init_p"), 5)
"""The initial call that `proc_lib` reports for a process that it didn't start."""
NAME_MAX: Final = 80
LONG_QUEUE: Final = 10_000
"""Queue length that counts as a backlog even if the process is handling messages."""
SERVER_BACKLOG: Final = 50
"""Queue length that counts as a backlog for an OTP server. A server never skips messages, so their
senders are waiting.
"""
LOG_WRITERS: Final = ("ra_log_wal", "ra_coordination_log_wal")
LOG_WRITER_BACKLOG: Final = 3
"""Queue length that is measured for a writer of Ra's logs, whose messages are unwritten entries."""
PROCESS_BACKLOG: Final = 1_000
"""Queue length that counts as a backlog for a process that is not an OTP server and so can skip
unwanted messages.
"""
CALL_S: Final = 5.0
"""OTP's default timeout for a call to a server, in seconds."""
STUCK_AFTER_US: Final = 3_000_000
"""Microseconds without a handled message after which a process counts as stuck. A shorter time
would also flag slow processes.
"""
HANDLED_MIN: Final = 20
"""Number of handled messages that is sufficient to estimate a process's rate."""
SEEN_MIN: Final = 0.1
"""Minimum fraction of sampling intervals without a new message. Below it, arrivals hide too many
handled messages for an estimate.
"""
WATCHED_MAX: Final = 8
"""Maximum number of mailboxes that are sampled at the same time."""
CALLS: Final = "gen:do_call/4"
"""The current function of a process that is waiting for a server's reply."""
ProcessRef: TypeAlias = "Pid | tuple[Atom, Atom]"
"""A process, given by its pid or by its registered name and node."""
Evaluator = Callable[[Term, list[Term]], Awaitable[object]]
"""A function that evaluates a program with the bindings `[{Name, Value}, ...]`, and returns
`{value, Result, Bindings}`.
"""


class ProcessReader:
    """A scanner that finds the busiest processes on one Erlang node. Each read examines only a
    portion of the processes.
    """

    def __init__(self, evaluate: Evaluator) -> None:
        self._run = evaluate
        self._offset = 1
        self._top_rates: dict[Pid, int] = {}
        """The current top processes, each with its latest rate of reductions per second."""
        self.waits: Mapping[str, frozenset[str]] = {}
        """The servers that each stuck process is waiting for, as "NODE PROCESS" or "NODE NAME"."""

    async def read_busiest(self, process_count: int) -> tuple[ProcessRow, ...]:
        """Return the `TOP` processes by each metric. `process_count` is the node's process count."""
        response = await self._run(BUSIEST, [(Atom("From"), self._offset)])
        match response:
            case (
                "value",
                (int(start), int(end), Pid() as evaluator, list(queues), list(memory), list(work)),
                _,
            ):
                pass
            case _:  # The process list may have shrunk below the scan offset, so start over.
                self._offset = 1
                return ()
        self._offset = self._offset + SLICE if self._offset + SLICE <= process_count else 1
        seconds = max(1, end - start) / 1e6
        queue_lengths = {process: value for value, process in _parse_metric_pid_pairs(queues)}
        rates = {process: 0 for _, process in _parse_metric_pid_pairs([*queues, *memory])}
        rates |= {
            process: round(max(0, value) / seconds)
            for value, process in _parse_metric_pid_pairs(work)
        }
        self._top_rates |= rates
        self._top_rates.pop(evaluator, None)
        response = await self._run(DESCRIBED, [(Atom("Some"), list(self._top_rates))])
        rows: dict[Pid, ProcessRow] = {}
        match response:
            case ("value", (list(infos), list(initial_calls)), _):
                for process, info, top in zip(self._top_rates, infos, initial_calls, strict=False):
                    if isinstance(info, list):
                        row = _parse_process_row(process, info, top, self._top_rates[process])
                        earlier_length = queue_lengths.get(process, row.queue)
                        rows[process] = replace(
                            row,
                            queue_not_shrinking=row.queue >= earlier_length,
                            queue_grew=row.queue > earlier_length,
                        )
            case _:
                pass
        rows |= await self._sample_mailboxes(rows)
        self.waits = await self._read_awaited_servers(rows)
        top = {
            process
            for kind in KINDS
            for process in sorted(rows, key=lambda pid, kind=kind: -kind(rows[pid]))[:TOP]
        }
        self._top_rates = {
            process: rate for process, rate in self._top_rates.items() if process in top
        }
        return tuple(rows[process] for process in self._top_rates)

    async def _sample_mailboxes(self, rows: Mapping[Pid, ProcessRow]) -> dict[Pid, ProcessRow]:
        """Measure how fast the processes with long mailboxes handle messages. Return those
        processes with their rates.
        """
        backlogged = [p for p, row in rows.items() if row.queue >= _backlog_length(row)]
        backlogged = sorted(backlogged, key=lambda pid: -rows[pid].queue)[:WATCHED_MAX]
        samples: list[list[int]] = [[] for _ in backlogged]
        first_start = 0
        elapsed_us: int = 0
        while backlogged and elapsed_us < STUCK_AFTER_US:
            match await self._run(WATCHED, [(Atom("Some"), list(backlogged))]):
                case ("value", (int(start), int(end), list(lengths)), _) if end > start:
                    for sample in lengths:
                        for history, length in zip(samples, as_list(sample), strict=False):
                            history.append(length if isinstance(length, int) else -1)
                case _:
                    return {}
            if not all(samples):
                return {}
            first_start = first_start or start
            elapsed_us = end - first_start
            if all(map(_has_enough_samples, (rows[pid] for pid in backlogged), samples)):
                break
        measured: dict[Pid, ProcessRow] = {}
        for process, history in zip(backlogged, samples, strict=True):
            if elapsed_us and history and min(history) >= 0:
                taken = estimate_handled_messages(history)
                longer = history[-1] > history[0]
                measured[process] = replace(
                    rows[process],
                    queue=history[-1],
                    queue_not_shrinking=history[-1] >= history[0],
                    queue_grew=longer,
                    consumed_nothing=not taken
                    and min(history) > 0
                    and (longer or history[-1] >= LONG_QUEUE or is_otp_server(rows[process])),
                    consumed_per_s=taken * 1e6 / elapsed_us if taken >= 0 else -1.0,
                )
        return measured

    async def _read_awaited_servers(
        self, rows: Mapping[Pid, ProcessRow]
    ) -> dict[str, frozenset[str]]:
        """Return the servers that each stuck process is waiting for."""
        calling = [p for p, row in rows.items() if row.consumed_nothing and row.now == CALLS]
        if not calling:
            return {}
        match await self._run(MONITORS, [(Atom("Some"), list(calling))]):
            case ("value", (list(monitored),), _):
                return {
                    rows[process].process: frozenset(
                        map(_format_process_ref, parse_monitors(monitors))
                    )
                    for process, monitors in zip(calling, monitored, strict=False)
                    if isinstance(monitors, list)
                }
            case _:
                return {}


def parse_monitors(entries: list[Term]) -> Iterator[ProcessRef]:
    """Yield the process in each entry of `[{process, Pid | {Name, Node}}, ...]`."""
    for entry in entries:
        match entry:
            case (_, Pid() as process):
                yield process
            case (_, (Atom() as name, Atom() as node)):
                yield name, node
            case _:
                pass


def _format_process_ref(target: ProcessRef) -> str:
    """Format a process as "NODE PROCESS" or "NODE NAME"."""
    if isinstance(target, Pid):
        return f"{target.node} {format_pid(target)}"
    return f"{target[1]} {display_name(target[0])}"


def _backlog_length(row: ProcessRow) -> int:
    if row.name in LOG_WRITERS:
        return LOG_WRITER_BACKLOG
    return SERVER_BACKLOG if is_otp_server(row) else PROCESS_BACKLOG


def _has_enough_samples(row: ProcessRow, mailbox_lengths: Sequence[int]) -> bool:
    """Return whether a process's mailbox has been sampled enough.

    Sampling can stop when the process has handled enough messages, has emptied its mailbox or has
    exited. It can also stop if the process is not an OTP server and its queue isn't growing.
    """
    taken = sum(max(0, previous - current) for previous, current in pairwise(mailbox_lengths))
    return (
        taken >= HANDLED_MIN
        or min(mailbox_lengths) <= 0
        or not (is_otp_server(row) or mailbox_lengths[-1] > mailbox_lengths[0])
    )


def estimate_handled_messages(queue_lengths: Sequence[int]) -> float:
    """Estimate how many messages a process handled, given samples of its queue length.

    Return -1 if messages arrived too often for an estimate.
    """
    steps = [current - previous for previous, current in pairwise(queue_lengths)]
    taken = -sum(step for step in steps if step < 0)
    unchanged = steps.count(0)
    increases = sum(1 for step in steps if step > 0)
    if taken and not increases:
        return taken
    visible_fraction = unchanged / max(1, unchanged + increases)
    if visible_fraction < SEEN_MIN:
        return -1
    return taken / visible_fraction


def is_otp_server(row: ProcessRow) -> bool:
    """Return whether the process was started as an OTP server, which handles every message."""
    return row.initial_call.startswith("supervisor:") or row.initial_call.endswith(
        (":init/1", ".init/1", "gen_event:init_it/6")
    )


KINDS: Final[tuple[Callable[[ProcessRow], int], ...]] = (
    lambda row: row.queue,
    lambda row: row.reductions,
    lambda row: row.memory,
)
"""The metrics by which processes are ranked."""


def _parse_metric_pid_pairs(entries: list[Term]) -> Iterator[tuple[int, Pid]]:
    """Yield (value, pid) for each `{{Item, Value}, Pid}` or `{Value, Pid}`, skipping processes that
    have exited.
    """
    for entry in entries:
        match entry:
            case ((_, int(value)), Pid() as process) | (int(value), Pid() as process):
                yield value, process
            case _:
                pass


def parse_property_list(info: list[Term]) -> dict[str, Term]:
    """Convert a property list, `[{Item, Value}, ...]`, to a dictionary."""
    return {
        str(entry[0]): entry[1] for entry in info if isinstance(entry, tuple) and len(entry) == 2
    }


def resolve_initial_call(info: Mapping[str, Term], proc_lib_call: Term) -> Term:
    """Return the function with which a process started. The value that `proc_lib` recorded takes
    precedence.
    """
    is_unknown = proc_lib_call == UNKNOWN_INITIAL_CALL
    return info.get("initial_call", proc_lib_call) if is_unknown else proc_lib_call


def get_registered_name(info: Mapping[str, Term]) -> str:
    """Return a process's registered name, or an empty string if it has none."""
    name = info.get("registered_name")
    return display_name(name) if isinstance(name, Atom) else ""


def _parse_process_row(
    process: Pid, info: list[Term], initial_call: Term, reductions_per_s: int
) -> ProcessRow:
    properties = parse_property_list(info)
    queue, memory = (properties.get(item) for item in ("message_queue_len", "memory"))
    return ProcessRow(
        process=format_pid(process),
        name=get_registered_name(properties),
        initial_call=format_mfa(resolve_initial_call(properties, initial_call)),
        now=format_mfa(properties.get("current_function")),
        queue=queue if isinstance(queue, int) else 0,
        memory=memory if isinstance(memory, int) else 0,
        reductions=reductions_per_s,
    )


def format_mfa(term: Term | None) -> str:
    """Format a function as `module:function/arity`, or as `Module.function/arity` for Elixir."""
    match term:
        case (Atom() as module, Atom() as function, int(arity)):
            dot = "." if module.startswith(ELIXIR) else ":"
            return f"{display_name(module)}{dot}{function}/{arity}"
        case _:
            return ""


def display_name(name: Atom) -> str:
    return name.removeprefix(ELIXIR)[:NAME_MAX]
