"""Tests of the compare screen: golden frames, shortcuts and the worker process."""

from __future__ import annotations

import asyncio
import os

import pytest
from msgspec.structs import replace

from cluster.analysis.availability import Outage, OutcomeCounts
from cluster.analysis.masters import MasterSpan
from cluster.analysis.measures import KeyMoves, RunMetrics
from cluster.config import MS, SECOND, ArchitectureName
from cluster.experiments.compare.results import (
    ARCHITECTURES,
    BUCKET_US,
    SCHEDULES,
    ArchitectureResult,
    Comparison,
    LinearizabilityResult,
    NodeRequestCounts,
    ScheduleEvent,
)
from cluster.util.glyphs import ascii_only
from cluster.values.members import NodeId
from tests.tui.picture import assert_golden_body, assert_known_roles, footer_text
from tests.tui.story import QUIET, scene_at
from tui.chrome.layout import body_box
from tui.compare_state import CompareState
from tui.dashboard import compare_player
from tui.dashboard.compare_player import (
    CompareController,
    next_seed,
    select_adjacent_schedule,
    with_comparison_result,
    with_run_ended,
    with_run_started,
)
from tui.explain.compare_conclusion import conclusion_of
from tui.panels.comparison import render_comparison, result_cells
from tui.scene import Scene
from tui.tabs.compare.screen import paint

LASTING = 18 * SECOND
FAULT_US = (3_300 * MS, 12 * SECOND)
# How many of the 20 operations in each 250 ms succeed during the network partition, by architecture.
DURING: dict[ArchitectureName, int] = {
    "single": 8, "primary": 0, "failover": 20, "majority": 12, "masterless": 20,
}  # fmt: skip


def row(name: ArchitectureName) -> ArchitectureResult:
    """Return made-up benchmark results for one architecture."""
    buckets: list[OutcomeCounts] = []
    for began in range(0, LASTING, BUCKET_US):
        is_faulty = FAULT_US[0] <= began < FAULT_US[1]
        is_electing = (
            name in ("failover", "majority") and is_faulty and began < FAULT_US[0] + SECOND
        )
        ok = 0 if is_electing else DURING[name] if is_faulty else 20
        buckets.append(OutcomeCounts(began, ok, 20 - ok))
    ok = sum(bucket.ok for bucket in buckets)
    total = OutcomeCounts(0, ok, 20 * len(buckets) - ok)
    lossy = name == "failover"
    outage_us = {"primary": FAULT_US[1] - FAULT_US[0], "masterless": 26 * MS}.get(name, 600 * MS)
    measures = RunMetrics(
        began=0,
        until=LASTING,
        total=total,
        buckets=tuple(buckets),
        longest_outage=Outage(FAULT_US[0], FAULT_US[0] + outage_us),
        acknowledged=1_302 if lossy else 940,
        lost_count=212 if lossy else 0,
        stale_count=43 if lossy else 0,
        dual_master_us=7_100 * MS if lossy else 0,
    )
    return ArchitectureResult(
        architecture=name,
        measures=measures,
        reads_during=OutcomeCounts(FAULT_US[0], DURING[name], 20 - DURING[name]),
        writes_during=OutcomeCounts(FAULT_US[0], DURING[name], 20 - DURING[name]),
        asked=(),
        moved=KeyMoves(replicas=192, replicas_moved=265 if name == "primary" else 0),
        discards=(),
        master=NodeId("n1"),
        reigns=() if name == "masterless" else (MasterSpan(NodeId("n1"), 1, 1),),
        commit_terms=1,
        split_terms=(),
        single=LinearizabilityResult(),
        settled_us=0,
        verdict="Lost 212 of 1,302 acknowledged writes." if lossy else "Lost nothing.",
        messages=10_000,
    )


def comparison(rows: int = 5) -> Comparison:
    return Comparison(
        schedule="split-2-3",
        about="the network splits: the first master and n2 on one side, n3 n4 n5 on the other",
        seed=1,
        lasting_us=LASTING,
        rate_per_s=80.0,
        marks=(
            ScheduleEvent(FAULT_US[0], "n1 n2 | n3 n4 n5", harm=True),
            ScheduleEvent(FAULT_US[1], "one network again", harm=False),
        ),
        hurt_us=FAULT_US,
        rows=tuple(row(name) for name in ARCHITECTURES[:rows]),
    )


def scene_of(compare: CompareState) -> Scene:
    return scene_at(QUIET, compare=compare)


WHOLE = with_comparison_result(CompareState(), comparison())
HALF = with_comparison_result(with_run_started(CompareState()), comparison(2))
SIZES = [(120, 36), (80, 24)]


@pytest.mark.parametrize(
    ("name", "compare"), [("none", CompareState()), ("half", HALF), ("whole", WHOLE)]
)
@pytest.mark.parametrize("size", SIZES, ids=["120x36", "80x24"])
def test_comparison_matches_golden_file(
    name: str, compare: CompareState, size: tuple[int, int]
) -> None:
    assert_golden_body(f"compare-{name}-{size[0]}x{size[1]}", paint(scene_of(compare), *size))


def test_ascii_comparison_matches_golden_file() -> None:
    scene = replace(scene_of(WHOLE), glyphs="ascii", colour=False)
    frame = paint(scene, 80, 24)
    assert_golden_body("compare-whole-ascii-80x24", frame)
    body = "".join(frame.lines()[2:-2])
    assert "?" not in ascii_only(body)
    assert not set(body) & set("▆▼▲✕✓")


@pytest.mark.parametrize("size", [(40, 12), (60, 16), (79, 20), (99, 40), (100, 24), (200, 60)])
def test_any_size_shows_the_strips(size: tuple[int, int]) -> None:
    frame = paint(scene_of(WHOLE), *size)
    assert_known_roles(frame)
    assert any(line[2:].startswith("failover") for line in frame.lines())


def test_strips_share_one_time_axis_with_the_fault_marks() -> None:
    frame = paint(scene_of(WHOLE), 120, 36)
    lines = frame.lines()
    top = next(line for line in lines if "▼" in line)
    failover = next(line for line in lines if line[2:].startswith("failover"))
    primary = next(line for line in lines if line[2:].startswith("primary"))
    # The outage of `primary` starts and ends with the fault.
    first, last = primary.index("▁"), len(primary) - 1 - primary[::-1].index("▁")
    assert abs(top.index("▼") - first) <= 1
    assert abs(top.index("▲") - last) <= 1
    assert failover.index("▁") == first
    assert any("failover" in line and "212 of 1,302" in line for line in lines)


@pytest.mark.parametrize("size", [(80, 24), (120, 36), (200, 55)])
@pytest.mark.parametrize("compare", [CompareState(), HALF, WHOLE], ids=["none", "half", "whole"])
def test_every_schedule_is_clickable_and_no_text_is_cut(
    compare: CompareState, size: tuple[int, int]
) -> None:
    frame = paint(scene_of(compare), *size)
    box = body_box(*size)
    assert {hit.target for hit in frame.hits} >= set(SCHEDULES)
    assert all(
        line[-1] in "│╮╯" and "…" not in line.replace("running…", "")
        for line in frame.lines()[box.y : box.bottom]
    )


@pytest.mark.parametrize("width", [54, 118])
def test_an_exported_comparison_contains_the_whole_verdict(width: int) -> None:
    long = replace(row("failover"), verdict=" ".join(f"word{n}" for n in range(40)))
    frame = render_comparison(replace(comparison(), rows=(long,)), scene_of(WHOLE), width)
    assert set(long.verdict.split()) <= set(" ".join(frame.lines()).split())


@pytest.mark.parametrize("size", [*SIZES, (200, 55)])
def test_each_design_has_one_conclusion(size: tuple[int, int]) -> None:
    lines = paint(scene_of(WHOLE), *size).lines()
    for result in comparison().rows:
        texts, _ = conclusion_of(result, "split-2-3")
        assert sum(any(text in line for text in texts) for line in lines) == 1


def test_only_a_design_without_any_problem_has_a_green_conclusion() -> None:
    good = row("masterless")
    problems = ({"stale_count": 1}, {"lost_count": 1}, {"unread": 1}, {"unexplained_count": 1})
    results = [
        good,
        row("single"),
        *(replace(good, measures=replace(good.measures, **each)) for each in problems),
    ]
    roles = [conclusion_of(result, "split-2-3")[1] for result in results]
    assert roles == ["good", "warn", "warn", "bad", "bad", "bad"]


def test_latency_is_no_outage_and_a_handover_is_no_violation() -> None:
    good = row("masterless")
    cells = result_cells(replace(good, measures=replace(good.measures, dual_master_us=974)))
    assert (cells[0], cells[3]) == (("none", ""), ("<1 ms", ""))


def test_the_conclusion_names_an_outage() -> None:
    only_reads = replace(row("single"), asked=(NodeRequestCounts(NodeId("n2"), 20, 8, 0),))
    texts, _ = conclusion_of(only_reads, "pause-master")
    assert texts[0].startswith("Had a total outage of 0.6 s in which no write succeeded")
    assert all("0.6 s" in text for text in texts)
    assert "outage of 0.6 s" in conclusion_of(row("majority"), "pause-master")[0][0]
    assert "outage" not in conclusion_of(row("masterless"), "pause-master")[0][0]


@pytest.mark.slow
def test_no_size_raises() -> None:
    for compare in (CompareState(), HALF, WHOLE):
        for width in (1, 20, 26, 60, 160):
            for height in (1, 9, 10, 16, 20, 30, 44):
                assert_known_roles(paint(scene_of(compare), width, height))


def test_violations_are_highlighted() -> None:
    roles = [role for _, role in result_cells(row("failover"))]
    assert roles[1] == "bad"
    assert roles[3] == "bad"
    assert "bad" not in [role for _, role in result_cells(row("masterless"))]


# --- selecting and running a comparison ---------------------------------------------------------


def test_arrow_keys_cycle_through_all_schedules() -> None:
    compare = CompareState()
    seen = [compare := select_adjacent_schedule(compare, 1) for _ in SCHEDULES]
    assert {each.chosen for each in seen} == set(SCHEDULES)
    assert select_adjacent_schedule(select_adjacent_schedule(compare, 1), -1) == compare


def test_rerun_uses_the_next_seed() -> None:
    assert next_seed(CompareState()) == 1
    assert next_seed(WHOLE) == 2
    assert next_seed(with_run_ended(HALF, "the process died")) == 1


def test_results_are_kept_while_another_schedule_runs() -> None:
    compare = with_run_started(select_adjacent_schedule(WHOLE, 1))
    assert compare.playing == "grow-5-to-6"
    assert compare.found.keys() == {"split-2-3"}
    assert compare.finished_row_count == 0


def test_faults_are_not_offered_where_no_node_can_be_chosen() -> None:
    scene = scene_of(WHOLE)
    output = footer_text(scene, "compare", 120)
    assert "kill" not in output
    assert "enter run" in output
    assert "enter run" not in footer_text(scene, "overview", 120)


@pytest.mark.slow
@pytest.mark.long
async def test_worker_process_reports_a_comparison_row_by_row() -> None:
    updates: list[Comparison] = []
    whole = await compare_player.run_comparison("kill-one", 1, updates.append)
    assert [len(each.rows) for each in updates] == [0, 1, 2, 3, 4, 5]
    assert whole == updates[-1]
    assert [each.architecture for each in whole.rows] == list(ARCHITECTURES)
    assert all(each.measures.total.attempted_count > 0 for each in whole.rows)


@pytest.mark.slow
async def test_cancelling_leaves_no_child_process() -> None:
    output: list[str] = []
    one_is_there = asyncio.Event()

    def changed() -> None:
        if player.state.finished_row_count:
            one_is_there.set()

    player = CompareController(changed, output.append)
    before = children()
    player.try_handle_action("run")
    assert player.state.playing == "split-2-3"
    await one_is_there.wait()
    assert len(children() - before) == 1
    player.try_handle_action("run")
    (notice,) = output
    assert "split-2-3" in notice
    assert len(children() - before) == 1
    await player.stop()
    assert not children() - before
    assert player.state.playing is None


def children() -> set[int]:
    """Return the IDs of the running child processes."""
    path = f"/proc/{os.getpid()}/task/{os.getpid()}/children"
    if not os.path.exists(path):
        pytest.skip("only where /proc lists children")
    with open(path) as file:
        return {int(word) for word in file.read().split()}
