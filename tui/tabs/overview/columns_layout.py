"""Divides the Overview of masterless nodes, in any architecture.

    usual                       narrow and tall          wide and low
    Ring    Membership          Ring   Events            Ring  Membership  Messages
    Events  Messages            Membership                     Recovery
            Ownership           Messages
    Recovery                    Recovery

The window decides between these shapes, and whether there is an Ownership table, so a failure never
rearranges the screen. The layout also decides which panel has each node's number of replicas, and how
far all panels shorten the names. The guided demo has neither Events nor the table.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.state.masters import architecture_of
from cluster.util.text_width import text_width
from tui.draw.frame import Frame
from tui.draw.panel import Box, paste_with_click_targets
from tui.explain.pictured_story import drawn_location
from tui.explain.ring_state import highlighted_key_location, ring_state
from tui.guided import View
from tui.panels.cards.columns import lay_out_columns, width_for_all_nodes
from tui.panels.events.panel import paint_events_panel
from tui.panels.ownership.table import paint_ownership_panel, paint_quiet_ownership
from tui.panels.ring.band_panel import draw_slices_panel, paint_band_panel
from tui.panels.spotlight import spotlight
from tui.panels.stages.recovery_panel import (
    paint_guided_stages,
    paint_recovery_panel,
    recovery_panel_height,
)
from tui.panels.stages.strip import TWO_LINES_ROWS
from tui.scene import LABEL_WIDTH, Scene
from tui.tabs.overview.advice_panel import (
    Wordings,
    advice_panel_height,
    current_steps,
    first_step_lines,
    paint_advice_panel,
)
from tui.tabs.overview.columns_panel import (
    ColumnsContent,
    columns_panel_height,
    paint_columns_panel,
    paint_messages_panel,
)
from tui.tabs.overview.diagnosis_panel import (
    diagnosis_panel_height,
    paint_diagnosis_panel,
    reports_loss,
)
from tui.tabs.overview.ring_panel import paint_owners_panel

PanelPainter = Callable[[Frame, Scene, Box], None]
PlacedPanel = tuple[PanelPainter, Box]

RECOVERY_FROM_ROWS: Final = 11
COLUMNS_MIN: Final = Box(0, 0, 56, 15)
"""The size that the columns need for five nodes and a write."""
_COLUMNS_ROOMY_ROWS: Final = 34
_FIGURES_ROWS: Final = range(6, 10)
"""The heights of the columns when a diagnosis takes the place of their messages."""
_BAND_MIN: Final = Box(0, 0, 24, 12)
_BAND_FRAME_ROWS: Final = 5
"""Rows of the Ring panel's border and legend."""
_EVENTS_MIN: Final = Box(0, 0, 34, 5)
_SIDE_SHRINK_MAX: Final = 4
_ADVICE_AREA_MIN: Final = Box(0, 0, 100, 23)
_LOW_ROWS: Final = range(RECOVERY_FROM_ROWS + 1, 18)
"""Heights of a body that has room for the messages only beside the cards."""
_LOW_LEGEND_WIDTH: Final = 24
_TALL_WIDTHS: Final = range(80, 107)
"""Widths at which the side of the columns is too narrow for Events."""
_TALL_FROM_ROWS: Final = 49
_TALL_RING: Final = Box(0, 0, 44, 20)
_ROWS_BEFORE_TABLE: Final = 22 + 6 + 5
"""Rows of the columns with a whole write, of the longest advice, and of Recovery."""
_TABLE_ROWS_MIN: Final = 8
_TABLE_FRAME_ROWS: Final = 3
"""Rows of the table's border and axis."""
_STRIP_ROWS: Final = 2
_LABEL_WIDTH_MIN: Final = 5
_NOWHERE: Final = Box(0, 0, 0, 0)
_GUIDED_BORDER_FROM: Final = 22
"""The height of the body from which the guided demo's stages have a bottom border."""
_GUIDED_TALL_FROM: Final = 44


class _Areas(NamedTuple):
    """The division of a window. A panel that the window lacks has no height."""

    columns: Box
    others: list[PlacedPanel]
    ring: Box = _NOWHERE
    messages: Box = _NOWHERE
    """The place of the messages, if they aren't in the columns."""
    table_rows: int = 0


def arrange_columns(scene: Scene, body: Box) -> list[PlacedPanel]:
    if scene.is_guided:
        areas = _divide_guided_window(scene, body)
    else:
        steps = [] if reports_loss(scene) else current_steps(scene)
        is_low = _window_rows(scene, body) in _LOW_ROWS and body.width >= 2 * COLUMNS_MIN.width
        areas = (_divide_low_window if is_low else _divide_window)(scene, body, steps)
    scene = replace(scene, label_width=_label_width(scene, areas))
    panels, has_bars = list(areas.others), False
    if areas.ring.height:
        paint_ring = _ring_painter(scene, areas.ring)
        has_bars = paint_ring is paint_owners_panel
        panels.append((partial(_paint_view, "ring", paint_ring), areas.ring))
    if areas.messages.height:
        paint = paint_diagnosis_panel if reports_loss(scene) else paint_messages_panel
        panels.append((paint, areas.messages))
    panels += _stack_columns(scene, areas, has_bars=has_bars)
    return with_scene(scene, panels)


def with_scene(scene: Scene, panels: Sequence[PlacedPanel]) -> list[PlacedPanel]:
    """Return panels that paint this scene, which has the layout's width of labels."""
    return [(partial(_paint_with, scene, paint), box) for paint, box in panels]


def _paint_with(scene: Scene, paint: PanelPainter, frame: Frame, _: Scene, box: Box) -> None:
    paint(frame, scene, box)


def _paint_view(view: View, paint: PanelPainter, frame: Frame, scene: Scene, box: Box) -> None:
    paint(frame, scene, box)
    spotlight(frame, scene, view, box)


def _window_rows(scene: Scene, body: Box) -> int:
    """Return the height that the body has below a verdict of one row."""
    return body.height + scene.verdict_rows - 1


def _divide_guided_window(scene: Scene, body: Box) -> _Areas:
    """Place only the four views. Their places depend on nothing but the window and the architecture."""
    is_tall = body.width in _TALL_WIDTHS and body.height >= _GUIDED_TALL_FROM
    stage_rows = TWO_LINES_ROWS if is_tall else _STRIP_ROWS
    body, stages = body.split_bottom(stage_rows + 1 + (body.height >= _GUIDED_BORDER_FROM))
    ring = _NOWHERE
    if architecture_of(scene.view) == "masterless":
        width = _usual_side_width(body)
        ring, body = body.split_top(_TALL_RING.height) if is_tall else body.split_left(width)
    return _Areas(body, [(paint_guided_stages, stages)], ring)


def _divide_low_window(scene: Scene, body: Box, steps: Sequence[Wordings]) -> _Areas:
    ring, spare = _NOWHERE, body.width - 2 * COLUMNS_MIN.width
    if architecture_of(scene.view) == "masterless" and spare >= _BAND_MIN.width:
        with_legend = 2 * _window_rows(scene, body) + _LOW_LEGEND_WIDTH
        ring, body = body.split_left(with_legend if spare >= with_legend else _BAND_MIN.width)
    recovery = place_recovery(scene, body, steps)
    columns, messages = body.split_bottom(recovery[1].height)[0].split_left(body.width // 2)
    return _Areas(columns, [recovery], ring, messages)


def _divide_window(scene: Scene, body: Box, steps: Sequence[Wordings]) -> _Areas:
    rows, has_ring = _window_rows(scene, body), architecture_of(scene.view) == "masterless"
    is_tall = body.width in _TALL_WIDTHS and rows >= _TALL_FROM_ROWS
    others: list[PlacedPanel] = []
    if body.height + _has_brief_guide(scene) >= RECOVERY_FROM_ROWS:
        strip_rows = TWO_LINES_ROWS if is_tall else _STRIP_ROWS
        others.append(place_recovery(scene, body, steps, strip_rows=strip_rows))
        body = body.split_bottom(others[0][1].height)[0]
    has_advice = bool(steps) and _fits_advice(body)
    ring = events = _NOWHERE
    table_rows = 0
    if not has_ring:
        if body.height >= _COLUMNS_ROOMY_ROWS + _EVENTS_MIN.height:
            body, events = body.split_top(_COLUMNS_ROOMY_ROWS)
    elif is_tall:
        top, body = body.split_top(_TALL_RING.height)
        ring, events = top.split_left(_TALL_RING.width)
        table_rows = _table_rows(scene, rows - top.height)
    elif body.width >= _BAND_MIN.width + COLUMNS_MIN.width and body.height >= _BAND_MIN.height:
        ring, body = body.split_left(_side_width(scene, body))
        spare = ring.height - (ring.width - 4) // 2 - _BAND_FRAME_ROWS
        if ring.width >= _EVENTS_MIN.width and spare >= _EVENTS_MIN.height:
            ring, events = ring.split_bottom(spare)
        table_rows = _table_rows(scene, rows)
    elif body.height >= _BAND_MIN.height + COLUMNS_MIN.height:
        ring, body = body.split_top(min(body.height - COLUMNS_MIN.height, body.width // 2))
    if events.height:
        others.append((paint_events_panel, events))
    if has_advice:
        body, advice = body.split_bottom(advice_panel_height(steps, body.width))
        others.append((paint_advice_panel, advice))
    return _Areas(body, others, ring, table_rows=table_rows)


def place_recovery(
    scene: Scene, body: Box, steps: Sequence[Wordings], *, strip_rows: int = _STRIP_ROWS
) -> PlacedPanel:
    """Place the Recovery panel. It has an operator's first step, unless the steps have a panel."""
    guide_rows = int(_has_brief_guide(scene))
    rows = (strip_rows + 3 if body.height + guide_rows >= 26 else 4) - guide_rows
    paint = partial(paint_recovery_panel, strip_rows=strip_rows)
    if not steps:
        rows = recovery_panel_height(scene, body.width, rows)
        return paint, body.split_bottom(rows)[1]
    has_panel = _fits_advice(body.split_bottom(rows)[0])
    lines = [] if has_panel else first_step_lines(scene, steps, body.width - 4)
    return partial(paint, step=lines), body.split_bottom(rows + len(lines[1:]))[1]


def _has_brief_guide(scene: Scene) -> bool:
    """Return whether a guide strip of one row stands in for the last row of the Recovery panel."""
    return scene.narration is not None and not scene.is_guided


def _fits_advice(area: Box) -> bool:
    """Return whether the area above Recovery has room for the steps below a whole picture."""
    return area.width >= _ADVICE_AREA_MIN.width and area.height >= _ADVICE_AREA_MIN.height


def _usual_side_width(body: Box) -> int:
    return min(max(_BAND_MIN.width, body.width * 32 // 100), body.width - COLUMNS_MIN.width)


def _side_width(scene: Scene, body: Box) -> int:
    """Return the width beside the columns. It shrinks a little if that gives every node a column."""
    width = _usual_side_width(body)
    remaining = body.width - width_for_all_nodes(scene) - 2
    least = width - _SIDE_SHRINK_MAX
    if ring_state(scene).has_slices:  # The names in the slices need the whole minimum width.
        least = max(least, _BAND_MIN.width)
    return remaining if least <= remaining < width else width


def _table_rows(scene: Scene, rows: int) -> int:
    """Return the height of the Ownership table in a body with this many rows, or 0 for no table."""
    state = ring_state(scene)
    if state.table is None or state.table.partitions == 1:
        return 0
    wanted = len(state.states) + _TABLE_FRAME_ROWS
    if state.has_slices:  # The table only repeats the slices, so the columns stay roomy.
        return wanted if rows >= _COLUMNS_ROOMY_ROWS + 5 + wanted else 0
    spare = rows - _ROWS_BEFORE_TABLE
    return min(spare, wanted) if spare >= _TABLE_ROWS_MIN else 0


def _label_width(scene: Scene, areas: _Areas) -> int:
    """Return the width of the longest label that fits both on a card and inside the ring."""
    if max(map(text_width, ring_state(scene).states), default=0) <= _LABEL_WIDTH_MIN:
        return LABEL_WIDTH
    columns = lay_out_columns(scene, areas.columns.inset(1, 1), (), has_clients=True).columns
    widths = [column.width - 2 for column in columns if not column.counts_others]
    if areas.ring.height:
        diameter = min(areas.ring.width, 2 * areas.ring.height)
        widths.append(diameter // (7 if ring_state(scene).has_slices else 4))
    return max(_LABEL_WIDTH_MIN, min([LABEL_WIDTH, *widths]))


def _ring_painter(scene: Scene, box: Box) -> PanelPainter:
    state = ring_state(scene)
    if not state.has_band or scene.compared_key or scene.step_picture.marks_hash:
        return paint_band_panel
    slices = draw_slices_panel(scene, box, drawn_location(scene)) if state.has_slices else None
    if slices is None:
        return paint_owners_panel
    return lambda frame, _, place: paste_with_click_targets(frame, slices, place.x, place.y)


def _paint_quiet_table(frame: Frame, scene: Scene, box: Box) -> None:
    location = drawn_location(scene) or highlighted_key_location(scene)
    paint_quiet_ownership(frame, scene, box, location)


def _stack_columns(scene: Scene, areas: _Areas, *, has_bars: bool) -> list[PlacedPanel]:
    """Place the columns, and below them a diagnosis and the table. If the rows run short, the table
    lists fewer nodes.
    """
    box, panels = areas.columns, list[PlacedPanel]()
    content = ColumnsContent(
        has_messages=not areas.messages.height,
        has_replica_counts=not has_bars and not areas.table_rows,
        repeats_states=not (has_bars and areas.table_rows),
    )
    diagnosis_rows = 0
    if reports_loss(scene) and content.has_messages:
        diagnosis_rows = diagnosis_panel_height(scene, box.width)
    if areas.table_rows:
        needed = _FIGURES_ROWS[-1] + diagnosis_rows
        if not diagnosis_rows and box.height < areas.table_rows + _COLUMNS_ROOMY_ROWS:
            needed = columns_panel_height(scene, box, content)
        rows = max(_TABLE_FRAME_ROWS, min(areas.table_rows, box.height - needed))
        box, table = box.split_bottom(rows)
        panels.append((_paint_quiet_table if has_bars else paint_ownership_panel, table))
    if diagnosis_rows and box.height >= _FIGURES_ROWS[0] + _EVENTS_MIN.height:
        rows = max(_FIGURES_ROWS[0], min(box.height - diagnosis_rows, _FIGURES_ROWS[-1]))
        box, diagnosis = box.split_top(rows)
        panels.append((paint_diagnosis_panel, diagnosis))
    return [(partial(paint_columns_panel, content=content), box), *panels]
