"""Tests of the problems and recovery progress that the CouchDB adapter reports for a mock cluster."""

from __future__ import annotations

import pytest

from cluster.observe.rings.ring_ranges import ownership_fractions
from cluster.values.members import NodeId
from masterless.adapters.couchdb import copies
from masterless.adapters.couchdb.recovery import RECONNECT
from tests.masterless.adapters.couchdb.fake import C1, C2, C3, C4, C5, FakeCluster, shard_map
from tests.masterless.adapters.couchdb.inspector import Inspector, inspecting, stages

FIRST_RANGE = "00000000-1fffffff"
WHOLE_RING = "00000000-ffffffff"


@pytest.mark.slow
async def test_healthy_cluster_is_discovered_from_one_node(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.nodes[C1].connected.add(NodeId("remsh@127.0.0.1"))
    seen = await inspector.finds()
    assert (seen.status.fine, seen.poll.skipped_checks) == (True, ())
    assert sorted(seen.view.nodes) == [C1, C2, C3, C4]
    (ring,) = seen.view.observed.rings
    assert (ring.names, ring.all_nodes_agree, ring.layout.quorum) == (("quiz",), True, 2)
    assert set(ownership_fractions(ring.layout).values()) == {0.75}


@pytest.mark.slow
async def test_each_further_failure_has_a_greater_impact(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    await inspector.settled()
    await cluster.kill(C4)
    seen = await inspector.finds("copies-down")
    seen.expect("copies-missing/copies-down", C4, "75% of database quiz")
    assert seen.finding.clients_served
    await cluster.kill(C2)
    seen, down = await inspector.finds("below-quorum"), f"{C2} {C4}"
    seen.expect("too-few-owners/below-quorum", down, "50% of database quiz")
    assert (seen.finding.clients_served, seen.finding.rings) == (True, ("quiz",))


@pytest.mark.slow
@pytest.mark.parametrize("is_second_lost", [True, False])
async def test_independent_failures_have_their_own_findings(
    cluster: FakeCluster, inspector: Inspector, is_second_lost: bool
) -> None:
    cluster.put({"_id": "quiz", "_deleted": True})
    partly_lost = {FIRST_RANGE: [C2], "20000000-ffffffff": [C1]}
    cluster.put(shard_map("carts", partly_lost if is_second_lost else {WHOLE_RING: [C1, C2, C3]}))
    cluster.put(shard_map("intact", {WHOLE_RING: [C1, C3]}))
    cluster.put(shard_map("orders", {WHOLE_RING: [C4]}))
    await inspector.settled()
    await cluster.kill(C2, C4)
    seen = await inspector.finds(
        "no-live-copy", "no-live-copy" if is_second_lost else "copies-down"
    )
    worst, other = seen.view.adapter_findings[:2]
    assert (worst.nodes, worst.rings) == ((C4,), ("orders",))
    assert (other.nodes, other.rings) == ((C2,), ("carts",))
    assert (C4 in worst.steps[0], C2 in worst.steps[0]) == (True, False)
    assert C2 in worst.steps[-1]


@pytest.mark.slow
async def test_single_survivor_reports_the_outage_although_up_is_ok(cluster: FakeCluster) -> None:
    await cluster.kill(C1, C2, C4)
    async with inspecting(cluster.address(C3)) as inspector:
        seen, down = await inspector.finds("no-live-copy"), f"{C1} {C2} {C4}"
    seen.expect("queries-refused/no-live-copy", down, "25% of database quiz")
    assert not seen.finding.clients_served
    assert {each.address for each in seen.poll.rows[C3].opinions.values()} == {
        f"{name.partition('@')[2]}:{cluster.port}" for name in cluster.nodes
    }


@pytest.mark.slow
async def test_tiny_range_without_a_quorum_is_found(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    await cluster.kill(C2, C4)
    cluster.put({"_id": "quiz", "_deleted": True})
    ranges = {"00000000-00000001": [C1, C2, C4], "00000002-ffffffff": [C1, C2, C3]}
    cluster.put(shard_map("tiny", ranges))
    assert "<1% of database tiny" in (await inspector.finds("below-quorum")).finding.impact


@pytest.mark.slow
@pytest.mark.usefixtures("short_timeouts")
async def test_paused_node_is_reported_while_its_peers_are_connected(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    await inspector.settled()
    cluster.nodes[C4].running.clear()
    seen = await inspector.finds("member-hung")
    seen.expect("member-away/member-hung", C4)
    assert "open files" in seen.finding.steps[0]
    cluster.nodes[C4].running.set()
    await inspector.finds()


@pytest.mark.slow
@pytest.mark.parametrize(("version", "state"), [("3.3.1", "running"), ("3.2.2", "manual")])
async def test_split_is_judged_for_each_side(
    cluster: FakeCluster, inspector: Inspector, version: str, state: str
) -> None:
    for node in cluster.nodes.values():
        node.version = version
    await inspector.settled()
    cluster.split(C4)
    seen = await inspector.finds("no-live-copy", "not-connected")
    assert seen.finding.impact == f"Requests fail on {C4} for 25% of database quiz"
    assert (stages(seen, C4)[RECONNECT], stages(seen, C1)) == (state, {})


@pytest.mark.slow
@pytest.mark.parametrize("suffix", [[46, 49], [46, 50]], ids=["same-second", "later"])
async def test_database_created_on_both_sides_of_a_split(
    cluster: FakeCluster, inspector: Inspector, suffix: list[int]
) -> None:
    cluster.split(C3, C4)
    winner = shard_map("twice", {WHOLE_RING: [C1, C2, C3]}, _rev="1-b", shard_suffix=[46, 49])
    cluster.put(winner, [C1, C2])
    cluster.put(winner | {"_rev": "1-a", "shard_suffix": suffix}, [C3, C4])
    await inspector.finds("created-twice", "below-quorum", "not-connected")
    cluster.put(winner | {"_conflicts": ["1-a"]})
    for node in cluster.nodes.values():
        node.connected = {*cluster.nodes}
    (await inspector.finds("map-conflict")).expect("data-lost/map-conflict", "", "twice", "1-a")
    cluster.put(winner)
    await inspector.finds()


@pytest.mark.slow
async def test_map_that_one_node_lacks(cluster: FakeCluster, inspector: Inspector) -> None:
    cluster.put(shard_map("new", {WHOLE_RING: [C1, C2, C3]}), [C1, C2, C3])
    (await inspector.finds("maps-differ")).expect("owners-disagree/maps-differ", C4, "new")


@pytest.mark.slow
@pytest.mark.parametrize("damage", [{"by_node": {}}, {"by_range": 7}, {"shard_suffix": [999]}])
async def test_badly_edited_map(
    cluster: FakeCluster, inspector: Inspector, damage: dict[str, object]
) -> None:
    cluster.put(shard_map("edited", {WHOLE_RING: [C1, C2, C3]}) | damage)
    (await inspector.finds("map-invalid")).expect("owners-disagree/map-invalid", "", "edited")


@pytest.mark.slow
async def test_split_reports_the_effect_on_the_larger_side_too(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.put(shard_map("pairs", {FIRST_RANGE: [C1, C4], "20000000-ffffffff": [C1, C2]}))
    cluster.split(C4)
    finding = (await inspector.finds("no-live-copy", "not-connected")).finding
    assert finding.rings == ("pairs", "quiz")
    assert finding.short == f"Requests fail on {C4} for parts of 2 databases"
    assert f"on {C1}, {C2} and {C3}, quorum fails for 12% of database pairs" in finding.cause


@pytest.mark.slow
async def test_member_without_shards_and_cluster_without_databases(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.put(shard_map("quiz", {WHOLE_RING: [C1, C2, C3]}))
    seen = await inspector.finds("idle-member")
    assert (seen.finding.nodes, ownership_fractions(seen.view.observed.rings[0].layout)[C4]) == (
        (C4,),
        0,
    )
    cluster.put({"_id": "quiz", "_deleted": True})
    assert (await inspector.finds("no-databases")).status.fine


@pytest.mark.slow
async def test_missed_updates_are_found_by_the_checkpoints(
    cluster: FakeCluster, inspector: Inspector, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(copies, "CHECKPOINT_GRACE_US", 100_000)
    cluster.nodes[C2].checkpoint = 5
    (await inspector.finds("catching-up")).expect("copies-missing/catching-up", C2)
    cluster.nodes[C2].checkpoint = 7
    await inspector.finds()


@pytest.mark.slow
async def test_maintenance_mode_counts_against_the_quorum(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.nodes[C2].status = "maintenance_mode"
    seen = await inspector.finds("maintenance-mode")
    seen.expect("member-away/maintenance-mode", C2)
    assert (seen.finding.clients_served, seen.finding.out_of_service) == (True, (C2,))
    await cluster.kill(C4)
    assert (await inspector.finds("below-quorum")).finding.out_of_service == (C2,)
    cluster.nodes[C2].status = "nolb"
    await inspector.finds("copies-down", "not-in-service")


@pytest.mark.slow
async def test_member_without_a_reachable_address_is_not_down(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    await cluster.kill(C4, noticed=False)
    seen = await inspector.finds()
    assert [check.nodes for check in seen.poll.skipped_checks] == [(C4,)]


@pytest.mark.slow
async def test_listed_node_that_is_no_member(cluster: FakeCluster) -> None:
    await cluster.replace(C4, C5)
    for node in cluster.nodes.values():
        node.members = node.connected = {C5} if node.name == C5 else {C1, C2, C3}
    async with inspecting(cluster.address(C1, C5)) as inspector:
        seen = await inspector.finds("removed-owner", "not-a-member")
    assert seen.view.adapter_findings[1].nodes == (C5,)


@pytest.mark.slow
async def test_maps_are_read_again_after_a_node_lost_its_data(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    await inspector.settled()
    node = cluster.nodes[C4]
    node.maps_uuid, node.changes = "second", [shard_map("other", {WHOLE_RING: [C4]})]
    await inspector.until(lambda s: C4 in s.poll.rows and [*s.poll.rows[C4].rings] == ["other"])


@pytest.mark.slow
async def test_disconnected_member_that_is_silent_at_its_address_is_blamed_alone(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    """C4 has moved. It has connected to C2 and C3, but nothing reaches it at its old address."""
    await inspector.settled()
    await cluster.kill(C4, noticed=False)
    cluster.nodes[C1].connected.discard(C4)
    seen = await inspector.finds("not-connected")
    assert seen.finding.nodes == (C4,)
    assert seen.finding.next_step.startswith("if an address has changed")
