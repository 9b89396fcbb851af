"""Replays a link slowly enough for a visitor to see each of its actions.

Simulated time stands still while the sender reads a caption, so a link's actions can be only
milliseconds apart. The replay stops the clock just before such an action. Each action keeps its
simulated time, so the run doesn't change.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.client.demo_key.writer import WriterOrder
from cluster.config import SECOND, TimeUs
from cluster.sim.interactive.commands import (
    AdvanceTime,
    Rewind,
    SimCommand,
    SimResponse,
    StepOnce,
    UserAction,
)
from cluster.sim.interactive.links import ReplayLink
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.sim.interactive.session import WatchSession
from cluster.sim.stepping.steps import StepCommand
from cluster.values.fault_actions import requested_fault
from cluster.values.hot_key import HotKey

ACTION_SHOWN_US: Final = 4 * SECOND
"""The least real time for which an action is shown at normal speed."""
_RESULT_US: Final = SECOND


class LinkReplay:
    """Passes commands to the session that replays a link, and tracks the link's progress."""

    def __init__(self, session: WatchSession, link: ReplayLink) -> None:
        self._session = session
        self.total = sum(at > link.shown_from and _is_shown(act) for at, act in link.actions)
        """The number of actions to show after the moment at which the link opens."""
        self.pending = link.actions
        """The actions that remain to be replayed, with their times."""
        self.latest: tuple[UserAction, ...] = ()
        """The action that is being shown, or several if they have the same time."""
        self._hold_us = ACTION_SHOWN_US if self.total else 0
        """The time that must still be requested before the next action, including the first."""

    @property
    def upcoming(self) -> list[UserAction]:
        """The pending actions that will be shown."""
        return [action for _, action in self.pending if _is_shown(action)]

    @property
    def is_playing(self) -> bool:
        return bool(self.pending) or self._hold_us > 0

    def skip(self) -> TimeUs:
        """Stop showing the actions, and return the time at which the last one has its result."""
        self._hold_us, now = 0, self._session.simulation.world.now
        for at, action in self.pending[-1:]:
            return at + _RESULT_US if _is_shown(action) else at
        return now

    def handle_command(
        self, command: SimCommand, *, is_seeking: bool, is_paused: bool = False
    ) -> SimResponse:
        """Run a command. `is_seeking` means that the run must advance as fast as possible.

        While `is_paused` is true, the run advances only up to the next action.
        """
        if not self.is_playing:
            return self._session.handle_command(command)
        if isinstance(command, AdvanceTime) and not is_seeking:
            return self._advance(command, is_paused=is_paused)
        response = self._session.handle_command(command)
        self._take_replayed_actions()
        is_takeover = isinstance(command, UserAction | StepOnce) and not self.pending
        if is_takeover or isinstance(command, Rewind):
            self.pending, self._hold_us = (), 0
        return response

    def _advance(self, command: AdvanceTime, *, is_paused: bool) -> SimResponse:
        """Advance at most to the next action. `behind` keeps the caller from catching up later."""
        world, stepper = self._session.simulation.world, self._session.simulation.stepper
        if is_paused:
            self._hold_us = ACTION_SHOWN_US
        else:
            self._hold_us -= max(0, command.until - world.now)
        is_held = self._hold_us > 0
        if is_held and stepper.active:  # In step mode, any advance would perform the next action.
            return SimResponse(
                world.now, behind=True, events=world.handled, stepping=stepper.state()
            )
        until = command.until
        if self.pending:
            due, _ = self.pending[0]
            until = min(until, due - 1 if is_held else due)
        response = self._session.handle_command(replace(command, until=until))
        if replayed := tuple(filter(_is_shown, self._take_replayed_actions())):
            self.latest, self._hold_us = replayed, ACTION_SHOWN_US
        return replace(response, behind=response.behind or until < command.until)

    def _take_replayed_actions(self) -> tuple[UserAction, ...]:
        """Update `pending` from the session, and return the actions that have left it."""
        before = self.pending
        self.pending = self._session.timed_actions[len(self._session.simulation.done) :]
        return tuple(action for _, action in before[: len(before) - len(self.pending)])


def _is_shown(action: UserAction) -> bool:
    """Return False for an order that only pauses or resumes the writer and the timers."""
    if isinstance(action, WriterOrder):
        return action.verb == "write" or bool(action.second_key)
    return True


def describe_action(action: UserAction) -> str:
    """Return an action in the words of the command line, such as `kill n5`."""
    if isinstance(action, ManualRequest):
        return f"{action.label} through {action.request.node}"
    if isinstance(action, StepCommand | HotKey):
        return action.text
    if isinstance(action, WriterOrder) and action.second_key:
        return f"show the key {action.second_key}"
    if isinstance(action, WriterOrder):
        return "merge the siblings" if action.merges else "write a new value"
    return requested_fault(action).text
