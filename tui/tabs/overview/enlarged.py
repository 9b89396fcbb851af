"""The enlarged Overview: the followed key on large cards, and the story of the moment below them.

Suspect › Dead  ›  Keep hints  ›  Hinted handoff     `stage_strip`
key cart
          n1        n2     n3 killed                 `columns` and `cards`
          B         B        DOWN
 client ━ put B ━▶  │          ╎                     `rows` and `arrows`
n3 missed B, so n4 keeps it …                        The Overview's caption
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.observe.details.key_copies import NO_COPIES, KeyCopies
from cluster.observe.details.key_writes import KeyWrite
from cluster.observe.state.masters import architecture_of
from cluster.util.text_width import text_width
from cluster.values.key_names import escape_key
from cluster.values.members import NodeId
from tui.chrome.guide_strip import paint_summary
from tui.chrome.layout import body_box
from tui.chrome.painter import paint_chrome
from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting, fit
from tui.draw.tiles import paint_centred
from tui.draw.wrapping import wrap
from tui.explain.caption import explain_moment
from tui.explain.enlarged_story import enlarged_story, main_section, only_deliveries
from tui.explain.followed import followed_copies
from tui.explain.pictured_story import PicturedStory
from tui.explain.ring_state import former_replicas
from tui.explain.stages import recent_incident
from tui.explain.tested_writes import tested_writes
from tui.panels.cards.column_cards import card_labels
from tui.panels.cards.columns import ColumnLayout, involved_nodes
from tui.panels.cards.figures import follows_hot_key
from tui.panels.cards.key_cards import paint_key_cards
from tui.panels.cards.large_columns import lay_out_key_columns
from tui.panels.cards.pictured_nodes import present_nodes
from tui.panels.cards.walls import paint_wall
from tui.panels.messages.caption import CAPTION_ROWS, caption_lines, paint_caption
from tui.panels.messages.large_arrows import paint_rows
from tui.panels.messages.large_outcome import OUTCOME_ROWS, AnsweredWrite, paint_outcomes
from tui.panels.messages.large_rows import enlarged_rows
from tui.panels.messages.lifelines import paint_lifelines
from tui.panels.stages.large_strip import incident_tiles, paint_stage_strip
from tui.pictures.cluster.node_layout import SPLIT_LABEL
from tui.scene import Scene

_STEP_ROWS: Final = 8
"""Rows that the cards leave for the story."""
_BODY_ROWS: Final = (10, 8, 7, 5, 4, 3)
"""The heights of a card's body. In other heights, a large letter would touch the header."""
_HEIGHT_MIN: Final = 13
_TALL_STRIP_FROM: Final = 28
"""The heights of the body from which the picture fits, and from which a stage's tile has three rows."""
_SAVED: Final = "“saved”"
_HOT_HEADINGS: Final = (
    "is hot. The cards show each node's reads and writes per second.",
    "is hot. The cards show operations per second.",
    "is hot",
)


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame, body = Frame(width, height), body_box(width, height)
    if scene.narration is not None and scene.narration.summary:
        paint_summary(frame, body, scene.narration)
    elif obstacle := _paint_picture(frame, scene, body):
        lines = wrap(f"{obstacle} Press z to see all panels.", body.width - 2)[: body.height]
        for y, line in enumerate(lines, body.y + (body.height - len(lines)) // 2):
            paint_centred(frame, body, y, line, "notice")
    paint_chrome(frame, scene, "overview")
    return frame


def _paint_picture(frame: Frame, scene: Scene, body: Box) -> str:
    """Draw the picture. If it doesn't fit, draw nothing, and return the reason."""
    if body.height < _HEIGHT_MIN:
        return "The window is too low for the large picture."
    copies = followed_copies(scene)
    story = enlarged_story(scene, copies)
    replicas = _replicas(scene, copies)
    involved = [*former_replicas(scene), *involved_nodes(copies, story)]
    layout = lay_out_key_columns(scene, body, replicas, involved)
    if layout is None:
        return _describe_missing_width(scene, replicas)
    strip, box = body.split_top(3 if body.height >= _TALL_STRIP_FROM else 1)
    _paint_stages(frame, scene, story, strip)
    heading, box = box.split_top(1)
    if layout.walls:
        heading = heading._replace(width=layout.walls[0] - len(SPLIT_LABEL) // 2 - heading.x)
    _paint_heading(frame, scene, copies, heading)
    box, text = box.split_bottom(0 if scene.is_guided else CAPTION_ROWS)
    writes = tested_writes(scene, copies) if story.drawn is None or story.drawn.stopped else []
    if writes and story.drawn is None:
        story = only_deliveries(story)
    _paint_columns(frame, scene, layout, story, writes, box)
    if text.height:
        _paint_story_caption(frame, scene, copies, story, text.inset(1, 0))
    return ""


def _replicas(scene: Scene, copies: KeyCopies) -> list[NodeId]:
    """Return the nodes that the ring assigns the key to. Under a master, any node can store it."""
    if architecture_of(scene.view) != "masterless":
        return []
    return [copy.node for copy in copies.nodes.values() if copy.is_replica]


def _describe_missing_width(scene: Scene, replicas: Sequence[NodeId]) -> str:
    parts = f"the {len(replicas)} replicas of the key" if replicas else "the nodes"
    if sides := present_nodes(scene).sides:
        parts += f" and the {len(sides)} sides of the split"
    return f"The window is too narrow for large cards of {parts}."


def _paint_stages(frame: Frame, scene: Scene, story: PicturedStory, box: Box) -> None:
    """Draw the stages of the recovery, unless the picture shows something else, such as a join."""
    incident, section = recent_incident(scene), main_section(story.sections)
    if incident is None or (section is not None and section.stage is None):
        return
    pictured = section.stage if section is not None else None
    paint_stage_strip(frame, scene, box, incident_tiles(scene, incident, pictured))


def _paint_heading(frame: Frame, scene: Scene, copies: KeyCopies, row: Box) -> None:
    if copies.key:
        frame.text(row.x + 1, row.y, "key", "muted")
        key = fit(escape_key(copies.key), row.width - 6)
        frame.text(row.x + 5, row.y, key, "accent", bold=True)
        if follows_hot_key(scene):  # The figures on the cards must not look like the key's values.
            x = row.x + 6 + text_width(key)
            frame.text(x, row.y, first_fitting(_HOT_HEADINGS, row.right - x), "warn", bold=True)
    else:
        advice = "Press w to write a key." if scene.can("write") else "Press K to follow a key."
        frame.text(row.x + 1, row.y, fit(advice, row.width - 1), "notice")


def _paint_columns(
    frame: Frame,
    scene: Scene,
    layout: ColumnLayout,
    story: PicturedStory,
    writes: Sequence[KeyWrite],
    box: Box,
) -> None:
    header_rows = len(card_labels(scene, NO_COPIES, 0))
    room = box.height - header_rows - _STEP_ROWS
    body_rows = next((rows for rows in _BODY_ROWS if rows <= room), _BODY_ROWS[-1])
    cards, rest = box.split_top(header_rows + body_rows)
    outcome_rows = OUTCOME_ROWS if rest.height >= _STEP_ROWS else 1
    rows, outcomes = rest.split_bottom(outcome_rows if writes else 0)
    paint_key_cards(frame, scene, layout, cards)
    lifelines = rows._replace(y=rows.y - 1, height=rows.height + 1)
    paint_lifelines(frame, scene, layout, lifelines, story.steps, names=False)
    for x in layout.walls:
        paint_wall(frame, scene, Box(x, box.y, 1, cards.height + rows.height))
    for steps, wide in enlarged_rows(layout, story, rows.height):
        paint_rows(frame, scene, layout, rows, steps, wide)
    _paint_outcomes(frame, scene, writes, outcomes.inset(1, 0))


def _paint_outcomes(frame: Frame, scene: Scene, writes: Sequence[KeyWrite], box: Box) -> None:
    answered = [
        AnsweredWrite(
            write.value,
            write.result.outcome if write.result is not None else "",
            _SAVED,
            write.version_id,
        )
        for write in writes
    ]
    paint_outcomes(frame, scene, answered, box)


def _paint_story_caption(
    frame: Frame, scene: Scene, copies: KeyCopies, story: PicturedStory, box: Box
) -> None:
    caption = story.caption or explain_moment(
        scene.view, scene.now, copies, story.stale_read, story.drawn
    )
    paint_caption(frame, caption, caption_lines(caption, box.width), box, is_bold=True)
