"""States in large letters whether a write was kept, lost or refused."""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.observe.details.short_values import shortened
from cluster.observe.view.format import counted, joined
from tui.draw.big_font import render_large_text
from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting
from tui.explain.followed import followed_copies
from tui.scene import Scene
from tui.screens.large.tiles import paint_centred, paint_tile, supports_half_blocks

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
    word, reasons = _outcome_of(scene, write)
    role, title = _ROLES[word], f"{write.value} {word}"
    area, band = box.split_bottom(1)
    # The large font has only capitals, so it would misrepresent any other value.
    titles = [title, word] if title.isupper() else [word]
    rendered = (render_large_text(each, area.width, area.height) for each in titles)
    if supports_half_blocks(scene) and (letters := next(filter(None, rendered), None)):
        for y, row in enumerate(letters, area.bottom - len(letters)):
            paint_centred(frame, area, y, row, role)
        frame.add_alt_text(f"{word}: {reasons[0]}")
        text = first_fitting([*reasons, word], band.width)
    else:
        text = first_fitting([*(f"{word}: {each}" for each in reasons), word], band.width)
    paint_tile(frame, band, [text], role, half_blocks=False)


def _outcome_of(scene: Scene, write: AnsweredWrite) -> tuple[str, list[str]]:
    """Compare a write's response with the stored values. Return one word, and the variants of its
    reason, longest first.
    """
    copies = followed_copies(scene)
    holders = [copy.node for copy in copies.nodes.values() if write.value in copy.values]
    if not holders and any(copy.state == "unknown" for copy in copies.nodes.values()):
        return "UNKNOWN", ["a node hasn't reported its value"]
    value = shortened(write.value, copies.values)
    stored = [f"no node has your {value}"]
    if holders:
        places = joined(holders), counted(len(holders), "node")
        stored = [f"your {value} is on {each}" for each in places]
    if write.outcome != "ok":
        word = "REFUSED" if write.outcome == "not written" else "UNKNOWN"
        response = f"no {write.confirmation}, and"
    elif holders:
        word, response = "KEPT", f"{write.confirmation}, and"
    else:
        word, response = "LOST", f"{write.confirmation}, but"
    return word, [*(f"{response} {each}" for each in stored), stored[-1]]
