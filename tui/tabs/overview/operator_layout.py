"""Divides the Overview of a cluster that an operator inspects. It reports, and doesn't teach.

    usual                       low
    Membership                  Membership
    Ring   Messages             Ring   Messages
    History                            History
    Recovery                           Recovery

Recovery gets the rows that its stages and the operator's step need, and History gets the rest, which
can be none during a failure in a low window. The cards of a followed key replace the table of the nodes.
"""

from __future__ import annotations

from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.state.incident_accounts import unresolved_incidents
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.system import engine_info, reports_metric
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.explain.ring_state import ring_state
from tui.explain.stages import recent_incident
from tui.panels.external.picture import is_diagram_worth_showing, paint_cluster_panel
from tui.panels.external.traffic import paint_links_panel
from tui.panels.history import paint_history_panel
from tui.panels.messages.node_traffic import paint_traffic_panel
from tui.panels.ring.band_panel import paint_band_panel
from tui.panels.stages.recovery_panel import next_step_lines, paint_recovery_panel
from tui.scene import LABEL_WIDTH, Scene
from tui.tabs.overview.advice_panel import (
    advice_panel_height,
    current_steps,
    first_step_lines,
    paint_advice_panel,
)
from tui.tabs.overview.columns_layout import COLUMNS_MIN, PanelPainter, PlacedPanel, with_scene
from tui.tabs.overview.columns_panel import ColumnsContent, paint_columns_panel
from tui.tabs.overview.diagnosis_panel import (
    diagnosis_panel_height,
    needs_operator,
    paint_diagnosis_panel,
    reports_loss,
)
from tui.tabs.overview.operator_messages import paint_operator_messages
from tui.tabs.overview.operator_table import operator_table_height, paint_operator_table
from tui.tabs.overview.ring_panel import paint_owners_panel

_BELOW_TABLE_ROWS: Final = 12
_LOWER_ROWS: Final = 10
"""Rows from which History and Recovery get the whole width."""
_HISTORY_ROWS_MIN: Final = 4
_LATEST_ROW_HEIGHT: Final = 2
"""Rows of a History that has only its top border and its latest row."""
_HISTORY_BESIDE_ADVICE_ROWS: Final = 5
_PICTURE_ROWS_MAX: Final = 24
_TRAFFIC_ROWS_MIN: Final = 4
_RING_MIN: Final = Box(0, 0, 24, 10)
_DIAGRAM_WIDTH_MIN: Final = 30
_DIAGRAM_ROWS: Final = 22
"""Rows that the diagram of an external system needs for the names inside its ring."""
_LABEL_WIDTH_MIN: Final = 5


class _MainPanel(NamedTuple):
    """The panel beside the ring."""

    paint: PanelPainter
    rows_min: int
    """The height that it needs, without its bottom border."""
    rows: int = 13


def arrange_for_operator(scene: Scene, body: Box) -> list[PlacedPanel]:
    panels: list[PlacedPanel] = []
    has_cards = bool(scene.followed_key) and engine_info(scene.view) is None
    if has_cards:
        content = ColumnsContent(has_replica_counts=False, has_caption=False)
        paint_cards = partial(paint_columns_panel, content=content)
        main = _MainPanel(paint_cards, COLUMNS_MIN.height, rows=21)
    else:
        table, body = body.split_top(_table_rows(scene, body))
        panels.append((paint_operator_table, table))
        main = _main_panel(scene)
    spare = body.height - main.rows - _LOWER_ROWS
    is_low = spare < 0
    picture_rows = min(main.rows + spare // 2, _PICTURE_ROWS_MAX)
    pictures, lower = body.split_top(body.height if is_low else picture_rows)
    paint_ring = _ring_painter(scene, has_key=has_cards)
    fits_ring = (
        body.width >= _RING_MIN.width + COLUMNS_MIN.width and body.height >= _RING_MIN.height
    )
    if paint_ring is not None and fits_ring:
        ring, pictures = pictures.split_left(_ring_width(scene, pictures))
        panels.append((paint_ring, ring))
        diameter = min(ring.width, 2 * ring.height)
        scene = replace(scene, label_width=min(LABEL_WIDTH, max(_LABEL_WIDTH_MIN, diameter // 4)))
    if is_low:
        panels += _stack_in_one_frame(scene, main, pictures)
    else:
        panels += [(main.paint, pictures), *_stack_lower_panels(scene, lower)]
    return with_scene(scene, panels)


def _table_rows(scene: Scene, body: Box) -> int:
    """Return the height of the table. A table that can't list all nodes leaves more to the pictures."""
    wanted = operator_table_height(scene)
    height = body.height + scene.verdict_rows - 1  # A long verdict doesn't hide a node.
    if wanted <= min(height - _BELOW_TABLE_ROWS, height // 2):
        return wanted
    return min(wanted, height * 2 // 5)


def _main_panel(scene: Scene) -> _MainPanel:
    if engine_info(scene.view) is None:
        if reports_loss(scene):
            return _MainPanel(paint_diagnosis_panel, rows_min=10)
        return _MainPanel(paint_operator_messages, rows_min=7)
    rows_min = 9 if needs_operator(scene) else 6
    return _MainPanel(_paint_diagnosis_and_traffic, rows_min, rows=_DIAGRAM_ROWS)


def _paint_diagnosis_and_traffic(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the diagnosis of an external system, and its traffic in the rows that it doesn't need."""
    view = scene.view
    paint_traffic = paint_links_panel if view.observed.links else paint_traffic_panel
    spare = box.height - diagnosis_panel_height(scene, box.width)
    has_traffic = bool(view.observed.links) or reports_metric(view, "messages")
    diagnosis, traffic = box.split_bottom(
        spare if has_traffic and spare >= _TRAFFIC_ROWS_MIN else 0
    )
    paint_diagnosis_panel(frame, scene, diagnosis)
    if traffic.height:
        paint_traffic(frame, scene, traffic)


def _ring_painter(scene: Scene, *, has_key: bool) -> PanelPainter | None:
    if engine_info(scene.view) is not None:
        return paint_cluster_panel if is_diagram_worth_showing(scene) else None
    if architecture_of(scene.view) != "masterless":
        return None
    if not ring_state(scene).has_band:
        return paint_band_panel
    return partial(paint_owners_panel, has_key_row=has_key)


def _ring_width(scene: Scene, area: Box) -> int:
    """A cell is twice as high as wide, so a round ring needs two columns per row."""
    if engine_info(scene.view) is not None:
        return max(_DIAGRAM_WIDTH_MIN, area.width * 2 // 5)
    return max(_RING_MIN.width, min(2 * area.height + 2, area.width // 4))


def _step_lines(scene: Scene, width: int) -> list[str]:
    """Return the operator's first step. An external system's steps are in its diagnosis."""
    steps = [] if reports_loss(scene) or engine_info(scene.view) else current_steps(scene)
    return first_step_lines(scene, steps, width - 4) if steps else next_step_lines(scene, width - 4)


def _stack_lower_panels(scene: Scene, box: Box) -> list[PlacedPanel]:
    """Place History and Recovery, and between them all steps if they leave History a few rows."""
    strip_rows = 1 if recent_incident(scene) is None else 2
    rest, recovery = box.split_bottom(strip_rows + 3)
    steps = [] if reports_loss(scene) or engine_info(scene.view) else current_steps(scene)
    history, advice = rest.split_bottom(advice_panel_height(steps, box.width))
    if steps and history.height >= _HISTORY_BESIDE_ADVICE_ROWS:
        paint_stages = partial(paint_recovery_panel, step=[])
        return [(paint_history_panel, history), (paint_advice_panel, advice), (paint_stages, recovery)]  # fmt: skip
    lines = _step_lines(scene, box.width)
    rows = min(strip_rows + 2 + max(1, len(lines)), box.height - _HISTORY_ROWS_MIN)
    history, recovery = box.split_bottom(max(rows, len(lines) + 2))
    return [(paint_history_panel, history), (partial(paint_recovery_panel, step=lines), recovery)]


def _stack_in_one_frame(scene: Scene, main: _MainPanel, box: Box) -> list[PlacedPanel]:
    """Place the panels of a low window, each of whose top borders also closes the panel above."""
    lines = _step_lines(scene, box.width)
    is_roomy = box.height >= main.rows_min + _LOWER_ROWS
    has_incident = bool(unresolved_incidents(scene.view, scene.now))
    has_stages = is_roomy or has_incident
    rest, recovery = box.split_bottom(2 + has_stages + max(1, len(lines)))
    spare = rest.height - main.rows_min
    history_rows = max(_HISTORY_ROWS_MIN - 1, spare // 2)
    if history_rows > spare:
        must_yield = has_incident or needs_operator(scene) or spare < 0
        history_rows = 0 if must_yield else _LATEST_ROW_HEIGHT
    top, history = rest.split_bottom(history_rows)
    panels: list[PlacedPanel] = [(partial(_paint_open, main.paint), top)]
    if history.height:
        panels.append((partial(_paint_joined, partial(_paint_open, paint_history_panel)), history))
    paint_recovery = partial(paint_recovery_panel, step=lines)
    return [*panels, (partial(_paint_joined, paint_recovery), recovery)]


def _paint_open(paint: PanelPainter, frame: Frame, scene: Scene, box: Box) -> None:
    """Draw a panel whose bottom border the next panel covers."""
    paint(frame, scene, box._replace(height=box.height + 1))


def _paint_joined(paint: PanelPainter, frame: Frame, scene: Scene, box: Box) -> None:
    paint(frame, scene, box)
    for x, joint in ((box.x, "├"), (box.right - 1, "┤")):
        frame.set_cell(x, box.y, joint, frame.inks[box.y][x])
