"""Tests of the conversion of a node's responses to the input of the health checks."""

from random import Random

import pytest

from cluster.observe.polling.mesh import ConnectedNodes
from masterless.adapters.erlang.client import CallOptions, ErlangNode
from masterless.adapters.erlang.reports import build_node_state
from tests.masterless.adapters.erlang.scenarios import A, B, D

TOOL = "tool@h"


@pytest.mark.parametrize(
    ("peers", "prevents_overlaps", "expected"),
    [([B], True, {D}), ([B], None, {D, TOOL}), ([], True, {D, TOOL})],
)
def test_hidden_node_is_no_former_peer_if_global_records_the_losses(
    peers, prevents_overlaps, expected
):
    node = ErlangNode(A, CallOptions(0, "", Random(1), lambda: 0.0))
    node.listing = ConnectedNodes(frozenset(peers), disconnected=frozenset((D, TOOL)))
    node.responses.prevents_overlaps = prevents_overlaps
    node.responses.lost = frozenset([(B, D)])
    assert build_node_state(node, {A, B}).disconnected == expected
