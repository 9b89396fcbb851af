"""The procedures of `docs/operations/maintenance.md`, and the related ones of `rescue.md`."""

from __future__ import annotations

import pytest

from cluster.client.errors import RequestError
from cluster.config import PROFILES, SECOND
from tests.system.procedures.cases import (
    FAILOVER,
    FIXED_MASTER,
    MAJORITY,
    MASTERLESS,
    ONE_NODE,
    ONE_REPLICA,
    THREE_NODES,
    runs_on,
)
from tests.system.procedures.deployment import Deployment
from tests.system.procedures.real import RealDeployment


def await_push_pulls(nodes: Deployment) -> None:
    """Let every node exchange its member list, which is when it can discard the memory of a disk."""
    nodes.sleep(1.25 * PROFILES[nodes.setup.profile].membership.push_pull_period_us / SECOND)


@pytest.mark.slow
@runs_on(*THREE_NODES, *ONE_NODE)
def test_stop_a_node_in_each_way(nodes: Deployment) -> None:
    last = nodes.names[-1]
    leaves = [nodes.leave] if len(nodes.names) > 1 else []
    for stop in (*leaves, nodes.stop, nodes.kill):
        stop(last)
        if nodes.running():
            nodes.write()
        nodes.start(last)
        nodes.wait(last)
        nodes.write()
        nodes.check()


@pytest.mark.slow
@runs_on(*THREE_NODES)
def test_leave_that_would_end_the_service_is_refused(nodes: Deployment) -> None:
    with pytest.raises(RequestError, match="too few members"):  # noqa: PT012
        for name in reversed(nodes.names):
            nodes.leave(name)
    exit_status = 1 if nodes.setup.architecture == "majority" else 0  # A founder has left.
    nodes.until(lambda: nodes.status("n1", "--wait", "20") == exit_status)
    nodes.check(*nodes.running())
    nodes.start(*(name for name in nodes.names if not nodes.is_running(name)))
    nodes.wait("n3")
    nodes.check()


@pytest.mark.slow
@runs_on(*FIXED_MASTER)
def test_stop_each_node_under_a_fixed_master(nodes: Deployment) -> None:
    for name in nodes.names:
        leaves = [nodes.leave] if name != "n1" else []
        for stop in (*leaves, nodes.stop, nodes.kill):
            stop(name)
            nodes.start(name)
            nodes.wait(name)
            nodes.write(name)
            nodes.check()


@pytest.mark.slow
@pytest.mark.parametrize("order", ["n1 n2 n3", "n2 n1 n3", "n3 n2 n1"])
@runs_on(*FIXED_MASTER)
def test_all_nodes_stop_under_a_fixed_master(nodes: Deployment, order: str) -> None:
    """The order matters, because the master n1 reassigns the partitions of a dead worker."""
    for name in order.split():
        nodes.stop(name)
    nodes.start(*nodes.names)
    nodes.wait("n3")
    nodes.check()


@pytest.mark.slow
@runs_on(MASTERLESS, MAJORITY)
def test_check_what_depends_on_a_node(nodes: Deployment) -> None:
    assert nodes.status("n1", "--without", "n2,n3") == 1
    nodes.until(lambda: nodes.status("n1", "--without", "n2") == 0)
    nodes.kill("n2")
    nodes.write()
    nodes.check("n1", "n3")


@pytest.mark.slow
@runs_on(*THREE_NODES, *ONE_NODE)
def test_restart_nodes_without_downtime(nodes: Deployment) -> None:
    for name in nodes.names:
        nodes.wait()
        nodes.stop(name)
        nodes.start(name)
        nodes.wait(name)
        nodes.write(name)
    nodes.check()


@pytest.mark.slow
@runs_on(*THREE_NODES, *ONE_NODE)
def test_add_a_node(nodes: Deployment) -> None:
    nodes.isolate("n4")
    nodes.start("n4")
    assert nodes.status("n4", "--wait", "8") == 1
    nodes.heal()
    nodes.wait("n4")
    nodes.write("n4")
    nodes.check(*nodes.names, "n4")


@pytest.mark.slow
@runs_on(MASTERLESS)
def test_drain_a_node_and_undo_it(nodes: Deployment) -> None:
    plan = ("plan", nodes.address("n1"), "--drain", "n3")
    assert (nodes.command(*plan), nodes.command(*plan, "--join", "n4")) == (1, 0)
    for options, owners in (((), 2), (("--undo",), 3)):
        assert nodes.command("drain", nodes.address("n3"), *options) == 0
        nodes.wait()
        assert len(nodes.snapshot("n1")["ring"]["members"]) == owners
        nodes.write()
        nodes.check()


@pytest.mark.slow
@runs_on(MASTERLESS._replace(size=4))
def test_drain_reports_what_it_has_changed(
    nodes: Deployment, capsys: pytest.CaptureFixture[str]
) -> None:
    def drain(*options: str) -> str:
        capsys.readouterr()
        assert nodes.command("drain", nodes.address("n4"), *options) == 0
        return "".join(capsys.readouterr())

    assert drain("--undo").startswith("The node isn't draining or drained.")
    assert drain().startswith("Drain started.")
    assert drain().startswith("The node is already draining.")
    nodes.wait()
    assert drain().startswith("The node is already drained.")
    assert drain("--undo").startswith("Drain cancelled.")


@pytest.mark.slow
@runs_on(MASTERLESS._replace(size=4))
def test_drain_warns_only_if_too_few_nodes_remain(
    nodes: Deployment, capsys: pytest.CaptureFixture[str]
) -> None:
    for name, is_too_few in (("n4", False), ("n3", True)):
        assert nodes.command("plan", nodes.address("n1"), "--drain", name) == is_too_few
        last_line = capsys.readouterr().out.splitlines()[-1]
        assert nodes.command("drain", nodes.address(name)) == 0
        warning = capsys.readouterr().err
        assert (bool(warning), last_line in warning) == (is_too_few, is_too_few)
        nodes.wait()


@pytest.mark.slow
@runs_on(MASTERLESS)
def test_cancel_and_resume_a_transfer(nodes: Deployment) -> None:
    nodes.kill("n3")
    nodes.wipe("n3")
    nodes.isolate("n3")  # The transfer would otherwise finish before the command.
    nodes.start("n3")
    assert nodes.command("transfers", nodes.address("n3"), "cancel", "7") == 0
    nodes.heal()
    nodes.until(lambda: nodes.snapshot("n3")["filling"] == [7])
    nodes.stop("n3")
    nodes.start("n3")
    assert nodes.status("n3", "--wait", "5") == 1
    assert nodes.command("transfers", nodes.address("n3"), "resume", "7") == 0
    nodes.wait("n3")
    nodes.check()


@pytest.mark.slow
@runs_on(MASTERLESS)
def test_forget_a_node_and_reuse_its_name(nodes: Deployment) -> None:
    nodes.kill("n3")
    nodes.forget("n3")
    nodes.wait()
    nodes.write()
    nodes.start("n3")
    assert nodes.wait_for_exit("n3") == "forgotten"
    nodes.check("n1", "n2")
    nodes.wipe("n3")
    nodes.start("n3")
    nodes.wait("n3")
    assert "n3" in nodes.snapshot("n1")["ring"]["members"]
    nodes.check()


@pytest.mark.slow
@runs_on(FAILOVER, MAJORITY)
def test_forget_an_added_node_under_a_master(
    nodes: Deployment, capsys: pytest.CaptureFixture[str]
) -> None:
    nodes.start("n4")
    nodes.wait("n4")
    nodes.kill("n4")
    nodes.until(
        lambda: nodes.status("n1") and "forget --at" in " ".join(capsys.readouterr().out.split())
    )
    nodes.forget("n4")
    assert ("AT RISK" in capsys.readouterr().out) == (nodes.setup.architecture == "failover")
    nodes.wait()
    nodes.write()
    nodes.stop(*nodes.names)
    nodes.start(*nodes.names)
    nodes.wait()
    nodes.start("n4")
    assert nodes.wait_for_exit("n4") == "forgotten"
    nodes.wait()
    nodes.check()
    nodes.wipe("n4")
    nodes.start("n4")
    nodes.wait("n4")
    nodes.check(*nodes.names, "n4")


@pytest.mark.slow
@runs_on(FAILOVER)
def test_forgotten_node_returns_as_a_master(nodes: Deployment) -> None:
    """The name `a4` sorts first, so the founders would discard their writes to follow a member."""
    nodes.start("n4", options="--name a4")
    nodes.wait("n4")
    nodes.kill("n4")
    nodes.forget("a4")
    nodes.isolate("n4")
    nodes.start("n4", options="--name a4")
    nodes.until(lambda: nodes.snapshot("n4")["rule"]["leads"])
    with nodes.client("n4") as client:
        client.put("stale", b"only on a4")
    nodes.expected["stale"] = None
    nodes.write("n1")
    nodes.heal()
    assert nodes.wait_for_exit("n4") == "forgotten"
    nodes.wait()
    nodes.check()


@pytest.mark.slow
@runs_on(MASTERLESS)
def test_minority_that_forgot_the_majority_restarts_empty(nodes: Deployment) -> None:
    nodes.isolate("n3")
    with nodes.client("n3") as client:  # `forget` would refuse, because it reaches both sides.
        body = b'{"command": "forget", "nodes": ["n1", "n2"]}'
        nodes.until(lambda: client.request("POST", "/command", body, accept=(200, 409))[0] == 200)
    nodes.write("n1")
    nodes.heal()
    nodes.sleep(10)  # The majority reconnects, and receives the minority's decision.
    nodes.kill("n3")
    nodes.wipe("n3")
    nodes.start("n3")
    nodes.wait("n3")
    nodes.check()


@pytest.mark.slow
@runs_on(MASTERLESS)
def test_recover_a_forgotten_majority_that_has_exited(nodes: Deployment) -> None:
    nodes.isolate("n3")
    with nodes.client("n3") as client:
        body = b'{"command": "forget", "nodes": ["n1", "n2"]}'
        nodes.until(lambda: client.request("POST", "/command", body, accept=(200, 409))[0] == 200)
    nodes.write("n1")  # Only the majority has these values.
    nodes.kill("n1", "n2")
    nodes.start("n1", "n2")
    nodes.sleep(5)
    nodes.heal()
    assert nodes.wait_for_exit("n1") == nodes.wait_for_exit("n2") == "forgotten"
    nodes.kill("n3")
    nodes.wipe("n3")
    nodes.start("n1", "n2")
    nodes.start("n3")
    nodes.wait("n3")
    nodes.check()


@pytest.mark.slow
@runs_on(*THREE_NODES)
def test_replace_each_disk(nodes: Deployment) -> None:
    for name in nodes.names:
        nodes.wait()
        if nodes.setup.architecture == "failover":  # The manual first makes a master a follower.
            nodes.stop(name)
            nodes.sleep(5)
            nodes.start(name)
            nodes.wait(name)
        nodes.kill(name)
        nodes.wipe(name)
        nodes.start(name)
        nodes.wait(name)
        nodes.write(name)
    nodes.check()


@pytest.mark.slow
@runs_on(*THREE_NODES)
def test_replace_a_running_node_from_another_host(nodes: Deployment) -> None:
    nodes.start("n4", options="--name n3")
    assert nodes.wait_for_exit("n3") == "name-taken"
    nodes.wait("n4")
    nodes.check("n1", "n2", "n4")


def replace_the_only_replica(nodes: Deployment) -> None:
    nodes.kill("n2")
    nodes.back_up("n2")
    nodes.wipe("n2")
    nodes.start("n2")
    nodes.until(lambda: nodes.snapshot("n1")["lost_partitions"])
    nodes.until(lambda: not nodes.snapshot("n2")["filling"])


def restart_all_with_the_old_disk(nodes: Deployment) -> None:
    nodes.kill(*nodes.running())
    nodes.restore("n2")
    nodes.start(*nodes.names)


def give_up_keys_that_are_only_on(nodes: Deployment, host: str) -> None:
    with nodes.client(host) as client:
        for key in list(nodes.expected):
            status, _, _ = client.request("GET", f"/kv/{key}?here=1", accept=(200, 404))
            if status == 200:
                del nodes.expected[key]


@pytest.mark.slow
@pytest.mark.parametrize("peers_restart", [False, True])
@runs_on(ONE_REPLICA)
def test_old_disk_returns_after_its_replacement_has_left(
    nodes: Deployment, peers_restart: bool
) -> None:
    replace_the_only_replica(nodes)
    nodes.leave("n2")
    if peers_restart:
        for names in (("n1",), ("n3",), ("n1", "n3")):
            nodes.stop(*names)
            nodes.start(*names)
            assert nodes.status("n1", "--wait", "4") == 1
    await_push_pulls(nodes)
    assert nodes.snapshot("n1")["lost_partitions"]
    restart_all_with_the_old_disk(nodes)
    nodes.wait("n2")
    nodes.check()


@pytest.mark.slow
@runs_on(ONE_REPLICA)
def test_accept_the_loss_of_a_replaced_disk(nodes: Deployment) -> None:
    give_up_keys_that_are_only_on(nodes, "n2")
    replace_the_only_replica(nodes)
    assert nodes.status("n1", "--wait", "2") == 1
    nodes.forget("--accept-loss")
    nodes.wait()
    nodes.write()
    nodes.check()
    nodes.until(lambda: not any(nodes.snapshot(name)["new_disks"] for name in nodes.names))
    nodes.wait()
    restart_all_with_the_old_disk(nodes)
    assert nodes.wait_for_exit("n2") == "newer-disk"


@pytest.mark.slow
@runs_on(ONE_REPLICA._replace(profile="demo"), variants=[("demo", 8), ("demo", 64)])
def test_node_returns_after_the_loss_of_its_partitions_was_accepted(nodes: Deployment) -> None:
    nodes.kill("n2")
    nodes.sleep(PROFILES[nodes.setup.profile].membership.evict_after_us / SECOND)
    nodes.until(lambda: nodes.snapshot("n1")["lost_partitions"])
    nodes.until(lambda: not any(nodes.snapshot(name)["filling"] for name in ("n1", "n3")))
    nodes.forget("--accept-loss")
    nodes.until(lambda: not nodes.snapshot("n1")["lost_partitions"])
    nodes.start("n2")
    nodes.wait("n2")
    nodes.check()


def restore_the_backup(nodes: Deployment, *, is_rolling: bool = False) -> None:
    nodes.stop(*nodes.names)
    for name in nodes.names:
        nodes.restore(name)
    nodes.start(*nodes.names)
    might_discard = is_rolling and nodes.setup.architecture == "failover"
    if might_discard and nodes.status("n1", "--wait", "60") == 1:
        assert any(nodes.snapshot(name)["discarded_writes"] for name in nodes.names)
        nodes.forget("--accept-loss")
    nodes.wait()


@pytest.mark.slow
@runs_on(*THREE_NODES, *ONE_NODE)
def test_restore_a_rolling_backup(nodes: Deployment) -> None:
    nodes.wait()
    before = dict(nodes.expected)
    for name in nodes.names:
        nodes.stop(name)
        nodes.back_up(name)
        nodes.start(name)
        nodes.wait()
        nodes.write()
    restore_the_backup(nodes, is_rolling=True)
    nodes.expected = dict(sorted(before.items() & nodes.expected.items()))
    nodes.write()
    nodes.check()


@pytest.mark.slow
@runs_on(*reversed(THREE_NODES), *ONE_NODE)
def test_restore_a_backup_of_a_stopped_cluster(nodes: Deployment) -> None:
    nodes.wait()
    before = dict(nodes.expected)
    nodes.stop(*nodes.names)
    for name in nodes.names:
        nodes.back_up(name)
    nodes.start(*nodes.names)
    nodes.wait()
    nodes.write()
    restore_the_backup(nodes)
    nodes.expected = dict.fromkeys(nodes.expected) | before
    nodes.check()


@pytest.mark.slow
@runs_on(*THREE_NODES)
def test_single_restored_node_exits_and_restarts_empty(nodes: Deployment) -> None:
    nodes.make_outdated_backup("n3")
    nodes.restore("n3")
    nodes.start("n3")
    if nodes.setup.architecture != "majority":  # A voter detects the copy, and catches up.
        assert nodes.wait_for_exit("n3") == "older-copy"
        nodes.wipe("n3")
        nodes.start("n3")
    nodes.wait("n3")
    nodes.check()


@pytest.mark.slow
@runs_on(*ONE_NODE, *THREE_NODES)
def test_keep_a_marked_data_directory(nodes: Deployment) -> None:
    last = nodes.names[-1]
    commits_of_backup = nodes.make_outdated_backup(last)
    if isinstance(nodes, RealDeployment):  # A simulated disk has no marker.
        marker = nodes.data(last) / "older-copy"
        marker.touch()
        nodes.start(last)
        assert nodes.wait_for_exit(last) == "older-copy"
        marker.unlink()
    assert nodes.commit_count(last) > commits_of_backup
    nodes.start(last)
    nodes.wait(last)
    nodes.check()
