"""Measures how an external system recovers from the failure of a node.

The stages come from three sources: the named processes that the node ran, the hints that its peers
store for it, and the stages that the adapter reports. All times are the times of polls.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.observe.polling.grouping import group_pairs
from cluster.observe.polling.poll import Poll, reported_states
from cluster.observe.sources.sanitize import sanitize_recovery_stage
from cluster.observe.view.rooms import RECOVERIES_MAX
from cluster.util.grammar import joined
from cluster.values.members import NOBODY, MemberState, NodeId, natural_sort_key
from cluster.values.observer.observed import NamedProcess, NodeRecovery, ProcessMove, RecoveryStage

MOVES_MAX: Final = 200
"""Maximum number of processes that are listed for one failure. Further ones are only counted."""
STAGES_MAX: Final = 8
"""Maximum number of stages that an adapter can report for one failure."""
RESTART_WAIT_US: Final = 60_000_000
"""Time after which a supervised process that is still missing is no longer expected to restart."""
RESTART: Final = "Restart"
NOT_RESTARTED: Final = "Not restarted"
STORE_HINTS: Final = "Store hints"
DELIVER_HINTS: Final = "Deliver hints"


def down_nodes(poll: Poll) -> frozenset[NodeId]:
    """Return the nodes that don't respond, and that no responding node considers alive."""
    absent = {name for row in poll.rows.values() for name in row.opinions.keys() - poll.rows.keys()}
    absent |= poll.silent.keys()
    return frozenset(name for name in absent if not _is_alive_for_any_peer(poll, name))


def _is_alive_for_any_peer(poll: Poll, name: NodeId) -> bool:
    opinions = (row.opinions.get(name) for row in poll.rows.values() if row.name != name)
    return any(opinion is not None and opinion.state is MemberState.ALIVE for opinion in opinions)


class _NodeFailure(Struct):
    subject: NodeId
    began: int
    moves: list[ProcessMove] = []
    derived: dict[str, RecoveryStage] = {}
    reported: dict[str, RecoveryStage] = {}
    published: NodeRecovery | None = None
    was_absent: bool = False
    """Whether the node was down or unreadable in the previous poll."""


class RecoveryTracker:
    """A tracker that follows each node's recovery from its latest failure across successive polls."""

    def __init__(self) -> None:
        self._failures: dict[NodeId, _NodeFailure] = {}
        self._down: frozenset[NodeId] = frozenset()
        self._responded_at: dict[NodeId, int] = {}
        self._processes: Sequence[NamedProcess] = ()
        self._hosted: dict[NodeId, list[NamedProcess]] = {}
        """The processes of each node when it last responded."""
        self._hints: dict[NodeId, dict[NodeId, int]] = {}
        """The hints that each node stored for each target when it last responded."""

    def update(
        self,
        poll: Poll,
        down: frozenset[NodeId],
        processes: Sequence[NamedProcess] | None,
        *,
        latest: Poll | None = None,
    ) -> list[NodeRecovery]:
        """Record the results of one poll, and return the recoveries that changed.

        `processes` is None if the poll didn't read the named processes. If the poll read only some
        nodes, `latest` also has the most recent reports of the other nodes.
        """
        latest = latest or poll
        for name in sorted(down - self._down):
            self._record_failure(name, poll.at, self._hosted.pop(name, []))
        self._down = down
        self._responded_at |= dict.fromkeys(poll.rows, poll.at)
        if processes is not None:
            self._record_process_hosts(poll, processes)
        for row in poll.rows.values():
            self._hints[row.name] = {hint.target: hint.count for hint in row.hints if hint.count}
        hints = sum(map(Counter, filter(None, self._hints.values())), Counter[NodeId]())
        stages = [sanitize_recovery_stage(stage) for stage in poll.recovery]
        for name in dict.fromkeys((*hints, *(stage.subject for stage in stages))):
            if name not in self._failures and len(self._failures) < RECOVERIES_MAX:
                self._record_failure(name, poll.at, [])
        changed: list[NodeRecovery] = []
        for failure in self._failures.values():
            name = failure.subject
            if processes is not None:
                _record_process_restarts(failure, processes, poll, down)
            _update_process_recovery_stages(failure, poll.at)
            unit = poll.engine_info.hint_unit if poll.engine_info is not None else "hints"
            is_away = name in down or (
                bool(hints[name]) and not _is_alive_for_any_peer(latest, name)
            )
            states = reported_states(latest.rows, name)
            if MemberState.LEFT in states and MemberState.ALIVE not in states:
                _drop_unfinished_hint_stages(failure)
            else:
                _update_hinted_handoff_stages(failure, hints[name], unit, poll.at, is_down=is_away)
            own = [stage for stage in stages if stage.subject == name]
            is_absent = name in down or name in poll.silent
            _update_reported_stages(failure, own[:STAGES_MAX], poll.at, is_absent=is_absent)
            recovery = _summarize_recovery(failure)
            if recovery != failure.published and (recovery.stages or failure.published):
                failure.published = recovery
                changed.append(recovery)
        return changed

    def _record_failure(
        self, name: NodeId, time_us: int, hosted_processes: list[NamedProcess]
    ) -> None:
        self._failures.pop(name, None)
        if len(self._failures) >= RECOVERIES_MAX:
            del self._failures[next(iter(self._failures))]
        hosted_processes = sorted(hosted_processes, key=lambda p: (p.registry, len(p.name), p.name))
        moves = [
            ProcessMove(p.registry, p.name, p.restarted_by, NOBODY, 0) for p in hosted_processes
        ]
        self._failures[name] = _NodeFailure(name, self._responded_at.get(name, time_us), moves)

    def _record_process_hosts(self, poll: Poll, processes: Sequence[NamedProcess]) -> None:
        if processes is self._processes and self._hosted.keys() >= poll.rows.keys():
            return
        self._processes = processes
        hosted = group_pairs((process.node, process) for process in processes)
        self._hosted |= {name: hosted.get(name, []) for name in poll.rows}


def _record_process_restarts(
    failure: _NodeFailure, processes: Sequence[NamedProcess], poll: Poll, down: Collection[NodeId]
) -> None:
    if all(move.at for move in failure.moves):
        return
    # A registry can still list the old process, so the failed node counts only if it responds.
    stale = {*down, *({failure.subject} - poll.rows.keys())}
    hosts = {(p.registry, p.name): p.node for p in processes if p.node not in stale}
    failure.moves = [
        replace(move, node=host, at=poll.at)
        if not move.at and (host := hosts.get((move.registry, move.name)))
        else move
        for move in failure.moves
    ]


def _update_process_recovery_stages(failure: _NodeFailure, time_us: int) -> None:
    subject, stages = failure.subject, failure.derived
    overdue = time_us - failure.began >= RESTART_WAIT_US
    tracked = [move for move in failure.moves if move.at or (move.restarted_by and not overdue)]
    stages.pop(RESTART, None)
    stages.pop(NOT_RESTARTED, None)
    if tracked:
        done = sum(1 for move in tracked if move.at)
        supervisors = sorted({NodeId(move.restarted_by) for move in tracked if move.restarted_by})
        actor = joined(supervisors) if 0 < len(supervisors) <= 2 else "Their supervisors"
        verb = "restarts" if len(supervisors) == 1 else "restart"
        detail = f"{actor} {verb} the processes of {subject} on other nodes."
        stage = RecoveryStage(subject, RESTART, "running", detail, done, len(tracked), "processes")
        if done == len(tracked):
            detail = f"These processes of {subject} are running again."
            stage = replace(stage, state="done", detail=detail, ended_at=max(m.at for m in tracked))
        stages[RESTART] = replace(stage, started_at=failure.began)
    if missing := len(failure.moves) - len(tracked):
        detail = (
            f"These processes have not restarted within {RESTART_WAIT_US // 1_000_000} s."
            if any(move.restarted_by and not move.at for move in failure.moves) and overdue
            else "No known supervisor restarts these processes on another node."
        )
        stages[NOT_RESTARTED] = RecoveryStage(
            subject, NOT_RESTARTED, "manual", detail, 0, missing, "processes"
        )


def _drop_unfinished_hint_stages(failure: _NodeFailure) -> None:
    """Remove the stages that wait for a node to return, because a former member never does."""
    for label in (STORE_HINTS, DELIVER_HINTS):
        if label in failure.derived and failure.derived[label].state != "done":
            del failure.derived[label]


def _update_hinted_handoff_stages(
    failure: _NodeFailure, hint_count: int, hint_unit: str, time_us: int, *, is_down: bool
) -> None:
    subject, stages = failure.subject, failure.derived
    store, deliver = stages.get(STORE_HINTS), stages.get(DELIVER_HINTS)
    if hint_count and (deliver is None or deliver.state == "done"):
        stages.pop(STORE_HINTS, None)
        store, deliver = None, RecoveryStage(subject, DELIVER_HINTS, "waiting", unit=hint_unit)
    if deliver is None or deliver.state in ("done", "manual"):
        return
    if is_down:
        detail = f"Other nodes store the writes for {subject} as hints."
        store = store or RecoveryStage(
            subject, STORE_HINTS, "running", detail, 0, 0, hint_unit, time_us
        )
        store = replace(store, state="running", done=max(store.done, hint_count), ended_at=0)
        detail = f"The hints are delivered when {subject} returns."
        deliver = RecoveryStage(subject, DELIVER_HINTS, "waiting", detail, 0, hint_count, hint_unit)
        if not hint_count:
            store = replace(store, state="done", ended_at=time_us)
            detail = f"The hints disappeared before {subject} returned, so it needs a repair."
            deliver = replace(deliver, state="manual", detail=detail)
    else:
        if store is not None and store.state == "running":
            store = replace(store, state="done", ended_at=time_us)
        total = max(deliver.total, hint_count)
        started_at = deliver.started_at or time_us
        detail = f"{subject} receives the writes that it missed."
        deliver = RecoveryStage(
            subject,
            DELIVER_HINTS,
            "running",
            detail,
            total - hint_count,
            total,
            hint_unit,
            started_at,
        )
        if not hint_count:
            detail = f"No hints for {subject} remain."
            deliver = replace(deliver, state="done", detail=detail, ended_at=time_us)
    stages.pop(DELIVER_HINTS, None)
    stages |= {stage.label: stage for stage in (store, deliver) if stage is not None}


def _update_reported_stages(
    failure: _NodeFailure, reported: list[RecoveryStage], time_us: int, *, is_absent: bool
) -> None:
    """Store the recovery stages that an adapter reports, and add their start and end times.

    If the adapter no longer reports a stage that was running, the stage is marked as done. If the node
    has become absent at the same time, the stage was interrupted instead, and it is dropped.
    """
    old, current = failure.reported, {stage.label: stage for stage in reported}
    is_interrupted, failure.was_absent = is_absent and not failure.was_absent, is_absent
    stages: dict[str, RecoveryStage] = {}
    for label, stage in (old | current).items():
        before = old.get(label, stage)
        if label not in current:
            if stage.state == "running" and not is_interrupted:
                stages[label] = replace(stage, state="done", done=stage.total, ended_at=time_us)
            elif stage.state == "done":
                stages[label] = stage
        elif stage.state == "running":
            started = stage.started_at or (before.started_at if before.state == "running" else 0)
            stages[label] = replace(stage, started_at=started or time_us, ended_at=0)
        elif stage.state == "done":
            ended = stage.ended_at or before.ended_at or time_us
            started = stage.started_at or before.started_at or ended
            stages[label] = replace(stage, started_at=started, ended_at=ended)
        else:
            stages[label] = stage
    failure.reported = dict(list(stages.items())[-STAGES_MAX:])


def _summarize_recovery(failure: _NodeFailure) -> NodeRecovery:
    moves = sorted(failure.moves, key=lambda move: (move.at, move.registry, move.name))
    hosts = Counter(move.node for move in moves if move.at)
    order = (RESTART, NOT_RESTARTED, STORE_HINTS, DELIVER_HINTS)
    derived = [failure.derived[label] for label in order if label in failure.derived]
    return NodeRecovery(
        failure.subject,
        failure.began,
        (*derived, *failure.reported.values()),
        tuple(moves[:MOVES_MAX]),
        len(moves),
        tuple(sorted(hosts.items(), key=lambda item: natural_sort_key(item[0]))),
    )
