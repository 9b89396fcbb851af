"""The dashboard's keyboard shortcut or command for the first action of a lesson's cue."""

from __future__ import annotations

from collections.abc import Collection
from operator import attrgetter
from typing import Final, NamedTuple

from cluster.observe.view.key_operation import KeyOperation
from cluster.sim.stepping.steps import ANY, StepCommand, parse_step
from cluster.values.fault_actions import FaultAction
from cluster.values.key_requests import KeyRequest
from talk.deck.model import Act

_NODE_KEYS: Final = {"kill": "k", "start": "s", "pause": "p", "resume": "p", "isolate": "i"}


class KeyOrCommand(NamedTuple):
    key_label: str
    """The key to press, or the command to type."""
    command: str = ""
    """The equivalent command, if the reader has to type."""
    node: str = ""
    """The node to select, which is the target of a fault or the coordinator of a request."""


PRESS_ENTER: Final = KeyOrCommand("enter")
"""The input for an action for which the dashboard has no control."""


def user_input_for_action(action: Act | None) -> KeyOrCommand:
    """Return the key press or command with which the user performs an action.

    If the dashboard has no control for the action, the user presses Enter.
    """
    if action is None:
        return PRESS_ENTER
    if (request := action.request) is not None:
        command = KeyRequest(request.verb, request.key, request.value).text
        return KeyOrCommand("w" if action.is_put else f":{command}", command, request.node)
    match action.verb, action.args:
        case verb, (node,) if verb in _NODE_KEYS and node != "master":
            return KeyOrCommand(_NODE_KEYS[verb], node=node)
        case "add", _:
            return KeyOrCommand("a")
        case (("split" | "cut" | "heal" | "quorum") as verb, args):
            command = " ".join((verb, *args))
            return KeyOrCommand(f":{command}", command)
        case "step", _:
            return KeyOrCommand("d")
        case (("drop" | "hold") as verb, args):
            command = " ".join((verb, *args))
            shortcut = "x" if verb == "drop" else "h"
            return KeyOrCommand(shortcut if len(args) == 3 else f":{command}", command)
        case _:
            return PRESS_ENTER


def matches_fault(action: Act, fault: FaultAction, members: Collection[str]) -> bool:
    """Return whether the fault that the user requested matches `action`, the first action of a cue."""
    expected = action.fault
    if expected is None:
        return False
    targets = set(expected.nodes)
    match fault.order, expected.order:
        case "undo", _:
            return expected.is_repair
        case "pause", "resume":
            return fault.nodes == expected.nodes
        case "split", "split":  # Either side describes the same split.
            return set(fault.nodes) in (targets, set(members) - targets)
        case "cut", "cut" if not fault.one_way and not expected.one_way:
            return set(fault.nodes) == targets
        case _:
            return fault == expected


def matches_step_command(action: Act, command: StepCommand) -> bool:
    """Return whether the user's step command matches `action`, the first action of a cue."""
    if action.verb != command.verb:
        return False
    expected = parse_step(action.command_text)
    fields = attrgetter("sender", "receiver", "kind")
    return all(a in (ANY, b) for a, b in zip(fields(expected), fields(command), strict=True))


def matches_operation(action: Act, operation: KeyOperation) -> bool:
    """Return whether the user's read or write matches `action`, the first action of a cue."""
    fields = attrgetter("verb", "key", "value")
    return action.request is not None and fields(action.request) == fields(operation)
