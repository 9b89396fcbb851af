"""The procedures and the reports around a shutdown of a whole cluster with SIGTERM."""

from __future__ import annotations

import re
from random import Random

import pytest
import yaml
from msgspec.structs import replace

import masterless
from cluster.analysis.node_problems import problems_by_code
from cluster.api.routes_monitoring import not_ready_reason
from cluster.config import SECOND
from cluster.inputs import SnapshotQuery
from tests.procedures.deployment import MANUAL
from tests.procedures.shutdowns import History, Shutdown, all_histories, run_history
from tests.procedures.simulated import commands_in, run_with_json
from tui.explain.forecast import upcoming_events
from tui.fold.fold import fold
from tui.scene import Scene
from tui.screens.panels.cluster_picture.ring_status import ring_status_label
from tui.status.details.advice import advice_steps
from tui.status.health.findings import assess_health
from tui.status.state.assessment import assess
from tui.status.state.node_states import node_state
from tui.view.model import ClusterView

HISTORIES = list(all_histories())
SAMPLE = Random(1).sample(HISTORIES, 40)
DETECTION_S = 40
"""Time within which the nodes of the profile `lan` mark an absent member as dead."""


@pytest.mark.slow
@pytest.mark.parametrize(
    "history",
    [pytest.param(each, marks=[] if each in SAMPLE else [pytest.mark.sweep]) for each in HISTORIES],
    ids=str,
)
def test_no_report_denies_the_keys_on_stopped_nodes(history: History):
    run_history(history)


def alarms(cluster: Shutdown) -> dict[str, list[str]]:
    """Return the nodes of each alarm of `status`, by its subcode."""
    exit_status, report = cluster.report()
    assert exit_status == int(bool(report["reasons"]))
    return {reason["subcode"]: reason["nodes"] for reason in report["reasons"]}


def gauges(cluster: Shutdown, name: str) -> set[str]:
    return {code for code, is_set in problems_by_code(cluster.snapshot_of(name)).items() if is_set}


def preview(cluster: Shutdown, *names: str) -> dict[str, object]:
    at = cluster.address(cluster.running()[0])
    return run_with_json(cluster.world, "forget", *names, "--at", at)[1]


def restart_and_settle(cluster: Shutdown, *names: str) -> None:
    cluster.restart(*names)
    cluster.sleep(DETECTION_S)


@pytest.mark.parametrize("stop", ["in-turn", "last-two-overlap"])
def test_first_leavers_wait_for_the_keepers_until_those_are_forgotten(stop: str):
    cluster = Shutdown()
    cluster.shut_down(stop)
    restart_and_settle(cluster, "n1", "n2")
    assert cluster.waiting() == ["n1", "n2"]
    assert alarms(cluster)["holders-stopped"] == ["n3", "n4"]
    assert gauges(cluster, "n1") == {"holders-stopped"}
    first, *_, last = cluster.advice()
    assert (first.action, first.nodes, last.is_destructive) == ("restart", ("n3", "n4"), True)
    assert preview(cluster, "n3", "n4")["might_lose_every_key"]
    cluster.forget("n3", "n4")
    cluster.wait()
    assert cluster.try_writes("later")


def test_dashboard_that_saw_the_shutdown_reports_the_wait_and_no_loss():
    cluster, facts = Shutdown(), []
    cluster.world.watchers.append(facts.append)

    def watch(view: ClusterView) -> ClusterView:
        for name in cluster.running():
            cluster.world.ask(name, SnapshotQuery(), facts.append)
        cluster.sleep(0.1)
        view = fold(view, [fact for fact in facts if fact.node in cluster.names])
        facts.clear()
        return view

    view = watch(ClusterView())
    cluster.shut_down()
    restart_and_settle(cluster, "n1", "n2")
    view = watch(view)
    health = assess_health(view, cluster.world.now)
    assert health.alarms[0].subcode == "holders-stopped"
    assert (health.state, health.effect.kind) == ("UNAVAILABLE", "none-served")
    assert node_state(view, "n1", cluster.world.now).out_of_service
    cluster.kill("n2")
    cluster.sleep(DETECTION_S)
    restart_and_settle(cluster, "n2")
    view = watch(view)
    assert not any(incident.returned_empty for incident in view.incidents)
    cluster.restart("n3", "n4")
    cluster.world.run_until(lambda: not cluster.world.host("n1").node.members.is_returning, 10**7)
    assert not fold(view, facts).nodes["n1"].rejoin_wait


def test_dashboard_forecasts_no_removal_for_a_node_that_died_while_it_waited():
    cluster, facts = Shutdown(), []
    cluster.world.watchers.append(facts.append)
    cluster.shut_down()
    restart_and_settle(cluster, "n1", "n2")
    cluster.kill("n2")
    restart_and_settle(cluster, "n3", "n4")

    def awaited_removals() -> set[str]:
        for name in cluster.running():
            cluster.world.ask(name, SnapshotQuery(), facts.append)
        cluster.sleep(0.1)
        view = fold(ClusterView(), [fact for fact in facts if fact.node in cluster.names])
        events = upcoming_events(Scene(view, cluster.world.now))
        return {name for event in events if event.counts_down_to_removal for name in event.nodes}

    assert awaited_removals() == set()
    cluster.kill("n4")
    cluster.sleep(DETECTION_S)
    assert awaited_removals() == {"n4"}


def test_every_response_during_the_wait_names_the_nodes_to_start(capsys):
    cluster = Shutdown()
    cluster.shut_down()
    restart_and_settle(cluster, "n1", "n2")
    assert "Start n3, n4" in cluster.try_reads(cluster.keys[:1])[0].detail
    with commands_in(cluster.world):
        assert masterless.main(["forget", "--accept-loss", "--at", cluster.address("n1")]) == 0
    assert "might be only on n3 and n4" in capsys.readouterr().out


def test_status_names_the_last_keeper_as_the_cause_of_failed_reads():
    cluster = Shutdown()
    cluster.shut_down()
    restart_and_settle(cluster, "n1", "n2")
    restart_and_settle(cluster, "n3")
    assert not cluster.hidden_keys()
    assert not cluster.are_all_keys_readable()
    alarm = assess_health(*cluster.view()).alarms[0]
    assert alarm.subcode == "owners-down"
    assert "transfers wait for n4" in alarm.summary
    restart_and_settle(cluster, "n4")
    assert cluster.are_all_keys_readable()


def lose_the_disk_that_recorded_two_returns() -> Shutdown:
    """Leave the newest keys on n1 and n2, which n3 knows as having left, and start n3 and an empty n4."""
    cluster = Shutdown()
    cluster.shut_down()
    restart_and_settle(cluster, "n4", "n1", "n2")
    assert cluster.try_writes("second")
    cluster.shut_down("in-turn", "n4", "n1", "n2")
    cluster.wipe("n4")
    restart_and_settle(cluster, "n3", "n4")
    assert cluster.hidden_keys()
    return cluster


def test_status_fails_after_the_loss_of_the_only_disk_that_recorded_a_return():
    cluster = lose_the_disk_that_recorded_two_returns()
    for _ in range(2):
        assert alarms(cluster)["holders-stopped"] == ["n1", "n2"]
        assert "holders-stopped" in gauges(cluster, "n3")
        assert cluster.advice()[0].nodes == ("n1", "n2")
        assert cluster.report("--without", "n1,n2")[0] == 1
        cluster.kill("n3")
        restart_and_settle(cluster, "n3")
    restart_and_settle(cluster, "n1", "n2")
    cluster.wait()
    assert cluster.are_all_keys_readable()


@pytest.mark.parametrize("stop", ["in-turn", "kill"])
def test_doubt_about_former_members_outlives_the_nodes_that_raised_it(stop: str):
    cluster = Shutdown(size=5)
    cluster.shut_down("in-turn", "n1", "n2")
    cluster.kill("n3", "n4")
    restart_and_settle(cluster, "n1", "n2")
    assert cluster.try_writes("second")
    cluster.kill("n5", "n1", "n2")
    cluster.wipe("n5")
    restart_and_settle(cluster, "n3", "n4", "n5")
    for name in ("n3", "n4"):
        cluster.shut_down(stop, name)
        if stop == "kill":
            cluster.wipe(name)
        assert alarms(cluster)["holders-stopped"] == ["n1", "n2"]
        restart_and_settle(cluster, name)
        assert alarms(cluster)["holders-stopped"] == ["n1", "n2"]
    restart_and_settle(cluster, "n1", "n2")
    assert "holders-stopped" not in alarms(cluster)
    assert cluster.are_all_keys_readable()


def test_forget_ends_the_doubt_about_former_members_and_warns_of_their_data(capsys):
    cluster = lose_the_disk_that_recorded_two_returns()
    assert preview(cluster, "n1", "n2")["might_lose_every_key"]
    with commands_in(cluster.world):
        masterless.main(["forget", "n1", "n2", "--yes", "--at", cluster.address("n3")])
    output = " ".join(capsys.readouterr().out.split())
    assert "start n1 and n2 only with an empty data directory" in output
    assert "also start" not in output
    cluster.wait("n3")


@pytest.mark.parametrize("restarted", [(), ("n2",)])
def test_disk_that_is_replaced_in_a_running_cluster_casts_no_doubt_on_a_leave(restarted):
    cluster = Shutdown()
    cluster.shut_down("in-turn", "n1")
    for name in ("n4", *restarted):
        cluster.kill(name)
    cluster.wipe("n4")
    restart_and_settle(cluster, "n4")
    restart_and_settle(cluster, *restarted)
    assert alarms(cluster) == {}


def test_long_absence_during_a_disk_replacement_raises_an_alarm_that_forget_ends():
    cluster = Shutdown(size=5)
    cluster.shut_down("in-turn", "n1")
    cluster.shut_down("kill", "n2", "n5")
    cluster.wipe("n5")
    restart_and_settle(cluster, "n5")
    for name in ("n3", "n4"):
        cluster.kill(name)
        restart_and_settle(cluster, name)
    restart_and_settle(cluster, "n2")
    assert alarms(cluster)["holders-stopped"] == ["n1"]
    cluster.forget("n1", at="n2")
    cluster.wait("n2")
    assert cluster.are_all_keys_readable()


def test_returning_node_restores_the_quorum_after_a_crash():
    cluster = Shutdown(size=3)
    cluster.shut_down("in-turn", "n1")
    cluster.kill("n2")
    restart_and_settle(cluster, "n1")
    assert cluster.try_writes("later") == 8


def test_new_node_admits_no_node_while_the_keepers_are_stopped():
    cluster = Shutdown()
    cluster.shut_down()
    cluster.restart("n1", "n2")
    cluster.start("n5")
    cluster.sleep(DETECTION_S)
    cluster.kill("n5")
    restart_and_settle(cluster, "n5")
    assert cluster.running() == ["n1", "n2", "n5"]
    assert cluster.waiting() == ["n1", "n2"]
    assert not cluster.try_writes("later")
    assert alarms(cluster)["holders-stopped"] == ["n3", "n4"]
    restart_and_settle(cluster, "n3", "n4")
    cluster.wait()
    assert cluster.are_all_keys_readable()


@pytest.mark.parametrize("order", [("n4", "n2"), ("n2", "n4")])
def test_wiped_former_member_admits_no_node_while_a_member_is_stopped(order):
    cluster = Shutdown()
    cluster.shut_down()
    restart_and_settle(cluster, "n3", "n4", "n1")
    cluster.shut_down("in-turn", "n4")
    cluster.kill("n1", "n3")
    cluster.wipe("n4")
    for name in order:
        cluster.restart(name)
        cluster.sleep(0.05)
    cluster.sleep(DETECTION_S)
    assert cluster.waiting() == ["n2"]
    assert not cluster.try_writes("later")


def test_status_fails_while_new_nodes_serve_without_the_keepers():
    cluster = Shutdown()
    cluster.shut_down("last-two-overlap")
    restart_and_settle(cluster, "n1", "n2")
    cluster.start("n5", "n6")
    cluster.sleep(DETECTION_S)
    assert alarms(cluster)["holders-stopped"] == ["n3", "n4"]
    outcomes = assess_health(*cluster.view()).effect.outcomes
    assert [name for name, each in outcomes.items() if each == "failing"] == ["n1", "n2"]


@pytest.mark.parametrize("stop", ["in-turn", "last-two-overlap"])
def test_wiped_keepers_are_reported_and_end_the_wait_together(stop: str):
    cluster = Shutdown()
    cluster.shut_down(stop)
    restart_and_settle(cluster, "n1", "n2")
    cluster.wipe("n3")
    restart_and_settle(cluster, "n3")
    assert cluster.waiting() == ["n1", "n2"]
    assert alarms(cluster)["new-disks"] == ["n3"]
    assert "new-disks" in gauges(cluster, "n1")
    assert cluster.advice()[0].nodes == ("n4",)
    cluster.wipe("n4")
    restart_and_settle(cluster, "n4")
    assert cluster.waiting() == []
    assert alarms(cluster) == {"new-disks": ["n3", "n4"]}
    cluster.forget("--accept-loss")
    cluster.wait()


def test_one_keeper_restores_the_keys_of_a_wiped_keeper():
    cluster = Shutdown()
    cluster.shut_down()
    cluster.wipe("n3")
    restart_and_settle(cluster, "n1", "n2", "n3")
    restart_and_settle(cluster, "n4")
    assert alarms(cluster) == {}
    assert cluster.are_all_keys_readable()
    assert [name for name in cluster.names if cluster.snapshot_of(name).returned_empty] == ["n3"]


def test_nodes_that_an_absent_member_might_have_readmitted_are_started_before_it_is_forgotten():
    cluster = Shutdown()
    cluster.shut_down()
    restart_and_settle(cluster, "n2", "n3")
    assert cluster.try_writes("second")
    cluster.kill("n2", "n3")
    restart_and_settle(cluster, "n1", "n4")
    assert alarms(cluster)["holders-stopped"] == ["n3"]
    view, now = cluster.view()
    health, assessment = assess_health(view, now), assess(view, now)
    assert (health.state, health.effect.kind) == ("DATA AT RISK", "served")
    assert ring_status_label(Scene(view, now), assessment.ring, assessment.health)[1] == "warn"
    steps = [(step.nodes, step.is_destructive) for step in cluster.advice()]
    assert steps == [(("n3",), False), (("n2",), False), ((), True)]
    assert preview(cluster, "n3")["former_members"] == ["n2"]
    restart_and_settle(cluster, "n2")
    assert preview(cluster, "n3")["former_members"] == []
    cluster.forget("n3")
    cluster.wait()
    cluster.sleep(60)
    assert cluster.are_all_keys_readable()


@pytest.mark.parametrize(("size", "profile"), [(4, "lan"), (5, "lan"), (5, "demo")])
def test_verdict_limits_its_replica_count_while_a_former_member_might_have_keys(size, profile):
    # Only n2 records the return of n1, and only those two nodes store the second writes.
    cluster = Shutdown(size, profile)
    bystanders = cluster.names[2:]
    cluster.shut_down("in-turn", "n1")
    cluster.kill(*bystanders)
    restart_and_settle(cluster, "n1")
    assert cluster.try_writes("second")
    cluster.kill("n1", "n2")
    cluster.restart(*bystanders)
    for pause_s in (0.5, 3, DETECTION_S):
        cluster.sleep(pause_s)
        assert cluster.hidden_keys()
        exit_status, report = cluster.report()
        assert exit_status == 1
        assert not re.search("Every key|All keys", str(report))
        assert not assess(*cluster.view()).is_all_data_reachable
    assert any("n1 might have rejoined" in str(notice) for notice in report["notices"])
    assert ("n1",) in [step.nodes for step in cluster.advice()]
    restart_and_settle(cluster, "n1", "n2")
    cluster.wait()
    assert "Every key has 3 of 3" in cluster.report()[1]["verdict"]


def test_verdict_counts_the_replicas_of_every_key_after_a_scale_down():
    cluster = Shutdown()
    cluster.shut_down("in-turn", "n1")
    cluster.sleep(DETECTION_S)
    assert "Every key has 3 of 3" in cluster.report()[1]["verdict"]


@pytest.mark.parametrize("names", [("n1",), ("n2",), ("n1", "n2")])
def test_forget_preview_predicts_which_data_directories_are_rejected(names, capsys):
    cluster = Shutdown(size=5)
    cluster.shut_down("in-turn", "n1")
    cluster.kill("n2")
    cluster.sleep(DETECTION_S)
    with commands_in(cluster.world):
        masterless.main(["forget", *names, "--yes", "--at", cluster.address("n3")])
    output = " ".join(capsys.readouterr().out.split())
    assert ("never accept" in output) == ("n2" in names)
    assert ("n1 can rejoin" in output) == ("n1" in names)
    if len(names) == 2:
        assert "never accept the data directory of n2 again" in output
    cluster.sleep(5)
    for name in names:
        cluster.world.start(name, cluster.names)
    cluster.world.run(cluster.world.now + DETECTION_S * SECOND)
    assert cluster.is_running("n1") == ("n1" in names)
    assert not cluster.is_running("n2")


def test_first_leaver_does_not_take_later_leaves_for_lost_disks():
    cluster = Shutdown()
    cluster.shut_down()
    restart_and_settle(cluster, "n2", "n3", "n4")
    cluster.shut_down("in-turn", "n3")
    restart_and_settle(cluster, "n3")
    cluster.restart("n1")
    for _ in range(20):
        cluster.sleep(0.002)
        assert not any(cluster.snapshot_of(name).new_disks for name in cluster.names)
    cluster.wait()
    assert not any(cluster.snapshot_of(name).returned_empty for name in cluster.names)


@pytest.mark.parametrize("restart", ["in-turn", "together", "kill"])
@pytest.mark.parametrize(
    ("size", "remaining", "replicas", "stop"),
    [
        (4, 2, 3, "in-turn"),
        pytest.param(5, 2, 3, "together", marks=pytest.mark.slow),
        pytest.param(5, 3, 3, "in-turn", marks=pytest.mark.slow),
        pytest.param(4, 1, 1, "in-turn", marks=pytest.mark.slow),
        pytest.param(4, 2, 1, "together", marks=pytest.mark.slow),
    ],
)
def test_scale_down_stays_healthy_after_a_restart(size, remaining, replicas, stop, restart):
    cluster = Shutdown(size, replicas=replicas)
    cluster.shut_down(stop, *cluster.names[remaining:])
    cluster.shut_down(restart)
    restart_and_settle(cluster, *cluster.names[:remaining])
    assert cluster.report("--strict")[0] == 0
    assert cluster.are_all_keys_readable()
    assert not any(response.out_of_reach for response in cluster.try_reads([b"unwritten"]))


def test_pods_that_restart_at_new_addresses_become_ready():
    cluster = Shutdown(size=3)
    cluster.shut_down()
    cluster.seeds = ["n4:7400", "n5:7400", "n6:7400"]
    for name, host in (("n1", "n4"), ("n2", "n5"), ("n3", "n6")):
        cluster.world.host(host).disk = cluster.world.host(name).disk
        cluster.start(host, options=f"--name {name}")
        cluster.sleep(DETECTION_S)
        assert cluster.waiting() == (["n4"] if name == "n1" else [])
    assert not any(not_ready_reason(cluster.snapshot_of(host)) for host in cluster.running())
    assert cluster.are_all_keys_readable()


def test_advice_under_up_has_the_signal_that_restarts_the_keepers():
    cluster = Shutdown()
    cluster.shut_down("last-two-overlap")
    restart_and_settle(cluster, "n1", "n2")
    view, now = cluster.view()
    commands = dict.fromkeys(view.nodes, "kill -USR1 7")
    view = replace(view, launcher="up", restart_commands=commands)
    assert "kill -USR1 7" in advice_steps(view, now)[0].text


def test_kubernetes_example_starts_its_pods_without_waiting_for_readiness():
    """The first pod waits for the keepers, so they must start and be resolvable while it isn't ready."""
    page = (MANUAL / "deploy.md").read_text("utf-8")
    (manifest,) = re.findall(r"```yaml\n(apiVersion.*?)```", page, re.DOTALL)
    specs = {each["kind"]: each["spec"] for each in yaml.safe_load_all(manifest)}
    assert specs["Service"]["publishNotReadyAddresses"]
    assert specs["StatefulSet"]["podManagementPolicy"] == "Parallel"
    (container,) = specs["StatefulSet"]["template"]["spec"]["containers"]
    assert container["livenessProbe"]["httpGet"]["path"] == "/healthz"
