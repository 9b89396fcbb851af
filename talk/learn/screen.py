"""The layout of a lesson: the picture of what the step discusses, and the card.

╭ Nodes ───────────────╮     ╭ Ring ──╮╭ Panel ─────╮     The step's `Focus` chooses the parts. A
│  n1   n2   n3   n4   │     ╰────────╯╰────────────╯     step without a view has only its card.
╰──────────────────────╯     ╭ Card ────────────────╮     The site draws the nodes and the card
╭ Card ────────────────╮     ╰──────────────────────╯     itself, and takes only the panel.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.experiments.overlay.traces import BroadcastTrace
from talk.deck.model import Diagram
from talk.learn.card import PageCount, full_card_height, paint_card
from talk.learn.hashing_panels import (
    WIDE_PANELS,
    hashing_panel_size,
    paint_hashing_panel,
    paint_key_hash_panel,
)
from talk.learn.key_panel import paint_key_panel, paint_lifelines_panel
from talk.learn.state import LessonState
from talk.pictures.lesson_focus import (
    Focus,
    awaits_prediction,
    focus_of,
    focus_scene,
    lesson_verdict,
)
from talk.pictures.overlay import BROADCAST_PLAYBACK_US, PAUSE_US
from talk.pictures.slide import DiagramData, render_diagram
from tui.action_names import Action
from tui.actions.model import OFFER_TARGET, Offer
from tui.chrome.footer import format_key_label
from tui.chrome.layout import body_box
from tui.chrome.painter import paint_tab_row, paint_timeline_and_footer
from tui.chrome.tabs import BAR
from tui.chrome.verdict_bar import ROW as VERDICT_ROW
from tui.chrome.verdict_bar import paint_health_summary
from tui.draw.frame import Button, CellStyle, Frame, intern_style
from tui.draw.panel import Box, fit, paint_panel
from tui.draw.wrapping import fit_sentence, wrap
from tui.explain.ring_state import highlighted_location
from tui.hosting import InLesson
from tui.panels.cards.columns import width_for_all_nodes
from tui.panels.events.panel import paint_events_panel
from tui.panels.members.matrix_tiles import paint_matrix_panel
from tui.panels.ring.band_panel import paint_band_panel
from tui.panels.ring.key_lookup import paint_lookup_panel
from tui.panels.stages.recovery_panel import paint_recovery_panel
from tui.panels.step_mode.screen import paint_banner, paint_compact_layout
from tui.panels.step_mode.sequence import paint_sequence
from tui.scene import Scene
from tui.sheets.sheet import centered_box

PREDICT_FIRST: Final = "The status is hidden while you predict."
OVERLAY_LOOP_US: Final = BROADCAST_PLAYBACK_US + 2 * PAUSE_US
_WIDTH_MAX: Final = 132
_STEPS_WIDTH: Final = 76
_STEPS_ROWS: Final = 11
_SEQUENCE_WIDTH_MIN: Final = 34
_BAND_MIN: Final = Box(0, 0, 24, 9)
_PANEL_MIN: Final = Box(0, 0, 46, 9)
_CARD_ROWS: Final = 10
_PICTURE_ROWS: Final = 19
"""Rows that the picture gets if the card can spare them. They fit the scores of 16 partitions."""
_SHEET_WIDTH: Final = 100
_VERDICT_MARGIN: Final = 20
"""Columns beside the verdict, for the widest state chip."""
_STEP_TEXT_ROWS: Final = 4
_STRIP_ROWS: Final = 5
STRIPS: Final = ("address", "stages")
"""The panels that need only a few rows."""
_PANEL_ROWS: Final = 24
"""Maximum height of a panel beside the site's picture."""
FooterKey = tuple[str, str, Action | Offer | None]
"""A key, its label, and the action that a click performs."""


class StepDiagram(NamedTuple):
    """A step's diagram, with the additional data that it needs beyond the dashboard's scene."""

    view: Diagram
    playing: DiagramData


def looped_animation_data(traces: tuple[BroadcastTrace, ...], position_us: int) -> DiagramData:
    """Return the playback state of the overlay animation at `position_us`.

    The animation loops, because the user might start watching it at any time.
    """
    return DiagramData(traces=traces, playback_us=position_us % OVERLAY_LOOP_US)


def displayed_diagram(state: LessonState) -> Diagram | None:
    has_started = state.showing_result or state.phase == "running"
    return state.step.diagram_after_action if has_started else state.step.view


def lesson_mode(state: LessonState) -> InLesson:
    return InLesson(state.has_open_question, state.step.requested_write)


def conceal_predictions(scene: Scene, state: LessonState) -> Scene:
    """Return the scene without the messages that would answer the lesson's question."""
    diagram = displayed_diagram(state)
    if scene.stepping is None or diagram is None or "hide" not in diagram.options:
        return scene
    return replace(scene, stepping=scene.stepping.conceal(diagram.options["hide"]))


def paint_verdict(frame: Frame, scene: Scene) -> None:
    """Draw the status row, unless the status would answer the lesson's question."""
    if awaits_prediction(scene):
        frame.text(0, VERDICT_ROW, f" {PREDICT_FIRST}".ljust(frame.width), "muted", bg=BAR)
    else:
        line = lesson_verdict(scene, frame.width - _VERDICT_MARGIN)
        paint_health_summary(frame, scene, "overview", line, "")


def paint_lesson(
    scene: Scene,
    size: tuple[int, int],
    state: LessonState,
    picture: StepDiagram | None,
    page: int = 0,
    status_text: str = "",
) -> tuple[Frame, PageCount]:
    """Render the lesson screen without its footer.

    Return the frame and the number of pages in the lesson card.
    """
    frame, body = Frame(*size), body_box(*size)
    quiet = replace(scene, mode=replace(lesson_mode(state), is_picture=True))
    if scene.surface == "web page":
        if picture is not None:
            _paint_panel_alone(frame, quiet, body, picture)
        return frame, 1
    if scene.typing is not None:  # The completions take the row above the command line.
        body = body._replace(height=min(body.height, frame.height - 2 - body.y))
    body = centered_box(body, min(body.width, _WIDTH_MAX), body.height)
    if picture is None:
        width = min(body.width, _SHEET_WIDTH)
        card = centered_box(body, width, full_card_height(state, width))
    else:
        rows = max(_CARD_ROWS, body.height - max(_PICTURE_ROWS, body.height * 3 // 5))
        top, card = body.split_bottom(min(rows, body.height - 3))
        paint_step_diagram(frame, quiet, top, picture)
    paint_tab_row(frame, scene, "overview")
    # The lesson's footer has the notice.
    paint_timeline_and_footer(frame, replace(scene, notice=""), "overview")
    if scene.stepping is not None:
        paint_banner(frame, scene.stepping)
    else:
        paint_verdict(frame, scene)
    typed = scene.typing.text if scene.typing is not None else ""
    return frame, paint_card(frame, card, state, page, status_text, typed, scene.selected)


def paint_step_diagram(frame: Frame, scene: Scene, box: Box, picture: StepDiagram) -> None:
    """Draw the nodes or the ring, and the step's panel. If only one of them fits, the panel wins."""
    focus = focus_of(picture.view, scene)
    scene = focus_scene(scene, focus)
    if focus.panel in ("overlay", "steps", *WIDE_PANELS):
        _paint_step_panel(frame, scene, box, picture, focus)
        return
    if focus.panel == "stages" and box.height >= _PANEL_MIN.height + _STRIP_ROWS:
        box, stages = box.split_bottom(_STRIP_ROWS)
        _paint_step_panel(frame, scene, stages, picture, focus)
    has_panel = focus.panel not in ("", "stages", "sequence")  # The columns have the sequence.
    nodes_width = width_for_all_nodes(scene) + 2
    if focus.ring:
        band, box = _split_off_band(box, _PANEL_MIN.width if has_panel else nodes_width)
        if band is not None:
            marked = replace(scene, compared_key=picture.view.options.get("beside", ""))
            paint_band_panel(frame, marked, band, labels_segments=focus.names_replicas)
    elif has_panel and box.width >= nodes_width + _PANEL_MIN.width:
        nodes, box = box.split_left(max(nodes_width, box.width // 2))
        paint_key_panel(frame, scene, nodes, focus)
    if has_panel:
        _paint_step_panel(frame, scene, box, picture, focus)
    else:
        paint_key_panel(frame, scene, box, focus)


def _split_off_band(box: Box, width_beside: int) -> tuple[Box | None, Box]:
    """Return the place of the ring, or None if it doesn't fit, and the rest of `box`."""
    # A cell is twice as high as wide, so a round ring needs two columns per row.
    width = min(2 * box.height + 8, box.width - width_beside)
    if width >= _BAND_MIN.width and box.height >= _BAND_MIN.height:
        return box.split_left(width)
    if box.height >= _BAND_MIN.height + _PANEL_MIN.height:
        return box.split_bottom(_PANEL_MIN.height)
    return None, box


def _paint_panel_alone(frame: Frame, scene: Scene, box: Box, picture: StepDiagram) -> None:
    """Draw the panel that the site shows beside its own picture of the nodes."""
    focus = focus_of(picture.view, scene)
    if focus.panel != "overlay":
        rows = _STRIP_ROWS if focus.panel in STRIPS else _PANEL_ROWS
        box = centered_box(box, box.width, min(box.height, rows))
    _paint_step_panel(frame, focus_scene(scene, focus), box, picture, focus)


def _paint_step_panel(
    frame: Frame, scene: Scene, box: Box, picture: StepDiagram, focus: Focus
) -> None:
    options = picture.view.options
    match focus.panel:
        case "overlay":
            inner = paint_panel(frame, box, "1,000 simulated peers")
            peers = render_diagram(picture.view, scene, picture.playing, inner.width, inner.height)
            frame.paste(peers, inner.x, inner.y)
        case name if name in WIDE_PANELS:
            width, height = hashing_panel_size(scene, name, options, box.width)
            box = centered_box(box, min(box.width, width), min(box.height, height))
            paint_hashing_panel(frame, scene, box, name, options)
        case "steps":
            _paint_waiting_messages(frame, scene, box, options)
        case "address":
            box = centered_box(box, min(box.width, _PANEL_MIN.width), min(box.height, _STRIP_ROWS))
            paint_key_hash_panel(frame, scene, box, options)
        case "lookup":
            paint_lookup_panel(frame, scene, box, highlighted_location(scene))
        case "matrix":
            paint_matrix_panel(frame, scene, box)
        case "sequence":
            paint_lifelines_panel(frame, scene, box, focus)
        case "events":
            paint_events_panel(frame, scene, box)
        case "stages":
            paint_recovery_panel(frame, scene, box)
        case _:
            pass  # The step has no further panel.


def _paint_waiting_messages(
    frame: Frame, scene: Scene, box: Box, options: Mapping[str, str]
) -> None:
    assert scene.stepping is not None
    # The forecast of a read would give away the answer to the card's question.
    steps = replace(scene.stepping, state=replace(scene.stepping.state, forecast=""))
    if options.get("timers") == "hidden":
        steps = replace(steps, state=replace(steps.state, timers=()))
    if scene.surface == "web page":
        # A phone has no room for the picture of the nodes, so one line gives their values.
        values = (f"{r.node}: {' and '.join(r.values) or 'no value'}" for r in steps.state.replicas)
        lines = wrap(steps.state.sentence, box.width - 2, max_lines=_STEP_TEXT_ROWS - 1)
        sequence, text = box.split_bottom(_STEP_TEXT_ROWS)
        paint_sequence(frame, scene, steps, sequence)
        frame.text(text.x + 1, text.y, fit("   ".join(values), text.width - 2), "accent")
        frame.write_lines(text.x + 1, text.y + 1, lines)
        return
    if options.get("sequence") == "hidden":
        box = centered_box(box, min(box.width, _STEPS_WIDTH), min(box.height, _STEPS_ROWS))
    elif box.width >= _SEQUENCE_WIDTH_MIN + _STEPS_WIDTH:
        sequence, box = box.split_left(box.width - _STEPS_WIDTH)
        paint_sequence(frame, scene, steps, sequence)
    paint_compact_layout(frame, replace(scene, stepping=steps), box)


def dim_frame(frame: Frame) -> Frame:
    """Dim a frame in place and remove its click targets, so that a panel can be drawn over it."""
    frame.inks = [[intern_style(CellStyle("rule"))] * frame.width for _ in range(frame.height)]
    frame.hits = []
    return frame


def paint_lesson_footer(frame: Frame, scene: Scene, keys: Sequence[FooterKey]) -> None:
    """Replace the footer with the current notice.

    If there is no notice, show as many keyboard shortcuts as fit.
    """
    y = frame.height - 1
    frame.remove_click_targets(y, 1)
    frame.text(0, y, " " * frame.width, bg=BAR)
    if scene.notice:
        frame.text(1, y, fit_sentence(scene.notice, frame.width - 2), "notice", bg=BAR)
        return
    x = 1
    for key, label, action in keys:
        cap = format_key_label(key, scene)
        if action in scene.unsupported or x + len(cap) + len(label) + 1 >= frame.width:
            continue
        if action is not None:
            target = OFFER_TARGET + action.id if isinstance(action, Offer) else Button(action)
            frame.add_hitbox(x, y, len(cap) + len(label) + 1, 1, target)
        x = frame.text(x, y, cap, "accent", bg=BAR, bold=True)
        x = frame.text(x, y, f" {label}", "muted", bg=BAR) + 2


def paint_back_to_lesson_shortcut(frame: Frame) -> None:
    """Show the shortcut for returning to the lesson in the footer of another tab.

    It replaces the last keyboard shortcuts in that footer.
    """
    label, y = " esc back to the lesson ", frame.height - 1
    x = frame.width - len(label)
    gap = max(0, "".join(frame.row_cells(y)).rfind("  ", 0, x + 1))
    frame.text(gap, y, " " * (x - gap), bg=BAR)
    frame.text(x, y, label, "badge", bg="accent", bold=True)
    frame.hits = [hit for hit in frame.hits if hit.y != y or hit.x < gap]
    frame.add_hitbox(x, y, len(label), 1, Button("overview"))
