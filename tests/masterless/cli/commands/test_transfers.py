"""Tests of `transfers`, `plan` and `forget` with simulated nodes."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

import masterless
from cluster.config import DEMO, ArchitectureConfig
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from cluster.protocol.inputs import (
    DrainCommand,
    ForgetCommand,
    SnapshotQuery,
    StopCommand,
    TransferCommand,
)
from cluster.protocol.messages import GetRequest, PutRequest, Refusal
from cluster.protocol.store.ring import PlanError
from cluster.values.members import MemberState, NodeId
from masterless.cli.text.partitions import (
    format_removal_preview,
    node_removal_preview,
    plan_json,
    plan_rebalance,
    plan_text,
    receiver_warnings,
    transfers_json,
    transfers_text,
    unread_transfers_warning,
)
from masterless.cli.text.status_report import build_status
from tests.cluster.protocol.store.loss_trials import WrittenWorld
from tests.cluster.protocol.store.test_transfers import loaded, running, slow
from tests.masterless.cli.scenarios import view_of
from tests.support.world import World

N4, N5 = NodeId("n4"), NodeId("n5")


@pytest.mark.slow
def test_transfers_name_the_members_that_were_not_read() -> None:
    world = World(4)
    world.until(world.agreed, 10)
    assert unread_transfers_warning(view_of(world), world.now) == ""
    world.kill("n2")
    world.until(lambda: world.all_see("n2", MemberState.DEAD), 10)
    world.kill("n4")
    warning = unread_transfers_warning(view_of(world), world.now)
    assert [name for name in world.hosts if name in warning] == ["n2", "n4"]


@pytest.mark.slow
def test_transfers_report_source_bytes_rate_and_state() -> None:
    world = loaded(slow())
    world.start("n4", ("n1",))
    world.until(lambda: any(r.keys > 20 for r in running(world, "n4")), 10)
    cancelled = running(world, "n4")[-1].partition
    world.call("n4", TransferCommand(cancelled, "cancel"))
    world.run(0.3)
    found = transfers_json(view_of(world), world.now)
    n4 = next(each for each in found if each["node"] == "n4")
    rows = {row["partition"]: row for row in n4["transfers"]}
    assert sorted(rows) == n4["partitions"]
    assert rows[cancelled]["state"] == "cancelled"
    moving = [row for row in rows.values() if row["state"] == "running"]
    assert moving
    assert any(row["bytes_per_s"] and row["eta_s"] is not None for row in moving)
    text = "\n".join(transfers_text(found))
    assert f" {cancelled}: " in text
    assert moving[0]["source"] in text
    assert len(transfers_text([])) == 1


@pytest.mark.slow
def test_cancelled_transfer_is_not_reported_as_running() -> None:
    """A cancelled partition transfer doesn't resume automatically, so the message must tell the
    operator what to do.
    """
    world = loaded(slow())
    world.start("n4", ("n1",))
    world.until(lambda: any(r.keys > 20 for r in running(world, "n4")), 10)
    cancelled = running(world, "n4")[-1].partition
    world.call("n4", TransferCommand(cancelled, "cancel"))
    world.run(0.3)
    result = "1 transfer to n4 was cancelled"
    both = build_status(view_of(world), world.now).verdict
    assert "n4 is still receiving 3 partitions; " + result in both
    world.until(
        lambda: world.node("n4").transfers.incomplete_partitions() == (cancelled,),
        120,
        "all others to be filled",
    )
    view = view_of(world)
    alone = build_status(view, world.now).verdict
    assert result in alone
    assert "receiving" not in alone
    world.call("n4", TransferCommand(cancelled, "resume"))
    assert "n4 is still receiving 1 partition" in build_status(view_of(world), world.now).verdict


@pytest.mark.slow
def test_a_drain_reports_its_progress() -> None:
    def drain() -> dict[str, Any]:
        rows = transfers_json(view_of(world), world.now)
        return next(row["drain"] for row in rows if row["node"] == "n3")

    world = loaded(slow(), nodes=4)
    world.call("n3", DrainCommand(on=True))
    world.run(1)
    assert not drain()["done"]
    assert drain()["waiting_on"]
    world.until(lambda: getattr(world.node("n3").drain.progress(), "done", False), 60, "n3 drained")
    assert drain()["done"]


@pytest.mark.slow
def test_plan_predicts_the_moves_of_a_join() -> None:
    world = loaded(slow(0))
    found = plan_rebalance(view_of(world), world.now, (N4,), ())
    before = {n.name: set(n.placement.owned_partitions()) for n in world.live()}
    world.start("n4", ("n1",))
    world.until(world.agreed, 10, "n4 to be filled")
    gained = {
        (p, node.name)
        for node in world.live()
        for p in set(node.placement.owned_partitions()) - before.get(node.name, set())
    }
    assert {(m.partition, m.to) for m in found.moves} == gained
    held = world.node("n4").placement.owned_partitions()
    assert found.keys == sum(world.hosts[N4].disk.keys(p) for p in held)
    assert found.digest_after == world.node("n4").placement.ring.digest
    text = plan_text(found)
    assert "n4" in text[0]
    assert any(line.startswith("n4") for line in text)
    assert {"joins", "drains", "moves", "shares", "keys", "short_after"} <= set(plan_json(found))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("replicas", "size", "status", "loses_quorum"),
    [(3, 3, 1, False), (3, 2, 1, True), (5, 4, 1, False), (2, 3, 0, False), (2, 2, 1, True)],
)
def test_plan_reports_each_loss_of_replicas_or_of_the_quorum(
    replicas: int,
    size: int,
    status: int,
    loses_quorum: bool,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    quorum = replicas // 2 + 1
    data = replace(DEMO.data, read_quorum=quorum, write_quorum=quorum)
    world = World(size, config=replace(DEMO, ring=replace(DEMO.ring, replicas=replicas), data=data))
    world.until(world.agreed, 10)
    monkeypatch.setattr(
        "masterless.cli.commands.operate.cluster_view", lambda _: (view_of(world), world.now)
    )
    assert masterless.main(["plan", "127.0.0.1:1", "--drain", "n2"]) == status
    assert ("would be refused" in capsys.readouterr().out) == loses_quorum


@pytest.mark.slow
def test_plan_warns_about_too_few_replicas_and_rejects_unknown_nodes() -> None:
    world = loaded(slow(0))
    plan = plan_rebalance(view_of(world), world.now, (), (NodeId("n3"),))
    assert plan_json(plan)["short_after"] == 4
    with pytest.raises(PlanError, match=r"^n5 "):
        plan_rebalance(view_of(world), world.now, (), (N5,))


@pytest.mark.slow
def test_forget_reports_lost_partitions_and_removes_the_nodes() -> None:
    world = World(6)
    world.until(world.agreed, 10, "a ring")
    gone = tuple(map(NodeId, ("n4", "n5", "n6")))
    with pytest.raises(PlanError, match=r"\bn4\b"):
        node_removal_preview(view_of(world), world.now, gone)
    for name in gone:
        world.kill(name)
    world.until(lambda: all(world.all_see(name, MemberState.DEAD) for name in gone), 10)
    before = view_of(world)
    assert not build_status(before, world.now).fine
    result = node_removal_preview(before, world.now, gone)
    ring = world.node("n1").placement.ring
    assert result["without_owner"] == [p for p, o in enumerate(ring.owners) if set(o) <= set(gone)]
    assert result["places"] == sum(len(set(owners) & set(gone)) for owners in ring.owners)
    text = "\n".join(format_removal_preview(result))
    assert f" {len(result['without_owner'])} " in text
    with pytest.raises(PlanError, match="n9"):
        node_removal_preview(before, world.now, (NodeId("n9"),))
    world.call("n1", ForgetCommand(gone))
    world.until(lambda: world.agreed() and not world.node("n3").transfers.receiving, 30)
    after = view_of(world)
    assert list(after.nodes) == ["n1", "n2", "n3"]
    assert build_status(after, world.now).fine
    world.run(9)
    live = fold(before, world.facts)
    assert list(live.nodes) == ["n1", "n2", "n3"]
    assert all(incident.ended for incident in live.incidents)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("size", "restart", "prediction", "exits"),
    [
        (4, False, "split, they will exit", True),
        (5, False, "split, they will ignore the removal", False),
        (5, True, "all restarted since the split began, they will exit", True),
    ],
)
def test_forget_predicts_whether_nodes_behind_a_split_exit(
    size: int, restart: bool, prediction: str, exits: bool
) -> None:
    world = World(size)
    world.until(world.agreed, 10, "a ring")
    gone = tuple(NodeId(f"n{number}") for number in range(3, size + 1))
    world.partition(("n1", "n2"), gone)
    members = world.node("n1").members
    world.until(lambda: all(members.state(name) is MemberState.DEAD for name in gone), 20)
    world.run(5)
    view = fold(ClusterView(), [world.call(name, SnapshotQuery()) for name in ("n1", "n2")])
    text = "\n".join(format_removal_preview(node_removal_preview(view, world.now, gone)))
    world.call("n1", ForgetCommand(gone))
    for name in gone if restart else ():
        world.kill(name)
        world.start(name)
    world.run(5)
    world.heal()
    world.run(20)
    assert prediction in text
    assert [world.hosts[name].running for name in gone] == [not exits] * len(gone)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("is_corrupt", [False, True])
def test_forget_and_status_warn_of_the_only_intact_copy(is_corrupt: bool) -> None:
    world, n2 = WrittenWorld(3, 3), NodeId("n2")
    partition, key = world.keys[0]
    world.call(n2, StopCommand())
    world.run(3)
    if is_corrupt:
        world.hosts[NodeId("n1")].disk.try_corrupt_record(partition, key)
        world.call("n1", GetRequest(key))  # The read repair might have used an older version.
        world.run(1)
    view = view_of(world)
    preview = node_removal_preview(view, world.now, (n2,))
    assert preview["corrupt_on"] == (["n1"] if is_corrupt else [])
    for text in (format_removal_preview(preview), build_status(view, world.now)):
        assert ("only intact cop" in str(text)) == is_corrupt


def test_forget_under_a_master_rejects_founders() -> None:
    architecture = ArchitectureConfig("failover", ("n1", "n2", "n3"))
    world = World(4, config=replace(DEMO, architecture=architecture))
    n3, n4 = map(NodeId, ("n3", "n4"))
    world.run(3)
    world.kill(n3)
    world.kill(n4)
    world.until(lambda: all(world.all_see(name, MemberState.DEAD) for name in (n3, n4)), 10)
    view = view_of(world)
    assert node_removal_preview(view, world.now, (n4,))["maybe_behind"]
    with pytest.raises(PlanError, match=r"\bn3\b"):
        node_removal_preview(view, world.now, (n4, n3))


@pytest.mark.slow
def test_plan_names_a_full_disk_only_if_it_would_receive_partitions() -> None:
    world = World(4)
    world.until(world.agreed, 10)
    world.hosts[N4].disk.full = True
    for number in range(8):
        world.call("n1", PutRequest(b"key %d" % number, b"value"))
    world.run(1)
    view, now = view_of(world), world.now
    (warning,) = receiver_warnings(view, now, plan_rebalance(view, now, (), (NodeId("n1"),)))
    assert "n4" in warning
    assert receiver_warnings(view, now, plan_rebalance(view, now, (), (N4,))) == []


@pytest.mark.slow
@pytest.mark.parametrize("gone", [("n3",), ("n2", "n3")])
def test_forget_predicts_whether_writes_fail(gone: tuple[NodeId, ...]) -> None:
    world = World(3)
    world.until(world.agreed, 10)
    for name in gone:
        world.kill(name)
    world.until(lambda: all(world.all_see(name, MemberState.DEAD) for name in gone), 10)
    text = " ".join(format_removal_preview(node_removal_preview(view_of(world), world.now, gone)))
    world.call("n1", ForgetCommand(gone))
    world.run(2)
    fails = isinstance(world.call("n1", PutRequest(b"key", b"value")), Refusal)
    assert ("writes would fail" in text) == fails == (len(gone) == 2)
