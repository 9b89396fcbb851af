"""Compares consecutive frames of the Overview, over random schedules of overlapping faults."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

import pytest
from msgspec.structs import replace

from cluster.config import MS
from tests.system.truth.runs.scenarios import Scenario
from tests.system.truth.runs.schedules import Schedule, ScheduleRun, draw_schedule
from tests.tui.tabs.overview.layout_checks import STAGE_TIME
from tests.tui.tabs.overview.simulated import SimulatedCluster, card_regions
from tui.explain.active_faults import has_active_fault
from tui.explain.followed import followed_copies
from tui.explain.pictured_story import pictured_story
from tui.explain.ring_state import ring_state
from tui.scene import Scene
from tui.tabs.overview.screen import paint

pytestmark = pytest.mark.slow

FRAME_US = 250 * MS
FIXED = {
    "kill and restart": Schedule(Scenario(("kill n4", 8, "start n4", 9), 9, partitions=8)),
    "split and heal": Schedule(Scenario(("split n1,n2", 11, "heal", 8), partitions=8)),
}


class Shown(NamedTuple):
    """What one frame of the Overview shows."""

    at: int
    picture: tuple[str, int] | None
    """The title of a chapter and the start of its turn, or None for an operation."""
    stage_rows: dict[str, int]
    columns: frozenset[str]
    needed: frozenset[str]
    """The nodes that the picture names, and the nodes that aren't healthy."""
    cause: object
    """The members and their sides, which decide how many columns fit."""
    is_blank: bool
    has_active_fault: bool
    shows_only_fault: bool
    """Whether the picture is that of an active cut or delay, and all incidents are over."""


def shown_in(scene: Scene, size: tuple[int, int]) -> Shown:
    frame, story = paint(scene, *size), pictured_story(scene, followed_copies(scene))
    lines, state = frame.lines(), ring_state(scene)
    top = next((y for y, line in enumerate(lines) if "4 Messages ─" in line), len(lines))
    regions = card_regions(frame)
    left, first = lines[2].index("╭ 3 Membership"), next(iter(regions.values()))
    margins = {y: lines[y][left : first.x + first.width // 2] for y in range(top, size[1] - 8)}
    timed = [y - top for y, text in margins.items() if STAGE_TIME.search(text)]
    titles = [section.title for section in story.sections if section.steps]
    needed = {name for step in story.steps for link in step.links for name in link[:2]}
    needed |= {each.node for step in story.steps for each in (step.remark, *step.marks) if each}
    needed |= {name for name, node in state.states.items() if not node.healthy}
    is_of_link = any(each.began == story.played_since for each in scene.view.episodes.links)
    return Shown(
        at=scene.now,
        picture=(story.titles[0], story.played_since) if story.sections else None,
        stage_rows=dict(zip(titles, timed, strict=False)),
        columns=frozenset(regions.keys() - {"others"}),
        needed=frozenset(needed),
        cause=(list(state.states), state.sides),
        is_blank=not story.sections and not story.steps,
        has_active_fault=has_active_fault(scene),
        shows_only_fault=is_of_link and all(incident.ended for incident in scene.view.incidents),
    )


def is_all_that_is_left(before: Shown, after: Shown) -> bool:
    """Return whether an active fault's picture fills a blank panel, or follows a finished incident."""
    if before.is_blank:
        return after.has_active_fault
    return after.shows_only_fault and before.picture is not None


def returned_pictures(frames: list[Shown]) -> Iterator[str]:
    replaced = set()
    for before, after in pairwise(frames):
        if before.picture != after.picture:
            replaced.add(before.picture)
            has_returned = after.picture is not None and after.picture in replaced
            if has_returned and not is_all_that_is_left(before, after):
                yield f"{after.at}: {after.picture} returns"


def moved_stages(frames: list[Shown]) -> Iterator[str]:
    for before, after in pairwise(frames):
        for term in before.stage_rows.keys() & after.stage_rows.keys():
            if (
                before.picture == after.picture
                and before.stage_rows[term] != after.stage_rows[term]
            ):
                yield f"{after.at}: {term} moves in {after.picture}"


def needless_column_changes(scenes: list[Scene], frames: list[Shown]) -> Iterator[str]:
    for scene, (before, after) in zip(scenes[:-1], pairwise(frames), strict=True):
        is_in_incident = any(not incident.ended for incident in scene.view.incidents)
        entering = after.columns - before.columns
        if is_in_incident and before.cause == after.cause and entering.isdisjoint(after.needed):
            yield from (f"{after.at}: {name} gets a column in {after.picture}" for name in entering)


def sequence_faults(schedule: Schedule, size: tuple[int, int]) -> list[str]:
    scenes = list(ScheduleRun(schedule).scenes(FRAME_US))
    frames = [shown_in(scene, size) for scene in scenes]
    return [
        *returned_pictures(frames),
        *moved_stages(frames),
        *needless_column_changes(scenes, frames),
    ]


@pytest.mark.long
@pytest.mark.parametrize("size", [(80, 24), (120, 36)])
@pytest.mark.parametrize("name", FIXED)
def test_nothing_returns_or_moves_without_a_cause(name: str, size: tuple[int, int]) -> None:
    assert sequence_faults(FIXED[name], size) == []


@pytest.mark.long
@pytest.mark.parametrize("seed", list(dict.fromkeys((11, 17, *range(60)))))
def test_nothing_returns_or_moves_under_overlapping_faults(seed: int) -> None:
    schedule = draw_schedule(seed)
    assert sequence_faults(schedule, (120, 36) if seed % 3 == 1 else (80, 24)) == [], schedule.title


def test_detection_does_not_return_while_a_restarted_process_is_starting() -> None:
    cluster = SimulatedCluster(profile="interactive").run("kill n4", 7)
    before = cluster.scene
    assert shown_in(before, (120, 36)).picture is None
    # A real node reports nothing for a while after the command that starts it.
    command = next(mark for mark in cluster.run("start n4").view.marks if mark.kind == "heal")
    view = replace(before.view, marks=(*before.view.marks, command))
    assert shown_in(replace(before, view=view, now=command.at + MS), (120, 36)).picture is None


def test_stages_of_a_return_appear_in_order_under_one_caption() -> None:
    cluster = SimulatedCluster(profile="interactive", partitions=8).run("kill n4", 7, "start n4")
    terms: dict[tuple[str, ...], str] = {}
    for _ in range(24):
        cluster.advance(FRAME_US)
        caption = pictured_story(cluster.scene, followed_copies(cluster.scene)).caption
        rows = shown_in(cluster.scene, (120, 36)).stage_rows
        if caption is not None:
            terms[tuple(sorted(rows, key=rows.__getitem__))] = caption.term
    stages = ("Rejoin", "Hinted handoff", "Anti-entropy", "Converged")
    assert list(terms) == [stages[:3], stages]
    assert set(terms.values()) == {"Hinted handoff"}
