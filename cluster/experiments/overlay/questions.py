"""A workload of questions and answers, which counts the answers that arrive before their question."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from cluster.config import MS, SECOND, CausalConfig
from cluster.experiments.overlay.causal_order import CausalDeliveryBuffer
from cluster.experiments.overlay.messages import (
    BroadcastId,
    DeliverBroadcast,
    DuplicateBroadcast,
    PeerId,
)
from cluster.experiments.overlay.world import OverlaySimulation

QUESTIONS: Final = 12
ANSWERS: Final = 3
"""Number of peers that answer each question."""
EVERY_US: Final = 150 * MS
QUESTIONS_SETTLE_US: Final = 6 * SECOND
"""Microseconds to run after the last question, so that all missing broadcasts are recovered."""


class CausalOrderResult(Struct):
    """The results of a `CausalOrderExperiment` experiment. The counts show how often a peer read an answer
    before its question.
    """

    questions: int = 0
    answers: int = 0
    """Number of answers that were published."""
    read: int = 0
    """Number of times that a peer read an answer."""
    too_early: int = 0
    """Number of times that a peer read an answer before its question."""
    unread: int = 0
    """Number of (peer, answer) pairs in which the peer never read the answer."""
    held_back: int = 0
    """Number of times that a broadcast had to wait for a dependency, summed over all peers."""
    waiting_most: int = 0
    """Largest number of broadcasts that waited at one peer at the same time."""
    refused: int = 0


class CausalOrderExperiment:
    """An experiment that counts how often a peer reads an answer before its question.

    Random peers broadcast questions, and other peers answer as soon as they read them. Peers read
    broadcasts in causal order if `causal_delivery` is true, and in order of arrival otherwise.
    """

    def __init__(self, world: OverlaySimulation, *, causal_delivery: bool) -> None:
        self._world = world
        self._ordered = causal_delivery
        delivered = {
            n: last for n, p in world.peers.items() if (last := p.next_broadcast_id().number - 1)
        }
        self._causal_buffers = {
            name: CausalDeliveryBuffer(name, CausalConfig(), delivered) for name in world.peers
        }
        self._read: dict[PeerId, set[BroadcastId]] = {name: set() for name in world.peers}
        self._answerers: dict[BroadcastId, tuple[PeerId, ...]] = {}
        """The peers that will answer each question."""
        self._answers: dict[BroadcastId, BroadcastId] = {}
        """The question that each answer belongs to."""
        self._counts = CausalOrderResult()

    def run(self) -> CausalOrderResult:
        """Publish the questions, run until all broadcasts have spread, and return the counts."""
        world, count = self._world, self._counts
        world.watchers.append(self._on_delivery)
        rng = world.random.stream("questions")
        names = list(world.peers)
        for _ in range(QUESTIONS):
            asker, *answerers = rng.sample(names, 1 + ANSWERS)
            dot = self._publish_broadcast(asker, b"?")
            self._answerers[dot] = tuple(answerers)
            count.questions += 1
            world.run(EVERY_US)
        world.run(QUESTIONS_SETTLE_US)
        world.watchers.remove(self._on_delivery)
        count.unread = sum(dot not in read for read in self._read.values() for dot in self._answers)
        count.held_back = sum(buffer.held_back for buffer in self._causal_buffers.values())
        count.refused = sum(buffer.refused for buffer in self._causal_buffers.values())
        return count

    def _publish_broadcast(self, author: PeerId, body: bytes) -> BroadcastId:
        broadcast = self._causal_buffers[author].try_create_broadcast(
            self._world.peers[author].next_broadcast_id(), body
        )
        assert broadcast is not None, "a broadcast exceeded the limit on dependencies"
        self._read[author].add(broadcast.dot)
        return self._world.send_along_tree(author, broadcast)

    def _on_delivery(
        self, _now: int, peer: PeerId, effect: DeliverBroadcast | DuplicateBroadcast
    ) -> None:
        if isinstance(effect, DuplicateBroadcast) or effect.sender == peer:
            return
        buffer, broadcast = self._causal_buffers[peer], effect.broadcast
        deliverable = buffer.receive(broadcast)
        self._counts.waiting_most = max(self._counts.waiting_most, buffer.buffered_count)
        if not self._ordered:
            self._on_broadcast_read(peer, broadcast.dot)
        elif isinstance(deliverable, list):
            for ready in deliverable:
                self._on_broadcast_read(peer, ready.dot)

    def _on_broadcast_read(self, peer: PeerId, broadcast_id: BroadcastId) -> None:
        read = self._read[peer]
        read.add(broadcast_id)
        question = self._answers.get(broadcast_id)
        if question is not None:
            self._counts.read += 1
            self._counts.too_early += question not in read
        if peer in self._answerers.get(broadcast_id, ()):
            self._answers[self._publish_broadcast(peer, b"!")] = broadcast_id
            self._counts.answers += 1
