"""Draws one story of the user's application as a sequence diagram, in a panel or on a slide."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import zip_longest
from typing import Final

from cluster.observe.state.process_ends import short_node_name
from cluster.observe.traces.process_story import StoryStep, fit_story, latest_fault_time
from cluster.observe.traces.sequence import SequenceDiagram, SequenceRow
from cluster.observe.traces.traffic_ranking import (
    decoding_notice,
    rates_by_subject,
    ticks_per_second,
)
from cluster.observe.view.screen_names import ScreenName
from cluster.util.grammar import counted
from cluster.util.quantities import short_number
from cluster.util.text_width import text_width
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, first_fitting, fit, paint_panel
from tui.draw.table import paint_paragraphs
from tui.explain.followed_process import Story, displayed_story
from tui.explain.time_of_day import format_clock
from tui.panels.messages.sequence_diagram import DiagramStyle, choose_lifelines, paint_diagram
from tui.scene import Scene

_LOCAL_NOTICES: Final = (
    "messages within one node aren't visible",
    "local messages aren't visible",
    "between nodes only",
)
_TIMES_MIN_WIDTH: Final = 60
_RATES_MIN_HEIGHT: Final = 11
_OFFSET_MAX_US: Final = 999_000_000
"""The distance from a fault beyond which the margin shows clock times instead of offsets."""
_TIME_WIDTH: Final = 8


def paint_application_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the Overview's Messages panel: the followed story, and the rates of the rest."""
    story = displayed_story(scene)
    content = paint_story_border(frame, scene, box, story, tab="messages")
    if content.height >= _RATES_MIN_HEIGHT:
        content, rates = content.split_bottom(1)
        _paint_rates(frame, scene, rates)
    paint_story(frame, scene, content, story.steps)


def paint_story_border(
    frame: Frame, scene: Scene, box: Box, story: Story, tab: ScreenName | None
) -> Box:
    """Draw a panel whose border says which messages are missing, and return its content area."""
    legend: list[StyledText] = []
    room = box.width - 5
    if notice := decoding_notice(scene.view.application):
        text = first_fitting(notice, room - len(_LOCAL_NOTICES[-1]) - 2) or notice[-1]
        legend.append([(text, "warn")])
        room -= len(text) + 2
    if local := first_fitting(_LOCAL_NOTICES, room):
        legend.append([(local, "muted")])
    room = box.width - len("╭ 4 Messages  ──╮")
    subtitle = first_fitting(story.titles, room) or fit(story.titles[-1], room)
    offer = "←→ other stories" if tab is None else "4: other stories"
    has_offer = scene.takes_keys and text_width(subtitle) + len(offer) + 2 <= room
    return paint_panel(
        frame,
        box,
        "Messages",
        tab=tab,
        subtitle=subtitle,
        status=[offer] if has_offer and scene.view.observed.processes else [],
        status_role="accent",
        legend=legend,
    )


def paint_story(frame: Frame, scene: Scene, box: Box, steps: Sequence[StoryStep]) -> None:
    """Draw the most important steps that fit in `box`, without a border."""
    rows = fit_story(steps, box.height - 1)
    if not rows:
        text = "No such message between nodes has been decoded recently."
        if any(each.message.is_background for each in scene.view.application.messages.values()):
            text += " Heartbeats and the audit's reads are only counted."
        paint_paragraphs(frame, box, [(text, "muted")])
        return
    diagram = SequenceDiagram(rows, roles={}, senders=frozenset())
    times = _time_labels(scene, rows) if box.width >= _TIMES_MIN_WIDTH else ()
    lanes = choose_lifelines(scene, diagram, box.width - (_TIME_WIDTH + 1 if times else 0))
    lanes = [lane._replace(label=short_node_name(lane.name)) for lane in lanes]
    style = DiagramStyle(ascii=scene.glyphs == "ascii", times=times, long_labels=True)
    if omitted := paint_diagram(frame, box, diagram, lanes, style):
        text = f"{counted(omitted, 'step')} on other nodes"
        frame.text(box.x, box.bottom - 1, fit(text, box.width), "muted")


def _time_labels(scene: Scene, rows: Sequence[SequenceRow]) -> tuple[str, ...]:
    """Return each row's offset from the latest fault, or its clock time. Repeats are blank."""
    fault_at = latest_fault_time(scene.view)
    labels: list[str] = []
    previous = ""
    for row, following in zip_longest(rows, rows[1:]):
        label = format_clock(scene, row.fact.at, 0)
        if fault_at and abs(row.fact.at - fault_at) < _OFFSET_MAX_US:
            label = f"{(row.fact.at - fault_at) / 1e6:+z.1f} s"
        if following is not None and following.fact.at < row.fact.at:
            label = previous  # A prompt reply is drawn with its call, and has its latency.
        labels.append(("" if label == previous else label).rjust(_TIME_WIDTH) + " ")
        previous = label
    return tuple(labels)


def _paint_rates(frame: Frame, scene: Scene, line: Box) -> None:
    entries: list[tuple[str, str, float]] = [
        (subject, "gossip" if is_library else "accent", rate)
        for subject, is_library, rate in rates_by_subject(scene.view.application)
    ]
    entries.append(("ticks", "muted", ticks_per_second(scene.view.application)))
    x = frame.text(line.x, line.y, fit("per second", line.width), "muted")
    for label, role, rate in entries:
        spans = [(f"  {label} ", role), (short_number(rate), "")]
        if x + sum(text_width(text) for text, _ in spans) <= line.right:
            x = frame.write_spans(x, line.y, spans)
