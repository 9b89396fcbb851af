"""Tests that a node remembers its peers' addresses across a restart."""

from tests.support.scripted import ALIVE, B, ScriptedNode


def test_new_address_of_a_peer_survives_a_restart():
    node = ScriptedNode()
    node.mark(B, ALIVE, gossip="moved:7400")
    assert node.core.members.address(B) == "moved:7400"
    node.restart()
    assert node.core.members.address(B) == "moved:7400"
