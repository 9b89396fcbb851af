"""Tests that the cards and the caption show the faults of disks and clocks, as their rows say."""

from __future__ import annotations

import pytest

from cluster.observe.health.formation import is_forming
from cluster.values.fault_actions import FaultAction
from cluster.values.fault_amounts import describe_amount
from cluster.values.faults import FAULTS, Fault
from cluster.values.members import NodeId
from tests.tui.tabs.overview.simulated import SimulatedCluster, cards, figures
from tui.help.terms import look_up
from tui.tabs.overview import enlarged as large
from tui.tabs.overview.screen import paint

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    "row", [row for row in FAULTS.values() if row.affects_host], ids=lambda row: row.kind
)
def test_row_gives_a_fault_its_label_and_its_caption(row: Fault) -> None:
    assert row.order is not None
    cluster = SimulatedCluster(background_writes=False)
    cluster.send(FaultAction(row.order, (NodeId("n2"),), amount=row.offer_amount))
    cluster.run(2)
    words = {"node": "n2", "amount": describe_amount(row, row.offer_amount)}
    labels = [template.format(**words) for template in row.card]
    sentences = [template.format(**words) for template in row.caption]
    assert row.term in " ".join(sentences)
    assert look_up(row.term)
    for size in ((120, 36), (80, 24)):
        overview = paint(cluster.scene, *size)
        assert cards(overview)["n2"][0].removeprefix("n2 ") in labels
        enlarged = large.paint(cluster.scene, *size)
        assert any(label in line for line in enlarged.lines()[2:-4] for label in labels)
        for frame in (overview, enlarged):
            assert all(sentence in "\n".join(frame.lines()) for sentence in sentences)


def test_young_cluster_with_a_faulty_disk_does_not_delay_the_repair_to_form() -> None:
    cluster = SimulatedCluster().run("fill-disk n2", 2)
    assert not is_forming(cluster.view, cluster.now)
    cluster.run("free-disk n2")
    assert not is_forming(cluster.view, cluster.now)


def test_card_names_all_faults_of_its_node() -> None:
    cluster = SimulatedCluster().run("fill-disk n2", "slow-disk n2 200ms", 2)
    assert cards(paint(cluster.scene, 120, 36))["n2"][0] == "n2 full+slow"
    assert "no space, slow disk" in "\n".join(large.paint(cluster.scene, 120, 36).lines())


def test_fault_of_a_killed_node_moves_from_its_card_to_a_row() -> None:
    cluster = SimulatedCluster().run("fill-disk n2", 1, "kill n2", 2)
    frame = paint(cluster.scene, 120, 36)
    assert "killed" in cards(frame)["n2"][0]
    assert figures(frame, "injected")["n2"] == "disk full"
