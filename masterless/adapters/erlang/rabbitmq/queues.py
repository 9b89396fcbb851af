"""Parses the rows of RabbitMQ's tables of queues and Raft processes."""

from __future__ import annotations

from typing import Final

from cluster.values.members import NOBODY, NodeId
from masterless.adapters.erlang.dist.terms import Atom, Map, Pid, Term
from masterless.adapters.erlang.elixir.remote import get_map_value
from masterless.adapters.erlang.rabbitmq.match_specs import KHEPRI
from masterless.adapters.erlang.rabbitmq.state import Impairment, LogName, LogPosition, ReplicaSet
from masterless.adapters.erlang.replies import as_pids, charlist_to_str, node_names

_RAFT_STATES: Final[dict[Term, Impairment | None]] = {
    Atom("leader"): None,
    Atom("follower"): None,
    **dict.fromkeys(map(Atom, ("pre_vote", "candidate")), "electing"),
    Atom("await_condition"): "recovering",
    **dict.fromkeys(map(Atom, ("recover", "recovered", "receive_snapshot")), "recovering"),
    **dict.fromkeys(map(Atom, ("terminating_leader", "terminating_follower")), "stopped"),
}


def parse_queue(row: object) -> ReplicaSet | None:
    """Parse a row that `match_specs` selects. Return None if its form or queue type is unknown."""
    match row:
        case (("resource", bytes(host), "queue", bytes(name)), *fields):
            queue = _parse_replicas(fields)
        case _:
            return None
    if queue is None or not queue.members:
        return None
    return queue._replace(virtual_host=_decode_text(host), name=_decode_text(name))


def _parse_replicas(fields: object) -> ReplicaSet | None:
    match fields:
        case ["rabbit_quorum_queue", (Atom() as raft_name, Atom() as leader), members]:
            return ReplicaSet(
                "quorum queue", _parse_member_nodes(members), NodeId(str(leader)), str(raft_name)
            )
        case ["rabbit_stream_queue", writer, members]:
            leader = NodeId(str(writer.node)) if isinstance(writer, Pid) else NOBODY
            return ReplicaSet("stream", _parse_member_nodes(members), leader)
        case [Pid() as process, mirrors, synchronized, ("live" | "crashed" | "stopped") as state]:
            nodes = node_names([pid.node for pid in (process, *as_pids(synchronized))])
            kind = "mirrored queue" if as_pids(mirrors) else "classic queue"
            behind = node_names([pid.node for pid in as_pids(mirrors)]) - nodes
            leader = NodeId(str(process.node))
            return ReplicaSet(kind, nodes, leader, is_live=state == "live", unsynchronized=behind)
        case ["transient", *classic]:
            queue = _parse_replicas(classic)
            return queue and queue._replace(kind="transient queue")
        case _:
            return None


def _parse_member_nodes(nodes: Term) -> frozenset[NodeId]:
    """Parse a list of nodes, or the map from node to UID that RabbitMQ 4.3 stores."""
    return node_names([node for node, _ in nodes.pairs] if isinstance(nodes, Map) else nodes)


def parse_vhost_name_and_stream_id(row: object) -> tuple[tuple[str, str], str] | None:
    """Return a stream's virtual host and name, and its ID. Return None if the row is unknown."""
    match row:
        case (("resource", bytes(host), "queue", bytes(name)), (bytes() | list()) as stream_id):
            return (_decode_text(host), _decode_text(name)), _decode_text(stream_id)
        case _:
            return None


def running_stream_id(supervisor_child: object) -> str | None:
    """Return the stream ID of a supervisor's child, an empty string if the child doesn't run, or
    None if its form is unknown.
    """
    match supervisor_child:
        case ((bytes() | list()) as stream_id, process, _, _):
            return _decode_text(stream_id) if isinstance(process, Pid) else ""
        case _:
            return None


def _decode_text(term: bytes | list[Term]) -> str:
    return term.decode(errors="replace") if isinstance(term, bytes) else charlist_to_str(term)


def parse_raft_group(row: object) -> ReplicaSet | None:
    """Parse a row of `ra_leaderboard`. Return None if its form is unknown."""
    match row:
        case (Atom() as name, leader, [_, *_] as servers):
            nodes = frozenset(map(_node_of_raft_server, servers))
            kind = "metadata store" if name == KHEPRI else "stream coordinator"
            return (
                None
                if NOBODY in nodes
                else ReplicaSet(kind, nodes, _node_of_raft_server(leader), str(name))
            )
        case _:
            return None


def _node_of_raft_server(server: object) -> NodeId:
    match server:
        case (_, Atom() as node):
            return NodeId(str(node))
        case _:
            return NOBODY


def parse_raft_name_and_state(row: object) -> tuple[str, Impairment | None] | None:
    """Return the name and impairment in a row of `ra_state`, or None if the row is unknown."""
    match row:
        case (Atom() as name, _, ("promotable" | "non_voter") as membership):
            return str(name), "joining" if membership == "promotable" else "non-voting"
        case (Atom() as name, Atom() as state) | (
            Atom() as name,
            Atom() as state,
            "voter" | "unknown",
        ) if state in _RAFT_STATES:
            return str(name), _RAFT_STATES[state]
        case _:
            return None


def parse_log_position(row: object) -> tuple[LogName, LogPosition] | None:
    """Parse a replica's name and position. Return None if the row is unknown."""
    match row:
        case (name, int(written), int(committed), int(snapshot)):
            return parse_log_position((name, max(written, snapshot), committed))
        case (Atom() as name, int(written), int(committed)):
            return str(name), LogPosition(written, committed)
        case (("resource", bytes(host), "queue", bytes(name)), int(written), int(committed)):
            # The offset of an empty stream is 0 or -1.
            return (_decode_text(host), _decode_text(name)), LogPosition(max(written, 0), committed)
        case _:
            return None


def parse_non_voters(overview: object) -> frozenset[NodeId]:
    """Return the members that a response to `ra:member_overview` lists as having no vote."""
    state = overview[1] if isinstance(overview, tuple) and len(overview) > 1 else None
    members = get_map_value(state, "cluster")
    found: set[NodeId] = set()
    for server, peer in members.pairs if isinstance(members, Map) else ():
        status = get_map_value(peer, "voter_status")
        if get_map_value(status, "membership") in ("promotable", "non_voter"):
            found.add(_node_of_raft_server(server))
    return frozenset(found)
