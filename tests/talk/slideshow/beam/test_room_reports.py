"""Tests that the dashboard of the Elixir quiz draws the rooms that the nodes have listed."""

from __future__ import annotations

import re

from msgspec.structs import replace

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import FaultInjected
from cluster.observe.fold.fold import fold
from cluster.observe.polling.mesh import ConnectedNodes, ErlangMesh
from cluster.observe.polling.poll import Poll, PolledNode
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.model import LAB, ClusterView
from cluster.values.members import NodeId
from talk.slideshow.beam.room_reports import RoomReporter
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.scene import Scene
from tui.tabs.overview.rooms_panel import paint_rooms_panel

N1, N2 = NodeId("n1@127.0.0.1"), NodeId("n2@127.0.0.1")
NOW = 1_000_000_000


class Quiz:
    def __init__(self) -> None:
        self.reporter, self._differ = RoomReporter(), PollDiffer(1)
        self.now = NOW
        links = {N1: ConnectedNodes(frozenset({N2})), N2: ConnectedNodes(frozenset({N1}))}
        opinions = ErlangMesh().build_membership_views(links, NOW / 1e6)
        rows = {name: PolledNode(name, opinions[name]) for name in links}
        self.view = fold(ClusterView(), self._differ.diff(Poll(NOW, 250_000, rows)))

    def tiles_after(self, *lines: str) -> list[list[str]]:
        """Return the labels of the rooms in each node's row."""
        for line in lines:
            self.reporter.on_line(line)
        entries = self.reporter.missing_facts(self.view, self.now)
        self.view = fold(self.view, [self._differ.fact_from_log(entry) for entry in entries])
        frame = Frame(80, 6)
        paint_rooms_panel(frame, Scene(view=self.view, now=self.now), Box(0, 0, 80, 6))
        rows = (line for line in frame.lines() if re.search(r" n\d ", line))
        return [re.findall(r"(?:= )?room-\d", row) for row in rows]


def test_room_that_two_nodes_list_is_a_duplicate_until_one_gives_way() -> None:
    quiz = Quiz()
    tiles = quiz.tiles_after("runs n1 room-1 room-2", "runs n2 room-2")
    assert tiles == [["room-1", "= room-2"], ["= room-2"]]
    assert quiz.tiles_after("runs n2") == [["room-1", "room-2"], []]
    assert quiz.reporter.missing_facts(quiz.view, NOW) == []


def test_restarted_room_is_marked_until_the_next_fault() -> None:
    def after_fault(view: ClusterView, fault: FaultInjected, at: int) -> ClusterView:
        return fold(view, [Fact(LAB, 1, view.facts + 1, at, at, fault)])

    def is_marked(view: ClusterView) -> bool:
        frame = Frame(80, 6)
        paint_rooms_panel(frame, Scene(view=view, now=NOW + 60 * SECOND), Box(0, 0, 80, 6))
        return "restarted here" in "".join(frame.lines())

    quiz = Quiz()
    quiz.tiles_after("runs n1 room-1", "runs n2 room-2")
    quiz.view = after_fault(quiz.view, FaultInjected("kill", N2), NOW + SECOND)
    killed = {**quiz.view.nodes, N2: replace(quiz.view.nodes[N2], process="gone")}
    quiz.view = replace(quiz.view, nodes=killed)
    quiz.now += 2 * SECOND
    quiz.tiles_after("runs n1 room-1 room-2")
    assert is_marked(quiz.view)
    assert not is_marked(after_fault(quiz.view, FaultInjected("pause", N2), NOW + 30 * SECOND))


def test_list_of_a_killed_node_does_not_apply_to_its_next_process() -> None:
    quiz = Quiz()
    quiz.reporter.on_line("runs n2 room-2")
    killed = {**quiz.view.nodes, N2: replace(quiz.view.nodes[N2], process="gone")}
    assert quiz.reporter.missing_facts(replace(quiz.view, nodes=killed), NOW) == []
    assert quiz.reporter.missing_facts(quiz.view, NOW) == []
