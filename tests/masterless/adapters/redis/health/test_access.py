"""Tests of the health checks for Redis nodes that are running but don't serve some or all clients."""

from __future__ import annotations

import pytest

from tests.masterless.adapters.redis.scenarios import access


@pytest.mark.slow
@pytest.mark.parametrize("variant", access.wrong_announced_port.variants)
async def test_master_that_announces_a_closed_port_is_unreachable_for_clients(variant: str) -> None:
    seen = await access.wrong_announced_port.last(variant)
    seen.expect("queries-refused/master-wrong-address", "r27599", "10923-16383")
    assert seen.finding.next_step


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("variant", access.busy_master.variants)
async def test_busy_master_is_reported_at_once_and_while_it_lasts(variant: str) -> None:
    for seen in await access.busy_master.run(variant):
        seen.expect(f"queries-refused/master-busy-{variant}", "r7803", "10923-16383")
        assert f"{variant.upper()} KILL" in seen.diagnosis()


@pytest.mark.slow
async def test_busy_master_that_is_marked_dead_is_not_to_be_started() -> None:
    """A Lua script blocks the cluster bus for its first 5 seconds, so peers can mark a running
    master as failed.
    """
    seen = await access.busy_master_marked_dead.last()
    seen.expect(
        "queries-refused/cluster-down-no-candidate-kill-script",
        "r7803",
        "SCRIPT KILL",
        must_start="r7803",
    )
    assert not seen.finding.first_step, "there is no second step"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("variant", "subcode"), [("none", "password-required"), ("wrong", "password-differs")]
)
async def test_nodes_with_different_passwords_are_an_alarm(variant: str, subcode: str) -> None:
    seen = await access.different_passwords.last(variant)
    seen.expect(f"queries-refused/{subcode}", "r7803")
    assert "out-of-reach/login-rejected" in seen.diagnoses


@pytest.mark.slow
async def test_rejected_user_is_no_alarm_because_clients_may_use_another() -> None:
    assert not (await access.different_passwords.last("user")).status.reasons


@pytest.mark.slow
@pytest.mark.parametrize("variant", access.replica_removed.variants)
async def test_removed_replica_has_left_and_is_no_alarm(variant: str) -> None:
    """After `redis-cli --cluster del-node`, the node keeps running and no peer knows it."""
    before, after = await access.replica_removed.run(variant)
    assert [node.state for node in before.status.nodes] == ["alive"] * 6
    assert (before.status.fine, after.status.fine, after.status.agree) == (True, True, True)
    assert {n.name: n.state for n in after.status.nodes if n.state != "alive"} == {"r27505": "left"}
    assert after.poll.failures.keys() == after.poll.silent.keys()


@pytest.mark.slow
async def test_listed_node_that_is_in_no_cluster_is_an_alarm() -> None:
    seen = await access.listed_node_in_no_cluster.last()
    seen.expect("member-away/not-in-cluster", "", "127.0.0.1:27505")


@pytest.mark.slow
async def test_missing_permissions_are_an_alarm_only_if_all_clients_lack_them() -> None:
    *harmless, denied, later, _, served = await access.clients_lack_permissions.run()
    assert [seen.diagnoses for seen in harmless] == [[], [], []]
    for seen in (denied, later):
        seen.expect("queries-refused/no-permission", "r7803", "10923-16383", "NOPERM")
    assert served.status.fine
