"""In-process consumers of a node's facts and topic messages.

Each consumer reads from a bounded buffer, so a slow consumer never blocks the node. A topic
listener that falls behind loses the oldest messages and receives a count of them.
"""

from __future__ import annotations

import asyncio
from bisect import bisect_right
from collections import deque
from collections.abc import Callable
from typing import Final, Protocol

from cluster.config import SECOND, SpreadConfig
from cluster.facts.envelope import Fact
from cluster.facts.node import FactsLost
from cluster.protocol.messages import BroadcastItem
from cluster.values.members import EpochAndSeq, NodeId
from cluster.values.snapshot import DroppedMessageCount

FactLogPosition = int


class FactLog:
    """A ring buffer of the latest events (facts) that a node reported, shared by any number of
    observers.

    Each observer has only a position in the log, not its own queue. A slow observer finds that its
    position was overwritten and learns how many facts it missed, at no cost to the node. Positions
    count appended facts and are independent of the facts' sequence numbers.
    """

    def __init__(self, facts_max: int) -> None:
        self._facts_max = facts_max
        self._ring: list[Fact] = []
        self._end = 0
        self._changed = asyncio.Event()
        self.closed = False

    @property
    def end_position(self) -> int:
        """The position of the next fact."""
        return self._end

    @property
    def start_position(self) -> int:
        """The position of the oldest fact in the log."""
        return self._end - len(self._ring)

    def append(self, fact: Fact) -> None:
        if len(self._ring) < self._facts_max:
            self._ring.append(fact)
        else:
            self._ring[self._end % self._facts_max] = fact
        self._end += 1
        self._changed.set()

    def read(self, position: int, facts_max: int) -> list[Fact]:
        """Return up to `facts_max` facts starting at `position`, which must still be in the log."""
        stop = min(self._end, position + facts_max)
        count = stop - position
        if count <= 0:
            return []
        first = position % self._facts_max
        facts = self._ring[first : first + count]
        return facts + self._ring[: count - len(facts)]

    def position_after_seq(self, seq: int) -> int | None:
        """Return the log position at which a reader should resume. `seq` is the sequence number of
        the last event that the reader received. Return None if reading can't resume from that
        event.
        """
        if not self._ring:
            return self._end if seq == 0 else None
        ring, size, start = self._ring, self._facts_max, self.start_position
        if not ring[start % size].seq - 1 <= seq <= ring[(self._end - 1) % size].seq:
            return None
        return bisect_right(range(self._end), seq, start, key=lambda at: ring[at % size].seq)

    async def wait_for_fact_at(self, position: int) -> None:
        """Wait until a fact is available at `position` or the log is closed."""
        while self._end <= position and not self.closed:
            self._changed.clear()
            await self._changed.wait()

    def close(self) -> None:
        self.closed = True
        self._changed.set()


class FactLogOwner(Protocol):
    """The interface through which an observer accesses a node's event log and snapshots."""

    name: NodeId
    epoch: int
    log: FactLog

    async def snapshot(self) -> tuple[Fact, FactLogPosition]:
        """Return a snapshot of the node's state and a position in the event log. The events from
        that position onward occurred after the snapshot.
        """
        ...


class StoppedError(Exception):
    """The node has stopped."""


class FactLogReader:
    """A reader of a node's log of events (facts).

    The reader starts with a snapshot, or resumes after the last fact that it received. If the next
    facts were overwritten, it returns `FactsLost` followed by a new snapshot.
    """

    def __init__(self, node: FactLogOwner, since: EpochAndSeq | None) -> None:
        self._node = node
        self._position: int | None = None
        """Position of the next fact to read, or None if a snapshot is needed."""
        self._last_seq: int | None = None
        """Sequence number of the last fact received, or None if none was received from this boot.
        """
        self._gap = since is not None
        """Whether the next snapshot must be preceded by `FactsLost`."""
        if since is not None and since[0] == node.epoch:
            self._last_seq = since[1]
            self._position = node.log.position_after_seq(since[1])

    async def read(self, facts_max: int) -> list[Fact]:
        """Wait for facts and return up to `facts_max`. Return an empty list after the node has
        stopped.
        """
        log = self._node.log
        if self._position is not None:
            await log.wait_for_fact_at(self._position)
        if self._position is None or self._position < log.start_position:
            return await self._restart_from_snapshot()
        facts = log.read(self._position, facts_max)
        self._position += len(facts)
        if facts:
            self._last_seq = facts[-1].seq
        return facts

    async def _restart_from_snapshot(self) -> list[Fact]:
        missed = self._gap or self._position is not None
        try:
            snapshot, self._position = await self._node.snapshot()
        except StoppedError:
            return []
        last_seq, self._last_seq, self._gap = self._last_seq, snapshot.seq, False
        if not missed:
            return [snapshot]
        # The number of facts that were missed from an earlier boot is unknown.
        count = 0 if last_seq is None else max(0, snapshot.seq - last_seq)
        node = self._node
        lost = FactsLost(count)
        # Like a snapshot, the notice has the sequence number of the last fact that it covers.
        envelope = Fact(node.name, node.epoch, snapshot.seq, snapshot.at, snapshot.hlc, lost)
        return [envelope, snapshot]


ListenerCount = int
READ_MAX: Final = 64
"""Maximum number of messages that one read removes from a listener's queue."""


class TopicListener:
    """One subscriber in this process, with a bounded queue."""

    def __init__(
        self,
        topic: str,
        config: SpreadConfig,
        on_close: Callable[[TopicListener], None],
        *,
        with_history: bool = False,
    ):
        self.topic = topic
        self.with_history = with_history
        self.closed = False
        self.dropped = 0
        """Number of dropped messages that have not been reported to the subscriber yet."""
        self._config = config
        self._on_close = on_close
        self._queue: deque[BroadcastItem] = deque()
        self._bytes = 0
        self._full_since = 0.0
        """Event loop time at which the queue exceeded its limit, or 0 if it is within the limit."""
        self._changed = asyncio.Event()

    def deliver(self, item: BroadcastItem) -> DroppedMessageCount:
        """Queue a message, and return the number of older messages that were dropped to make space."""
        self._queue.append(item)
        self._bytes += len(item.payload)
        config, drop_count = self._config, 0
        if self._queue_exceeds(config.listener_queue_max, config.listener_bytes_max):
            now = asyncio.get_running_loop().time()
            self._full_since = self._full_since or now
            if now - self._full_since >= config.listener_patience_us / SECOND:
                drop_count = self._drop_oldest(config.listener_queue_max, config.listener_bytes_max)
            else:
                drop_count = self._drop_oldest(config.kept_max, config.kept_bytes_max)
        self.dropped += drop_count
        self._changed.set()
        return drop_count

    def report_missed(self, count: int) -> None:
        """Notify the subscriber of messages that never reached the queue."""
        self.dropped += count
        self._changed.set()

    def _queue_exceeds(self, items_max: int, bytes_max: int) -> bool:
        """Return whether the queue exceeds either limit. A single message may have any size."""
        return len(self._queue) > 1 and (len(self._queue) > items_max or self._bytes > bytes_max)

    def _drop_oldest(self, items_max: int, bytes_max: int) -> DroppedMessageCount:
        """Drop the oldest messages until the queue is within the limits, and return how many were
        dropped.
        """
        drop_count = 0
        while self._queue_exceeds(items_max, bytes_max):
            self._bytes -= len(self._queue.popleft().payload)
            drop_count += 1
        return drop_count

    async def read(self) -> tuple[DroppedMessageCount, list[BroadcastItem]]:
        """Wait for messages. Return the number of messages dropped since the last read, and the
        next batch of messages.

        The result is (0, []) once the listener is closed and its queue is drained.
        """
        while not (self._queue or self.dropped or self.closed):
            self._changed.clear()
            await self._changed.wait()
        items = [self._queue.popleft() for _ in range(min(READ_MAX, len(self._queue)))]
        self._bytes -= sum(len(item.payload) for item in items)
        if not self._queue_exceeds(
            self._config.listener_queue_max, self._config.listener_bytes_max
        ):
            self._full_since = 0.0
        dropped, self.dropped = self.dropped, 0
        return dropped, items

    def close(self) -> None:
        """Close the listener. Messages that are already queued can still be read."""
        if not self.closed:
            self.closed = True
            self._on_close(self)
            self._changed.set()


class TopicListeners:
    def __init__(
        self, config: SpreadConfig, on_listener_closed: Callable[[str, ListenerCount], None]
    ) -> None:
        self._config = config
        self._on_listener_closed = on_listener_closed
        self._topics: dict[str, list[TopicListener]] = {}
        self._missed = 0

    def subscribe(
        self, topic: str, *, with_history: bool = False
    ) -> tuple[TopicListener, ListenerCount]:
        """Add a listener to a topic. Return the listener and the number of listeners that the topic
        now has.
        """
        listener = TopicListener(
            topic, self._config, self._remove_listener, with_history=with_history
        )
        listeners = self._topics.setdefault(topic, [])
        listeners.append(listener)
        return listener, len(listeners)

    def _remove_listener(self, listener: TopicListener) -> None:
        listeners = self._topics.get(listener.topic)
        if listeners is None:
            return
        listeners.remove(listener)
        if not listeners:
            del self._topics[listener.topic]
        self._on_listener_closed(listener.topic, len(listeners))

    def deliver(
        self, item: BroadcastItem, listener_number: int, *, is_history: bool = False
    ) -> None:
        """Deliver a message to the listeners of its topic. If `listener_number` is 0, all listeners receive
        the message. Otherwise, `listener_number` selects a single listener, counting from 1.
        """
        listeners = self._topics.get(item.topic, [])
        for listener in (
            listeners[listener_number - 1 : listener_number] if listener_number else listeners
        ):
            if listener.with_history or not is_history:
                self._missed += listener.deliver(item)

    def report_missed(self, count: int, *, is_history: bool) -> None:
        """Notify the listeners of every topic of messages that never reached this node."""
        for listeners in self._topics.values():
            for listener in listeners:
                if listener.with_history or not is_history:
                    listener.report_missed(count)

    def take_missed_count(self) -> int:
        """Return the number of messages that slow listeners have lost since the last call."""
        missed, self._missed = self._missed, 0
        return missed

    def close_all(self) -> None:
        topics, self._topics = self._topics, {}
        for listeners in topics.values():
            for listener in listeners:
                listener.close()
