"""Compares the diagnoses of failed requests and slow nodes with what simulated clients received."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, MS, SECOND, Config
from cluster.node.rooms.quiz import BEHAVIOURS
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import cluster_state
from cluster.observe.health.restarts import reason_to_delay_restart
from cluster.observe.health.verdict import brief_verdict, verdict
from cluster.observe.traces.causal_trace import operation_result
from cluster.observe.view.model import ClusterView
from cluster.protocol.inputs import RequestRefused, SnapshotQuery, StopCommand
from cluster.protocol.messages import GetRequest, Precondition, PutRequest, Refusal, RoomRequest
from cluster.protocol.store.ring import partition_of
from cluster.values.snapshot import HintCount, PathProblem, RecentOperations
from masterless.cli.text.status_report import Reason, build_status, predict_outage
from tests.support.world import World
from tui.explain.forecast import upcoming_events
from tui.scene import Scene
from tui.trace_selection import EMPTY_SELECTION, apply_trace_click, update_saved_traces

CONFIG = replace(
    DEMO,
    data=replace(DEMO.data, operations_max=4),
    ring=replace(DEMO.ring, partitions=16),
    membership=replace(DEMO.membership, evict_after_us=600 * SECOND),
)


def formed(size: int = 3, config: Config = CONFIG) -> World:
    world = World(size, config=config)
    world.run(16)  # Failures just after the start have another explanation.
    return world


def inspected(world: World) -> ClusterView:
    """Return the view of a `status` command that runs after the next metrics interval."""
    world.run(0.3)
    return fold(ClusterView(), [world.call(node.name, SnapshotQuery()) for node in world.live()])


def with_node(view: ClusterView, name: str, **changes: object) -> ClusterView:
    return replace(view, nodes={**view.nodes, name: replace(view.nodes[name], **changes)})


def notices(world: World, code: str) -> list[Reason]:
    report = build_status(inspected(world), world.now)
    return [notice for notice in report.notices if notice.word == code]


def put(key: bytes) -> PutRequest:
    return PutRequest(key, b"value", "text/plain", {})


def write_carelessly(world: World, name: str) -> int:
    """Overwrite a key without its context, and return the number of refusals."""
    return sum(isinstance(world.call(name, put(b"flags\x1b")), Refusal) for _ in range(100))


@pytest.mark.slow
def test_careless_client_gets_a_notice_and_changes_nothing_else() -> None:
    world = formed(4)
    (forwarder,) = world.hosts.keys() - set(world.owners(b"flags\x1b"))
    refused = write_carelessly(world, forwarder)
    view = inspected(world)
    report, recent = build_status(view, world.now), view.nodes[forwarder].recent
    assert (recent.tried, recent.failed) == (100, refused)
    assert (recent.key_requests.tried, recent.key_requests.failed) == (100 - refused, 0)
    assert (report.fine, cluster_state(view, world.now)) == (True, "HEALTHY")
    assert not reason_to_delay_restart(view, world.now)
    assert re.search(rf"{forwarder} \D+{refused} .*too many siblings", report.verdict)
    assert re.search(r"flags\\x1b.*context", report.advice[0])

    old_release = with_node(view, forwarder, recent=RecentOperations(100, refused, refused))
    assert cluster_state(old_release, world.now) == "UNAVAILABLE"
    assert [notice.nodes for notice in notices(world, "requests-invalid")] == [[forwarder]]
    world.run(10)
    assert not notices(world, "requests-invalid")


@pytest.mark.slow
def test_several_kinds_of_invalid_requests_add_one_sentence_to_the_verdict() -> None:
    world = formed()
    for code in ("bad header", "no token", "no token", "too many siblings"):
        world.give(world.hosts["n1"], RequestRefused("keys", code, b""))
    view = inspected(world)
    for line in (verdict(view, world.now), brief_verdict(view, world.now, 300)):
        (span,) = (each for each in line.spans if each.finding.code == "requests-invalid")
        assert "no token" in span.finding.cause
    report = build_status(view, world.now)
    assert [each.word for each in report.notices].count("requests-invalid") == 3
    assert len(report.advice) == 3


@pytest.mark.slow
def test_invalid_requests_do_not_hide_early_refusals() -> None:
    world = formed()
    for _ in range(1_000):
        world.give(world.hosts["n1"], RequestRefused("keys", "no token", b""))
    asked = [world.ask("n1", put(b"k%d" % number)) for number in range(10)]
    report = build_status(inspected(world), world.now)
    refused = sum(isinstance(world.replies[each], Refusal) for each in asked)
    assert [(each.subcode, each.nodes) for each in report.reasons] == [("operations-fail", ["n1"])]
    assert re.search(rf"overload.* {refused}0%", report.verdict)
    assert re.search(rf"^{refused} .*overload.*k9", report.advice[0])


@pytest.mark.slow
def test_failed_conditions_and_missing_keys_are_normal() -> None:
    voters = replace(DEMO.architecture, kind="majority", founders=("n1", "n2", "n3"))
    world = formed(config=replace(DEMO, architecture=voters))
    world.call("n1", put(b"lock"))
    for _ in range(5):
        assert (
            world.call("n1", replace(put(b"lock"), condition=Precondition(absent=True))).error
            == "changed"
        )
        world.call("n1", GetRequest(b"missing"))
    recent = inspected(world).nodes["n1"].recent
    assert (recent.key_requests.tried, recent.key_requests.failed, recent.errors) == (11, 0, ())


@pytest.mark.slow
def test_unknown_type_is_a_failure_only_for_a_stored_room(monkeypatch: pytest.MonkeyPatch) -> None:
    world = formed()
    home = world.call("n1", RoomRequest("stored", "open")).node
    monkeypatch.delitem(BEHAVIOURS, "quiz")
    world.kill(home)
    world.start(home)
    world.run(5)
    for name in world.hosts:
        for room in ("stored", "new"):
            assert world.call(name, RoomRequest(room, "open")).error == "unknown behaviour"
    for node in inspected(world).nodes.values():
        classes = {error.last_key: error.is_invalid for error in node.recent.errors}
        assert classes == {"stored": False, "new": True}


@pytest.mark.slow
def test_overloaded_rooms_raise_their_own_alarm() -> None:
    world = formed(config=replace(DEMO, rooms=replace(DEMO.rooms, calls_max=1)))
    for _ in range(10):
        world.ask("n2", RoomRequest("lobby", "open"))
    report = build_status(inspected(world), world.now)
    assert [(each.subcode, each.nodes) for each in report.reasons] == [("room-calls-fail", ["n2"])]


@pytest.mark.slow
@pytest.mark.parametrize(("delay_s", "alarms"), [(0.05, []), (1, ["room-calls-fail"])])
def test_room_calls_raise_an_alarm_only_if_they_began_after_a_pause(delay_s, alarms) -> None:
    world = formed()
    home = world.call("n1", RoomRequest("lobby", "open")).node
    entry = next(name for name in world.hosts if name != home)
    stall(world, [entry], 8)
    world.run(delay_s)
    world.hosts[home].node.rooms._on_remote_call = lambda *_call: None
    calls = [world.ask(entry, RoomRequest("lobby", "open")) for _ in range(10)]
    world.run(6)
    assert {world.replies[call].error for call in calls} == {"unknown"}
    report = build_status(inspected(world), world.now)
    assert [each.subcode for each in report.reasons] == alarms
    assert alarms or "requests-failed" in [each.word for each in report.notices]


@pytest.mark.slow
def test_messages_keeps_the_latest_failed_request_after_it_has_left_the_trace() -> None:
    world = formed()
    write_carelessly(world, "n1")
    view, start = inspected(world), len(world.facts)
    for name, key in (("n1", b"flags\x1b"), ("n2", b"flags\x1b"), ("n3", b"other")):
        world.call(name, replace(put(key), trace=True))
        world.run(0.5)
    view = fold(view, world.facts[start:])
    selection = update_saved_traces(EMPTY_SELECTION, view, world.now, "")
    trace = apply_trace_click(selection, "story/failed", inspected(world)).trace
    assert (trace.about, operation_result(trace).error) == ("n2", "too many siblings")
    assert not any("flags" in line.text for line in view.events), (
        "Events lists only the cluster's failures"
    )


def stall(world: World, names: list[str], seconds: float) -> None:
    for name in names:
        world.pause(name)
    world.run(seconds)
    for name in names:
        world.resume(name)
    world.run(0.02)


@pytest.mark.slow
@pytest.mark.parametrize("part", ["process", "disk"])
@pytest.mark.parametrize(("slowed", "named"), [(["n2"], [["n2"]]), (["n1", "n2", "n3"], [])])
def test_node_is_slow_only_in_comparison_with_its_peers(part, slowed, named) -> None:
    world = formed()
    for name in slowed:  # The commits of a slow process are late too.
        world.hosts[name].disk.sync_us = (80 * MS, 90 * MS)
    for number in range(50):
        world.ask("n1", put(b"k%d" % number))
        stall(world, slowed if part == "process" else [], 0.2)
    found = notices(world, "node-slow")
    assert [(each.subcode, each.nodes) for each in found] == [(part, nodes) for nodes in named]
    view = inspected(world)
    assert build_status(view, world.now).fine
    assert not reason_to_delay_restart(view, world.now)

    backlogged = with_node(view, "n1", hints=(HintCount("n2", 9, world.now - 20 * SECOND),))
    assert bool(reason_to_delay_restart(backlogged, world.now)) == (not named)


@pytest.mark.slow
def test_slow_node_is_noticed_beside_a_single_peer() -> None:
    world = formed(2)
    world.hosts["n2"].disk.sync_us = (80 * MS, 90 * MS)
    for number in range(50):
        world.ask("n1", put(b"k%d" % number))
        world.run(0.22)
    assert [each.nodes for each in notices(world, "node-slow")] == [["n2"]]


@pytest.mark.slow
@pytest.mark.parametrize("stalls", [False, True])
def test_only_a_node_without_stalls_is_blamed_on_a_firewall(stalls: bool) -> None:
    world = formed()
    stall(world, ["n3"] if stalls else [], 0.6)
    assert not notices(world, "node-slow")
    blocked = (PathProblem("n3", "udp-blocked", 4 * SECOND, 3, "", 0),)
    report = build_status(with_node(inspected(world), "n1", path_problems=blocked), world.now)
    assert any("firewall" in each.text for each in report.reasons) != stalls
    world.partition(("n1", "n2"), ("n3",))
    world.run(8)
    step = build_status(inspected(world), world.now).advice[0]
    assert ("stalled" in step, "firewall" in step) == (stalls, not stalls)


@pytest.mark.slow
@pytest.mark.parametrize("killed", [["n3"], ["n3", "n5"]])
def test_advice_to_start_empty_predicts_the_reads_that_fail(killed: list[str]) -> None:
    world = formed(5)
    keys = {partition_of(b"k%d" % number, 16): b"k%d" % number for number in range(200)}
    for key in keys.values():
        world.call("n1", put(key))
    for name in killed:
        world.kill(name)
    world.run(5)
    advice = build_status(inspected(world), world.now).advice
    (step,) = (text for text in advice if "empty data directory" in text)
    world.start("n3", ("n1",), wipe=True)
    world.run(15)
    assert not any(isinstance(world.call("n1", GetRequest(key)), Refusal) for key in keys.values())
    missing = {partition_of(b"m%d" % number, 16): b"m%d" % number for number in range(200)}
    failed = sum(isinstance(world.call("n1", GetRequest(key)), Refusal) for key in missing.values())
    assert re.findall(r"(\d+) of 16", step) == ([str(failed)] if failed else [])
    assert bool(failed) == ("n5" in killed)

    view = inspected(world)
    forecast = " ".join(event.text for event in upcoming_events(Scene(view, world.now)))
    report = build_status(view, world.now)
    assert ("for n5 to return" in forecast) == bool(failed)
    assert bool(re.search("missing keys fail|existing keys", report.verdict)) == bool(failed)


@pytest.mark.slow
def test_single_failure_names_its_long_key_and_asks_for_no_action_yet() -> None:
    world = formed()
    key = "tenants/acme-industries/customers/7f3c9a1e-55d2-4b7e-9c10-aa41/cart"
    world.give(world.hosts["n1"], RequestRefused("keys", "no quorum", key.encode()))
    report = build_status(inspected(world), world.now)
    assert report.fine
    assert re.search(f"{key}.*If that continues", report.advice[0])


@pytest.mark.slow
@pytest.mark.parametrize("pause_s", [0, 3])
def test_last_report_of_a_stopping_node_does_not_count_it_as_running(pause_s: int) -> None:
    world = formed()
    world.pause("n3")
    world.run(pause_s)
    snapshots = [world.call(name, SnapshotQuery()) for name in ("n1", "n2")]
    world.resume("n3")
    world.ask("n3", StopCommand())
    view = fold(ClusterView(), [*snapshots, world.call("n3", SnapshotQuery())])
    assert not build_status(view, world.now).fine
    assert predict_outage(view, world.now, ["n2"]).outcome != "safe"
