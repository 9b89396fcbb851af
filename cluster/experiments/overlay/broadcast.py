"""Two ways to spread a broadcast over the active links: Plumtree's spanning tree, and flooding."""

from __future__ import annotations

from typing import Final

from cluster.config import PlumtreeConfig
from cluster.experiments.overlay.messages import (
    BroadcastId,
    BroadcastMessage,
    DeliverBroadcast,
    DuplicateBroadcast,
    EagerPush,
    FloodCopy,
    Graft,
    IHave,
    OverlayTimer,
    PeerId,
    Prune,
    SendToPeer,
    SetOverlayTimer,
    TreeEffect,
    TreeMessage,
)

LAZY: Final = ("lazy", None)
MISSING: Final = "missing"


class Plumtree:
    """One peer's state in Plumtree, a self-organizing and self-healing broadcast tree.

    See Leitao, Pereira and Rodrigues, "Epidemic broadcast trees" (SRDS 2007), section 3. A
    broadcast is pushed over eager links and announced over lazy links. A duplicate makes its link
    lazy (`Prune`). An announced broadcast that doesn't arrive makes the announcer's link eager
    (`Graft`). All authors share one tree.

    This implementation differs from the paper in three ways. Announcements are batched for
    `lazy_period_us`, as in Partisan. A new neighbour immediately receives an announcement of recent
    broadcasts, which replaces Partisan's exchange every 10 s. The optimization in section 3.8,
    which replaces long eager paths with shorter lazy ones, is omitted.
    """

    def __init__(self, name: PeerId, config: PlumtreeConfig) -> None:
        self.name = name
        self._config = config
        self.eager: dict[PeerId, None] = {}
        """Neighbours that receive full broadcasts. These links form the tree."""
        self.lazy: dict[PeerId, None] = {}
        """Neighbours that receive only announcements."""
        self._cache: dict[BroadcastId, EagerPush] = {}
        """Cache of recent broadcasts in the form in which they arrived, oldest first."""
        self._seen: dict[BroadcastId, None] = {}
        self._missing: dict[BroadcastId, list[PeerId]] = {}
        """For each announced but missing broadcast, the announcers that haven't been asked for it
        yet.
        """
        self._unannounced: dict[PeerId, list[BroadcastId]] = {}
        """Broadcasts that have yet to be announced to each lazy neighbour."""
        self._announcing = False
        self._published_count = 0
        self._now = 0
        self._effects: list[TreeEffect] = []

    # --- neighbours ---------------------------------------------------------------------------

    def on_link_up(self, peer: PeerId, now: int) -> list[TreeEffect]:
        """Add a new neighbour to the broadcast tree. The neighbour is sent the identifiers of
        recent broadcasts, so that it can request any that it missed.
        """
        self._now = now
        self.lazy.pop(peer, None)
        self.eager[peer] = None
        if self._cache:
            self._send(peer, IHave(tuple(self._cache)[-self._config.announced_max :]))
        return self._take_effects()

    def on_link_down(self, peer: PeerId) -> None:
        """Remove a former neighbour from the tree and from all pending announcements."""
        self.eager.pop(peer, None)
        self.lazy.pop(peer, None)
        self._unannounced.pop(peer, None)
        for announcers in self._missing.values():
            if peer in announcers:
                announcers.remove(peer)

    # --- broadcasts ------------------------------------------------------------------------------

    def next_broadcast_id(self) -> BroadcastId:
        """Return the identifier for this peer's next broadcast."""
        return BroadcastId(self.name, self._published_count + 1)

    def publish(self, broadcast: BroadcastMessage, now: int) -> list[TreeEffect]:
        """Publish this peer's own broadcast, whose identifier must come from `next_broadcast_id`."""
        assert broadcast.dot == self.next_broadcast_id()
        self._now = now
        self._published_count += 1
        self._deliver_and_forward(EagerPush(broadcast, 0), self.name)
        return self._take_effects()

    def receive(self, message: TreeMessage, sender: PeerId, now: int) -> list[TreeEffect]:
        self._now = now
        match message:
            case EagerPush(broadcast):
                self._on_gossip(message, broadcast.dot, sender)
            case IHave(dots):
                for dot in dots[: self._config.announced_max]:
                    self._on_broadcast_announced(dot, sender)
            case Graft(dot):
                self._move_to_eager_peers(sender)
                cached = self._cache.get(dot)
                if cached is not None:
                    self._send(sender, EagerPush(cached.broadcast, cached.hops + 1))
            case Prune():
                self._move_to_lazy_peers(sender)
        return self._take_effects()

    def on_timer(self, timer: OverlayTimer, now: int) -> list[TreeEffect]:
        self._now = now
        kind, dot = timer
        if dot is None:
            self._send_announcements()
        elif kind == MISSING:
            self._request_missing_broadcast(dot)
        return self._take_effects()

    def _on_gossip(self, message: EagerPush, broadcast_id: BroadcastId, sender: PeerId) -> None:
        if broadcast_id in self._seen:
            self._effects.append(DuplicateBroadcast(broadcast_id, sender))
            # Prune the link even if this copy was requested, because a duplicate implies a
            # redundant link.
            if sender in self.eager:
                self._move_to_lazy_peers(sender)
                self._send(sender, Prune())
            return
        self._move_to_eager_peers(sender)
        self._deliver_and_forward(message, sender)

    def _deliver_and_forward(self, message: EagerPush, sender: PeerId) -> None:
        """Handle a broadcast that this peer sees for the first time. The peer delivers the
        broadcast locally and forwards it to its neighbours in the tree. The other neighbours later
        receive only its identifier.
        """
        dot, config = message.broadcast.dot, self._config
        self._missing.pop(dot, None)
        self._seen[dot] = None
        if len(self._seen) > config.seen_max:
            del self._seen[next(iter(self._seen))]
        self._cache[dot] = message
        if len(self._cache) > config.kept_max:
            del self._cache[next(iter(self._cache))]
        onward = EagerPush(message.broadcast, message.hops + 1)
        for peer in self.eager:
            if peer != sender:
                self._send(peer, onward)
        # Queue per neighbour, because a link may become eager before the announcement is sent.
        for peer in self.lazy:
            if peer != sender:
                unannounced = self._unannounced.setdefault(peer, [])
                unannounced.append(dot)
                if len(unannounced) >= config.announced_max:
                    self._send(peer, IHave(tuple(self._unannounced.pop(peer))))
        # Deliver after forwarding, so that a reply is never sent before the broadcast itself.
        self._effects.append(DeliverBroadcast(message.broadcast, sender, message.hops))
        if self._unannounced and not self._announcing:
            self._announcing = True
            self._effects.append(SetOverlayTimer(LAZY, self._now + config.lazy_period_us))

    def _move_to_lazy_peers(self, peer: PeerId) -> None:
        if peer in self.eager:
            del self.eager[peer]
            self.lazy[peer] = None

    def _move_to_eager_peers(self, peer: PeerId) -> None:
        if peer in self.lazy:
            del self.lazy[peer]
            self.eager[peer] = None

    # --- recovery of missing broadcasts -------------------------------------------------------

    def _send_announcements(self) -> None:
        unannounced, self._unannounced, self._announcing = self._unannounced, {}, False
        for peer, dots in unannounced.items():
            self._send(peer, IHave(tuple(dots)))

    def _on_broadcast_announced(self, broadcast_id: BroadcastId, sender: PeerId) -> None:
        if broadcast_id in self._seen:
            return
        announcers = self._missing.get(broadcast_id)
        if announcers is None:
            if len(self._missing) >= self._config.missing_max:
                return
            announcers = self._missing[broadcast_id] = []
            self._effects.append(
                SetOverlayTimer((MISSING, broadcast_id), self._now + self._config.graft_after_us)
            )
        if sender not in announcers and len(announcers) < self._config.announcers_max:
            announcers.append(sender)

    def _request_missing_broadcast(self, broadcast_id: BroadcastId) -> None:
        """Request a broadcast that was announced but has not arrived. The request goes to the first
        peer that announced it. If that peer doesn't deliver in time, a timer tries the next one.
        """
        announcers = self._missing.get(broadcast_id)
        if announcers is None:
            return
        if not announcers:
            # A later announcement starts a new timer.
            del self._missing[broadcast_id]
            return
        peer = announcers.pop(0)
        self._move_to_eager_peers(peer)
        self._send(peer, Graft(broadcast_id))
        self._effects.append(
            SetOverlayTimer((MISSING, broadcast_id), self._now + self._config.graft_again_us)
        )

    # --- effects ------------------------------------------------------------------------------

    def _send(self, to: PeerId, message: TreeMessage) -> None:
        self._effects.append(SendToPeer(to, message))

    def _take_effects(self) -> list[TreeEffect]:
        effects, self._effects = self._effects, []
        return effects


class Flooding:
    """One peer's state for flooding, which forwards each new broadcast to all neighbours.

    Flooding needs no tree and works as long as the graph is connected, but it sends a copy over
    nearly every link. In a full mesh, use `relays=False`. The author then sends all n - 1 copies
    itself.
    """

    def __init__(
        self, name: PeerId, config: PlumtreeConfig, *, forward_received: bool = True
    ) -> None:
        self.name = name
        self._relays = forward_received
        self._seen_max = config.seen_max
        self._seen: dict[BroadcastId, None] = {}

    def publish(self, broadcast: BroadcastMessage, neighbours: list[PeerId]) -> list[TreeEffect]:
        """Send this peer's own broadcast to all neighbours, and deliver it locally."""
        self._mark_seen(broadcast.dot)
        onward = FloodCopy(broadcast, 1)
        return [
            *(SendToPeer(peer, onward) for peer in neighbours),
            DeliverBroadcast(broadcast, self.name, 0),
        ]

    def receive(
        self, message: FloodCopy, sender: PeerId, neighbours: list[PeerId]
    ) -> list[TreeEffect]:
        dot = message.broadcast.dot
        if dot in self._seen:
            return [DuplicateBroadcast(dot, sender)]
        self._mark_seen(dot)
        effects: list[TreeEffect] = []
        if self._relays:
            onward = FloodCopy(message.broadcast, message.hops + 1)
            effects += [SendToPeer(peer, onward) for peer in neighbours if peer != sender]
        return [*effects, DeliverBroadcast(message.broadcast, sender, message.hops)]

    def _mark_seen(self, broadcast_id: BroadcastId) -> None:
        self._seen[broadcast_id] = None
        if len(self._seen) > self._seen_max:
            del self._seen[next(iter(self._seen))]
