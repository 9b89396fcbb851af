"""Delivery of topic messages to subscribers, and counting of subscribers across the cluster.

Normally a message crosses each link once, and the receiving node delivers it to all its
subscribers, as in Discord's Manifold. For comparison, a message can also be *scattered*, with one
copy on the network per subscriber, which is how sending to remote processes works in Erlang.

A subscriber is either a *listener*, which is connected to this node and receives every message
through `DeliverToListeners`, or a simulated subscriber, which is only counted. Listeners have the
lower subscriber numbers. The driver (`cluster.runtime`) queues messages for slow listeners, so a
listener can't block the node.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from cluster.config import SECOND, ObserveConfig, SpreadConfig, TimeUs
from cluster.facts.node import TopicDelivered, TopicPublished
from cluster.protocol.effects import PerSubscriberPublishResult
from cluster.protocol.inputs import PublishPerSubscriberCommand, RequestId
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import (
    TOPIC_CHARACTERS_MAX,
    BroadcastItem,
    Refusal,
    SubscriberMessage,
    SubscribersAnswer,
    SubscribersAsk,
)
from cluster.protocol.outbox import Outbox
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import TopicCounts

SubscriberCount = int


class _TokenBucket:
    """A token bucket with capacity for one second of tokens, counted in millionths of a token."""

    def __init__(self, tokens_per_s: int) -> None:
        self._per_s = tokens_per_s
        self._tokens = tokens_per_s * SECOND
        self._updated_at = 0

    def try_take(self, now: int, reserved_tokens: int = 0) -> bool:
        """Take one token and return True, or return False if fewer than `reserved_tokens` tokens would
        remain.
        """
        gained = max(0, now - self._updated_at) * self._per_s
        self._tokens = min(self._per_s * SECOND, self._tokens + gained)
        self._updated_at = now
        if self._tokens < (1 + reserved_tokens) * SECOND:
            return False
        self._tokens -= SECOND
        return True


class BroadcastTracing:
    """Selects a sample of broadcasts for tracing, and reports their path through the cluster as
    events.

    The publishing node marks up to `traced_broadcasts_per_s` messages per second with a timestamp.
    Every node reports the arrival of a marked message, up to `told_broadcasts_per_s` times per
    second. Half of the publishing node's budget is reserved for clients, so that rooms can't use
    all of it.
    """

    def __init__(self, out: Outbox, config: ObserveConfig) -> None:
        self._out = out
        self._reserve = -(-config.traced_broadcasts_per_s // 2)
        self._publish_budget = _TokenBucket(config.traced_broadcasts_per_s)
        self._delivery_budget = _TokenBucket(config.told_broadcasts_per_s)

    def timestamp_if_sampled(self, *, from_client: bool) -> TimeUs:
        """Return the trace timestamp for a new message, or 0 if the message shouldn't be traced."""
        now = self._out.now
        return now if self._publish_budget.try_take(now, 0 if from_client else self._reserve) else 0

    def report_arrival(
        self, item: BroadcastItem, sender: NodeId, subscriber_count: int, *, via_repair: bool
    ) -> None:
        """Report the publication or the first arrival of a message, if the message is traced."""
        out = self._out
        if not item.traced_at:
            return
        if sender == out.name:
            size = len(item.payload)
            out.emit(TopicPublished(format_topic(item.topic), item.number, size, subscriber_count))
        elif self._delivery_budget.try_take(out.now):
            out.emit(
                TopicDelivered(
                    topic=format_topic(item.topic),
                    origin=item.origin,
                    epoch=item.epoch,
                    number=item.number,
                    came_from=sender,
                    hops=item.hops,
                    subscribers=subscriber_count,
                    took_us=max(0, out.now - item.traced_at),
                    recovered=via_repair,
                )
            )

    def report_direct_sends(
        self, topic: str, payload_bytes: int, subscribers_by_node: Mapping[NodeId, int]
    ) -> None:
        """Emit a trace event for a message that was sent separately to each subscriber. The event
        is skipped if tracing has reached its rate limit.

        `subscribers_by_node` is the number of subscribers on each node.
        """
        out = self._out
        if self.timestamp_if_sampled(from_client=True):
            others = dict(sorted(subscribers_by_node.items()))
            local_count = others.pop(out.name, 0)
            out.emit(TopicPublished(format_topic(topic), 0, payload_bytes, local_count, others))


def format_topic(topic: str) -> str:
    """Format a topic name for display, replacing control characters that a terminal would
    interpret.
    """
    if topic.isprintable():
        return topic
    return "".join(c if c.isprintable() else "·" for c in topic)


class _TopicSubscribers(Struct):
    listeners: int = 0
    counted: int = 0

    @property
    def size(self) -> int:
        return self.listeners + self.counted


class Subscribers:
    """The subscribers to each topic on one node."""

    def __init__(
        self, out: Outbox, config: SpreadConfig, members: Membership, tracing: BroadcastTracing
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._tracing = tracing
        self._topics: dict[str, _TopicSubscribers] = {}

    def set_subscriber_count(self, topic: str, subscribers: int) -> Refusal | None:
        """Set the number of simulated subscribers to a topic on this node."""
        entry = self._topics.get(topic) or _TopicSubscribers()
        return self._update_topic(topic, _TopicSubscribers(entry.listeners, subscribers))

    def set_listener_count(self, topic: str, listeners: int) -> Refusal | None:
        """Set the number of listeners to a topic on this node."""
        entry = self._topics.get(topic) or _TopicSubscribers()
        return self._update_topic(topic, _TopicSubscribers(listeners, entry.counted))

    def _update_topic(self, topic: str, entry: _TopicSubscribers) -> Refusal | None:
        config = self._config
        if not 0 < len(topic) <= TOPIC_CHARACTERS_MAX:
            limit = f"a topic name must have 1 to {TOPIC_CHARACTERS_MAX} characters"
            return Refusal(400, "no such topic", limit)
        if entry.listeners < 0 or entry.counted < 0:
            return Refusal(400, "no such count", "the number of subscribers can't be negative")
        if entry.size > config.subscribers_max:
            limit = f"a topic can have at most {config.subscribers_max} subscribers on one node"
            return Refusal(413, "too many subscribers", limit)
        if topic not in self._topics and len(self._topics) >= config.topics_max:
            limit = f"a node can have subscribers to at most {config.topics_max} topics"
            return Refusal(503, "too many topics", limit)
        if entry.size:
            self._topics[topic] = entry
        else:
            self._topics.pop(topic, None)
        return None

    def topics_with_prefix(self, prefix: str) -> list[str]:
        """Return the topics that have subscribers on this node and start with `prefix`."""
        return [topic for topic in self._topics if topic.startswith(prefix)]

    def count(self, topic: str) -> int:
        entry = self._topics.get(topic)
        return entry.size if entry is not None else 0

    def topic_metrics(self, published_count: int, dropped_count: int) -> TopicCounts:
        topics = self._topics.values()
        return TopicCounts(
            len(topics), sum(entry.size for entry in topics), published_count, dropped_count
        )

    def deliver_broadcast(
        self, item: BroadcastItem, *, is_history: bool = False
    ) -> SubscriberCount:
        """Deliver a broadcast to this node's subscribers, and return their number. A message from
        before the node started is history, which doesn't count as a delivery.
        """
        entry = self._topics.get(item.topic)
        if entry is None:
            return 0
        if entry.listeners:
            self._out.deliver_to_listeners(item, is_history=is_history)
        if is_history:
            return 0
        self._out.delivered += entry.size
        return entry.size

    def report_missed(self, count: int, *, is_history: bool) -> None:
        """Notify this node's listeners of messages that were evicted before they arrived."""
        if any(entry.listeners for entry in self._topics.values()):
            self._out.report_missed(count, is_history=is_history)

    def on_direct_message(self, body: SubscriberMessage, sender: NodeId, sender_epoch: int) -> None:
        """Deliver a message to the single subscriber that it addresses, if that subscriber still
        exists.
        """
        entry = self._topics.get(body.topic) or _TopicSubscribers()
        if not 1 <= body.subscriber <= entry.size:
            return
        self._out.delivered += 1
        if body.subscriber <= entry.listeners:
            hops = 0 if sender == self._out.name else 1
            item = BroadcastItem(body.topic, sender, sender_epoch, 0, body.payload, hops)
            self._out.deliver_to_listeners(item, body.subscriber)

    def send_to_each(
        self, topic: str, payload: bytes, subscribers_by_node: Mapping[NodeId, int]
    ) -> Refusal | None:
        """Send a separate copy of a message to each subscriber. `subscribers_by_node` is each member's subscriber
        count.
        """
        config, out = self._config, self._out
        if sum(max(0, count) for count in subscribers_by_node.values()) > config.subscribers_max:
            limit = (
                "not published: a message can be sent separately to at most "
                f"{config.subscribers_max} subscribers"
            )
            return Refusal(413, "too many subscribers", limit)
        out.published += 1
        self._tracing.report_direct_sends(topic, len(payload), subscribers_by_node)
        for node in sorted(subscribers_by_node):
            for subscriber in range(1, subscribers_by_node[node] + 1):
                body = SubscriberMessage(topic, subscriber, payload)
                if node == out.name:
                    self.on_direct_message(body, node, out.epoch)
                elif node in self._members.records:
                    self._members.send(node, body)
        return None


CENSUS = ("spread", "census")


class _PendingCountQuery(Struct):
    """A message that is waiting for the other nodes to report their subscriber counts. It will then
    be sent separately to each subscriber.
    """

    request_id: RequestId
    command: PublishPerSubscriberCommand
    due: int
    waiting: list[NodeId]
    found: dict[NodeId, int]


class SubscriberCountQuery:
    """A query of every member's subscriber count, made before a message is sent separately to each
    subscriber.

    The counts aren't gossiped, because only this way of sending needs them. They aren't cached,
    because subscribers change without notice. A member that doesn't respond within
    `census_timeout_us` is skipped and listed in the reply.
    """

    def __init__(
        self, out: Outbox, config: SpreadConfig, members: Membership, subscribers: Subscribers
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._subscribers = subscribers
        self._pending: dict[int, _PendingCountQuery] = {}
        self._number = out.numbers

    def count_subscribers_and_send(
        self, request_id: RequestId, command: PublishPerSubscriberCommand
    ) -> None:
        """Query the subscriber counts, and send the message once all members respond or the query
        times out.
        """
        if len(self._pending) >= self._config.censuses_max:
            limit = (
                f"not published: {self._config.censuses_max} other messages are already waiting "
                "for subscriber counts"
            )
            self._out.reply(request_id, Refusal(503, "overload", limit))
            return
        self._number += 1
        others = sorted(self._members.peers(MemberState.SUSPECT))
        local_count = self._subscribers.count(command.topic)
        due = self._out.now + self._config.census_timeout_us
        counts = {self._out.name: local_count} if local_count else {}
        self._pending[self._number] = _PendingCountQuery(request_id, command, due, others, counts)
        for member in others:
            self._members.send(member, SubscribersAsk(self._number, command.topic))
        if len(self._pending) == 1:
            self._out.set_timer(CENSUS, due)
        if not others:
            self._finish_query(self._number)

    def on_count_request(self, body: SubscribersAsk, sender: NodeId) -> None:
        response = SubscribersAnswer(body.number, self._subscribers.count(body.topic))
        self._members.send(sender, response)

    def on_count_response(self, body: SubscribersAnswer, sender: NodeId) -> None:
        census = self._pending.get(body.number)
        if census is None or sender not in census.waiting:
            return
        census.waiting.remove(sender)
        if body.subscribers:
            census.found[sender] = body.subscribers
        if not census.waiting:
            self._finish_query(body.number)

    def finish_timed_out(self) -> None:
        for number in [n for n, census in self._pending.items() if census.due <= self._out.now]:
            self._finish_query(number)
        if self._pending:
            self._out.set_timer(CENSUS, min(census.due for census in self._pending.values()))

    def _finish_query(self, query_id: int) -> None:
        census = self._pending.pop(query_id)
        command, counts = census.command, dict(sorted(census.found.items()))
        refusal = self._subscribers.send_to_each(command.topic, command.payload, counts)
        self._out.reply(
            census.request_id, refusal or PerSubscriberPublishResult(counts, tuple(census.waiting))
        )
