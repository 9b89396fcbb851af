"""The labels that identify what is shown: the source, its architecture, and an active filter."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from tui.draw.frame import Button, Frame
from tui.draw.panel import fit
from tui.scene import Scene
from tui.status.masters import architecture_of

GAP: Final = 2


class SourceLabel(NamedTuple):
    text: str
    role: str
    is_filter: bool = False


def source_labels(scene: Scene, width: int) -> list[SourceLabel]:
    """Return the labels for a screen of this width. A long address or filter is shortened."""
    first, *others = scene.source.split(",")
    more = f" +{len(others)}" if others else ""
    room = max(8, width // 3 - len(more))
    if len(first) > room:
        first = first.rpartition("://")[2]
    labels = [SourceLabel(f"{fit(first, room)}{more}", "title")]
    if (architecture := architecture_of(scene.view)) != "masterless":
        labels.append(SourceLabel(architecture, "crown"))
    if scene.view.sample is not None:
        watched = f"{scene.view.sample.nodes:,} nodes, {len(scene.view.sample.watched)} watched"
        labels.append(SourceLabel(watched, "muted"))
    if scene.filter:
        wanted = fit(scene.filter, max(8, width // 6))
        labels.append(SourceLabel(f" /{wanted} ", "frozen", is_filter=True))
    return labels


def labels_width(labels: Sequence[SourceLabel]) -> int:
    """Return the columns that the labels take, including a gap after each."""
    return sum(len(label.text) + GAP for label in labels)


def paint_labels(frame: Frame, x: int, y: int, labels: Sequence[SourceLabel], bg: str = "") -> int:
    """Draw the labels, and return the column after the last gap."""
    for text, role, is_filter in labels:
        if is_filter:
            frame.hit(x, y, len(text), 1, Button("filter"))
        x = frame.text(x, y, text, role, bg="frozen.bg" if is_filter else bg) + GAP
    return x
