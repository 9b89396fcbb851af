"""HTTP routes for monitoring: `/metrics` for Prometheus, and `/healthz` for liveness and readiness.

Counters are cumulative since the node started, and gauges reflect its state at the time of the
request. The manual lists all metrics, and a test checks that list against this module.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from itertools import product
from typing import TYPE_CHECKING, Final, Literal, get_args

from cluster.facts.envelope import Fact
from cluster.facts.node import SnapshotTaken
from cluster.protocol.inputs import SnapshotQuery
from cluster.protocol.node_problems import knows_of_alarm, lapses_by_peer, problems_by_code
from cluster.runtime.http_api.http import (
    ApiContext,
    HttpError,
    HttpRequest,
    HttpResponse,
    Route,
    json_response,
    submit_to_node,
)
from cluster.runtime.totals import CountedEvent, NodeTotals
from cluster.values.members import MemberState, NodeId
from cluster.values.protection import PROTECTIONS
from cluster.values.request_errors import RequestService
from cluster.values.snapshot import DurationBuckets, RoomState, bucket_midpoint_us

if TYPE_CHECKING:
    from prometheus_client.core import Metric

DURATIONS_S: Final = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5)
"""Upper bounds of the latency histogram's buckets, in seconds. Durations are recorded with a
precision of 6%.
"""


# --- liveness and readiness ------------------------------------------------------------------------


async def get_health(api: ApiContext, _subpath: str, request: HttpRequest) -> HttpResponse:
    """Report whether the node is alive and ready.

    The status is 200 whenever the node can respond, and the body shows its readiness. With
    `?ready=1`, the status is 503 if the node isn't ready.
    """
    parameters = request.parse_query("ready")
    if parameters not in ({}, {"ready": "1"}):
        raise HttpError(400, "bad number", "the 'ready' parameter must be 1 or omitted")
    response = await api.node.request(SnapshotQuery())
    reason = "it is shutting down"
    if isinstance(response, Fact) and isinstance(response.payload, SnapshotTaken):
        reason = not_ready_reason(response.payload)
    if overload := api.overload_error():
        reason = "it has too many HTTP connections"
    body = {
        "ok": True,
        "name": api.node.name,
        "epoch": api.node.epoch,
        "ready": not reason,
        "waiting_on": reason,
    }
    if parameters and overload:
        return overload.to_response(**body)
    return json_response(body, 503 if parameters and reason else 200)


def not_ready_reason(state: SnapshotTaken) -> str:
    """Return the reason why the node isn't ready to serve clients, or an empty string if it is
    ready.

    A `masterless` node that knows no other member is ready, so that nodes can start one after
    another. Problems with room code are ignored, because the node still serves keys.
    """
    own_record = next(member.record for member in state.members if member.record.name == state.name)
    if own_record.state is MemberState.LEFT:
        return "it has left the cluster"
    if own_record.has_stopped:
        return "it is stopping"
    if state.rejoin_wait:
        return state.rejoin_wait
    if state.options_error:
        return state.options_error
    if state.drain is not None:
        return "it is draining its partitions"
    if state.disk_error:
        return f"its disk rejects writes: {state.disk_error}"
    if state.receiving:
        count = len(state.receiving)
        return f"it is still receiving {count} {'partition' if count == 1 else 'partitions'}"
    if state.architecture != "masterless":
        return _master_error_message(state)
    if not _is_on_ring(state):
        return "it has not joined the ring yet"
    return _quorum_error_message(state)


def _reachable_members(state: SnapshotTaken) -> set[NodeId]:
    """Return the members that the node can send requests to, including the node itself."""
    blocked = {problem.peer for problem in state.path_problems if problem.kind == "tcp-blocked"}
    blocked.update(state.figures.availability.silent_peers if state.figures.availability else ())
    records = (member.record for member in state.members)
    running = {record.name for record in records if record.state <= MemberState.SUSPECT}
    return (running - blocked) | {state.name}


def _quorum_error_message(state: SnapshotTaken) -> str:
    """Check that the node can reach enough members to serve reads or writes. Return an error
    message if it can reach neither quorum, or an empty string otherwise.
    """
    members = sum(member.record.state is not MemberState.LEFT for member in state.members)
    reachable, quorum = len(_reachable_members(state)), min(state.read_quorum, state.write_quorum)
    if reachable >= min(quorum, members):
        return ""
    return (
        f"it can reach {reachable} of {members} nodes, including itself, and the quorum is {quorum}"
    )


def _master_error_message(state: SnapshotTaken) -> str:
    """Return an error message if the node has no usable master, and otherwise an empty string."""
    master, reachable = state.followed_master.master, _reachable_members(state)
    if not master or (master == state.name and not state.followed_master.leads):
        return "it has no master"
    if master not in reachable:
        return f"it cannot reach the master {master}"
    if state.followed_master.leads and state.voting is not None:
        founders = state.voting.founders
        if 2 * len(reachable.intersection(founders)) <= len(founders):
            return "it cannot reach a majority of the founders"
    return ""


def _is_on_ring(state: SnapshotTaken) -> bool:
    """Return whether the node has been added to its own copy of the hash ring. If the node has
    peers, the ring must also contain at least one other member.

    The result is false just after startup, before any partition transfer has begun.
    """
    departed = (MemberState.LEFT, MemberState.REMOVED)
    records = [member.record for member in state.members]
    has_peers = any(
        c.name != state.name and c.state not in departed and not c.draining for c in records
    )
    members = state.ring.members
    return state.name in members and (len(members) > 1 or not has_peers)


# --- metrics -----------------------------------------------------------------------------------------


async def get_metrics(api: ApiContext, _subpath: str, request: HttpRequest) -> HttpResponse:
    """Return the node's metrics in the Prometheus text format, or in OpenMetrics if the client
    requests it.
    """
    request.parse_query()
    # The import takes 50 ms and most nodes are never scraped, so defer it to the first request.
    from prometheus_client import CollectorRegistry, ProcessCollector
    from prometheus_client.exposition import choose_encoder

    snapshot = await submit_to_node(api.node, SnapshotQuery(), Fact)
    state = snapshot.payload
    assert isinstance(state, SnapshotTaken)
    registry = CollectorRegistry(auto_describe=False)
    is_overloaded = api.overload_error() is not None
    registry.register(
        NodeMetrics(
            state,
            api.node.totals,
            api.node.config.cluster,
            is_overloaded=is_overloaded,
            now=snapshot.at,
        )
    )
    ProcessCollector(registry=registry)
    encode, content_type = choose_encoder(request.headers.get("accept", ""))
    return HttpResponse(200, encode(registry), content_type)


class NodeMetrics:
    """A `prometheus_client` collector for a snapshot of one node's metrics."""

    def __init__(
        self,
        state: SnapshotTaken,
        totals: NodeTotals,
        cluster: str,
        *,
        is_overloaded: bool = False,
        now: int = 0,
    ) -> None:
        self._state = state
        self._totals = totals
        self._cluster = cluster
        self._is_overloaded = is_overloaded
        self._now = now

    def collect(self) -> Iterator[Metric]:
        yield from self._status_metrics()
        yield from self._member_metrics()
        yield from self._partition_metrics()
        yield from self._room_and_topic_metrics()
        yield from self._counter_metrics()
        yield self._request_error_metric()

    def _status_metrics(self) -> Iterator[Metric]:
        from prometheus_client.core import GaugeMetricFamily

        state, metrics_report = self._state, self._totals.metrics_report
        identity: dict[str, str] = {
            "node": state.name,
            "cluster": self._cluster,
            "profile": state.profile,
            "architecture": state.architecture,
        }
        info = GaugeMetricFamily(
            f"{PREFIX}node_info",
            "Identity of this node, in the labels. The value is always 1.",
            labels=tuple(identity),
        )
        info.add_metric(tuple(identity.values()), 1)
        yield info
        yield _gauge(
            "ready",
            "1 if the node is ready for clients, as reported by /healthz.",
            not (self._is_overloaded or not_ready_reason(state)),
        )
        help_text = "1 while this node knows of a problem for which status exits with 1."
        yield _gauge("alarm", help_text, knows_of_alarm(state))
        problems = problems_by_code(state)
        yield _gauge("problem", "1 while this node reports the problem.", problems, "code")
        yield _gauge("disk_refusing", "1 while the disk rejects writes.", problems["disk-error"])
        if protection := state.protection:
            enforced = {str(kind): kind in protection.enforced for kind in PROTECTIONS}
            yield _gauge("protection", "1 if the node enforces the protection.", enforced, "kind")
        if usage := state.disk_usage:
            yield _gauge("disk_data_bytes", "Size of the node's data file.", usage.data_bytes)
            yield _gauge("disk_free_bytes", "Free space on the node's disk.", usage.free_bytes)
        yield _gauge(
            "faults",
            "Number of injected faults that are active on the node's links.",
            len(state.faults),
        )
        help_text = (
            "Lifeguard local health score. 0 is healthy, and higher values slow down failure "
            "detection."
        )
        yield _gauge("health_score", help_text, metrics_report.health if metrics_report else 0)
        lag = metrics_report.lag_us / 1e6 if metrics_report else 0
        yield _gauge(
            "event_loop_lag_seconds", "Largest timer delay in the last reporting interval.", lag
        )

    def _member_metrics(self) -> Iterator[Metric]:
        known = [
            member.record.state
            for member in self._state.members
            if not member.record.is_forcibly_removed
        ]
        states = {state.label: known.count(state) for state in MemberState}
        help_text = "Number of members in each state, according to this node."
        yield _gauge("members", help_text, states, "state")
        yield _gauge(
            "ring_members", "Number of members that own partitions.", len(self._state.ring.members)
        )
        help_text = "Number of recent losses of contact with each peer."
        yield _gauge("peer_lapses", help_text, lapses_by_peer(self._state, self._now), "peer")

    def _partition_metrics(self) -> Iterator[Metric]:
        state = self._state
        ring = state.ring
        alive = {k.record.name for k in state.members if k.record.state is MemberState.ALIVE}
        up = [member in alive for member in ring.members]
        quorum = max(state.read_quorum, state.write_quorum)
        below_quorum = sum(sum(up[owner] for owner in owners) < quorum for owners in ring.owners)
        help_text = (
            "Number of partitions with too few live owners for a quorum, according to this node."
        )
        yield _gauge("partitions_short", help_text, below_quorum)
        own_index = ring.members.index(state.name) if state.name in ring.members else -1
        owned = sum(own_index in owners for owners in ring.owners)
        yield _gauge("partitions_owned", "Number of partitions that this node owns.", owned)
        help_text = "Number of owned partitions that are still being transferred to this node."
        yield _gauge("partitions_filling", help_text, len(state.receiving))
        yield _gauge("keys", "Number of keys that this node stores in its partitions.", state.keys)
        hints = {str(hint.target): hint.count for hint in state.hints}
        yield _gauge(
            "hints",
            "Number of hints that this node stores for each unreachable member.",
            hints,
            "member",
        )

    def _room_and_topic_metrics(self) -> Iterator[Metric]:
        states = [room.state for room in self._state.rooms]
        rooms = {state: states.count(state) for state in get_args(RoomState)}
        yield _gauge("rooms", "Number of rooms on this node in each state.", rooms, "state")
        metrics_report = self._totals.metrics_report
        subscribers = metrics_report.topics.subscribers if metrics_report else 0
        yield _gauge("topic_subscribers", "Number of topic subscribers on this node.", subscribers)

    def _request_error_metric(self) -> Metric:
        from prometheus_client.core import CounterMetricFamily

        family = CounterMetricFamily(
            f"{PREFIX}request_errors",
            "Valid requests that failed (class failure), and invalid requests (class invalid).",
            labels=("service", "class"),
        )
        # Every series starts at zero, because `rate` misses the first value of a new series.
        for labels in product(get_args(RequestService), ("failure", "invalid")):
            family.add_metric(labels, self._totals.request_errors[labels])
        return family

    def _counter_metrics(self) -> Iterator[Metric]:
        from prometheus_client.core import HistogramMetricFamily

        totals = self._totals
        help_text = (
            "Client operations that this node coordinated. The kind put includes all writes."
        )
        yield _counter("operations", help_text, totals.operations, "kind")
        help_text = (
            "Client operations that missed their quorum, were rejected or failed their condition."
        )
        yield _counter("operations_failed", help_text, totals.failed)
        name = f"{PREFIX}operation_duration_seconds"
        durations = HistogramMetricFamily(
            name, "Duration of the client operations that this node coordinated.", labels=("kind",)
        )
        for kind, times in totals.durations.items():
            durations.add_metric(
                (kind,), _cumulative_counts_by_bound(times), _histogram_sum_seconds(times)
            )
        yield durations
        yield _counter("messages_sent", "Messages sent to other nodes.", totals.sent, "kind")
        yield _counter(
            "messages_received", "Messages received from other nodes.", totals.received, "kind"
        )
        yield _counter(
            "messages_dropped", "Incoming packets that were dropped.", totals.dropped, "reason"
        )
        yield _counter("sent_bytes", "Bytes sent to other nodes.", totals.bytes_out)
        yield _counter("received_bytes", "Bytes received from other nodes.", totals.bytes_in)
        yield _counter(
            "disk_written_bytes", "Bytes of keys and values written to disk.", totals.disk_bytes
        )
        help_text = "Member state changes that this node observed, by new state."
        yield _counter("member_changes", help_text, totals.state_changes, "state")
        for event, help_text in EVENTS.items():
            yield _counter(event, help_text, totals.events[event])
        damaged = totals.metrics_report.corrupt_entries if totals.metrics_report else 0
        yield _counter(
            "disk_damaged", "Corrupt records and hints that were read from disk.", damaged
        )


PREFIX: Final = "masterless_"
EVENTS: Final[dict[CountedEvent, str]] = {
    "suspicions": "Suspicions raised against other members.",
    "stalls": "Stalls in which the node's process didn't run for some time.",
    "disk_refusals": "Disk writes that failed.",
    "read_repairs": "Reads that found and repaired a stale replica.",
    "hints_expired": "Hints that expired because their target remained unreachable.",
    "tombstones_reaped": "Tombstones that were removed after all members confirmed them.",
}


def _build_metric(
    kind: Literal["gauge", "counter"],
    name: str,
    help_text: str,
    value: float | Mapping[str, int],
    label: str = "",
) -> Metric:
    """Return a metric family. If `value` is a mapping, it has one sample for each value of `label`.
    `prometheus_client` appends `_total` to the name of a counter.
    """
    from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily

    family_type = GaugeMetricFamily if kind == "gauge" else CounterMetricFamily
    if not isinstance(value, Mapping):
        return family_type(PREFIX + name, help_text, value=value)
    family = family_type(PREFIX + name, help_text, labels=(label,))
    for label_value, sample in sorted(value.items()):
        family.add_metric((label_value,), sample)
    return family


_gauge = partial(_build_metric, "gauge")
_counter = partial(_build_metric, "counter")


def _cumulative_counts_by_bound(histogram: DurationBuckets) -> list[tuple[str, float]]:
    """Return the cumulative histogram: the number of operations at or below each bucket bound."""
    counts = [
        (
            str(bound),
            float(sum(n for b, n in histogram.items() if bucket_midpoint_us(b) <= bound * 1e6)),
        )
        for bound in DURATIONS_S
    ]
    return [*counts, ("+Inf", float(sum(histogram.values())))]


def _histogram_sum_seconds(histogram: DurationBuckets) -> float:
    return sum(bucket_midpoint_us(bucket) * count for bucket, count in histogram.items()) / 1e6


ROUTES: Final = (
    Route("/metrics", {"GET": get_metrics}),
    Route("/healthz", {"GET": get_health}, scope="none"),
)
