"""Tests of the keyboard shortcuts that the footer lists, and of those that choose their target
node automatically.
"""

from __future__ import annotations

from typing import get_args

import pytest
from msgspec.structs import replace

from cluster.observe.fold.fold import fold
from cluster.observe.recording.live_buffer import LiveBuffer
from cluster.observe.recording.playback import PlaybackController
from cluster.observe.view.model import ClusterView
from cluster.observe.view.screen_names import ScreenName
from cluster.values.members import NodeId
from tests.tui.headless import FakeHands, dashboard, see, see_cluster
from tests.tui.story import DEAD, KILLED, QUIET, scene_at, story
from tui.actions.footer import fit_action_labels, footer_actions
from tui.chrome.footer import paint_footer
from tui.dashboard.options import DashboardOptions
from tui.dashboard.slow_replay import LEAD_US, NO_FAILURE, SlowMotionReplay
from tui.draw.frame import Button, ClickRegion, Frame
from tui.keymap import BY_ACTION, KEYS
from tui.scene import Scene
from tui.tabs.overview.screen import paint as paint_home


def demo(at: int) -> Scene:
    return replace(scene_at(at), capabilities=frozenset({"write"}), faults="all", selected=None)


def footer(scene: Scene, width: int, screen: ScreenName = "overview") -> list[str]:
    fitted = fit_action_labels(footer_actions(scene, screen), width)
    return [f"{action.cap} {label}" for action, label in fitted]


def test_footer_names_the_next_useful_action() -> None:
    assert footer(demo(QUIET), 118)[:4] == ["↑↓ node", "k kill", "w write a key", "o actions"]
    first_screen = paint_home(
        replace(demo(QUIET), capabilities=frozenset({"write", "open tutorial", "open talk"})),
        80,
        24,
    )
    assert "o actions" in first_screen.lines()[-1]
    assert footer(demo(DEAD), 118)[:4] == [
        "↑↓ node",
        "s start n4",
        "r replay stages",
        "w write a key",
    ]
    assert "w write a key" not in footer(replace(demo(QUIET), capabilities=frozenset()), 118)


@pytest.mark.parametrize("screen", get_args(ScreenName))
def test_footer_fits_and_always_offers_help_and_quit(screen: ScreenName) -> None:
    for width in (38, 78, 118, 198):
        entries = footer(demo(DEAD), width, screen)
        assert len("   ".join(entries)) <= width
        assert [entry[0] for entry in entries[-2:]] == ["?", "q"]


@pytest.mark.parametrize("width", [80, 120, 200])
@pytest.mark.parametrize("notice", ["n4 was killed.", "A long notice. " * 4, "word " * 60])
def test_a_notice_moves_no_action(width: int, notice: str) -> None:
    def targets(scene: Scene) -> list[ClickRegion]:
        frame = Frame(width, 36)
        paint_footer(frame, scene, "overview")
        return frame.hits

    before, during = targets(demo(DEAD)), targets(replace(demo(DEAD), notice=notice))
    assert Button("quit") in [hit.target for hit in during]
    assert all(hit in before for hit in during)


@pytest.mark.parametrize("size", [(60, 20), (80, 24), (80, 36), (120, 36)])
@pytest.mark.parametrize("length", range(10, 60, 8))
def test_a_notice_and_the_next_step_are_both_visible(size: tuple[int, int], length: int) -> None:
    frame, notice = Frame(*size), "x" * (length * size[0] // 64)
    paint_footer(frame, replace(demo(DEAD), notice=notice), "overview")
    assert Button("start") in [hit.target for hit in frame.hits]
    assert "".join(frame.lines()).count(notice) == 1


def with_paused_node(selected: NodeId | None) -> Scene:
    scene = demo(QUIET)
    name = NodeId("n2")
    nodes = {**scene.view.nodes, name: replace(scene.view.nodes[name], process="paused")}
    return replace(scene, view=replace(scene.view, nodes=nodes), selected=selected)


@pytest.mark.parametrize("screen", BY_ACTION["pause"].screens)
@pytest.mark.parametrize("selected", [NodeId("n2"), None])
def test_footer_offers_to_resume_a_paused_node(screen: ScreenName, selected: NodeId | None) -> None:
    assert "p resume n2" in footer(with_paused_node(selected), 78, screen)


def test_footer_offers_no_resume_if_the_key_would_pause_another_node() -> None:
    assert not any("resume" in entry for entry in footer(with_paused_node(NodeId("n3")), 198))


def test_a_notice_does_not_cover_the_resume_key() -> None:
    frame = Frame(80, 24)
    paint_footer(frame, replace(with_paused_node(NodeId("n2")), notice="word " * 14), "overview")
    assert Button("pause") in [hit.target for hit in frame.hits]


def test_no_key_is_bound_twice() -> None:
    names = [name for key in KEYS for name in key.keys]
    assert len(names) == len(set(names))


@pytest.mark.slow
async def test_s_restarts_the_stopped_node_and_r_walks_through_its_failure() -> None:
    hands = FakeHands()
    hands.go.set()
    app = dashboard(DEAD, hands, options=DashboardOptions(screen="events"))
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        await pilot.press("s")
        await see(pilot, lambda: hands.done == ["start n4"])
        app.perform_action("replay")
        assert app.displayed_scene().walk.stage == "silent"
        await pilot.press("L")
        assert app.feed.playback.is_following_live


@pytest.mark.slow
async def test_r_without_a_failure_stays_live() -> None:
    app = dashboard(options=DashboardOptions(screen="events"))
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        await pilot.press("r")
        assert (app.displayed_scene().notice, app.feed.playback.is_following_live) == (
            NO_FAILURE,
            True,
        )


@pytest.mark.slow
def test_replay_in_a_recording_returns_to_where_it_started() -> None:
    timeline, view = LiveBuffer(), ClusterView()
    for fact in story():
        view = fold(view, [fact])
        timeline.add([fact], view, fact.at)
    timeline.growing = False
    playback, replay, end = PlaybackController(timeline), SlowMotionReplay(), timeline.end_us
    for start in (QUIET, DEAD):
        playback.seek(start, end)
        origin = playback.player
        for _ in range(2):
            replay.start(playback, ClusterView(), end)
            assert playback.displayed_view_and_time(view, end)[1] == KILLED - LEAD_US
        assert replay.try_restore_position(playback)
        assert playback.player == origin
    assert not replay.try_restore_position(playback)
