"""Tests of overlapping link cuts and of packet loss in a local cluster (`Lab`)."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.lab.lab_facts import LabError, LabFactEmitter
from cluster.lab.links import (
    CUTS_MAX,
    LabNetworkFaults,
    LinkCut,
    LinkCuts,
    loss_fraction_per_endpoint,
)
from cluster.lab.processes import LabNodes
from cluster.lab.undo import UndoStack
from cluster.values.faults import LOST_PERCENT_MAX
from cluster.values.members import NodeId
from tests.cluster.runtime.failures import raises_kind

N1, N2, N3, N4, N5 = (NodeId(f"n{i}") for i in range(1, 6))
ALL = (N1, N2, N3, N4)


def test_isolation_cuts_both_directions() -> None:
    cuts = LinkCuts()
    cuts.try_add(LinkCut("isolate", frozenset((N2,))))
    assert cuts.nodes_cut_off_from(N2, ALL) == {N1, N3, N4}
    assert cuts.nodes_cut_off_from(N1, ALL) == {N2}


def test_healing_one_cut_leaves_the_other() -> None:
    cuts = LinkCuts()
    isolation = LinkCut("isolate", frozenset((N4,)))
    cuts.try_add(LinkCut("partition", frozenset((N3, N4))))
    cuts.try_add(isolation)
    assert cuts.nodes_cut_off_from(N4, ALL) == {N1, N2, N3}
    cuts.remove(isolation)
    assert cuts.nodes_cut_off_from(N4, ALL) == {N1, N2}


def test_a_node_added_during_a_partition_is_on_the_larger_side() -> None:
    cuts = LinkCuts()
    cuts.try_add(LinkCut("partition", frozenset((N1,))))
    assert cuts.nodes_cut_off_from(N5, (*ALL, N5)) == {N1}


def test_cutting_one_link_does_not_affect_other_links() -> None:
    cuts = LinkCuts()
    cuts.try_add(LinkCut("cut", frozenset((N1,)), frozenset((N2,))))
    assert cuts.nodes_cut_off_from(N1, ALL) == {N2}
    assert cuts.nodes_cut_off_from(N3, ALL) == frozenset()


def test_cuts_are_deduplicated_and_bounded() -> None:
    cuts = LinkCuts()
    assert cuts.try_add(LinkCut("isolate", frozenset((N1,))))
    assert not cuts.try_add(LinkCut("isolate", frozenset((N1,))))
    for number in range(2 * CUTS_MAX):
        cuts.try_add(LinkCut("isolate", frozenset((NodeId(f"x{number}"),))))
    assert len(cuts.acts) == CUTS_MAX


@pytest.mark.parametrize("percent", [0, 1, 20, 50, LOST_PERCENT_MAX])
def test_loss_at_both_ends_adds_up_to_the_requested_percentage(percent: int) -> None:
    each = loss_fraction_per_endpoint(percent)
    assert 0 <= each < 1
    assert (1 - each) ** 2 == pytest.approx(1 - percent / 100)


async def test_heal_on_lossy_links_names_the_command_that_ends_the_loss(tmp_path: Path) -> None:
    links = LabNetworkFaults(LabNodes(tmp_path), LabFactEmitter(lambda _fact: None), UndoStack())
    with raises_kind(LabError, "not-cut"):
        await links.heal()
    await links.set_packet_loss(20)
    with raises_kind(LabError, "not-cut", "lose nothing"):
        await links.heal()
