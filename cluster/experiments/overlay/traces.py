"""Traces of a broadcast: when each peer received it, and from which peer."""

from __future__ import annotations

from bisect import bisect_right

import msgspec
from msgspec import Struct

from cluster.experiments.overlay.messages import (
    BroadcastId,
    DeliverBroadcast,
    DuplicateBroadcast,
    PeerId,
)
from cluster.experiments.overlay.world import OverlaySimulation

NEVER = -1
NOBODY = -1


class BroadcastTrace(Struct, frozen=True):
    """The path of one broadcast: when each peer received it, and from which peer.

    Peers are numbered in order of creation. `reached`, `parent` and `tree` are indexed by peer,
    including dead peers. Times are in microseconds since the broadcast was published.
    """

    title: str
    source: int
    reached: tuple[int, ...]
    """Time at which each peer received the broadcast, or `NEVER`."""
    parent: tuple[int, ...]
    """Peer from which each peer received the broadcast, or `NOBODY` for the source and unreached
    peers.
    """
    tree: tuple[int, ...]
    """Parent of each peer in the diagram's layout. It can come from an earlier trace, so that the
    peers keep their positions.
    """
    grafted: tuple[int, ...] = msgspec.field(name="mended")
    """Peers that received the broadcast over a link that was not in the tree when it was published.
    """
    dead: tuple[int, ...]
    duplicates_us: tuple[int, ...] = msgspec.field(name="again")
    """Arrival times of the duplicate copies."""
    links: int
    """Number of links between live peers when the recording started."""
    live_at_start: int = msgspec.field(name="among")
    """Number of live peers when the recording started."""
    most_sent: int
    """Number of copies that the busiest peer sent."""

    @property
    def live_peer_count(self) -> int:
        """Number of live peers, including the source."""
        return len(self.reached) - len(self.dead)

    @property
    def duration_us(self) -> int:
        """Microseconds until the last peer received the broadcast."""
        return max(self.reached)

    @property
    def last_arrival_us(self) -> int:
        """Microseconds until the last copy arrived, including duplicates."""
        return max(self.duration_us, self.duplicates_us[-1] if self.duplicates_us else 0)

    def count_peers_reached_by(self, at_us: int) -> int:
        """Return the number of peers that have received the broadcast by time `at_us`."""
        return sum(0 <= at <= at_us for at in self.reached)

    def count_duplicates_by(self, at_us: int) -> int:
        """Return the number of duplicate copies that have arrived by time `at_us`."""
        return bisect_right(self.duplicates_us, at_us)

    @property
    def delivery_count(self) -> int:
        """Number of peers that received the broadcast, excluding the source."""
        return self.count_peers_reached_by(self.duration_us) - 1

    def hops_per_peer(self) -> tuple[int, ...]:
        """Return the number of hops that the broadcast took to each peer, or `NEVER` if it didn't
        arrive.
        """
        return tree_depths(self.parent, self.source)


def tree_depths(parents: tuple[int, ...], root: int) -> tuple[int, ...]:
    """Return each peer's depth in the tree that `parents` describes, where `root` is the root. A
    peer that isn't connected to the root has the depth `NEVER`.
    """
    distances: list[int] = [NEVER] * len(parents)
    distances[root] = 0
    for peer in range(len(parents)):
        path: list[int] = []
        current = peer
        while (
            distances[current] == NEVER and parents[current] != NOBODY and len(path) <= len(parents)
        ):
            path.append(current)
            current = parents[current]
        if distances[current] != NEVER:
            for steps, ancestor in enumerate(reversed(path), 1):
                distances[ancestor] = distances[current] + steps
    return tuple(distances)


class BroadcastRecorder:
    """A recorder that builds a `BroadcastTrace` for one broadcast at a time."""

    def __init__(self, world: OverlaySimulation) -> None:
        self._world = world
        self._dot: BroadcastId | None = None
        self._began = 0
        self._reached: dict[PeerId, tuple[int, PeerId]] = {}
        self._duplicate_times: list[int] = []
        self._eager: dict[PeerId, frozenset[PeerId]] = {}
        self._links = self._live_count = 0
        world.watchers.append(self._on_delivery)

    def begin(self) -> None:
        """Start recording the next broadcast that any peer delivers."""
        world = self._world
        self._dot = None
        self._began = world.now
        self._reached = {}
        self._duplicate_times = []
        self._eager = {n: frozenset(p.tree.eager) for n, p in world.peers.items()}
        self._links, self._live_count = len(world.links()), len(world.peers)
        world.sent_by.clear()

    def finish(self, title: str, layout_from: BroadcastTrace | None = None) -> BroadcastTrace:
        """Stop recording, and return a trace of how the broadcast spread. If another trace is
        passed as `layout_from`, the new trace reuses its diagram layout.
        """
        names = sorted([*self._world.peers, *self._world.dead])
        numbers = {name: number for number, name in enumerate(names)}
        reached = [NEVER] * len(names)
        parent = [NOBODY] * len(names)
        repaired_peers: list[int] = []
        source = 0
        for name, (at, sender) in self._reached.items():
            number = numbers[name]
            reached[number] = at
            if sender == name:
                source = number
                continue
            parent[number] = numbers[sender]
            if name not in self._eager.get(sender, ()):
                repaired_peers.append(number)
        return BroadcastTrace(
            title=title,
            source=source,
            reached=tuple(reached),
            parent=tuple(parent),
            tree=layout_from.tree if layout_from is not None else tuple(parent),
            grafted=tuple(sorted(repaired_peers)),
            dead=tuple(numbers[name] for name in sorted(self._world.dead)),
            duplicates_us=tuple(self._duplicate_times),
            links=self._links,
            live_at_start=self._live_count,
            most_sent=max(self._world.sent_by.values(), default=0),
        )

    def _on_delivery(
        self, now: int, peer: PeerId, effect: DeliverBroadcast | DuplicateBroadcast
    ) -> None:
        if isinstance(effect, DeliverBroadcast):
            if self._dot is None:
                self._dot = effect.broadcast.dot
            if effect.broadcast.dot == self._dot:
                self._reached[peer] = (now - self._began, effect.sender)
        elif effect.dot == self._dot:
            self._duplicate_times.append(now - self._began)
