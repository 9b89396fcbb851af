"""Receives the faults, reads and writes that the reader enters in the dashboard.

The action that the current step asks for starts the step's cue. Any other action is performed on
the cluster too, and starts a detour if it could change the results of later steps.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from cluster.lab.lab_facts import LabError
from cluster.observe.view.key_inspection import KeyCopy
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.key_operations import describe_operation
from cluster.sim.stepping.gate import ActionSummary
from cluster.sim.stepping.steps import StepCommand, StepState
from cluster.values.fault_actions import FaultRequest, requested_fault
from cluster.values.members import NodeId
from talk.deck.model import Act
from talk.learn.controls import matches_fault, matches_operation, matches_step_command
from talk.learn.session import LessonSession

BUSY: Final = "the lesson is still working. Try again when it has finished"
CHOOSE_FIRST: Final = "you haven't predicted the result. Choose an answer first"
ALREADY_DONE: Final = "you have already done this step. Go on to the next one"
_POLL_S: Final = 0.05


class LessonUserActions:
    """The dashboard's fault injector, key store and step source during a lesson."""

    def __init__(self, get_session: Callable[[], LessonSession | None]) -> None:
        self._session = get_session

    async def apply_fault(self, request: FaultRequest) -> ActionSummary:
        session = self._require_ready_session()
        fault, members = requested_fault(request), session.performance.view.nodes
        if self._try_start_cue(session, lambda act: matches_fault(act, fault, members)):
            return ""
        message = await session.backend.apply_fault(request)
        session.state.record_unplanned_change(f"You changed the cluster: {message.rstrip('.')}.")
        return "" if session.state.detour else message

    @property
    def stepping(self) -> StepState | None:
        session = self._session()
        return session.backend.stepping if session and session.state.phase != "preparing" else None

    async def step_and_describe(self, command: StepCommand) -> ActionSummary:
        session = self._require_ready_session()
        if self._try_start_cue(session, lambda act: matches_step_command(act, command)):
            return ""
        message = await session.backend.step_and_describe(command)
        session.state.record_unplanned_change(message)
        session.tick()  # The dashboard needs the facts of a step before it shows the next one.
        return message

    async def perform(self, operation: KeyOperation, view: ClusterView) -> KeyOperation:  # noqa: ARG002
        try:
            session = self._require_ready_session()
            started = self._try_start_cue(session, lambda act: matches_operation(act, operation))
        except _ActionRejectedError as error:
            return replace(operation, outcome="failed", detail=error.reason)
        state = session.state
        if started:
            while state.phase == "running" and not session.operations:  # noqa: ASYNC110
                await asyncio.sleep(_POLL_S)
            return next(iter(session.operations), operation)
        goal_key = state.step.tracked_key if state.has_unsolved_challenge else ""
        is_unrelated = operation.key not in (goal_key, *state.lesson.accessed_keys)
        if goal_key and is_unrelated and operation.is_write:
            return replace(
                operation, outcome="failed", detail=f"this challenge needs the key {goal_key}"
            )
        act = state.step.action if state.next_action in ("act", "choose") else None
        act = None if state.step.is_challenge else act
        wanted = act.request if act is not None else None
        if wanted and wanted.value and (wanted.verb, wanted.key) == (operation.verb, operation.key):
            return replace(
                operation, outcome="failed", detail=f"this step needs the value {wanted.value}"
            )
        if session.backend.stepping is not None:  # The request's messages join the waiting ones.
            state.record_unplanned_change(describe_operation(operation))
        result = await session.backend.send_operation(operation)
        if operation.is_write and operation.key in state.lesson.accessed_keys:
            state.record_unplanned_change(describe_operation(result))
        return result

    async def read_replicas(self, key: str, nodes: tuple[NodeId, ...]) -> tuple[KeyCopy, ...]:
        """Return the rows of the Keys tab. A quorum read could repair what a lesson wants to show."""
        session = self._session()
        copies = await session.backend.read_replicas(key) if session is not None else ()
        return tuple(copy for copy in copies if copy.node in nodes)

    async def stop(self) -> None:
        """Do nothing, because the app stops the session."""

    def _require_ready_session(self) -> LessonSession:
        session = self._session()
        if session is None or session.state.phase != "ready":
            raise _ActionRejectedError(BUSY)
        return session

    def _try_start_cue(self, session: LessonSession, matches: Callable[[Act], bool]) -> bool:
        """Start the current step's cue if its first action matches the user's action.

        Return whether the cue was started.
        """
        state = session.state
        act = state.step.action
        if act is None or state.detour or state.step.is_challenge or not matches(act):
            return False
        if state.next_action == "choose":
            raise _ActionRejectedError(CHOOSE_FIRST)
        if state.next_action != "act" and not state.showing_result:
            raise _ActionRejectedError(ALREADY_DONE)
        if state.next_action != "act":
            return False
        session.advance_lesson()
        return True


class _ActionRejectedError(LabError):
    def __init__(self, reason: str) -> None:
        super().__init__(f"Nothing was done, because {reason}.")
        self.reason = reason
