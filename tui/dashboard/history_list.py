"""Moves through the list of past trouble, and opens a row's stages or its moment."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from cluster.config import SECOND
from cluster.observe.recording.stage_moments import walked_stages
from cluster.observe.state.incident_accounts import account_of
from cluster.observe.view.trouble import TroubleRow
from tui.action_names import Action
from tui.dashboard.feed import FactFeed
from tui.dashboard.pointer import LinkNavigator
from tui.dashboard.state import DashboardState
from tui.draw.frame import ScreenLink
from tui.panels.history import RowKey, format_moment, keyed_rows, position_of
from tui.scene import Scene
from tui.stage_state import StageSelection

NO_LIST: Final = "Only inspect keeps a history. Press 6 for the events."
NO_MOMENT: Final = "This has no stages, and the dashboard has no picture of that time."
_SETTLED_US: Final = SECOND
"""Time after the start of a row at which the screen is likely to show its trouble."""
_STEPS: Final[dict[Action, int]] = {"next_node": 1, "previous_node": -1, "newer": 5, "older": -5}


class HistoryList:
    def __init__(self, state: DashboardState, feed: FactFeed, pointer: LinkNavigator) -> None:
        self._state, self._feed, self._pointer = state, feed, pointer

    def try_handle_action(self, action: Action, displayed_scene: Callable[[], Scene]) -> bool:
        """Open the sheet, or handle a shortcut of the open sheet. Any other shortcut closes it."""
        selected = self._state.selection.history_row
        if action == "picture" or (selected is None and action != "history"):
            return False
        scene = displayed_scene()
        if scene.trouble is None:
            self._select(None)
            self._state.show_notice(NO_LIST)
            return True
        keys = list(keyed_rows(scene.trouble.rows))
        if selected is None:
            self._select(keys[0] if keys else RowKey(scene.now))
        elif action in _STEPS:
            if keys:
                index = position_of(selected, keys) + _STEPS[action]
                self._select(keys[max(0, min(index, len(keys) - 1))])
        elif action in ("node", "run"):
            self.open_row(selected, scene)
        else:
            self._select(None)
            return action in ("history", "back")
        return True

    def open_row(self, key: RowKey, scene: Scene) -> None:
        """Show a row's stages, or else its moment, or else its whole text."""
        rows = keyed_rows(scene.trouble.rows) if scene.trouble is not None else {}
        if not rows:
            return
        row = list(rows.values())[position_of(key, list(rows))]
        if row.incident is not None:
            end = row.incident.ended and max(row.ended, row.incident.ended)
            end = end or self._end_of_timeline()
            at = end if scene.frozen and scene.now < end else 0  # The view must know all stages.
            self._pointer.follow_link(ScreenLink("recovery", at=at))
            stages = walked_stages(account_of(scene.view, scene.now, row.incident))
            first = stages[0].name if stages else None
            stage = StageSelection(row.incident.began, first, row.incident)
            self._state.selection = replace(self._state.selection, stage=stage)
            self._state.show_notice(
                f"The failure at {format_moment(scene, row.incident.began)}. Esc returns."
            )
        elif moment := self._moment_of(row):
            self._pointer.follow_link(ScreenLink("overview", at=moment))
        else:
            self._select(key)
            self._state.show_notice(NO_MOMENT)

    def _end_of_timeline(self) -> int:
        timeline = self._feed.playback.timeline
        return self._feed.live_time() if timeline.growing else timeline.end_us

    def _moment_of(self, row: TroubleRow) -> int:
        """Return a time of the trouble that the timeline has, or 0 if it has none."""
        timeline = self._feed.playback.timeline
        start, end = max(row.began, timeline.begin_us), row.ended or self._end_of_timeline()
        if not timeline.count or start > end:
            return 0
        return min(start + _SETTLED_US, (start + end) // 2)

    def _select(self, key: RowKey | None) -> None:
        selection = self._state.selection
        self._state.selection = replace(
            selection, history_row=key, help=False, diagnosis=False, term="", scroll=0
        )
