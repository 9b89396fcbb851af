"""Creates the links that open what the page shows, and derives the runs that such a link starts."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.client.demo_key.writer import WriterOrder
from cluster.config import SECOND
from cluster.observe.view.screen_names import TABS_BY_NAME
from cluster.sim.interactive.links import ReplayLink, ReplayLinkError, parse_link
from cluster.sim.interactive.session import WatchSession
from masterless.site.experiment_player import StepPlace
from tui.dashboard.demo.experiments import EXPERIMENTS
from tui.dashboard.demo.introduction import INTRODUCTIONS
from tui.scene import Scene

LEAD_IN_US: Final = 2 * SECOND
"""Simulated time for which a replay runs before its first action."""


def parse_page_link(fragment: str) -> ReplayLink:
    """Parse a fragment without its `#`. Raise `ReplayLinkError` if the page can't open it."""
    link = parse_link(f"#{fragment}", TABS_BY_NAME)
    known = dict.fromkeys(each.name for each in (*INTRODUCTIONS, *EXPERIMENTS))
    for name in link.tour.experiments if link.tour is not None else ():
        if name not in known:
            raise ReplayLinkError(
                f"there is no experiment {name!r} (the experiments are {', '.join(known)})"
            )
    return link


def step_link(session: WatchSession, place: StepPlace) -> ReplayLink:
    """Return the link to a step of the experiments. `sim` replays its actions, and ignores its tour."""
    simulation = session.simulation
    actions = tuple(simulation.done[: place.action_count])
    return ReplayLink(simulation.setup, actions, place.at, until=place.at, tour=place.tour)


def moment_link(session: WatchSession, scene: Scene, *, has_hold: bool) -> ReplayLink:
    """Return the link to the displayed moment of free play. A walk needs the run up to the present."""
    simulation = session.simulation
    is_past = scene.frozen and scene.walk is None
    at = scene.now if is_past else simulation.world.now
    actions = tuple(timed for timed in simulation.done if timed[0] <= at)
    if has_hold:  # A link's hold would end with its last action.
        actions = (*actions, (at, WriterOrder("resume")))
    # In step mode, the time stands still anyway.
    link = ReplayLink(simulation.setup, actions, at, until=at if scene.stepping is None else 0)
    return replace(
        link,
        key="" if scene.followed_key == link.followed_key else scene.followed_key,
        stage=0 if scene.walk is None else scene.walk.index + 1,
    )


def start_of_tour(link: ReplayLink) -> ReplayLink:
    """Return the run that waits where a link's experiments began. Without them, that is the link."""
    if link.tour is None:
        return link
    began, _ = link.actions[link.tour.first_action]
    actions = link.actions[: link.tour.first_action]
    return replace(link, actions=actions, shown_from=began, until=began)


def paced_replay(link: ReplayLink) -> ReplayLink | None:
    """Return the link that shows each action up to the shared moment, or None if there is none."""
    ready = ReplayLink().shown_from
    first = next((at for at, _ in link.actions if at >= ready), None)
    if first is None or first > link.until:
        return None
    return replace(link, shown_from=max(ready, first - LEAD_IN_US), stage=0)
