"""Builds the list of the actions that are available in a scene."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import cache
from typing import Final

from msgspec.structs import replace

from cluster.observe.view.screen_names import SCREEN_TITLES, TAB_DIGITS, ScreenName
from cluster.util.grammar import capitalized
from tui.action_names import Action, Submenu
from tui.actions.commands import PressKey
from tui.actions.data import data_offers, key_offers, quorum_offers, request_offers
from tui.actions.faults import cut_offers, host_offers, node_offers, split_offers
from tui.actions.model import CANCEL, Offer, OpenSubmenu, SelectNode
from tui.actions.steps import step_offers
from tui.keymap import KEYS, controls_simulation, footer_label, is_available, undo_fault_command
from tui.scene import Scene

_CLUSTER_ACTIONS: Final[tuple[Action, ...]] = (
    "undo", "add", "step_mode", "freeze", "live", "replay", "rerun", "talk",
)  # fmt: skip
_SUBMENUS: Final[dict[Submenu, Callable[[Scene], Iterable[Offer]]]] = {
    "cut": cut_offers,
    "host": host_offers,
    "key": key_offers,
    "requests": request_offers,
    "quorums": quorum_offers,
}


def available_offers(scene: Scene, screen: ScreenName) -> list[Offer]:
    """Return the actions that are available while no prompt or submenu is open, in display order."""
    if scene.rerun is not None:
        shortcuts = _shortcut_offers(scene, screen, set())
        back = Offer("back", "Return", "cluster", PressKey("back"), "esc", shortcut="back")
        return [*(offer for offer in shortcuts if offer.shortcut == "rerun"), back]
    offers = list(_step_offers(scene, screen))
    if screen != "compare":
        for name in scene.view.nodes:
            chosen = name == scene.selected
            offers.append(Offer(f"select {name}", name, "nodes", SelectNode(name), chosen=chosen))
        offers += node_offers(scene)
        offers += data_offers(scene)
        offers += split_offers(scene)
    offers += _experiment_offers(scene)
    offers += _shortcut_offers(scene, screen, {offer.shortcut for offer in offers})
    offers += _tab_offers(screen)
    return offers


@cache
def _tab_offers(screen: ScreenName) -> tuple[Offer, ...]:
    return tuple(
        Offer(f"view {tab}", SCREEN_TITLES[tab], "views", PressKey(tab), digit, tab == screen)
        for tab, digit in TAB_DIGITS.items()
    )


def submenu_offers(scene: Scene, submenu: Submenu) -> list[Offer]:
    return [*_SUBMENUS[submenu](scene), CANCEL]


def _experiment_offers(scene: Scene) -> Iterator[Offer]:
    if scene.stepping is not None or scene.frozen:
        return
    if scene.is_own_demo:
        yield Offer("experiments", "Experiments…", "cluster", OpenSubmenu("experiments"))


def _step_offers(scene: Scene, screen: ScreenName) -> Iterator[Offer]:
    steps = scene.stepping
    if steps is None or scene.frozen:
        return
    for offer in step_offers(steps):
        has_key = screen == "messages" or offer.shortcut == "freeze"
        yield offer if has_key else replace(offer, key="", shortcut=None)
    if screen == "messages" and steps.state.background:
        label = f"{'Hide' if steps.shows_background else 'Show'} unrelated messages"
        yield Offer("background", label, "steps", PressKey("gossip"))


def _shortcut_offers(
    scene: Scene, screen: ScreenName, already_offered: set[Action | None]
) -> Iterator[Offer]:
    """Yield the remaining keyboard shortcuts that would do something now."""
    for key in KEYS:
        action = key.action
        if not key.footer_label or action in already_offered or screen not in key.screens:
            continue
        if not is_available(key, scene):
            continue
        label = capitalized(footer_label(key, scene, screen))
        if action == "undo":
            heals = undo_fault_command(scene) == "heal"
            label = "Heal the network" if heals else "Undo a fault or node change"
        elif action == "talk":
            label = "Present the talk"
        elif action == "freeze" and not scene.frozen and not controls_simulation(scene):
            label = (
                "Freeze the display"  # Beside the faults of a node, "Pause" would seem to be one.
            )
        offer = Offer(action, label, "cluster", PressKey(action), key.key_label, shortcut=action)
        is_redundant = action == "step_mode" and scene.stepping is not None and screen == "messages"
        if action not in _CLUSTER_ACTIONS or is_redundant:
            offer = replace(offer, id=f"press {action}", group="more")
        yield offer
