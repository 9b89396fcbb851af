"""Compares frames with golden files, so that a change to a screen is visible in review.

Regenerate the files with `UPDATE_GOLDEN=1 pytest tests/tui`, and then review the diff.
"""

from __future__ import annotations

import os
from difflib import unified_diff
from pathlib import Path

from cluster.observe.view.screen_names import ScreenName
from tui.actions.footer import footer_actions
from tui.chrome.footer import _GAP, _place_actions
from tui.chrome.layout import body_box
from tui.draw.frame import Frame, HitTarget, style_by_id
from tui.draw.themes import PALETTES, SYNTAX, _colours_by_role, _syntax_colour
from tui.scene import Scene

GOLDEN = Path(__file__).parent / "golden"


def assert_golden(name: str, frame: Frame) -> None:
    """Assert that the frame's text matches the golden file, and that the theme defines every colour
    role that the frame uses.
    """
    path = GOLDEN / f"{name}.txt"
    text = "\n".join(frame.lines()) + "\n"
    if os.environ.get("UPDATE_GOLDEN"):
        path.write_text(text, encoding="utf-8")
    assert path.exists(), f"{path.name} is missing: UPDATE_GOLDEN=1 writes it"
    kept = path.read_text(encoding="utf-8")
    difference = "\n".join(unified_diff(kept.splitlines(), text.splitlines(), "kept", "now", n=0))
    assert not difference, (
        f"{path.name} differs; if that is meant, run the test with UPDATE_GOLDEN=1:\n{difference}"
    )
    assert_known_roles(frame)


def assert_golden_body(name: str, frame: Frame) -> None:
    """Compare a frame with its golden file, except for the header and footer rows, which have
    their own golden files.
    """
    box = body_box(frame.width, frame.height)
    top, bottom = box.y, box.bottom
    cropped = Frame(frame.width, bottom - top)
    cropped.chars, cropped.inks = frame.chars[top:bottom], frame.inks[top:bottom]
    assert_golden(name, cropped)


def assert_golden_chrome(name: str, *frames: Frame) -> None:
    """Compare only the header and footer rows of the frames with a golden file. The frames must
    have the same width.
    """
    rows = Frame(frames[0].width, 0)
    for frame in frames:
        box = body_box(frame.width, frame.height)
        rows.chars += [*frame.chars[: box.y], *frame.chars[box.bottom :]]
        rows.inks += [*frame.inks[: box.y], *frame.inks[box.bottom :]]
    assert_golden(name, rows)


def assert_known_roles(frame: Frame) -> None:
    """Assert that the theme defines every colour role in the frame."""
    used = {style_by_id(index) for row in frame.inks for index in row}
    assert all(
        is_known_colour_role(ink.fg) and (not ink.bg or is_known_colour_role(ink.bg))
        for ink in used
    )


def is_known_colour_role(role: str) -> bool:
    """Return whether the themes define a colour for a role name, such as "warn"."""
    if role.startswith(SYNTAX):
        return _syntax_colour(role, "truecolor", "dark") is not None
    return all(role in _colours_by_role("truecolor", palette) for palette in PALETTES)


def target_at(frame: Frame, x: int, y: int) -> HitTarget | None:
    """Return the target of a click on a cell, or None."""
    hit = frame.click_region_at(x, y)
    return hit.target if hit is not None else None


def footer_text(scene: Scene, screen: ScreenName, width: int) -> str:
    """Return the keyboard shortcuts that fit in a footer, after its left margin."""
    entries = _place_actions(footer_actions(scene, screen), width, scene.glyphs)
    texts = ["".join(text for text, _, _ in entry.parts) for entry in entries]
    return " " + (" " * _GAP).join(texts) if texts else ""
