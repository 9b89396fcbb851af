"""Tests of the Clients panel, from the facts of a workload to the cells."""

from __future__ import annotations

from itertools import groupby, product

import pytest

from cluster.config import SECOND
from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import FaultInjected
from cluster.facts.observer import WritesAudited, WritesCounted
from cluster.observe.fold.fold import fold
from cluster.observe.view.clients import PERIODS_MAX
from cluster.observe.view.model import LAB, ClusterView
from cluster.values.members import NodeId
from cluster.values.observer.writes import NodeWrites, WriteSpan
from tests.tui.story import QUIET, view_at
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.panels.clients import clients_panel_height, paint_clients_panel
from tui.scene import Scene
from tui.tabs.overview.screen import paint

START = 1_000 * SECOND
N1, N2 = NodeId("n1@127.0.0.1"), NodeId("n2@127.0.0.1")
LOSS = WritesAudited(300, lost=50, spans=(WriteSpan(N1, START, START + 5 * SECOND, 50),))


def then(view: ClusterView, payload: Payload) -> ClusterView:
    """Fold a fact one second after the previous one."""
    at = view.at + SECOND if view.at else START
    return fold(view, [Fact(LAB, 1, view.facts + 1, at, at, payload)])


def run(*scripts: str, reads_back: bool = True) -> ClusterView:
    """Fold a script for each node. In each second, ten writes are (a)cknowledged, are (r)efused,
    (w)ait, or aren't sent.
    """
    view = ClusterView()
    for second in range(len(scripts[0]) + 1):
        nodes: list[NodeWrites] = []
        for number, script in enumerate(scripts, 1):
            past = script[:second]
            outages = [len(each) * SECOND for each in past.replace("-", "a").split("a")]
            totals = NodeWrites(
                NodeId(f"n{number}@127.0.0.1"),
                acknowledged=10 * past.count("a"),
                refused=10 * past.count("r"),
                longest_outage_us=max(outages),
                current_outage_us=outages[-1],
            )
            nodes.append(totals)
        view = then(view, WritesCounted(tuple(nodes), "workload.exs", reads_back))
    return view


def panel(view: ClusterView) -> list[str]:
    """Return the rows of a panel whose lanes have 40 columns."""
    scene = Scene(view, view.at)
    frame = Frame(78, clients_panel_height(scene))
    paint_clients_panel(frame, scene, Box(0, 0, frame.width, frame.height))
    return ["".join(row).strip("│") for row in frame.chars]


def test_lanes_show_when_writes_were_acknowledged_refused_and_lost() -> None:
    title, _, first, second, _ = panel(then(run("a" * 8 + "rrrr" + "a" * 8, "a" * 20), LOSS))
    assert "50 lost" in title
    assert first.split() == ["n1", "✕" * 10 + "▆" * 6 + "▁" * 8 + "▆" * 16, "160", "50", "4.0", "s"]
    assert second.split() == ["n2", "▆" * 40, "200", "0", "–"]


def test_waiting_writes_are_an_outage_and_unsent_writes_are_a_gap() -> None:
    lane = panel(run("aaaawwwwaaaa----aaaa"))[2][5:45]
    assert "".join(symbol for symbol, _ in groupby(lane)) == "▆▁▆ ▆"


def test_writes_that_might_still_exist_are_not_drawn_as_lost() -> None:
    spans = WriteSpan(N1, START, START, 1, "missing"), WriteSpan(N2, START, START, 1, "unreadable")
    rows = panel(then(run("aaaa", "aaaa"), WritesAudited(80, missing=1, unreadable=1, spans=spans)))
    assert [row[5] for row in rows[2:4]] == ["!", "?"]
    assert "lost" not in rows[0]


def test_zero_lost_needs_an_audit_after_the_latest_fault() -> None:
    audited = then(run("aaaa"), WritesAudited(40))
    assert panel(audited)[2].split()[-2] == "0"
    assert panel(then(audited, FaultInjected("kill", N1)))[2].split()[-2] == "–"
    lossy = then(run("aaaaaa"), LOSS)
    assert panel(then(lossy, FaultInjected("kill", N1)))[2].split()[-2] == "50"


def test_green_mark_needs_an_audit_after_the_latest_fault() -> None:
    audited = then(run("aaaa"), WritesAudited(40))
    assert "✓" in panel(audited)[0]
    assert "✓" not in panel(run("aaaa"))[0]
    assert "✓" not in panel(then(audited, FaultInjected("kill", N1)))[0]
    assert "✓" not in panel(then(run("aaaa", reads_back=False), WritesAudited(0)))[0]


def test_lost_writes_stay_in_view_for_longer_than_a_minute() -> None:
    assert "✕" in panel(then(run("a" * 200), LOSS))[2]


def test_write_that_preceded_the_first_report_is_drawn_as_lost() -> None:
    audit = WritesAudited(40, lost=1, spans=(WriteSpan(N1, START - 1, START - 1, 1),))
    assert "✕" in panel(then(run("aaaa"), audit))[2]


def test_affected_node_of_a_large_cluster_keeps_its_own_lane() -> None:
    rows = panel(run(*["aaaa"] * 29, "arra"))[2:-1]
    assert [row.split()[0] for row in rows] == ["n1", "n2", "n3", "n4", "n30", "25"]


def test_overview_shows_the_panel_and_the_loss() -> None:
    view = then(run("aaaa"), LOSS)
    rows = ["".join(row) for row in paint(Scene(view, view.at), 80, 24).chars]
    assert any("Clients" in row and "50 lost" in row for row in rows)


def test_history_is_bounded() -> None:
    lanes = run("ar" * PERIODS_MAX, "aa" * PERIODS_MAX).clients.lanes
    assert [len(lane.periods) for lane in lanes.values()] == [PERIODS_MAX, 1]


@pytest.mark.slow
def test_panel_stays_inside_any_box() -> None:
    view = then(then(run("aarr", "aaaa"), FaultInjected("kill", N1)), LOSS)
    for width, height in product(range(0, 90, 3), range(9)):
        frame = Frame(100, 10)
        paint_clients_panel(frame, Scene(view, view.at), Box(0, 0, width, height))
        outside = [row[width:] for row in frame.chars] + frame.chars[height:]
        assert not "".join(map("".join, outside)).strip(), (width, height)


def test_lost_writes_set_the_badge_while_all_nodes_are_up() -> None:
    healthy = view_at(QUIET)
    lost = fold(healthy, [Fact(LAB, QUIET, 1, QUIET, QUIET, LOSS)])
    for view, badge in ((healthy, "HEALTHY"), (lost, "DATA LOSS")):
        assert badge in "".join(paint(Scene(view, QUIET), 80, 24).chars[1])
