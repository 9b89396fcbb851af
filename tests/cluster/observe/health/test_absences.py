"""Every output says as much about an absent node as the observer knows, and no more."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.config import MS
from cluster.facts.envelope import Fact
from cluster.facts.observer import ProcessObserved
from cluster.observe.fold.fold import fold
from cluster.observe.health.verdict import brief_verdict, verdict
from cluster.observe.state.nodes.node_states import node_state
from cluster.observe.view.model import ClusterView
from cluster.protocol.inputs import SnapshotQuery
from cluster.runtime.http_api.http_client import REFUSES
from masterless.cli.text.incidents import build_incidents_document, incidents_text
from tests.cluster.protocol.membership.reconfigured import PRIMARY
from tests.support.world import World
from tests.system.truth.runs.late_observer import LateObserver, Schedule
from tests.tui.tabs.overview.simulated import InspectedCluster, SimulatedCluster
from tui.tabs.registry import paint_screen


@pytest.mark.slow
def test_incidents_call_no_node_dead_from_inside_a_split() -> None:
    observer = LateObserver(Schedule([("split", "n1"), 5], nodes=3))
    history = observer.failure_history()
    own_side = history._replace(facts=[fact for fact in history.facts if fact.node == "n1"])
    document = build_incidents_document(own_side, observer.now)
    assert "n2 and n3 are stopped or cut off" in document.active_alarms
    assert not re.search("(is|are|:) dead", " ".join(incidents_text(document)))


@pytest.mark.slow
def test_overview_does_not_call_a_silent_node_dead() -> None:
    cluster = InspectedCluster(nodes=3, unreadable="n3", architecture="failover")
    text = "\n".join(paint_screen("overview", cluster.run("isolate n3", 20).scene, 120, 36).lines())
    assert "n3 is unreachable, but the master" in text, text


class SlowExit(SimulatedCluster):
    """A real launcher reports its signal first, and the exit of the process later."""

    def observed(self, fact: Fact) -> Fact | None:
        match fact.payload:
            case ProcessObserved(subject="n3", state="gone"):
                return None
        return fact


@pytest.mark.slow
@pytest.mark.parametrize(("fault", "cause"), [("kill", "killed"), ("wipe", "wiped")])
def test_killed_node_is_down_before_its_exit_is_reported(fault: str, cause: str) -> None:
    cluster = SlowExit(4, partitions=8, profile="interactive").run("kill n2", 6, f"{fault} n3")
    cluster.advance(MS)
    assert "alive" not in brief_verdict(cluster.view, cluster.now, 80).text
    state = node_state(cluster.view, "n3", cluster.now)
    assert (state.condition, state.cause) == ("down", cause)


def test_findings_that_shorten_to_the_same_absence_state_it_once() -> None:
    world = World(3, config=PRIMARY)
    world.run(3)
    world.kill("n1")
    world.run(2)
    view = fold(ClusterView(), [world.call(node.name, SnapshotQuery()) for node in world.live()])
    refusing = replace(view.nodes["n1"], http_failure=REFUSES)
    view = replace(view, nodes={**view.nodes, "n1": refusing})
    assert verdict(view, world.now).text.count("refuses connections") == 1
