"""Tests of the slide picture that compares a flawed design with a correct one (a do/don't pair):
its text, bars and assertions.
"""

from __future__ import annotations

import re
from functools import cache

import pytest
from msgspec.structs import replace

from cluster.experiments.pairs.model import PAIRS, ExperimentRecord, Metric, run_experiment
from cluster.observe.view.model import ClusterView
from talk.deck.model import Diagram
from talk.pictures.pair import paint_experiment
from talk.pictures.slide import DiagramData, render_diagram
from tests.tui.picture import assert_golden, assert_known_roles
from tui.draw.big_font import render_large_text
from tui.pictures.pair import comparable_metrics, unpaired_metrics
from tui.scene import Scene

SHOWN = ("two-masters", "one-token", "per-subscriber")
"""Names of a few experiments that run quickly and have different kinds of results. Each compares a
flawed design with a correct one.
"""
SIZES = [(116, 26), (56, 14)]


@cache
def played(name: str) -> tuple[ExperimentRecord, tuple[str, ...]]:
    progress: list[str] = []
    return run_experiment(name, 7, progress.append), tuple(progress)


def painted(name: str, width: int, height: int, *, claimed: bool = False) -> str:
    record = played(name)[0]
    frame = paint_experiment(PAIRS[name], width, height, record=record, hide_failures=claimed)
    return "\n".join(frame.lines())


@pytest.mark.slow
@pytest.mark.parametrize("name", SHOWN)
@pytest.mark.parametrize(("width", "height"), SIZES)
def test_result_matches_the_golden_frame(name: str, width: int, height: int) -> None:
    frame = paint_experiment(PAIRS[name], width, height, record=played(name)[0])
    assert_golden(f"pair-{name}-{width}x{height}", frame)


@pytest.mark.slow
def test_running_pair_shows_each_step_as_it_is_reported() -> None:
    progress = played("two-masters")[1]
    frame = paint_experiment(PAIRS["two-masters"], 74, 14, progress_lines=progress[:5])
    assert_golden("pair-playing-74x14", frame)
    text = "\n".join(frame.lines())
    assert "wrong way  all nodes follow master n1" in text
    assert "right way" not in text
    assert "✕" not in text.split("\n", 2)[2], "the outcome is not known yet"
    late = "\n".join(
        paint_experiment(PAIRS["two-masters"], 74, 14, progress_lines=progress).lines()
    )
    assert progress[-1].removeprefix("right way: ") in late, "the newest step is always shown"


@pytest.mark.slow
@pytest.mark.parametrize("name", SHOWN)
def test_a_large_picture_has_every_number_and_every_claim(name: str) -> None:
    record, text = played(name)[0], painted(name, 116, 40)
    for claim in record.claims:
        assert claim.text in text
    for way, figure in unpaired_metrics(record):
        assert f"{'✕' if way == 'wrong' else '✓'} {figure.name[:40]}" in text
    assert len(comparable_metrics(record)) >= 1
    assert f"{len(record.claims)} of {len(record.claims)} claims held" in text


@pytest.mark.slow
def test_bar_length_grows_with_the_value_and_zero_has_no_bar() -> None:
    record = played("two-masters")[0]
    frame = paint_experiment(PAIRS["two-masters"], 80, 40, record=record)
    lines = frame.lines()
    lost, two, three = (
        y for y, line in enumerate(lines) if line.startswith(("acknowledged by", "acknowledged w"))
    )
    assert lines[two].count("█") > 0
    assert lines[two + 1].count("█") == 0
    assert lines[lost + 1].endswith("✓ 0 writes")
    assert 0 < lines[three].count("█") < lines[three + 1].count("█")


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height"), [*SIZES, (80, 12)])
def test_a_broken_claim_is_never_left_out(width: int, height: int) -> None:
    record = played("two-masters")[0]
    broken = (*record.claims[:-1], replace(record.claims[-1], held=False))
    frame = paint_experiment(
        PAIRS["two-masters"], width, height, record=replace(record, claims=broken)
    )
    text = "\n".join(frame.lines())
    assert "✕ BROKEN: election: the majority accepts writes" in text
    assert "✕ 5 of 6 claims held" in text


@pytest.mark.slow
def test_claims_that_the_slide_shows_are_not_painted_twice() -> None:
    text = painted("two-masters", 116, 19, claimed=True)
    assert "timeout failover: acknowledged" not in text
    assert "claims held" not in text
    assert "acknowledged writes lost" in text


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height", "asked"), [(114, 19, 2), (74, 10, 1), (74, 8, 0)])
def test_key_figures_are_large_if_the_slide_shows_the_claims(
    width: int, height: int, asked: int
) -> None:
    record = played("two-masters")[0]
    lines = painted("two-masters", width, height, claimed=True).split("\n")
    slabs = [line for line in lines if line.startswith("✕ Don't  ██")]
    assert len(slabs) == asked
    names = [both.name for both in comparable_metrics(record)[:2]]
    assert [name for name in names if name in lines] == names[:asked]
    lost = "\n".join(render_large_text(f"{record.wrong[0].value:.0f}", 40, 3) or [])
    assert all(row.rstrip() in "\n".join(lines) for row in lost.split("\n") if asked)
    if not asked:
        assert any(line.endswith("writes") and "█" in line for line in lines), "small bars instead"


@pytest.mark.slow
@pytest.mark.parametrize("name", SHOWN)
def test_picture_renders_in_ascii_at_any_size(name: str) -> None:
    record, progress = played(name)
    for width, height in ((1, 1), (9, 30), (20, 3), (56, 6), (91, 9), (92, 9), (200, 60)):
        for known in (None, record):
            frame = paint_experiment(
                PAIRS[name], width, height, record=known, progress_lines=progress, glyphs="ascii"
            )
            assert (len(frame.chars), len(frame.chars[0])) == (height, width)
            assert all(line.isascii() for line in frame.lines())
            assert_known_roles(frame)


@pytest.mark.slow
def test_stage_renders_the_pair_picture() -> None:
    record = played("two-masters")[0]
    scene = Scene(view=ClusterView(), now=0)
    text = "\n".join(
        render_diagram(
            Diagram("pair", "two-masters"),
            scene,
            DiagramData(pair_records={"two-masters": record}),
            90,
            30,
        ).lines()
    )
    assert PAIRS["two-masters"].do in text
    assert "6 of 6 claims held" in text


@pytest.mark.slow
def test_metrics_with_the_same_unit_share_a_scale() -> None:
    def rates(*values: float) -> tuple[Metric, ...]:
        return tuple(Metric(f"load {n}", value, "messages/s") for n, value in enumerate(values))

    record = replace(played("per-subscriber")[0], wrong=rates(50, 100), right=rates(10, 10))
    frame = paint_experiment(PAIRS["asking-all"], 116, 26, record=record, hide_failures=True)
    half, whole = (
        max(map(len, re.findall("█+", line))) for line in frame.lines() if "Don't  " in line
    )
    assert half == pytest.approx(whole / 2, abs=3)
