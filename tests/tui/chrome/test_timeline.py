"""Tests of how the timeline is drawn during playback and in a simulation."""

from __future__ import annotations

from functools import lru_cache

import pytest
from msgspec.structs import replace

from cluster.facts.node import MessageReceived, MessageSent
from cluster.facts.observer import WatchSampled
from cluster.observe.fold.fold import fold
from cluster.observe.recording.playback import PlaybackCommand, PlaybackController
from cluster.observe.view.model import LAB, ClusterView, Simulated
from tests.tui.picture import (
    assert_golden_body,
    assert_golden_chrome,
    assert_known_roles,
    footer_text,
)
from tests.tui.story import BACK, SECOND, START, Teller, names, opening, story
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.chrome.timeline import paint_recent_timeline
from tui.draw.frame import Frame
from tui.scene import Scene
from tui.tabs.members.screen import paint as paint_matrix
from tui.tabs.overview.screen import paint as paint_home
from tui.tabs.ring.screen import paint as paint_ring

SIZES = [(120, 36), (80, 24)]
PRESSED: dict[str, tuple[PlaybackCommand, ...]] = {
    "live": (),
    "frozen": ("freeze",),
    "marked": ("freeze", "previous_mark", "previous_mark"),
    "stepped": ("freeze", "previous_mark", "step_on", "step_on"),
    "slow": ("freeze", "previous_mark", "slower", "slower", "freeze"),
    "fast": ("freeze", "previous_mark", "faster", "freeze"),
}
WORLDS = {
    "running": Simulated(7, 4.0, 4.0),
    "behind": Simulated(7, 100.0, 12.4),
    "paused": Simulated(7, 1.0, 0.0, paused=True),
    "rewinding": Simulated(7, 1.0, 0.0, rewind_progress=0.42),
}


def seen(moves: tuple[PlaybackCommand, ...]) -> Scene:
    """Play the scripted events until n4 has rejoined, apply the playback commands in `moves`, and
    return the scene.
    """
    playback, view = PlaybackController(), ClusterView()
    facts = [fact for fact in story() if fact.at <= BACK]
    for first in range(0, len(facts), 200):
        batch = facts[first : first + 200]
        view = fold(view, batch)
        playback.append_facts(batch, view, batch[-1].at)
    for move in moves:
        playback.apply_command(move, BACK)
    shown, at = playback.displayed_view_and_time(view, BACK)
    return Scene(
        shown,
        at,
        faults="all",
        frozen=not playback.is_following_live,
        timeline=playback.status(BACK),
    )


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height"), SIZES)
@pytest.mark.parametrize("name", PRESSED)
def test_timeline_matches_golden_file(name: str, width: int, height: int) -> None:
    assert_golden_chrome(
        f"time-{name}-{width}x{height}", paint_home(seen(PRESSED[name]), width, height)
    )


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("width", [80, 120])
def test_header_and_footer_indicate_playback(width: int) -> None:
    for name, moves in PRESSED.items():
        scene = seen(moves)
        lines = paint_home(scene, width, 24).lines()
        assert (name == "live") == ("LIVE" in lines[0])
        assert ("REPLAY" in lines[0]) == (name in ("slow", "fast"))
        assert (" L " in lines[-1]) == (name != "live")
        assert len(lines[-2]) <= width


@pytest.mark.slow
def test_header_shows_the_replay_speed() -> None:
    assert "REPLAY ¼×" in paint_home(seen(PRESSED["slow"]), 80, 24).lines()[0]
    plain = replace(seen(PRESSED["slow"]), glyphs="ascii")
    assert "REPLAY 1/4x" in paint_home(plain, 80, 24).lines()[0]


# --- simulated ------------------------------------------------------------------------------------


def simulated(world: Simulated) -> Scene:
    """Return a fixed dashboard state that is labelled as a simulation."""
    return replace(seen(()), source="sim", simulated=world, live=True)


@lru_cache(maxsize=1)
def crowd() -> Scene:
    """Return a scene of 48 simulated nodes, of which a sample of 12 report their events."""
    teller = Teller(48)
    opening(teller, START + 3 * SECOND)
    watched = tuple(names(48)[::4])
    teller.say(LAB, START + 2 * SECOND, WatchSampled(48, watched, 2, 47))
    facts = [
        fact
        for fact in teller.sorted()
        if fact.node in (*watched, LAB)
        and not (isinstance(fact.payload, MessageSent) and fact.payload.to not in watched)
        and not (isinstance(fact.payload, MessageReceived) and fact.payload.sender not in watched)
    ]
    at = facts[-1].at
    return Scene(
        fold(ClusterView(), facts), at, faults="all", source="sim", simulated=WORLDS["running"]
    )


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height"), SIZES)
@pytest.mark.parametrize("name", WORLDS)
def test_simulation_timeline_matches_golden_file(name: str, width: int, height: int) -> None:
    frame = paint_home(simulated(WORLDS[name]), width, height)
    assert_golden_chrome(f"sim-{name}-{width}x{height}", frame)


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height"), SIZES)
def test_large_simulation_is_labelled_as_a_sample(width: int, height: int) -> None:
    for name, paint in (("overview", paint_home), ("ring", paint_ring), ("members", paint_matrix)):
        frame = paint(crowd(), width, height)
        assert_known_roles(frame)
        assert_golden_body(f"sim-crowd-{name}-{width}x{height}", frame)
        assert "48 nodes, 12 sampled" in frame.lines()[0] + frame.lines()[-2]


@pytest.mark.slow
@pytest.mark.parametrize("width", [80, 120])
def test_simulation_is_never_labelled_live_and_can_pause_unless_rewinding(width: int) -> None:
    for world in WORLDS.values():
        scene = simulated(world)
        assert not any("LIVE" in line for line in paint_home(scene, width, 24).lines())
        text = footer_text(scene, "overview", width)
        offered = "space run" if world.paused else "space freeze"
        assert (offered in text) == (world.rewind_progress < 0), (
            "while it goes back nobody turns it"
        )


@pytest.mark.slow
@pytest.mark.parametrize("name", WORLDS)
def test_the_indicator_never_covers_the_open_tab(name: str) -> None:
    scene = simulated(WORLDS[name])
    for width in range(30, 50):
        row = paint_matrix(scene, width, 12).lines()[0]
        assert "3 Members… " in row or "3 Members " in row
        assert " SIMULATED" in row


@pytest.mark.slow
def test_join_is_not_marked_as_a_failure() -> None:
    frame = Frame(120, 1)
    paint_recent_timeline(frame, SimulatedCluster().run("add", 2).scene, 0)
    assert "n6 joins ◌" in frame.lines()[0]


@pytest.mark.slow
def test_faults_of_one_command_share_a_label() -> None:
    frame, cluster = Frame(120, 1), SimulatedCluster().run("kill n1", "kill n2", "kill n3", 2)
    paint_recent_timeline(frame, cluster.scene, 0)
    assert "n1, n2 and n3 killed" in frame.lines()[0]
