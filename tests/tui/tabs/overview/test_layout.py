"""Tests that no position in a picture misleads, over random schedules of overlapping faults."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

import pytest

from cluster.config import SECOND
from cluster.observe.details.incident_stages import incident_stages
from tests.system.truth.runs.scenarios import Scenario
from tests.system.truth.runs.schedules import LONG_PREFIX, Schedule, ScheduleRun, draw_schedule
from tests.tui.tabs.overview.layout_checks import (
    Drawing,
    misplaced_labels,
    uncounted_copies,
    unlabelled_arrows,
    untimed_stages,
)
from tests.tui.tabs.overview.simulated import card_regions
from tui.chrome.layout import body_box
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.explain.followed import followed_copies, highlighted_key
from tui.explain.pictured_story import pictured_story
from tui.explain.ring_state import ring_state
from tui.explain.stage_pictures import stage_picture
from tui.panels.stages.stage_picture import paint_stage_picture
from tui.scene import Scene
from tui.tabs.overview.columns_panel import paint_columns_panel
from tui.tabs.overview.screen import arrange_panels

pytestmark = [pytest.mark.slow, pytest.mark.long]

SIZES = [(80, 24), (120, 36)]
RECOVERY_BOXES = [Box(2, 1, 76, 14), Box(2, 1, 78, 12)]
"""The room for a stage's picture on the Recovery tab, at those sizes."""
FIXED = {
    "kill and restart": Schedule(Scenario(("kill n4", 8, "start n4", 7), partitions=8)),
    "split of nine": Schedule(Scenario(("split n1,n2,n3,n4", 11, "heal", 7), 9, partitions=8)),
    "long siblings": Schedule(Scenario(("split n1,n2", 10, "heal", 7), 7), "hello", LONG_PREFIX),
    "large majority": Schedule(Scenario(("kill n1", 9), 9, architecture="majority")),
}


def overview_faults(scene: Scene, width: int, height: int) -> Iterator[str]:
    frame = Frame(width, height)
    paint, box = next(
        (paint, box)
        for paint, box in arrange_panels(scene, body_box(width, height))
        if getattr(paint.args[1], "func", None) is paint_columns_panel
    )
    drawing = Drawing(partial(paint, frame, scene, box))
    yield from drawing.covered
    yield from misplaced_labels(drawing)
    story = pictured_story(scene, followed_copies(scene))
    yield from uncounted_copies(drawing, story.steps)
    yield from untimed_stages(drawing, story.sections)
    yield from unlabelled_arrows(drawing)
    yield from equal_looking_values(scene, frame)
    yield from hidden_subject(scene, frame)
    for x in drawing.layout.walls if drawing.layout else ():
        for name, card in card_regions(frame).items():
            if card.x <= box.x + x < card.x + card.width:
                yield f"the card of {name} covers the wall"
    if {row[box.right - 1] for row in frame.chars[box.y : box.bottom]} - set("│┤╮╯"):
        yield "the border is covered"


def hidden_subject(scene: Scene, frame: Frame) -> Iterator[str]:
    """Describe the node of the latest running incident, if it is a member without a column."""
    running = [each for each in scene.view.incidents if each.confirmed and not each.ended]
    for incident in [each for each in running if not each.sides][-1:]:
        if incident.subject in ring_state(scene).states.keys() - card_regions(frame).keys():
            yield f"{incident.subject} has no column"


def equal_looking_values(scene: Scene, frame: Frame) -> Iterator[str]:
    copies = followed_copies(scene).nodes
    values_by_text: dict[str, tuple[str, ...]] = {}
    for name, card in card_regions(frame).items():
        if name not in copies or len(copies[name].values) != 1:
            continue
        values = copies[name].values
        text = "".join(frame.chars[card.y + card.height - 2][card.x : card.x + card.width])
        if values_by_text.setdefault(text.strip(" ✓?"), values) != values:
            yield f"{text!r} stands for two values"


def recovery_faults(scene: Scene, box: Box) -> Iterator[str]:
    for incident in scene.view.incidents[-2:]:
        for stage in incident_stages(scene.view, scene.now, incident):
            if not stage.began or stage.skipped:
                continue
            frame = Frame(box.right + 2, box.bottom + 1)
            drawing = Drawing(partial(paint_stage_picture, frame, scene, box, incident, stage.name))
            picture = stage_picture(scene.view, incident, stage, highlighted_key(scene))
            yield from drawing.covered
            yield from misplaced_labels(drawing)
            yield from uncounted_copies(drawing, picture.steps)


def layout_faults(schedule: Schedule) -> list[str]:
    faults: list[str] = []
    for second, scene in enumerate(ScheduleRun(schedule).scenes(SECOND)):
        for size, box in zip(SIZES, RECOVERY_BOXES, strict=True):
            found = list(overview_faults(scene, *size))
            if second % 3 == 0:
                found += recovery_faults(scene, box)
            faults += [f"{second} s, {size}: {each}" for each in found]
    return faults


@pytest.mark.parametrize("name", FIXED)
def test_labels_stand_where_they_belong(name: str) -> None:
    assert layout_faults(FIXED[name]) == []


@pytest.mark.parametrize("seed", list(dict.fromkeys((40, 24, *range(60)))))
def test_labels_stand_where_they_belong_under_overlapping_faults(seed: int) -> None:
    schedule = draw_schedule(seed)
    assert layout_faults(schedule) == [], schedule.title
