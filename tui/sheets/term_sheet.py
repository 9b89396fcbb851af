"""The sheet of `:explain WORD`: the definition of a term, and its current value in this cluster."""

from __future__ import annotations

from typing import Final

from cluster.observe.state.observed import format_count, ring_name, ring_to_display
from cluster.observe.state.system import engine_info
from cluster.observe.view.screen_names import SCREEN_TITLES, TAB_DIGITS
from tui.chrome.layout import body_box
from tui.draw.frame import Frame, StyledText
from tui.glossary import describe_current_value
from tui.help.terms import TERM_NAMES, Term, look_up, unknown_term_message
from tui.keymap import PROGRAM
from tui.scene import Scene
from tui.sheets.sheet import centered_box, labelled_lines, paint_popup, wrap_styled

_WIDTH_MAX: Final = 88
_LABEL_WIDTH: Final = 15


def paint_glossary_popup(frame: Frame, scene: Scene) -> None:
    """Draw a popup that defines `scene.selection.term`. If the word is unknown, list the known terms."""
    area = body_box(frame.width, frame.height)
    width = min(area.width, _WIDTH_MAX) - 4
    term = look_up(scene.selection.term)
    if term is None:
        known = wrap_styled(f"Terms: {', '.join(TERM_NAMES)}.", width, "muted")
        lines = [*wrap_styled(unknown_term_message(scene.selection.term), width), [], *known]
    else:
        lines = _definition_lines(scene, term, width)
    if len(lines) + 2 > area.height:
        lines = [line for line in lines if line]
    paint_popup(
        frame,
        centered_box(area, width + 4, len(lines) + 2),
        term.name if term is not None else "Glossary",
        lines,
        status=("Glossary",) if term is not None else (),
        legend=[[("esc", "accent"), (" close", "muted")]],
    )


def _definition_lines(scene: Scene, term: Term, width: int) -> list[StyledText]:
    details = {
        "In masterless": term.application,
        "Now": describe_current_value(term.name, scene),
        "See also": ", ".join(term.related),
        "Screen": f"{TAB_DIGITS[term.screen]} {SCREEN_TITLES[term.screen]}" if term.screen else "",
        "Manual": f"{PROGRAM} help {term.page}" if term.page else "",
    }
    if (engine := engine_info(scene.view)) is not None:  # The other details describe masterless.
        details = {
            f"In {engine.engine}": _describe_ring_replication(scene, term),
            "Now": details["Now"],
        }
    lines: list[StyledText] = [*wrap_styled(term.definition, width), []]
    for label, text in details.items():
        if text:
            lines += labelled_lines(label, text, _LABEL_WIDTH, width, "muted")
    return lines


def _describe_ring_replication(scene: Scene, term: Term) -> str:
    """Describe the replication of the shown named ring, if the term concerns replication."""
    ring = ring_to_display(scene.view, scene.now, scene.selection.ring)
    if ring is None or term.name not in ("quorum", "replica", "replication factor", "ring"):
        return ""
    layout, terms = ring.layout, ring.layout.terms
    name = f"{terms.ring} {ring_name(scene.view, ring, scene.selection.ring)}"
    text = f"Each {terms.range} of {name} has {format_count(layout.replicas, terms.replica)}"
    return f"{text}, and {terms.quorum} needs {layout.quorum}." if layout.quorum else f"{text}."
