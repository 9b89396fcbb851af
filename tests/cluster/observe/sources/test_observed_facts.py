"""Tests of the events that are derived from polls of an external system. They describe membership
groups, hash rings, network traffic, processes and recovery from node failures.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.facts.node import MetricsReported
from cluster.facts.observer import RingsObserved, TrafficObserved
from cluster.facts.pack import pack_facts, unpack_facts
from cluster.observe.polling.poll import Poll
from cluster.observe.rings.ring_ranges import (
    build_layout,
    degraded_ranges,
    fraction_with_different_owners,
    ownership_fractions,
)
from cluster.observe.sources.observed_facts import NAMES_MAX, RINGS_MAX
from cluster.observe.sources.recovery_tracker import RESTART_WAIT_US, RecoveryTracker
from cluster.observe.state.observed import list_named_processes, place_key, ring_availability
from cluster.values.members import NodeId
from cluster.values.observer.observed import (
    NOT_REPORTED,
    GroupView,
    NamedProcess,
    PeerTraffic,
    RecoveryStage,
)
from cluster.values.snapshot import HintCount
from tests.tui.observed_cluster import (
    NAMES,
    STEP_US,
    TEMPLATE,
    A,
    B,
    C,
    D,
    ObservedCluster,
    carts,
    even_layout,
)


@pytest.fixture
def cluster() -> ObservedCluster:
    cluster = ObservedCluster()
    cluster.poll(6)
    return cluster


def stages(cluster: ObservedCluster) -> dict[str, tuple[str, int, int]]:
    (recovery,) = cluster.view.observed.recoveries
    return {stage.label: (stage.state, stage.done, stage.total) for stage in recovery.stages}


def test_unchanged_data_produces_no_facts(cluster: ObservedCluster) -> None:
    assert {type(fact.payload) for fact in cluster.poll(10)} == {MetricsReported}


def test_facts_survive_a_recording(cluster: ObservedCluster) -> None:
    cluster.down = {D}
    cluster.poll(3)
    facts = cluster.facts
    assert unpack_facts(pack_facts(facts, [fact.at for fact in facts])).facts == facts


def test_shares_and_quorums_are_exact_for_unequal_ranges() -> None:
    template = replace(TEMPLATE, lowest=-50, highest=49)
    layout = build_layout(template, {-40: [A], -39: [B], 30: [C]}, members=[D])
    assert ownership_fractions(layout) == {A: 0.3, B: 0.01, C: 0.69, D: 0.0}
    assert degraded_ranges(layout, frozenset({B}), 1)[:2] == (1, 0.01)
    assert (
        fraction_with_different_owners(layout, build_layout(template, {-39: [A], 30: [C]})) == 0.01
    )


def test_key_lookup_uses_the_hash_function_of_the_ring() -> None:
    layout = even_layout(NAMES)
    assert place_key(layout, "123456789") == (0xCBF43926, 6, (C, D, A))
    assert place_key(replace(layout, hash_function="unknown"), "key") is None


@pytest.mark.slow
def test_equal_rings_are_merged_and_a_differing_node_is_named(cluster: ObservedCluster) -> None:
    cluster.rings = dict.fromkeys((f"db{n}" for n in range(10_000)), even_layout(NAMES))
    cluster.overrides[C] = {"rings": {**cluster.rings, "db7": even_layout([A, B, C])}}
    facts = [fact for fact in cluster.poll(3) if isinstance(fact.payload, RingsObserved)]
    common, odd = cluster.view.observed.rings
    assert (len(facts), cluster.view.observed.ring_total, common.count) == (1, 10_000, 9_999)
    assert (odd.names, [each.observers for each in odd.opinions]) == (("db7",), [(A, B, D), (C,)])


def test_a_ring_that_loses_its_owners_displaces_a_healthy_one(cluster: ObservedCluster) -> None:
    cluster.rings = {f"db{n:03}": even_layout([A, B, C], n + 1) for n in range(2 * RINGS_MAX)}
    cluster.rings["last"] = even_layout([D], copies=1)
    for down, listed in ((set[NodeId](), False), ({D}, True)):
        cluster.down = down
        cluster.poll()
        rings = cluster.view.observed.rings
        assert (len(rings), any("last" in ring.names for ring in rings)) == (RINGS_MAX, listed)


def test_an_inconsistent_ring_loses_its_ranges(cluster: ObservedCluster) -> None:
    cluster.rings = {"bad": replace(even_layout(NAMES), owners=((9,),) * 8)}
    cluster.poll()
    assert cluster.view.observed.rings[0].layout.ends == ()


def test_an_owner_that_is_not_a_member_counts_as_down(cluster: ObservedCluster) -> None:
    removed, shards = NodeId("removed@host"), [NodeId("s1"), NodeId("s2")]
    state = ring_availability(cluster.view, cluster.at, even_layout([A, removed], copies=1))
    assert (state.down, state.unserved) == ({removed}, (4, 0.5))
    assert not ring_availability(cluster.view, cluster.at, even_layout(shards, copies=1)).down


def test_groups_that_differ_come_first(cluster: ObservedCluster) -> None:
    cluster.overrides[C] = {"groups": (GroupView("PubSub shard", "Shop.PubSub", (C,)),)}
    cluster.poll()
    group = cluster.view.observed.groups[0]
    assert [(o.observers, o.members) for o in group.opinions] == [((A, B, D), NAMES), ((C,), (C,))]


def test_rates_come_from_counters_and_a_reset_gives_no_rate(cluster: ObservedCluster) -> None:
    link = cluster.view.observed.links[0]
    assert (link.source, link.target, link.messages_per_s, link.bytes_per_s) == (A, B, 40, 16_000)
    cluster.overrides[A] = {"traffic": {B: PeerTraffic(1, 1, 0)}}
    reports = [f.payload for f in cluster.poll(6) if isinstance(f.payload, TrafficObserved)]
    assert [report.links[0].messages_per_s for report in reports] == [NOT_REPORTED, 0]


@pytest.mark.slow
def test_duplicates_are_kept_when_the_names_are_limited(cluster: ObservedCluster) -> None:
    twice = tuple(NamedProcess("~last", "clock", node) for node in (A, B))
    cluster.fields["named_processes"] = carts(*NAMES, count=NAMES_MAX) + twice
    cluster.poll()
    observed = cluster.view.observed
    assert (len(observed.processes), observed.process_total) == (NAMES_MAX, NAMES_MAX + 2)
    assert list_named_processes(cluster.view, cluster.at).duplicates == {("~last", "clock")}


def test_restarts_are_timed_from_the_last_response(cluster: ObservedCluster) -> None:
    began, cluster.down = cluster.at, {D}
    cluster.poll(2)
    assert stages(cluster) == {"Restart": ("running", 0, 3)}
    # The registry still lists the dead processes beside the new ones.
    cluster.fields["named_processes"] += tuple(
        replace(p, node=B) for p in carts(*NAMES) if p.node == D
    )
    cluster.poll(2)
    (recovery,) = cluster.view.observed.recoveries
    assert stages(cluster) == {"Restart": ("done", 3, 3)}
    assert recovery.stages[0].ended_at - began == 3 * STEP_US
    assert recovery.destinations == ((B, 3),)
    assert not list_named_processes(cluster.view, cluster.at).duplicates


def test_no_restart_is_promised_without_a_supervisor(cluster: ObservedCluster) -> None:
    cluster.fields["named_processes"] = (NamedProcess(":global", "clock", D), *carts(D, count=2))
    cluster.poll()
    cluster.down, cluster.fields["named_processes"] = {D}, ()
    cluster.poll()
    assert stages(cluster) == {"Restart": ("running", 0, 2), "Not restarted": ("manual", 0, 1)}
    cluster.at += RESTART_WAIT_US
    cluster.poll()
    assert stages(cluster) == {"Not restarted": ("manual", 0, 3)}


@pytest.mark.parametrize("returns", [True, False])
def test_hints_count_as_delivered_only_after_the_node_returns(returns: bool) -> None:
    cluster = ObservedCluster()
    cluster.fields, cluster.down = {}, {D}
    cluster.overrides[A] = {"hints": (HintCount(D, 40, 0),)}
    cluster.poll(2)
    assert stages(cluster) == {
        "Store hints": ("running", 40, 0),
        "Deliver hints": ("waiting", 0, 40),
    }
    if returns:
        cluster.down, cluster.overrides[A] = set(), {"hints": (HintCount(D, 10, 0),)}
        cluster.poll()
        assert stages(cluster)["Deliver hints"] == ("running", 30, 40)
    cluster.overrides.clear()
    cluster.poll()
    assert stages(cluster)["Deliver hints"][0] == ("done" if returns else "manual")


def test_a_poll_of_only_the_target_does_not_interrupt_the_delivery_of_hints() -> None:
    cluster = ObservedCluster()
    cluster.overrides[A] = {"hints": (HintCount(D, 40, 0),)}
    cluster.poll(2)
    cluster.slow = set(cluster.names) - {D}
    cluster.poll()
    assert stages(cluster) == {"Deliver hints": ("running", 0, 40)}


def test_a_running_stage_ends_when_the_adapter_stops_reporting_it(cluster: ObservedCluster) -> None:
    cluster.fields["recovery"] = (RecoveryStage(D, "Copies catch up", "running", "", 2, 6),)
    cluster.poll(4)
    del cluster.fields["recovery"]
    cluster.poll(2)
    (stage,) = cluster.view.observed.recoveries[0].stages
    assert (stage.state, stage.ended_at - stage.started_at) == ("done", 4 * STEP_US)


def test_a_running_stage_is_not_done_if_its_node_stops_responding() -> None:
    tracker, stage = RecoveryTracker(), RecoveryStage(D, "Copies catch up", "running", "", 2, 6)
    tracker.update(Poll(1, 1, {}, recovery=(stage,)), frozenset(), None)
    (recovery,) = tracker.update(Poll(2, 1, {}, {D: "timed out"}), frozenset(), None)
    assert recovery.stages == ()
