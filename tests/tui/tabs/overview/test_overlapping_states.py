"""Tests that the Overview's summaries of several nodes agree with the state of each node."""

from __future__ import annotations

import pytest

from cluster.config import MS, SECOND
from cluster.observe.health.verdict import verdict
from cluster.observe.state.nodes.node_states import node_states
from tests.tui.tabs.overview.simulated import SimulatedCluster, cards, figures
from tests.tui.tabs.overview.test_caption import caption_of
from tui.explain.followed import followed_copies
from tui.panels.members.membership_panel import membership_status
from tui.tabs.overview.screen import paint

pytestmark = pytest.mark.slow


def after(*steps: str | float) -> SimulatedCluster:
    """Return a cluster of five nodes after some commands and waits, which are in seconds."""
    cluster = SimulatedCluster(nodes=5)
    for step in steps:
        if isinstance(step, str):
            cluster.run(step)
        else:
            cluster.advance(round(step * SECOND))
    return cluster


def test_sees_row_does_not_count_a_suspect_as_dead() -> None:
    cluster = after("kill n4", "wipe n1", "wipe n5", 5, "start n4", 1, "pause n4", 1.5)
    assert node_states(cluster.view, cluster.now)["n4"].word == "suspect"
    row = figures(paint(cluster.scene, 80, 30), "sees")
    assert row["n2"] == row["n3"] == "✕ n1,n5"


def test_title_counts_the_running_nodes_that_are_suspected() -> None:
    cluster = after("lose 50%", "pause n4", 2)
    titles = set()
    for _ in range(20):
        cluster.advance(500 * MS)
        titles.add(membership_status(cluster.scene)[0][1])
    assert titles == {"4/5 alive", "4/5 running"}


def test_killed_nodes_are_described_alike_while_their_peers_detect_them() -> None:
    cluster = after("kill n1", "kill n2", 4, "kill n5", 0.05)
    assert "n1, n2 and n5 were killed" in verdict(cluster.view, cluster.now).short


@pytest.mark.parametrize(
    ("command", "clause"), [("kill", "was killed"), ("wipe", "was wiped"), ("pause", "is paused")]
)
def test_caption_uses_the_word_on_the_card(command: str, clause: str) -> None:
    cluster = SimulatedCluster(architecture="majority")
    cluster.run(f"{command} n3")
    cluster.advance(7 * SECOND)
    assert caption_of(cluster).wordings[0][0].startswith(f"n3 {clause}, ")


def test_skipped_stage_names_its_node_if_another_node_needed_the_stage() -> None:
    cluster = SimulatedCluster(architecture="failover").run("kill n1", 2, "kill n3", 5)
    assert not cluster.view.nodes["n3"].rule.leads
    assert "not for n3" in "".join(paint(cluster.scene, 120, 36).lines())


def test_join_replaces_a_finished_incident_in_events_and_recovery() -> None:
    cluster = SimulatedCluster(partitions=8).run("kill n4", 2, "start n4", 7)
    assert "since the kill" in "".join(paint(cluster.scene, 120, 36).lines())
    text = "".join(paint(cluster.run("add", 3).scene, 120, 36).lines())
    assert "New ring of 6 nodes" in text
    assert "returned after" not in text


def test_recovery_counts_the_killed_nodes_that_it_cannot_name() -> None:
    cluster = after("kill n1", "kill n2", "kill n3", "kill n5", 3)
    assert "4 nodes killed" in "".join(paint(cluster.scene, 80, 21).lines())


def test_forecast_has_no_total_that_contradicts_the_bars_of_a_split() -> None:
    cluster = SimulatedCluster(partitions=8, profile="interactive").run("split n1,n2", 5)
    assert "the 9 replicas of n1 and n2" in "".join(paint(cluster.scene, 120, 36).lines())
    cluster.run("add", 3)
    assert "the replicas of n1 and n2" in "".join(paint(cluster.scene, 120, 36).lines())


def test_replica_of_the_followed_key_outranks_the_nodes_of_earlier_pictures() -> None:
    cluster = SimulatedCluster(partitions=8).run(2, "kill n3", 4, "add", 6)
    copies = followed_copies(cluster.scene).nodes.values()
    replicas = {copy.node for copy in copies if copy.is_replica}
    shown = cards(paint(cluster.scene, 80, 21))
    assert "others" in shown
    assert replicas <= shown.keys()


def test_recovery_names_the_node_of_its_stages_among_the_nodes_that_it_counts() -> None:
    cluster = after("kill n1", "kill n2", "kill n5", 1, "kill n3", 1)
    title = next(line for line in paint(cluster.scene, 120, 36).lines() if "╭ 5 Recovery" in line)
    assert "4 nodes killed" in title
    assert "n3" in title
