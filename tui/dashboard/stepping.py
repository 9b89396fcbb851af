"""Turns the keys and commands of step mode into `StepCommand`s, and undoes steps on all tabs."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from cluster.lab.lab_facts import LabError
from cluster.observe.view.model import ClusterView
from cluster.runtime.tasks import TaskSet
from cluster.sim.stepping.steps import StepCommand, StepMessage, StepState, StepVerb
from cluster.util.grammar import capitalized
from tui.action_names import Action
from tui.dashboard.feed import FactFeed
from tui.dashboard.key_tab.key_controls import KeyValueControls
from tui.dashboard.selection import open_screen
from tui.dashboard.state import DashboardState
from tui.step_mode import StepModeView, Steppable

SIMULATOR_ONLY: Final = (
    "Only the simulator can control single messages. Start it with the sim command."
)
NOTHING_WAITS: Final = (
    "No message is waiting. Press w to write a key, or type :get KEY or :probe n1 n2."
)
NOT_A_MESSAGE: Final = "A timer can only fire. Press enter, or select a message."
STANDS_STILL: Final = "Time stands still in step mode. Press space to leave it."
QUEUED_MAX: Final = 32
_MESSAGE_VERBS: Final[dict[Action, StepVerb]] = {"node": "deliver", "drop": "drop", "hold": "hold"}
_MOVES: Final[dict[Action, int]] = {"next_node": 1, "previous_node": -1, "right": 1, "left": -1}


class StepModeControls:
    """The selection in step mode. Keys are handled in order, each after the previous step is done."""

    def __init__(
        self,
        state: DashboardState,
        feed: FactFeed,
        keys: KeyValueControls,
        source: Steppable | None,
    ) -> None:
        self._state, self._feed, self._keys, self.source = state, feed, keys, source
        self.view: StepModeView | None = None
        self.on_undo: Callable[[ClusterView], None] = lambda _view: None
        """Callback that returns the dashboard to the view of an earlier step."""
        self._views: dict[int, ClusterView] = {}
        """The view of the cluster after each step."""
        self._lock = asyncio.Lock()
        self._tasks = TaskSet()

    @property
    def busy(self) -> bool:
        """Whether a key or a command is still being handled."""
        return bool(self._tasks)

    def sync_with_simulator(self) -> None:
        """Follow the simulation's state. Call this method after the facts of a step have arrived."""
        old, new = self.view, self.source.stepping if self.source is not None else None
        self._keys.operations.stepping = new is not None
        if new == (old.state if old is not None else None):
            return
        if self.busy or not self._state.is_announcing:
            self._state.show_notice("")
        if new is None:
            self.view, self._views = None, {}
            return
        if old is None:
            self._feed.playback.apply_command("live", self._feed.live_time())
            self._state.selection = open_screen(self._state.selection, self._state.step_screen)
        self.view = StepModeView(
            new, _default_selection_index(new), old is not None and old.shows_background
        )
        if old is not None and new.steps < old.state.steps and new.steps in self._views:
            operations = self._keys.operations
            kept = tuple(each for each in operations.finished if (each.step or 0) <= new.serial)
            self.on_undo(self._views[new.steps])
            operations.finished = kept
        self._feed.apply_all_facts()
        self._views[new.steps] = self._feed.view

    def try_handle_action(self, action: Action) -> bool:
        """Handle a shortcut. Return False if step mode has no use for it."""
        selection = self._state.selection
        if action == "step_mode" and self.view is None:
            self.run(StepCommand("step"))
        elif action == "step_mode":
            self._state.selection = open_screen(selection, "messages")
        elif self.view is None or not self._feed.playback.is_following_live:
            return action in ("drop", "hold")
        elif action == "freeze":
            self.run(StepCommand("run"))
        elif action in ("step_on", "step_event", "live"):
            self._state.show_notice(STANDS_STILL)
        elif not self._state.is_step_tab_open or selection.has_text_sheet or selection.term:
            return action in ("drop", "hold")
        elif action in (*_MESSAGE_VERBS, *_MOVES, "return", "gossip"):
            self._enqueue(lambda: self._handle_key(action))
        else:
            return False
        return True

    def run(self, command: StepCommand) -> None:
        """Apply a command after the earlier ones."""
        self._enqueue(lambda: command)

    def select_message_or_timer(self, index: int) -> None:
        """Select a message or a timer by its position."""
        if self.view is not None:
            self.view = replace(self.view, selected=index % max(1, len(self.view.pending_items)))

    def _handle_key(self, action: Action) -> StepCommand | None:
        if (view := self.view) is None:
            return None
        if action == "return":
            return StepCommand("back")
        if action == "gossip":
            self.view = replace(view, shows_background=not view.shows_background)
        elif action in ("left", "right"):
            self._select_adjacent_node(_MOVES[action])
        elif action in _MOVES:
            self.select_message_or_timer(view.selected + _MOVES[action])
        elif not isinstance(choice := view.selected_item, StepMessage):
            if choice is not None and action == "node":
                return view.state.fire_timer_command(view.selected - len(view.state.messages))
            self._state.show_notice(NOTHING_WAITS if choice is None else NOT_A_MESSAGE)
        elif action == "hold" and choice.fate == "held":
            self._state.show_notice("This message is already held. Press enter to deliver it.")
        else:
            return choice.to_command(_MESSAGE_VERBS[action])
        return None

    def _select_adjacent_node(self, direction: int) -> None:
        """Select the next node, or no node after the last one."""
        names, selection = [None, *self._feed.view.nodes], self._state.selection
        index = names.index(selection.selected) if selection.selected in names else 0
        self._state.selection = replace(selection, selected=names[(index + direction) % len(names)])

    def _enqueue(self, get_command: Callable[[], StepCommand | None]) -> None:
        if self.source is None:
            self._state.show_notice(SIMULATOR_ONLY)
        elif len(self._tasks) < QUEUED_MAX:
            self._tasks.spawn(self._apply_command(self.source, get_command))

    async def _apply_command(
        self, source: Steppable, get_command: Callable[[], StepCommand | None]
    ) -> None:
        async with self._lock:
            try:
                if (command := get_command()) is not None:
                    message = await source.step_and_describe(command)
                    self.sync_with_simulator()
                    on_screen = self.view is not None and self._state.is_step_tab_open
                    if not on_screen or command.verb == "back":
                        self._state.show_notice(message)
            except LabError as error:
                self._state.show_notice(f"{capitalized(str(error))}.")
            self._state.request_repaint()

    async def stop(self) -> None:
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)


def _default_selection_index(state: StepState) -> int:
    """Return the index of the first message that is neither held nor blocked. Without one, return the
    index of the first timer, or else 0.
    """
    free = (i for i, m in enumerate(state.messages) if m.fate == "waiting" and not m.behind)
    return next(free, len(state.messages) if state.timers else 0)
