"""Tests of choosing the replica count (N) and the read and write quorums (R and W)."""

from __future__ import annotations

from pathlib import Path

import pytest

import masterless
from cluster.config import SECOND
from cluster.lab.cluster_file import load_or_save_replica_count
from cluster.lab.lab_facts import LabError
from cluster.observe.sources.simulated_keys import with_result
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.key_operations import describe_operation
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.sim.interactive.session import InteractiveSim
from cluster.values.fault_actions import parse_fault
from cluster.values.key_requests import InvalidRequestError, Quorums, parse_quorums
from cluster.values.members import NodeId
from masterless.cli.errors import CommandError
from tests.tui.headless import FakeHands, dashboard, see, see_cluster, see_text
from tui.dashboard.options import DashboardOptions


class EchoStore:
    async def perform(self, operation: KeyOperation, view: ClusterView) -> KeyOperation:
        return operation


@pytest.mark.slow
async def test_quorums_apply_to_later_operations_and_the_screen_rates_them() -> None:
    # The nodes of this test are not running, and a browser viewer doesn't query them.
    options = DashboardOptions(screen="key", store=EchoStore(), remote=True)
    app = dashboard(hands=FakeHands(), options=options)
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        for line in ("quorum R=1 w=2", "quorum r=4", "get cat"):
            app.command_line.run_command(line)
        await see(pilot, lambda: bool(app.keys.operations.finished))
        assert [(each.r, each.w) for each in app.keys.operations.finished] == [(1, 2)]
        await see_text(pilot, "R=1 + W=2 ≤ N=3")
        app.command_line.run_command("quorum default")
        assert app.keys.quorums == Quorums()
        assert "R=2 + W=2 > N=3" in app.state.notice


@pytest.mark.parametrize("text", ["r=0", "r=1 r=2", "n=3", "1 1", "w=-1", "r=", "r=١"])
def test_invalid_quorums_are_rejected(text: str) -> None:
    with pytest.raises(InvalidRequestError):
        parse_quorums(text)


@pytest.mark.slow
def test_simulation_uses_the_chosen_replicas_and_quorums() -> None:
    watched = InteractiveSim(Setup(1, 5, rooms=0, answers_per_s=0, replicas=5))
    watched.world.run(watched.world.now + 4 * SECOND)
    counts: list[int] = []
    for kind, r, w in (("put", 0, 0), ("put", 0, 5), ("get", 1, 0), ("get", 4, 0)):
        operation = KeyOperation(kind, "cat", "meow", NodeId("n1"), r=r, w=w)
        watched.apply_action(ManualRequest(len(counts), operation.request))
        watched.world.run(watched.world.now + SECOND // 2)
        counts.append(len(with_result(operation, watched.requests.take_results()[0]).replicas))
    assert counts == [3, 5, 1, 4]


def overwrite(fault: str, *, r: int, w: int, wait_s: int) -> KeyOperation:
    """Write a key, inject a fault, and write the key again through n1, which is a replica."""
    setup = Setup(1, 5, rooms=0, answers_per_s=0, profile="interactive", partitions=8)
    watched = InteractiveSim(setup)
    watched.world.run(watched.world.now + 4 * SECOND)
    watched.apply_action(ManualRequest(0, KeyOperation("put", "cart", "C", NodeId("n1")).request))
    watched.world.run(watched.world.now + SECOND)
    watched.apply_action(parse_fault(fault))
    watched.world.run(watched.world.now + wait_s * SECOND)
    operation = KeyOperation("put", "cart", "X", NodeId("n1"), r=r, w=w)
    watched.apply_action(ManualRequest(1, operation.request))
    watched.world.run(watched.world.now + 12 * SECOND)
    return with_result(operation, watched.requests.take_results()[-1])


@pytest.mark.slow
@pytest.mark.parametrize("r", [1, 0])
def test_write_on_an_isolated_replica_replaces_its_value(r: int) -> None:
    write = overwrite("isolate n1", r=r, w=1, wait_s=1)
    assert (write.outcome, write.siblings, write.missed_read_quorum) == ("ok", 1, r != 1)


@pytest.mark.slow
def test_siblings_from_a_failed_read_are_explained() -> None:
    write = overwrite("split n1,n3", r=3, w=0, wait_s=6)
    assert (write.outcome, write.siblings) == ("ok", 2)
    assert "after a failed read" in describe_operation(write)


@pytest.mark.parametrize(
    "line",
    ["up 3 --replicas 4", "demo --architecture failover --replicas 2", "sim --check --replicas 2"],
)
def test_replicas_that_the_cluster_cannot_honour_are_a_usage_error(line: str) -> None:
    args = masterless.parser(line.split(), "masterless").parse_args(line.split())
    with pytest.raises(CommandError, match="--replicas"):
        args.run(args)


def test_data_directory_keeps_its_number_of_replicas(tmp_path: Path) -> None:
    assert load_or_save_replica_count(tmp_path, 5) == 5
    (tmp_path / "n1" / "data").mkdir(parents=True)
    assert load_or_save_replica_count(tmp_path, None) == 5
    with pytest.raises(LabError):
        load_or_save_replica_count(tmp_path, 3)
