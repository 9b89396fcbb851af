"""Gives each action on the cluster a fixed place among the page's buttons.

An action that isn't available keeps its place as a disabled button, so no button moves under the
pointer when the cluster changes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from cluster.observe.state.nodes.node_states import node_state
from masterless.site.content import ButtonGroup, PageButton, Place
from tui.actions.model import Offer
from tui.scene import Scene


class ControlGroup(NamedTuple):
    id: str
    title: str
    slots: dict[str, str]
    """The label of each disabled button, by the kind of its offer."""


CONTROL_GROUPS: Final = (
    ControlGroup(
        "data",
        "Requests and the network",
        {"write": "Write", "read": "Read", "split": "Split the network", "undo": "Undo a fault"},
    ),
    ControlGroup(
        "node",
        "Selected node",
        {
            "kill": "Kill",
            "start": "Restart",
            "isolate": "Isolate",
            "move": "Move behind a split",
            "menu cut": "Cut a link…",
            "pause": "Pause",
            "slow": "Slow down",
            "menu host": "Disk and clock…",
            "wipe": "Wipe the disk",
            "stop": "Stop gracefully",
            "drain": "Drain",
            "leave": "Make it leave",
        },
    ),
    ControlGroup(
        "cluster",
        "Settings and time",
        {
            "menu requests": "Delete, count and more…",
            "menu key": "Choose another key…",
            "menu quorums": "Change quorums…",
            "add": "Add a node",
            "step_mode": "Step mode",
            "freeze": "Freeze",
            "replay": "Replay",
            "live": "Back to live",
        },
    ),
)


def control_groups(
    offers: Iterable[Offer], place: Place, *, without: Collection[str] = ()
) -> tuple[ButtonGroup, ...]:
    """Return the buttons of all slots, except for the slots in `without`."""
    by_slot = {offer.kind: PageButton(offer.id, offer.label) for offer in offers}
    groups = []
    for group in CONTROL_GROUPS:
        buttons = tuple(
            by_slot.get(slot, PageButton(slot, label, disabled=True))
            for slot, label in group.slots.items()
            if slot not in without
        )
        groups.append(ButtonGroup(group.id, group.title, place, buttons))
    return tuple(groups)


def explain_disabled(slot: str, scene: Scene) -> str:
    """Return the notice for a press of a disabled button. It is empty if the button has no slot."""
    group = next((group.id for group in CONTROL_GROUPS if slot in group.slots), "")
    if not group:
        return ""
    if scene.frozen:
        return "That is not available while the display shows the past."
    if group == "node" and scene.selected is None:
        return "Select a node first."
    if group == "node" and scene.selected is not None:
        cause = node_state(scene.view, scene.selected, scene.now).cause
        if cause and slot != "start":
            remedy = "Resume" if cause == "paused" else "Restart"
            return f"{scene.selected} was {cause}. {remedy} it first."
    return "That is not available now."


def needed_group(offers: Iterable[Offer], kinds: Collection[str]) -> ButtonGroup:
    """Return the buttons that a challenge needs. Their order is the usual one, not the solution's."""
    unneeded = [slot for group in CONTROL_GROUPS for slot in group.slots if slot not in kinds]
    groups = control_groups(offers, "actions", without=unneeded)
    buttons = tuple(button for group in groups for button in group.buttons)
    return ButtonGroup("needed", "Actions", "actions", buttons)
