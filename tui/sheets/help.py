"""The `?` sheet: how to read the current screen, its keyboard shortcuts, and the commands.

The shortcuts and the commands come from the tables that the dashboard binds and parses.
"""

from __future__ import annotations

from typing import Final

from cluster.observe.state.system import engine_info, has_suspect_state
from cluster.observe.view.screen_names import TAB_DIGITS, ScreenName
from cluster.util.glyphs import SETS, Glyphs
from tui.action_names import Action
from tui.actions.commands import available_commands, is_offered
from tui.chrome.footer import format_key_label
from tui.chrome.layout import body_box
from tui.chrome.tabs import screen_titles
from tui.draw.frame import Frame, StyledText
from tui.keymap import KEYS, PROGRAM, Key, controls_simulation, format_keys, help_text, is_supported
from tui.scene import Scene, has_stage_pictures, shows_large_picture
from tui.sheets.sheet import labelled_lines, paint_scrolling_popup, wrap_styled

_ABOUT: Final[dict[ScreenName, str]] = {
    "overview": "The ring, membership, messages and recovery at a glance. The digit in a panel's title opens "
    "its tab.",
    "ring": "The band has one arc per partition: green with all replicas, amber with a quorum, and red with "
    "fewer. ◆ marks the partition of the followed key. Select a node to see its partitions.",
    "members": "Each row is one node's view of the other nodes. The panel beside it shows how the "
    "nodes learned of the latest membership change.",
    "messages": "A sequence diagram of one operation or failure, with time running down. Requests are solid, "
    "replies are dashed, and a lost message ends in a cross.",
    "recovery": "The stages of the latest failure, with the duration of each, what a finished stage achieved, and "
    "what a running stage is waiting for.",
    "events": "The events that the nodes reported and the faults that were injected, under the recovery stages."
    " The newest are last.",
    "compare": "Five simulated architectures under the same faults and clients. The height of a strip is "
    "the share of requests that succeeded.",
    "rooms": "The rooms that each node runs, in ring order, and rooms that are moving, down or running twice.",
    "key": "The value and the version of one key on each node. Concurrent writes leave several values, called siblings.",
    "metrics": "Requests, latency and messages during the last minute. Dashed lines mark the start and the end "
    "of faults.",
    "node": "One node's card, its metrics for the last minute, each on its own scale, and how it and its peers see "
    "each other.",
    "applications": "The supervision trees of an Erlang node, polled every 15 s. A process counts as "
    "restarted if its name now belongs to another process.",
}
_ABOUT_EXTERNAL: Final[dict[ScreenName, str]] = {
    "ring": "The ranges of keys and their owners. The band is green where all owners are up, amber where "
    "enough are up, and otherwise red. Select a node to see its ranges.",
    "members": "Each row is one node's view of the other nodes, or of the members of a group.",
    "messages": "The traffic and the send queue between each pair of nodes, if the system reports them.",
    "rooms": "The processes that have a unique name in the cluster, with duplicates first. If there are none, "
    "the figures that each node reports.",
    "key": "The nodes that own a key, computed from the ring. The dashboard never reads the key's value.",
    "events": "The changes that polling has detected, by recovery stage.",
}
"""The descriptions that differ for an external system."""
_ABOUT_APPLICATION: Final = (
    "The messages between your nodes: one process's story, and a table that ranks all traffic. The "
    "left and right arrows follow another name, and / filters. Messages within one node aren't visible."
)
_ABOUT_LARGE_PICTURE: Final = (
    "The followed key on each node, above the messages of its latest request or of the recovery. A "
    "short value has large letters."
)
_TRACE_ACTIONS: Final[tuple[Action, ...]] = ("gossip", "older", "newer", "zoom", "turn", "only")
"""The shortcuts of the Messages tab that have no effect on an application's messages."""
_ABOUT_STEP_MODE: Final = (
    "Step mode stops each message of your reads, writes and probes. The up and down arrows select a "
    "message or a timer. Enter delivers the message or fires the timer, x drops the message, and h holds "
    "it. The left and right arrows select a node, and g lists the background messages. Backspace undoes a "
    "step, and space leaves step mode."
)
_REPLACED_IN_STEP_MODE: Final[tuple[Action, ...]] = (
    "next_node", "previous_node", "left", "right", "node", "gossip", "freeze", "older", "newer", "zoom",
    "turn", "only",
)  # fmt: skip
"""The shortcuts of the Messages tab that have another effect, or none, in step mode."""
_CONDITIONAL: Final[tuple[Action, ...]] = (
    "applications", "write", "next_ring", "step_mode", "drop", "hold", "log", "talk", "turn",
    "enlarge",
)  # fmt: skip
"""The shortcuts that are listed only while they have an effect."""
FIRST: Final[tuple[Action, ...]] = (
    "next_node", "node", "write", "kill", "start", "talk", "undo", "replay", "explain", "freeze",
    "enlarge", "back",
)  # fmt: skip
"""The actions that are listed first."""
COMMAND: Final = 24
"""Columns for the syntax of a command."""
_CAP: Final = 11
"""Columns for the keys of a shortcut."""
_WIDTH_MAX: Final = 96


def paint_help(frame: Frame, scene: Scene, screen: ScreenName) -> None:
    """Draw the help popup over a screen. The user can scroll to lines that don't fit."""
    area = body_box(frame.width, frame.height)
    width = min(area.width, _WIDTH_MAX)
    lines = _help_lines(scene, screen, width - 4)
    subtitle = screen_titles(scene.view)[screen]
    paint_scrolling_popup(frame, scene, "Help", lines, width=width, subtitle=subtitle)


def _is_shortcut_available(key: Key, scene: Scene, screen: ScreenName) -> bool:
    """Return whether a shortcut can work on this screen, for this viewer and this cluster."""
    return (
        bool(key.help)
        and screen in key.screens
        and key.action not in TAB_DIGITS
        and not (scene.stepping and screen == "messages" and key.action in _REPLACED_IN_STEP_MODE)
        and not (
            scene.view.application.has_traffic
            and screen == "messages"
            and key.action in _TRACE_ACTIONS
        )
        and (
            screen != "recovery"
            or key.action not in _TRACE_ACTIONS
            or has_stage_pictures(scene.view)
        )
        and (controls_simulation(scene) or not key.simulated)
        and is_supported(key.action, scene)
        and (scene.can_inject_faults or not key.injects_fault)
        and not (scene.faults == "links" and key.needs_process_control)
        and (key.action not in _CONDITIONAL or key.when(scene))
    )


def _help_lines(scene: Scene, screen: ScreenName, width: int) -> list[StyledText]:
    def shortcut_lines(keys: list[Key]) -> list[StyledText]:
        lines: list[StyledText] = []
        for key in keys:
            label = format_key_label(format_keys(key, screen), scene)
            lines += labelled_lines(label, help_text(key, scene, screen), _CAP, width)
        return lines

    listed = [key for key in KEYS if _is_shortcut_available(key, scene, screen)]
    main = [key for action in FIRST for key in listed if key.action == action]
    others = [key for key in listed if key not in main]
    tabs = ", ".join(
        f"{digit}\N{NO-BREAK SPACE}{screen_titles(scene.view)[name]}"
        for name, digit in TAB_DIGITS.items()
    )
    sections: dict[str, list[StyledText]] = {
        "Main shortcuts": [*labelled_lines("1 to 0", tabs, _CAP, width), *shortcut_lines(main)],
        "Faults": shortcut_lines([key for key in others if key.injects_fault]),
        "Other shortcuts": shortcut_lines([key for key in others if not key.injects_fault]),
        "Commands (type : first)": _command_help_lines(scene, width),
    }
    about = _ABOUT if engine_info(scene.view) is None else _ABOUT | _ABOUT_EXTERNAL
    if scene.view.application.has_traffic:
        about = about | {"messages": _ABOUT_APPLICATION}
    if shows_large_picture(scene, screen):
        about = about | {"overview": _ABOUT_LARGE_PICTURE}
    if scene.stepping is not None:
        about = about | {"messages": _ABOUT_STEP_MODE}
    symbols = _state_legend_lines(
        SETS[scene.glyphs], width, show_suspect=has_suspect_state(scene.view)
    )
    lines = [*wrap_styled(about[screen], width), *symbols]
    lines += wrap_styled("To look up a term such as quorum, type :explain quorum.", width, "muted")
    if scene.faults == "all":
        advice = "press d" if scene.can("step") else f"run {PROGRAM} sim and press d"
        lines += wrap_styled(f"To control each message in step mode, {advice}.", width, "muted")
    if scene.own_address:
        command = f"{PROGRAM} inspect {scene.own_address}".replace(" ", "\N{NO-BREAK SPACE}")
        lines += wrap_styled(f"To inspect this cluster, run {command}", width, "muted")
    for title, rows in sections.items():
        if rows:
            lines += [[], [(title, "title")], *rows]
    return [
        [(text.replace("\N{NO-BREAK SPACE}", " "), role) for text, role in line] for line in lines
    ]


def _command_help_lines(scene: Scene, width: int) -> list[StyledText]:
    column = min(COMMAND, width // 3)
    available = available_commands(
        can_inject_faults=scene.can_inject_faults, can_step=scene.can("step")
    )
    opens_tab = [
        each for each in available if each.action in TAB_DIGITS and each.takes == "nothing"
    ]
    names = ", ".join(command.name for command in opens_tab)
    lines = labelled_lines("TAB", f"Open a tab by name: {names}", column, width)
    for command in available:
        if command not in opens_tab and is_offered(command, scene):
            lines += labelled_lines(command.syntax, command.help, column, width)
    return lines


def _state_legend_lines(glyphs: Glyphs, width: int, *, show_suspect: bool) -> list[StyledText]:
    """Return the legend of the node states."""
    entries: StyledText = [
        (f"{glyphs.alive} alive  ", "alive"),
        (f"{glyphs.suspect} suspect  ", "suspect"),
        (f"{glyphs.dead} dead  ", "dead"),
        (f"{glyphs.silent} silent  ", "muted"),
        (f"{glyphs.joining} joining  ", "joining"),
        (f"{glyphs.left} left, or self", "muted"),
    ]
    if not show_suspect:
        del entries[1]
    fits = sum(len(text) for text, _ in entries) <= width
    return [entries] if fits else [entries[:3], entries[3:]]
