"""Applies the rules of `advice_checks` to single failures, lost disks and random faults."""

from __future__ import annotations

import pytest

from cluster.config import DEMO, LAN
from cluster.observe.view.model import ClusterView
from masterless.cli.http_requests import cluster_view
from tests.system.procedures.deployment import Setup
from tests.system.procedures.simulated import SimulatedDeployment, commands_in
from tests.system.truth.drill.cluster import DrillCluster, Vantage
from tests.system.truth.judges.advice_checks import advice_errors, printed_actions, printed_steps
from tests.system.truth.runs.late_observer import Schedule

pytestmark = pytest.mark.slow
ARCHITECTURES = ("masterless", "single", "primary", "failover", "majority")


def checked_view(
    cluster: DrillCluster, stopped: tuple[str, ...] = (), *, is_dashboard: bool = False
) -> ClusterView:
    view = cluster.view_from(Vantage("all"), is_dashboard=is_dashboard)
    errors = list(advice_errors(view, cluster.now, running=cluster.running, stopped=stopped))
    assert not errors, f"{errors} after {cluster.log}"
    return view


@pytest.mark.long
@pytest.mark.parametrize("name", ["n1", "n2"])
@pytest.mark.parametrize("verb", ["stop", "kill", "power-off"])
@pytest.mark.parametrize("architecture", ARCHITECTURES)
def test_one_absent_node_has_its_restart_first_and_few_steps(architecture, verb, name) -> None:
    cluster = DrillCluster(Schedule((), 4, architecture, config=DEMO), has_traffic=True)
    cluster.do(verb, name)
    for seconds in (4, 3, 8):
        cluster.simulation.run(seconds)
        for is_dashboard in (False, True):
            stopped = (name,) if verb == "stop" else ()
            view = checked_view(cluster, stopped, is_dashboard=is_dashboard)
            actions = printed_actions(view, cluster.now)
            assert len(actions) <= (1 if verb == "stop" else 3), actions
            assert name in actions[0], actions
            assert "start" in actions[0].lower(), actions


def test_a_node_that_has_stopped_cleanly_gets_one_step() -> None:
    cluster = DrillCluster(Schedule((), 3, config=LAN))
    cluster.do("stop", "n2")
    cluster.simulation.run(2)
    (step,) = printed_steps(checked_view(cluster, ("n2",)), cluster.now)
    assert (step.action, list(step.nodes), len(step.actions)) == ("restart", ["n2"], 1)


@pytest.mark.long
@pytest.mark.parametrize("last", [(), ("kill", "n4"), ("stop", "n4")])
@pytest.mark.parametrize("architecture", ARCHITECTURES)
def test_lost_disks_have_one_way_to_restore_them(architecture, last) -> None:
    cluster = DrillCluster(Schedule((), 4, architecture, config=DEMO))
    for verb in ("kill", "replace"):
        for name in ("n1", "n2", "n3"):
            cluster.do(verb, name)
    cluster.simulation.run(6)
    if last:
        cluster.do(*last)
    cluster.simulation.run(6)
    actions = printed_actions(checked_view(cluster), cluster.now)
    assert len(actions) <= (7 if last else 4), actions


@pytest.mark.long
@pytest.mark.parametrize("seed", range(40))
def test_random_faults_break_no_rule(seed: int) -> None:
    cluster = DrillCluster.draw(seed)
    for _ in range(5):
        cluster.do_random_step()
        cluster.simulation.run(cluster.rng.choice((1, 3, 8)))
        checked_view(cluster, is_dashboard=cluster.rng.random() < 0.3)
    cluster.settle()
    checked_view(cluster)


@pytest.mark.parametrize("has_keys", [False, True])
@pytest.mark.parametrize("architecture", ["masterless", "failover", "majority"])
def test_no_step_restarts_a_node_at_the_address_of_its_successor(architecture, has_keys) -> None:
    cluster = SimulatedDeployment(Setup(architecture, profile="local", partitions=8))
    cluster.start(*cluster.names)
    cluster.wait()
    if has_keys:
        cluster.write()
    cluster.kill("n3")
    cluster.wipe("n3")
    cluster.start("n3", options="--name db3")
    cluster.sleep(15)
    with commands_in(cluster.world):
        view, now = cluster_view(cluster.address("n1"))
    assert not list(advice_errors(view, now, running=("n1", "n2", "db3")))
    first = printed_steps(view, now)[0]
    assert (first.action, list(first.nodes)) == ("move", ["n3"])
    assert "db3" in first.text
    assert cluster.gossip_address("n3") not in cluster.snapshot("n3")["rejoin_wait"]
    assert len(printed_actions(view, now)) <= 3
