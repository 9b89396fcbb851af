"""`Offer`, its groups, and the commands that have no typed form."""

from __future__ import annotations

from typing import Final, Literal

from msgspec import Struct

from cluster.values.fault_actions import FaultAction
from cluster.values.members import NOBODY, NodeId
from tui.action_names import Action, Submenu
from tui.actions.commands import ParsedCommand

OFFER_TARGET: Final = "offer:"
"""Prefix of the click target of an offer, which is followed by the offer's ID."""

OfferGroup = Literal[
    "prompt", "lessons", "answers", "lesson", "messages", "message", "steps", "nodes", "node",
    "data", "cluster", "views", "more",
]  # fmt: skip
GROUP_TITLES: Final[dict[OfferGroup, str]] = {
    "prompt": "Choose",
    "lessons": "Lessons",
    "answers": "Your prediction",
    "lesson": "Lesson",
    "messages": "In flight",
    "message": "Selected message",
    "steps": "Step mode",
    "nodes": "Nodes",
    "node": "Selected node",
    "data": "Reads and writes",
    "cluster": "Cluster",
    "views": "Views",
    "more": "More",
}


class SelectNode(Struct, frozen=True):
    node: NodeId


class SelectItem(Struct, frozen=True):
    """Selects a waiting message or a timer in step mode."""

    index: int


class FollowKey(Struct, frozen=True):
    key: str


class OpenSubmenu(Struct, frozen=True):
    name: Submenu


class Cancel(Struct, frozen=True):
    """Closes the open prompt, confirmation or submenu."""


class ReplaceCuts(Struct, frozen=True):
    """Heals all links, and then injects these network faults."""

    faults: tuple[FaultAction, ...]


class StartExperiment(Struct, frozen=True):
    """Starts one of `tui.dashboard.demo.experiments`."""

    name: str
    victim: NodeId = NOBODY
    """The node to kill, if the user has been told of one."""
    waits_for_key: bool = False
    """Whether the first move needs a key of its own."""
    keeps_tab: bool = False


class AdvanceExperiment(Struct, frozen=True):
    """Performs the move that the running experiment offers."""


class LessonCommand(Struct, frozen=True):
    """A command that the tutorial or its list of lessons performs."""

    verb: Literal["open", "answer", "next", "previous", "restart"]
    number: int = 0
    """The position of the lesson or of the answer, from 1."""


OfferCommand = (
    ParsedCommand
    | SelectNode
    | SelectItem
    | FollowKey
    | OpenSubmenu
    | Cancel
    | ReplaceCuts
    | StartExperiment
    | AdvanceExperiment
    | LessonCommand
)


class Offer(Struct, frozen=True):
    """An action that the user can perform now, without typing."""

    id: str
    """Identifies the offer within its list and between frames, such as "kill n3"."""
    label: str
    group: OfferGroup
    command: OfferCommand
    key: str = ""
    """The keyboard shortcut as it is written, or an empty string."""
    chosen: bool = False
    """Whether the offer is the current one among alternatives, such as the selected node."""
    shortcut: Action | None = None
    """The action of `key`."""

    @property
    def kind(self) -> str:
        """The ID without the name of the selected node, such as "kill"."""
        if self.group == "node" and not isinstance(self.command, OpenSubmenu):
            return self.id.partition(" ")[0]
        return self.id


CANCEL: Final = Offer("cancel", "Cancel", "prompt", Cancel(), key="esc")
