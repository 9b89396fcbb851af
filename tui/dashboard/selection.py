"""The viewer's selection (screen, node, room, message sequence and scroll position), and how keys
and clicks change it.

`apply_shortcut` and `apply_click` are pure. `cluster.observe.recording.playback` manages the displayed time,
`tui.dashboard.actions` manages faults, and `tui.dashboard.pointer` manages links between screens.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.observe.details.applications import adjacent_application
from cluster.observe.details.metrics import next_plot, plot_for_click_target
from cluster.observe.details.room_lanes import adjacent_room
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.observed import adjacent_ring_name, ring_to_display
from cluster.observe.view.model import ClusterView
from cluster.observe.view.screen_names import TAB_DIGITS, ScreenName
from cluster.values.members import NodeId
from cluster.values.snapshot import SHELL_LABEL
from tui.action_names import Action
from tui.dashboard.key_tab.key_operations import choose_coordinator
from tui.draw.frame import APPLICATION, ROOM
from tui.explain.followed_process import (
    PROCESS_TARGET,
    TRAFFIC_TARGET,
    adjacent_item,
    adjacent_name,
    adjacent_trace,
    adjacent_traffic,
    click_target,
    matching_traffic,
)
from tui.explain.listed_pictures import picture_entries
from tui.explain.stage_selection import STAGE_TARGET, adjacent_stage, clicked_stage
from tui.keymap import SCREENS
from tui.panels.history import RowKey
from tui.scene import Scene, has_stage_pictures
from tui.tab_selection import TabSelection
from tui.trace_selection import (
    EMPTY_SELECTION,
    TraceSelection,
    apply_trace_click,
    apply_trace_shortcut,
)


class Selection(TabSelection, frozen=True):
    """The user's navigation state in the dashboard, such as the open screen, the selected node and
    the scroll position. It is independent of the cluster's state.
    """

    screen: ScreenName = "overview"
    parent_tab: ScreenName = "overview"
    """The tab to which a detail screen returns."""
    selected: NodeId | None = None
    look: TraceSelection = EMPTY_SELECTION
    """The selected message sequence and step on the Messages tab."""
    help: bool = False
    filter: str = ""
    """Only items that contain this text are shown."""
    log: bool = False
    """Whether the log of the selected node is open."""
    diagnosis: bool = False
    """Whether the sheet with the whole diagnosis is open."""
    history_row: RowKey | None = None
    """The selected row of the history's sheet, or None if that sheet is closed."""

    @property
    def has_text_sheet(self) -> bool:
        """Whether a sheet is open that the arrow keys scroll."""
        return self.help or self.diagnosis


def apply_shortcut(selection: Selection, action: Action, view: ClusterView, now: int) -> Selection:
    """Return the navigation state that results from a keyboard shortcut. Unrelated shortcuts leave
    the state unchanged.
    """
    if action == "enlarge":
        is_enlarged = selection.screen != "overview" or not selection.is_enlarged
        return apply_shortcut(replace(selection, is_enlarged=is_enlarged), "overview", view, now)
    if (moved := _apply_application_shortcut(selection, action, view, now)) is not None:
        return moved
    return _apply_general_shortcut(selection, action, view, now)


def _apply_general_shortcut(
    selection: Selection, action: Action, view: ClusterView, now: int
) -> Selection:
    is_external = bool(view.observed.links) or view.application.has_traffic
    has_traces = selection.screen == "messages" and not (is_external or selection.log)
    closes_overlay = action == "back" and (selection.has_text_sheet or selection.filter)
    is_for_trace = has_traces and not closes_overlay
    pictures = picture_entries(Scene(view, now)) if is_for_trace else ()
    if is_for_trace and (
        trace := apply_trace_shortcut(selection.look, action, view, now, pictures)
    ):
        return replace(selection, look=trace)
    if action in SCREENS:
        return replace(_without_sheets(without_chosen_incident(selection)), screen=action, scroll=0)
    match action:
        case "next_screen" | "previous_screen":
            step = 1 if action == "next_screen" else -1
            tabs = list(TAB_DIGITS)
            here = selection.screen if selection.screen in tabs else selection.parent_tab
            index = (tabs.index(here) + step) % len(tabs)
            return apply_shortcut(selection, tabs[index], view, now)
        case "next_node" | "previous_node":
            adjacent = _adjacent_node(selection, view, now, 1 if action == "next_node" else -1)
            return replace(selection, selected=adjacent, room="")
        case "right" | "left":
            return _select_left_or_right(selection, view, now, 1 if action == "right" else -1)
        case "next_ring" | "previous_ring":
            return _select_adjacent_ring(selection, view, now, 1 if action == "next_ring" else -1)
        case "node":
            return _open_node_screen(selection, view)
        case "key" | "find_anywhere":
            return open_screen(selection, "key")
        case "applications":
            return _open_applications_screen(selection, view)
        case "help" | "log" | "diagnosis":
            return _toggle_sheet(selection, action, view)
        case "back":
            return _selection_after_escape(selection)
        case _:
            return selection


def _adjacent_node(selection: Selection, view: ClusterView, now: int, step: int) -> NodeId | None:
    """Return the next or previous node. The first step down selects a replica of the followed key,
    because a fault of another node would make the demo follow another key.
    """
    is_first_step = selection.selected is None and step > 0 and bool(view.followed.key)
    if is_first_step and (replica := choose_coordinator(view, now, view.followed.key, None)):
        return replica
    return adjacent_item(list(view.nodes), selection.selected, step)


def _apply_application_shortcut(
    selection: Selection, action: Action, view: ClusterView, now: int
) -> Selection | None:
    """Follow another process or select other traffic. Return None for unrelated shortcuts."""
    if selection.log or selection.has_text_sheet:
        return None
    on_messages = selection.screen == "messages" and view.application.has_traffic
    on_processes = selection.screen == "rooms" and bool(view.observed.processes)
    step = 1 if action in ("right", "next_node") else -1
    if on_messages and action in ("next_node", "previous_node"):
        row = adjacent_traffic(view, selection.filter, selection.traffic_row, step)
        return replace(selection, traffic_row=row)
    if on_messages and action == "back" and selection.traffic_row is not None:
        return replace(selection, traffic_row=None)
    if not (on_messages or on_processes):
        return None
    if action in ("right", "left"):
        adjacent = adjacent_trace if on_messages else adjacent_name
        name = adjacent(view, now, selection.filter, selection.followed_process, step)
        return replace(selection, followed_process=name, traffic_row=None, scroll=0)
    if action == "back" and selection.followed_process is not None and not selection.filter:
        return replace(selection, followed_process=None)
    return None


def _toggle_sheet(selection: Selection, action: Action, view: ClusterView) -> Selection:
    if action == "diagnosis":
        return replace(selection, diagnosis=not selection.diagnosis, help=False, scroll=0)
    if action == "help":
        return replace(selection, help=not selection.help, scroll=0)
    node = selection.selected or next(iter(view.nodes), None)
    return replace(
        selection, log=not selection.log, selected=node, help=False, diagnosis=False, scroll=0
    )


def _select_adjacent_ring(
    selection: Selection, view: ClusterView, now: int, step: int
) -> Selection:
    """Select the next or previous ring of an external system.

    On the Members tab, select the next or previous group instead.
    """
    if selection.screen == "members":
        return replace(selection, group=selection.group + step)
    if not view.observed.rings:
        return selection
    return replace(
        selection, ring=adjacent_ring_name(view, now, selection.ring, step), partition=None
    )


def _select_left_or_right(
    selection: Selection, view: ClusterView, now: int, step: int
) -> Selection:
    """Select the next or previous item of the current screen, such as a room or a chart."""
    match selection.screen:
        case "key":
            return replace(
                selection, selected=adjacent_item(list(view.nodes), selection.selected, step)
            )
        case "ring":
            named, ring = (
                ring_to_display(view, now, selection.ring),
                most_common_ring(view.nodes, now),
            )
            count = len(named.layout.ends) if named else ring.partitions if ring else 0
            if not count:
                return selection
            marked = selection.partition
            partition = 0 if marked is None else (marked + step) % count
            return replace(selection, partition=partition)
        case "recovery" if has_stage_pictures(view):
            stage_only = TabSelection(stage=selection.stage)
            scene = Scene(view, now, selection.selected, stage_only)
            return replace(selection, stage=adjacent_stage(scene, step), scroll=0)
        case "recovery":
            return replace(selection, selected=_adjacent_node(selection, view, now, step))
        case "metrics":
            return replace(selection, plot=next_plot(selection.plot, step))
        case "applications":
            adjacent = adjacent_application(view, selection.selected, selection.application, step)
            return replace(selection, application=adjacent, scroll=0)
        case _:
            room = adjacent_room(view, now, selection.selected, selection.room, step)
            return replace(selection, room=room)


def apply_click(selection: Selection, target: str, view: ClusterView) -> Selection:
    """Return the selection after a mouse click. Clicking an already selected node opens its screen,
    and clicking an already selected room or chart deselects it.
    """
    pictures = picture_entries(Scene(view, view.at)) if selection.screen == "messages" else ()
    if (trace := apply_trace_click(selection.look, target, view, pictures)) is not None:
        return replace(selection, look=trace)
    if target.startswith(PROCESS_TARGET):
        registry, _, process = target.removeprefix(PROCESS_TARGET).partition("\n")
        return replace(selection, followed_process=(registry, process), traffic_row=None)
    if target.startswith(TRAFFIC_TARGET):
        keys = (row.key for row in matching_traffic(view, ""))
        key = next((key for key in keys if click_target(TRAFFIC_TARGET, key) == target), None)
        return replace(selection, traffic_row=None if key == selection.traffic_row else key)
    if target.startswith(STAGE_TARGET):
        stage_only = TabSelection(stage=selection.stage)
        scene = Scene(view, view.at, selection.selected, stage_only)
        return replace(selection, stage=clicked_stage(scene, target), scroll=0)
    if target.startswith(APPLICATION):
        return replace(selection, application=target.removeprefix(APPLICATION), scroll=0)
    if target.startswith(ROOM):
        room = target.removeprefix(ROOM)
        return replace(selection, room="" if room == selection.room else room)
    plot = plot_for_click_target(target)
    if plot is not None:
        return replace(selection, plot=None if plot == selection.plot else plot)
    name = NodeId(target)
    if name not in view.nodes:
        return selection
    if name == selection.selected:
        return _open_node_screen(selection, view)
    return replace(selection, selected=name)


def applicable_selection(selection: Selection, view: ClusterView) -> Selection:
    """Return the selection without the choices that don't apply to this view and the open screen."""
    return replace(
        selection,
        room=selection.room if selection.room in view.rooms.by_name else "",
        is_enlarged=selection.is_enlarged and selection.screen == "overview",
    )


def clipboard_text(scene: Scene, screen: ScreenName) -> str:
    """Return the selected key, room or HTTP address for the clipboard, or an empty string."""
    if screen == "key":
        return scene.inspection.key
    node = scene.view.nodes.get(scene.selected) if scene.selected else None
    if screen in ("node", "applications"):
        node = node or next(iter(scene.view.nodes.values()), None)
    elif scene.selection.room:
        return scene.selection.room
    return dict(node.extras).get(SHELL_LABEL, node.window or node.name) if node else ""


def open_screen(selection: Selection, screen: ScreenName) -> Selection:
    """Open a screen, and remember the current tab so that Escape can return to it."""
    is_detail = selection.screen in ("node", "key", "applications")
    parent_tab = selection.parent_tab if is_detail else selection.screen
    return replace(_without_sheets(selection), screen=screen, parent_tab=parent_tab)


def without_chosen_incident(selection: Selection) -> Selection:
    """Let the Recovery tab show the leading incident again, in place of one from the history."""
    is_chosen = selection.stage is not None and selection.stage.chosen is not None
    return replace(selection, stage=None) if is_chosen else selection


def _without_sheets(selection: Selection) -> Selection:
    return replace(selection, help=False, diagnosis=False, log=False, history_row=None)


def _open_node_screen(selection: Selection, view: ClusterView) -> Selection:
    """Open the screen of the selected node, or of the first node."""
    if selection.screen == "node" or not view.nodes:
        return selection
    node = selection.selected if selection.selected in view.nodes else next(iter(view.nodes))
    return replace(open_screen(selection, "node"), selected=node)


def _open_applications_screen(selection: Selection, view: ClusterView) -> Selection:
    """Open the screen that lists the selected node's Erlang applications. If no node is selected,
    use the first node. Do nothing if the node has no applications.
    """
    node = selection.selected if selection.selected in view.nodes else next(iter(view.nodes), None)
    if node is None or not view.nodes[node].applications:
        return selection
    return replace(open_screen(selection, "applications"), selected=node, scroll=0)


def _selection_after_escape(selection: Selection) -> Selection:
    """Handle the Escape key. Each press closes the first of these that is open: the help, the
    filter, a detail screen, the selection, the large picture.
    """
    if selection.has_text_sheet:
        return replace(selection, help=False, diagnosis=False, scroll=0)
    if selection.filter:
        return replace(selection, filter="")
    if selection.log:
        return replace(selection, log=False, scroll=0)
    if selection.screen == "applications":
        return replace(selection, screen="node", scroll=0)
    if selection.screen in ("node", "key"):
        return replace(selection, screen=selection.parent_tab)
    if selection.screen == "rooms" and selection.room:
        return replace(selection, room="")
    if selection.screen == "ring" and selection.partition is not None:
        return replace(selection, partition=None)
    if selection.screen == "recovery" and selection.stage is not None:
        return replace(selection, stage=None)
    if selection.screen == "metrics" and selection.plot is not None:
        return replace(selection, plot=None)
    if selection.selected is not None:
        return replace(selection, selected=None)
    if selection.screen == "overview":
        return replace(selection, is_enlarged=False)
    return replace(selection, screen="overview")


# --- Limits for the mouse and for links -----------------------------------------------------------

TRAIL_MAX: Final = 32
WHEEL_ROWS: Final = 3
PAGE_ROWS: Final = 10
WHEEL_SHARE: Final = 60
"""Number of wheel notches that cover the whole timeline."""
