"""Describes one node: its state in a sentence, and its current metrics beside their usual values.

The usual value of a metric is its mean over the node's last minute, without the last few seconds. For a
node that isn't reporting, only the views and hints of its peers are described.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from itertools import islice
from typing import Final

from msgspec import Struct

from cluster.config import SECOND
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.data.hint_backlogs import pending_hints
from cluster.observe.state.nodes.agreement import MemberViews, is_live, member_agreement
from cluster.observe.state.nodes.member_views import alive_votes_and_peer_count
from cluster.observe.state.nodes.node_states import node_state, state_predicate
from cluster.observe.state.rates import (
    ALL_KINDS,
    complete_slots,
    counted_rate,
    current_latency,
    current_rate,
    format_latency,
    latency_series,
    total_series,
)
from cluster.observe.traces.causal_trace import LATE_US
from cluster.observe.view.model import ClusterView, NodeView, Sample
from cluster.observe.view.ring_shares import format_partitions
from cluster.observe.view.series import Series, mean, operations_per_second, per_second
from cluster.observe.view.status_line import StatusLine, Tone
from cluster.util.grammar import counted, join_spaced
from cluster.util.memo import IdentityCache
from cluster.util.quantities import duration
from cluster.values.members import STOPPED, MemberState, NodeId
from cluster.values.snapshot import RECENT_US

_USUAL_SECONDS: Final = 56
_USUAL_BEFORE_US: Final = 3_000_000
USUAL_LEAST: Final = 8
"""The number of earlier seconds needed for a usual value."""
_SHORT_MAX: Final = 66
_PEER_OPINIONS: Final = ("alive", "suspect", "dead", "removed", "left")
BUSIER: Final = 1.4
NOISE_FACTOR: Final = 4
"""Standard deviations by which a load must rise. Random arrivals vary by their rate's square root."""
SLOWER: Final = 2.0
SLOW_LEAST_US: Final = 8_000
"""A p99 below this many microseconds is never reported as slow."""


class MetricTrend(Struct, frozen=True):
    """The current and the usual value of a metric. Each is -1 if nothing was measured."""

    now: float
    usual: float

    @property
    def ratio_to_usual(self) -> float:
        """The ratio of the current value to the usual value, or 1 if either is unknown."""
        return self.now / self.usual if self.usual > 0 and self.now >= 0 else 1.0


def metric_trend(node: NodeView, now: int, metric: Callable[[Sample], float]) -> MetricTrend:
    """Return the current and the usual value of one of a node's metrics. `metric` extracts the
    metric from a sample.
    """
    span = complete_slots(now - _USUAL_BEFORE_US, _USUAL_SECONDS)
    return _trend(current_rate([node], now, metric), total_series([node], now, span, metric))


def _p99_trend(node: NodeView, now: int) -> MetricTrend:
    """Compare with earlier windows of the same length, because a longer one has a higher p99."""
    span = complete_slots(now - RECENT_US, _USUAL_SECONDS * SECOND // RECENT_US - 1, RECENT_US)
    earlier = latency_series([node], span, 99, ALL_KINDS)
    return _trend(current_latency([node], now, 99), earlier, earlier_min=1)


def _trend(current: float | None, earlier: Series, earlier_min: int = USUAL_LEAST) -> MetricTrend:
    before = [value for value in earlier if value is not None]
    usual = mean(before) if len(before) >= earlier_min else -1.0
    return MetricTrend(-1.0 if current is None else current, usual)


def puts_per_second(sample: Sample) -> float:
    """Return the number of writes per second."""
    return per_second(sample, sample.rates.puts)


def gets_per_second(sample: Sample) -> float:
    """Return the number of reads per second."""
    return per_second(sample, sample.rates.gets)


def stored_hint_count(sample: Sample) -> float:
    """Return the number of hints that the node stores for other nodes."""
    return float(sample.hints)


def messages_per_second(sample: Sample) -> float:
    """Return the number of messages sent per second."""
    return per_second(sample, sum(sample.sent.values()))


def event_loop_lag_ms(sample: Sample) -> float:
    """Return the maximum event loop lag, in milliseconds."""
    return sample.lag_us / 1_000


def memory_mb(sample: Sample) -> float:
    """Return the resident memory, in megabytes."""
    return sample.resident_bytes / 1_000_000


def is_simulated(node: NodeView) -> bool:
    """Return whether a node uses no memory. The simulator doesn't measure the size of messages either."""
    return node.engine_info is None and bool(node.samples) and not any(map(memory_mb, node.samples))


def disk_kb_per_second(sample: Sample) -> float:
    """Return the kilobytes written to disk per second."""
    return per_second(sample, sample.disk_bytes) / 1_000


def bytes_sent_per_second(sample: Sample) -> float:
    return per_second(sample, sample.bytes_out)


def bytes_received_per_second(sample: Sample) -> float:
    return per_second(sample, sample.bytes_in)


def network_kb_per_second(sample: Sample) -> float:
    """Return the kilobytes sent over the network per second."""
    return bytes_sent_per_second(sample) / 1_000


# --- status summary ------------------------------------------------------------------------------


def summarize_node(view: ClusterView, name: NodeId, now: int) -> StatusLine:
    """Summarize a node's state in one sentence, most severe problem first. The short form fits an
    80-column screen.
    """
    node = view.nodes[name]
    membership = member_agreement(view, now)
    state = node_state(view, node.name, now)
    tone: Tone = "good" if state.healthy else "bad" if state.has_failed else "warn"
    if state.word == "refusing":
        cause = node.disk_cause or node.refusal
        tone, parts = (
            "bad",
            [
                f"is {state.label} writes because of its disk ({cause})",
                *_node_activity_phrases(node, now),
            ],
        )
    elif state.headline == "refusal":
        parts = [f"is {state.label} requests: {state.refusal}"]
    elif state.replica and state.headline == "replica":
        parts = [f"is {state.label}: {state.replica.reason}"]
    elif not is_live(node, now) or not state.healthy:
        parts = _down_node_phrases(view, node, membership, now)
    elif not (parts := _node_activity_phrases(node, now)):
        parts = _healthy_node_phrases(view, node, membership, now)
    elif node.hints or node.filling or node.drain is not None:
        tone = "warn"
    short = f"{name} {_join_clauses(parts[:2])}"
    short = short if len(short) <= _SHORT_MAX else f"{name} {parts[0]}"
    return StatusLine(f"{name} {_join_clauses(parts)}.", tone, short)


def _join_clauses(parts: list[str]) -> str:
    return " and ".join(filter(None, (", ".join(parts[:-1]), parts[-1])))


def _down_node_phrases(
    view: ClusterView, node: NodeView, membership: MemberViews, now: int
) -> list[str]:
    state = node_state(view, node.name, now)
    peers = f"{state.agreeing} of {membership.subjects[node.name].observers} peers"
    parts = [state_predicate(state.label)]
    if state.agreeing and state.headline in _PEER_OPINIONS:
        parts = [f"{state_predicate(state.label)} according to {peers}"]
    elif state.agreeing and state.word in ("suspect", "dead", "removed") and state.cause != STOPPED:
        parts.append(f"is marked as {state.word} by {peers}")
    if state.cause and state.cause != state.headline:
        parts.insert(0, state_predicate(state.cause))
    if node.reported_at and not is_live(node, now):
        parts.append(f"has not reported for {duration(now - node.reported_at)}")
    elif node.silent_at and not node.reported_at and not state.unready:
        parts.append("has not responded to any poll")
    if waiting := pending_hints(view.nodes.values(), now).get(node.name):
        hints = counted(waiting.total, "hint")
        parts.append(f"has {hints} waiting on {join_spaced(list(waiting.by_holder))}")
    return parts


def _node_activity_phrases(node: NodeView, now: int) -> list[str]:
    parts: list[str] = []
    if node.drain is not None:
        parts.append("is drained" if node.drain.done else "is draining")
    if node.filling:
        waiting = f" (waiting for {node.waiting_on})" if node.waiting_on else ""
        parts.append(f"is receiving {format_partitions(node.ring, node.filling)}{waiting}")
    if node.hints:
        stored = " and ".join(f"{counted(h.count, 'hint')} for {h.target}" for h in node.hints)
        if len(node.hints) > 2:
            stored = f"{counted(node.hint_count, 'hint')} for {len(node.hints)} nodes"
        oldest = min(hint.oldest_at for hint in node.hints)
        parts.append(f"stores {stored} (oldest {duration(now - oldest)})")
    load, p99 = metric_trend(node, now, operations_per_second), _p99_trend(node, now)
    noise = NOISE_FACTOR * max(1, load.usual) ** 0.5
    if load.ratio_to_usual >= BUSIER and load.now - load.usual >= noise:
        parts.append(f"has {load.ratio_to_usual:.1f}× its usual load")
    if p99.ratio_to_usual >= SLOWER and p99.now * 1_000 >= SLOW_LEAST_US:
        parts.append(
            f"has a p99 of {format_latency(p99.now)} (usually {format_latency(p99.usual)})"
        )
    if node.health:
        parts.append("has slowed its failure detector")
    return parts


def _healthy_node_phrases(
    view: ClusterView, node: NodeView, membership: MemberViews, now: int
) -> list[str]:
    alive, peers = alive_votes_and_peer_count(view, membership, node.name)
    if peers:
        parts = [f"is alive according to {alive} of {counted(peers, 'reporting peer')}"]
    else:
        parts = ["is the only reporting node"]
    unreachable = MemberState.SUSPECT, MemberState.DEAD
    if down := [name for name, belief in node.beliefs.items() if belief.state in unreachable]:
        parts.append(f"can't reach {join_spaced(down)}")
    if load := current_rate([node], now, operations_per_second):
        parts.append(f"coordinates {counted_rate(load, 'operation')}")
    return parts


# --- rooms, partitions and traffic ---------------------------------------------------------------

_ROOMS: Final = IdentityCache[tuple[str, ...]](64)
NAMED: Final = 8


def room_count_and_names(view: ClusterView, name: NodeId) -> tuple[int, tuple[str, ...]]:
    """Return the number of rooms on a node, and the names of the first few."""
    count = view.rooms.instance_counts.get(name, 0)
    if not count:
        return 0, ()

    def first_room_names() -> tuple[str, ...]:
        room_names = (
            room.name
            for room in view.rooms.by_name.values()
            if any(instance.node == name for instance in room.instances)
        )
        return tuple(islice(room_names, NAMED))

    return count, _ROOMS.get(view.rooms.by_name, name, first_room_names)


def partitions_by_replica_rank(view: ClusterView, name: NodeId, now: int) -> list[list[int]]:
    """Return the partitions that a node owns, grouped by its position in their preference lists.

    A live node's own ring is used. Otherwise the majority's ring is used, because the peers might
    have reassigned the node's partitions.
    """
    node = view.nodes[name]
    ring = node.ring if is_live(node, now) else most_common_ring(view.nodes, now)
    if ring is None or name not in ring.members:
        return []
    index = ring.members.index(name)
    owned: list[list[int]] = [[] for _ in range(ring.replicas)]
    for partition, owners in enumerate(ring.owners):
        if index in owners:
            owned[owners.index(index)].append(partition)
    return owned


class LinkTraffic(Struct, frozen=True):
    """Statistics about the recently traced messages from one node to another."""

    sent: int
    lost: int
    """Number of overdue messages whose arrival was not reported."""
    median_us: int
    """Median transit time in microseconds, or -1 if unknown. It depends on the clocks of both
    nodes, so it is unreliable across hosts.
    """


def link_traffic(view: ClusterView, source: NodeId, now: int) -> dict[NodeId, LinkTraffic]:
    """Return the traffic statistics from `source` to each node that it sent messages to."""
    times: dict[NodeId, list[int]] = {}
    sent: Counter[NodeId] = Counter()
    lost: Counter[NodeId] = Counter()
    for message in view.messages.values():
        if message.id[0] != source:
            continue
        sent[message.to] += 1
        if message.received_at:
            times.setdefault(message.to, []).append(message.received_at - message.sent_at)
        elif now - message.sent_at > LATE_US:
            lost[message.to] += 1
    return {
        to: LinkTraffic(count, lost[to], _median(times.get(to, []))) for to, count in sent.items()
    }


def _median(times: list[int]) -> int:
    times.sort()
    return max(0, times[len(times) // 2]) if times else -1


def master_label_of(node: NodeView) -> str:
    """Return a short label for a node's master and term, such as "leads term 3", "n1 term 3",
    "n1" or "none".
    """
    rule = node.rule
    term = f" term {rule.term}" if rule.term else ""
    if rule.leads:
        return f"leads{term}"
    return f"{rule.master}{term}" if rule.master else "none"
