"""Draws one stage of an incident in the Overview's columns, with the cards as they were at its end."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.analysis.incidents.model import StageName
from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.details.key_copies import NO_COPIES, KeyCopies, snapshot_copies
from cluster.observe.state.incident_accounts import IncidentAccount
from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting
from tui.explain.chapter_story import offset_text, step_time
from tui.explain.followed import followed_copies, highlighted_key
from tui.explain.pictured_story import PicturedStory
from tui.explain.stage_pictures import stage_picture
from tui.explain.stage_pictures.model import StagePicture
from tui.explain.write_steps import DiagramRow
from tui.panels.cards.column_cards import card_labels, paint_cards
from tui.panels.cards.columns import ColumnLayout, involved_nodes, lay_out_columns
from tui.panels.cards.figures import paint_changes
from tui.panels.cards.pictured_nodes import (
    PicturedNodes,
    present_nodes,
    snapshot_nodes,
    unobserved_nodes,
)
from tui.panels.cards.walls import paint_walls
from tui.panels.messages.caption import caption_lines, paint_caption
from tui.panels.messages.lifelines import paint_lifelines, paint_steps
from tui.panels.messages.step_rows import fitted, most_detailed, spread
from tui.panels.messages.story_rows import rows_needed
from tui.scene import Scene

_WIDTH_MIN: Final = 20
_STEP_ROWS_MIN: Final = 2
_SLIDE_STEP_ROWS: Final = 4
_LARGE_CARDS_FROM: Final = 22
"""Height from which the cards are larger."""


def paint_stage_picture(
    frame: Frame,
    scene: Scene,
    box: Box,
    incident: IncidentAccount,
    name: StageName,
    *,
    for_slide: bool = False,
) -> None:
    """Draw the cards, the messages and the caption of a stage that has begun.

    A slide shows only the main step, without its time, and enlarges the nodes that take part.
    """
    stage = next(
        (each for each in incident_stages(scene.view, scene.now, incident) if each.name == name),
        None,
    )
    if stage is None or box.width < _WIDTH_MIN or box.height < 1:
        return
    picture = stage_picture(scene.view, incident, stage, highlighted_key(scene))
    nodes, copies = cards_of(scene, picture, is_running=not stage.ended)
    if for_slide:
        steps = tuple(step._replace(at=0) for step in picture.brief_steps[:1])
        picture = picture._replace(steps=steps, brief_steps=steps, figure=None)
        nodes = _participants(nodes, steps)
    lines = caption_lines(picture.caption, box.width - 2)
    if box.height <= len(lines) + _STEP_ROWS_MIN:
        paint_caption(frame, picture.caption, lines[: box.height], box.inset(1, 0))
        return
    box, text = box.split_bottom(len(lines))
    paint_caption(frame, picture.caption, lines, text.inset(1, 0))
    story = PicturedStory(picture.steps)
    involved, affected = involved_nodes(copies, story), incident.subjects[:1]
    layout = lay_out_columns(
        scene, box, involved, nodes, affected=affected, has_clients=story.has_client
    )
    card_rows = len(card_labels(scene, copies, layout.gutter.width))
    if for_slide:
        card_rows += max(0, box.height - card_rows - _SLIDE_STEP_ROWS) // 2 * 2
    else:
        card_rows += 2 * (box.height >= _LARGE_CARDS_FROM and card_rows > 2)
    figure = picture.figure if picture.figure is not None and picture.figure.cells else None
    head_rows = card_rows + (figure is not None)
    if not nodes.is_known or box.height < head_rows + _STEP_ROWS_MIN:
        card_rows, head_rows, figure = 0, 1, None
    rows = box.split_top(head_rows)[1]
    if figure is not None and story.has_client:  # The figure leaves no room for the client's name.
        if rows.height > rows_needed(story, layout):
            rows = rows.split_top(1)[1]
        else:
            rows, figure = box.split_top(card_rows)[1], None
    # The cards name the columns, so the row of names stays visible only in the gutter and the lanes.
    names_y = rows.y - 1
    steps = spread(timed_rows(layout, picture, incident.began, rows.height), rows.height)
    paint_lifelines(frame, scene, layout, box.split_top(names_y - box.y)[1], steps, names=not card_rows)  # fmt: skip
    if card_rows:
        paint_cards(frame, scene, layout, copies, box._replace(height=card_rows))
    if card_rows and picture.snapshot is not None and not for_slide:
        time = offset_text(picture.snapshot.at - incident.began)
        label = first_fitting((f"at {time}", time), layout.gutter.width)
        frame.text(layout.gutter.x, box.y, label, "warn")
    if figure is not None:
        paint_changes(frame, layout, figure, box.y + card_rows)
    paint_walls(frame, scene, layout, box.y, box.height)
    paint_steps(frame, scene, layout, rows, steps, None)


def timed_rows(
    layout: ColumnLayout, picture: StagePicture, began: int, rows: int
) -> tuple[DiagramRow, ...]:
    """Return as much of a picture as fits into `rows`, with the times since `began`."""
    steps = most_detailed(layout, picture.steps, picture.brief_steps, rows)
    return fitted(layout, _with_times(steps, began), rows)


def _with_times(steps: Sequence[DiagramRow], began: int) -> tuple[DiagramRow, ...]:
    """Return the rows with their times since `began`, wherever the time has advanced."""
    rows: list[DiagramRow] = []
    latest_at, latest = 0, ""
    for step in steps:
        # The followed key's rows come first, so a later row can be about an earlier time.
        offset = step_time(step, began) if step.at > latest_at else ""
        rows.append(step._replace(margin=(offset,) if offset and offset != latest else ()))
        latest_at, latest = max(latest_at, step.at), offset or latest
    return tuple(rows)


def _participants(nodes: PicturedNodes, steps: Sequence[DiagramRow]) -> PicturedNodes:
    """Return the nodes at the ends of the steps' arrows, or all nodes if other steps need them."""
    ends = {name for step in steps for link in step.links for name in (link.source, link.target)}
    states = {name: state for name, state in nodes.states.items() if name in ends}
    if not states or nodes.sides or any(step.marks for step in steps):
        return nodes
    return nodes._replace(states=states)


def cards_of(
    scene: Scene, picture: StagePicture, *, is_running: bool
) -> tuple[PicturedNodes, KeyCopies]:
    if is_running:
        return present_nodes(scene), followed_copies(scene)
    if picture.snapshot is None:
        return unobserved_nodes(scene), NO_COPIES
    copies = snapshot_copies(picture.snapshot, highlighted_key(scene))
    return snapshot_nodes(picture.snapshot), copies
