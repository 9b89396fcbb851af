"""Builds the story of a named process, or of any selection of an application's messages.

A story has more steps than a panel has rows. Each step therefore has a rank, and a panel draws the
best steps that fit, in the order of their times. The order doesn't imply that one caused another.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.state.process_ends import ProcessEnd, ends_since
from cluster.observe.traces.process_rows import (
    MessageText,
    end_row,
    exchange_rows,
    message_row,
    note_row,
)
from cluster.observe.traces.sequence import SequenceRow
from cluster.observe.view.application import ProcessLife, ProcessName, TrackedMessage
from cluster.observe.view.model import ClusterView, TimelineMark
from cluster.values.members import NodeId
from cluster.values.observer.process_messages import ProcessRef

_ESSENTIAL, _PROBLEM, _FAULT, _LAST_CALL, _CONTEXT, _ROUTINE = range(6)
"""The ranks of steps, best first."""
_PENALTY: Final = 6
"""The ranks that a step loses for each similar step that is newer, or for an earlier fault."""
_STEPS_MAX: Final = 30
_LIVES_MAX: Final = 12
_POLL_LAG_US: Final = 3_000_000
_PROMPT_REPLY_US: Final = 500_000
"""The latency up to which a reply is drawn directly below its call."""


class StoryStep(NamedTuple):
    rank: int
    rows: Sequence[SequenceRow]


def _fault_marks(view: ClusterView) -> list[TimelineMark]:
    return [mark for mark in view.marks if mark.kind in ("fault", "heal")]


def latest_fault_time(view: ClusterView) -> int:
    """Return the time of the latest injected fault, or 0."""
    return max((mark.at for mark in view.marks if mark.kind == "fault"), default=0)


def process_story(view: ClusterView, name: ProcessName, text_of: MessageText) -> list[StoryStep]:
    """Return the last messages of a name's processes, their starts and ends, and the faults."""
    lives = [life for life in view.application.lives if life.name == name][-_LIVES_MAX:]
    ends = [end for end in ends_since(view, 0) if end.life in lives]
    running = [p for p in view.observed.processes if (p.registry, p.name) == name]
    running += [life.process for life in lives if not life.node_stopped_at]
    pids = {(process.node, process.process) for process in running if process.process}
    needs_last_call = {(end.life.process.node, end.life.process.process) for end in ends}

    def is_subject(process: ProcessRef) -> bool:
        if (process.registry, process.name) == name:
            return True
        return (process.node, process.pid) in pids

    def rank(tracked: TrackedMessage) -> int | None:
        message, receiver = tracked.message, tracked.message.receiver
        if message.is_background:
            return None
        if message.kind == "exit" and not message.linked and is_subject(receiver):
            return None  # The process's life has this signal.
        if is_subject(receiver):
            if tracked.problem:
                return _PROBLEM
            if (receiver.node, receiver.pid) in needs_last_call:
                needs_last_call.remove((receiver.node, receiver.pid))
                return _LAST_CALL
            return _ROUTINE
        if is_subject(message.sender) and message.kind not in ("down", "exit", "reply"):
            return _ROUTINE + _PENALTY
        return None

    steps = _message_steps(view, rank, text_of)
    fault_at = latest_fault_time(view)
    events = [*_start_steps(view, lives, ends), *_end_steps(view, lives, ends, text_of)]
    events += _name_exchange_steps(view, ends, text_of)
    for step in events:
        is_earlier = step.rows[0].fact.at < fault_at
        steps.append(step._replace(rank=step.rank + _CONTEXT) if is_earlier else step)
    return _with_faults(view, steps)


def message_story(
    view: ClusterView, is_wanted: Callable[[TrackedMessage], bool], text_of: MessageText
) -> list[StoryStep]:
    """Return the latest wanted messages. The application's own messages rank above a library's."""

    def rank(tracked: TrackedMessage) -> int | None:
        reply = view.application.messages.get(tracked.reply_id)
        if not is_wanted(tracked) and not (reply and is_wanted(reply)):
            return None
        own_rank = _LAST_CALL if tracked.problem else _ROUTINE
        if tracked.message.library in ("OTP", "masterless", ":global", ":pg"):
            return own_rank + 3 * _PENALTY
        return own_rank + 1 if tracked.message.library else own_rank

    steps = _message_steps(view, rank, text_of)
    has_problem = any(step.rank == _LAST_CALL for step in steps)
    return _with_faults(view, steps) if has_problem else steps


def _message_steps(
    view: ClusterView, rank_of: Callable[[TrackedMessage], int | None], text_of: MessageText
) -> list[StoryStep]:
    """Return the best messages. `rank_of` sees the newest first, and returns None to omit one."""
    application, fault_at = view.application, latest_fault_time(view)
    boundaries = [mark.at for mark in _fault_marks(view)]
    first_period = bisect_right(boundaries, fault_at - 1)
    newer: Counter[Hashable] = Counter()
    ranked: list[tuple[int, TrackedMessage]] = []
    for tracked in reversed(application.messages.values()):
        message = tracked.message
        # Routine messages appear once per count, because they would scroll too fast to be read.
        due = message.at + (_PROMPT_REPLY_US if tracked.answer == "waiting" else 0)
        is_too_new = 0 < application.counted_at < due and not tracked.problem
        if is_too_new or message.call_id in application.messages:
            continue
        if (rank := rank_of(tracked)) is None:
            continue
        period = bisect_right(boundaries, message.at)
        reply = application.messages.get(tracked.reply_id)
        problem = tracked.problem or (reply.problem if reply else "")
        similar = period, message.receiver.node, message.kind, message.library, problem
        rank += _PENALTY * (newer[similar] + max(0, first_period - period))
        newer[similar] += 1
        ranked.append((rank, tracked))
    ranked.sort(key=lambda entry: entry[0])
    return [
        StoryStep(rank, exchange_rows(tracked, application.messages.get(tracked.reply_id), text_of))
        for rank, tracked in ranked[:_STEPS_MAX]
    ]


def _start_time(view: ClusterView, life: ProcessLife) -> int:
    """Return the time of a process's first trace. A message can precede the poll that lists it."""
    identity = life.process.node, life.process.process
    for tracked in view.application.messages.values():
        message = tracked.message
        if 0 <= life.registered_at - message.at < _POLL_LAG_US:
            parties = ((each.node, each.pid) for each in (message.sender, message.receiver))
            if identity in parties:
                return message.at - 1
    return life.registered_at


def _start_steps(
    view: ClusterView, lives: list[ProcessLife], ends: list[ProcessEnd]
) -> Iterator[StoryStep]:
    for life in lives:
        at, name, node = _start_time(view, life), life.process.name, life.process.node
        if life.is_duplicate:
            labels = (f"a second {name} starts", "a duplicate starts")
            yield StoryStep(_ESSENTIAL, [note_row(at, node, labels, "warn", "decision")])
        elif earlier := [end.at for end in ends if end.at <= life.registered_at]:
            at = max(at, max(earlier) + 1)
            labels = (f"a new {name} starts", "a new process starts")
            yield StoryStep(_ESSENTIAL, [note_row(at, node, labels, "good")])
        elif at:
            yield StoryStep(_ROUTINE, [note_row(at, node, (f"{name} starts", "starts"), "good")])


def _end_steps(
    view: ClusterView, lives: list[ProcessLife], ends: list[ProcessEnd], text_of: MessageText
) -> Iterator[StoryStep]:
    for life in lives:
        if life.exit_signal is not None:
            yield StoryStep(_ESSENTIAL, [message_row(life.exit_signal, text_of)])
    for end in ends:
        yield StoryStep(_ESSENTIAL, [end_row(end)])
        report = end.life.exit_report
        # A `DOWN` that ended a call is drawn with that call.
        if report is not None and report.message.call_id not in view.application.messages:
            rank = _ROUTINE + _PENALTY if end.signal else _CONTEXT
            yield StoryStep(rank, [message_row(report, text_of)])


def _name_exchange_steps(
    view: ClusterView, ends: list[ProcessEnd], text_of: MessageText
) -> list[StoryStep]:
    """Return the last message with which `:global` exchanged names before a process ended."""
    if not ends or ends[-1].life.process.registry != ":global":
        return []
    end, fault_at = max(ends, key=lambda each: each.at), latest_fault_time(view)
    for tracked in reversed(view.application.messages.values()):
        message = tracked.message
        is_exchange = (message.library, message.tag) == (":global", ":exchange")
        if is_exchange and fault_at <= message.at <= end.at:
            row = message_row(tracked, text_of)
            if not tracked.problem:
                row = replace(
                    row, labels=(":global exchanges names", ":global :exchange", message.tag)
                )
            return [StoryStep(_CONTEXT, [row])]
    return []


def _with_faults(view: ClusterView, steps: list[StoryStep]) -> list[StoryStep]:
    if not steps:
        return steps
    nodes = {node for step in steps for row in step.rows for node in (row.source, row.target)}
    lanes = sorted(nodes, key=lambda node: (len(node), node))
    middle = lanes[len(lanes) // 2]
    fault_at, first_at = latest_fault_time(view), min(step.rows[0].fact.at for step in steps)
    for mark in _fault_marks(view)[-_STEPS_MAX:]:
        if mark.at >= min(first_at, fault_at or first_at):
            role = "bad" if mark.kind == "fault" else "title"
            row = note_row(mark.at, middle, (_without_host(mark.label, middle),), role)
            steps.append(StoryStep(_FAULT if mark.at >= fault_at else _CONTEXT, [row]))
    return steps


def _without_host(label: str, node: NodeId) -> str:
    return label.replace(f"@{node.partition('@')[2]}", "")


def fit_story(steps: Sequence[StoryStep], rows_max: int) -> tuple[SequenceRow, ...]:
    """Return the rows of the best steps that fit, in the order of their times."""
    placed: list[tuple[int, int, SequenceRow]] = []
    by_rank = sorted(enumerate(steps), key=lambda each: (each[1].rank, -each[1].rows[0].fact.at))
    for index, step in by_rank:
        if len(placed) + len(step.rows) > rows_max:
            continue
        began = step.rows[0].fact.at
        for row in step.rows:
            is_prompt = row.kind != "delayed message" and row.fact.at - began <= _PROMPT_REPLY_US
            placed.append((began if is_prompt else row.fact.at, index, row))
    placed.sort(key=lambda each: each[:2])
    return tuple(row for _, _, row in placed)
