"""The dashboard's pictures as lines of text, without borders, colour or keyboard shortcuts."""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.observe.details.key_copies import NO_COPIES, KeyCopies
from cluster.observe.view.episodes.model import EpisodeId
from cluster.observe.view.model import ClusterView
from cluster.util.glyphs import GlyphSet
from masterless.cli.text.ownership import ownership_table
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.explain.caption import explain_moment
from tui.explain.caption.moment import Caption
from tui.explain.followed import followed_copies
from tui.explain.pictured_story import PicturedStory, request_story
from tui.explain.ring_state import highlighted_key_location, ring_state
from tui.explain.stage_pictures.model import StagePicture
from tui.explain.write_steps import DiagramRow
from tui.panels.cards.column_cards import card_labels, paint_cards
from tui.panels.cards.columns import ColumnLayout, involved_nodes, lay_out_columns
from tui.panels.cards.figures import figure_rows, paint_figures
from tui.panels.cards.walls import paint_walls
from tui.panels.messages.lifelines import paint_lifelines, paint_steps
from tui.panels.messages.step_rows import OPERATION_ROWS, fitted
from tui.panels.ownership.slice_table import paint_slice_table
from tui.panels.stages.stage_picture import cards_of, timed_rows
from tui.pictures.node_box import KEY_MARK
from tui.scene import Scene

WIDTH: Final = 96
_ROW: Final = Box(0, 0, WIDTH, 1)
_STAGE_ROWS: Final = 5
"""Maximum number of steps in the picture of a stage that shows no client's request."""


class TextPicture(NamedTuple):
    caption: Caption
    names: list[str]
    """The heading of each node's column."""
    messages: list[str]
    """The rows on the lifelines. Empty if the picture has no arrow."""
    values: list[str]
    """The rows that show `copies`. Empty if no copy was observed."""
    copies: KeyCopies


def text_scene(view: ClusterView, now: int, glyphs: GlyphSet = "block") -> Scene:
    return Scene(view, now, surface="file", colour=False, motion=False, glyphs=glyphs)


def membership_lines(scene: Scene) -> list[str]:
    """Return a column for each node, with its view of the other nodes."""
    layout = lay_out_columns(scene, _ROW, ())
    frame = Frame(WIDTH, 1)
    paint_figures(frame, scene, layout, figure_rows(scene, layout)[:1], 0)
    return [*_card_lines(scene, layout, NO_COPIES), *frame.lines()]


def ownership_lines(scene: Scene) -> list[str]:
    """Return the Ownership table with its legend, or nothing if the cluster has no ring."""
    state, location = ring_state(scene), highlighted_key_location(scene)
    if state.table is None or not state.has_band:
        return []
    legend = "Each key is in one partition of the ring."
    if not state.has_slices:
        if location is not None:
            legend += f" {location.key} is in partition {location.partition}."
        return [legend, *ownership_table(scene, state.table, WIDTH)]
    box = _ROW._replace(height=1 + len(state.states) + len(state.sides))
    frame = Frame(WIDTH, box.height)
    paint_slice_table(frame, scene, box, state.table, location, None, as_text=True)
    return [f"{legend} {KEY_MARK} marks that of {scene.view.followed.key}.", *frame.lines()]


def write_as_text(scene: Scene) -> TextPicture:
    """Draw the latest write of the followed key, and the copies that it left."""
    copies = followed_copies(scene)
    story = request_story(scene, copies)
    layout = lay_out_columns(scene, _ROW, involved_nodes(copies, story), has_clients=True)
    caption = explain_moment(scene.view, scene.now, copies, story.stale_read, story.drawn)
    return _draw(scene, layout, fitted(layout, story.steps, OPERATION_ROWS), copies, caption)


def stage_as_text(
    scene: Scene, picture: StagePicture, episode: EpisodeId, *, is_running: bool
) -> TextPicture:
    """Draw a stage of an incident, a join or a drain."""
    nodes, copies = cards_of(scene, picture, is_running=is_running)
    story = PicturedStory(picture.steps)
    involved = involved_nodes(copies, story)
    layout = lay_out_columns(
        scene, _ROW, involved, nodes, affected=[episode.subject], has_clients=story.has_client
    )
    rows = OPERATION_ROWS if story.has_client else _STAGE_ROWS
    steps = timed_rows(layout, picture, episode.began, rows)
    return _draw(scene, layout, steps, copies, picture.caption)


def _draw(
    scene: Scene,
    layout: ColumnLayout,
    steps: tuple[DiagramRow, ...],
    copies: KeyCopies,
    caption: Caption,
) -> TextPicture:
    name_rows = len(card_labels(scene, NO_COPIES, layout.gutter.width))
    box = _ROW._replace(height=name_rows + len(steps))
    heading, body = box.split_top(name_rows)
    frame = Frame(WIDTH, box.height)
    paint_lifelines(frame, scene, layout, box, steps, names=False)
    for y in range(1, name_rows):  # A client's lifeline would touch the label of this row.
        frame.text(0, y, " " * WIDTH)
    paint_cards(frame, scene, layout, NO_COPIES, heading)
    paint_walls(frame, scene, layout, 0, box.height)
    paint_steps(frame, scene, layout, body, steps, None)
    lines = frame.lines()
    return TextPicture(
        caption=caption,
        names=lines[:name_rows],
        messages=lines[name_rows:] if any(step.links for step in steps) else [],
        values=_card_lines(scene, layout, copies)[name_rows:],
        copies=copies,
    )


def _card_lines(scene: Scene, layout: ColumnLayout, copies: KeyCopies) -> list[str]:
    height = len(card_labels(scene, copies, layout.gutter.width))
    frame = Frame(WIDTH, height)
    paint_cards(frame, scene, layout, copies, _ROW._replace(height=height))
    return frame.lines()
