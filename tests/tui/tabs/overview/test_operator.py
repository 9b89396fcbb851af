"""Tests of the Overview of `inspect`."""

from __future__ import annotations

import re
from functools import cache
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from cluster.config import SECOND, ArchitectureName
from cluster.observe.details.troubled_links import troubled_links
from cluster.observe.recording.reader import Recording
from cluster.observe.view.trouble import TroubleList
from cluster.observe.wording.trouble_list import UNCOUNTED_REQUESTS, coverage_texts
from cluster.values.members import NodeId
from cluster.values.snapshot import DiskUsage, PathProblem
from tests.tui.observed_cluster import NAMES, ObservedCluster
from tests.tui.tabs.overview.inspected import alarm_row, node_table, with_history
from tests.tui.tabs.overview.simulated import InspectedCluster, SimulatedCluster, cards
from tui.draw.frame import Frame
from tui.explain.time_of_day import format_clock
from tui.panels.history import RowKey
from tui.scene import Scene
from tui.sheets.history import paint_history_sheet
from tui.tabs.overview import operator_layout
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow

LARGE, SMALL = (120, 36), (80, 24)
PANELS = "Ring", "Membership", "Messages", "History", "Recovery"
FIGURES = "address", "version", "uptime", "restarts", "data", "free"
N1, N2 = NodeId("n1"), NodeId("n2")


def text_of(scene: Scene, size: tuple[int, int], screen="overview") -> str:
    return "\n".join(paint_screen(screen, scene, *size).lines())


def panels_of(scene: Scene, size: tuple[int, int]) -> tuple[str, ...]:
    text = text_of(scene, size)
    return tuple(title for title in PANELS if re.search(f"[╭├] . {title} ", text))


def with_nodes(scene: Scene, **changes: dict[str, object]) -> Scene:
    nodes = {name: replace(n, **changes.get(name, {})) for name, n in scene.view.nodes.items()}
    return replace(scene, view=replace(scene.view, nodes=nodes))


@cache
def moments(architecture: ArchitectureName = "masterless") -> tuple[Scene, Scene]:
    """Return a healthy cluster with disks, and the same cluster 14 seconds after n2 was killed."""
    cluster = InspectedCluster(architecture=architecture, answers_per_s=4)
    disks = {name: {"disk_usage": DiskUsage(3 * 10**6, 250 * 10**9)} for name in cluster.view.nodes}
    healthy = with_history(with_nodes(cluster.scene, **disks))
    return healthy, with_history(cluster.run("kill n2", 14).scene)


def test_all_views_stay_and_only_a_small_history_yields_to_recovery() -> None:
    healthy, failed = moments()
    assert panels_of(healthy, LARGE) == panels_of(healthy, SMALL) == PANELS
    assert panels_of(failed, LARGE) == PANELS
    assert panels_of(failed, SMALL) == ("Ring", "Membership", "Messages", "Recovery")


def test_the_step_of_a_notice_leaves_a_small_history_its_latest_row(monkeypatch) -> None:
    healthy = moments()[0]
    scene = with_history(healthy, alarm_row(healthy.now - 600 * SECOND, "n2 kept restarting"))
    for rows in (2, 3):
        monkeypatch.setattr(operator_layout, "_step_lines", lambda *_, rows=rows: rows * ["step"])
        assert panels_of(scene, SMALL) == PANELS
        assert "n2 kept restarting" in text_of(scene, SMALL)


def test_small_history_keeps_the_cause_of_an_alarm() -> None:
    healthy = moments()[0]
    row = alarm_row(healthy.now - SECOND, "n3 cannot store writes (the disk is full)")
    scene = with_history(healthy, replace(row, short="n3 has a full disk", failed_requests=0))
    assert "full" in text_of(scene, SMALL)


def test_history_says_what_its_figures_include() -> None:
    scene = moments()[1]
    assert "│ Reading " in text_of(replace(scene, trouble=TroubleList(is_reading=True)), LARGE)
    row = replace(scene.trouble.rows[0], ended=scene.now)
    scene = replace(scene, trouble=TroubleList(rows=(row,), has_uncounted_requests=True))
    assert "includes the recovery" in text_of(scene, LARGE)
    sheet = Frame(*LARGE)
    paint_history_sheet(sheet, scene, RowKey(row.began))
    assert "including the recovery" in "".join(sheet.lines())
    assert "".join(sheet.lines()).count(UNCOUNTED_REQUESTS) == 1


def test_blocked_udp_is_one_link_towards_the_node_that_receives_nothing(monkeypatch) -> None:
    scene = with_nodes(
        moments()[0], n2={"path_problems": (PathProblem(N1, "udp-blocked", 90 * SECOND, 9),)}
    )
    period = SimpleNamespace(kind="link", nodes=(N1, N2))
    monkeypatch.setattr("cluster.observe.details.troubled_links.instabilities", lambda *_: [period])
    assert troubled_links(scene.view, scene.now) == [(N1, N2, "no UDP", False)]


def test_small_ring_of_redis_names_only_the_owners_of_its_slots() -> None:
    with Recording(Path(__file__).parents[3] / "compat/90ce9053/redis.rec") as recording:
        scene = Scene(recording.view_at(recording.end_us), recording.end_us)
    ring = "".join(line[:32] for line in text_of(with_history(scene), SMALL).splitlines()[12:-2])
    assert sorted(re.findall(r"r\d+", ring)) == ["r24701", "r24703", "r24705"]


def test_narrow_table_omits_columns() -> None:
    wide, narrow = (node_table(paint_screen("overview", moments()[0], *s)) for s in (LARGE, SMALL))
    assert {*FIGURES, "hints", "ops/s"} <= wide["n1"].keys()
    assert (wide["n1"]["data"], wide["n1"]["free"]) == ("3.0 MB", "250.0 GB")
    assert {*FIGURES} - narrow["n1"].keys() == {"address", "version"}
    assert {"hints", "ops/s"} <= narrow["n1"].keys()


@pytest.mark.long
@pytest.mark.parametrize("architecture", ["single", "primary", "failover", "majority"])
def test_architecture_with_a_master_has_the_table_and_the_history(
    architecture: ArchitectureName,
) -> None:
    for scene in moments(architecture):
        assert panels_of(scene, LARGE) == PANELS[1:]
        row = node_table(paint_screen("overview", scene, *LARGE))["n1"]
        assert {"master", "address", "uptime", "restarts", "ops/s"} <= row.keys()


def test_messages_are_drawn_without_a_caption() -> None:
    healthy = moments()[0]
    sentence = re.compile(r"││ [A-Zn]\w+ [^│]*\w\. +│")
    for scene in (healthy, replace(healthy, followed_key="cart")):
        assert "▶" in text_of(scene, LARGE)
        assert not sentence.search(text_of(scene, LARGE))
        assert sentence.search(text_of(replace(scene, trouble=None), LARGE))


@pytest.mark.parametrize("size", [LARGE, SMALL])
def test_failure_keeps_its_messages_while_its_incident_is_open(size: tuple[int, int]) -> None:
    failed = moments()[1]
    assert "found out" in text_of(failed, size)
    assert "found out" not in text_of(replace(failed, trouble=None), size)


@pytest.mark.parametrize("size", [LARGE, SMALL])
def test_followed_key_has_its_cards(size: tuple[int, int]) -> None:
    cluster = SimulatedCluster(3).run(2)
    scene = replace(with_history(cluster.scene), followed_key=cluster.view.followed.key)
    shown = cards(paint_screen("overview", scene, *size))
    assert shown.keys() == {"n1", "n2", "n3"}
    assert all(len(rows) > 1 for rows in shown.values())
    assert panels_of(scene, size) == PANELS


def test_troubled_links_omit_those_to_a_dead_node() -> None:
    def blocked(*peers: str) -> dict[str, object]:
        paths = (PathProblem(NodeId(peer), "tcp-blocked", 20 * SECOND, 9, "timeout") for peer in peers)  # fmt: skip
        return {"path_problems": tuple(paths)}

    scene = with_nodes(moments()[1], n1=blocked("n2", "n3", "n4"), n3=blocked("n1"))
    links = [(*link[:2], link.is_mutual) for link in troubled_links(scene.view, scene.now)]
    assert links == [("n1", "n3", True), ("n1", "n4", False)]
    assert "n1 ↔ n3: no TCP   ✕ n1 → n4: no TCP" in text_of(scene, SMALL)


@pytest.mark.long
def test_low_table_lists_the_failed_node_and_the_selected_one() -> None:
    names = tuple(f"orders-db-{number}.eu-west.internal" for number in range(1, 13))
    cluster = InspectedCluster(names, nodes=12, answers_per_s=1).run("kill n11", 3)
    scene = replace(with_history(cluster.scene), selected=NodeId(names[9]))
    assert {names[9], names[10]} <= node_table(paint_screen("overview", scene, *LARGE)).keys()
    assert re.search(r"7 more nodes, all alive", text_of(scene, SMALL))
    assert {"o10", "o11"} <= node_table(paint_screen("overview", scene, *SMALL)).keys()


@pytest.mark.parametrize("size", [LARGE, SMALL])
def test_history_has_clock_times_and_states_its_limits(size: tuple[int, int]) -> None:
    healthy = moments()[0]
    row = alarm_row(healthy.now - 600 * SECOND, "n3's disk is full")
    scene = with_history(healthy, alarm_row(healthy.now - 30 * 3_600 * SECOND), row)
    text = text_of(scene, size)
    assert re.search(f"{format_clock(scene, row.began, 0)} .* 30(.0 )?s .*n3's disk is full", text)
    assert re.search(r"│ [A-Z][a-z]{2} \d+ \d\d:\d\d:\d\d ", text), "an older row has its date"
    short_memory = TroubleList(complete_since=row.began, shorter_memories={N2: row.ended})
    for trouble in (TroubleList(is_reading=True), TroubleList(), short_memory):
        text = text_of(replace(healthy, trouble=trouble), size)
        wordings = coverage_texts(trouble, lambda at: format_clock(scene, at, 0))
        assert any(each in text for each in wordings)
        assert ("No trouble" in text) == (trouble is short_memory)
        assert "Nothing has failed" not in text


@pytest.mark.parametrize("size", [LARGE, SMALL])
def test_external_system_has_only_the_figures_that_it_reports(size: tuple[int, int]) -> None:
    cluster = ObservedCluster()
    cluster.overrides[NAMES[0]] = {"version": "7.2"}
    cluster.poll(8)
    scene = with_history(cluster.scene())
    (headings,) = (line for line in text_of(scene, size).splitlines() if "│ node  " in line)
    assert [title for title in (*FIGURES, "hints") if title in headings] == ["version"]
    assert {"Membership", "History", "Recovery"} <= {*panels_of(scene, size)}
    assert "Messages" in panels_of(scene, LARGE)


def test_events_have_clock_times_outside_the_demo() -> None:
    demo = SimulatedCluster(3).run("kill n2", 2).scene
    for scene, has_clock in ((moments()[1], True), (demo, False)):
        stages = text_of(scene, SMALL, "events").partition("Suspect")[2].splitlines()[:-1]
        assert bool(re.search(r"\d\d:\d\d:\d\d", stages[1])) == has_clock
