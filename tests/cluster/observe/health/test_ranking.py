"""Tests which problem leads the banner, `status` and the Recovery panel, and what they omit."""

from __future__ import annotations

import ast
from itertools import permutations
from pathlib import Path

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.observe.fold.fold import fold
from cluster.observe.health import verdict
from cluster.observe.health.findings import assess_health
from cluster.observe.polling.poll import Poll, PolledNode, PolledState
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.etcd.adapter import EtcdAdapter
from masterless.cli.text.status import summary_lines
from tests.system.truth.runs.late_observer import LateObserver, Schedule
from tests.tui.picture import target_at
from tests.tui.story import DEAD as DEAD_AT
from tests.tui.story import scene_at, with_selection
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.draw.frame import ScreenLink
from tui.explain.forecast import upcoming_events
from tui.scene import Scene
from tui.tabs.registry import paint_screen

NOW = 1_700_000_000 * SECOND
E1, E2, E3 = NodeId("e1"), NodeId("e2"), NodeId("e3")
DEAD = Finding(
    "no-spare", "One more failure would stop all writes", "e1 is down", (E1,), subcode="a"
)
FULL = Finding(
    "writes-refused",
    "All writes are rejected (NOSPACE)",
    "e2's database is full (16.9 MB)",
    (E2,),
    next_step="compact, defragment, and then run `etcdctl --endpoints=10.0.0.2:2379 alarm disarm`",
    subcode="full",
)


def with_dead_member(*findings: Finding) -> ClusterView:
    beliefs = dict.fromkeys((E2, E3), PolledState(MemberState.ALIVE))
    beliefs[E1] = PolledState(MemberState.DEAD)
    rows = {name: PolledNode(name, beliefs) for name in (E2, E3)}
    poll = Poll(NOW, SECOND, rows, {}, EtcdAdapter.info, findings)
    return fold(ClusterView(), PollDiffer(1).diff(poll))


def test_row_of_the_table_decides_in_every_order_of_arrival() -> None:
    queue = Finding("queries-refused", "One queue is down", subcode="rabbitmq-queue-down")
    memory = Finding("writes-refused", "Publishers are blocked", subcode="rabbitmq-memory-alarm")
    for findings in permutations((DEAD, queue, memory)):
        # A recording of an earlier release has the findings in their original order.
        view = replace(with_dead_member(), adapter_findings=findings)
        assert assess_health(view, NOW).alarms[:3] == (memory, queue, DEAD)
        assert summary_lines(view, NOW)[0].startswith(memory.impact)
        assert verdict.brief_verdict(view, NOW, 63).spans[0].finding == memory


def test_text_omits_the_state_of_a_node_that_the_adapter_explains() -> None:
    view = with_dead_member(DEAD)
    report = assess_health(view, NOW)
    assert [alarm.code for alarm in report.alarms] == ["no-spare", "member-away"]
    assert report.problems == (DEAD,)
    assert "".join(summary_lines(view, NOW)).count(E1) == 1


@pytest.mark.parametrize("tab", ["overview", "recovery"])
def test_80_columns_keep_the_cause_and_the_step_of_the_leading_problem(tab) -> None:
    lines = paint_screen(tab, Scene(with_dead_member(DEAD, FULL), NOW), 80, 24).lines()
    assert f"{FULL.impact}: {FULL.cause}" in f"{lines[1].rstrip()} {lines[2].strip()}"
    title = "Recovery" if tab == "overview" else "Next"
    top = max(y for y, line in enumerate(lines) if line.startswith("╭") and title in line)
    assert FULL.next_step in " ".join(line.strip("│ ") for line in lines[top:])


def test_second_row_of_the_banner_moves_the_click_targets() -> None:
    long = replace(FULL, impact="All writes are rejected, because a member has raised NOSPACE")
    frame = paint_screen("overview", Scene(with_dead_member(long), NOW), 80, 24)
    lines = frame.lines()
    assert len(lines) == 24
    assert target_at(frame, lines[2].index(E2), 2) == ScreenLink("node", node=E2)
    y = next(y for y, line in enumerate(lines) if y > 2 and f"{E1} " in line and "dead" in line)
    assert target_at(frame, lines[y].rindex(f"{E1} "), y) == E1


def test_recovery_grows_for_a_long_step() -> None:
    step = ", and then ".join(f"defragment member number {number}" for number in range(5))
    view = with_dead_member(replace(FULL, next_step=step))
    lines = paint_screen("overview", Scene(view, NOW), 80, 24).lines()
    assert f"Action needed: {step}." in " ".join(line.strip("│ ") for line in lines)


@pytest.mark.slow
def test_countdown_does_not_displace_the_step() -> None:
    scene = replace(scene_at(DEAD_AT), faults="none")
    assert any(event.left >= 0 for event in upcoming_events(scene))
    scene = replace(
        scene, view=replace(scene.view, adapter_findings=(replace(FULL, next_step="wait"),))
    )
    text = "\n".join(paint_screen("overview", scene, 80, 24).lines())
    assert "→ Wait." in text
    assert "leaves the ring" in text


def test_layout_of_the_verdict_compares_no_code() -> None:
    tree = ast.parse(Path(verdict.__file__).read_text("utf-8"))
    for comparison in (node for node in ast.walk(tree) if isinstance(node, ast.Compare)):
        parts = list(ast.walk(comparison))
        if any(getattr(part, "attr", "") in ("code", "subcode") for part in parts):
            assert not any(isinstance(part, ast.Constant) for part in parts), comparison.lineno


@pytest.mark.slow
def test_overview_omits_the_rooms_of_the_quiz_until_the_user_selects_one() -> None:
    scene = SimulatedCluster(rooms=8, answers_per_s=4).run("split n1,n2", 5).scene

    def banner(tab, scene: Scene) -> str:
        return paint_screen(tab, scene, 200, 55).lines()[1]

    assert "room" not in banner("overview", scene)
    assert "room" in banner("rooms", scene)
    assert "room" in banner("overview", with_selection(scene, room="room-1"))


@pytest.mark.slow
def test_missing_replicas_precede_an_instability_that_is_over() -> None:
    pauses = [("pause", "n2"), 2, ("resume", "n2"), 3] * 3
    observer = LateObserver(Schedule([*pauses, 70, ("kill", "n3"), 5], nodes=3))
    banner = verdict.brief_verdict(observer.dashboard(), observer.now, 200)
    codes = [span.finding.code for span in banner.spans]
    assert codes.index("replicas-reduced") < codes.index("unstable")
