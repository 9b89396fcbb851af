"""Tests the grouping of nodes into the sides of a split."""

from cluster.analysis.incidents.sides import connected_components


def test_peer_that_knows_no_members_belongs_to_no_side() -> None:
    unreachable = {"n1": {"n4", "n5"}, "n2": {"n4"}, "n4": {"n1"}}
    assert connected_components(unreachable) == [{"n1", "n2"}, {"n4"}]
