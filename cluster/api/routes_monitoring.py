"""HTTP routes for monitoring: `/metrics` for Prometheus, `/healthz` for liveness and readiness.

Counters are sums since the node came up, gauges are its state at the moment of the question. The manual lists
them; a test compares it with what is said here.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Final, get_args

from cluster.analysis.totals import CountedEvent, NodeTotals
from cluster.api.http import (
    ApiContext,
    HttpError,
    HttpRequest,
    HttpResponse,
    Route,
    ask,
    json_response,
)
from cluster.facts import Fact, SnapshotTaken
from cluster.inputs import SnapshotQuery
from cluster.membership.members import MemberState, NodeId
from cluster.snapshot import DurationBuckets, RoomState, middle_of

if TYPE_CHECKING:
    from prometheus_client.core import Metric

DURATIONS_S: Final = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5)
"""Upper bounds of the histogram's buckets. Durations are known to 6 %."""


# --- alive, and ready ------------------------------------------------------------------------------


async def health(api: ApiContext, _rest: str, request: HttpRequest) -> HttpResponse:
    """200 while the node is alive: it answers. Whether it is ready is in the body; with `?ready=1` the status
    says that too, 503 while it is not.
    """
    asked = request.parameters("ready")
    if asked not in ({}, {"ready": "1"}):
        raise HttpError(400, "bad number", "ready is 1, or left out")
    said = await api.node.request(SnapshotQuery())
    why_not = "it is ending"
    if isinstance(said, Fact) and isinstance(said.payload, SnapshotTaken):
        why_not = unready(said.payload)
    body = {
        "ok": True,
        "name": api.node.name,
        "epoch": api.node.epoch,
        "ready": not why_not,
        "waiting_on": why_not,
    }
    return json_response(body, 503 if asked and why_not else 200)


def unready(state: SnapshotTaken) -> str:
    """Return the reason to send clients to other nodes, or an empty string if the node is ready.

    A `masterless` node that knows no other member is ready, so that nodes can start one after another.
    Problems with room code don't count, because the node still serves keys.
    """
    own = next(known.claim for known in state.members if known.claim.name == state.name)
    if own.state is MemberState.LEFT:
        return "it has left"
    if state.drain is not None:
        return "it gives up its places"
    if state.trouble:
        return f"its disk refuses writes: {state.trouble}"
    if state.filling:
        count = len(state.filling)
        return f"it fills {count} {'partition' if count == 1 else 'partitions'}"
    if state.architecture != "masterless":
        return _master_problem(state)
    if not _has_places(state):
        return "it has yet to take its places"
    return _quorum_problem(state)


def _reachable(state: SnapshotTaken) -> set[NodeId]:
    """Return the members that the node can send requests to, including the node itself."""
    blocked = {each.peer for each in state.path_problems if each.kind == "tcp-blocked"}
    claims = (known.claim for known in state.members)
    running = {claim.name for claim in claims if claim.state <= MemberState.SUSPECT}
    return (running - blocked) | {state.name}


def _quorum_problem(state: SnapshotTaken) -> str:
    """Return why the node can serve neither reads nor writes, or an empty string."""
    members = sum(known.claim.state is not MemberState.LEFT for known in state.members)
    reachable, quorum = len(_reachable(state)), min(state.read_quorum, state.write_quorum)
    if reachable >= min(quorum, members):
        return ""
    return (
        f"it can reach {reachable} of {members} nodes, including itself, and the quorum is {quorum}"
    )


def _master_problem(state: SnapshotTaken) -> str:
    """Return why no master serves the node's requests, or an empty string."""
    master, reachable = state.rule.master, _reachable(state)
    if not master or (master == state.name and not state.rule.leads):
        return "it has no master"
    if master not in reachable:
        return f"it cannot reach the master {master}"
    if state.rule.leads and state.voting is not None:
        founders = state.voting.founders
        if 2 * len(reachable.intersection(founders)) <= len(founders):
            return "it cannot reach a majority of the founders"
    return ""


def _has_places(state: SnapshotTaken) -> bool:
    """Whether it follows a ring with itself and others in it, if there are others. Just after a start it does
    not, and has nothing to fill yet.
    """
    gone = (MemberState.LEFT, MemberState.REMOVED)
    claims = [known.claim for known in state.members]
    others = any(c.name != state.name and c.state not in gone and not c.draining for c in claims)
    members = state.ring.members
    return state.name in members and (len(members) > 1 or not others)


# --- metrics -----------------------------------------------------------------------------------------


async def metrics(api: ApiContext, _rest: str, request: HttpRequest) -> HttpResponse:
    """In Prometheus' text format, or in OpenMetrics where the reader wants it."""
    request.parameters()
    # Imported by the first who asks: it costs 50 ms, and most nodes are never asked.
    from prometheus_client import CollectorRegistry, ProcessCollector
    from prometheus_client.exposition import choose_encoder

    state = (await ask(api.node, SnapshotQuery(), Fact)).payload
    assert isinstance(state, SnapshotTaken)
    registry = CollectorRegistry(auto_describe=False)
    registry.register(NodeMetrics(state, api.node.totals, api.node.config.cluster))
    ProcessCollector(registry=registry)
    encode, content_type = choose_encoder(request.headers.get("accept", ""))
    return HttpResponse(200, encode(registry), content_type)


class NodeMetrics:
    """All metrics of one node at one moment, as `prometheus_client` collects them."""

    def __init__(self, state: SnapshotTaken, totals: NodeTotals, cluster: str) -> None:
        self._state = state
        self._totals = totals
        self._cluster = cluster

    def collect(self) -> Iterator[Metric]:
        yield from self._standing()
        yield from self._members()
        yield from self._partitions()
        yield from self._work()
        yield from self._counted()

    def _standing(self) -> Iterator[Metric]:
        from prometheus_client.core import GaugeMetricFamily

        state, pulse = self._state, self._totals.pulse
        who: dict[str, str] = {
            "node": state.name,
            "cluster": self._cluster,
            "profile": state.profile,
            "architecture": state.architecture,
        }
        info = GaugeMetricFamily(
            f"{PREFIX}node_info", "Who this node is; always 1.", labels=tuple(who)
        )
        info.add_metric(tuple(who.values()), 1)
        yield info
        yield _gauge(
            "ready", "1 if clients may be sent here, as /healthz has it.", not unready(state)
        )
        yield _gauge("disk_refusing", "1 if the disk refused the last write.", bool(state.trouble))
        yield _gauge("faults", "Faults in force in the node's own links.", len(state.faults))
        text = "How far the node doubts itself: 0 is well, more means that it accuses others more slowly."
        yield _gauge("health_score", text, pulse.health if pulse else 0)
        lag = pulse.lag_us / 1e6 if pulse else 0
        yield _gauge(
            "event_loop_lag_seconds", "The worst lateness of a timer in the last pulse.", lag
        )

    def _members(self) -> Iterator[Metric]:
        claims = [known.claim for known in self._state.members if not known.claim.forgotten]
        states = dict.fromkeys((state.word for state in MemberState), 0)
        for claim in claims:
            states[claim.state.word] += 1
        text = "Members by the state that this node believes them in."
        yield _gauges("members", text, "state", states)
        yield _gauge("ring_members", "Members that hold places.", len(self._state.ring.members))

    def _partitions(self) -> Iterator[Metric]:
        state = self._state
        ring = state.ring
        alive = {k.claim.name for k in state.members if k.claim.state is MemberState.ALIVE}
        up = [member in alive for member in ring.members]
        quorum = max(state.read_quorum, state.write_quorum)
        short = sum(sum(up[owner] for owner in owners) < quorum for owners in ring.owners)
        text = "Partitions with fewer live owners than a quorum, as this node sees it."
        yield _gauge("partitions_short", text, short)
        me = ring.members.index(state.name) if state.name in ring.members else -1
        owned = sum(me in owners for owners in ring.owners)
        yield _gauge("partitions_owned", "Partitions that this node owns.", owned)
        text = "Partitions that it owns and may not answer for yet."
        yield _gauge("partitions_filling", text, len(state.filling))
        yield _gauge("keys", "Keys that it holds in its partitions.", state.keys)
        hints = {str(hint.target): hint.count for hint in state.hints}
        yield _gauges("hints", "Writes that it keeps for absent members.", "member", hints)

    def _work(self) -> Iterator[Metric]:
        rooms = dict.fromkeys(get_args(RoomState), 0)
        for room in self._state.rooms:
            rooms[room.state] += 1
        yield _gauges("rooms", "Rooms at this node.", "state", rooms)
        pulse = self._totals.pulse
        subscribers = pulse.topics.subscribers if pulse else 0
        yield _gauge("topic_subscribers", "Subscribers of topics at this node.", subscribers)

    def _counted(self) -> Iterator[Metric]:
        from prometheus_client.core import HistogramMetricFamily

        totals = self._totals
        text = "Operations of clients that this node coordinated: put changes a key, get reads one."
        yield _counters("operations", text, "kind", totals.operations)
        text = "Of these, those that did not reach their quorum."
        yield _counter("operations_failed", text, totals.failed)
        name = f"{PREFIX}operation_duration_seconds"
        took = HistogramMetricFamily(name, "How long they took.", labels=("kind",))
        for kind, times in totals.took.items():
            took.add_metric((kind,), _cumulative(times), _seconds(times))
        yield took
        yield _counters("messages_sent", "Messages to other nodes.", "kind", totals.sent)
        yield _counters("messages_received", "Messages from other nodes.", "kind", totals.received)
        yield _counters(
            "messages_dropped", "Packets that were not taken.", "reason", totals.dropped
        )
        yield _counter("sent_bytes", "Bytes sent to other nodes.", totals.bytes_out)
        yield _counter("received_bytes", "Bytes received from other nodes.", totals.bytes_in)
        yield _counter("disk_written_bytes", "Keys and values brought to disk.", totals.disk_bytes)
        text = "How often this node's belief about a member turned into each state."
        yield _counters("member_changes", text, "state", totals.beliefs)
        for event, text in EVENTS.items():
            yield _counter(event, text, totals.events[event])
        damaged = totals.pulse.rotted if totals.pulse else 0
        yield _counter("disk_damaged", "Damaged records and hints read from the disk.", damaged)


PREFIX: Final = "masterless_"
EVENTS: Final[dict[CountedEvent, str]] = {
    "suspicions": "Members suspected.",
    "stalls": "Times that the node found it had not run for a while.",
    "disk_refusals": "Writes that the disk refused.",
    "read_repairs": "Reads that found a copy behind and mended it.",
    "hints_expired": "Hints given up because their member stayed away.",
    "tombstones_reaped": "Deleted keys that everybody could forget.",
}


def _gauge(name: str, text: str, value: float) -> Metric:
    from prometheus_client.core import GaugeMetricFamily

    return GaugeMetricFamily(PREFIX + name, text, value=value)


def _gauges(name: str, text: str, label: str, values: Mapping[str, int]) -> Metric:
    """One for each value of a label."""
    from prometheus_client.core import GaugeMetricFamily

    family = GaugeMetricFamily(PREFIX + name, text, labels=(label,))
    for each, value in sorted(values.items()):
        family.add_metric((each,), value)
    return family


def _counter(name: str, text: str, value: float) -> Metric:
    """A sum that only grows; its name gets `_total`."""
    from prometheus_client.core import CounterMetricFamily

    return CounterMetricFamily(PREFIX + name, text, value=value)


def _counters(name: str, text: str, label: str, values: Mapping[str, int]) -> Metric:
    from prometheus_client.core import CounterMetricFamily

    family = CounterMetricFamily(PREFIX + name, text, labels=(label,))
    for each, value in sorted(values.items()):
        family.add_metric((each,), value)
    return family


def _cumulative(times: DurationBuckets) -> list[tuple[str, float]]:
    """The number that took at most as long as each bound."""
    counts = [
        (str(bound), float(sum(n for b, n in times.items() if middle_of(b) <= bound * 1e6)))
        for bound in DURATIONS_S
    ]
    return [*counts, ("+Inf", float(sum(times.values())))]


def _seconds(times: DurationBuckets) -> float:
    return sum(middle_of(bucket) * count for bucket, count in times.items()) / 1e6


ROUTES: Final = (
    Route("/metrics", {"GET": metrics}),
    Route("/healthz", {"GET": health}, right="none"),
)
