"""States in large letters whether a write was kept, lost or refused."""

from __future__ import annotations

from typing import Final, NamedTuple

from tui.draw.big_font import render_large_text
from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting
from tui.explain.followed import followed_copies
from tui.scene import Scene
from tui.screens.large.tiles import paint_centred, paint_tile, supports_half_blocks
from tui.view.format import joined

OUTCOME_ROWS: Final = 4
"""Rows for the outcome in large letters, and for its reason."""
_ROLES: Final = {"KEPT": "good", "LOST": "bad", "REFUSED": "warn", "UNKNOWN": "warn"}


class AnsweredWrite(NamedTuple):
    """A write of the followed key, as its client saw it."""

    value: str
    outcome: str
    """The outcome in the node's response. Empty if the client has no response."""
    confirmation: str
    """The quoted words with which the client reports a successful write."""


def paint_outcome(frame: Frame, scene: Scene, write: AnsweredWrite, box: Box) -> None:
    word, reason = _outcome_of(scene, write)
    role, title = _ROLES[word], f"{write.value} {word}"
    area, band = box.split_bottom(1)
    # The large font has only capitals, so it would misrepresent any other value.
    is_large = title.isupper() and supports_half_blocks(scene)
    if is_large and (letters := render_large_text(title, area.width, area.height)):
        for y, row in enumerate(letters, area.bottom - len(letters)):
            paint_centred(frame, area, y, row, role)
        frame.add_alt_text(f"{word}: {reason}")
        text = first_fitting([reason, word], band.width)
    else:
        text = first_fitting([f"{word}: {reason}", word], band.width)
    paint_tile(frame, band, [text], role, half_blocks=False)


def _outcome_of(scene: Scene, write: AnsweredWrite) -> tuple[str, str]:
    """Compare a write's response with the stored values, and return one word and its reason."""
    value, copies = write.value, followed_copies(scene).nodes.values()
    holders = [copy.node for copy in copies if value in copy.values]
    if not holders and any(copy.state == "unknown" for copy in copies):
        return "UNKNOWN", "a node hasn't reported its value"
    stored = f"your {value} is on {joined(holders)}" if holders else f"no node has your {value}"
    if write.outcome == "not written":
        return "REFUSED", f"no {write.confirmation}, and {stored}"
    if write.outcome != "ok":
        return "UNKNOWN", f"no {write.confirmation}, and {stored}"
    if holders:
        return "KEPT", f"{write.confirmation}, and {stored}"
    return "LOST", f"{write.confirmation}, but {stored}"
