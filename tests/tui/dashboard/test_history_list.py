"""Tests of choosing a row of the history, with the keyboard and with the mouse."""

from __future__ import annotations

import pytest

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import FaultInjected
from cluster.facts.observer import ProcessObserved
from cluster.observe.view.trouble import TroubleRow
from cluster.sim.interactive.commands import SimCommand
from tests.tui.headless import COLOUR
from tests.tui.tabs.overview.inspected import DISK_TEXT, alarm_row, with_history
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.dashboard.dashboard import Dashboard
from tui.dashboard.feed import FactFeed
from tui.dashboard.frame_widget import FrameView
from tui.dashboard.history_list import NO_MOMENT
from tui.dashboard.options import DEFAULT_OPTIONS
from tui.draw.frame import Frame
from tui.draw.themes import initial_appearance
from tui.explain.stages import displayed_incident
from tui.keymap import BOUND
from tui.panels.history import RowKey
from tui.scene import Scene

pytestmark = pytest.mark.slow


class Operator(SimulatedCluster):
    """The dashboard of an inspected cluster, whose history has `rows` and the view's incidents."""

    def __init__(self) -> None:
        self.rows: list[TroubleRow] = []
        self.feed = FactFeed(lambda _: self.now, None, None)
        appearance = initial_appearance(DEFAULT_OPTIONS.appearance, COLOUR)
        self.dashboard = Dashboard(DEFAULT_OPTIONS, self.feed, appearance, FrameView(appearance))
        self.dashboard.paint = lambda _: None
        scene_at = self.dashboard.scene
        self.dashboard.scene = lambda now: with_history(scene_at(now), *self.rows)
        super().__init__(3, profile="interactive", partitions=8, background_writes=False)

    def observed(self, fact: Fact) -> Fact | None:
        if not isinstance(fact.payload, ProcessObserved | FaultInjected):
            self.feed.facts.append(fact)
        return None

    def send(self, command: SimCommand) -> bool:
        is_finished = super().send(command)
        self.feed.apply_all_facts()
        return is_finished

    @property
    def scene(self) -> Scene:
        return self.dashboard.displayed_scene()

    @property
    def place(self) -> tuple[str, str | None]:
        """The open screen, and the subject of the Recovery tab's incident."""
        incident = displayed_incident(self.scene)
        return self.dashboard.state.selection.screen, incident and incident.subject

    def press(self, *keys: str) -> Operator:
        for key in keys:
            self.dashboard.action_do(BOUND[key])
        return self

    def click(self, row: TroubleRow) -> None:
        (hit,) = [hit for hit in self.frame().hits if hit.target == RowKey(row.began).target]
        self.dashboard.on_frame_view_chosen(FrameView.Chosen(hit, hit.x))

    def frame(self) -> Frame:
        return self.dashboard.frame(self.scene, 80, 24)

    def text(self) -> str:
        return " ".join(" ".join(self.frame().lines()).replace("│", " ").split())


def test_earlier_incident_opens_its_stages_until_the_user_leaves() -> None:
    operator = Operator().run("kill n2", 3, "start n2", 3, "kill n3", 3)
    assert operator.press("H", "down", "enter").place == ("recovery", "n2")
    assert operator.scene.selection.stage.name == "silent"
    assert operator.press("left", "left").place == ("recovery", "n2")
    assert operator.press("r").scene.walk.incident.subject == "n2"
    assert operator.press("escape").place == ("recovery", "n2")
    assert "2 of 2" in operator.press("escape").text()
    assert operator.press("enter", "1", "5").place == ("recovery", "n3")


def test_incident_that_the_view_has_dropped_still_has_its_stages() -> None:
    earlier = Operator().run("kill n2", 3, "start n2", 3)
    operator = Operator().run(7)
    operator.rows += earlier.scene.trouble.rows
    assert operator.press("H", "enter").place == ("recovery", "n2")
    assert "✓ Suspect" in operator.text()


def test_click_opens_the_moment_or_else_the_whole_text() -> None:
    operator = Operator().run(3)
    before, during = alarm_row(operator.now - 900 * SECOND), alarm_row(operator.now - 3 * SECOND)
    operator.rows += before, during
    operator.click(during)
    assert operator.scene.frozen
    assert during.began < operator.scene.now < operator.now
    assert not operator.press("escape").scene.frozen
    operator.click(before)
    assert (operator.scene.frozen, operator.scene.notice) == (False, NO_MOMENT)
    assert "2 of 2" in operator.text()


def test_every_row_is_reachable_with_its_whole_text() -> None:
    operator = Operator()
    starts = [operator.now - (1_000 - number // 2) * SECOND for number in range(20)]
    operator.rows += (alarm_row(at, f"{DISK_TEXT} (row {n})") for n, at in enumerate(starts))
    operator.press("H")
    for position, row in enumerate(reversed(operator.rows), 1):
        assert row.text in operator.text()
        assert f"{position} of 20" in operator.text()
        operator.press("down")
    assert "Membership" in operator.press("H").text()


def test_escape_replaces_the_cards_with_the_table() -> None:
    operator, observed = Operator(), []
    operator.dashboard.keys.attach_observer(observed.append)
    operator.dashboard.keys.track_key("cart")
    assert "uptime" not in operator.text()
    assert "uptime" in operator.press("escape").text()
    assert observed == ["cart", ""]
