"""A simulator for overlay peers.

`OverlaySimulation` is lighter than `cluster.sim.simulator`, which simulates complete nodes with disks and
clocks. It has only an event queue, links with delay and jitter, and peer failures.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from heapq import heappop, heappush
from random import Random
from typing import Final
from zlib import crc32

from msgspec import Struct

from cluster.config import MS, HyParViewConfig, PlumtreeConfig, TimeUs
from cluster.experiments.overlay.messages import (
    BroadcastId,
    BroadcastMessage,
    DeliverBroadcast,
    DuplicateBroadcast,
    EagerPush,
    FloodCopy,
    OverlayEffect,
    OverlayMessage,
    OverlayTimer,
    PeerId,
    SendToPeer,
    SetOverlayTimer,
)
from cluster.experiments.overlay.peer import OverlayPeer
from cluster.sim.network import fast_randrange
from cluster.sim.simulator import RandomStreams

JOIN_EVERY_US: Final = 5 * MS
"""Interval between the starts of two new peers, in microseconds."""
CONTACTS: Final = 3
"""Number of existing peers that a new peer gets as contacts."""


class LinkDelays(Struct, frozen=True):
    latency_us: tuple[int, int] = (5 * MS, 40 * MS)
    """Minimum and maximum normal one-way latency, in microseconds."""
    tail: float = 0.0
    """Fraction of messages whose latency can be as high as `tail_us`."""
    tail_us: int = 0
    channels: int = 1
    """Number of connections between two neighbours. Broadcasts are assigned to them by author."""
    notice_us: tuple[int, int] = (20 * MS, 400 * MS)
    """Minimum and maximum time until a dead peer's neighbours detect the broken connection."""


EVEN_DELAYS: Final = LinkDelays()
REORDERING: Final = LinkDelays(tail=0.05, tail_us=400 * MS, channels=4)

DeliveryWatcher = Callable[[int, PeerId, DeliverBroadcast | DuplicateBroadcast], None]
"""Callback that receives the time, the peer and the effect for each delivery or duplicate."""
_Event = tuple[int, int, PeerId, PeerId | None, OverlayMessage | OverlayTimer | None]
"""A queued event, as (time, sequence number, recipient, sender, payload).

The sender is None for a timer. The payload is None if the link to the sender broke.
"""


class OverlaySimulation:
    """A discrete-event simulation of overlay peers and the messages between them.

    A link preserves message order, as TCP does. With several `channels` (Partisan's `parallelism`),
    broadcasts from different authors can overtake each other, but all other messages stay in order.
    When a peer dies, its neighbours detect a broken connection after a short delay, and later
    connections to it are refused.
    """

    def __init__(
        self,
        seed: int,
        *,
        delays: LinkDelays = EVEN_DELAYS,
        view: HyParViewConfig | None = None,
        tree: PlumtreeConfig | None = None,
    ) -> None:
        self.random = RandomStreams(seed)
        self.air = delays
        self.now = 0
        self.peers: dict[PeerId, OverlayPeer] = {}
        """Live peers, in order of creation."""
        self.dead: dict[PeerId, None] = {}
        self.sent: Counter[str] = Counter()
        """Number of messages sent, by message type."""
        self.sent_by: Counter[PeerId] = Counter()
        """Number of broadcast copies that each peer has sent."""
        self.watchers: list[DeliveryWatcher] = []
        self._view = view or HyParViewConfig()
        self._tree = tree or PlumtreeConfig()
        self._delays = self.random.stream("delays")
        self._heap: list[_Event] = []
        self._sequence = 0
        self._last_arrival: dict[tuple[PeerId, PeerId, int], int] = {}
        """Arrival time of the last message on each channel. Later messages cannot arrive before it.
        """

    # --- controlling the simulation ------------------------------------------------------------

    def add_peers(self, count: int) -> None:
        """Add `count` peers one at a time, each of which joins through a random existing peer."""
        rng = self.random.stream("joins")
        for _ in range(count):
            number = len(self.peers) + len(self.dead)
            name = PeerId(f"p{number:04}")
            existing = list(self.peers)
            contacts = tuple(rng.sample(existing, min(CONTACTS, len(existing))))
            peer = OverlayPeer(name, self._view, self._tree, Random(f"{self.random.seed}/{name}"))
            self.peers[name] = peer
            self._apply_effects(name, peer.start(contacts, self.now))
            self.run(JOIN_EVERY_US)

    def kill(self, names: list[PeerId]) -> None:
        """Kill the given peers at the same instant."""
        victims = dict.fromkeys(names)
        min_us, max_us = self.air.notice_us
        for name in victims:
            if self.peers.pop(name, None) is not None:
                self.dead[name] = None
        for survivor, peer in self.peers.items():
            for neighbour in peer.view.active:
                if neighbour in victims:
                    after = min_us + fast_randrange(self._delays, max_us - min_us + 1)
                    self._schedule_event(self.now + after, survivor, neighbour, None)

    def publish(self, author: PeerId, body: bytes = b"") -> BroadcastId:
        """Create a broadcast from `author`, send it along the tree, and return its identifier."""
        return self.send_along_tree(
            author, BroadcastMessage(self.peers[author].next_broadcast_id(), (), body)
        )

    def send_along_tree(self, author: PeerId, broadcast: BroadcastMessage) -> BroadcastId:
        """Send an existing broadcast from `author` along the tree, and return its identifier."""
        self._apply_effects(author, self.peers[author].publish(broadcast, self.now))
        return broadcast.dot

    def flood(self, author: PeerId, number: int) -> BroadcastId:
        """Flood a broadcast from `author` over every link. `number` is its sequence number for
        flooding.
        """
        broadcast = BroadcastMessage(BroadcastId(author, number))
        self._apply_effects(author, self.peers[author].flood(broadcast))
        return broadcast.dot

    def run(self, duration_us: int) -> None:
        """Advance the simulation by `duration_us` microseconds."""
        end = self.now + duration_us
        heap = self._heap
        while heap and heap[0][0] <= end:
            self.now, _, name, sender, payload = heappop(heap)
            peer = self.peers.get(name)
            if peer is None:
                if sender is not None and payload is not None:
                    self._refuse_connection(name, sender)
            elif sender is None:
                assert isinstance(payload, tuple)
                self._apply_effects(name, peer.on_timer(payload, self.now))
            elif payload is None:
                self._apply_effects(name, peer.on_link_lost(sender, self.now))
            else:
                assert not isinstance(payload, tuple)
                self._apply_effects(name, peer.receive(payload, sender, self.now))
                if sender in self.dead and sender in peer.view.active:
                    self._refuse_connection(sender, name)
        self.now = end

    # --- inspecting the overlay ---------------------------------------------------------------

    def links(self) -> list[tuple[PeerId, PeerId]]:
        """Return the pairs of live peers in which at least one lists the other as a neighbour."""
        pairs = {
            (min(name, other), max(name, other))
            for name, peer in self.peers.items()
            for other in peer.view.active
            if other in self.peers
        }
        return sorted(pairs)

    def count_one_sided_links(self) -> int:
        """Count the links that only one end knows about, because the other end is dead or has no
        reverse link.
        """
        return sum(
            other not in self.peers or name not in self.peers[other].view.active
            for name, peer in self.peers.items()
            for other in peer.view.active
        )

    def count_connected_components(self) -> int:
        """Return the number of connected components among the live peers."""
        unvisited = dict.fromkeys(self.peers)
        count = 0
        while unvisited:
            count += 1
            name, _ = unvisited.popitem()
            frontier = [name]
            while frontier:
                for other in self.peers[frontier.pop()].view.active:
                    if other in unvisited:
                        del unvisited[other]
                        frontier.append(other)
        return count

    # --- effects ------------------------------------------------------------------------------

    def _apply_effects(self, name: PeerId, effects: list[OverlayEffect]) -> None:
        for effect in effects:
            if isinstance(effect, SendToPeer):
                self._send(name, effect.to, effect.message)
            elif isinstance(effect, SetOverlayTimer):
                self._schedule_event(effect.at, name, None, effect.timer)
            elif isinstance(effect, DeliverBroadcast | DuplicateBroadcast):
                for watcher in self.watchers:
                    watcher(self.now, name, effect)

    def _send(self, sender: PeerId, to: PeerId, message: OverlayMessage) -> None:
        self.sent[type(message).__name__] += 1
        channel = 0
        if isinstance(message, EagerPush | FloodCopy):
            self.sent_by[sender] += 1
            if self.air.channels > 1:
                author = message.broadcast.dot.author
                channel = 1 + crc32(author.encode()) % self.air.channels
        key = (sender, to, channel)
        at = max(self.now + self._random_delay_us(), self._last_arrival.get(key, 0) + 1)
        self._last_arrival[key] = at
        self._schedule_event(at, to, sender, message)

    def _random_delay_us(self) -> int:
        delays, rng = self.air, self._delays
        min_us, max_us = delays.latency_us
        if delays.tail and rng.random() < delays.tail:
            max_us = delays.tail_us
        return min_us + fast_randrange(rng, max_us - min_us + 1)

    def _refuse_connection(self, dead_peer: PeerId, caller: PeerId) -> None:
        """Schedule a connection failure for a peer that tried to reach a dead peer."""
        self._schedule_event(self.now + self._random_delay_us(), caller, dead_peer, None)

    def _schedule_event(
        self,
        at: TimeUs,
        name: PeerId,
        sender: PeerId | None,
        payload: OverlayMessage | OverlayTimer | None,
    ) -> None:
        self._sequence += 1
        heappush(self._heap, (at, self._sequence, name, sender, payload))
