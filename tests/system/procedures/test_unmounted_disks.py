"""The reports and the rescue if the only disks with data are missing after a shutdown."""

from __future__ import annotations

from random import Random

import pytest

from cluster.config import DEMO, SECOND
from masterless import RequestError
from tests.support.old_leave import never_refuse_to_leave
from tests.system.procedures.deployment import Setup
from tests.system.procedures.simulated import SimulatedDeployment, run_with_json

SETUPS = (
    Setup("primary", size=3, profile="demo", partitions=8),
    Setup("primary", size=4, profile="demo", partitions=8),
    Setup("masterless", size=3, replicas=1, profile="demo", partitions=8),
)
SETTLE_S = 40
CI_SEEDS = (0, 1, 5, 10)
"""Seeds that together depend on every rule about the holders of a partition after a leave."""

histories = pytest.mark.parametrize(
    ("setup", "seed"),
    [
        pytest.param(
            setup,
            seed,
            marks=[pytest.mark.slow if seed in CI_SEEDS else pytest.mark.sweep],
            id=f"{setup.architecture}-{setup.size}-{seed}",
        )
        for setup in SETUPS
        for seed in range(60)
    ],
)


def shut_down(setup: Setup, seed: int) -> SimulatedDeployment:
    """Return a cluster with keys, whose nodes have left in a random order, as under version 0.15."""
    nodes = SimulatedDeployment(setup, seed)
    nodes.start(*nodes.names)
    nodes.wait()
    nodes.write()
    nodes.write()
    order = Random(seed).sample(nodes.names, setup.size)
    if setup.architecture == "primary":
        order.sort(key="n1".__eq__)  # A worker can hand over its data only while the master runs.
    for name in order:
        never_refuse_to_leave(nodes.world.host(name).node)
        nodes.leave(name)
        nodes.sleep(1)
    return nodes


def start_in_turn(nodes: SimulatedDeployment) -> None:
    """Start all nodes in a random order. A long pause lets the first nodes give up on the others."""
    random = nodes.world.random.stream("operator")
    pause_s = random.choice([0, 4, 15])
    for name in random.sample(nodes.names, len(nodes.names)):
        nodes.start(name)
        nodes.sleep(pause_s)
    nodes.sleep(SETTLE_S)


def alarms(nodes: SimulatedDeployment) -> list[str]:
    _, report = run_with_json(nodes.world, "status", nodes.address("n1"))
    return [reason["subcode"] for reason in report["reasons"]]


@histories
def test_no_loss_remains_after_all_disks_have_returned(setup: Setup, seed: int) -> None:
    nodes = shut_down(setup, seed)
    start_in_turn(nodes)
    nodes.check()
    assert alarms(nodes) == []


@histories
def test_unmounted_disks_are_reported_and_can_return(setup: Setup, seed: int) -> None:
    nodes = shut_down(setup, seed)
    keepers = [name for name in nodes.names if not nodes.world.host(name).disk.meta("left")]
    for keeper in keepers:
        nodes.back_up(keeper)
        nodes.wipe(keeper)
    start_in_turn(nodes)
    with pytest.raises(RequestError, match="not known"):
        nodes.read("n1")
    assert {"replicas-lost", "possible-loss"}.intersection(alarms(nodes))

    # The steps of "Earlier writes are missing" in rescue.md.
    nodes.kill(*nodes.names)
    for keeper in keepers:
        nodes.restore(keeper)
    nodes.start(*nodes.names)
    nodes.sleep(SETTLE_S)
    nodes.check()
    if alarms(nodes):
        nodes.forget("--accept-loss")
    nodes.wait()
    nodes.check()


def replace_disks_after_deletes(*hosts: str) -> SimulatedDeployment:
    """Return a cluster in which these nodes have missed the delete of `gone`, and have then run with
    empty disks for several grace periods.
    """
    nodes = SimulatedDeployment(Setup("masterless", size=4, profile="demo", partitions=1))
    nodes.start(*nodes.names)
    nodes.wait()
    nodes.client("n4").put("gone", "old", w=3)
    nodes.kill(*hosts)
    nodes.sleep(3)
    nodes.client("n4").delete("gone")
    for host in hosts:
        nodes.back_up(host)
        nodes.wipe(host)
    nodes.start(*hosts)
    nodes.sleep(4 * DEMO.reap.tombstone_grace_us / SECOND)
    return nodes


def return_to_old_disks(nodes: SimulatedDeployment, *hosts: str) -> None:
    nodes.kill(*nodes.names)
    for host in hosts:
        nodes.restore(host)
    nodes.start(*nodes.names)


@pytest.mark.slow
def test_return_to_the_disks_of_a_reported_loss_revives_no_deleted_key() -> None:
    nodes = replace_disks_after_deletes("n1", "n2")
    assert "possible-loss" in alarms(nodes)
    return_to_old_disks(nodes, "n1", "n2")
    nodes.wait()
    assert not nodes.client("n4").get("gone", r=3)


@pytest.mark.slow
def test_old_disk_is_refused_after_its_replacement_has_recovered() -> None:
    nodes = replace_disks_after_deletes("n1")
    return_to_old_disks(nodes, "n1")
    assert nodes.wait_for_exit("n1") == "newer-disk"
    assert not nodes.client("n4").get("gone")
