"""Tests of observations of the followed key that a simulation's demo key doesn't produce."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.observer import CopyObserved, KeyFollowed
from cluster.observe.details.key_copies import key_copies
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import OBSERVER, ClusterView, NodeView
from cluster.values.members import NodeId
from cluster.values.replicas import Kind, ReplicaJson, SiblingJson

N1 = NodeId("n1")
NOTHING = ReplicaJson(N1, True, {}, ())


def record(counter: int, kind: Kind = "value", value: str = "bWlsaw==") -> ReplicaJson:
    sibling = SiblingJson("n1.1.1", counter, N1, 0, kind, "text/plain", 4, value)
    return ReplicaJson(N1, True, {"n1.1.1": counter}, (sibling,))


def observed(*records: ReplicaJson | None) -> ClusterView:
    """Return the view after the only node was seen with these records of the key cat."""
    payloads = [KeyFollowed("cat"), *(CopyObserved("cat", N1, held) for held in records)]
    facts = [Fact(OBSERVER, 1, at, at, at, payload) for at, payload in enumerate(payloads, 1)]
    return fold(ClusterView(nodes={N1: NodeView(N1)}), facts)


def test_vanished_value_is_a_loss_but_a_removed_tombstone_is_not() -> None:
    lost = key_copies(observed(record(1), NOTHING), "cat", 10)
    deleted = key_copies(observed(record(1), record(2, "deleted"), NOTHING), "cat", 10)
    assert (lost.nodes[N1].state, lost.caption.tone) == ("missing", "bad")
    assert (deleted.nodes[N1].state, deleted.caption.tone) == ("purged", "good")


def test_silent_node_keeps_its_last_value_unless_it_has_left() -> None:
    view = observed(record(1), None)
    silent = key_copies(view, "cat", 10).nodes[N1]
    assert (silent.values, silent.last_known) == (("milk",), True)
    left = replace(view, nodes={N1: NodeView(N1, departed=True)})
    assert key_copies(left, "cat", 10).nodes[N1].values == ()


def test_key_without_observations_is_unknown_and_has_no_caption() -> None:
    copies = key_copies(observed(record(1)), "dog", 10)
    assert (copies.nodes[N1].state, copies.caption.text) == ("unknown", "")


def test_control_characters_in_a_typed_value_are_not_shown() -> None:
    copies = key_copies(observed(record(1, "register", "\x1b[2J")), "cat", 10)
    assert copies.caption.text.isprintable()
