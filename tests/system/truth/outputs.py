"""Renders every output of one view: the tabs, `status`, its JSON and the Markdown report."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from functools import cached_property
from itertools import dropwhile
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.recording.history import read_history
from cluster.observe.recording.timeline import FactTimeline
from cluster.observe.view.model import ClusterView
from cluster.observe.view.screen_names import TAB_DIGITS
from cluster.sim.stepping.steps import StepState
from cluster.values.members import NodeId
from masterless.cli.text.incident_report import incident_report
from masterless.cli.text.json_text import to_json
from masterless.cli.text.status import status_text, summary_lines
from masterless.cli.text.status_report import build_status
from tui.draw.frame import Frame
from tui.scene import Scene
from tui.step_mode import StepModeView
from tui.tabs.registry import paint_screen

SIZES: Final = ((120, 36), (80, 24))
_STATE_ROW: Final = re.compile("│ ?state  ")
_EVENT_TIME: Final = re.compile(r"(?:[+-][\d.]+ s|\d\d:\d\d[\d:.]*) \W*$")
_BANNER: Final = re.compile(r" \S ([A-Z ]+?)  (.*)")


class Banner(NamedTuple):
    badge: str
    text: str
    room: int
    """Number of columns that the text may take."""


def banner_of(frame: Frame) -> Banner:
    match = _BANNER.match(frame.lines()[1])
    assert match is not None, frame.lines()[1]
    text, room = match[2].rstrip(), frame.width - match.start(2) - 1
    for line, inks in zip(frame.lines()[2:], frame.inks[2:], strict=True):
        if inks[0] != frame.inks[1][-1]:
            break
        text += f" {line.strip()}"  # The bar has a further row.
        room = len(text)
    return Banner(match[1], text, room)


def node_regions(frame: Frame) -> Iterator[tuple[NodeId, int, int, str]]:
    """Yield the node, the position and the text of each line that selects a node when clicked. The
    Overview's row of states belongs to the cards above it. A line that follows a time is an event.
    """
    state_rows = [y for y, line in enumerate(frame.lines()) if _STATE_ROW.search(line)]
    for hit in frame.hits:
        if not isinstance(hit.target, str):
            continue
        left, rows = max(0, hit.x), range(max(0, hit.y), min(hit.y + hit.height, frame.height))
        for y in (*rows, *(y for y in state_rows if y == rows.stop)):
            cells = frame.chars[y]
            if not _EVENT_TIME.search("".join(cells[:left])):
                yield NodeId(hit.target), left, y, "".join(cells[left : hit.x + hit.width])


class _OneMoment(FactTimeline):
    """A recording that consists of one view."""

    def __init__(self, view: ClusterView, now: int) -> None:
        super().__init__()
        self._only_view, self.begin_us, self.end_us = view, now, now

    def view_at(self, time_us: int) -> ClusterView:
        return self._only_view

    def first_drawable_seq(self) -> int:
        return 0

    def fact_and_time_us(self, seq: int) -> tuple[Any, int]:
        return None, self.end_us


class Outputs:
    def __init__(self, view: ClusterView, now: int) -> None:
        self.view, self.now = view, now
        self.scene = Scene(view, now)
        self._status = build_status(view, now)

    @cached_property
    def json(self) -> dict[str, Any]:
        return json.loads(to_json(self._status))

    @cached_property
    def summary(self) -> list[str]:
        """The lines with which `status` begins."""
        return summary_lines(self.view, self.now)

    @cached_property
    def labels(self) -> dict[NodeId, str]:
        """The state of each node in the table of `status`."""
        lines = status_text(self._status, summary=self.summary)
        _, *table = dropwhile(lambda line: not line.startswith("node  "), lines)
        rows = (re.split(r" {2,}", line) for line in table[: len(self.view.nodes)])
        return {NodeId(name): label for name, label, *_ in rows}

    @cached_property
    def tabs(self) -> dict[str, Frame]:
        return {
            f"{tab} at {width} columns": paint_screen(tab, self.scene, width, height)
            for tab in TAB_DIGITS
            for width, height in SIZES
        }

    @cached_property
    def banners(self) -> dict[str, Banner]:
        return {tab: banner_of(frame) for tab, frame in self.tabs.items()}

    @cached_property
    def step_mode(self) -> Frame:
        scene = replace(self.scene, stepping=StepModeView(StepState(0, "")))
        return paint_screen("messages", scene, *SIZES[0])

    @cached_property
    def report(self) -> list[str]:
        """The Markdown report of a recording of this moment, without its escapes."""
        lines = incident_report(read_history(_OneMoment(self.view, self.now)), ())
        return [line.replace("\\", "") for line in lines]

    @cached_property
    def title(self) -> str:
        """The title of the report's last open incident, or an empty string."""
        sections = "\n".join(self.report).split("\n## ")[1:]
        titles = [each.partition("\n")[0] for each in sections if "**End:** still open" in each]
        return titles[-1] if titles else ""

    def node_page(self, name: NodeId) -> Frame:
        return paint_screen("node", replace(self.scene, selected=name), *SIZES[0])
