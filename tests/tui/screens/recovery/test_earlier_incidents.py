"""Tests of the comparison of an incident with earlier incidents of the same kind."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.analysis.incidents.model import Incident
from tests.tui.picture import assert_golden_body, assert_known_roles
from tests.tui.story import DEAD, RECOVERED, SECOND, scene_at
from tui.scene import Scene
from tui.screens.recovery.screen import paint
from tui.status.details.stage_durations import (
    RUNS_MAX,
    earlier_incidents_with_same_fault,
    stage_durations,
)

SIZES = [(120, 36), (80, 24)]


def done() -> Incident:
    """Return the incident in which n4 was killed and recovered."""
    return scene_at(RECOVERED).view.incidents[0]


def earlier(share: float, ago_s: int, fault: str = "kill") -> Incident:
    """Return a copy of the incident in which n4 fails. The copy begins `ago_s` seconds earlier, and
    the duration of each recovery stage is multiplied by `share`.
    """
    model, shift = done(), ago_s * SECOND
    began = model.began - shift

    def moved(at: int) -> int:
        return began + round((at - model.began) * share) if at else 0

    stages = tuple(replace(s, began=moved(s.began), ended=moved(s.ended)) for s in model.stages)
    return replace(model, began=began, ended=moved(model.ended), stages=stages, fault=fault)


def beside(*incidents: Incident, at: int = RECOVERED) -> Scene:
    """Return a dashboard state that shows n4's failure, with the given incidents added to the
    history.
    """
    scene = scene_at(at)
    known = (*incidents, *scene.view.incidents)
    return replace(scene, view=replace(scene.view, incidents=known))


THREE = (earlier(0.5, 400), earlier(1.5, 300), earlier(2.0, 200))


def row(scene: Scene, number: int, width: int = 120, height: int = 36) -> str:
    """Return the chart row of the recovery stage with this number."""
    lines = paint(replace(scene, scroll=1), width, height).lines()
    (line,) = [line for line in lines if line.startswith((f"│ {number} ", f"│▸{number} "))]
    return line


@pytest.mark.parametrize(("width", "height"), SIZES)
@pytest.mark.wording
def test_comparison_matches_golden_file(width: int, height: int) -> None:
    assert_golden_body(
        f"recovery-again-{width}x{height}", paint(replace(beside(*THREE), scroll=1), width, height)
    )


@pytest.mark.parametrize("width", [40, 60, 80, 99, 100, 112, 120, 200])
@pytest.mark.parametrize("height", [8, 12, 24, 30, 36, 60])
def test_comparison_paints_at_any_size(width: int, height: int) -> None:
    for at in (DEAD, RECOVERED):
        assert_known_roles(paint(beside(*THREE, at=at), width, height))


@pytest.mark.parametrize("size", SIZES)
def test_a_stage_shows_the_median_and_range_of_earlier_incidents(size: tuple[int, int]) -> None:
    assert "0.31 s    0.5 s 0.47 s (0.15–0.62) ×3" in row(beside(*THREE), 1, *size)


def test_an_open_incident_is_compared_in_stages_that_have_not_begun() -> None:
    assert "2.4 s" in row(beside(*THREE, at=DEAD), 4)
    assert "×3" in row(beside(*THREE, at=DEAD), 9)


def test_one_earlier_incident_has_no_range() -> None:
    line = row(beside(THREE[0]), 1)
    assert "0.15 s" in line
    assert "(" not in line


@pytest.mark.wording
def test_only_incidents_of_the_same_kind_are_compared() -> None:
    assert any("earlier" in line for line in paint(beside(*THREE), 120, 36).lines())
    for scene in (scene_at(RECOVERED), beside(earlier(1.0, 300, "pause"))):
        assert not any("earlier" in line for line in paint(scene, 120, 36).lines())
    assert "×" not in row(beside(*THREE), 5)


def test_interrupted_and_skipped_stages_are_not_counted() -> None:
    model = done()
    stages = tuple(
        replace(s, overtaken=True) if s.name == "dead" else
        replace(s, skipped=True) if s.name == "hints" else s for s in model.stages
    )  # fmt: skip
    found = stage_durations([replace(model, stages=stages)])
    assert "dead" not in found
    assert "hints" not in found
    assert "rebuilt" not in found
    assert found["silent"].count == 1


def test_only_the_most_recent_earlier_incidents_are_compared() -> None:
    many = [earlier(1.0, ago) for ago in range(900, 900 - 40 * 12, -40)]
    runs = earlier_incidents_with_same_fault([*many, done()], many[-1])
    assert len(runs) == RUNS_MAX
    assert runs == many[-1 - RUNS_MAX : -1]


@given(st.lists(st.floats(0.1, 5.0), min_size=1, max_size=RUNS_MAX))
def test_median_and_range_summarize_the_stage_durations(shares: list[float]) -> None:
    runs = [earlier(share, 100 + i) for i, share in enumerate(shares)]
    for name, known in stage_durations(runs).items():
        times = [run.stage(name).ended - run.stage(name).began for run in runs]
        assert (known.least_us, known.most_us, known.count) == (min(times), max(times), len(times))
        assert known.least_us <= known.median_us <= known.most_us
        assert 2 * sum(t <= known.median_us for t in times) >= len(times)
