"""Tests which incident the Overview stays on."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.analysis.incidents.model import STAGES, Incident, IncidentStage
from cluster.config import SECOND
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.view.model import ClusterView
from tests.tui.story import DEAD, story
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.explain.chapters import current_chapter
from tui.explain.stages import recent_incident
from tui.panels.events.rows import merged_event_rows
from tui.panels.events.stage_groups import without_other_incidents
from tui.scene import Scene
from tui.tabs.overview.screen import paint

pytestmark = pytest.mark.slow


def test_a_dead_node_leads_again_after_a_later_result_until_it_is_forgotten() -> None:
    cluster = SimulatedCluster(partitions=8).run("kill n1", 12, "kill n2", 2, "start n2", 7)
    result = recent_incident(cluster.scene)
    assert (result.subject, bool(result.ended)) == ("n2", True)
    rows = without_other_incidents(cluster.scene, merged_event_rows(cluster.scene), result)
    assert {row.lines[0].subject for row in rows if row.kind in ("dead", "removed")} == {"n2"}
    findings = assess_health(cluster.view, cluster.now).findings
    assert "node-recovered" not in [finding.code for finding in findings]

    later = replace(cluster.scene, now=cluster.now + 90 * SECOND)
    assert recent_incident(later).subject == "n1"
    remaining = {name: node for name, node in later.view.nodes.items() if name != "n1"}
    assert recent_incident(replace(later, view=replace(later.view, nodes=remaining))) is None


def test_a_return_that_a_later_split_blocks_leads_only_for_a_while() -> None:
    cluster = SimulatedCluster(partitions=8).run("kill n1", 2, "split n4,n5", 2, "start n1", 1)
    assert recent_incident(cluster.scene).is_failure_of("n1")
    assert recent_incident(replace(cluster.scene, now=cluster.now + 30 * SECOND)).sides


def test_a_suspicion_does_not_displace_a_death() -> None:
    view = fold(ClusterView(), [fact for fact in story() if fact.at <= DEAD])
    stages = tuple(IncidentStage(name, DEAD if name == "suspected" else 0) for name in STAGES)
    suspicion = Incident("n2", 1, DEAD, "", stages, confirmed=True)
    scene = Scene(replace(view, incidents=(*view.incidents, suspicion)), DEAD, selected="n2")
    assert recent_incident(scene).subject == current_chapter(scene, 0).source.subject == "n4"


def test_only_the_launcher_knows_that_no_node_is_running() -> None:
    cluster = SimulatedCluster(nodes=2, partitions=8).run("kill n1", "kill n2", 10)
    assert assess_health(cluster.view, cluster.now).state == "UNAVAILABLE"
    inspected = {n: replace(node, process="unknown") for n, node in cluster.view.nodes.items()}
    assert assess_health(replace(cluster.view, nodes=inspected), cluster.now).state == "NO DATA"


def test_title_of_two_failures_counts_the_partitions_of_both():
    cluster = SimulatedCluster(architecture="primary", partitions=16)
    ring = cluster.view.nodes["n1"].ring
    lost = sum(ring.members[owners[0]] in ("n2", "n3") for owners in ring.owners)
    cluster.run("kill n2", "kill n3", 3)
    title = next(line for line in paint(cluster.scene, 120, 36).lines()[1:] if "Recovery" in line)
    assert f"n2 and n3 killed · {lost} partitions" in title
