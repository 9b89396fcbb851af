"""Runs the offers of `tui.actions`, and keeps the state of the menu that shows them.

A click on a node or a message opens the menu beside it. The menu doesn't take the keyboard until
the user presses `o`, so shortcuts work after a click as they do after selecting with the arrows.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, Protocol

from msgspec.structs import replace

from tui.action_names import Action, Submenu
from tui.actions.available import submenu_offers
from tui.actions.data import offer_of_write
from tui.actions.model import (
    CANCEL,
    AdvanceExperiment,
    Cancel,
    FollowKey,
    LessonCommand,
    Offer,
    OfferCommand,
    OfferGroup,
    OpenSubmenu,
    ReplaceCuts,
    SelectItem,
    SelectNode,
    StartExperiment,
)
from tui.actions.steps import describe_item
from tui.dashboard.actions import FaultQueue
from tui.dashboard.command_line import CommandLine
from tui.dashboard.demo.runner import ExperimentRunner
from tui.dashboard.key_tab.key_controls import KeyValueControls
from tui.dashboard.state import DashboardState
from tui.dashboard.stepping import StepModeControls
from tui.draw.frame import ClickRegion, Frame
from tui.scene import Scene
from tui.sheets.action_menu import MenuView, paint_action_menu, paint_prompt_buttons

NODE_GROUPS: Final[tuple[OfferGroup, ...]] = ("node", "data")
MESSAGE_GROUPS: Final[tuple[OfferGroup, ...]] = ("message",)
ALL_GROUPS: Final[tuple[OfferGroup, ...]] = ("message", "steps", "node", "data", "cluster")
_DEFAULTS: Final = ("deliver", "fire", "write")
_MOVES: Final[dict[Action, int]] = {"next_node": 1, "previous_node": -1}


class MenuHost(Protocol):
    """The parts of the dashboard that offers act on."""

    state: DashboardState
    keys: KeyValueControls
    faults: FaultQueue
    steps: StepModeControls
    command_line: CommandLine
    experiments: ExperimentRunner

    def displayed_scene(self) -> Scene: ...
    def offers(self, scene: Scene) -> list[Offer]: ...
    def run_lesson_command(self, command: LessonCommand) -> None: ...


@dataclass
class ActionMenu:
    host: MenuHost
    groups: tuple[OfferGroup, ...] = ()
    """The groups that the menu shows. It is closed if there are none."""
    anchor: ClickRegion | None = None
    submenu: Submenu | None = None
    highlighted: str | None = None
    """The ID of the offer that Enter performs, or None if the menu doesn't have the keyboard."""
    first_row: int = 0
    """The index of the first visible offer in a menu that is higher than the screen."""

    @property
    def is_open(self) -> bool:
        return bool(self.groups) or self.submenu is not None

    def open(self, groups: tuple[OfferGroup, ...], anchor: ClickRegion | None = None) -> None:
        self.close()
        self.groups, self.anchor = groups, anchor

    def close(self) -> None:
        self.groups, self.anchor, self.highlighted = (), None, None
        self.submenu, self.first_row = None, 0

    def prompt_offers(self, scene: Scene) -> list[Offer]:
        """Return the offers of the open prompt or submenu, or an empty list if none is open."""
        if (write := self.host.command_line.pending_write) is not None:
            return [replace(offer_of_write(scene, write), group="prompt"), CANCEL]
        if scene.typing is not None or self.host.faults.awaits_confirmation:
            return [CANCEL]
        if self.submenu == "experiments":
            return [*self.host.experiments.progress.menu_offers(scene), CANCEL]
        if self.submenu is not None:
            return submenu_offers(scene, self.submenu)
        return []

    def cancel_prompt(self) -> None:
        """Close the open prompt or confirmation, as Escape does."""
        host = self.host
        host.faults.try_answer_confirmation("escape")
        if host.command_line.input_line is not None:
            host.command_line.handle_key("escape", None)
        if host.keys.inspector.is_prompt_open:
            host.keys.inspector.handle_key("escape", None)

    def run(self, command: OfferCommand) -> None:
        host = self.host
        self.cancel_prompt()
        if isinstance(command, OpenSubmenu):
            self._show_submenu(command.name)
            return
        if self.submenu in ("key", "quorums"):
            self._show_submenu(None)  # The user's next choice is usually a read or a write.
        else:
            self.close()
        if isinstance(command, SelectNode):
            host.state.selection = replace(host.state.selection, selected=command.node)
        elif isinstance(command, SelectItem):
            host.steps.select_message_or_timer(command.index)
        elif isinstance(command, FollowKey):
            host.keys.track_key(command.key)
        elif isinstance(command, ReplaceCuts):
            host.faults.replace_cuts(command.faults)
        elif isinstance(command, StartExperiment):
            host.experiments.start(command, host.displayed_scene())
        elif isinstance(command, AdvanceExperiment):
            host.experiments.advance()
        elif isinstance(command, LessonCommand):
            host.run_lesson_command(command)
        elif not isinstance(command, Cancel):
            host.command_line.execute(command)

    def _show_submenu(self, submenu: Submenu | None) -> None:
        self.submenu, self.first_row = submenu, 0
        if self.highlighted is not None:
            self._highlight_default()

    def _highlight_default(self) -> None:
        """Highlight the next step or the write if one is offered, so that Enter causes no fault."""
        ids = [row.id for row in self._rows(self.host.displayed_scene())]
        self.highlighted = next((each for each in ids if each in _DEFAULTS), ids[0])

    def try_handle_action(self, action: Action) -> bool:
        """Handle a shortcut. One that the menu doesn't use closes it, and False is returned."""
        if action == "menu" and self.highlighted is None:
            self.groups = self.groups or ALL_GROUPS
            self._highlight_default()
            return True
        if not self.is_open:
            return False
        if self.highlighted is None or action not in (*_MOVES, "node", "run"):
            self.close()
            return action in ("back", "menu")
        rows = self._rows(self.host.displayed_scene())
        ids = [row.id for row in rows]
        if self.highlighted not in ids:  # Enter must not perform the offer that took its place.
            self._highlight_default()
        elif action in _MOVES:
            self.highlighted = ids[(ids.index(self.highlighted) + _MOVES[action]) % len(ids)]
        else:
            self.run(rows[ids.index(self.highlighted)].command)
        return True

    def _rows(self, scene: Scene) -> list[Offer]:
        offers = self.host.offers(scene)
        if self.submenu is not None:
            return offers
        return [*(offer for offer in offers if offer.group in self.groups), CANCEL]

    def paint(self, frame: Frame, scene: Scene) -> Frame:
        """Return the frame with the open menu, or with the buttons of the write prompt."""
        if self.host.command_line.is_write_prompt_open:
            frame = frame.copy()
            paint_prompt_buttons(frame, self.prompt_offers(scene))
        elif self.is_open:
            frame = frame.copy()
            menu = MenuView(self._title(scene), self._rows(scene), self.highlighted, self.first_row)
            paint_action_menu(frame, scene, menu, self.anchor)
        return frame

    def _title(self, scene: Scene) -> str:
        item = scene.stepping.selected_item if scene.stepping is not None else None
        if item is not None and "message" in self.groups and self.submenu is None:
            return describe_item(item)
        if self.submenu == "experiments":
            return "Experiments"
        return scene.selected or "Actions"
