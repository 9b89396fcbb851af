"""What the commands and the screens report about stopped, waiting and empty nodes."""

from __future__ import annotations

import pytest

from cluster.config import SECOND
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.health.verdict import verdict
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.view.model import ClusterView
from cluster.sim.interactive.commands import Setup as SimSetup
from cluster.sim.interactive.manual_faults import ManualFaults
from cluster.sim.interactive.session import InteractiveSim
from cluster.values.fault_actions import parse_fault
from cluster.values.fault_state import FaultRefusedError
from masterless import RequestError, Simulation
from tests.system.procedures.deployment import Setup
from tests.system.procedures.shutdowns import Shutdown
from tests.system.procedures.simulated import SimulatedDeployment, run_with_json
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.explain.forecast import upcoming_events
from tui.scene import Scene
from tui.tabs.registry import paint_screen


def findings_of(cluster):
    return {finding.code: finding for finding in assess_health(*cluster.view()).findings}


@pytest.mark.slow
def test_a_stopped_node_is_stopped_in_text_and_still_dead_in_json(capsys):
    cluster = Shutdown(profile="local")
    cluster.shut_down("in-turn", "n3")
    cluster.sleep(2)
    exit_status, report = cluster.report()
    (node,) = (each for each in report["nodes"] if each["name"] == "n3")
    assert exit_status == 1
    assert (node["state"], node["label"], node["diagnosis"]) == ("dead", "stopped", "stopped")
    assert run_with_json(cluster.world, "members", cluster.address("n1"))[1]["n1"]["n3"] == "dead"
    for command in ("status", "members"):
        cluster.command(command, cluster.address("n1"))
        output = capsys.readouterr().out
        assert "stopped" in output
        assert "dead" not in output


@pytest.mark.slow
@pytest.mark.parametrize(("how", "is_counted"), [("in-turn", False), ("kill", True)])
def test_only_crashes_count_as_repeated_restarts(how, is_counted):
    cluster = Shutdown(profile="local")
    for _ in range(4):
        cluster.shut_down(how, "n3")
        cluster.sleep(1)
        cluster.restart("n3")
        cluster.sleep(2)
    assert bool(cluster.snapshot_of("n1").repeated_restarts) is is_counted
    assert ("crash-loop" in findings_of(cluster)) is is_counted


@pytest.mark.slow
def test_status_names_the_address_that_an_empty_node_awaits_and_then_the_empty_cluster():
    cluster = SimulatedDeployment(Setup(partitions=8))
    cluster.start("n1", "n2")
    cluster.sleep(6)
    exit_status, report = run_with_json(cluster.world, "status", cluster.address("n1"))
    assert exit_status == 1
    assert cluster.gossip_address("n3") in report["verdict"]

    cluster.start("n3")
    cluster.sleep(8)
    exit_status, report = run_with_json(cluster.world, "status", cluster.address("n1"))
    assert exit_status == 0
    assert "empty" in report["verdict"]

    cluster.write()
    assert (
        "empty" not in run_with_json(cluster.world, "status", cluster.address("n1"))[1]["verdict"]
    )


def test_an_empty_master_of_single_is_a_loss():
    cluster = SimulatedDeployment(Setup("single", partitions=8))
    cluster.start(*cluster.names)
    cluster.sleep(8)
    cluster.write()
    cluster.kill("n1")
    cluster.wipe("n1")
    cluster.start("n1")
    cluster.sleep(10)
    exit_status, report = run_with_json(cluster.world, "status", cluster.address("n1"))
    assert exit_status == 1
    assert "replicas-lost" in [reason["subcode"] for reason in report["reasons"]]


@pytest.mark.slow
def test_status_reports_failing_reads_while_unseen_members_might_have_a_key():
    cluster = Shutdown(size=5, profile="local")
    cluster.shut_down("in-turn", "n4", "n5")
    cluster.sleep(2)
    assert not cluster.snapshot_of("n1").unseen_members
    cluster.shut_down("in-turn")
    cluster.restart("n1", "n2", "n3")
    cluster.sleep(20)
    assert cluster.snapshot_of("n1").unseen_members == ("n4", "n5")
    assert findings_of(cluster)["client-effect"].subcode == "reads-fail"
    assert {each.status for each in cluster.try_reads([b"missing"])} == {503}


@pytest.mark.slow
def test_status_names_the_members_that_block_a_leave():
    cluster = Shutdown(size=5, profile="local")
    cluster.shut_down("in-turn", "n3", "n4")
    cluster.world.leave("n1")
    cluster.sleep(10)
    assert cluster.is_running("n1")
    blocked = [f for f in assess_health(*cluster.view()).findings if f.code == "change-blocked"]
    assert ("drain", ("n3", "n4")) in [(each.subcode, each.nodes) for each in blocked]
    restarts = [tuple(step.nodes) for step in cluster.advice() if step.action == "restart"]
    assert restarts == [("n3", "n4")]


class Dashboard:
    """A simulation with manual faults, and the view that its dashboard has."""

    def __init__(self, profile="demo", nodes=5):
        self.simulation = InteractiveSim(
            SimSetup(1, nodes, rooms=0, answers_per_s=4, profile=profile)
        )
        self.faults = ManualFaults(self.simulation.world, self.simulation.faults)
        self.view = ClusterView()
        self.advance(6)

    def advance(self, seconds):
        world = self.simulation.world
        world.run(world.now + int(seconds * SECOND))
        self.view = fold(self.view, self.simulation.take_facts())
        self.now = world.now

    def do(self, command):
        self.faults.perform(parse_fault(command))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("profile", "fault", "is_removed"),
    [("demo", "kill", True), ("demo", "stop", False), ("local", "kill", False)],
)
def test_only_a_removal_that_will_come_is_announced(profile, fault, is_removed):
    dashboard = Dashboard(profile)
    dashboard.do(f"{fault} n3")
    dashboard.advance(4)
    due = upcoming_events(Scene(dashboard.view, dashboard.now))
    (incident,) = incident_accounts(dashboard.view, dashboard.now)
    assert any(each.stage == "rebuilt" for each in due) is is_removed
    assert incident.stage("rebuilt").skipped is not is_removed
    dashboard.advance(10)
    assert dashboard.view.incidents[0].removed is is_removed


@pytest.mark.slow
def test_no_verdict_or_event_calls_a_deliberate_restart_a_failure():
    dashboard = Dashboard()
    texts = set()
    for command in ("stop n3", "start n3", "stop n3", "undo"):
        dashboard.do(command)
        for _ in range(40):
            dashboard.advance(0.05)
            texts.add(verdict(dashboard.view, dashboard.now).full_text)
    dashboard.advance(8)
    texts.update(line.text for line in dashboard.view.events)
    words = ("dead", "suspect", "cut off", "silent", "killed", "failed again", "crash")
    assert not [text for text in texts if any(word in text for word in words)]
    assert all(each.ended and each.is_announced for each in dashboard.view.incidents)
    assert not dashboard.view.incident_log.cluster.faults


@pytest.mark.slow
def test_overview_does_not_call_a_starting_node_dead():
    cluster = SimulatedCluster().run("stop n1", 3, "start n1")
    assert "n1 dead" not in "".join(paint_screen("overview", cluster.scene, 120, 36).lines())


def test_refusal_calls_a_stopped_master_stopped():
    with Simulation(3, architecture="single") as cluster:
        cluster.stop("n1")
        with pytest.raises(RequestError, match="n1, is marked as stopped"):
            cluster.client("n2", retry_for=0).put("cart", "milk")


@pytest.mark.slow
def test_a_refused_leave_is_an_error_and_no_fault():
    dashboard = Dashboard(nodes=3)
    dashboard.do("leave n1")
    dashboard.advance(5)
    with pytest.raises(FaultRefusedError) as refusal:
        dashboard.do("leave n2")
    dashboard.advance(1)
    assert refusal.value.code == "node-refused"
    assert [each.subject for each in dashboard.simulation.faults.active_episodes()] == ["n1"]
    assert "n2" not in [each.subject for each in dashboard.view.incident_log.cluster.faults]
