"""The reports and the repairs for a `--join` option that names a node of another cluster."""

from __future__ import annotations

import json
import re

import pytest

from cluster.protocol.inputs import JoinCommand
from tests.system.procedures.deployment import Setup
from tests.system.procedures.simulated import SimulatedDeployment, run_with_json
from tests.system.search.status import is_other_cluster_reported

pytestmark = pytest.mark.slow


def two_clusters() -> SimulatedDeployment:
    """Return four nodes that list each other, but first ran as two pairs."""
    hosts = SimulatedDeployment(Setup(size=4, partitions=8))
    all_seeds = hosts.seeds
    for pair in (("n1", "n2"), ("n3", "n4")):
        hosts.seeds = [f"{name}:7400" for name in pair]
        hosts.start(*pair)
        hosts.sleep(10)
        hosts.write()
        hosts.kill(*pair)
    hosts.seeds = all_seeds
    hosts.start(*hosts.names)
    hosts.sleep(20)
    return hosts


def findings(hosts: SimulatedDeployment, at: str) -> dict[str, dict[str, str]]:
    report = run_with_json(hosts.world, "status", hosts.address(at))[1]
    listed = (*report["reasons"], *report["notices"])
    return {each["subcode"]: each for each in listed if each["word"] == "other-cluster"}


@pytest.mark.parametrize("at", ["n1", "n3"])
def test_status_fails_and_the_printed_command_merges_the_clusters(at: str, capsys):
    hosts = two_clusters()
    assert [hosts.status(at), hosts.status(at, "--strict")] == [1, 1]
    assert '"join"' in capsys.readouterr().out
    assert hosts.status(at, "--wait", "60") == 1
    assert ("n3" if at == "n1" else "n1") in capsys.readouterr().err
    step = findings(hosts, at)["seed"]["next_step"]
    ((body, address),) = re.findall(r"`(\{.*?\})`.*? (\S+:\d+)", step)
    (target,) = (name for name in hosts.names if hosts.address(name) == address)
    hosts.world.ask(target, JoinCommand(json.loads(body)["address"]), lambda _response: None)
    hosts.sleep(20)
    hosts.wait()
    assert [hosts.status(name, "--strict") for name in hosts.names] == [0, 0, 0, 0]
    hosts.expected = {key: value for key, value in hosts.expected.items() if value}
    hosts.check()


def test_clusters_pass_again_once_they_are_separated_on_purpose():
    hosts = two_clusters()
    assert is_other_cluster_reported(hosts.world)
    for pair in (("n1", "n2"), ("n3", "n4")):
        hosts.seeds = [f"{name}:7400" for name in pair]
        hosts.kill(*pair)
        hosts.start(*pair)
    hosts.sleep(20)
    for name in ("n1", "n3"):
        hosts.forget("--accept-loss", at=name)
    hosts.sleep(20)
    assert [hosts.status(name, "--strict") for name in hosts.names] == [0, 0, 0, 0]


@pytest.mark.parametrize("lists_old_cluster", [False, True])
def test_other_cluster_at_the_address_of_a_former_member_passes_strict(lists_old_cluster: bool):
    hosts = SimulatedDeployment(Setup(size=4, partitions=8))
    hosts.start(*hosts.names)
    hosts.wait()
    hosts.write()
    hosts.leave("n4")
    hosts.wipe("n4")
    hosts.seeds = ["n4:7400", "n5:7400"]
    hosts.start("n4", "n5")
    hosts.sleep(10)
    if lists_old_cluster:
        hosts.kill("n4")
        hosts.seeds.append("n1:7400")
        hosts.start("n4")
    hosts.sleep(20)
    assert list(findings(hosts, "n1")) == (["former-seed"] if lists_old_cluster else [])
    assert hosts.status("n1", "--strict") == 0
    assert is_other_cluster_reported(hosts.world) == lists_old_cluster
    assert hosts.status("n4", "--strict") == int(lists_old_cluster)
