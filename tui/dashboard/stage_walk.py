"""Walks through the stages of an incident, by pausing the playback at one moment of each."""

from __future__ import annotations

from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.config import SECOND
from cluster.observe.recording.playback import Player
from cluster.observe.recording.stage_moments import (
    account_at,
    find_account,
    stage_cards,
    stage_moment,
    walked_stages,
)
from cluster.observe.state.incident_accounts import IncidentAccount, incident_accounts
from cluster.observe.view.episodes.model import episode_id_of
from cluster.observe.view.model import ClusterView
from cluster.observe.view.screen_names import ScreenName
from cluster.runtime import clock
from tui.action_names import Action
from tui.dashboard.feed import FactFeed
from tui.dashboard.selection import open_screen
from tui.dashboard.state import DashboardState
from tui.explain.stage_selection import selection_of
from tui.explain.stages import displayed_incident, scene_incident
from tui.scene import Scene, can_walk
from tui.stage_state import WalkStop

NO_HISTORY: Final = "The history starts after this failure. ← and → show its stages."
NOT_BEGUN: Final = "That stage hasn't happened."
ENDED: Final = "The walk has ended. Press r to repeat it."
_EXTRA_PRESS_US: Final = 2 * SECOND
"""Time after the last stop, or after an ignored press, in which Space doesn't pause the display."""
_STEPS: Final[dict[Action, int]] = {"freeze": 1, "right": 1, "newer": 1, "left": -1, "older": -1}


class _Route(NamedTuple):
    incident: IncidentAccount
    view: ClusterView
    """The view that knows most about the incident."""
    now: int
    origin: Player
    origin_screen: ScreenName


class _Visit(NamedTuple):
    route: _Route
    player: Player
    stop: WalkStop


class StageWalk:
    def __init__(self, state: DashboardState, feed: FactFeed) -> None:
        self._state, self._feed = state, feed
        self._latest: _Visit | None = None
        self._ignores_space_until = 0

    @property
    def _visit(self) -> _Visit | None:
        """The current stop with its route. Any other move of the playback ends the walk."""
        latest = self._latest
        return latest if latest and latest.player is self._feed.playback.player else None

    @property
    def stop(self) -> WalkStop | None:
        return visit.stop if (visit := self._visit) else None

    def try_open(self, scene: Scene, stage_name: str = "") -> bool:
        """Show the named stage, or else the first. Return False if there is no incident to walk."""
        route = visit.route if (visit := self._visit) else self._plan(scene, stage_name)
        if route is None or not (stages := walked_stages(route.incident)):
            return False
        index = next((i for i, each in enumerate(stages) if stage_name in ("", each.name)), None)
        if index is None:
            self._state.show_notice(NOT_BEGUN)
        elif route.incident.began >= self._feed.playback.timeline.begin_us:
            self._show(route, index)
        else:
            selection = open_screen(self._state.selection, "recovery")
            if selection.selected not in route.incident.subjects:
                selection = replace(selection, selected=None)  # It could have another incident.
            chosen = selection.stage.chosen if selection.stage is not None else None
            stage = replace(selection_of(route.incident, stages[index].name), chosen=chosen)
            self._state.selection = replace(selection, stage=stage)
            self._state.show_notice(NO_HISTORY)
        return True

    def try_handle_action(self, action: Action) -> bool:
        """Handle a shortcut that moves within the walk or ends it. Other tabs keep their keys."""
        if (visit := self._visit) is None:
            return self._try_ignore_extra_press(action)
        is_shown = self._state.selection.screen == "overview"
        if is_shown and action in _STEPS:
            index = max(0, visit.stop.index + _STEPS[action])
            if index < visit.stop.count:
                self._show(visit.route, index)
            else:
                self._leave(visit.route)
                self._ignores_space_until = clock.now() + _EXTRA_PRESS_US
            return True
        is_return = action == "live" or (is_shown and action == "back")
        if is_return or action in ("diagnosis", "write"):  # Both concern the present.
            self._leave(visit.route)
        return is_return

    def _try_ignore_extra_press(self, action: Action) -> bool:
        is_extra = action == "freeze" and clock.now() < self._ignores_space_until
        self._ignores_space_until = clock.now() + _EXTRA_PRESS_US if is_extra else 0
        if is_extra:
            self._state.show_notice(ENDED)
        return is_extra

    def _plan(self, scene: Scene, stage_name: str) -> _Route | None:
        """Choose the displayed incident. Before any failure, choose the history's first incident.

        If the user has chosen neither an incident nor a stage, the followed key decides between
        failures that overlap.
        """
        if not can_walk(scene):
            return None
        playback, screen = self._feed.playback, self._state.selection.screen
        timeline = playback.timeline
        view, now, origin = self._feed.view, self._feed.live_time(), Player()
        if not timeline.growing:
            view, now, origin = timeline.view(timeline.count), timeline.end_us, playback.player
        shown = displayed_incident(scene) if screen == "recovery" else scene_incident(scene)
        if shown is not None and screen != "recovery" and not stage_name:
            shown = _incident_of_followed_key(scene, shown)
        if shown is None:
            incident = next(iter(incident_accounts(view, now)), None)
        elif (incident := find_account(view, now, shown)) is None:
            incident, view, now = shown, scene.view, scene.now
        return _Route(incident, view, now, origin, screen) if incident is not None else None

    def _show(self, route: _Route, index: int) -> None:
        playback, stages = self._feed.playback, walked_stages(route.incident)
        moment = stage_moment(
            playback.timeline, route.view, route.now, route.incident, stages[index]
        )
        playback.restore_player(Player(moment))
        past, at = self._feed.shown_view_and_time()
        stop = WalkStop(
            stage=stages[index].name,
            index=index,
            count=len(stages),
            incident=account_at(past, at, route.incident),
            latest_incident=route.incident,
            latest_view=route.view,
            cards=stage_cards(past, at, route.view, route.incident, stages[index]),
        )
        self._latest = _Visit(route, playback.player, stop)
        self._state.selection = open_screen(self._state.selection, "overview")
        self._state.show_notice("")

    def _leave(self, route: _Route) -> None:
        self._latest = None
        self._feed.playback.restore_player(route.origin)
        if self._state.selection.screen == "overview":
            self._state.selection = open_screen(self._state.selection, route.origin_screen)
        self._state.show_notice("")


def _incident_of_followed_key(scene: Scene, shown: IncidentAccount) -> IncidentAccount:
    """Return an incident that left a hint of the followed key, if it overlaps the displayed one.
    Otherwise, the key's replicas would catch up during stages that don't explain why.
    """
    view, now = scene.view, scene.now
    for incident in (shown, *reversed(incident_accounts(view, now))):
        if (incident.ended or now) < shown.began or (shown.ended or now) < incident.began:
            continue
        episode = view.episodes.find(episode_id_of(incident))
        hints = episode.hints if episode is not None else ()
        if any(
            hint.key == view.followed.key and (incident.sides or hint.target in incident.subjects)
            for hint in hints
        ):
            return incident
    return shown
