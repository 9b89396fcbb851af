"""Tests of a ring with few partitions: its uneven shares, and members that own nothing."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import MS, TEACHING_PARTITIONS
from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.view.screen_names import ScreenName
from cluster.observe.wording.small_rings import no_partitions_text
from cluster.values.members import NodeId
from masterless.cli.text.ring import ring_json, ring_text
from masterless.cli.text.status import status_text
from masterless.cli.text.status_report import build_status
from tests.tui.tabs.overview.simulated import SimulatedCluster, figures
from tui.explain.ring_state import ring_state
from tui.glossary.figures import describe_partitions, describe_room_count
from tui.panels.ring.summary import failed_nodes
from tui.tabs.registry import paint_screen

IDLE = NodeId("n8")
"""The only node of `ten_nodes` that owns nothing."""


def ten_nodes() -> SimulatedCluster:
    return SimulatedCluster(10, replicas=2, partitions=TEACHING_PARTITIONS)


def idle_nodes(cluster: SimulatedCluster) -> list[NodeId]:
    """Return the nodes that own nothing according to the ring of the simulated n1."""
    ring = cluster.session.simulation.world.hosts["n1"].node.placement.ring
    return [name for name, count in ring.replica_counts().items() if not count]


def screen_text(cluster: SimulatedCluster, screen: ScreenName, width: int, height: int) -> str:
    scene = replace(cluster.scene, selected=IDLE)
    return "\n".join(paint_screen(screen, scene, width, height).lines())


def assert_healthy(cluster: SimulatedCluster) -> None:
    report = build_status(cluster.view, cluster.now)
    assert report.fine
    assert report.verified
    assert report.ring is not None
    assert report.ring.members_without_partitions == idle_nodes(cluster)
    assert all(incident.ended for incident in cluster.view.incidents)


@pytest.mark.slow
@pytest.mark.parametrize(("partitions", "is_teaching_size"), [(8, True), (16, False)])
def test_rooms_and_explanations_name_the_teaching_size(
    partitions: int, is_teaching_size: bool
) -> None:
    cluster = SimulatedCluster(rooms=8, partitions=partitions)
    texts = [describe_partitions(cluster.scene), describe_room_count(cluster.scene)]
    texts += [screen_text(cluster, "rooms", *size) for size in ((80, 24), (120, 36))]
    assert ["teaching size" in text for text in texts] == [is_teaching_size] * 4


@pytest.mark.slow
def test_node_that_owns_nothing_says_so_and_is_healthy() -> None:
    cluster = ten_nodes()
    view, now = cluster.view, cluster.now
    assert idle_nodes(cluster) == [IDLE]
    assert_healthy(cluster)

    sentence = no_partitions_text([IDLE])
    assert sentence in status_text(build_status(view, now))
    assert sentence in ring_text(ring_json(view, now), most_common_ring(view.nodes, now))
    for size in ((80, 24), (120, 36)):
        assert "none of the 8 partitions" in screen_text(cluster, "node", *size)
    overview = paint_screen("overview", replace(cluster.scene, selected=IDLE), 120, 36)
    assert [name for name, cell in figures(overview, "│ partitions").items() if cell == "none"] == [IDLE]  # fmt: skip
    (row,) = (
        row for row in screen_text(cluster, "members", 120, 36).split("\n") if " none " in row
    )
    assert IDLE in row


@pytest.mark.slow
@pytest.mark.parametrize(
    "steps",
    [("kill n8", 2, "start n8"), ("split n8", 2, "heal"), ("drain n8",), ("leave n8",)],
    ids=lambda steps: steps[0],
)
def test_cluster_recovers_from_a_fault_of_a_node_that_owns_nothing(
    steps: tuple[str | int, ...],
) -> None:
    cluster = ten_nodes().run(*steps, 4)
    assert_healthy(cluster)
    drain = cluster.view.nodes[IDLE].drain
    assert drain is None or drain.done


@pytest.mark.slow
def test_removal_of_a_node_that_owns_nothing_finishes_every_stage() -> None:
    cluster = ten_nodes().run("kill n8", 12)
    (incident,) = cluster.view.incidents
    assert incident.removed
    assert incident.ended
    stages = {stage.name: stage for stage in incident_stages(cluster.view, cluster.now, incident)}
    assert all(stage.settled for stage in stages.values())
    assert not stages["rebuilt"].skipped


@pytest.mark.slow
def test_demo_stays_healthy_while_it_grows_to_thirty_nodes() -> None:
    cluster = SimulatedCluster(partitions=TEACHING_PARTITIONS, answers_per_s=5)
    for _ in range(25):
        assert_healthy(cluster.run("add", 1))
    assert len(idle_nodes(cluster)) == 6


@pytest.mark.slow
def test_a_killed_replica_stays_marked_while_it_is_suspect() -> None:
    cluster = SimulatedCluster(partitions=TEACHING_PARTITIONS).run("kill n5")
    states: set[str] = set()
    for _ in range(15):
        cluster.advance(100 * MS)
        states.add(ring_state(cluster.scene).states[NodeId("n5")].word)
        assert failed_nodes(cluster.scene) == {"n5"}
    assert {"suspect", "dead"} <= states
