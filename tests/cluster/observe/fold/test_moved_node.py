"""Tests that the view has the address that a running node announced last."""

from __future__ import annotations

import pytest

from cluster.observe.fold.fold import fold
from cluster.protocol.inputs import DnsChanged
from cluster.values.members import Address, NodeId
from masterless import Simulation


@pytest.mark.slow
def test_new_address_needs_no_further_snapshot():
    facts = []
    cluster = Simulation(3, on_fact=facts.append)
    view, name, address = cluster.status().view, NodeId("n3"), Address("10.0.0.33:7500")
    facts.clear()
    event = DnsChanged((), view.nodes[name].gossip, address)
    cluster._world._deliver_input(cluster._world.host(name), event)
    cluster.run(1)
    assert fold(view, facts).nodes[name].window == address
    assert fold(view, [each for each in facts if each.node != name]).nodes[name].window == address
