"""Decides which dashboard a key opens on a slide, or where the speaker finds one instead."""

from __future__ import annotations

from typing import Final, Literal

from talk.deck.model import Slide, is_in_main_sequence
from talk.slideshow.navigation import Navigator
from talk.slideshow.performance import RunningTalk, has_python_cluster

ClusterKind = Literal["python", "elixir"]
DashboardKey = Literal["D", "E"]
_KINDS: Final[dict[DashboardKey, tuple[ClusterKind, ...]]] = {
    "D": ("python", "elixir"),
    "E": ("elixir",),
}
"""The clusters that each key can open, in order of preference."""
_NOUNS: Final[dict[DashboardKey, str]] = {"D": "dashboard", "E": "live Elixir cluster"}


def cluster_for_key(talk: RunningTalk, slide: Slide, key: DashboardKey) -> ClusterKind | None:
    """Return the cluster that a key opens while a slide is running, or None if there is none."""
    exists: dict[ClusterKind, bool] = {
        "python": has_python_cluster(talk.deck, slide),
        "elixir": talk.beam.cluster_of(slide.number - 1).has_dashboard,
    }
    return next((kind for kind in _KINDS[key] if exists[kind]), None)


def opened_cluster(talk: RunningTalk, key: DashboardKey) -> ClusterKind | None:
    """Return the cluster that a key opens on the displayed slide. It restarts a playground if necessary."""
    displayed = talk.displayed_director
    if displayed.place != talk.director.place and not displayed.slide.is_playground:
        return None
    return cluster_for_key(talk, displayed.slide, key)


def dashboard_refusal(talk: RunningTalk, navigator: Navigator, key: DashboardKey) -> str:
    """Say why a key opens no dashboard on the displayed slide, and what to do instead."""
    displayed = talk.displayed_director
    hint = dashboard_hint(talk, navigator, key)
    if cluster_for_key(talk, displayed.slide, key):
        return hint
    nodes = talk.beam.cluster_of(displayed.place)
    if key == "E" and not nodes.live:
        return nodes.replay_reason
    return f"no {_NOUNS[key]} here; {hint}"


def dashboard_hint(talk: RunningTalk, navigator: Navigator, key: DashboardKey = "D") -> str:
    """Name the keys that open the dashboard, on the displayed slide or on the nearest one that can."""
    slide = talk.displayed_director.slide
    if opened_cluster(talk, key):
        return f"{key} opens the dashboard"
    if cluster_for_key(talk, slide, key):
        return f"this slide isn't running; press N, and then {key}"

    def needs_restart(other: Slide) -> bool:
        return navigator.jumps_to_picture(other.number - 1) and not other.is_playground

    def distance(other: Slide) -> tuple[bool, bool, int]:
        leaves_talk = is_in_main_sequence(slide) and not is_in_main_sequence(other)
        return leaves_talk, needs_restart(other), abs(other.number - slide.number)

    # A later slide wins a tie, because the talk is going to run it anyway.
    others = [other for other in reversed(talk.deck.slides) if cluster_for_key(talk, other, key)]
    others = [s for s in others if not s.skipped and s.number not in talk.backend.missing]
    if not others:
        return f"this deck has no {_NOUNS[key]}"
    nearest = min(others, key=distance)
    keys = f"Enter, N, {key}" if needs_restart(nearest) else f"Enter, {key}"
    return f"for a dashboard, type {nearest.number}, {keys}"
