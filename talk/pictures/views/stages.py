"""The stages of a recovery as large tiles, which the speaker advances one by one.

Several stages take only milliseconds. A slide therefore names the stage that the speaker is
explaining, and the later stages are omitted even if the cluster has already passed them.
"""

from __future__ import annotations

from typing import Final

from cluster.analysis.incidents.model import IncidentStage
from cluster.config import MS
from talk.deck.vocabulary import RECOVERY_STAGES
from talk.pictures.tiles import paint_centred, paint_tile, supports_half_blocks
from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting
from tui.scene import Scene
from tui.screens.overview.stage_panel import paint_stage_picture
from tui.screens.panels.stages import (
    displayed_incident,
    format_stage_duration,
    stage_state,
    stage_symbol,
    stage_titles,
)
from tui.status.details.incident_stages import incident_stages
from tui.status.text.incident_summary import stage_count_text_and_verb

STAGE_TILE_ROWS: Final = 4
"""Height of a tile and its figure, in rows."""
STAGE_WIDTH_MAX: Final = 76
STAGE_ROWS_MAX: Final = 16
PADDING_MAX: Final = 9
"""Maximum columns around a tile's title, including the gap to the next tile."""


def paint_stage_tiles(
    scene: Scene, width: int, height: int, *, current: str, shows_figures: bool = True
) -> Frame:
    """Draw the stages of the latest incident up to `current`, a key of `RECOVERY_STAGES`. Without
    `shows_figures`, a stage has only the symbol of its state, and no duration or count.
    """
    frame = Frame(width, height)
    order = list(RECOVERY_STAGES.values())
    position = order.index(RECOVERY_STAGES[current])
    stages = [
        s for s in incident_stages(scene.view, scene.now, displayed_incident(scene)) if _has_tile(s)
    ]
    stages = [stage for stage in stages if order.index(stage.name) <= position]
    titles = stage_titles(scene, stages)
    text_columns = sum(map(len, titles))
    padding = min(PADDING_MAX, (width + 1 - text_columns) // max(1, len(stages)))
    x = (width + 1 - text_columns - padding * len(stages)) // 2
    for stage, title in zip(stages, titles, strict=True):
        tile = Box(x, (height - STAGE_TILE_ROWS) // 2, max(1, len(title) + padding - 1), 3)
        is_current = order.index(stage.name) == position
        fill = "bar.bg"
        if stage_state(stage) != "later":
            fill = _fill(stage, is_current=is_current)
            figures = _figures(scene, stage)
            figure = first_fitting(figures if shows_figures else figures[-1:], tile.width)
            role = "title" if is_current else "muted"
            paint_centred(frame, tile, tile.bottom, figure, role, bold=is_current)
        paint_tile(frame, tile, [title], fill, half_blocks=supports_half_blocks(scene))
        x = tile.right + 1
    return frame


def paint_stage(scene: Scene, name: str, width: int, height: int) -> Frame | None:
    """Draw the dashboard's picture of a stage of the latest incident, or return None if that stage
    hasn't begun. `name` is a key of `RECOVERY_STAGES`, or empty for the latest stage.
    """
    if (incident := displayed_incident(scene)) is None:
        return None
    begun = [
        stage.name for stage in incident_stages(scene.view, scene.now, incident) if stage.began
    ]
    if name:
        begun = [stage for stage in begun if stage == RECOVERY_STAGES[name]]
    if not begun:
        return None
    frame = Frame(width, height)
    margins = max(0, width - STAGE_WIDTH_MAX) // 2, max(0, height - STAGE_ROWS_MAX) // 2
    box = Box(0, 0, width, height).inset(*margins)
    paint_stage_picture(frame, scene, box, incident, begun[-1], for_slide=True)
    return frame


def _has_tile(stage: IncidentStage) -> bool:
    if stage.name == "rebuilt":  # Most nodes return before they are removed from the ring.
        return stage_state(stage) not in ("later", "skipped")
    return stage.name in RECOVERY_STAGES.values()


def _fill(stage: IncidentStage, *, is_current: bool) -> str:
    if stage_state(stage) == "failed":
        return "bad"
    if not is_current:
        return "done.bg"
    if stage.name == "one view" and stage_state(stage) == "finished":
        return "good"
    return "warn"


def _figures(scene: Scene, stage: IncidentStage) -> tuple[str, ...]:
    if stage_state(stage) == "skipped":
        return ("skipped",)
    amount, _ = stage_count_text_and_verb(stage)
    symbol = stage_symbol(scene, stage)
    if not amount and stage.ended and stage.ended - stage.began < MS:
        return (symbol,)
    figure = amount or format_stage_duration(scene, stage)
    return f"{symbol} {figure}", figure, symbol
