"""Tests that a stage is skipped without a reason only if it has no work."""

from __future__ import annotations

from cluster.analysis.incidents.model import IncidentStage, StageName
from tests.tui.screens.overview.simulated import SimulatedCluster
from tui.status.details.incident_stages import incident_stages
from tui.status.state.assessment import assess


def stages_of(cluster: SimulatedCluster, index: int) -> dict[StageName, IncidentStage]:
    stages = incident_stages(cluster.view, cluster.now, cluster.view.incidents[index])
    return {stage.name: stage for stage in stages}


def test_the_hints_of_an_interrupted_split_are_still_needed() -> None:
    cluster = SimulatedCluster(partitions=8, answers_per_s=4)
    cluster.run("split n1,n2", 2, "kill n1", "kill n2", 1)
    assert assess(cluster.view, cluster.now).hints
    catch_up = stages_of(cluster, 0)["returned"]
    assert catch_up.skipped
    assert catch_up.waiting_on


def test_failover_waits_while_the_loss_of_followers_leaves_no_master() -> None:
    cluster = SimulatedCluster(nodes=3, architecture="majority", partitions=8)
    assert stages_of(cluster.run("kill n2", 1), 0)["promoted"].skipped
    failover = stages_of(cluster.run("kill n3", 4), 1)["promoted"]
    assert (failover.skipped, failover.wait_code) == (False, "election")


def test_a_split_that_widens_an_isolation_begins_with_that_isolation() -> None:
    cluster = SimulatedCluster(nodes=3, partitions=8).run("isolate n3", 1)
    began = cluster.view.incidents[0].began
    assert [each.began for each in cluster.run("split n2", 1).view.incidents] == [began]
