"""The Compare tab: five architectures under the same fault schedule.

The Availability panel has one strip per architecture on a common time axis. A strip's height is the
share of operations that succeeded. The Results panel gives each run one conclusion, and its
measurements if there is room. Simulated
clusters produce the results, so the live cluster is not affected.
"""

from __future__ import annotations

from typing import Final

from cluster.config import ArchitectureName
from cluster.experiments.compare.results import (
    ARCHITECTURES,
    SCHEDULES,
)
from cluster.observe.state.system import engine_info
from cluster.util.glyphs import SETS
from tui.chrome.layout import body_box
from tui.chrome.painter import paint_chrome
from tui.draw.frame import Button, Frame, NextColumn
from tui.draw.panel import (
    Box,
    first_fitting,
    fit,
    paint_badge,
    paint_panel,
)
from tui.draw.wrapping import wrap
from tui.glossary import find_glossary_terms
from tui.glossary.entry import definition_text
from tui.panels.comparison import (
    ARCHITECTURE_COUNT,
    HEAD,
    NAME,
    TABLE_WIDTH,
    _describe_run_settings,
    paint_availability,
    paint_results,
)
from tui.panels.spotlight import spotlight
from tui.scene import Scene
from tui.tabs.compare.designs import paint_designs

ABOUT: Final = {
    "kill-one": "a node other than the master is killed",
    "kill-master": "the first master is killed",
    "pause-master": "the first master is paused",
    "split-2-3": "the network splits into 2 and 3 nodes",
    "grow-5-to-6": "a sixth node joins",
    "churn": "nodes fail, pause, join and leave",
}
_SIDEBAR_MIN_WIDTH: Final = 160
_SIDEBAR_WIDTH: Final = 48


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame = Frame(width, height)
    paint_chrome(frame, scene, "compare")
    body = body_box(width, height)
    if body.height < 6 or width < 20:
        return frame
    if (engine := engine_info(scene.view)) is not None and body.height >= 12:
        note, body = body.split_top(1)
        texts = [
            f"This tab compares simulated clusters. It neither uses nor affects your {engine.engine} cluster.",
            f"This tab runs simulations. It doesn't affect {engine.engine}.",
        ]
        frame.text(note.x + 1, note.y, first_fitting(texts, note.width - 2), "notice")
    if scene.step_picture.designs:
        paint_designs(frame, scene, body)
        spotlight(frame, scene, "designs", body)
        return frame
    comparison = scene.compare.found.get(scene.compare.chosen)
    if comparison is not None and len(comparison.rows) == ARCHITECTURE_COUNT:
        frame.pictures.add("compare")
    has_sidebar = width >= _SIDEBAR_MIN_WIDTH and body.height >= 40
    if has_sidebar:
        sidebar, body = body.split_left(_SIDEBAR_WIDTH)
        schedules, below = sidebar.split_top(3 * len(SCHEDULES) + 1)
        _paint_fault_schedule_list(frame, scene, schedules)
        paint_below = _paint_metric_definitions if comparison is None else _paint_architectures
        paint_below(frame, scene, below)
    elif body.height >= 13:
        schedules, body = body.split_top(4)
        _paint_fault_schedule_selector(frame, scene, schedules)
    if comparison is None:
        if not has_sidebar and body.height >= 25:
            body, measures = body.split_bottom(len(HEAD) + 2)
            _paint_metric_definitions(frame, scene, measures)
        _paint_architectures(frame, scene, body, show_hint=True)
        return frame
    row_height = 1 if body.height < 23 else 2 if body.height < 36 else 3
    result_rows = 2 + (row_height > 1) + ARCHITECTURE_COUNT * row_height if body.height >= 16 else 0
    strips, results = body.split_bottom(result_rows)
    if not result_rows and width >= 2 * TABLE_WIDTH:
        strips, results = body.split_left(width // 2)
    paint_availability(frame, scene, strips, comparison, ARCHITECTURES)
    paint_results(frame, scene, results, comparison, row_height)
    return frame


# --- schedules and descriptions --------------------------------------------------------------------


def _paint_fault_schedule_name(frame: Frame, scene: Scene, x: int, y: int, name: str) -> NextColumn:
    """Draw the name of a fault schedule. A check mark is added once all architectures have results
    for that schedule.
    """
    glyphs, state = SETS[scene.glyphs], scene.compare
    selected = name == state.chosen
    done = any(
        each == name and len(c.rows) == ARCHITECTURE_COUNT for each, c in state.found.items()
    )
    frame.add_hitbox(x, y, len(name) + 2, 1, name)
    x = frame.text(x, y, glyphs.here if selected else " ", "selection", bold=True)
    if selected:
        x = frame.text(x, y, name, "badge", bg="selection", bold=True)
    else:
        x = frame.text(x, y, name)
    return frame.text(x, y, glyphs.yes if done else " ", "good")


def _paint_fault_schedule_selector(frame: Frame, scene: Scene, box: Box) -> None:
    chosen = scene.compare.chosen
    comparison = scene.compare.found.get(chosen)
    status = _describe_run_settings(comparison) if comparison else ()
    inner = paint_panel(frame, box, "Fault schedule", status=status)
    spare = inner.width + 2 - sum(len(name) + 2 for name in SCHEDULES)
    x = inner.x - 1
    for name in SCHEDULES if spare >= 0 else (chosen,):
        x = _paint_fault_schedule_name(frame, scene, x, inner.y, name)
        x += max(0, min(2, spare // len(SCHEDULES)))
    variants = (comparison.about if comparison else ABOUT[chosen], ABOUT[chosen])
    frame.text(inner.x, inner.y + 1, first_fitting(variants, inner.width), "muted")


def _paint_fault_schedule_list(frame: Frame, scene: Scene, box: Box) -> None:
    inner = paint_panel(frame, box, "Fault schedule")
    for index, name in enumerate(SCHEDULES):
        y = inner.y + 3 * index
        _paint_fault_schedule_name(frame, scene, inner.x - 1, y, name)
        frame.text(inner.x, y + 1, ABOUT[name], "muted")
        frame.add_hitbox(inner.x, y, inner.width, 2, name)


def _wrapped_definition(term: str, scene: Scene, width: int, max_rows: int) -> list[str]:
    """Return a term's glossary definition as wrapped lines. If the definition needs more than
    `max_rows` rows, only its first sentence is returned.
    """
    entries = [word.explanation for word in find_glossary_terms(term, "compare")]
    lines = wrap("".join(definition_text(entry, scene) for entry in entries), max(1, width))
    if len(lines) > max_rows:
        return wrap(
            entries[0].definition, max(2, width), max_lines=max(1, max_rows), placeholder="…"
        )
    return lines


def _paint_metric_definitions(frame: Frame, scene: Scene, box: Box) -> None:
    inner = paint_panel(frame, box, "Measurements")
    step = inner.height // len(HEAD)
    for index, term in enumerate(HEAD):
        y = inner.y + index * step
        frame.text(inner.x, y, term, "title", bold=True)
        for row, line in enumerate(_wrapped_definition(term, scene, inner.width - 13, step)):
            frame.text(inner.x + 13, y + row, line, "muted")


def _paint_architectures(frame: Frame, scene: Scene, box: Box, *, show_hint: bool = False) -> None:
    """Describe each architecture. `show_hint` adds a line that says how to start the comparison."""
    inner = paint_panel(frame, box, "Architectures")
    if show_hint:
        line, inner = inner.split_top(2 if inner.height >= 2 * ARCHITECTURE_COUNT + 2 else 1)
        _paint_start_prompt(frame, scene, line)
    step = max(1, inner.height // ARCHITECTURE_COUNT)
    tall = step >= 7
    for index, name in enumerate(ARCHITECTURES[: inner.height]):
        y = inner.y + index * step
        frame.text(inner.x, y, name, "title", bold=True)
        x = inner.x + NAME
        if inner.width >= 70:
            x = _paint_node_roles(frame, scene, x, y, name, tall=tall)
        frame.write_lines(x, y, _wrapped_definition(name, scene, inner.right - x, step))


def _paint_node_roles(
    frame: Frame, scene: Scene, x: int, y: int, name: ArchitectureName, *, tall: bool
) -> NextColumn:
    """Draw an architecture's nodes with the master marked, and return the column after them."""
    glyphs, nodes = SETS[scene.glyphs], 5
    step = 11 if tall else 4
    for index in range(1 if name == "single" else nodes):
        is_master = index == 0 and name != "masterless"
        shape = glyphs.crown if is_master else glyphs.alive
        rows = ("", shape, "master" if is_master else "node", "") if tall else (shape,)
        for row, text in enumerate(rows):
            frame.text(x + index * step, y + row, text.center(step - 1), "title", bg="node.bg")
    return x + nodes * step + 1


def _paint_start_prompt(frame: Frame, scene: Scene, box: Box) -> None:
    state = scene.compare
    if state.error:
        frame.text(box.x, box.y, fit(state.error, box.width), "bad")
    elif state.playing is not None:
        frame.text(box.x, box.y, fit(f"Running {state.playing}…", box.width), "warn")
    elif scene.surface == "browser viewer":
        variants = (
            "Only the terminal's dashboard can run a comparison.",
            "Runs only in a terminal.",
        )
        frame.text(box.x, box.y, first_fitting(variants, box.width), "muted")
    elif scene.is_interactive:
        x = paint_badge(frame, box.x, box.y, "enter" if scene.takes_keys else "Run", "accent") + 1
        frame.add_hitbox(box.x, box.y, box.width, 1, Button("run"))
        action = f"simulates {state.chosen} on each architecture."
        variants = (f"{action} The live cluster is not affected.", action, "runs the comparison.")
        frame.text(x, box.y, first_fitting(variants, box.right - x))


# --- availability ----------------------------------------------------------------------------------


# --- results ---------------------------------------------------------------------------------------
