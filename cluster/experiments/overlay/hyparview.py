"""HyParView, which maintains a few active links and a passive view of replacements."""

from __future__ import annotations

from random import Random
from typing import Final

from cluster.config import HyParViewConfig
from cluster.experiments.overlay.messages import (
    AcceptLink,
    DropLink,
    ForwardJoin,
    JoinOverlay,
    LinkDown,
    LinkUp,
    PeerId,
    RefuseLink,
    RequestLink,
    SendToPeer,
    SetOverlayTimer,
    Shuffle,
    ShuffleReply,
    ViewEffect,
    ViewMessage,
)

SHUFFLE: Final = ("shuffle", None)
PROMOTE: Final = ("promote", None)


class HyParViewMembership:
    """One peer's HyParView membership state: its active and passive views.

    See Leitao, Pereira and Rodrigues, "HyParView: a membership protocol for reliable gossip-based
    broadcast" (DSN 2007), section 4. The active view is symmetric, so both ends know about a link.
    A failed neighbour is replaced from the passive view immediately. Shuffles refresh the passive
    view with live peers. A dead peer leaves it when a connection fails or when other entries
    displace it.

    This implementation differs from the paper in two ways. First, a peer adds a link only after its
    request is accepted, even at the end of a join walk. Messages on a link are ordered, so both
    ends agree even if requests and disconnects cross. Second, as in Partisan, a peer with fewer
    than `active_min` links periodically requests more.

    The driver detects failures and reports them by calling `on_link_lost`.
    """

    def __init__(self, name: PeerId, config: HyParViewConfig, rng: Random) -> None:
        self.name = name
        self._config = config
        self._rng = rng
        self.active: dict[PeerId, None] = {}
        """Neighbours, oldest first. This is a dict rather than a set, because the order must be
        deterministic.
        """
        self.passive: dict[PeerId, None] = {}
        self._pending_requests: dict[PeerId, tuple[int, int]] = {}
        """Request number and deadline of each pending link request."""
        self._rejected_by: dict[PeerId, None] = {}
        """Peers that recently rejected a link request. They are skipped until a link is added or
        the promotion timer fires.
        """
        self._contacts: tuple[PeerId, ...] = ()
        self._offered: tuple[PeerId, ...] = ()
        """Peers sent in the last shuffle. They are evicted first to make room for those in the
        reply.
        """
        self._request_number = 0
        self._now = 0
        self._effects: list[ViewEffect] = []

    # --- inputs -------------------------------------------------------------------------------

    def start(self, contacts: tuple[PeerId, ...], now: int) -> list[ViewEffect]:
        """Start the timers and join through the first contact. Without contacts, start a new
        overlay.
        """
        self._now = now
        self._contacts = contacts[: self._config.contacts_max]
        if contacts:
            self._join(contacts[0])
        config = self._config
        # Randomize the first delay, so that the peers' timers don't all fire together.
        self._set_timer(SHUFFLE, self._rng.randrange(config.shuffle_period_us))
        self._set_timer(PROMOTE, self._rng.randrange(config.promote_period_us))
        return self._take_effects()

    def receive(self, message: ViewMessage, sender: PeerId, now: int) -> list[ViewEffect]:
        self._now = now
        match message:
            case JoinOverlay(number):
                self._send_forward_joins(sender)
                self._add_neighbour(sender, AcceptLink(number))
            case ForwardJoin(newcomer, hops):
                self._on_forward_join(newcomer, hops, sender)
            case RequestLink(number, must):
                if must or sender in self.active or len(self.active) < self._config.active_max:
                    self._add_neighbour(sender, AcceptLink(number))
                else:
                    self._send(sender, RefuseLink(number))
            case AcceptLink(number):
                self._on_link_accepted(sender, number)
            case RefuseLink(number):
                self._on_link_refused(sender, number)
            case DropLink():
                self._remove_neighbour(sender)
                self._add_passive_peer(sender)
                self._refill_active_view()
            case Shuffle(origin, hops, names):
                self._on_shuffle(origin, hops, names, sender)
            case ShuffleReply(names):
                self._add_passive_peers(names, self._offered)
        return self._take_effects()

    def on_link_lost(self, peer: PeerId, now: int) -> list[ViewEffect]:
        """Handle a broken link or a failed connection by treating the peer as dead."""
        self._now = now
        self.passive.pop(peer, None)
        was_pending = self._pending_requests.pop(peer, None) is not None
        if peer in self.active or was_pending:
            self._remove_neighbour(peer)
            self._promote_passive_peer()
        return self._take_effects()

    def on_timer(self, timer: tuple[str, None], now: int) -> list[ViewEffect]:
        """Run the periodic task whose timer has expired. One task exchanges peer names with other
        peers, and the other task looks for more neighbours.
        """
        self._now = now
        config = self._config
        if timer == SHUFFLE:
            self._set_timer(SHUFFLE, config.shuffle_period_us)
            self._start_peer_shuffle()
        else:
            self._set_timer(PROMOTE, config.promote_period_us)
            self._pending_requests = {p: a for p, a in self._pending_requests.items() if a[1] > now}
            self._rejected_by.clear()
            self._refill_active_view()
            if not self.active and not self._pending_requests and self._contacts:
                self._join(self._rng.choice(self._contacts))
        return self._take_effects()

    # --- joining ------------------------------------------------------------------------------

    def _join(self, contact: PeerId) -> None:
        self._send(contact, JoinOverlay(self._new_link_request_id(contact)))

    def _new_link_request_id(self, peer: PeerId) -> int:
        self._request_number += 1
        self._pending_requests[peer] = (
            self._request_number,
            self._now + self._config.answer_timeout_us,
        )
        return self._request_number

    def _send_forward_joins(self, newcomer: PeerId) -> None:
        for peer in self.active:
            if peer != newcomer:
                self._send(peer, ForwardJoin(newcomer, self._config.active_walk))

    def _on_forward_join(self, newcomer: PeerId, hops: int, sender: PeerId) -> None:
        """Handle a `ForwardJoin` (section 4.2 of the HyParView paper).

        The last peer on the walk links to the new peer, and one earlier peer adds it to its passive
        view.
        """
        if newcomer == self.name:
            return
        onward = [peer for peer in self.active if peer not in (sender, newcomer)]
        if hops <= 0 or not onward:
            if newcomer not in self.active and newcomer not in self._pending_requests:
                self._send(
                    newcomer, RequestLink(self._new_link_request_id(newcomer), high_priority=True)
                )
            return
        if hops == self._config.passive_walk:
            self._add_passive_peer(newcomer)
        self._send(self._rng.choice(onward), ForwardJoin(newcomer, hops - 1))

    # --- links --------------------------------------------------------------------------------

    def _add_neighbour(self, peer: PeerId, reply: AcceptLink | None = None) -> None:
        """Make a peer a neighbour. If there is no room for another neighbour, first disconnect from
        a random one.
        """
        if peer not in self.active:
            if len(self.active) >= self._config.active_max:
                dropped = self._rng.choice(list(self.active))
                self._send(dropped, DropLink())
                self._remove_neighbour(dropped)
                self._add_passive_peer(dropped)
            self.passive.pop(peer, None)
            self._rejected_by.clear()
            self.active[peer] = None
            self._effects.append(LinkUp(peer))
        if reply is not None:
            self._send(peer, reply)

    def _remove_neighbour(self, peer: PeerId) -> None:
        # Cancel any pending request to this peer, because its reply would refer to the old link.
        if peer in self.active:
            del self.active[peer]
            self._pending_requests.pop(peer, None)
            self._effects.append(LinkDown(peer))

    def _on_link_accepted(self, sender: PeerId, request_id: int) -> None:
        request = self._pending_requests.get(sender)
        if request is None or request[0] != request_id:
            if request is None and sender not in self.active:
                # The request has expired, so tell the peer to drop the link. If a newer request is
                # pending, its reply decides instead.
                self._send(sender, DropLink())
            return
        del self._pending_requests[sender]
        self._add_neighbour(sender)

    def _on_link_refused(self, sender: PeerId, request_id: int) -> None:
        request = self._pending_requests.get(sender)
        if request is None or request[0] != request_id:
            return
        del self._pending_requests[sender]
        self._rejected_by[sender] = None
        if sender not in self.active:
            self._add_passive_peer(sender)
        self._promote_passive_peer()

    def _refill_active_view(self) -> None:
        if len(self.active) + len(self._pending_requests) < self._config.active_min:
            self._promote_passive_peer()

    def _promote_passive_peer(self) -> None:
        """Ask a random backup peer to become a neighbour. If this peer has no neighbours at all,
        the request has high priority (section 4.3 of the HyParView paper).
        """
        if len(self.active) + len(self._pending_requests) >= self._config.active_max:
            return
        candidates = [
            p
            for p in self.passive
            if p not in self._pending_requests and p not in self._rejected_by
        ]
        if candidates:
            peer = self._rng.choice(candidates)
            self._send(
                peer, RequestLink(self._new_link_request_id(peer), high_priority=not self.active)
            )

    # --- passive view -------------------------------------------------------------------------

    def _add_passive_peer(self, peer: PeerId, evict_first: tuple[PeerId, ...] = ()) -> None:
        if peer == self.name or peer in self.active or peer in self.passive:
            return
        if len(self.passive) >= self._config.passive_max:
            spare = [name for name in evict_first if name in self.passive]
            del self.passive[spare[0] if spare else self._rng.choice(list(self.passive))]
        self.passive[peer] = None

    def _add_passive_peers(
        self, names: tuple[PeerId, ...], evict_first: tuple[PeerId, ...]
    ) -> None:
        for name in names[: self._max_peers_per_shuffle]:
            self._add_passive_peer(name, evict_first)

    @property
    def _max_peers_per_shuffle(self) -> int:
        return 1 + self._config.shuffle_active + self._config.shuffle_passive

    def _start_peer_shuffle(self) -> None:
        """Start an exchange of known peer names, which keeps the lists of backup peers up to date.
        The message is forwarded along random links (section 4.4 of the HyParView paper).
        """
        if not self.active:
            return
        target = self._rng.choice(list(self.active))
        names = (
            self.name,
            *self._sample([p for p in self.active if p != target], self._config.shuffle_active),
            *self._sample(list(self.passive), self._config.shuffle_passive),
        )
        self._offered = names
        self._send(target, Shuffle(self.name, self._config.active_walk, names))

    def _on_shuffle(
        self, origin: PeerId, hops: int, names: tuple[PeerId, ...], sender: PeerId
    ) -> None:
        onward = [peer for peer in self.active if peer not in (sender, origin)]
        if hops > 0 and onward:
            self._send(self._rng.choice(onward), Shuffle(origin, hops - 1, names))
        elif origin != self.name:
            reply_names = tuple(
                self._sample(list(self.passive), min(len(names), self._max_peers_per_shuffle))
            )
            self._send(origin, ShuffleReply(reply_names))
            self._add_passive_peers(names, reply_names)

    def _sample(self, peers: list[PeerId], count: int) -> list[PeerId]:
        return self._rng.sample(peers, min(count, len(peers)))

    # --- effects ------------------------------------------------------------------------------

    def _send(self, to: PeerId, message: ViewMessage) -> None:
        self._effects.append(SendToPeer(to, message))

    def _set_timer(self, timer: tuple[str, None], after_us: int) -> None:
        self._effects.append(SetOverlayTimer(timer, self._now + after_us))

    def _take_effects(self) -> list[ViewEffect]:
        effects, self._effects = self._effects, []
        return effects
