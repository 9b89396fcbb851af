"""Finds connections that keep dropping, even if every poll sees them connected.

Each drop sends `nodedown` to both nodes, and fails the calls between them. A watcher counts the
connections that were replaced while both nodes kept running. A longer outage isn't counted, because
it has its own finding and its own incident. A one-shot command can't count, so it mentions the
recent losses that `global` remembers.

`global` records a loss only if the cluster has at least three nodes, and if
`prevent_overlapping_partitions` is enabled.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterator, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from cluster.config import TimeUs
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.util.grammar import joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.erlang.replies import BeamNodeState, NodeStates

DROPS_MIN: Final = 3
"""Number of drops within `RECENT_US` from which a connection counts as unstable."""
RECENT_US: Final = 300_000_000
BRIEF_US: Final = 10_000_000
"""Longest outage that counts as a drop. libcluster reconnects every 5 seconds by default."""
SAME_DROP_US: Final = 1_500_000
"""Time in which further reconnections belong to the same drop, because `global` can disconnect the
nodes again while they reconnect. The IDs are read once per second, so this time spans two reads.
"""
CALM_MIN_US: Final = 30_000_000
"""Shortest time without a drop that ends the alarm. Rarer drops need twice their longest interval."""

CONNECTIONS_UNSTABLE: Final = "connections-unstable"

_Pair = frozenset[NodeId]


class _Sighting(NamedTuple):
    connection_id: int
    start_times: tuple[TimeUs, TimeUs]
    """The start times of the two nodes, which identify their runs."""
    at: TimeUs


class ReconnectionTracker:
    """A tracker that compares the connections of successive polls."""

    def __init__(self) -> None:
        self._began: TimeUs = 0
        self._sightings: dict[_Pair, _Sighting] = {}
        self._drops: dict[_Pair, deque[TimeUs]] = {}

    def reset(self) -> None:
        """Forget all connections, so that an injected fault doesn't count as a drop."""
        self._sightings.clear()
        self._drops.clear()

    def check(self, states: NodeStates, now: TimeUs) -> list[Finding]:
        """Record the connections of one poll, and return the findings."""
        self._began = self._began or now
        self._record_connections(states, now)
        unstable = [
            pair
            for pair, drops in self._drops.items()
            if pair <= states.keys() and _keeps_dropping(drops, now)
        ]
        if unstable:
            return [_unstable_finding(unstable)]
        # A watcher has already reported the losses that happened after its first poll.
        earlier = set(_recent_losses(states, now - RECENT_US, self._began))
        return [_recent_loss_notice(earlier)] if earlier else []

    def _record_connections(self, states: NodeStates, now: TimeUs) -> None:
        self._sightings = {
            pair: sighting
            for pair, sighting in self._sightings.items()
            if now - sighting.at <= BRIEF_US
        }
        self._drops = {
            pair: drops for pair, drops in self._drops.items() if now - drops[-1] <= RECENT_US
        }
        for pair, sighting in _connections(states, now):
            previous = self._sightings.get(pair, sighting)
            self._sightings[pair] = sighting
            if previous.start_times != sighting.start_times:
                self._drops.pop(pair, None)
            elif previous.connection_id != sighting.connection_id:
                drops = self._drops.setdefault(pair, deque(maxlen=DROPS_MIN))
                if not drops or now - drops[-1] >= SAME_DROP_US:
                    drops.append(now)


def _connections(states: NodeStates, now: TimeUs) -> Iterator[tuple[_Pair, _Sighting]]:
    """Yield each connection once. Without `connect_all`, nodes can connect on demand."""
    meshed = {name: state for name, state in states.items() if state.connects_all}
    for name, state in meshed.items():
        for peer, connection_id in state.connection_ids.items():
            if name < peer and peer in meshed:
                start_times = state.started_at, meshed[peer].started_at
                yield frozenset((name, peer)), _Sighting(connection_id, start_times, now)


def _keeps_dropping(drops: Sequence[TimeUs], now: TimeUs) -> bool:
    if len(drops) < DROPS_MIN or drops[-1] - drops[0] > RECENT_US:
        return False
    longest_interval = max(later - earlier for earlier, later in pairwise(drops))
    return now - drops[-1] < max(CALM_MIN_US, 2 * longest_interval)


def _recent_losses(states: NodeStates, after: TimeUs, before: TimeUs) -> Iterator[_Pair]:
    """Yield the connected pairs that lost their connection in a period, but not through a restart."""
    for state in states.values():
        for (reporter, peer), lost_at in state.loss_times.items():
            if reporter not in states or peer not in states or not after < lost_at < before:
                continue
            is_connected = peer in states[reporter].connected
            if is_connected and lost_at > _earliest_drop(states[reporter], states[peer]):
                yield frozenset((reporter, peer))


def _earliest_drop(reporter: BeamNodeState, peer: BeamNodeState) -> TimeUs:
    """Return the time after which a reported loss concerns the current runs of both nodes.

    A node can notice a crash after the peer has started again. That is impossible if the node
    started after the peer, because it was then never connected to an earlier run of the peer.
    """
    if reporter.started_at > peer.started_at:
        return reporter.started_at
    return peer.started_at + reporter.detection_s * 1_000_000


def _describe_connections(pairs: Collection[_Pair]) -> tuple[str, tuple[NodeId, ...]]:
    """Return a noun phrase for the connections, and the nodes that the phrase names."""
    nodes = tuple(sorted(frozenset[NodeId]().union(*pairs)))
    if len(pairs) == 1:
        return f"The connection between {joined(nodes)}", nodes
    if common := tuple(frozenset(nodes).intersection(*pairs)):
        return f"The connections of {common[0]}", common
    return f"The connections between {joined(nodes)}", nodes


def _unstable_finding(pairs: Collection[_Pair]) -> Finding:
    subject, nodes = _describe_connections(pairs)
    return Finding(
        "links-missing",
        f"{subject} {'keeps' if len(pairs) == 1 else 'keep'} dropping",
        "each drop fails the calls in progress",
        nodes,
        short="Connections keep dropping",
        short_step="check the logs",
        subcode=CONNECTIONS_UNSTABLE,
    ).with_steps(["find the reason in the nodes' logs", "check for packet loss and long pauses"])


def _recent_loss_notice(pairs: Collection[_Pair]) -> Finding:
    subject, nodes = _describe_connections(pairs)
    impact = f"{subject} dropped in the last {RECENT_US // 60_000_000} minutes"
    return Finding("was-connected", impact, nodes=nodes, alarm=False, subcode="reconnected")


DIAGNOSES: Final = (
    Diagnosis(
        "was-connected",
        ("reconnected",),
        "none",
        "Two running nodes lost their connection in the last 5 minutes, before the first poll.",
    ),
    Diagnosis(
        "links-missing",
        (CONNECTIONS_UNSTABLE,),
        "affected",
        "A connection between running nodes has dropped briefly three times in 5 minutes.",
    ),
)
