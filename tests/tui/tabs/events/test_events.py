"""Tests of the events screen and the Events panel."""

from __future__ import annotations

import re
from itertools import groupby, pairwise

import pytest
from msgspec.structs import replace

from cluster.observe.view.model import EVENTS_MAX, ClusterView, EventLine
from cluster.observe.wording.event_rows import SUSPICION_KINDS
from cluster.values.members import NodeId
from tests.tui.picture import assert_golden_body, assert_known_roles
from tests.tui.story import BACK, DEAD, QUIET, SECOND, START, scene_at, with_selection
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.panels.events.panel import paint_events_panel
from tui.panels.events.rows import merged_event_rows, paint_event_rows
from tui.panels.events.stage_groups import group_by_stage
from tui.scene import Scene
from tui.tabs.events.screen import paint


@pytest.mark.parametrize(("width", "height"), [(120, 36), (80, 24)])
@pytest.mark.parametrize(("moment", "at"), [("quiet", QUIET), ("dead", DEAD), ("back", BACK)])
def test_events_screen_matches_golden_file(moment: str, at: int, width: int, height: int) -> None:
    assert_golden_body(f"events-{moment}-{width}x{height}", paint(scene_at(at), width, height))


@pytest.mark.parametrize("size", [(0, 0), (1, 1), (20, 4), (40, 9), (200, 60), (300, 3)])
def test_extreme_sizes_do_not_raise(size: tuple[int, int]) -> None:
    assert_known_roles(paint(scene_at(BACK), *size))
    paint(Scene(ClusterView(), START), *size)


def test_events_involving_the_selected_node_are_marked() -> None:
    lines = paint(scene_at(DEAD, selected=NodeId("n5")), 120, 36).lines()
    marked = [line for line in lines if line.startswith("│▸")]
    assert any("n5 suspect n4" in line for line in marked)
    assert not any("n4 was killed" in line for line in marked)


def test_the_tab_lists_single_reports_only_for_a_filter() -> None:
    merged, single = (text(scene_at(DEAD, filter=word), 120) for word in ("", "n4"))
    assert (merged.count("n4 dead") + merged.count("n4 as dead"), merged.count("a hint")) == (1, 0)
    assert single.count("n4 as dead") == 3
    assert "n5 stored a hint for n4" in single


def test_failures_that_recur_during_a_fault_share_one_row() -> None:
    lines = tuple(
        EventLine(QUIET - age * SECOND, NodeId("n1"), "had no quorum", "warn", kind="read.failed")
        for age in (9, 6, 3)
    )
    scene = replace(scene_at(QUIET), view=replace(scene_at(QUIET).view, events=lines))
    assert "Read attempts failed repeatedly" in text(scene, 120)


def panel(scene: Scene, rows: int) -> list[str]:
    """Return the content of the Events panel."""
    frame = Frame(62, rows + 2)
    paint_events_panel(frame, scene, Box(0, 0, 62, rows + 2))
    return [line.strip("│ ") for line in frame.lines()[1:-1]]


def test_the_panel_keeps_the_most_informative_rows_with_offsets_from_the_fault() -> None:
    killed, suspected, dead = panel(scene_at(DEAD, faults="all"), 3)
    assert killed == "+0.00 s  ✕ n4 was killed"
    assert suspected.startswith("+0.31 s  ◐ n1, n2")
    assert suspected.endswith("suspect n4")
    assert dead.endswith("✕ All four marked n4 as dead")
    assert panel(scene_at(DEAD, faults="none"), 3)[0].endswith("n4 was killed")


def test_the_panel_shows_clock_times_outside_an_incident() -> None:
    assert all(re.match(r"\d\d:\d\d:\d\d  ", line) for line in panel(scene_at(QUIET), 1))


def test_routine_maintenance_reaches_the_panel_only_through_a_filter() -> None:
    quiet = scene_at(QUIET)
    routine = EventLine(QUIET, NodeId("n1"), "compared trees", "plain", upkeep=True)
    scene = replace(quiet, view=replace(quiet.view, events=(routine,)))
    assert not any("compared" in line for line in panel(scene, 20))
    assert any("compared" in line for line in panel(replace(scene, filter="trees"), 20))


def busy(lines: int) -> Scene:
    """Return a dashboard state whose log has five events per second up to the current time. `lines`
    is the number of events.
    """
    now = START + 3_600 * SECOND
    log = tuple(
        EventLine(now - i * 200_000, NodeId("n1"), f"read repaired quiz/{i}", "plain")
        for i in reversed(range(lines))
    )
    return replace(scene_at(QUIET), view=replace(scene_at(QUIET).view, events=log), now=now)


@pytest.mark.parametrize("width", [80, 120])
def test_full_log_says_that_it_is_incomplete(width: int) -> None:
    full = busy(EVENTS_MAX)
    assert "recent ones only" in text(full, width)
    assert "recent ones only" not in text(busy(EVENTS_MAX - 1), width), "before, it has everything"
    hidden = text(replace(full, filter="room-9"), width)
    assert f"{EVENTS_MAX} of {EVENTS_MAX} hidden" in hidden
    assert "recent ones only" in hidden


def text(scene: Scene, width: int) -> str:
    return "\n".join(paint(scene, width, 24).lines())


def stages_by_kind(scene: Scene) -> dict[tuple[str, str], tuple[str, str]]:
    """Return the subject of the incident and the stage, for each kind and subject of a row."""
    return {
        (row.kind, row.lines[0].subject): (
            scene.view.incidents[group.incident].subject,
            group.stage,
        )
        for group in group_by_stage(scene, merged_event_rows(scene))
        for row in group.rows
        if group.incident is not None and group.stage is not None
    }


@pytest.mark.slow
def test_overlapping_incidents_are_listed_one_after_the_other() -> None:
    cluster = SimulatedCluster().run("pause n2", 1, "kill n4", 4, "resume n2", 1)
    scene = cluster.scene
    groups = [g for g in group_by_stage(scene, merged_event_rows(scene)) if g.incident is not None]
    subjects = [scene.view.incidents[group.incident].subject for group in groups]
    assert [subject for subject, _ in groupby(subjects)] == ["n4", "n2"]
    assert len({(group.incident, group.stage) for group in groups}) == len(groups)


@pytest.mark.slow
def test_stages_are_in_the_order_of_the_strip_even_if_a_hint_precedes_the_suspicion() -> None:
    scene = SimulatedCluster(answers_per_s=40, partitions=8).run("kill n4", 1).scene
    groups = [g for g in group_by_stage(scene, merged_event_rows(scene)) if g.stage]
    assert [group.stage for group in groups] == ["silent", "suspected", "dead", "hints"]
    assert groups[3].rows[0].at < groups[1].rows[0].at


@pytest.mark.slow
@pytest.mark.parametrize(
    "steps",
    [
        ("isolate n3", 1, "split n2", 1),
        ("split n1,n2", 1, "cut n3 n4", 1),
        ("lose 5%", 1, "kill n3", 1),
    ],
)
def test_each_injected_fault_belongs_to_an_incident(steps: tuple) -> None:
    scene = SimulatedCluster(partitions=8).run(*steps).scene
    groups = group_by_stage(scene, merged_event_rows(scene))
    owners = [g.incident for g in groups for row in g.rows if row.kind.startswith("fault.")]
    assert len(owners) == 2
    assert None not in owners


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["lose 40%", "slow n3 1500ms"])
def test_repeated_suspicions_of_running_nodes_are_one_row(fault: str) -> None:
    scene = SimulatedCluster(partitions=8, profile="interactive").run(fault, 8).scene
    rows = merged_event_rows(scene)
    assert sum(row.kind == "suspect" for row in rows) > 2
    listed = [row.kind for group in group_by_stage(scene, rows) for row in group.rows]
    assert [kind for kind in listed if kind in SUSPICION_KINDS] == ["suspect"]


@pytest.mark.slow
def test_the_collapsed_rows_of_a_stage_are_in_the_order_of_their_times() -> None:
    scene = SimulatedCluster().run("split n1,n2", 4, "heal", 3).scene
    groups = group_by_stage(scene, merged_event_rows(scene))
    for group in groups:
        times = [row.at for row in group.rows]
        assert times == sorted(times), group.stage


@pytest.mark.slow
def test_rows_stand_under_the_stages_of_their_own_incident() -> None:
    cluster = SimulatedCluster(answers_per_s=10).run("pause n2", 4, "kill n4", 3, "start n4", 2)
    stages = stages_by_kind(cluster.scene)
    assert stages["fault.begin.pause", "n2"] == ("n2", "silent")
    assert stages["fault.begin.kill", "n4"] == ("n4", "silent")
    assert stages["dead", "n2"] == ("n2", "dead")
    assert stages["dead", "n4"] == ("n4", "dead")
    assert stages["hints.stored", "n4"] == ("n4", "hints")
    assert stages["rejoined", "n4"] == ("n4", "back")
    assert stages["hints.delivered", "n4"] == ("n4", "returned")
    assert not any(kind == "met" and stage != "back" for (kind, _), (_, stage) in stages.items())


def test_scrolled_rows_keep_their_heading() -> None:
    lines = paint(scene_at(BACK), 120, 12).lines()
    assert re.match(r"│  [✓▸] [A-Z].*───", lines[3])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("architecture", "steps"),
    [
        ("masterless", ("kill n4", 10, "start n4", 2, "add", 2)),
        ("masterless", ("split n1,n2", 5, "heal", 2)),
        ("masterless", ("cut n1 n2", 1, "wipe n3", "isolate n4", 5, "heal", "lose 5%", 2)),
        ("failover", ("split n1,n2", 5, "heal", 2)),
        ("majority", ("pause n1", 5, "resume n1", 2)),
    ],
)
def test_every_row_fits_the_panel_of_the_overview(architecture: str, steps: tuple) -> None:
    scene = (
        SimulatedCluster(architecture=architecture, answers_per_s=4, partitions=16)
        .run(*steps)
        .scene
    )
    rows = merged_event_rows(scene)
    frame = Frame(34, len(rows))
    paint_event_rows(frame, scene, Box(0, 0, frame.width, frame.height), rows)
    assert [line for line in frame.lines() if "…" in line] == []
    assert [line for line in frame.lines() if re.search(r"\d nodes declared dead", line)] == []


@pytest.mark.slow
def test_the_sides_of_a_split_suspect_each_other() -> None:
    scene = SimulatedCluster(answers_per_s=40).run(3, "split n2", 6).scene
    text = "\n".join(paint(scene, 120, 50).lines())
    assert "The sides of the split suspected each other" in text
    assert "were suspected" not in text


@pytest.mark.slow
@pytest.mark.parametrize("height", [12, 50])
def test_every_heading_has_a_row_at_every_scroll_position(height: int) -> None:
    scene = SimulatedCluster(partitions=8).run("kill n4", 2, "start n4", 3).scene
    assert scene.view.incidents[0].ended
    for scroll in range(paint(scene, 120, height).scroll_max + 1):
        for line, below in pairwise(
            paint(with_selection(scene, scroll=scroll), 120, height).lines()
        ):
            if line.startswith("│") and "───" in line:
                assert re.search(r"\d\d:\d\d", below), (scroll, line)


def test_only_the_search_lists_fencing_tokens() -> None:
    fenced = EventLine(QUIET, NodeId("n1"), "has an old token", "warn", kind="rooms.fenced")
    scene = replace(scene_at(QUIET), view=replace(scene_at(QUIET).view, events=(fenced,)))
    assert fenced.text not in text(scene, 120)
    assert fenced.text in text(replace(scene, filter="token"), 120)


@pytest.mark.slow
def test_a_healed_split_lists_no_further_suspicion() -> None:
    cluster = SimulatedCluster(partitions=8).run("split n1,n2", 5)
    healed_at = cluster.now
    scene = cluster.run("heal", 3).scene
    rows = merged_event_rows(scene)
    listed = [row for group in group_by_stage(scene, rows) for row in group.rows]
    assert "suspect" in {row.kind for row in rows if row.at > healed_at}
    assert "suspect" not in {row.kind for row in listed if row.at > healed_at}
