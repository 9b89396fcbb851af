"""Checks where the columns draw their labels, by watching each text that is written to a frame."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from typing import Any, NamedTuple
from unittest.mock import patch

from cluster.observe.traces.message_wording import ordinal
from cluster.observe.traces.sequence import CLIENT
from cluster.util.memo import IdentityCache
from cluster.util.text_width import text_width, to_cells
from tui.draw.frame import Frame
from tui.explain.chapter_story import Section
from tui.explain.write_steps import DiagramRow
from tui.panels.cards.columns import ColumnLayout
from tui.panels.messages.lifelines import paint_steps
from tui.panels.stages import stage_picture as stage_panel
from tui.tabs.overview import columns_panel

WALL = "┃"
COUNT = re.compile(r"(?:(?P<text>.+) on )?(?P<nodes>\d+)(?: nodes?| of \d+|/\d+)")
STAGE_TIME = re.compile(r"[+≥][\d.]+ (s|min)\b")


class Label(NamedTuple):
    """A written text. `cells` includes the padding of a badge."""

    text: str
    cells: range
    y: int


class Drawing:
    """Paints a panel, and records its steps, their labels, and everything that was covered."""

    def __init__(self, paint: Callable[[], object]) -> None:
        self.covered: list[str] = []
        self.labels: list[Label] = []
        self.steps: Sequence[DiagramRow] = ()
        self.layout: ColumnLayout | None = None
        self.frame = Frame(0, 0)
        self.top = 0
        """The row of the first step."""
        self._is_in_steps = False
        with ExitStack() as stack:
            stack.enter_context(patch.object(Frame, "text", self._watched_text(Frame.text)))
            stack.enter_context(patch.object(Frame, "vertical_line", self._watched_line(Frame.vertical_line)))  # fmt: skip
            stack.enter_context(patch.object(columns_panel, "_MESSAGES", IdentityCache(1)))
            for module in (columns_panel, stage_panel):
                stack.enter_context(patch.object(module, "paint_steps", self._paint_steps))
            paint()

    def _paint_steps(self, frame: Frame, scene, layout, box, steps, highlighted) -> None:
        self.frame, self.layout, self.steps, self._is_in_steps = frame, layout, steps, True
        self.top = box.y
        paint_steps(frame, scene, layout, box, steps, highlighted)
        self._is_in_steps = False

    def _watched_text(self, write: Callable[..., int]) -> Callable[..., int]:
        def text(frame: Frame, x: int, y: int, text: str, *args: Any, **style: Any) -> int:
            self._note_covered(frame, x, y, to_cells(text), text)
            if self._is_in_steps and re.search(r"[\w✓*…]", text):
                self.labels.append(Label(text.strip(), range(x, x + text_width(text)), y))
            return write(frame, x, y, text, *args, **style)

        return text

    def _watched_line(self, draw: Callable[..., None]) -> Callable[..., None]:
        def vertical_line(frame: Frame, x: int, y: int, height: int, char: str, ink: int) -> None:
            for row in range(y, y + height):
                self._note_covered(frame, x, row, [char], char)
            draw(frame, x, y, height, char, ink)

        return vertical_line

    def _note_covered(self, frame: Frame, x: int, y: int, cells: Sequence[str], text: str) -> None:
        row = frame.chars[y] if 0 <= y < frame.height else []
        for old, new in zip(row[max(0, x) :], cells, strict=False):
            if old != new and (old.isalnum() or old in (WALL, "✓", "▶", "◀", "✕")):
                self.covered.append(f"{text!r} covers {old!r} in {''.join(row)!r}")
                return

    def lifeline(self, node: str) -> int | None:
        assert self.layout is not None
        return next((column.centre for column in self.layout.columns if node in column.nodes), None)

    def line(self, label: Label) -> str:
        return "".join(self.frame.chars[label.y])


def misplaced_labels(drawing: Drawing) -> Iterator[str]:
    """Describe each label that belongs to no arrow, node, note or margin at its position."""
    for label in drawing.labels:
        if not _belongs_to(drawing, label, drawing.steps[label.y - drawing.top]):
            yield f"{label.text!r} is misplaced in {drawing.line(label)!r}"


def unlabelled_arrows(drawing: Drawing) -> Iterator[str]:
    for y, step in enumerate(drawing.steps, drawing.top):
        labels = [label for label in drawing.labels if label.y == y]
        if step.links and step.labels and not any(_is_one_of(each, step.labels) for each in labels):
            yield f"none of {step.labels} is in {''.join(drawing.frame.chars[y])!r}"


def untimed_stages(drawing: Drawing, sections: Sequence[Section]) -> Iterator[str]:
    """Describe a picture whose margin doesn't have exactly one time for each of its stages."""
    expected = [section.time for section in sections if section.title]
    drawn = [time[0] for label in drawing.labels if (time := STAGE_TIME.match(label.text))]
    if drawing.steps and drawn != expected:
        yield f"the margin has {drawn} instead of {expected}"


def _belongs_to(drawing: Drawing, label: Label, step: DiagramRow) -> bool:
    assert drawing.layout is not None
    if _is_one_of(label, step.note):
        return True
    if _is_one_of(label, step.margin):
        return label.cells.stop <= drawing.layout.columns[0].centre
    if step.links and _is_one_of(label, step.labels) and _is_on_arrow(drawing, label, step):
        return True
    for remark in filter(None, (step.remark, *step.marks)):
        x = drawing.lifeline(remark.node)
        count = COUNT.fullmatch(label.text) if remark in step.marks else None
        is_count = count and count["text"] in (None, *remark.labels)
        if remark.meaning is not None and remark.meaning.kind == "hints kept":
            total = sum(each.meaning.count for each in step.marks if drawing.lifeline(each.node) == x)  # fmt: skip
            is_count = label.text.split()[0].replace(",", "") == str(total)
        touches = x is not None and label.cells.start - 1 <= x <= label.cells.stop
        if touches and (is_count or _is_one_of(label, remark.labels)):
            return True
    return False


def _is_one_of(label: Label, variants: Sequence[str]) -> bool:
    if label.text in variants:
        return True
    return label.text.endswith("…") and any(each.startswith(label.text[:-1]) for each in variants)


def _is_on_arrow(drawing: Drawing, label: Label, step: DiagramRow) -> bool:
    """Return whether a label lies between the ends of an arrow, or on the lifeline where it starts."""
    assert drawing.layout is not None
    ends = [drawing.lifeline(name) for link in step.links for name in link[:2] if name != CLIENT]
    lifelines = [x for x in ends if x is not None]
    row = drawing.frame.chars[label.y]
    neighbours = row[label.cells.start - 1] + row[label.cells.stop]
    if not lifelines or set(neighbours).isdisjoint("─╌▶◀✕●?┼"):
        return False
    covered = [column.centre for column in drawing.layout.columns if column.centre in label.cells]
    if covered == [drawing.lifeline(step.links[0].source)]:
        return True
    if any(CLIENT in link[:2] for link in step.links):
        return label.cells.stop <= max(lifelines)
    return min(lifelines) < label.cells.start and label.cells.stop <= max(lifelines)


def uncounted_copies(drawing: Drawing, steps: Sequence[DiagramRow]) -> Iterator[str]:
    """Describe a write among `steps` whose quorum counted more copies than the drawing shows."""
    meanings = [step.remark.meaning for step in steps if step.remark and step.remark.meaning]
    counts = [each.count for each in meanings if each.kind in ("quorum", "sloppy quorum")]
    numbered = any("1st" in text for step in steps for text in _texts_of(step))
    if not numbered or not drawing.steps:
        return
    places = "|".join(ordinal(number) for number in range(1, 10))
    texts = [label.text for label in drawing.labels if not COUNT.fullmatch(label.text)]
    shown = sum(
        bool(re.match(rf"({places}):? \w|(ack|reply|read) \d|own \w|stored$|read$", text))
        for text in texts
    )
    for label in drawing.labels:
        if count := COUNT.fullmatch(label.text):
            shown += int(count["nodes"])
    if shown < sum(counts):
        yield f"{shown} of {sum(counts)} counted copies are drawn"


def _texts_of(step: DiagramRow) -> tuple[str, ...]:
    return (*step.labels, *(step.remark.labels if step.remark else ()))
