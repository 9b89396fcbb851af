"""Publish/subscribe: each message is broadcast to all nodes, which deliver it to their subscribers.

Messages are pushed along a tree of the members, in at most one batch per link per
`flush_period_us`. They aren't acknowledged. Instead, each node periodically sends a
`BroadcastDigest` to another node, which responds with any missing messages. This is the lazy phase
of Plumtree (Leitao, Pereira, Rodrigues 2007, section 3.3), with digests in place of per-message
announcements. Some digests go to members that are marked as dead, so that messages are recovered
after an undetected network partition heals.

Messages aren't persisted. A message is lost if its origin fails before another node receives it.

A restarted node recovers the messages that its peers retain. Those from before its start are
*history*, which a subscriber receives only on request. Each node adds the time for which it held a
message to the message's age, so a node recognizes history without comparing two clocks.
"""

from __future__ import annotations

import hashlib
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from random import Random

from msgspec import Struct, field
from msgspec.structs import replace

from cluster.config import ObserveConfig, SpreadConfig, TimeUs
from cluster.facts.node import MessagesMissed
from cluster.node.streams.subscribers import BroadcastTracing, SubscriberCountQuery, Subscribers
from cluster.protocol.effects import TopicHistory
from cluster.protocol.inputs import (
    BroadcastRequest,
    PublishCommand,
    PublishPerSubscriberCommand,
    RequestId,
    SetBroadcastPeersCommand,
    SetListenerCountCommand,
    SubscribeCommand,
    TopicQuery,
)
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import (
    HOPS_MAX,
    TOPIC_CHARACTERS_MAX,
    BroadcastDigest,
    BroadcastItem,
    BroadcastItems,
    Refusal,
    StreamPosition,
)
from cluster.protocol.outbox import Outbox
from cluster.values.members import MemberState, NodeId


def tree_neighbours(
    members: Sequence[NodeId], me: NodeId, topic: str, fanout: int
) -> tuple[NodeId, ...]:
    """Return the neighbours of `me` in a topic's broadcast tree: its parent, followed by its
    children.

    `members` is the sorted list of members, including `me`. Each topic's hash selects its root, which
    spreads the load. The longest path has `2 * ceil(log(n) / log(branches))` links.

    Plumtree builds its tree by pruning links that deliver duplicates, which can disconnect a node
    when there are several publishers. Here, every node computes the same tree from the member list.
    While member lists differ, digests recover any messages that the tree misses.
    """
    if me not in members:
        return ()
    count = len(members)
    digest = hashlib.blake2b(topic.encode(), digest_size=8).digest()
    root = int.from_bytes(digest, "big") % count
    position = (members.index(me) - root) % count
    positions = [(position - 1) // fanout] if position else []
    positions += range(fanout * position + 1, min(count, fanout * position + fanout + 1))
    return tuple(members[(root + at) % count] for at in positions)


StreamKey = tuple[NodeId, int]
MissedCount = int


class RetainedMessage(Struct, frozen=True):
    """A retained message and the time at which it reached this node."""

    item: BroadcastItem
    received_at: int

    @property
    def published_at(self) -> TimeUs:
        """Latest time at which the message can have been published, by this node's clock."""
        return max(0, self.received_at - self.item.age_us)


class PublisherStream(Struct):
    """The messages that this node has received from one run of one publishing node (the origin).

    The origin numbers its messages consecutively from 1 across all topics. Topics use different
    trees, so messages can arrive out of order. A digest describes the stream with one number and
    the few received numbers above it.

    A stream per topic would make digests grow with the number of topics, and a thousand rooms would
    exceed `streams_max`. The drawback is that a gap in one topic counts against `early_max` for all
    topics of the origin.
    """

    floor: int = 0
    """Number up to which every message has been received or abandoned."""
    above: set[int] = field(default_factory=set[int])
    """Numbers of the messages that were received after a gap."""
    kept: dict[int, RetainedMessage] = field(default_factory=dict[int, RetainedMessage])
    forgotten: int = 0
    """Highest number of a message that has been evicted from `kept` or abandoned."""
    first: int = 0
    """Lowest number that was received. Earlier messages might be from before this node joined."""
    forgotten_published_at: TimeUs = 0
    """Latest time at which an evicted or abandoned message can have been published."""

    @property
    def highest_received_seq(self) -> int:
        return max(self.above, default=self.floor)

    def has_received(self, seq: int) -> bool:
        """Return whether the message with this number has been received or abandoned."""
        return seq <= self.floor or seq in self.above

    def mark_received(self, seq: int) -> None:
        self.first = min(self.first, seq) if self.first else seq
        self.above.add(seq)
        self._advance_contiguous_prefix()

    def skip_to(self, last_seq: int) -> MissedCount:
        """Stop waiting for messages up to the number `last_seq`, and return how many of them were
        missed.
        """
        received = sum(1 for number in self.above if number <= last_seq)
        missed = max(0, last_seq - max(self.floor, self.first - 1) - received)
        self.floor = max(self.floor, last_seq)
        self.above = {number for number in self.above if number > last_seq}
        self._advance_contiguous_prefix()
        return missed

    def mark_forgotten(self, seq: int, published_at: TimeUs) -> None:
        self.forgotten = max(self.forgotten, seq)
        self.forgotten_published_at = max(self.forgotten_published_at, published_at)

    def count_missing(self, position: StreamPosition) -> MissedCount:
        """Return how many of the messages in `position` haven't been received or abandoned."""
        received = sum(1 for number in self.above if number <= position.floor)
        missing_above = sum(1 for number in position.above if not self.has_received(number))
        return max(0, position.floor - self.floor) - received + missing_above

    def evicted_position(self, peer: PublisherStream) -> tuple[int, tuple[int, ...]]:
        """Return the `floor` and `above` of the messages that a peer must stop waiting for.

        Messages aren't evicted in the order of their numbers. The floor therefore ends before the
        first message that the peer can still receive, from this node or from another node.
        """
        floor = min(self.floor, self.forgotten)
        for number in self.kept:
            if number <= floor and not peer.has_received(number):
                floor = number - 1
        evicted = self.above.difference(self.kept)
        return floor, tuple(sorted(number for number in evicted if not peer.has_received(number)))

    def _advance_contiguous_prefix(self) -> None:
        while self.floor + 1 in self.above:
            self.floor += 1
            self.above.discard(self.floor)


class MessageLog:
    """A bounded log of recent messages, with a record of the older messages that were received."""

    def __init__(self, config: SpreadConfig) -> None:
        self._config = config
        self._streams: dict[StreamKey, PublisherStream] = {}
        self._topics: dict[str, dict[tuple[StreamKey, int], BroadcastItem]] = {}
        self._order: deque[tuple[StreamKey, int]] = deque()
        self._bytes = 0
        self._short_history_order: deque[tuple[StreamKey, int]] = deque()

    def __len__(self) -> int:
        return len(self._order) + len(self._short_history_order)

    def add_if_new(self, item: BroadcastItem, now: int) -> bool:
        """Add a message to the log. Return False if it is a duplicate or a limit prevents adding
        it.
        """
        key = (item.origin, item.epoch)
        stream = self._find_or_add_stream(key)
        if stream is None or item.number < 1 or stream.has_received(item.number):
            return False
        if len(stream.above) >= self._config.early_max and item.number != stream.floor + 1:
            return False
        stream.mark_received(item.number)
        stream.kept[item.number] = RetainedMessage(item, now)
        self._topics.setdefault(item.topic, {})[key, item.number] = item
        if item.topic in self._config.short_history_topics:
            self._short_history_order.append((key, item.number))
        else:
            self._order.append((key, item.number))
            self._bytes += len(item.payload)
        self._evict_excess()
        return True

    def _find_or_add_stream(self, key: StreamKey) -> PublisherStream | None:
        """Return a publisher's stream, or None if there is no space for it. If the log is full, a
        new stream replaces one that has no retained messages.
        """
        if key in self._streams:
            return self._streams[key]
        if len(self._streams) >= self._config.streams_max:
            empty = next((k for k, s in self._streams.items() if not s.kept), None)
            if empty is None:
                return None
            del self._streams[empty]
        stream = self._streams[key] = PublisherStream()
        return stream

    def _evict_excess(self) -> None:
        config = self._config
        while len(self._order) > config.kept_max or self._bytes > config.kept_bytes_max:
            evicted = self._evict(*self._order.popleft())
            self._bytes -= len(evicted.payload)
        while len(self._short_history_order) > config.short_history_max:
            self._evict(*self._short_history_order.popleft())

    def _evict(self, key: StreamKey, number: int) -> BroadcastItem:
        stream = self._streams[key]
        retained = stream.kept.pop(number)
        stream.mark_forgotten(number, retained.published_at)
        item = retained.item
        topic = self._topics[item.topic]
        del topic[key, number]
        if not topic:
            del self._topics[item.topic]
        return item

    def with_current_age(self, item: BroadcastItem, now: TimeUs) -> BroadcastItem:
        """Return a message whose age includes its time in this log, if it is still retained."""
        stream = self._streams.get((item.origin, item.epoch))
        if stream is None or item.number not in stream.kept:
            return item
        return replace(item, age_us=max(0, now - stream.kept[item.number].published_at))

    def history(self, topic: str) -> tuple[BroadcastItem, ...]:
        """Return the retained messages of a topic, in order of arrival."""
        return tuple(self._topics.get(topic, {}).values())

    # --- digest comparison ----------------------------------------------------------------------

    def stream_positions(self) -> tuple[StreamPosition, ...]:
        """Return a summary of the messages received from each publishing node, for use in a digest."""
        return tuple(
            StreamPosition(origin, epoch, stream.floor, tuple(sorted(stream.above)))
            for (origin, epoch), stream in self._streams.items()
        )

    def is_behind_peer(self, peer_positions: tuple[StreamPosition, ...]) -> bool:
        """Return whether a peer's digest includes a message that this node hasn't received."""
        for head in peer_positions:
            stream = self._streams.get((head.origin, head.epoch))
            if stream is None:
                return True
            gap = range(stream.floor + 1, head.floor + 1)
            if not all(map(stream.has_received, gap)):
                return True
            if not all(map(stream.has_received, head.above)):
                return True
        return False

    def messages_missing_from(
        self, peer_positions: tuple[StreamPosition, ...], cutoff_us: int
    ) -> Iterator[BroadcastItem]:
        """Yield the retained messages that a peer hasn't received, according to its digest. Skip
        messages that arrived after the time `cutoff_us`.
        """
        peer_heads = {(h.origin, h.epoch): h for h in peer_positions}
        for key, stream in self._streams.items():
            head = peer_heads.get(key) or StreamPosition(*key, 0)
            floor, above = head.floor, frozenset(head.above)
            span = range(max(floor, 0) + 1, stream.highest_received_seq + 1)
            numbers = span if len(span) <= len(stream.kept) else sorted(stream.kept)
            for number in numbers:
                kept = stream.kept.get(number)
                if (
                    kept is None
                    or number <= floor
                    or number in above
                    or kept.received_at > cutoff_us
                ):
                    continue
                yield kept.item

    def evicted_positions_peer_lacks(
        self,
        peer_positions: tuple[StreamPosition, ...],
        sent: Sequence[BroadcastItem] = (),
        now: TimeUs = 0,
    ) -> tuple[StreamPosition, ...]:
        """Find the messages that a peer is missing but that this node no longer keeps. Return one
        position for each affected publisher, so that the peer can stop waiting for those messages.

        `sent` has the messages that the peer receives in the same batch.
        """
        peer_streams: defaultdict[StreamKey, PublisherStream] = defaultdict(PublisherStream)
        for head in peer_positions:
            peer_streams[head.origin, head.epoch] = PublisherStream(head.floor, set(head.above))
        for item in sent:
            peer_streams[item.origin, item.epoch].mark_received(item.number)
        positions: list[StreamPosition] = []
        for key, stream in self._streams.items():
            peer = peer_streams[key]
            if stream.forgotten <= peer.floor:
                continue
            floor, above = stream.evicted_position(peer)
            if floor > peer.floor or above:
                age_us = max(0, now - stream.forgotten_published_at)
                positions.append(StreamPosition(*key, floor, above, age_us))
        return tuple(positions)

    def count_missing(self, position: StreamPosition) -> MissedCount:
        """Return how many of the messages in `position` this node is still waiting for."""
        stream = self._streams.get((position.origin, position.epoch), PublisherStream())
        return stream.count_missing(position)

    def skip_evicted_messages(self, position: StreamPosition, now: TimeUs = 0) -> MissedCount:
        """Stop waiting for the messages in `position`, because a peer no longer keeps them.

        Return the number of lost messages that follow a received message. The earlier messages
        might have been published before this node joined.
        """
        stream = self._find_or_add_stream((position.origin, position.epoch))
        if stream is None:
            return 0
        space = max(0, self._config.early_max - len(stream.above))
        abandoned = [number for number in position.above if not stream.has_received(number)][:space]
        stream.above.update(abandoned)
        stream.mark_forgotten(max([position.floor, *abandoned]), now - position.age_us)
        missed = stream.skip_to(position.floor)
        if not stream.first:
            return 0
        return missed + sum(1 for number in abandoned if number > stream.first)


FLUSH = ("spread", "flush")
EXCHANGE = ("spread", "exchange")
ITEM_BYTES = 64
"""Approximate size of a message without its payload, in bytes."""


class Topics:
    """The component that publishes, forwards and recovers one node's broadcast messages."""

    def __init__(
        self,
        out: Outbox,
        config: SpreadConfig,
        trace_config: ObserveConfig,
        members: Membership,
        rng: Random,
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._rng = rng
        self._number = 0
        self._queues: dict[NodeId, list[BroadcastItem]] = {}
        self._flushed: dict[NodeId, int] = {}
        self._flush_due = 0
        self._exchange_started = False
        self._exchanges = 0
        self._trees: dict[str, tuple[NodeId, ...]] = {}
        self._trees_version = -1
        self.started_at: TimeUs = 0
        self.ledger = MessageLog(config)
        self._tracing = BroadcastTracing(out, trace_config)
        self.subscribers = Subscribers(out, config, members, self._tracing)
        self.census = SubscriberCountQuery(out, config, members, self.subscribers)
        self.given_links: tuple[NodeId, ...] = ()
        """Neighbours that an operator configured, or an empty tuple to use the broadcast tree."""

    def _next_digest_delay_us(self) -> int:
        period = self._config.exchange_period_us
        return period - period // 8 + self._rng.randint(0, period // 4)

    def on_timer(self, timer: str) -> None:
        match timer:
            case "flush":
                self.flush()
            case "census":
                self.census.finish_timed_out()
            case _:
                self.send_periodic_digest()

    # --- requests -----------------------------------------------------------------------------

    def handle_request(self, request_id: RequestId, request: BroadcastRequest) -> None:
        if not isinstance(request, PublishPerSubscriberCommand):
            self._out.reply(request_id, self._handle_request(request))
        elif refusal := self._validate(request.topic, request.payload):
            self._out.reply(request_id, refusal)
        else:
            self.census.count_subscribers_and_send(request_id, request)

    def _handle_request(
        self,
        request: PublishCommand
        | SubscribeCommand
        | SetListenerCountCommand
        | TopicQuery
        | SetBroadcastPeersCommand,
    ) -> BroadcastItem | Refusal | TopicHistory | None:
        match request:
            case PublishCommand(topic, payload, direct_copies) if direct_copies:
                refusal = self._validate(topic, payload)
                return refusal or self.subscribers.send_to_each(topic, payload, direct_copies)
            case PublishCommand(topic, payload):
                return self._validate(topic, payload) or self._publish(
                    topic, payload, from_client=True
                )
            case SubscribeCommand(topic, subscribers):
                return self.subscribers.set_subscriber_count(topic, subscribers)
            case SetListenerCountCommand(topic, listeners):
                return self.subscribers.set_listener_count(topic, listeners)
            case TopicQuery(topic):
                return TopicHistory(self.ledger.history(topic))
            case SetBroadcastPeersCommand(links):
                self.given_links = tuple(n for n in links if n != self._members.me)
                return None

    def _validate(self, topic: str, payload: bytes) -> Refusal | None:
        config = self._config
        if not 0 < len(topic) <= TOPIC_CHARACTERS_MAX:
            limit = f"a topic name must have 1 to {TOPIC_CHARACTERS_MAX} characters"
            return Refusal(400, "no such topic", limit)
        if len(payload) > config.payload_bytes_max:
            limit = f"a message can have at most {config.payload_bytes_max} bytes"
            return Refusal(413, "message too long", limit)
        if self._members.leaving:
            return Refusal(
                503, "leaving", "not published: this node is leaving the cluster; use another node"
            )
        return None

    def publish_internal(self, topic: str, payload: bytes) -> None:
        """Publish a message for an internal component of the node. If the message exceeds a limit
        or is otherwise invalid, drop it silently.
        """
        if self._validate(topic, payload) is None:
            self.publish(topic, payload)

    # --- publishing and forwarding ------------------------------------------------------------

    def publish(self, topic: str, payload: bytes) -> BroadcastItem:
        """Publish a message from an internal component without checking limits, and return it."""
        return self._publish(topic, payload, from_client=False)

    def _publish(self, topic: str, payload: bytes, *, from_client: bool) -> BroadcastItem:
        out = self._out
        out.published += 1
        self._number += 1
        traced_at = self._tracing.timestamp_if_sampled(from_client=from_client)
        item = BroadcastItem(topic, out.name, out.epoch, self._number, payload, 0, traced_at)
        if self._deliver_if_new(item, out.name):
            self._queue_for_neighbours([item], out.name)
        return item

    def on_broadcast_items(self, body: BroadcastItems, sender: NodeId) -> None:
        """Deliver the new messages in a batch, and forward them to every neighbour except the
        sender. Recovered messages aren't forwarded, because each neighbour recovers what it lacks.
        """
        received = [replace(item, hops=min(HOPS_MAX, item.hops + 1)) for item in body.items]
        new_items = [
            item
            for item in received
            if self._deliver_if_new(item, sender, via_repair=body.recovered)
        ]
        for position in body.gone:
            self._abandon_evicted(position)
        if not body.recovered:  # The neighbours usually have the messages of a repair.
            self._queue_for_neighbours(new_items, sender)
        if new_items and body.more:
            self._send_digest(sender, is_reply=True)

    def _abandon_evicted(self, position: StreamPosition) -> None:
        missing = self.ledger.count_missing(position)
        if not missing:
            return
        is_history = self._is_history(position.age_us)
        self.subscribers.report_missed(missing, is_history=is_history)
        missed = self.ledger.skip_evicted_messages(position, self._out.now)
        if missed and not is_history:
            self._out.emit(MessagesMissed(position.origin, missed))

    def _is_history(self, age_us: int) -> bool:
        """Return whether a message of this age was published before this node started."""
        return age_us > max(0, self._out.now - self.started_at)

    def _deliver_if_new(
        self, item: BroadcastItem, sender: NodeId, *, via_repair: bool = False
    ) -> bool:
        if not self.ledger.add_if_new(item, self._out.now):
            return False
        subscribers = self.subscribers.deliver_broadcast(
            item, is_history=self._is_history(item.age_us)
        )
        self._tracing.report_arrival(item, sender, subscribers, via_repair=via_repair)
        if not self._exchange_started:
            self._exchange_started = True
            self._out.set_timer(EXCHANGE, self._out.now + self._next_digest_delay_us())
        return True

    def broadcast_neighbours(self, topic: str) -> tuple[NodeId, ...]:
        """Return the neighbours to which this node forwards a topic's messages."""
        if self.given_links:
            return self.given_links
        if (
            self._trees_version != self._members.version
            or len(self._trees) >= self._config.trees_max
        ):
            self._trees_version = self._members.version
            self._trees.clear()
        links = self._trees.get(topic)
        if links is None:
            me = self._members.me
            names = sorted([*self._members.peers(MemberState.SUSPECT), me])
            links = self._trees[topic] = tree_neighbours(names, me, topic, self._config.branches)
        return links

    def _queue_for_neighbours(self, items: list[BroadcastItem], sender: NodeId) -> None:
        touched: dict[NodeId, None] = {}
        for item in items:
            for link in self.broadcast_neighbours(item.topic):
                if link in (sender, item.origin) or link not in self._members.records:
                    continue
                queue = self._queues.setdefault(link, [])
                if len(queue) < self._config.queue_max:
                    queue.append(item)  # A message that doesn't fit is recovered by a digest.
                touched[link] = None
        for link in touched:
            due = self._flushed.get(link, -self._config.flush_period_us)
            due += self._config.flush_period_us
            if due <= self._out.now:
                self._flush_peer_queue(link)
            elif not self._flush_due or due < self._flush_due:
                self._flush_due = due
                self._out.set_timer(FLUSH, due)

    def flush(self) -> None:
        """Send the queued messages on every link whose flush interval has elapsed."""
        period, now = self._config.flush_period_us, self._out.now
        for link in [n for n in self._queues if self._flushed.get(n, 0) + period <= now]:
            self._flush_peer_queue(link)
        waiting = [self._flushed.get(link, now) + period for link in self._queues]
        self._flush_due = min(waiting, default=0)
        if waiting:
            self._out.set_timer(FLUSH, self._flush_due)

    def _flush_peer_queue(self, peer: NodeId) -> None:
        items = self._queues.pop(peer, [])
        if items and self._members.state(peer) is not None:
            self._flushed[peer] = self._out.now
            for page in self._paginate(items):
                self._members.send(peer, BroadcastItems(page.items))

    def _paginate(self, items: Iterable[BroadcastItem]) -> Iterator[BroadcastItems]:
        """Yield at least one batch. Every batch except the last has `more` set."""
        page: list[BroadcastItem] = []
        size = 0
        for item in items:
            if page and size + len(item.payload) > self._config.page_bytes:
                yield BroadcastItems(tuple(page), more=True)
                page, size = [], 0
            page.append(self.ledger.with_current_age(item, self._out.now))
            size += len(item.payload) + ITEM_BYTES
        yield BroadcastItems(tuple(page))

    # --- digest exchange ----------------------------------------------------------------------

    def send_periodic_digest(self) -> None:
        """Send a digest to a random member, and schedule the next exchange."""
        self._out.set_timer(EXCHANGE, self._out.now + self._next_digest_delay_us())
        if self._members.leaving:
            return
        self._exchanges += 1
        others = self._members.peers(MemberState.SUSPECT)
        dead = [n for n in self._members.peers(MemberState.REMOVED) if n not in others]
        if dead and (not others or self._exchanges % self._config.exchange_gone_every == 0):
            others = dead
        if others:
            self._send_digest(self._rng.choice(others), is_reply=False)

    def _send_digest(self, to: NodeId, *, is_reply: bool) -> None:
        self._members.send(to, BroadcastDigest(self.ledger.stream_positions(), is_reply))

    def on_digest(self, body: BroadcastDigest, sender: NodeId) -> None:
        """Send a peer the messages that it is missing according to its digest. If this node is
        missing messages too, send a digest back.

        Recent messages are skipped, because they may still be in flight along the tree.
        """
        before = self._out.now - self._config.exchange_settle_us
        page = next(self._paginate(self.ledger.messages_missing_from(body.heads, before)))
        gone = self.ledger.evicted_positions_peer_lacks(body.heads, page.items, self._out.now)
        if page.items or gone:
            self._members.send(sender, replace(page, gone=gone, recovered=True))
        if not body.answer and self.ledger.is_behind_peer(body.heads):
            self._send_digest(sender, is_reply=True)
