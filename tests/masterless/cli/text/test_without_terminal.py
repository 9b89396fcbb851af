"""Tests of the tour, the plain stream and the diagrams of a report, on simulated nodes."""

from __future__ import annotations

import re
from collections.abc import Callable
from unittest.mock import Mock

import pytest
from markdown_it import MarkdownIt
from msgspec.structs import replace

import masterless
from cluster.config import SECOND
from cluster.observe.fold.fold import fold
from cluster.observe.health.verdict import verdict
from cluster.observe.view.model import ClusterView
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.session import InteractiveSim
from cluster.values.fault_actions import parse_fault
from masterless.cli.commands.demo_script import print_script_result
from masterless.cli.plain_log import PlainLog, PlainStream
from masterless.cli.text.incident_report import _code_block, incident_report
from masterless.cli.text.incidents import history_of_running_nodes
from masterless.cli.text.present import earlier_incident_lines, member_lines
from masterless.cli.text.tour import TourText
from tests.system.truth.runs.late_observer import LateObserver, Schedule
from tui.dashboard.demo.tour_script import TourScript
from tui.explain import stage_pictures as pictures
from tui.explain.stage_pictures.parts import unobserved

FORMED_S = 5
RESTART = Schedule([("kill", "n3"), 2, ("start", "n3"), 3], nodes=4)


class Demo:
    """A simulated demo, which passes each view to its listeners."""

    def __init__(self, *listeners: Callable[[ClusterView, int], None], rooms: int = 0) -> None:
        setup = Setup(
            seed=1, nodes=4, rooms=rooms, answers_per_s=4, partitions=8, background_writes=True
        )
        self.simulation = InteractiveSim(setup)
        self.world = self.simulation.world
        self.view = ClusterView()
        self._listeners = listeners

    def run(self, seconds: int, fault: str = "") -> None:
        if fault:
            self.simulation.apply_action(parse_fault(fault))
        for _ in range(2 * seconds):
            self.world.run(self.world.now + SECOND // 2)
            self.view = fold(self.view, self.simulation.take_facts())
            for listener in self._listeners:
                listener(self.view, self.world.now)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("faults", "outline"),
    [
        (
            {"kill n4": 4, "start n4": 4},
            "kill n4,Silent,Suspect,Dead,Keep hints,start n4,Rejoin,Hinted handoff,Anti-entropy,Converged",
        ),
        (
            {"pause n4": 1, "resume n4": 0},
            "pause n4,Silent,Suspect,Keep hints,resume n4",
        ),
        ({"add": 3}, "add,The join of n5"),
    ],
    ids=["restart", "short pause", "join"],
)
def test_tour_prints_each_fault_where_it_happened(faults: dict[str, int], outline: str) -> None:
    lines: list[str] = []
    tour = TourText(lines.append, "ascii")
    demo = Demo(tour.update)
    demo.run(FORMED_S)
    tour.print_cluster()
    ring = demo.world.hosts["n1"].node.placement.ring
    for name in demo.world.hosts:
        (cells,) = (line.split()[1:9] for line in lines if line.startswith(f" {name} "))
        assert [cell != "." for cell in cells] == [name in owners for owners in ring.owners]
    for fault, seconds in faults.items():
        tour.expect_fault(parse_fault(fault))
        tour.print_notice(fault)
        demo.run(seconds, fault)
    text = "\n".join(lines)
    assert re.findall(r"^(?:## (?:Stage \d: )?|> )(.*)", text, re.MULTILINE)[2:] == outline.split(
        ","
    )
    assert text.isascii()


@pytest.mark.slow
def test_tour_gives_no_duration_for_a_stage_that_it_did_not_observe(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    lines: list[str] = []
    tour = TourText(lines.append, "ascii")
    demo = Demo(tour.update)
    demo.run(FORMED_S)
    tour.print_cluster()
    with monkeypatch.context() as late:  # The comparisons are reported only after the stage's text.
        late.setitem(pictures._PICTURES, "trees clean", lambda _: unobserved("comparison", "any"))
        demo.run(4, "kill n4")
        demo.run(4, "start n4")
        tour.print_end()
    script = TourScript((), final_view=demo.view)
    script.unobserved_stages = tour.unobserved_stages
    print_script_result(script, lines.append, "ascii")
    text = "\n".join(lines)
    assert text.count("wasn't observed") == 1
    assert re.findall(r"(?m)^ +(\S+) +\+[\d.]+ s +not measured", text) == ["Anti-entropy"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "arguments",
    ["--nodes 2", "--replicas 1", "--architecture single", "--for 2", "--inject 1 kill n9"],
)
def test_impossible_tour_starts_no_node(arguments: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("masterless.cli.commands.run._run_demo", start := Mock())
    assert masterless.main(["demo", "--tour", *arguments.split()]) == 2
    start.assert_not_called()


@pytest.mark.slow
def test_stream_leaves_only_routine_lines_to_the_log() -> None:
    everything, printed, omitted = list[str](), list[str](), list[str]()
    stream = PlainStream(printed.append, omitted.append, is_starting=True)
    demo = Demo(PlainLog(everything.append).print_new_events, stream.print_new_events, rooms=2)
    demo.run(FORMED_S)
    routine = re.compile("discovered|receiving partitions|opened|no difference|deleted")
    assert not any(map(routine.search, printed))
    demo.run(2, "add")
    demo.run(1, "kill n4")
    assert omitted
    assert all(map(routine.search, omitted))
    assert any("discovered n5" in line for line in printed)
    assert sorted(printed + omitted) == sorted(everything)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("has_workload", "fault", "is_printed"),
    [(False, "", False), (True, "", True), (False, "kill n4", True)],
)
def test_only_a_failed_start_raises_an_alarm(
    has_workload: bool, fault: str, is_printed: bool
) -> None:
    demo, printed = Demo(), list[str]()
    demo.run(FORMED_S)
    demo.run(1, fault)
    view = demo.view if has_workload else replace(demo.view, load=None)
    stream = PlainStream(printed.append, Mock(), is_starting=True)
    late = demo.world.now + 60 * SECOND  # No node has reported for that long.
    stream.print_verdict(view, late - 5 * SECOND)
    stream.print_verdict(view, late)
    assert any(verdict(view, late).full_text in line for line in printed) == is_printed


@pytest.mark.slow
def test_inspect_lists_the_partitions_and_each_incident_once() -> None:
    observer = LateObserver(RESTART)
    observer.play([("kill", "n2"), 2])
    view = observer.dashboard()
    counts = observer.world.hosts["n1"].node.placement.ring.replica_counts()
    rows = [line.split()[:3] for line in member_lines(view, observer.now)[1:]]
    assert rows == [[n, "dead" if n == "n2" else "alive", str(counts[n])] for n in sorted(counts)]
    earlier, still_open = earlier_incident_lines(view, observer.now)
    assert re.match("Earlier .* n3 ", earlier)
    assert re.match("Open .* n2 ", still_open)


@pytest.mark.slow
def test_report_draws_the_messages_in_the_history() -> None:
    observer = LateObserver(RESTART)
    report = incident_report(history_of_running_nodes(observer.failure_history(), observer.now), [])
    blocks = [
        each.content for each in MarkdownIt().parse("\n".join(report)) if each.type == "fence"
    ]
    assert "ping n3" in blocks[0]
    assert any("I am alive" in block for block in blocks)
    assert all("─" in block and "client" not in block for block in blocks)


@pytest.mark.parametrize("text", ["```", "  `````", "a\n```\n# b", "a\r```", "``\x1b`", "~~~"])
def test_users_text_stays_in_its_code_block(text: str) -> None:
    tokens = MarkdownIt().parse("\n".join(_code_block([text, "<b>end</b>"])))
    assert [each.type for each in tokens] == ["fence"]
