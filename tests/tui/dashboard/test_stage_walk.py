"""Tests the walk through the stages of an incident."""

from __future__ import annotations

from typing import Any

import pytest

from cluster.client.demo_key.writer import WriterOrder
from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import FaultInjected
from cluster.facts.observer import ProcessObserved
from cluster.observe.health.findings import cluster_state
from cluster.protocol.inputs import FaultChanged
from cluster.runtime import clock
from cluster.sim.interactive.commands import SimCommand
from tests.system.truth.runs.delivery import StreamedCluster
from tests.tui.headless import COLOUR
from tests.tui.tabs.overview.simulated import SimulatedCluster, cards
from tui.dashboard.dashboard import Dashboard
from tui.dashboard.feed import FactFeed
from tui.dashboard.frame_widget import FrameView
from tui.dashboard.options import DEFAULT_OPTIONS
from tui.draw.frame import Frame
from tui.draw.themes import initial_appearance
from tui.explain.followed import followed_copies
from tui.explain.pictured_story import pictured_story
from tui.explain.stage_selection import STAGE_TARGET
from tui.explain.stages import scene_incident
from tui.keymap import BOUND
from tui.scene import Scene

DETECTION = ["silent", "suspected", "dead"]
RETURN = ["back", "returned", "trees clean", "one view"]
RESTART = "kill n4", 6, "start n4", 4
OFFER = "to walk through the stages"
INCIDENTS = {
    "restart": ({}, RESTART, [*DETECTION, "hints", *RETURN]),
    "rebuild": ({}, ("kill n4", 24), [*DETECTION, "hints", "rebuilt", "one view"]),
    "false alarm": ({}, ("pause n4", 2, "resume n4", 4), ["silent", "suspected", "back"]),
    "split": ({}, ("split n1,n2", 10, "heal", 6), [*DETECTION, "hints", *RETURN]),
    "failover": ({"architecture": "majority", "partitions": 0}, ("kill n1", 8), [*DETECTION, "promoted"]),
}  # fmt: skip


class Viewer(SimulatedCluster):
    """A dashboard with the history of a simulated cluster."""

    def __init__(self, *, is_inspected: bool = False, **options: Any) -> None:
        self.feed = FactFeed(lambda _: self.now, None, None)
        self._hidden = (ProcessObserved, FaultInjected) if is_inspected else ()
        appearance = initial_appearance(DEFAULT_OPTIONS.appearance, COLOUR)
        self.dashboard = Dashboard(DEFAULT_OPTIONS, self.feed, appearance, FrameView(appearance))
        self.dashboard.paint = lambda _: None
        super().__init__(**{"profile": "interactive", "partitions": 8} | options)

    def observed(self, fact: Fact) -> Fact | None:
        if not isinstance(fact.payload, self._hidden):
            self.feed.facts.append(fact)
        return None

    def send(self, command: SimCommand) -> bool:
        is_finished = super().send(command)
        self.feed.apply_all_facts()
        return is_finished

    @property
    def scene(self) -> Scene:
        return self.dashboard.displayed_scene()

    def press(self, *keys: str) -> str | None:
        """Press keys, and return the stage at which the walk then is."""
        for key in keys:
            self.dashboard.action_do(BOUND[key])
        return self.scene.walk and self.scene.walk.stage

    def click(self, stage: str) -> str | None:
        (hit,) = [hit for hit in self.frame().hits if hit.target == STAGE_TARGET + stage]
        self.dashboard.on_frame_view_chosen(FrameView.Chosen(hit, hit.x))
        return self.press()

    def frame(self, size: tuple[int, int] = (120, 36)) -> Frame:
        return self.dashboard.frame(self.scene, *size)

    def text(self) -> str:
        return "\n".join(self.frame().lines())


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("is_inspected", [False, True])
@pytest.mark.parametrize("kind", INCIDENTS)
def test_walk_explains_each_stage_and_then_returns(kind: str, is_inspected: bool) -> None:
    options, steps, expected = INCIDENTS[kind]
    viewer = Viewer(is_inspected=is_inspected, **options).run(*steps)
    assert OFFER in viewer.text()
    captions, times = {}, []
    stage = viewer.press("r")
    while stage:
        captions[stage] = pictured_story(viewer.scene, followed_copies(viewer.scene)).caption
        assert captions[stage].meanings[0].kind != "no report", stage
        times.append(viewer.scene.now)
        for size in ((80, 24), (120, 36)):
            assert viewer.frame(size).lines()[1].startswith(" PAST ")
        stage = viewer.press("space")
    assert (list(captions), times) == (expected, sorted(times))
    assert len(set(captions.values())) == len(expected)
    assert not viewer.scene.frozen


@pytest.mark.slow
def test_failover_that_precedes_the_recognition_of_its_split_has_a_picture() -> None:
    viewer = Viewer(is_inspected=True, architecture="failover", partitions=0).run("split n1,n2", 5)
    assert viewer.click("promoted") == "promoted"
    caption = pictured_story(viewer.scene, followed_copies(viewer.scene)).caption
    assert [each.kind for each in caption.meanings] == ["takeover"]


@pytest.mark.slow
def test_each_stop_has_the_opinions_and_the_cards_of_its_moment() -> None:
    viewer = Viewer().run(*RESTART)

    def opinions() -> set[str]:
        peers = (node for node in viewer.scene.view.nodes.values() if node.name != "n4")
        return {node.beliefs["n4"].state.label for node in peers}

    assert (viewer.press("r"), opinions()) == ("silent", {"alive"})
    assert (viewer.press("space"), opinions()) == ("suspected", {"suspect"})
    assert (viewer.press("right"), opinions()) == ("dead", {"dead"})
    assert viewer.click("hints") == "hints"
    assert "tea" in cards(viewer.frame())["n4"][1]
    assert viewer.click("returned") == "returned"
    assert "eggs" in cards(viewer.frame())["n4"][1]
    assert viewer.click("rebuilt") == "returned"
    viewer.run("kill n2", 1)
    assert viewer.press("left") == "back"
    assert viewer.scene.walk.incident.subject == "n4"


@pytest.mark.slow
def test_hinted_handoff_shows_a_split_whose_nodes_heal_after_the_command() -> None:
    viewer = Viewer(rotate_writes=True).run("split n1,n2", 6)
    written_at = viewer.scene.view.followed.written_at
    while viewer.scene.view.followed.written_at == written_at:
        viewer.advance(100 * MS)
    viewer.run("heal").advance(10 * MS)
    world = viewer.session.simulation.world
    for host in world.hosts.values():  # A real node reports when it has removed its cuts.
        peers = tuple(name for name in world.hosts if name != host.name)
        world._deliver_input(host, FaultChanged("cut", peers, "", healed=True, active_faults=()))
    assert viewer.run(4).click("hints") == "hints"
    assert cluster_state(viewer.scene.view, viewer.scene.now) == "NETWORK SPLIT"
    assert not viewer.scene.walk.incident.stage("back").began


@pytest.mark.slow
def test_arrows_select_nodes_only_outside_the_walk() -> None:
    viewer = Viewer().run("kill n4", 2)
    assert OFFER not in viewer.text()  # The countdown to the rebuild is running.
    assert viewer.press("r", "left", "right", "question_mark", "escape") == "suspected"
    for key in ("escape", "L"):
        assert (viewer.press("r", key), viewer.scene.frozen) == (None, False)
    assert viewer.scene.selected is None
    assert viewer.press("right") is None
    assert viewer.scene.selected is not None
    viewer.press("6", "r", "escape")
    assert viewer.dashboard.state.selection.screen == "events"


@pytest.mark.slow
def test_walk_has_no_advice_and_the_diagnosis_is_about_the_present() -> None:
    viewer = Viewer(is_inspected=True).run("kill n4", 7)
    assert "What to do" in viewer.text()
    assert viewer.click("hints") == "hints"
    assert "What to do" not in viewer.text()
    assert (viewer.press("A"), viewer.scene.frozen) == (None, False)


@pytest.mark.slow
def test_failure_before_the_history_opens_on_the_recovery_tab() -> None:
    viewer = Viewer().run("kill n4", 2)
    viewer.feed.reset(viewer.feed.view, keep_marks_until=0)
    assert viewer.run(1).press("r") is None
    selection = viewer.dashboard.state.selection
    assert (selection.screen, selection.stage.name) == ("recovery", "silent")


@pytest.mark.slow
def test_recording_has_every_stage_from_any_position_and_returns_there() -> None:
    viewer = Viewer().run(*RESTART)
    playback = viewer.feed.playback
    playback.timeline.growing = False
    for seconds_before_end in (11, 8):
        playback.seek(viewer.now - seconds_before_end * SECOND, viewer.now)
        origin = playback.player
        assert viewer.press("r", *["space"] * 7) == "one view"
        assert (viewer.press("space"), playback.player) == (None, origin)


@pytest.mark.slow
def test_space_pauses_only_some_time_after_the_last_stop(monkeypatch) -> None:
    viewer = Viewer().run("kill n4", 1)
    monkeypatch.setattr(clock, "now", lambda: viewer.now)
    assert (viewer.press("r", *["space"] * 3), viewer.scene.frozen) == (None, False)
    assert (viewer.press("space"), viewer.scene.frozen) == (None, False)
    assert (viewer.run(3).press("space"), viewer.scene.frozen) == (None, True)


@pytest.mark.slow
@pytest.mark.long
def test_walk_prefers_the_overlapping_failure_that_left_a_hint_of_the_followed_key() -> None:
    viewer = Viewer()
    replica, other = (
        next(
            name
            for name, copy in followed_copies(viewer.scene).nodes.items()
            if copy.is_replica == is_replica
        )
        for is_replica in (True, False)
    )
    viewer.run(f"kill {replica}", f"kill {other}", 2).send(WriterOrder("write"))
    viewer.run(2, f"start {replica}", 2, f"start {other}", 4)
    assert scene_incident(viewer.scene).subject == other
    viewer.press("r")
    assert viewer.scene.walk.incident.subject == replica
    viewer.press("escape")
    viewer.click("dead")
    assert viewer.scene.walk.incident.subject == other
    viewer.press("escape")
    viewer.run(f"kill {other}", 2).press("r")
    assert viewer.scene.walk.incident.subject == other


class StreamedViewer(Viewer, StreamedCluster):
    """A dashboard that receives the facts late and in batches, as from real nodes."""


@pytest.mark.slow
def test_stop_includes_the_late_report_that_ends_its_stage() -> None:
    viewer = StreamedViewer().run(*RESTART)
    viewer.press("r")
    for name in ("dead", "back", "returned", "trees clean", "one view"):
        assert viewer.click(name) == name
        assert viewer.scene.view.incidents[-1].stage(name).ended, name
