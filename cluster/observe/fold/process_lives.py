"""Collects the observations about named processes: polls, exit signals and stopped nodes.

An exit belongs to a process only if the message has that process's ID. The conclusions are drawn in
`cluster.observe.state.process_ends`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.facts.observer import MessagesObserved, NamesObserved, WritesAudited
from cluster.observe.fold.application import apply_update, track_message
from cluster.observe.state.process_ends import KILL, is_responding
from cluster.observe.view.application import ApplicationView, LossPeriod, ProcessLife
from cluster.observe.view.clients import ClientsView
from cluster.observe.view.model import NodeView, ObservedState
from cluster.values.members import NodeId
from cluster.values.observer.observed import NamedProcess
from cluster.values.observer.process_messages import MessageUpdate, ProcessMessage, ProcessRef

Lives = tuple[ProcessLife, ...]
LIVES_MAX: Final = 2_000
_NO_EXIT_REASON: Final = (":noproc", ":noconnection")


class _History:
    """The lives in the order of their last change. A restarted node can reuse a process ID."""

    def __init__(self, lives: Lives) -> None:
        self._lives: list[ProcessLife | None] = list(lives)
        self._latest = {_identity(life.process): index for index, life in enumerate(lives)}

    def find(self, process: NamedProcess) -> ProcessLife | None:
        index = self._latest.get(_identity(process))
        return None if index is None else self._lives[index]

    def add(self, life: ProcessLife) -> None:
        self._latest[_identity(life.process)] = len(self._lives)
        self._lives.append(life)

    def update(self, life: ProcessLife) -> None:
        if (index := self._latest.get(_identity(life.process))) is not None:
            self._lives[index] = None
        self.add(life)

    def lives(self) -> Lives:
        return tuple(life for life in self._lives if life is not None)[-LIVES_MAX:]


def _identity(process: NamedProcess) -> tuple[str, ...]:
    return process.registry, process.name, process.node, process.process


def apply_name_changes(
    lives: Lives,
    at: int,
    change: NamesObserved,
    observed: ObservedState,
    nodes: Mapping[NodeId, NodeView],
) -> Lives:
    """Record the names that a poll added and removed. `observed` already includes the change."""
    is_first_list = not lives and not change.removed and len(change.added) == change.total
    if is_first_list or change.total > len(observed.processes):
        return lives  # A name can enter or leave a truncated list while its process keeps running.
    history = _History(lives)
    for process in change.removed:
        life = history.find(process) or ProcessLife(process)
        is_hidden = not is_responding(nodes.get(process.node))
        history.update(replace(life, unlisted_at=at, is_hidden=is_hidden))
    owners = Counter((each.registry, each.name) for each in observed.processes)
    owners.subtract((each.registry, each.name) for each in change.added)
    for life in history.lives():
        node = nodes.get(life.process.node)
        if not life.unlisted_at and (life.node_stopped_at or life.exit_report):
            owners[life.name] -= 1
        elif life.is_hidden and not life.node_stopped_at and node and node.process == "paused":
            owners[life.name] += 1
    for process in change.added:
        name, life = (process.registry, process.name), history.find(process)
        if life is None or life.node_stopped_at:
            history.add(ProcessLife(process, registered_at=at, is_duplicate=owners[name] > 0))
        else:
            history.update(replace(life, unlisted_at=0, is_hidden=False))
        owners[name] += 1
    return history.lives()


def apply_node_stop(lives: Lives, at: int, node: NodeId, listed: Sequence[NamedProcess]) -> Lives:
    history = _History(lives)
    for process in (*(life.process for life in lives), *listed):
        life = history.find(process) or ProcessLife(process)
        if process.node == node and not life.node_stopped_at:
            history.update(replace(life, node_stopped_at=at))
    return history.lives()


def apply_exits(lives: Lives, observed: MessagesObserved, listed: Sequence[NamedProcess]) -> Lives:
    exits = [
        message
        for message in observed.messages
        if message.kind in ("exit", "down") and message.tag not in _NO_EXIT_REASON
    ]
    if exits:
        lives = _record_exits(lives, exits, listed)
    if observed.updates:
        updates = {update.id: update for update in observed.updates}
        lives = tuple(_with_updates(life, updates) for life in lives)
    return lives


def _record_exits(
    lives: Lives, exits: list[ProcessMessage], listed: Sequence[NamedProcess]
) -> Lives:
    history = _History(lives)
    by_pid: dict[tuple[NodeId, str], list[NamedProcess]] = {}
    for process in (*(life.process for life in lives if not life.node_stopped_at), *listed):
        by_pid.setdefault((process.node, process.process), []).append(process)
    for message in exits:
        is_signal = message.kind == "exit" and not message.linked
        subject = message.receiver if is_signal else message.sender
        if not subject.pid:
            continue
        for process in by_pid.get((subject.node, subject.pid)) or _unlisted_names(subject):
            life = history.find(process) or ProcessLife(process)
            if 0 < life.node_stopped_at < message.at:
                continue
            if is_signal and _is_more_decisive(message, life):
                history.update(replace(life, exit_signal=track_message(message)))
            elif not is_signal and life.exit_report is None:
                history.update(replace(life, exit_report=track_message(message)))
    return history.lives()


def _unlisted_names(subject: ProcessRef) -> list[NamedProcess]:
    """Return the cluster-wide name of a process that no poll has listed, if it has one."""
    if not subject.registry:
        return []
    return [NamedProcess(subject.registry, subject.name, subject.node, subject.pid)]


def _is_more_decisive(signal: ProcessMessage, life: ProcessLife) -> bool:
    """Return whether a signal replaces the recorded one. The first delivered `:kill` is final."""
    earlier = life.exit_signal
    if earlier is None:
        return True
    if life.exit_report is not None and life.exit_report.message.at < signal.at:
        return False
    return earlier.message.tag != KILL or earlier.delivery in ("held", "lost")


def _with_updates(life: ProcessLife, updates: Mapping[int, MessageUpdate]) -> ProcessLife:
    signal, report = life.exit_signal, life.exit_report
    if signal is not None and signal.message.id in updates:
        life = replace(life, exit_signal=apply_update(signal, updates[signal.message.id]))
    if report is not None and report.message.id in updates:
        life = replace(life, exit_report=apply_update(report, updates[report.message.id]))
    return life


def apply_audit(
    application: ApplicationView,
    at: int,
    audit: WritesAudited,
    before: ClientsView,
    fault_times: Sequence[int],
) -> ApplicationView:
    """Keep the history of the processes if an audit has found more lost writes than the last one."""
    if audit.sampled or not before.source:
        return application
    if not audit.lost:
        return replace(application, loss=None)
    has_new_losses = audit.latest is not None and audit.latest.lost > 0
    if not has_new_losses and before.audit is not None and audit.lost <= before.audit.lost:
        return application
    earlier, began = application.loss, before.audited_at
    if new_faults := [time for time in fault_times if time > before.audited_at]:
        # A graceful shutdown has no mark, and its processes end before their node does.
        if not any(began < life.node_stopped_at < new_faults[0] for life in application.lives):
            began = new_faults[0]
    elif earlier is not None and earlier.ended == before.audited_at:
        began = earlier.began  # The previous audit didn't reach all writes.
    return replace(application, loss=LossPeriod(began, at, application.lives))
