"""Tests that the capabilities (`SystemTraits`) that each adapter declares are valid, and that
shared code respects them.
"""

from __future__ import annotations

from importlib import import_module
from typing import get_args

import msgspec
import pytest
from msgspec.structs import replace

from cluster.analysis.incidents.model import IncidentStage, StageName
from cluster.observe.health.findings import alarms, cluster_state
from cluster.observe.health.verdict import verdict
from cluster.observe.polling.diagnoses import Trait
from cluster.observe.polling.registry import ENGINES
from cluster.observe.recording.conversion import Conversion
from cluster.observe.state.data.placement import locate_key
from cluster.observe.state.observed import invalid_key_reason, ring_name
from cluster.observe.state.system import traits_of
from cluster.observe.view.model import ClusterView, NodeView
from cluster.observe.wording.event_log import describe_slot_change
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.snapshot import EngineInfo, RingTable, SystemTraits
from tests.masterless.adapters.tables import TABLES
from tests.tui.observed_cluster import NAMES, TEMPLATE, A, B, C, ObservedCluster, even_layout
from tui.explain.stages import stage_texts, stage_titles
from tui.panels.ring.key_lookup import _key_lookup_steps

ADAPTERS = sorted({engine.adapter for engine in ENGINES.values()})
RECORDED = ("cassandra", "couchdb", "erlang", "etcd", "redis", "serf")
"""The external systems that can appear in a recording made by release 0.2."""
SLOTS = RingTable("slots", NAMES, 4, 1, ((0,), (1,), (2,), (3,)), 16_384, led=True)
each_adapter = pytest.mark.parametrize("module", ADAPTERS)


def declaration(module: str) -> EngineInfo:
    infos = (
        vars(each).get("info")
        for each in vars(import_module(module)).values()
        if isinstance(each, type)
    )
    (info,) = (info for info in infos if isinstance(info, EngineInfo))
    return info


def declared_traits(module: str) -> SystemTraits:
    return declaration(module).traits or SystemTraits()


def polled(traits: SystemTraits, *down: NodeId, **fields: object) -> ObservedCluster:
    """Return a fake four-node cluster with one hash ring, after the nodes in `down` have failed."""
    cluster = ObservedCluster()
    cluster.traits, cluster.rings, cluster.fields = traits, {"main": even_layout(NAMES)}, fields
    cluster.poll(2)
    cluster.down = set(down)
    cluster.poll(4)
    return cluster


@each_adapter
def test_declaration_survives_a_recording(module: str) -> None:
    info = declaration(module)
    assert msgspec.msgpack.decode(msgspec.msgpack.encode(info), type=EngineInfo) == info


@each_adapter
@pytest.mark.parametrize("trait", get_args(Trait))
def test_traits_list_the_subcodes_of_the_table(module: str, trait: Trait) -> None:
    declared = getattr(declared_traits(module), f"{trait.replace('-', '_')}_subcodes")
    assert declared == TABLES[module.split(".")[-2]].subcodes_with(trait)


@each_adapter
def test_stages_have_the_declared_titles(module: str) -> None:
    traits, names = declared_traits(module), get_args(StageName)
    stages = [IncidentStage(name) for name in names]
    usual = dict(zip(names, stage_titles(polled(SystemTraits()).scene(), stages), strict=True))
    assert "PFAIL" not in usual.values()
    expected = usual | dict(traits.stage_titles)
    assert stage_titles(polled(traits).scene(), stages) == [*expected.values()]


@each_adapter
def test_only_the_declared_key_rules_apply(module: str) -> None:
    traits = declared_traits(module)
    view = polled(traits).view
    assert bool(invalid_key_reason(view, TEMPLATE, "_key")) is traits.document_ids
    location = locate_key(view, SLOTS, "a{foo}b")
    assert (location and location.slot) == (12182 if traits.crc16_slots else None)


@each_adapter
def test_only_rings_with_a_declared_prefix_are_internal(module: str) -> None:
    traits = declared_traits(module)
    cluster = polled(traits)
    for name in ("_users", "system_auth"):
        ring = replace(cluster.view.observed.rings[0], names=(name, "users"))
        is_internal = name.startswith(traits.internal_prefixes)
        assert ring_name(cluster.view, ring) == ("users" if is_internal else name)


@each_adapter
def test_shared_quorum_check_runs_unless_the_adapter_has_its_own(module: str) -> None:
    traits = declared_traits(module)
    cluster = polled(traits, A, B)
    codes = {alarm.code for alarm in alarms(cluster.view, cluster.at)}
    assert ("too-few-owners" in codes) is not traits.checks_quorum


@pytest.mark.parametrize("system", RECORDED)
def test_recording_without_traits_gets_those_of_its_adapter(system: str) -> None:
    info = declaration(ENGINES[system].adapter)
    # Earlier releases didn't exclude the traffic that polling causes from their metrics, so their
    # recordings lack this flag.
    expected = info.traits and replace(info.traits, polls_cause_traffic=False)
    stored = ClusterView(nodes={A: NodeView(A, engine_info=replace(info, traits=None))})
    assert traits_of(Conversion("masterless 0.2.0").convert_view(stored).nodes) == expected


def test_range_without_a_quorum_is_critical_and_starts_the_verdict() -> None:
    degraded, failed = polled(SystemTraits(), A), polled(SystemTraits(), A, B)
    assert {alarm.severity for alarm in alarms(degraded.view, degraded.at)} == {"warning"}
    alarm = alarms(failed.view, failed.at)[0]
    assert (alarm.subcode, alarm.severity, alarm.nodes) == ("below-quorum", "critical", (A, B))
    line = verdict(failed.view, failed.at)
    assert line.tone == "bad"
    assert line.text.startswith("50% of database main has no quorum")


def test_slots_without_a_master_are_critical() -> None:
    cluster = ObservedCluster()
    cluster.traits, cluster.rings = SystemTraits(), {}
    cluster.overrides = {name: {"ring": SLOTS} for name in NAMES}
    cluster.poll(2)
    assert alarms(cluster.view, cluster.at) == ()
    cluster.down = {C}
    cluster.poll(4)
    first = verdict(cluster.view, cluster.at).spans[0].finding
    assert (first.subcode, first.severity) == ("below-quorum", "critical")


@pytest.mark.parametrize(
    ("traits", "state"),
    [
        (SystemTraits(), "DEGRADED"),
        (SystemTraits(recovering_subcodes=("catching-up",)), "RECOVERING"),
        (SystemTraits(split_subcodes=("catching-up",)), "NETWORK SPLIT"),
    ],
)
def test_subcode_has_only_its_declared_meaning(traits: SystemTraits, state: str) -> None:
    finding = Finding("copies-missing", "Reads can be stale", nodes=(A,), subcode="catching-up")
    cluster = polled(traits, findings=(finding,))
    assert cluster_state(cluster.view, cluster.at) == state


@pytest.mark.parametrize(("slots", "noun"), [(16_384, "slot"), (0, "partition")])
def test_sharded_ring_is_described_in_its_own_unit(slots: int, noun: str) -> None:
    assert noun in describe_slot_change(None, replace(SLOTS, slots=slots), A).text


@pytest.mark.parametrize("crc16", [True, False])
def test_key_lookup_names_crc16_only_if_declared(crc16: bool) -> None:
    scene = polled(SystemTraits(crc16_slots=crc16)).scene()
    ring = replace(SLOTS, partitions=1, owners=((0,),))
    location = locate_key(scene.view, ring, "key")
    assert location is not None
    headings = [step.heading for step in _key_lookup_steps(scene, ring, location, 20)]
    assert ("CRC16" in headings) is crc16


def test_failover_of_one_shard_is_not_a_leader_election() -> None:
    cluster = ObservedCluster()
    cluster.traits, cluster.rings = SystemTraits(), {}
    cluster.overrides = {name: {"ring": SLOTS} for name in NAMES}
    cluster.poll(2)
    assert "leader" not in stage_texts(cluster.scene(), "promoted").explanation
