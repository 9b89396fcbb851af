"""Tests of the membership views that are derived from the connections of Erlang nodes."""

from __future__ import annotations

from cluster.observe.polling.mesh import (
    FORGOTTEN_S,
    JOINING_S,
    ConnectedNodes,
    ErlangMesh,
    reachable_nodes_by_node,
)
from cluster.values.members import MemberState, NodeId

A, B, C = (NodeId(f"{name}@h") for name in "abc")
ALIVE, DEAD = MemberState.ALIVE, MemberState.DEAD


def listing(
    *others: NodeId, disconnected: tuple[NodeId, ...] = (), connects_all: bool = True
) -> ConnectedNodes:
    """Return a node's connected peers and the peers that it only knows by name."""
    return ConnectedNodes(frozenset(others), frozenset(disconnected), connects_all)


def states(
    mesh: ErlangMesh, at: float, **output: ConnectedNodes
) -> dict[str, dict[str, MemberState]]:
    """Return each node's view of its peers at time `at`. Nodes are keyed by their first letter."""
    rows = mesh.build_membership_views(
        {NodeId(f"{name}@h"): each for name, each in output.items()}, at
    )
    for name, row in rows.items():
        assert row[name].state is ALIVE
    return {
        name[0]: {other[0]: opinion.state for other, opinion in row.items() if other != name}
        for name, row in rows.items()
    }


def test_connected_peer_is_alive() -> None:
    rows = states(ErlangMesh(), 0, a=listing(B), b=listing(A))
    assert rows == {"a": {"b": ALIVE}, "b": {"a": ALIVE}}


def test_disconnected_peer_is_dead_at_once() -> None:
    mesh = ErlangMesh()
    states(mesh, 0, a=listing(B, C), b=listing(A, C), c=listing(A, B))
    rows = states(mesh, 0.25, a=listing(B), b=listing(A, C))
    assert rows == {"a": {"b": ALIVE, "c": DEAD}, "b": {"a": ALIVE, "c": ALIVE}}


def test_unrelated_nodes_have_no_state_for_each_other() -> None:
    mesh = ErlangMesh((A, B, C))
    for at in (0, 1, 100):
        assert states(mesh, at, a=listing(), b=listing(), c=listing()) == {
            "a": {},
            "b": {},
            "c": {},
        }


def test_missing_link_is_detected_on_the_first_poll() -> None:
    rows = states(ErlangMesh(), 0, a=listing(B), b=listing(A, C), c=listing(B))
    assert rows["a"] == {"b": ALIVE, "c": DEAD}
    assert rows["c"] == {"a": DEAD, "b": ALIVE}


def test_disconnected_sides_that_know_each_other_are_a_split() -> None:
    rows = states(
        ErlangMesh(),
        0,
        a=listing(disconnected=(B, C)),
        b=listing(C, disconnected=(A,)),
        c=listing(B),
    )
    assert rows == {"a": {"b": DEAD, "c": DEAD}, "b": {"a": DEAD, "c": ALIVE}, "c": {"b": ALIVE}}


def test_specified_node_is_dead_only_for_peers_that_know_it() -> None:
    rows = states(ErlangMesh((A, C)), 0, a=listing(B, disconnected=(C,)), b=listing(A))
    assert rows == {"a": {"b": ALIVE, "c": DEAD}, "b": {"a": ALIVE}}


def test_new_node_has_a_grace_period_to_connect_to_all_peers() -> None:
    mesh = ErlangMesh()
    states(mesh, 0, a=listing(B), b=listing(A))
    late = {"a": listing(B), "b": listing(A, C), "c": listing(B)}
    assert "c" not in states(mesh, 5, **late)["a"]
    assert "c" not in states(mesh, 5 + JOINING_S / 2, **late)["a"]
    assert states(mesh, 5 + JOINING_S, **late)["a"]["c"] is DEAD


def test_missing_link_is_ignored_without_a_full_mesh() -> None:
    some = {
        "a": listing(B, disconnected=(C,), connects_all=False),
        "b": listing(A, C),
        "c": listing(B),
    }
    assert states(ErlangMesh(), 0, **some)["a"] == {"b": ALIVE}


def test_long_unlisted_node_is_forgotten() -> None:
    mesh = ErlangMesh()
    states(mesh, 0, a=listing(B, C), b=listing(A, C))
    assert states(mesh, 1, a=listing(B), b=listing(A))["a"]["c"] is DEAD
    assert mesh.was_seen_recently(C)
    rows = states(mesh, 1 + FORGOTTEN_S, a=listing(B), b=listing(A))
    assert rows == {"a": {"b": ALIVE}, "b": {"a": ALIVE}}
    assert not mesh.was_seen_recently(C)


def test_lost_connection_recorded_by_global_marks_the_peer_as_dead() -> None:
    mesh = ErlangMesh()
    mesh.record_past_links([(A, B), (B, A)])
    assert states(mesh, 0, a=listing(), b=listing()) == {"a": {"b": DEAD}, "b": {"a": DEAD}}


def test_components_group_connected_nodes() -> None:
    parts = reachable_nodes_by_node({A: listing(B), C: listing()})
    assert parts == {A: frozenset((A, B)), B: frozenset((A, B)), C: frozenset((C,))}
