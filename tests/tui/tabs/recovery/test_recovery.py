"""Tests of the Recovery tab: each stage's duration and time limit, what it waits for, and the
failure's impact.
"""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.health.verdict import brief_verdict
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.incident_summary import summary
from cluster.util.quantities import duration
from cluster.values.members import NodeId
from tests.tui.picture import assert_golden_body, assert_known_roles
from tests.tui.story import (
    BACK,
    DEAD,
    KILLED,
    MS,
    QUIET,
    RECOVERED,
    SECOND,
    START,
    SUSPECTED,
    paused_story,
    removed_story,
    scene_at,
    split_story,
    with_selection,
)
from tui.chrome.layout import body_box
from tui.chrome.painter import paint_chrome
from tui.draw.axis import TimeAxis, paint_ticks
from tui.draw.frame import Frame
from tui.draw.wrapping import fit_sentence
from tui.explain.checks import check_guarantees
from tui.explain.forecast import upcoming_events
from tui.explain.stages import displayed_incident
from tui.panels.stages.chart_figures import incident_time_axis
from tui.scene import Scene
from tui.tabs.recovery.screen import paint

SIZES = [(120, 36), (80, 24), (200, 55)]
MOMENTS = {"none": QUIET, "suspected": SUSPECTED, "dead": DEAD, "recovered": RECOVERED}


def text(frame: Frame) -> str:
    return "\n".join(frame.lines())


def row(frame: Frame, number: int) -> str:
    (line,) = [line for line in frame.lines() if re.match(f"│[ ▸]{number} ", line)]
    return line


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height"), SIZES)
@pytest.mark.parametrize("moment", MOMENTS)
def test_recovery_screen_matches_golden_file(moment: str, width: int, height: int) -> None:
    assert_golden_body(
        f"recovery-{moment}-{width}x{height}", paint(scene_at(MOMENTS[moment]), width, height)
    )


@pytest.mark.slow
@pytest.mark.parametrize("width", [40, 60, 80, 100, 120, 200])
@pytest.mark.parametrize("height", [8, 12, 24, 36, 60])
def test_recovery_screen_paints_at_any_size(width: int, height: int) -> None:
    for at, scenario in ((DEAD, removed_story), (BACK, paused_story), (BACK, split_story)):
        assert_known_roles(paint(scene_at(min(at, scenario()[-1].at), scenario), width, height))


@pytest.mark.slow
@pytest.mark.parametrize("at", [QUIET, KILLED + 10 * MS, DEAD, BACK])
def test_short_screen_keeps_the_footer_and_open_stages(at: int) -> None:
    scene = scene_at(at)
    small, large = (paint(scene, 60, height).lines() for height in (12, 24))
    assert small[-1] == large[-1]
    incident = displayed_incident(scene)
    for number, stage in enumerate(incident.stages if incident is not None else (), start=1):
        assert not stage.open or any(re.match(f"│[ ▸]{number} ", line) for line in small)


@pytest.mark.parametrize("size", [(1, 1), (20, 4), (300, 2), (0, 0)])
def test_extreme_sizes_do_not_raise(size: tuple[int, int]) -> None:
    paint(scene_at(DEAD), *size)
    paint(Scene(ClusterView(), START), *size)


# --- stages -------------------------------------------------------------------------------------


def test_a_stage_has_its_time_and_its_result() -> None:
    shown = paint(scene_at(DEAD), 120, 36)
    assert "0.12 s  every peer marked n4 as dead" in row(shown, 3)


def test_an_instant_stage_has_a_tick_instead_of_a_bar() -> None:
    shown = paint(scene_at(RECOVERED), 120, 36)
    assert "┃" in row(shown, 9)
    assert "▇" not in row(shown, 9)
    assert "┃" not in row(shown, 4)


@pytest.mark.slow
def test_the_stages_of_a_return_are_skipped_only_after_a_replacement() -> None:
    def skipped(scene: Scene) -> list[str]:
        stages = incident_stages(scene.view, scene.now, displayed_incident(scene))
        return [stage.name for stage in stages if stage.skipped]

    assert skipped(scene_at(DEAD, removed_story)) == []
    replaced = scene_at(KILLED + 14 * SECOND, removed_story)
    assert skipped(replaced) == ["back", "returned", "trees clean"]
    assert skipped(scene_at(RECOVERED)) == ["rebuilt"]


def test_open_stage_shows_what_it_waits_for() -> None:
    line = row(paint(scene_at(DEAD), 120, 36), 4)
    assert "▒▸" in line
    assert "waiting for n4 to return" in line


def test_narrow_screen_shows_the_pending_condition() -> None:
    shown = text(paint(scene_at(SUSPECTED), 80, 24))
    assert "waiting for n4 to respond" in shown


def test_skipped_stage_is_labelled_not_needed() -> None:
    assert "not needed" in row(paint(scene_at(RECOVERED), 120, 36), 5)


def test_tick_labels_of_a_narrow_axis_stay_apart() -> None:
    for width in range(7, 30):
        for seconds in (1, 2, 10, 20, 60, 600):
            frame = Frame(40, 1)
            paint_ticks(frame, 0, TimeAxis(0, width, 0, seconds * SECOND))
            assert frame.lines()[0].split()[:2] == ["0", "s"], (width, seconds)


def test_axis_covers_the_incident_and_grows_in_round_steps() -> None:
    incident = scene_at(DEAD).view.incidents[0]
    spans = [
        incident_time_axis(incident, KILLED + after * MS, 0, 40).span_us
        for after in (100, 1_900, 4_900, 70_000)
    ]
    assert spans == [2 * SECOND, 2 * SECOND, 6 * SECOND, 80 * SECOND]
    axis = incident_time_axis(incident, KILLED + 900 * SECOND, 10, 40)
    assert axis.span_us >= 900 * SECOND
    assert axis.column(incident.began) == 0
    assert axis.column(incident.began + axis.span_us * 2) == 39


# --- selecting an incident ----------------------------------------------------------------------


@pytest.mark.slow
def test_shown_incident_prefers_open_incidents_and_the_selected_node() -> None:
    scene = scene_at(split_story()[-1].at, split_story)
    (split,), (kill,) = scene.view.incidents, scene_at(DEAD).view.incidents
    scene = replace(scene, view=replace(scene.view, incidents=(split, kill)), selected=None)
    split, kill = incident_accounts(scene.view, scene.now)
    assert displayed_incident(scene) == kill
    assert displayed_incident(replace(scene, selected=NodeId("n2"))) == split


def test_before_any_failure_the_stages_are_shown() -> None:
    shown = text(paint(scene_at(QUIET), 120, 36))
    assert "Nothing has failed." in shown
    assert "other nodes probe it" in shown


@pytest.mark.slow
def test_nodes_cut_off_by_one_split_are_one_incident() -> None:
    at = split_story()[-1].at
    shown = text(paint(scene_at(at, split_story), 120, 50))
    assert "other incident" not in shown.lower()
    assert "n1 n2: ring of 5" in shown
    assert "n3 n4 n5: ring of 5" in shown


def test_long_note_is_truncated_at_a_comma() -> None:
    assert fit_sentence("late: no answer at 0.57 s, seen by n3", 30) == "late: no answer at 0.57 s"
    assert fit_sentence("no answer at all", 10) == "no answer…"
    assert fit_sentence("3 hints, waiting for n1, n2, n3 and n5", 26) == "3 hints"


def test_stages_that_finish_out_of_order_keep_their_measured_times() -> None:
    scene = scene_at(RECOVERED)
    (incident,) = scene.view.incidents
    converged = incident.stage("one view")
    stages = tuple(
        replace(
            stage, ended=converged.ended + SECOND, began=converged.ended - SECOND, skipped=False
        )
        if stage.name == "trees clean"
        else stage
        for stage in incident.stages
    )
    view = replace(scene.view, incidents=(replace(incident, stages=stages),))
    frame = paint(replace(scene, view=view), 120, 36)
    assert " 2.0 s " in row(frame, 8)
    assert row(frame, 8).rindex("▇") > row(frame, 9).rindex("┃")


def test_the_cluster_picture_appears_only_on_a_large_screen() -> None:
    assert " Ring " in text(paint(scene_at(DEAD), 200, 55)).split("Stages", 1)[1]
    assert " Ring " not in text(paint(scene_at(DEAD), 120, 36)).split("Stages", 1)[1]


@pytest.mark.parametrize("size", SIZES)
def test_every_forecast_is_shown(size: tuple[int, int]) -> None:
    for scene in (scene_at(DEAD), scene_at(split_story()[-1].at, split_story)):
        shown, due = text(paint(scene, *size)), upcoming_events(scene)
        assert due
        assert all(any(variant in shown for variant in each.descriptions) for each in due)


@pytest.mark.slow
@pytest.mark.long
def test_a_split_never_counts_as_agreement() -> None:
    splits = 0
    for at in range(KILLED, split_story()[-1].at, 500 * MS):
        scene = scene_at(at, split_story)
        assert all(len(claim.brief) <= 34 for claim in check_guarantees(scene))
        if member_agreement(scene.view, scene.now).network_groups:
            splits += 1
            assert [c.mark for c in check_guarantees(scene) if "membership" in c.text] == ["no"]
    assert splits


# --- effect on clients --------------------------------------------------------------------------


def test_degraded_partitions_have_a_graph() -> None:
    shown = paint(scene_at(RECOVERED), 120, 36).lines()
    (short,) = [line for line in shown if "│     2 of 3 replicas" in line]
    assert "max 41  partitions" in short


@pytest.mark.slow
def test_summary_describes_the_outcome_of_the_incident() -> None:
    assert (
        summary(scene_at(RECOVERED).view.incidents[0], RECOVERED)
        == "declared dead after 1.0 s, returned after 6.1 s, 126 hints delivered, recovered after another 1.9 s"
    )
    paused = scene_at(KILLED + 5 * SECOND, paused_story)
    assert summary(paused.view.incidents[0], paused.now) == "not declared dead, over after 2.1 s"
    partly_known = replace(paused.view.incidents[0], lacks_witnesses=True)
    assert summary(partly_known, paused.now) == "over after 2.1 s"
    gone = scene_at(KILLED + 14 * SECOND, removed_story)
    assert "38 replicas rebuilt, removed from the ring after" in summary(
        gone.view.incidents[0], gone.now
    )


@pytest.mark.slow
def test_no_row_overlaps_the_timeline() -> None:
    scene = scene_at(KILLED + 8 * SECOND, split_story)
    for height in range(12, 44):
        frame, foot = paint(scene, 80, height), Frame(80, height)
        paint_chrome(foot, scene, "recovery")
        bottom = body_box(frame.width, height).bottom
        assert frame.lines()[bottom:] == foot.lines()[bottom:], height


def test_the_recovery_time_excludes_the_time_that_the_node_was_down() -> None:
    scene = scene_at(RECOVERED)
    (incident,) = scene.view.incidents
    returned = incident.stage("back").began
    away, recovery = duration(returned - KILLED), duration(incident.ended - returned)
    assert f"Recovery took {recovery}," in brief_verdict(scene.view, scene.now, 101).text
    assert f"recovered {recovery} later" in text(paint(scene, 80, 24))
    assert re.search(f"returned after {away}, .* another {recovery}", text(paint(scene, 120, 36)))
    assert duration(incident.ended - KILLED) not in summary(incident, scene.now)


def test_a_small_terminal_keeps_the_costs() -> None:
    split = scene_at(KILLED + 5 * SECOND, split_story)
    for scene, cost in ((scene_at(DEAD), "2 of 3 replicas"), (split, "writes/s")):
        frame = paint(with_selection(scene, scroll=1), 80, 24)
        for label in (cost, "writes/s"):
            assert f"   {label} " in text(frame)
        assert all({"▇", "┃"} & set(row(frame, number)) for number in (1, 2, 3))


def test_a_narrow_chart_shows_the_running_stage_and_counts_the_others() -> None:
    frame = paint(scene_at(DEAD), 40, 12)
    assert re.search(r"Keep hints .*▸.* [\d.]+ s │", row(frame, 4))
    assert "5 stages not in view" in text(frame)
    assert "n4 leaves the ring" in text(frame)
