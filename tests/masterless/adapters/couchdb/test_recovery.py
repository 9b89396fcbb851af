"""Tests of the replication progress and the advice that are reported while a mock CouchDB cluster
recovers.
"""

from __future__ import annotations

import pytest

from cluster.values.members import MemberState, NodeId
from masterless.adapters.couchdb import recovery
from masterless.adapters.couchdb.recovery import CATCH_UP, MOVE_SHARDS, RECONNECT, RESUME, START
from tests.masterless.adapters.couchdb.fake import (
    C1,
    C2,
    C3,
    C4,
    C5,
    RECORDED,
    FakeCluster,
    shard_map,
)
from tests.masterless.adapters.couchdb.inspector import (
    Inspector,
    alarms,
    inspecting,
    next_step,
    stages,
)

FIRST_RANGE = "00000000-1fffffff"
WHOLE_RING = "00000000-ffffffff"
LEAVE_MAINTENANCE = "maintenance_mode to false"


def move_quiz(cluster: FakeCluster, old: NodeId, new: NodeId) -> None:
    by_range = RECORDED["shard_map"]["by_range"]
    moved = {name: [new if n == old else n for n in owners] for name, owners in by_range.items()}
    cluster.put(shard_map("quiz", moved, _rev="2-a"))


async def assert_not_done(inspector: Inspector, node: NodeId) -> None:
    for seen in await inspector.after_rounds():
        assert stages(seen, node).get(CATCH_UP) != "done"
        assert LEAVE_MAINTENANCE not in next_step(seen)


@pytest.mark.slow
@pytest.mark.long
async def test_replacement_is_advised_one_step_at_a_time(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.put(shard_map("pairs", {WHOLE_RING: [C1, C4]}))
    await inspector.settled()
    await cluster.replace(C4, C5)
    await inspector.advises(f"maintenance_mode to true on {C5}")
    seen = await inspector.finds("below-quorum")
    assert seen.poll.rows[C1].opinions[C4].state is MemberState.LEFT
    assert stages(seen, C4) == {MOVE_SHARDS: "manual"}
    new = cluster.nodes[C5]
    new.status, new.documents[WHOLE_RING] = "maintenance_mode", None
    await inspector.advises(f"replace {C4} with {C5}")

    # The new replicas of the database `quiz` are complete immediately, but the database `pairs`
    # hasn't been moved yet.
    move_quiz(cluster, C4, C5)
    await assert_not_done(inspector, C5)
    cluster.put(shard_map("pairs", {WHOLE_RING: [C1, C5]}, _rev="2-a"))
    await assert_not_done(inspector, C5)
    seen = await inspector.until(lambda s: [stage.done for stage in s.poll.recovery] == [6])
    assert alarms(seen) == ["below-quorum"]
    assert ("wait" in next_step(seen), "7 documents" in seen.finding.cause) == (True, True)

    new.documents.clear()
    new.checkpoint = 3  # The document counts now match, but replication is still behind.
    await assert_not_done(inspector, C5)
    new.checkpoint = 7
    assert stages(await inspector.advises(LEAVE_MAINTENANCE), C5) == {CATCH_UP: "done"}
    new.status = "ok"
    assert (await inspector.finds()).status.fine


@pytest.mark.slow
@pytest.mark.parametrize(("documents", "state"), [(7, "done"), (6, "running")])
async def test_new_inspector_verifies_a_node_in_maintenance_mode(
    cluster: FakeCluster, documents: int, state: str
) -> None:
    cluster.nodes[C4].status = "maintenance_mode"
    cluster.nodes[C4].documents[FIRST_RANGE] = documents
    async with inspecting(cluster.address()) as inspector:
        seen = await inspector.settled()
    assert stages(seen, C4) == {CATCH_UP: state}
    assert (LEAVE_MAINTENANCE in next_step(seen)) == (state == "done")


@pytest.mark.slow
async def test_finished_catch_up_reopens_after_a_bulk_write(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.nodes[C4].status = "maintenance_mode"
    await inspector.advises(LEAVE_MAINTENANCE)
    for name in (C1, C2, C3):
        cluster.nodes[name].documents[FIRST_RANGE] = 5_000
    assert stages(await inspector.advises("wait"), C4) == {CATCH_UP: "running"}


@pytest.mark.slow
async def test_catch_up_ends_although_clients_keep_writing(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.nodes[C4].status = "maintenance_mode"
    for count in range(10, 100_000, 10):
        for name, node in cluster.nodes.items():
            node.documents[FIRST_RANGE] = count - 10 * (name == C4)
        if LEAVE_MAINTENANCE in next_step((await inspector.after_rounds(1))[-1]):
            break
        assert count < 500


@pytest.mark.slow
async def test_returned_node_catches_up_in_stages(
    cluster: FakeCluster, inspector: Inspector, monkeypatch: pytest.MonkeyPatch
) -> None:
    await inspector.settled()
    await cluster.kill(C4)
    seen = await inspector.finds("copies-down")
    assert stages(seen, C4) == {START: "manual", CATCH_UP: "waiting"}
    assert "Replace a node" in next_step(seen)
    cluster.nodes[C4].documents[FIRST_RANGE] = 3
    await cluster.start(C4)
    seen = await inspector.finds("catching-up")
    seen.expect("copies-missing/catching-up", C4, "4 documents", "wait")
    assert [(s.state, s.done, s.total) for s in seen.poll.recovery] == [("running", 5, 6)]
    monkeypatch.setattr(recovery, "STALL_US", 0)
    assert "/quiz/_sync_shards" in next_step(await inspector.finds("copies-behind"))
    cluster.nodes[C4].documents.clear()
    await inspector.until(lambda seen: stages(seen, C4) == {CATCH_UP: "done"})


@pytest.mark.slow
async def test_node_without_its_peers_neither_reconnects_nor_catches_up(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.nodes[C4].documents[FIRST_RANGE] = 3
    await inspector.until(lambda _: inspector.adapter.copies.lags)
    cluster.split(C4)
    await inspector.until(lambda seen: stages(seen, C4).get(RECONNECT) == "running")
    await cluster.kill(C1, C2, C3)
    await assert_not_done(inspector, C4)
    seen = await inspector.finds("no-live-copy", "copies-behind")
    assert stages(seen, C4) == {RECONNECT: "waiting", CATCH_UP: "waiting"}


@pytest.mark.slow
async def test_catch_up_waits_for_a_peer_that_cannot_be_read(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    await cluster.kill(C2, noticed=False)
    cluster.nodes[C4].status = "maintenance_mode"
    await inspector.advises(f"read {C2}")
    await assert_not_done(inspector, C4)


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["down", "removed", "beside-empty-copy"])
async def test_node_with_the_only_copies_is_never_replaced(
    cluster: FakeCluster, inspector: Inspector, fault: str
) -> None:
    owners = [C4, C1] if fault == "beside-empty-copy" else [C4]
    cluster.put(shard_map("single", {WHOLE_RING: owners}))
    if fault == "beside-empty-copy":
        cluster.nodes[C1].status = "maintenance_mode"
    await (cluster.replace(C4, C5) if fault == "removed" else cluster.kill(C4))
    await inspector.settled()
    seen = await inspector.advises("only copies")
    assert next_step(seen).startswith(f"start {C4}")
    assert "replace" not in f"{seen.text} {seen.poll.recovery}".lower()


@pytest.mark.slow
@pytest.mark.usefixtures("short_timeouts")
async def test_paused_node_is_resumed_and_not_started(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    await inspector.settled()
    cluster.nodes[C4].running.clear()
    seen = await inspector.advises(f"resume or restart {C4}")
    assert stages(seen, C4) == {RESUME: "manual", CATCH_UP: "waiting"}


@pytest.mark.slow
async def test_hidden_documents_are_recovered_only_while_all_nodes_run(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.put(shard_map("twice", {WHOLE_RING: [C1, C2, C3]}, _conflicts=["1-a"]))
    await cluster.kill(C4)
    assert next_step(await inspector.finds("map-conflict", "copies-down")) == f"start {C4}"
    await cluster.start(C4)
    await inspector.advises("Recover hidden documents")
