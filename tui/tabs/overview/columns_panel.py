"""The main panel of the Overview, in which each node has one column.

╭ 3 Membership ──────────────── ✕ 2 of 3 alive ─╮
│             n1         n2      n3 killed      │  `cards`
│ cart       ✓ tea      ✓ tea       milk        │
│ sees      n3 dead    n3 dead       –          │  `figures`
├ 4 Messages ─────────────── the latest write ──┤
│ client      n1         n2         n3          │  `lifelines`
│   ├ put tea ▶│          │          ╎          │
│ n3 missed tea, so n2 keeps it …               │  The caption
╰ messages/s  data 317  probes 33 ──────────────╯
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.observe.details.key_copies import KeyCopies
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.rates import current_rates, format_rate, scope_suffix
from cluster.observe.view.message_rates import FAMILY_LABELS, FAMILY_RATES
from cluster.observe.view.screen_names import TAB_DIGITS
from cluster.util.glyphs import SETS
from cluster.util.memo import IdentityCache
from cluster.util.text_width import text_width
from cluster.values.key_names import escape_key
from tui.chrome.guide_strip import paint_summary
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, paint_panel, paint_section, paste_with_click_targets
from tui.explain.background import has_mostly_background_hints
from tui.explain.caption import explain_moment
from tui.explain.caption.moment import Caption
from tui.explain.followed import followed_copies
from tui.explain.fork_picture import has_recent_merge
from tui.explain.guided_story import guided_story
from tui.explain.lasting import has_poor_links
from tui.explain.path_pictures import path_pictures
from tui.explain.pictured_story import (
    PicturedStory,
    earlier_nodes,
    offers_rewrite,
    pictured_story,
)
from tui.explain.ring_state import displayed_move, former_replicas, ring_state, shorten
from tui.hosting import InLesson
from tui.panels.cards.column_cards import card_labels, full_card_rows, paint_cards
from tui.panels.cards.columns import (
    ColumnLayout,
    lay_out_columns,
    width_for_all_nodes,
)
from tui.panels.cards.figures import (
    LATENCY_ROW,
    PARTITIONS_ROW,
    STATE_ROW,
    FigureRow,
    figure_rows,
    guided_figure_rows,
    paint_figures,
)
from tui.panels.cards.walls import paint_walls
from tui.panels.members.membership_panel import membership_status
from tui.panels.messages.caption import CAPTION_ROWS, caption_lines, paint_caption
from tui.panels.messages.lifelines import (
    highlight_step,
    paint_lifelines,
    paint_margin_heading,
    paint_steps,
)
from tui.panels.messages.step_rows import OPERATION_ROWS
from tui.panels.messages.story_rows import ROWS_MIN, highlighted_step, rows_needed, story_rows
from tui.panels.spotlight import spotlight
from tui.scene import Scene
from tui.tabs.overview.diagnosis_panel import reports_loss
from tui.tabs.overview.ranking_panel import paint_ranking_panel, ranking_of_step

_WIDTH_MIN: Final = 20
_MESSAGES_FRAME_ROWS: Final = 2
"""The rows of the divider and of the lifelines' names."""
_STORY_ROWS: Final = _MESSAGES_FRAME_ROWS + ROWS_MIN + CAPTION_ROWS
_FORWARDED_ROWS: Final = 8
"""Rows of a condensed write that is forwarded and leaves a hint."""
_FIGURES_MIN: Final = 2
_RATES_FROM: Final = 20
_LARGE_CARDS_FROM: Final = 32
"""Heights from which the panel shows the message rates, and larger cards."""
_GUIDED_ROWS_MIN: Final = 10
_GUIDED_ROOMY_ROWS: Final = 17
"""Inner heights from which the guided demo has its own layout, and larger cards."""
_BACKGROUND_NOTE: Final = "Other clients cause most hints."
_MESSAGES: Final = IdentityCache[Frame](8)


class _Heights(NamedTuple):
    cards: int
    figures: int
    steps: int
    """Zero if there is no room for the messages."""
    caption: int


class ColumnsContent(NamedTuple):
    """The parts of the panel that no other panel of the screen shows."""

    has_messages: bool = True
    has_replica_counts: bool = True
    repeats_states: bool = True
    """Whether a spare row can name the states that the cards already show."""
    has_caption: bool = True


def paint_columns_panel(frame: Frame, scene: Scene, box: Box, content: ColumnsContent) -> None:
    panel = Frame(box.width, box.height)
    _paint_columns(panel, scene, Box(0, 0, box.width, box.height), content)
    paste_with_click_targets(frame, panel, box.x, box.y)
    frame.pictures |= panel.pictures


def paint_messages_panel(
    frame: Frame, scene: Scene, box: Box, story: PicturedStory | None = None, *, free_rows: int = 0
) -> None:
    """Draw only the messages, in a panel of their own, and leave its last `free_rows` empty."""
    paint_panel(frame, box, "Messages", tab="messages", legend=message_rate_labels(scene))
    if not scene.view.nodes:
        return
    copies = followed_copies(scene)
    story = story or pictured_story(scene, copies)
    layout = _lay_out(scene, Box(0, 0, box.width, box.height).inset(1, 1), copies, story)
    _paint_messages(frame, scene, layout, story, box.split_bottom(1 + free_rows)[0])
    frame.text(box.x, box.y, "╭", "border")
    frame.text(box.right - 1, box.y, "╮", "border")


def columns_panel_height(scene: Scene, box: Box, content: ColumnsContent) -> int:
    """Return the rows for the cards, all figures, a write in full detail and the caption."""
    copies = followed_copies(scene)
    layout = lay_out_columns(scene, box.inset(1, 1), (), has_clients=True)
    nodes = len(card_labels(scene, copies, 0)) + len(_figure_rows(scene, layout, content))
    return nodes + _MESSAGES_FRAME_ROWS + OPERATION_ROWS + CAPTION_ROWS + 2


def _figure_rows(scene: Scene, layout: ColumnLayout, content: ColumnsContent) -> list[FigureRow]:
    rows = figure_rows(scene, layout)
    if not content.repeats_states and rows[-1] is STATE_ROW:
        rows.pop()
    return [row for row in rows if content.has_replica_counts or row is not PARTITIONS_ROW]


def _paint_messages(
    frame: Frame, scene: Scene, layout: ColumnLayout, story: PicturedStory, box: Box
) -> None:
    section = _messages_frame(scene, layout, story, box.width, box.height)
    paste_with_click_targets(frame, section, box.x, box.y)
    if scene.is_own_demo:
        steps = story_rows(story, layout, box.height - _MESSAGES_FRAME_ROWS)
        frame.pictures |= path_pictures(scene.view, scene.now, steps)


def _paint_columns(frame: Frame, scene: Scene, box: Box, content: ColumnsContent) -> None:
    copies = followed_copies(scene)
    _paint_border(frame, scene, copies, box)
    inner = box.inset(1, 1)
    if inner.width < _WIDTH_MIN or inner.height < 1 or not scene.view.nodes:
        return
    story = pictured_story(scene, copies)
    layout = _lay_out(scene, inner, copies, story)
    if scene.is_guided and inner.height >= _GUIDED_ROWS_MIN:
        _paint_guided_columns(frame, scene, box, layout, story)
        return
    caption, lines = _caption_and_lines(scene, story, inner, content)
    figures = _figure_rows(scene, layout, content)
    card_rows = len(card_labels(scene, copies, layout.gutter.width))
    if card_rows > inner.height:
        copies, card_rows = KeyCopies(), len(card_labels(scene, KeyCopies(), 0))
    needed = rows_needed(story, layout) if content.has_messages else 0
    heights = _divide_height(inner.height, card_rows, len(figures), len(lines), needed)
    if heights.figures > 1 and not story.sections and 0 < heights.steps < needed:
        # An operation's quorum matters more than the last row of figures.
        heights = heights._replace(figures=heights.figures - 1, steps=heights.steps + 1)
    if LATENCY_ROW in figures[heights.figures :]:
        # An operator needs each node's failures and latency more than the caption.
        count = min(len(figures), heights.figures + heights.caption)
        heights = heights._replace(figures=count, caption=0)
    if not content.has_caption:
        heights = heights._replace(caption=0)
    cards, rest = inner.split_top(heights.cards)
    if cards.height >= card_rows:
        paint_cards(frame, scene, layout, copies, cards)
    paint_figures(frame, scene, layout, figures[: heights.figures], rest.y)
    paint_walls(frame, scene, layout, inner.y, heights.cards + heights.figures)
    messages, text = rest.split_top(heights.figures)[1].split_bottom(heights.caption)
    if heights.steps:
        _paint_messages(frame, scene, layout, story, messages._replace(x=0, width=box.width))
    if heights.caption:
        paint_caption(frame, caption, lines, text.inset(1, 0))
    if heights.caption and lines and box.height >= _RATES_FROM:
        _paint_background_note(frame, scene, lines[-1], text.inset(1, 0))


def _caption_and_lines(
    scene: Scene, story: PicturedStory, inner: Box, content: ColumnsContent
) -> tuple[Caption, tuple[str, ...]]:
    copies = followed_copies(scene)
    has_room = inner.height >= len(card_labels(scene, copies, 0)) + _STORY_ROWS
    caption = story.caption if has_room or not content.has_messages else None
    caption = caption or explain_moment(
        scene.view, scene.now, copies, story.stale_read, story.drawn
    )
    lines = caption_lines(caption, inner.width - 2)
    if not has_room and reports_loss(scene):
        lines = ()  # The Diagnosis panel describes the moment instead.
    if scene.walk is not None and scene.surface == "web page":
        lines = ()  # The host shows the caption.
    return caption, lines if content.has_caption else ()


def _paint_guided_columns(
    frame: Frame, scene: Scene, box: Box, layout: ColumnLayout, story: PicturedStory
) -> None:
    """Draw the columns without a caption. Only the height decides where the messages begin."""
    if scene.narration is not None and scene.narration.summary:
        paint_summary(frame, box, scene.narration)
        spotlight(frame, scene, "summary", box)
        return
    copies, inner = followed_copies(scene), box.inset(1, 1)
    card_rows = full_card_rows(scene) + 2 * (inner.height >= _GUIDED_ROOMY_ROWS)
    head, messages = inner.split_top(card_rows + 1)
    paint_cards(frame, scene, layout, copies, head.split_top(card_rows)[0])
    paint_figures(frame, scene, layout, guided_figure_rows(scene, layout), head.bottom - 1)
    paint_walls(frame, scene, layout, head.y, head.height)
    lower = box.split_top(messages.y)[1]
    if (ranking := ranking_of_step(scene)) is not None:
        paint_ranking_panel(frame, scene, lower, ranking)
        spotlight(frame, scene, "ranking", lower)
    else:
        story = guided_story(story, is_split=bool(layout.walls))
        _paint_messages(frame, scene, layout, story, messages._replace(x=0, width=box.width))
        spotlight(frame, scene, "messages", lower)
    spotlight(frame, scene, "membership", box.split_top(lower.y + 1)[0], shared_rows=1)


def _needs_background_note(scene: Scene) -> bool:
    """Poor links make hints come and go faster than the note can be read."""
    return has_mostly_background_hints(scene.view, scene.now) and not has_poor_links(scene)


def _paint_background_note(frame: Frame, scene: Scene, last_line: str, box: Box) -> None:
    """Explain the row of hints beside the caption. A low panel does that in its border instead."""
    fits = text_width(f"{last_line} {_BACKGROUND_NOTE}") <= box.width
    if fits and _needs_background_note(scene):
        frame.text_right(box.right, box.bottom - 1, _BACKGROUND_NOTE, "muted")


def _paint_border(frame: Frame, scene: Scene, copies: KeyCopies, box: Box) -> None:
    status, role = membership_status(scene)
    has_tick = any(copy.is_saved for copy in copies.nodes.values())
    paint_panel(
        frame,
        box,
        "Membership",
        tab="members",
        subtitle=f"({SETS[scene.glyphs].yes} = saved)" if has_tick else "",
        status=status,
        status_role=role,
        legend=_legend(scene, box),
    )


def _legend(scene: Scene, box: Box) -> Sequence[StyledText]:
    if scene.is_guided:
        return ()
    if offers_rewrite(scene):
        key = shorten(escape_key(scene.followed_key), box.width // 3)
        return [[("Press ", ""), ("w", "accent"), (f" to write {key} again.", "")]]
    gives_advice = (
        scene.takes_keys
        and not isinstance(scene.mode, InLesson)
        and scene.walk is None
        and not scene.shows_experiment
    )
    if gives_advice and has_recent_merge(scene.view, scene.inspection, scene.now):
        return [
            [("Press ", ""), (TAB_DIGITS["key"], "accent"), (" to see how the siblings arose.", "")]
        ]
    if box.height >= _RATES_FROM:
        return message_rate_labels(scene)
    has_note = _needs_background_note(scene)
    return [[(_BACKGROUND_NOTE, "muted")]] if has_note else ()


def _lay_out(scene: Scene, box: Box, copies: KeyCopies, story: PicturedStory) -> ColumnLayout:
    """Lay out the columns. If some nodes must be hidden, those that have a column keep it."""
    if box.width >= width_for_all_nodes(scene):
        return lay_out_columns(scene, box, (), has_clients=True)
    incidents = [each for each in incident_accounts(scene.view, scene.now) if each.confirmed]
    overlapping = [each for each in incidents if not 0 < each.ended < incidents[-1].began]
    affected = [each.subject for each in reversed(overlapping) if not each.sides]
    affected += (fault.subject for fault in reversed(scene.view.incident_log.cluster.host_faults))
    if (move := displayed_move(scene)) is not None:
        affected += *move.joined, *former_replicas(scene)
    earlier = earlier_nodes(scene, overlapping[0].began if overlapping else 0)
    # The other nodes with a copy would lose their columns as soon as they have handed it off.
    replicas = [copy.node for copy in copies.nodes.values() if copy.is_replica]
    recent = [*story.kept_nodes, *earlier]
    # Not all replicas might fit, because each follower of a master is one.
    recent_replicas = [name for name in recent if name in replicas]
    involved = [*story.nodes, *recent_replicas, *replicas, *recent]
    if scene.is_guided:  # The guide strip speaks of all replicas.
        involved = [*replicas, *involved]
    return lay_out_columns(scene, box, involved, affected=affected, has_clients=True)


def _divide_height(
    height: int, card_rows: int, figure_count: int, caption_rows: int, needed: int
) -> _Heights:
    """Give rows to the cards, the caption and the write, and the remaining ones to the figures.

    The figures give way to a long story only in a low panel. They always give way to a long caption,
    so that the stages keep their rows.
    """
    cards = card_rows + 2 * (height >= _LARGE_CARDS_FROM and card_rows > 2)
    caption = max(CAPTION_ROWS, caption_rows)
    free = height - cards - CAPTION_ROWS - _MESSAGES_FRAME_ROWS
    if height < cards + _STORY_ROWS or not needed:
        caption = caption_rows if height - cards > caption_rows + 1 else 0
        return _Heights(cards, max(0, min(figure_count, height - cards - caption)), 0, caption)
    figures = min(figure_count, max(_FIGURES_MIN, free - _FORWARDED_ROWS))
    if free < _FORWARDED_ROWS:
        figures = min(figure_count, max(1, free - needed))
    reserved = CAPTION_ROWS + (free - figures > OPERATION_ROWS)
    caption = max(caption, reserved)
    figures = min(figure_count, max(1, figures - (caption - reserved)))
    return _Heights(cards, figures, height - cards - figures - caption - _MESSAGES_FRAME_ROWS, caption)  # fmt: skip


def _messages_frame(
    scene: Scene, layout: ColumnLayout, story: PicturedStory, width: int, height: int
) -> Frame:
    """Return the rows from the divider to the last step. They change far less often than the rest."""
    steps = story_rows(story, layout, height - _MESSAGES_FRAME_ROWS)
    conditions = tuple(ring_state(scene).conditions[column.nodes[0]] for column in layout.columns)
    appearance = scene.selected, scene.glyphs, scene.colour, scene.is_guided, width, height
    body = Box(1, 1, width - 2, height - 1)
    rows = body.split_top(1)[1]

    def paint() -> Frame:
        frame = Frame(width, height)
        paint_section(frame, "Messages", tab="messages", status=story.titles, status_role="muted")
        paint_lifelines(frame, scene, layout, body, steps)
        if not scene.is_guided or any(section.time for section in story.sections):
            paint_margin_heading(frame, layout, body.y, steps)
        paint_walls(frame, scene, layout, body.y, body.height)
        paint_steps(frame, scene, layout, rows, steps, None)
        return frame

    frame = _MESSAGES.get(None, (layout, steps, story.titles, conditions, appearance), paint)
    if (highlighted := highlighted_step(scene, story)) is not None:
        frame = frame.copy()
        highlight_step(frame, scene, rows, steps, highlighted)
    return frame


def message_rate_labels(scene: Scene) -> list[StyledText]:
    """Return the legend entries that give the messages per second of each family."""
    totals = current_rates(scene.view.nodes.values(), scene.now, *FAMILY_RATES.values())
    rates = dict(zip(FAMILY_RATES, totals, strict=True))
    if not any(rates.values()):
        return []
    entries: list[StyledText] = [[(f"messages/s{scope_suffix(scene.view, scene.now)}", "muted")]]
    for family, (label, role) in FAMILY_LABELS.items():
        entries.append([(f"{label} ", role), (format_rate(rates[family] or 0), "")])
    return entries
