"""The user's selection on the Messages tab, and the shortcuts and clicks that change it.

Selecting a story or a step pins the story, so that newer traffic doesn't replace it. The selection
contains the whole story, because the trace keeps only the last few seconds.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.facts.envelope import FactId
from cluster.observe.traces.causal_trace import (
    BROWSABLE_MAX,
    FRESH_US,
    SETTLED_US,
    CausalTrace,
    TraceFilter,
    build_trace,
    default_trace,
    filter_for_trace,
    trace_roots,
)
from cluster.observe.traces.interruptions import stopped_coordinators
from cluster.observe.traces.playback import (
    NO_TRACES,
    SavedTraces,
    is_suspicion_refuted,
    refresh_saved_traces,
)
from cluster.observe.traces.sequence import SequenceDiagram, sequence_diagram_of
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.traces.trace_list import (
    TraceListEntry,
    list_entry_id,
    listed_pictures,
    trace_for_entry,
    trace_list_entries,
)
from cluster.observe.view.model import ClusterView
from tui.action_names import Action

ONLY_MAX: Final = 40
"""Number of stories about one key or node that the user can page through."""
TRACE_TARGET: Final = "story/"
"""Prefix of the click target of an entry in the story list."""
ROW_TARGET: Final = "step/"
"""Prefix of the click target of a row in the sequence diagram."""


class TraceSelection(Struct, frozen=True):
    """The state of the Messages tab."""

    trace: CausalTrace | None = None
    """The pinned story. If it is None, the tab shows the most relevant recent story."""
    step: FactId | None = None
    """The selected step."""
    only: TraceFilter | None = None
    """The key or node to which the stories are restricted."""
    gossip: bool = False
    """Whether the true-scale diagram also shows unrelated gossip from the same period."""
    turned: bool = False
    """Whether time runs down in the true-scale diagram, with one row for each moment."""
    zoom: int = 0
    """Zoom level of the true-scale diagram. Level 0 shows the whole story."""
    true_scale: bool = False
    """Whether the true-scale diagram replaces the sequence diagram."""
    row: int = 0
    """The selected row of the sequence diagram, because one step can have two rows."""
    kept: SavedTraces = NO_TRACES
    pictured: CausalTrace | None = None
    """The story that the cluster diagram shows in place of the playing story."""
    picture: str = ""
    """The ID of the list entry whose picture of a stage is shown in place of a story."""


EMPTY_SELECTION = TraceSelection()
ZOOMS: Final = 3
"""Number of zoom levels."""
ZOOM: Final = 3
"""Factor by which each zoom level reduces the number of steps."""
ZOOM_LEAST: Final = 5
"""Minimum number of steps in a zoomed diagram."""


def update_saved_traces(
    selection: TraceSelection,
    view: ClusterView,
    now: int,
    followed_key: str,
    speed: float | None = None,
) -> TraceSelection:
    """Update the saved traces. The dashboard calls this before it draws a frame.

    `speed` is the speed of a simulation, and None keeps the previous value.
    """
    kept = refresh_saved_traces(selection.kept, view, now, followed_key, speed)
    return selection if kept is selection.kept else replace(selection, kept=kept)


def apply_trace_shortcut(
    selection: TraceSelection,
    action: Action,
    view: ClusterView,
    now: int,
    pictures: Sequence[TraceListEntry] = (),
) -> TraceSelection | None:
    """Apply a keyboard shortcut to the Messages tab, and return the new selection. Return None if
    the tab doesn't handle the shortcut. `pictures` are the list's entries for the latest incident.
    """
    listed = listed_pictures(pictures, selection.kept)
    is_pictured = any(entry.id == selection.picture for entry in listed)
    if action in ("right", "left") and not selection.true_scale:
        return _select_adjacent_entry(
            view, now, selection, pictures, 1 if action == "right" else -1
        )
    if is_pictured and action in ("next_node", "previous_node"):
        return _select_adjacent_picture(selection, listed, 1 if action == "next_node" else -1)
    if is_pictured and action == "back":
        return replace(selection, picture="")
    return _apply_trace_shortcut(replace(selection, picture=""), action, view, now)


def _select_adjacent_picture(
    selection: TraceSelection, pictures: Sequence[TraceListEntry], step: int
) -> TraceSelection:
    ids = [entry.id for entry in pictures]
    return replace(selection, picture=ids[(ids.index(selection.picture) + step) % len(ids)])


def _apply_trace_shortcut(
    selection: TraceSelection, action: Action, view: ClusterView, now: int
) -> TraceSelection | None:
    match action:
        case "next_node" | "previous_node":
            move = select_adjacent_step if selection.true_scale else _select_adjacent_row
            return move(view, now, selection, 1 if action == "next_node" else -1)
        case "right" | "left":
            return select_cause_or_effect(view, now, selection, 1 if action == "right" else -1)
        case "older" | "newer":
            return select_adjacent_trace(view, now, selection, 1 if action == "newer" else -1)
        case "only":
            return toggle_trace_filter(view, now, selection)
        case "zoom" if selection.true_scale:
            zoomed = zoom_in_on_step(view, now, selection)
            return replace(zoomed, true_scale=zoomed.zoom > 0)
        case "zoom":
            return replace(pin_displayed_trace(view, now, selection), true_scale=True)
        case "gossip":
            return replace(
                selection, gossip=not (selection.gossip and selection.true_scale), true_scale=True
            )
        case "turn":
            return replace(
                selection, turned=not (selection.turned and selection.true_scale), true_scale=True
            )
        case "back":
            return undo_selection(selection)
        case _:
            return None


def apply_trace_click(
    selection: TraceSelection,
    target: str,
    view: ClusterView,
    pictures: Sequence[TraceListEntry] = (),
) -> TraceSelection | None:
    """Apply a mouse click to the Messages tab, and return the new selection. Return None if the
    click was not on a trace or a step.
    """
    now = max(view.at, selection.kept.at)
    if target.startswith(ROW_TARGET):
        trace = displayed_trace(view, now, selection)
        row = int(target.removeprefix(ROW_TARGET))
        return selection if trace is None else _select_row(view, selection, trace, row)
    if not target.startswith(TRACE_TARGET):
        return None
    index, kept = TraceIndex(view.trace), _refreshed_saved_traces(view, now, selection)
    for entry in trace_list_entries(index, kept, now, selection.trace, pictures):
        if TRACE_TARGET + entry.id == target:
            return _open_entry(replace(selection, only=None), entry, index, kept, now) or selection
    return selection


def _open_entry(
    selection: TraceSelection, entry: TraceListEntry, index: TraceIndex, kept: SavedTraces, now: int
) -> TraceSelection | None:
    """Return the selection of a list entry, or None if the trace no longer has its story."""
    if entry.picture is not None:
        return replace(selection, trace=None, step=None, picture=entry.id)
    trace = trace_for_entry(index, kept, entry, now)
    return None if trace is None else replace(selection, trace=trace, step=None, picture="")


def selected_row_index(diagram: SequenceDiagram, selection: TraceSelection) -> int | None:
    """Return the index of the selected row, or None if the selected step has no row."""
    rows = [index for index, row in enumerate(diagram.rows) if row.fact.id == selection.step]
    return selection.row if selection.row in rows else next(iter(rows), None)


def _select_row(
    view: ClusterView, selection: TraceSelection, trace: CausalTrace, row: int
) -> TraceSelection:
    rows = sequence_diagram_of(trace, view).rows
    if not rows:
        return replace(selection, trace=trace)
    row %= len(rows)
    return replace(selection, trace=trace, step=rows[row].fact.id, row=row)


def _select_adjacent_row(
    view: ClusterView, now: int, selection: TraceSelection, step: int
) -> TraceSelection:
    trace = displayed_trace(view, now, selection)
    if trace is None:
        return selection
    row = selected_row_index(sequence_diagram_of(trace, view), selection)
    return _select_row(view, selection, trace, min(0, step) if row is None else row + step)


def _select_adjacent_entry(
    view: ClusterView,
    now: int,
    selection: TraceSelection,
    pictures: Sequence[TraceListEntry],
    step: int,
) -> TraceSelection:
    """Open the next or previous entry in the list of traces. If a filter is active, move through
    the matching traces instead.
    """
    if selection.only is not None:
        return select_adjacent_trace(view, now, selection, step)
    index, kept = TraceIndex(view.trace), _refreshed_saved_traces(view, now, selection)
    current = displayed_trace(view, now, selection)
    entries = trace_list_entries(index, kept, now, current, pictures)
    ids = [entry.id for entry in entries]
    current_id = list_entry_id(current, kept) if current is not None else ""
    if selection.picture in ids:
        current_id = selection.picture
    position = ids.index(current_id) if current_id in ids else -1 if step > 0 else 0
    for distance in range(1, len(entries) + 1):
        entry = entries[(position + step * distance) % len(entries)]
        if (opened := _open_entry(selection, entry, index, kept, now)) is not None:
            return opened
    return selection


def undo_selection(selection: TraceSelection) -> TraceSelection | None:
    """Go back one level in the Messages tab, and return the new selection.

    Successive calls close the time-scaled diagram, unpin the trace, and clear the filter. Return
    None if there is nothing to undo.
    """
    if selection.true_scale:
        return replace(selection, true_scale=False, zoom=0)
    if selection.trace is not None or selection.step is not None:
        return replace(selection, trace=None, step=None, row=0)
    return replace(selection, only=None, zoom=0) if selection.only or selection.zoom else None


def toggle_trace_filter(view: ClusterView, now: int, selection: TraceSelection) -> TraceSelection:
    """Switch the trace filter on or off. The filter shows only traces about the same key or node as
    the displayed trace.
    """
    if selection.only is not None:
        return replace(selection, only=None)
    trace = displayed_trace(view, now, selection)
    if trace is None or trace.subject == "exchange":
        return selection
    return replace(selection, only=filter_for_trace(trace))


def zoom_in_on_step(view: ClusterView, now: int, selection: TraceSelection) -> TraceSelection:
    """Pin the displayed trace and zoom in on the selected step. After the last zoom level, zoom
    out.
    """
    trace = displayed_trace(view, now, selection)
    if trace is None:
        return selection
    zoom = (selection.zoom + 1) % ZOOMS
    if len(trace.steps) // ZOOM**zoom < ZOOM_LEAST and zoom > 1:
        zoom = 0
    step = selection.step or (trace.steps[0].id if zoom else None)
    return replace(selection, trace=trace, step=step, zoom=zoom)


def visible_step_range(
    trace: CausalTrace, selection: TraceSelection, limit: int = 0
) -> tuple[int, int]:
    """Return the range of a trace's steps that is visible at the current zoom level. If `limit` is
    nonzero, the range has at most that many steps.
    """
    count = len(trace.steps)
    wanted = max(ZOOM_LEAST, count // ZOOM**selection.zoom) if selection.zoom else count
    wanted = min(wanted, count, limit or count)
    names = [step.id for step in trace.steps]
    position = names.index(selection.step) if selection.step in names else 0
    first = min(max(0, position - wanted // 2), count - wanted)
    return first, first + wanted


def displayed_trace(view: ClusterView, now: int, selection: TraceSelection) -> CausalTrace | None:
    """Return the trace to draw. A pinned trace is extended with the events that have arrived since
    it was selected.
    """
    index = TraceIndex(view.trace)
    trace = selection.trace
    if trace is None or trace.began > now:
        saved = _refreshed_saved_traces(view, now, selection)
        if selection.only is not None:
            return _latest_matching_trace(index, saved, now, selection.only)
        return _most_relevant_trace(view, saved, now) or default_trace(index, now)
    root = index.find_fact(trace.root)
    if root is None:
        return trace
    rebuilt = build_trace(index, root, now)
    # The trace drops its oldest facts, so the pinned story can be the more complete one.
    return rebuilt if len(rebuilt.steps) >= len(trace.steps) and rebuilt != trace else trace


def _refreshed_saved_traces(view: ClusterView, now: int, selection: TraceSelection) -> SavedTraces:
    return refresh_saved_traces(selection.kept, view, now, selection.kept.key)


def _most_relevant_trace(view: ClusterView, saved: SavedTraces, now: int) -> CausalTrace | None:
    """Return the trace of the user's last operation or of a recent failure, whichever is newer. An
    operation that the failure interrupted comes first.

    If there is neither, return the trace that is being replayed.
    """
    stories = [trace for trace in saved.user_operations if trace.began <= now]
    interrupted_by = stopped_coordinators(stories[-1], view) if stories else ()
    detection = saved.detection
    if (
        detection
        and detection.about not in interrupted_by
        and 0 <= now - detection.began < FRESH_US
        and not is_suspicion_refuted(detection, view, now)
    ):
        stories.append(detection)
    return max(stories, key=lambda trace: trace.began, default=saved.playing)


def pin_displayed_trace(view: ClusterView, now: int, selection: TraceSelection) -> TraceSelection:
    """Return a selection in which the displayed trace is pinned, so that newer traffic doesn't
    replace it.
    """
    return replace(selection, trace=displayed_trace(view, now, selection))


def select_adjacent_step(
    view: ClusterView, now: int, selection: TraceSelection, direction: int
) -> TraceSelection:
    """Select the next (1) or previous (-1) step in the time-scaled diagram of a trace. The
    selection wraps around at the ends.
    """
    trace = displayed_trace(view, now, selection)
    if trace is None:
        return selection
    names = [trace_step.id for trace_step in trace.steps]
    if selection.step in names:
        position = (names.index(selection.step) + direction) % len(names)
    else:
        position = 0 if direction > 0 else -1
    return replace(selection, trace=trace, step=names[position])


def select_cause_or_effect(
    view: ClusterView, now: int, selection: TraceSelection, direction: int
) -> TraceSelection:
    """Select an effect (1) or a cause (-1) of the selected step, if it has one."""
    trace = displayed_trace(view, now, selection)
    current = trace.find_step(selection.step) if trace is not None else None
    if trace is None or current is None:
        return select_adjacent_step(view, now, selection, direction)
    if direction > 0:
        links = [trace_step.id for trace_step in trace.steps if current.id in trace_step.causes]
    else:
        links = list(current.causes[-1:])
    return replace(selection, trace=trace, step=links[0] if links else current.id)


def select_adjacent_trace(
    view: ClusterView, now: int, selection: TraceSelection, direction: int
) -> TraceSelection:
    """Select the trace that began after (1) or before (-1) the displayed trace."""
    index = TraceIndex(view.trace)
    trace = displayed_trace(view, now, selection)
    count = ONLY_MAX if selection.only else BROWSABLE_MAX
    roots = trace_roots(index, now, count, selection.only)[::-1]
    if not roots:
        return selection
    names = [fact.id for fact in roots]
    if trace is None:
        position = len(roots) - 1
    elif trace.root in names:
        position = names.index(trace.root) + direction
    else:
        position = sum(root.at < trace.began for root in roots) + min(0, direction)
    root = roots[min(max(0, position), len(roots) - 1)]
    return replace(selection, trace=build_trace(index, root, now), step=None)


def _latest_matching_trace(
    index: TraceIndex, saved: SavedTraces, now: int, matching: TraceFilter
) -> CausalTrace | None:
    """Return the latest complete trace that matches the filter."""
    if roots := trace_roots(index, now - SETTLED_US, ONLY_MAX, matching):
        return build_trace(index, roots[0], now)
    stories = (*reversed(saved.user_operations), saved.detection)
    return next(
        (s for s in stories if s and s.began <= now and filter_for_trace(s) == matching), None
    )
