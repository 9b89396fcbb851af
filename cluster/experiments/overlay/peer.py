"""One peer of the overlay, which combines a partial view with the broadcast protocols."""

from __future__ import annotations

from random import Random

from cluster.config import HyParViewConfig, PlumtreeConfig
from cluster.experiments.overlay.broadcast import Flooding, Plumtree
from cluster.experiments.overlay.hyparview import PROMOTE, SHUFFLE, HyParViewMembership
from cluster.experiments.overlay.messages import (
    BroadcastId,
    BroadcastMessage,
    EagerPush,
    FloodCopy,
    Graft,
    IHave,
    LinkDown,
    LinkUp,
    OverlayEffect,
    OverlayMessage,
    OverlayTimer,
    PeerId,
    Prune,
    ViewEffect,
)


class OverlayPeer:
    """One peer of the overlay. It routes messages and timers to its view, tree and flooding
    components.
    """

    def __init__(
        self, name: PeerId, view_config: HyParViewConfig, tree_config: PlumtreeConfig, rng: Random
    ) -> None:
        self.name = name
        self.view = HyParViewMembership(name, view_config, rng)
        self.tree = Plumtree(name, tree_config)
        self._flood = Flooding(name, tree_config)

    def start(self, contacts: tuple[PeerId, ...], now: int) -> list[OverlayEffect]:
        """Start the peer, and join the overlay through one of the contacts."""
        return self._apply_link_changes_to_tree(self.view.start(contacts, now), now)

    def next_broadcast_id(self) -> BroadcastId:
        """Return the identifier for this peer's next tree broadcast."""
        return self.tree.next_broadcast_id()

    def publish(self, broadcast: BroadcastMessage, now: int) -> list[OverlayEffect]:
        """Send a broadcast along the tree."""
        return list[OverlayEffect](self.tree.publish(broadcast, now))

    def flood(self, broadcast: BroadcastMessage) -> list[OverlayEffect]:
        """Send a broadcast over every link."""
        return list[OverlayEffect](self._flood.publish(broadcast, list(self.view.active)))

    def receive(self, message: OverlayMessage, sender: PeerId, now: int) -> list[OverlayEffect]:
        if isinstance(message, EagerPush | IHave | Graft | Prune):
            return list[OverlayEffect](self.tree.receive(message, sender, now))
        if isinstance(message, FloodCopy):
            return list[OverlayEffect](self._flood.receive(message, sender, list(self.view.active)))
        return self._apply_link_changes_to_tree(self.view.receive(message, sender, now), now)

    def on_link_lost(self, peer: PeerId, now: int) -> list[OverlayEffect]:
        return self._apply_link_changes_to_tree(self.view.on_link_lost(peer, now), now)

    def on_timer(self, timer: OverlayTimer, now: int) -> list[OverlayEffect]:
        if timer in (SHUFFLE, PROMOTE):
            return self._apply_link_changes_to_tree(self.view.on_timer((timer[0], None), now), now)
        return list[OverlayEffect](self.tree.on_timer(timer, now))

    def _apply_link_changes_to_tree(
        self, effects: list[ViewEffect], now: int
    ) -> list[OverlayEffect]:
        """Update the broadcast tree after this peer's neighbours have changed. Return the given
        effects, together with the effects that the update produced.
        """
        combined: list[OverlayEffect] = []
        for effect in effects:
            combined.append(effect)
            if isinstance(effect, LinkUp):
                combined += self.tree.on_link_up(effect.peer, now)
            elif isinstance(effect, LinkDown):
                self.tree.on_link_down(effect.peer)
        return combined
