"""A step of the path, and the user's progress."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final, Literal, NamedTuple

from cluster.config import SECOND
from cluster.values.members import NodeId
from tui.keys import BY_ACTION
from tui.names import Action
from tui.offers.experiments import ExperimentName
from tui.offers.model import OfferCommand

Wait = Literal[
    "start", "detection", "write", "own write", "recovery", "health", "picture", "join", "compare"
]
WAIT_LIMITS_US: Final[dict[Wait, int]] = {
    "start": 20 * SECOND,
    "detection": 10 * SECOND,
    "write": 14 * SECOND,
    "own write": 30 * SECOND,
    "recovery": 30 * SECOND,
    "health": 40 * SECOND,
    "picture": 8 * SECOND,
    "join": 30 * SECOND,
    "compare": 120 * SECOND,
}
TRIES_MAX: Final = 2
"""Number of times that an experiment is offered. A race can keep its picture from appearing."""


class Step(NamedTuple):
    texts: tuple[str, ...]
    """Wordings of the line, longest first, with each key enclosed in `|`."""
    command: OfferCommand | None = None
    """The effect of the step's key, or None if the user only has to wait."""
    action: Action = "continue"
    """The shortcut that the line names."""
    node: NodeId | None = None
    """The node to select before the command runs."""
    wait: Wait | None = None
    """The event that the step waits for."""
    experiment: ExperimentName | None = None
    """The experiment that the step belongs to."""
    deadline: str = ""
    """The time that the user has, such as "within 13 s ", or an empty string."""
    is_between: bool = False
    """Whether the previous experiment has ended. A step with an `experiment` then starts it."""

    @property
    def key_count(self) -> int:
        """Number of keys that the line names. Only the ending can offer a choice."""
        if self.command is None:
            return 0
        return 2 if self.action == "tutorial" else 1


def press(action: Action, command: OfferCommand, *effects: str) -> Step:
    """Return a step that names a key. `effects` are wordings such as "to kill n4", longest first."""
    label = "Enter" if action == "run" else BY_ACTION[action].key_label
    texts = [f"Next, press |{label}| {effect}." for effect in effects]
    return Step((*texts, f"Press |{label}| {effects[-1]}."), command, action)


@dataclass
class Progress:
    may_wipe: bool = False
    """Whether the dashboard may erase a disk."""
    seen: set[str] = field(default_factory=set)
    """The pictures that have been on the screen for long enough."""
    watching: set[str] = field(default_factory=set)
    """The other pictures of the latest frame."""
    misses: list[ExperimentName] = field(default_factory=list)
    """One entry for each attempt that ended without its picture."""
    attempt: ExperimentName | None = None
    """The experiment that is in progress."""
    expired: set[Wait] = field(default_factory=set)
    """The waits that have reached their limits since the latest fault or attempt."""

    def is_open(self, name: ExperimentName) -> bool:
        """Return whether an experiment has neither been shown nor been missed too often."""
        return name not in self.seen and self.misses.count(name) < TRIES_MAX

    def wait_for(self, wait: Wait, *texts: str) -> Step | None:
        """Return a step that waits, or None if that wait has reached its limit."""
        return None if wait in self.expired else Step(texts, wait=wait)
