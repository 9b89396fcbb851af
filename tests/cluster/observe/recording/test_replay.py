"""Tests of dashboard playback, from the live buffer and from a file."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path
from random import Random

import pytest
from msgspec.structs import replace
from textual.pilot import Pilot

from cluster.facts.observer import ProcessObserved
from cluster.observe.recording.playback import PlaybackController
from cluster.observe.recording.reader import Recording
from cluster.observe.recording.timeline import has_state_to_draw
from cluster.observe.view.model import ClusterView
from cluster.values.members import Address, NodeId
from tests.cluster.observe.recording.test_recording import recorded as written
from tests.tui.headless import (
    COLOUR,
    see,
    see_cluster,
    see_notice,
    see_screen,
    see_text,
    shown,
)
from tests.tui.story import DEAD, KILLED, QUIET, SECOND, story
from tui.dashboard.app import MasterlessApp
from tui.dashboard.feed import FactSink, FactSource, RecordedFacts
from tui.dashboard.options import DashboardOptions
from tui.dashboard.saving import ALREADY_RECORDED
from tui.keymap import SCREENS


async def nothing(_take: FactSink) -> tuple[FactSource, None]:
    return RecordedFacts(()), None


@pytest.fixture(scope="module")
def path(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return written(tmp_path_factory.mktemp("replay") / "story.rec")


def cut(path: Path) -> Path:
    torn = path.with_name("torn.rec")
    torn.write_bytes(path.read_bytes()[:-90_000])
    return torn


def made(directory: Path, ending: str) -> list[bytes]:
    return [path.read_bytes() for path in directory.iterdir() if path.name.endswith(ending)]


def replay(timeline: Recording) -> MasterlessApp:
    return MasterlessApp(
        nothing,
        DashboardOptions(title="story.rec"),
        now=lambda _: timeline.end_us,
        timeline=timeline,
        environ=COLOUR,
    )


def live(until: int = DEAD) -> MasterlessApp:
    """Return a dashboard that receives scripted cluster events in small batches."""

    class Slowly:
        async def run(self, take: FactSink) -> None:
            events = [fact for fact in story() if fact.at <= until]
            for start in range(0, len(events), 250):
                for fact in events[start : start + 250]:
                    take(fact)
                await asyncio.sleep(0)
            await asyncio.Event().wait()

    async def begin(_take: FactSink) -> tuple[FactSource, None]:
        return Slowly(), None

    return MasterlessApp(
        begin,
        DashboardOptions(screen="overview"),
        now=lambda view: min(view.at, until),
        environ=COLOUR,
    )


async def heard(pilot: Pilot[int], app: MasterlessApp) -> None:
    await see(pilot, lambda: app.feed.view.at >= DEAD - 300_000 and not app.feed.facts)


@pytest.mark.slow
async def test_a_recording_plays_from_its_beginning_and_every_mark_can_be_jumped_to(
    path: Path,
) -> None:
    with Recording(path) as timeline:
        app = replay(timeline)
        async with app.run_test(size=(120, 36)) as pilot:
            await see_text(pilot, "story.rec")
            await see_text(pilot, "REPLAY 1×")
            await pilot.press("space", "right_square_bracket")
            await see(pilot, lambda: app.displayed_scene().now == KILLED)
            await pilot.press("right_square_bracket", "right_square_bracket")
            await see_text(pilot, timeline.marks[2].label)
            assert (timeline.marks[2].kind, timeline.marks[2].t) == (
                "dead",
                app.displayed_scene().now,
            )
            await see_text(pilot, "FROZEN")
            await pilot.press("L")
            await see(pilot, lambda: app.displayed_scene().now == timeline.end_us)
            await pilot.press("R")
            await see_text(pilot, ALREADY_RECORDED)
            assert "kill" not in shown(app).splitlines()[-1]


@pytest.mark.slow
async def test_every_screen_can_show_the_past_of_a_live_cluster() -> None:
    app = live()
    async with app.run_test(size=(120, 36)) as pilot:
        await heard(pilot, app)
        await pilot.press("left_square_bracket")
        for _ in range(4):
            if app.feed.playback.displayed_view_and_time(app.feed.view, DEAD)[1] <= KILLED:
                break
            await pilot.press("left_square_bracket")
        assert app.displayed_scene().now == KILLED
        death = "marked n4 as dead"
        for key, screen in (("2", "ring"), ("3", "members"), ("5", "recovery"), ("6", "events")):
            await pilot.press(key)
            await see_screen(pilot, screen)
            await see_text(pilot, "FROZEN")
            assert death not in shown(app)
        await pilot.press("L")
        await see_text(pilot, death)
        await see_text(pilot, "LIVE")


@pytest.mark.slow
async def test_stepping_shows_the_fact_and_marks_its_line() -> None:
    app = live()
    async with app.run_test(size=(120, 36)) as pilot:
        await heard(pilot, app)
        await pilot.press("6", "comma")
        for _ in range(400):
            fact = app.feed.playback.status(DEAD).fact
            if fact is not None and any(
                (line.at, line.node) == (fact.at, fact.node) for line in app.feed.view.events
            ):
                break
            await pilot.press("comma")
        fact = app.feed.playback.status(DEAD).fact
        assert fact is not None
        await see(pilot, lambda: " ▸ " in shown(app).splitlines()[-1])
        await see(pilot, lambda: any("▸" in x[:3] for x in shown(app).splitlines()[3:-2]))
        assert f"{fact.node}  " in shown(app).splitlines()[-1]
        seq = app.feed.playback.player.position
        await pilot.press("full_stop", "comma")
        assert app.feed.playback.player.position == seq


@pytest.mark.slow
async def test_slow_motion_starts_from_live_and_returns_to_live() -> None:
    app = live()
    async with app.run_test(size=(80, 24)) as pilot:
        await heard(pilot, app)
        await pilot.press("left_square_bracket", "left_curly_bracket", "space")
        await see_text(pilot, "REPLAY ½×")
        await pilot.press(*["right_curly_bracket"] * 5)
        await see_text(pilot, "LIVE")
        assert app.feed.playback.is_following_live


@pytest.mark.slow
async def test_save_shortcuts_write_files_and_report_their_paths(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    app = live(QUIET)
    async with app.run_test(size=(120, 36)) as pilot:
        await see(pilot, lambda: app.feed.view.at > QUIET - SECOND)
        await see_cluster(pilot)
        await pilot.press("S")
        await see_notice(pilot, "./masterless-", ".svg")
        await see(pilot, lambda: len(made(tmp_path, "-overview.svg")) == 1)
        await pilot.press("R")
        await see_notice(pilot, "./masterless-", ".rec")
    (svg,) = made(tmp_path, ".svg")
    assert svg.startswith(b"<svg")
    assert b"n5" in svg
    saved = tmp_path / next(name for name in os.listdir(tmp_path) if name.endswith(".rec"))
    with Recording(saved) as timeline:
        assert timeline.count == app.feed.playback.timeline.count


@pytest.mark.slow
@pytest.mark.long
async def test_random_keys_do_not_crash_replay_of_a_truncated_recording(path: Path) -> None:
    torn = cut(path)
    random = Random(20260107)
    keys = [
        *("comma", "full_stop", "left_square_bracket", "right_square_bracket", "space", "L"),
        *("left_curly_bracket", "right_curly_bracket", "tab", "down", "escape", "enter"),
        "question_mark",
    ]
    with Recording(torn) as timeline:
        assert timeline.cut_off
        app = replay(timeline)
        async with app.run_test(size=(80, 24)) as pilot:
            await see_text(pilot, "story.rec")
            for _ in range(60):
                if random.randrange(9) == 0:
                    await pilot.resize_terminal(random.randint(20, 160), random.randint(8, 50))
                await pilot.press(keys[random.randrange(len(keys))])
            await pilot.resize_terminal(80, 24)
            await see_text(pilot, "q quit")
    assert app.state.selection.screen in (*SCREENS, "node")


def slow_to_speak(path: Path) -> Path:
    """Return a recording whose first 8 seconds have too little cluster state to draw a screen."""
    facts = list(story())
    started = facts[0].at - 8 * SECOND
    payload = ProcessObserved(NodeId("n1"), "running", 1, Address("127.0.0.1:1"))
    silent = replace(facts[0], at=started, payload=payload)
    return written(path, [silent, *facts])


@pytest.mark.slow
async def test_playback_starts_and_restarts_at_the_first_drawable_view(
    tmp_path: Path,
) -> None:
    with Recording(slow_to_speak(tmp_path / "slow.rec")) as timeline:
        assert not has_state_to_draw(timeline.view(timeline.first + 1))
        playback = PlaybackController(timeline)
        assert has_state_to_draw(playback.displayed_view_and_time(ClusterView(), 0)[0])
        assert playback.player.playing
        playback.apply_command("live", 0)
        playback.apply_command("freeze", 0)
        assert playback.player.playing
        assert has_state_to_draw(playback.displayed_view_and_time(ClusterView(), 0)[0])


@pytest.mark.slow
async def test_input_during_startup_is_shown_and_can_be_cancelled() -> None:
    async def begin(_take: FactSink) -> tuple[FactSource, None]:
        await asyncio.Event().wait()
        return RecordedFacts(()), None

    app = MasterlessApp(begin, DashboardOptions(starting_nodes=5), environ=COLOUR)
    async with app.run_test(size=(80, 24)) as pilot:
        await see_text(pilot, "n1")
        await pilot.press("colon", *"help")
        await see(pilot, lambda: shown(app).splitlines()[-1].startswith(" :help"))
        await pilot.press("escape")
        await see(pilot, lambda: shown(app).splitlines()[-1].startswith(" q "))
        await pilot.press("9", "slash", *"room")
        await see(pilot, lambda: " room" in shown(app).splitlines()[-1])
        await pilot.press("escape")
        await see(pilot, lambda: shown(app).splitlines()[-1].startswith(" q "))
