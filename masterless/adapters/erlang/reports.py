"""Converts the responses of Erlang nodes to the rows of a poll and the input of the health checks."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Set
from itertools import permutations
from math import ceil

from cluster.observe.polling.mesh import ConnectedNodes
from cluster.observe.polling.poll import PolledNode, PolledState
from cluster.values.members import MemberState, NodeId
from masterless.adapters.erlang.client import ErlangNode
from masterless.adapters.erlang.dist.identity import INSPECTOR_PREFIXES
from masterless.adapters.erlang.node_details import NodeResponses, detail_rows
from masterless.adapters.erlang.replies import BeamNodeState
from masterless.adapters.erlang.runtime_state import TickSettings


def lost_links(responding: Iterable[ErlangNode]) -> Iterator[tuple[NodeId, NodeId]]:
    """Yield a pair of nodes (observer, subject) for each lost connection. The pair is skipped if
    the observing node has restarted since the loss.
    """
    own = {
        member.name: {frozenset(pair) for pair in member.responses.lost} for member in responding
    }
    for pair in frozenset[frozenset[NodeId]]().union(*own.values()):
        yield from (p for p in permutations(pair, 2) if p[0] not in own or pair in own[p[0]])


def expected_peers_by_isolated_node(
    listings: Mapping[NodeId, ConnectedNodes],
    views: Mapping[NodeId, Mapping[NodeId, PolledState]],
    seed_nodes: frozenset[NodeId],
) -> dict[NodeId, frozenset[NodeId]]:
    """Find the nodes that respond but have no peers. Map each to the nodes that should be connected
    to it.

    This happens if a node has restarted, or if the user listed it before it joined the cluster.
    """
    linked = {other for peer_listing in listings.values() for other in peer_listing.nodes}
    isolated: dict[NodeId, frozenset[NodeId]] = {}
    for name, listing in listings.items():
        if (
            listing.nodes
            or name in linked
            or any(other in views[name] for other in listings if other != name)
        ):
            continue
        others = frozenset(
            other
            for other, peer_listing in listings.items()
            if other != name
            and (name in views[other] or (name in seed_nodes and peer_listing.nodes))
        )
        if others:
            isolated[name] = others
    return isolated


def _former_peers(
    name: NodeId, listing: ConnectedNodes, responses: NodeResponses
) -> frozenset[NodeId]:
    """Return the nodes that were connected to a node, if possible without the hidden ones.

    A node also remembers hidden nodes, such as those of remote calls. `global` records the loss of
    visible nodes only, but it needs a peer that reports the loss.
    """
    former = listing.disconnected
    if responses.prevents_overlaps and listing.connects_all and listing.nodes:
        former = former.intersection(node for pair in responses.lost for node in pair)
    return former.union(*(pair for pair in responses.lost if name in pair))


def build_node_state(member: ErlangNode, reported_nodes: Set[NodeId]) -> BeamNodeState:
    """Collect the data that the health checks need about one node.

    `reported_nodes` contains the nodes whose state is reported separately, now or later.
    """
    state, listing = member.responses, member.listing or ConnectedNodes(frozenset())
    databases, schema = (
        frozenset(map(NodeId, names)) for names in (state.mnesia_nodes, state.mnesia_schema)
    )
    detection_s = ceil(state.tick_s * (1 + 1 / state.ticks))
    ticks = TickSettings(state.tick_s, state.ticks, state.is_tick_changing)
    return BeamNodeState(
        listing.nodes,
        listing.connects_all,
        databases,
        schema,
        listing.hidden,
        state.busiest,
        state.waits,
        detection_s,
        frozenset(
            n
            for n in _former_peers(member.name, listing, state)
            if n not in reported_nodes and not n.startswith(INSPECTOR_PREFIXES)
        ),
        refused=state.mnesia_refused,
        reads=state.mnesia_reads,
        tables=state.mnesia_copies,
        lock=state.mnesia_lock,
        applications=state.application_states,
        started_at=state.started_at,
        usage=state.usage,
        global_locks=state.global_locks,
        lock_waiters=state.lock_waiters,
        distribution=state.distribution,
        broker=state.broker,
        has_global_names=state.names_total > 0,
        ticks=ticks if state.tick_s else None,
        prevents_overlaps=state.prevents_overlaps,
        connection_ids=state.connection_ids,
        loss_times=state.loss_times,
    )


def build_polled_node(member: ErlangNode, peer_states: dict[NodeId, PolledState]) -> PolledNode:
    state = member.responses
    return PolledNode(
        name=member.name,
        opinions={**peer_states, member.name: PolledState(MemberState.ALIVE, member.address)},
        engine=f"Erlang/OTP {state.release} (erts {state.version})",
        version=f"OTP {state.release}" if state.release else "",
        started_at=state.started_at,
        resident_bytes=state.memory.get("total", 0),
        extras=detail_rows(state),
        processes=state.busiest,
        applications=state.trees,
    )
