"""Tests of the causes that the CouchDB adapter reports, and of the repair steps that it must not
suggest.
"""

from __future__ import annotations

import pytest

from cluster.values.members import NodeId
from masterless.adapters.couchdb import client, health
from tests.masterless.adapters.couchdb.fake import C1, C2, C3, C4, C5, FakeCluster, shard_map
from tests.masterless.adapters.couchdb.inspector import Inspector, alarms, inspecting, next_step

pytestmark = pytest.mark.slow

WHOLE_RING = "00000000-ffffffff"


@pytest.mark.parametrize(
    ("outsider", "step"),
    [
        ("same-name", f"don't add {C4}"),
        ("other-name", "add the node"),
        ("former-member", "add the node"),
        ("other-cluster", "remove the node"),
    ],
)
async def test_join_is_advised_only_if_it_hides_nothing(
    cluster: FakeCluster, outsider: str, step: str
) -> None:
    cluster.put(shard_map("quiz", {WHOLE_RING: [C1, C2, C3]}))
    for node in cluster.nodes.values():
        node.members = node.connected = {C4} if node.name == C4 else {C1, C2, C3}
    if outsider == "other-cluster":
        cluster.nodes[C4].members = {C4, C5}
    elif outsider != "former-member":
        name = "quiz" if outsider == "same-name" else "other"
        cluster.put(shard_map(name, {WHOLE_RING: [C4]}, shard_suffix=[46, 49]), [C4])
    async with inspecting(cluster.address(C1, C4)) as inspector:
        seen = await inspector.finds(*["same-name"] * (outsider == "same-name"), "not-a-member")
    assert next_step(seen).startswith(step)


@pytest.mark.parametrize("has_conflict", [False, True])
async def test_name_that_owns_nothing_can_be_deleted(
    cluster: FakeCluster, inspector: Inspector, has_conflict: bool
) -> None:
    cluster.put(shard_map("quiz", {WHOLE_RING: [C1, C2, C3]}, _conflicts=["1-a"] * has_conflict))
    await cluster.kill(C4)
    seen = await inspector.finds(*["map-conflict"] * has_conflict, "idle-member-down")
    assert ("_nodes" in next_step(seen)) != has_conflict


async def test_replacement_is_not_offered_while_another_copy_is_unreadable(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.nodes[C2].responses["shards%2F"] = 500, {"error": "file_corruption"}
    await cluster.kill(C4)
    assert next_step(await inspector.finds("copy-unreadable", "copies-down")) == f"start {C4}"


async def test_renamed_node_gets_its_old_name_back(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.put(shard_map("quiz", {WHOLE_RING: [C4]}))
    await cluster.kill(C2, C3, C4)
    cluster.nodes[C1].members = {C1, C4}
    assert "vm.args" in next_step(await inspector.finds("no-live-copy", "idle-member"))


async def test_node_without_a_known_address_is_not_declared_stopped(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    # This node is on c1's host, so the adapter guesses c1's address for it.
    other = NodeId(f"other@{C1.partition('@')[2]}")
    cluster.put(shard_map("far", {WHOLE_RING: [C1, C2, other]}))
    for node in cluster.nodes.values():
        node.members = {*node.members, other}
    seen = await inspector.finds("copies-down")
    assert ("or cut off" in seen.finding.cause, "eplace" in next_step(seen)) == (True, False)


@pytest.mark.usefixtures("short_timeouts")
async def test_node_whose_logins_wait_for_paused_nodes_is_not_blamed(cluster: FakeCluster) -> None:
    cluster.nodes[C1].logins_hang = True
    for name in (C2, C3):
        cluster.nodes[name].running.clear()
    async with inspecting(cluster.address()) as inspector:
        assert "is running, but logins hang" in str((await inspector.settled()).failure)
    async with inspecting(cluster.address(C4)) as inspector:
        seen = await inspector.finds("below-quorum", "member-hung", "logins-hang")
    assert {name for finding in seen.poll.findings for name in finding.nodes} == {C2, C3}
    assert C1 not in next_step(seen)


async def test_node_that_resumes_during_the_probe_has_no_error(
    cluster: FakeCluster, inspector: Inspector, monkeypatch: pytest.MonkeyPatch
) -> None:
    await inspector.settled()
    monkeypatch.setattr(client, "REQUEST_TIMEOUT_S", 0.2)
    monkeypatch.setattr(client, "PROBE_TIMEOUT_S", 30.0)
    node = cluster.nodes[C4]
    node.running.clear()
    node.anonymous_requests = 0
    await inspector.until(lambda _: node.anonymous_requests)
    node.running.set()
    seen = await inspector.until(lambda seen: C4 in {*seen.poll.rows, *seen.poll.failures})
    assert seen.poll.failures == {}


@pytest.mark.usefixtures("short_timeouts")
async def test_node_is_not_to_be_resumed_before_there_is_an_alarm(
    cluster: FakeCluster, inspector: Inspector, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(health, "SETTLE_US", 600_000_000)
    await inspector.settled()
    cluster.nodes[C4].running.clear()
    seen = await inspector.until(lambda seen: C4 in seen.poll.failures)
    assert (alarms(seen), [s for s in seen.poll.recovery if s.state == "manual"]) == ([], [])
