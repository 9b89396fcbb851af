"""States in large letters whether a write was kept, lost or refused."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.observe.details.key_writes import VersionId, unquoted_text, version_id_of
from cluster.observe.details.short_values import shortened
from cluster.observe.health.findings import cluster_state
from cluster.util.grammar import counted, joined
from cluster.values.replicas import SiblingJson
from tui.draw.big_font import render_large_text
from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting
from tui.draw.tiles import paint_centred, paint_tile
from tui.explain.followed import followed_copies
from tui.scene import Scene, supports_half_blocks

OUTCOME_ROWS: Final = 4
"""Rows for the outcome in large letters, and for its reason."""
_ROLES: Final = {
    "KEPT": "good",
    "LOST": "bad",
    "REFUSED": "warn",
    "UNKNOWN": "warn",
    "SIBLINGS": "warn",
}


class AnsweredWrite(NamedTuple):
    """A write of the followed key, as its client saw it."""

    value: str
    outcome: str
    """The outcome in the node's response. Empty if the client has no response."""
    confirmation: str
    """The quoted words with which the client reports a successful write."""
    version_id: VersionId | None = None
    """The version that the write stored, which distinguishes it from a write of the same value."""


class _Outcome(NamedTuple):
    word: str
    title: str
    reasons: Sequence[str]
    """Variants of the reason, longest first."""


_OTHER_LOSSES: Final = _Outcome(
    "LOST", "SOME LOST", ("other “saved” writes are gone", "other writes")
)


def paint_outcomes(frame: Frame, scene: Scene, writes: Sequence[AnsweredWrite], box: Box) -> None:
    """Draw the outcomes side by side. A surviving write mustn't suggest that all writes survived."""
    outcomes = [_outcome_of(scene, write) for write in writes]
    words = {outcome.word for outcome in outcomes}
    if words == {"KEPT"} and len(writes) > 1 and len({write.value for write in writes}) == 1:
        outcomes = [_equal_siblings(scene, writes)]
    has_data_loss = cluster_state(scene.view, scene.now) == "DATA LOSS"
    if has_data_loss and "KEPT" in words and "LOST" not in words:
        outcomes.append(_OTHER_LOSSES)
    pitch = (box.width + 1) // max(1, len(outcomes))
    for index, outcome in enumerate(outcomes):
        _paint(frame, scene, outcome, box._replace(x=box.x + index * pitch, width=pitch - 1))


def paint_outcome(frame: Frame, scene: Scene, write: AnsweredWrite, box: Box) -> None:
    _paint(frame, scene, _outcome_of(scene, write), box)


def _paint(frame: Frame, scene: Scene, outcome: _Outcome, box: Box) -> None:
    word, title, reasons = outcome
    role = _ROLES[word]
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


def _equal_siblings(scene: Scene, writes: Sequence[AnsweredWrite]) -> _Outcome:
    """Describe concurrent writes of one value. If each was meant to add 1, an update is lost."""
    value = shortened(writes[0].value, followed_copies(scene).values)
    reason = f"each wrote {value} without seeing the other"
    reasons = f"{len(writes)} writes were {writes[0].confirmation}, but {reason}", reason
    return _Outcome("SIBLINGS", f"{len(writes)} SIBLINGS", reasons)


def _is_version_of(write: AnsweredWrite, version: SiblingJson) -> bool:
    is_same = write.version_id in (None, version_id_of(version))
    return is_same and unquoted_text(version) == write.value


def _outcome_of(scene: Scene, write: AnsweredWrite) -> _Outcome:
    """Compare a write's response with the stored values."""
    copies = followed_copies(scene)
    value, holders = shortened(write.value, copies.values), []
    for copy in copies.nodes.values():
        if write.outcome == "ok" and any(_is_version_of(write, each) for each in copy.discarded):
            reason = f"last-write-wins discarded {value}"
            reasons = f"{write.confirmation}, but {reason}", reason, "discarded"
            return _Outcome("LOST", f"{write.value} LOST", reasons)
        if any(_is_version_of(write, each) for each in copy.versions):
            holders.append(copy.node)
    if not holders and any(copy.state == "unknown" for copy in copies.nodes.values()):
        return _Outcome("UNKNOWN", f"{write.value} UNKNOWN", ["a node hasn't reported its value"])
    stored = [f"no node has your {value}"]
    if not write.outcome and any(copy.last_known for copy in copies.nodes.values()):
        stored = [f"no running node has your {value}"]  # The last poll can precede the last commit.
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
    reasons = [*(f"{response} {each}" for each in stored), stored[-1]]
    return _Outcome(word, f"{write.value} {word}", reasons)
