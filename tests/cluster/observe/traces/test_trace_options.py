"""Tests of the options of the Messages tab: topic filter, gossip overlay, vertical time axis and
zoom.
"""

from __future__ import annotations

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.observe.traces.causal_trace import (
    TraceFilter,
    build_trace,
    concurrent_gossip,
    trace_roots,
)
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.view.model import Simulated
from cluster.values.members import NodeId
from tests.tui.picture import assert_known_roles, footer_text
from tests.tui.traced import death, looked, missed, put, text, view
from tui.action_names import Action
from tui.dashboard.selection import Selection, apply_shortcut
from tui.draw.axis import TimeAxisWithBreaks
from tui.keymap import SCREENS
from tui.scene import Scene
from tui.tabs.messages.screen import paint
from tui.tabs.messages.true_scale import is_message_drawable, lay_out_trace, step_time_us
from tui.trace_selection import (
    EMPTY_SELECTION,
    ZOOM_LEAST,
    ZOOMS,
    TraceSelection,
    displayed_trace,
    select_adjacent_trace,
    toggle_trace_filter,
    undo_selection,
    visible_step_range,
    zoom_in_on_step,
)


def test_key_filter_skips_stories_of_other_keys() -> None:
    scene = put(0)
    trace_selection = toggle_trace_filter(scene.view, scene.now, scene.trace_selection)
    assert trace_selection.only == TraceFilter("operation", "room:7/a1")
    keys: set[str] = set()
    for _ in range(12):
        trace_selection = select_adjacent_trace(scene.view, scene.now, trace_selection, -1)
        assert trace_selection.trace is not None
        keys.add(trace_selection.trace.key)
    assert keys == {"room:7/a1"}
    assert toggle_trace_filter(scene.view, scene.now, trace_selection).only is None, (
        "the same key shows all again"
    )


def test_node_filter_shows_only_its_suspicions() -> None:
    scene = death()
    trace_selection = toggle_trace_filter(scene.view, scene.now, EMPTY_SELECTION)
    assert trace_selection.only == TraceFilter("accusation", NodeId("n5"))
    index = TraceIndex(scene.view.trace)
    about = [
        build_trace(index, fact, scene.now)
        for fact in trace_roots(index, scene.now, 40, trace_selection.only)
    ]
    assert about
    assert {story.about for story in about} == {"n5"}
    assert {story.subject for story in about} == {"accusation"}


def test_filter_without_matches_explains_how_to_clear_it() -> None:
    scene = looked(death(), only=TraceFilter("operation", "nobody/wrote/this"))
    assert displayed_trace(scene.view, scene.now, scene.trace_selection) is None
    screen_text = text(paint(scene, 80, 24))
    assert "no story about nobody/wrote/this" in screen_text
    assert "Press f to show all stories" in screen_text


def test_only_drawn_gossip_is_counted() -> None:
    scene = looked(death(), gossip=True, true_scale=True)
    trace = displayed_trace(scene.view, scene.now, scene.trace_selection)
    assert trace is not None
    near = concurrent_gossip(TraceIndex(scene.view.trace), trace, scene.now)
    assert near, "the nodes gossiped meanwhile"
    picture = lay_out_trace(scene, trace, (0, 2), (120, 20))
    assert isinstance(picture.axis, TimeAxisWithBreaks)
    outside = [w for w in near if not picture.axis.covers(w.sent.hlc)]
    assert outside, "some of it in what the axis leaves out"
    assert not any(is_message_drawable(picture, each) for each in outside)


def test_vertical_layout_has_one_ordered_row_per_time() -> None:
    scene = looked(missed(), turned=True, true_scale=True)
    trace = scene.trace_selection.trace
    assert trace is not None
    picture = lay_out_trace(scene, trace, (0, 2), (120, 28))
    rows = [picture.axis.column(step_time_us(step)) for step in picture.steps]
    assert rows == sorted(rows)
    assert len(set(rows)) == len({step_time_us(step) for step in picture.steps})
    assert re.search(r"\+\d+\.\d \w", text(paint(scene, 120, 36)))


def test_short_vertical_layout_includes_the_selected_step() -> None:
    scene = looked(death(), turned=True)
    trace = displayed_trace(scene.view, scene.now, scene.trace_selection)
    assert trace is not None
    for step in trace.steps:
        near = looked(scene, trace=trace, step=step.id)
        picture = lay_out_trace(near, trace, (0, 2), (80, 5))
        assert step in picture.steps
        assert picture.bottom <= 6


def test_zoom_keeps_the_selected_step_and_cycles_back() -> None:
    scene = missed()
    trace_selection, trace = scene.trace_selection, scene.trace_selection.trace
    assert trace is not None
    seen: list[int] = []
    for _ in range(ZOOMS):
        trace_selection = zoom_in_on_step(scene.view, scene.now, trace_selection)
        first, after = visible_step_range(trace, trace_selection)
        assert (
            first
            <= [step.id for step in trace.steps].index(scene.trace_selection.step or trace.root)
            < after
        )
        seen.append(after - first)
        if not trace_selection.zoom:
            break
    assert trace_selection.zoom == 0
    assert seen[0] < len(trace.steps) == seen[-1]
    assert seen[0] >= ZOOM_LEAST


def test_escape_clears_the_story_then_the_filter_then_leaves_the_screen() -> None:
    scene = missed()
    selection = Selection(screen="messages", look=scene.trace_selection)
    selection = apply_shortcut(selection, "only", scene.view, scene.now)
    selection = apply_shortcut(selection, "back", scene.view, scene.now)
    assert selection.look.trace is None
    assert selection.look.only is not None
    selection = apply_shortcut(selection, "back", scene.view, scene.now)
    assert selection.look == EMPTY_SELECTION
    assert selection.screen == "messages"
    assert undo_selection(selection.look) is None
    assert apply_shortcut(selection, "back", scene.view, scene.now).screen == "overview"


KEYS: list[Action] = ["only", "gossip", "turn", "zoom", "next_node", "right", "older", "back"]


@pytest.mark.slow
@given(st.lists(st.sampled_from(KEYS), max_size=12), st.integers(40, 140), st.integers(12, 40))
def test_story_paints_after_any_keys_at_any_size(
    pressed: list[Action], width: int, height: int
) -> None:
    seen, now = view()
    selection = Selection(screen="messages", look=TraceSelection())
    for action in pressed:
        selection = replace(apply_shortcut(selection, action, seen, now), screen="messages")
    scene = Scene(seen, now, faults="all", trace_selection=selection.look)
    assert_known_roles(paint(scene, width, height))


@pytest.mark.slow
def test_footer_keeps_help_and_quit_in_a_simulation() -> None:
    world = Simulated(7, 1.0, 1.0)
    for screen in SCREENS:
        for width in (80, 100, 116, 120):
            for frozen in (False, True):
                scene = replace(death(), simulated=world, frozen=frozen)
                screen_text = footer_text(scene, screen, width)
                assert len(screen_text) <= width
                assert re.search(r"\? \w+  q \w+$", screen_text), (screen, width, screen_text)
