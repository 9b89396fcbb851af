"""The procedures and the reports around a shutdown of a whole cluster with SIGTERM."""

from __future__ import annotations

from random import Random

import pytest
import yaml

import masterless
from cluster.config import SECOND
from cluster.runtime.http_api.routes_monitoring import not_ready_reason
from tests.support.example_files import read_example
from tests.system.procedures.shutdowns import History, Shutdown, all_histories, run_history
from tests.system.procedures.simulated import commands_in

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


def restart_and_settle(cluster: Shutdown, *names: str) -> None:
    cluster.restart(*names)
    cluster.sleep(DETECTION_S)


@pytest.mark.slow
def test_returning_node_restores_the_quorum_after_a_crash():
    cluster = Shutdown(size=3)
    cluster.shut_down("leave", "n1")
    cluster.kill("n2")
    restart_and_settle(cluster, "n1")
    assert cluster.try_writes("later") == 8


@pytest.mark.slow
def test_verdict_counts_the_replicas_of_every_key_after_a_scale_down():
    cluster = Shutdown()
    cluster.shut_down("leave", "n1")
    cluster.sleep(DETECTION_S)
    assert "Every key has 3 of 3" in cluster.report()[1]["verdict"]


@pytest.mark.slow
@pytest.mark.parametrize("names", [("n1",), ("n2",), ("n1", "n2")])
def test_forget_preview_predicts_which_data_directories_are_rejected(names, capsys):
    cluster = Shutdown(size=5)
    cluster.shut_down("leave", "n1")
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


@pytest.mark.slow
def test_first_leaver_does_not_take_later_leaves_for_lost_disks():
    cluster = Shutdown()
    cluster.shut_down()
    restart_and_settle(cluster, "n2", "n3", "n4")
    cluster.shut_down("leave", "n3")
    restart_and_settle(cluster, "n3")
    cluster.restart("n1")
    for _ in range(20):
        cluster.sleep(0.002)
        assert not any(cluster.snapshot_of(name).new_disks for name in cluster.names)
    cluster.wait()
    assert not any(cluster.snapshot_of(name).returned_empty for name in cluster.names)


@pytest.mark.slow
@pytest.mark.parametrize("restart", ["in-turn", "together", "kill"])
@pytest.mark.parametrize(
    ("size", "remaining", "replicas", "stop"),
    [
        (4, 2, 3, "leave"),
        pytest.param(5, 3, 3, "leave", marks=pytest.mark.slow),
        pytest.param(4, 1, 1, "leave", marks=pytest.mark.slow),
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


@pytest.mark.slow
def test_pods_that_restart_at_new_addresses_become_ready():
    cluster = Shutdown(size=3)
    cluster.shut_down()
    cluster.seeds = ["n4:7400", "n5:7400", "n6:7400"]
    for name, host in (("n1", "n4"), ("n2", "n5"), ("n3", "n6")):
        cluster.world.host(host).disk = cluster.world.host(name).disk
        cluster.start(host, options=f"--name {name}")
        cluster.sleep(DETECTION_S)
        assert cluster.waiting() == []
    assert not any(not_ready_reason(cluster.snapshot_of(host)) for host in cluster.running())
    assert cluster.are_all_keys_readable()


def test_kubernetes_example_starts_its_pods_without_waiting_for_readiness():
    """An empty pod waits for the other pods, so they must start and be resolvable while it isn't ready."""
    manifest = read_example("deploy/kubernetes.yaml")
    specs = {each["kind"]: each["spec"] for each in yaml.safe_load_all(manifest)}
    assert specs["Service"]["publishNotReadyAddresses"]
    assert specs["StatefulSet"]["podManagementPolicy"] == "Parallel"
    (container,) = specs["StatefulSet"]["template"]["spec"]["containers"]
    assert container["livenessProbe"]["httpGet"]["path"] == "/healthz"
