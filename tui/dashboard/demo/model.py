"""A step of the path, as the guide strip offers it."""

from __future__ import annotations

from typing import NamedTuple

from cluster.values.members import NodeId
from tui.action_names import Action
from tui.actions.model import OfferCommand


class Step(NamedTuple):
    texts: tuple[str, ...]
    """Wordings of the step, longest first, with each key enclosed in `|`."""
    command: OfferCommand | None = None
    """The effect of `c`, or None if there is nothing to perform."""
    action: Action = "continue"
    """Another shortcut that performs the step."""
    node: NodeId | None = None
    """The node to select before the command runs."""
    key_count: int = 0
    """The largest number of keys that a wording names."""


def press(action: Action, command: OfferCommand, *effects: str) -> Step:
    """Return a step that offers `c`. `effects` are wordings such as "to kill n4", longest first."""
    texts = [f"Next, press |c| {effect}." for effect in effects]
    return Step((*texts, f"Press |c| {effects[-1]}."), command, action, key_count=1)
