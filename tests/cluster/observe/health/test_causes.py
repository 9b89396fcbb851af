"""Tests of the alarms for problems that the member lists don't reveal: blocked network traffic,
missing or differing application code, and nodes that can't vote in elections.
"""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import SnapshotTaken
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import alarms, assess_health, cluster_state
from cluster.observe.health.restarts import reason_to_delay_restart
from cluster.observe.health.verdict import SHORT_MAX, TEXT_MAX, verdict
from cluster.observe.view.model import ClusterView
from cluster.protocol.inputs import LeaveCommand, SnapshotQuery
from cluster.runtime.http_api.routes_monitoring import not_ready_reason
from cluster.values.members import NodeId
from cluster.values.snapshot import PathProblem, PathProblemKind, RecentOperations, RoomCode
from masterless.cli.text.status import status_text, with_applicable_advice
from masterless.cli.text.status_report import build_status
from tests.cluster.node.masters.three_voters import FIVE, THREE, ThreeVoters
from tests.cluster.observe.diagnoses import diagnosis, shown
from tests.support.world import World
from tests.tui.story import QUIET, view_at

Changes = dict[str, dict[str, Any]]
TALLY = RoomCode("aaaa", ("quiz", "tally"))
NO_FILE = RoomCode("", ("quiz",))


def problems(kind: PathProblemKind, *peers: str, error: str = "timeout") -> dict[str, Any]:
    found = tuple(PathProblem(NodeId(peer), kind, 4 * SECOND, 3, error, 1448) for peer in peers)
    return {"path_problems": found}


def five_nodes(changes: Changes) -> ClusterView:
    """Return the view of five healthy nodes that have loaded the same room code. `changes`
    overrides fields of individual nodes.
    """
    view = view_at(QUIET)
    nodes = {
        name: replace(node, **{"room_code": TALLY, **changes.get(name, {})})
        for name, node in view.nodes.items()
    }
    return replace(view, nodes=nodes)


def reasons(view: ClusterView, now: int) -> list[str]:
    return [" ".join((diagnosis(alarm), *alarm.nodes)) for alarm in alarms(view, now)]


def snapshot_of(cluster: ThreeVoters, name: str) -> Fact:
    fact = cluster.ask(name, SnapshotQuery())
    assert isinstance(fact, Fact)
    return fact


def inspected(cluster: ThreeVoters, *names: str) -> tuple[ClusterView, int]:
    """Return the cluster view that a single `status` call would see, and its time. The view is
    built only from a snapshot of each node.
    """
    facts = [snapshot_of(cluster, name) for name in names]
    return fold(ClusterView(), facts), max(fact.at for fact in facts)


def replay_without_diagnosis(facts: list[Fact]) -> ClusterView:
    """Build the view from small batches of events, as the dashboard does, and assert after each
    batch that no alarm diagnoses a cause.
    """
    view = ClusterView()
    for start in range(0, len(facts), 25):
        view = fold(view, facts[start : start + 25])
        assert not [alarm for alarm in alarms(view, view.at) if alarm.short_step]
    return view


def is_ready(fact: object, **changes: Any) -> bool:
    assert isinstance(fact, Fact)
    assert isinstance(fact.payload, SnapshotTaken)
    return not not_ready_reason(replace(fact.payload, **changes))


EVIDENCE: list[tuple[Changes, list[str]]] = [
    ({"n1": problems("tcp-blocked", "n2", "n3", "n4", "n5")},
        ["queries-refused/tcp-blocked n1 n2 n3 n4 n5"]),
    ({"n1": problems("tcp-blocked", "n2", error="refused")}, ["links-missing/tcp-blocked n1 n2"]),
    ({"n1": problems("tcp-blocked", "n2", error="too-many-files"), "n3": problems("tcp-blocked", "n1")},
        ["links-missing/too-many-files n1"]),
    ({"n2": problems("udp-blocked", "n3")}, ["links-missing/udp-blocked n2 n3"]),
    ({"n2": problems("mtu-too-small", "n4")}, ["links-missing/mtu-too-small n2 n4"]),
    ({"n4": {"room_code": NO_FILE}}, ["views-differ/rooms-file-missing n4"]),
    ({"n1": {"room_code": replace(TALLY, digest="bbbb")}}, ["views-differ/rooms-file-differs n1"]),
    ({"n4": {"room_code": replace(NO_FILE, missing_kinds=("tally",), unrunnable_count=6)}},
        ["application-stopped/room-kind-missing n4", "views-differ/rooms-file-missing n4"]),
    ({"n3": {"room_code": replace(TALLY, quarantined=("r1",), quarantined_count=1)}},
        ["application-stopped/room-quarantined n3"]),
    ({"n5": {"room_code": replace(TALLY, worker_error="SyntaxError: \x1b[2J")}},
        ["application-stopped/room-worker-fails n5"]),
]  # fmt: skip


@pytest.mark.parametrize(("changes", "expected"), EVIDENCE)
def test_evidence_raises_an_alarm_that_leads_the_verdict(
    changes: Changes, expected: list[str]
) -> None:
    view = five_nodes(changes)
    assert reasons(view, QUIET) == expected
    line, report = verdict(view, QUIET), build_status(view, QUIET)
    assert shown(line)[0] == expected[0].split()[0]
    assert {each.split()[0] for each in expected} <= set(shown(line))
    assert len(line.text) <= TEXT_MAX
    assert len(line.short) <= SHORT_MAX
    assert cluster_state(view, QUIET) in ("DEGRADED", "UNAVAILABLE")
    assert not report.fine
    printed = "".join(status_text(with_applicable_advice(report, view, QUIET)))
    assert printed.isprintable()
    for reason in report.reasons:
        assert reason.next_step
        assert all(step.lower() in printed.lower() for step in reason.next_step.split("; "))


@pytest.mark.parametrize(
    "changes",
    [
        {},
        {"n4": {"room_code": None}},
        {"n2": problems("udp-blocked", "n3"), "n3": {"faults": ("cut from n2 (outgoing)",)}},
        {"n2": problems("tcp-blocked", "n9")},
    ],
    ids=["healthy", "older node", "injected fault", "unknown peer"],
)
def test_no_false_alarm(changes: Changes) -> None:
    assert reasons(five_nodes(changes), QUIET) == []


@pytest.mark.parametrize("kind", ["udp-blocked", "tcp-blocked"])
def test_a_blocked_protocol_is_followed_by_its_effect_on_clients(kind: PathProblemKind) -> None:
    line = verdict(five_nodes({"n2": problems(kind, "n3")}), QUIET)
    assert [span.finding.code for span in line.spans[:2]] == ["links-missing", "client-effect"]


def test_udp_passes_only_in_a_direction_in_which_a_node_has_received_it() -> None:
    one_way = {"n1": problems("tcp-blocked", "n2")}
    (alarm,) = assess_health(five_nodes(one_way), QUIET).alarms
    assert ("UDP" in alarm.cause, "UDP" in alarm.next_step) == (False, True)
    both_ways = one_way | {"n2": problems("tcp-blocked", "n1")}
    (alarm,) = assess_health(five_nodes(both_ways), QUIET).alarms
    assert ("UDP" in alarm.cause, "UDP" in alarm.next_step) == (True, False)


def test_wait_fails_at_once_for_rooms_that_only_an_operator_can_repair() -> None:
    updated = replace(TALLY, digest="bbbb", quarantined=("r1",), quarantined_count=1)
    assert not reason_to_delay_restart(five_nodes({"n1": {"room_code": updated}}), QUIET)
    broken = replace(updated, missing_kinds=("tally",), unrunnable_count=1)
    view = five_nodes({"n1": {"room_code": broken}})
    assert not reason_to_delay_restart(view, QUIET)
    assert assess_health(view, QUIET).find_alarm("room-kind-missing")


@pytest.mark.slow
def test_pulses_carry_the_evidence_and_a_normal_start_raises_no_diagnosis() -> None:
    cluster = ThreeVoters(*THREE)
    cluster.wait(4)
    view = replay_without_diagnosis(cluster.facts)
    assert all(node.voting and node.room_code for node in view.nodes.values())
    assert not reason_to_delay_restart(view, view.at)


@pytest.mark.slow
def test_new_cluster_names_the_founder_that_it_waits_for() -> None:
    cluster = ThreeVoters("n2", "n3")
    cluster.wait(3)
    assert reasons(*inspected(cluster, "n2", "n3")) == ["no-master/founders-not-started n1"]
    assert shown(verdict(*inspected(cluster, "n2", "n3")))[0] == "no-master/founders-not-started"
    assert cluster_state(*inspected(cluster, "n2", "n3")) == "UNAVAILABLE"
    assert not is_ready(snapshot_of(cluster, "n2"))
    cluster.start("n1")
    cluster.wait(3)
    assert all(is_ready(snapshot_of(cluster, name)) for name in THREE)


def test_founder_that_never_started_leaves_no_spare() -> None:
    cluster = ThreeVoters("n1", "n2")
    assert reasons(*inspected(cluster, "n1", "n2")) == []
    assert reason_to_delay_restart(*inspected(cluster, "n1", "n2"))
    cluster.wait(3)
    assert reasons(*inspected(cluster, "n1", "n2")) == ["no-spare/founder-missing n3"]
    assert is_ready(snapshot_of(cluster, "n1"))


def test_wait_waits_for_a_founder_without_a_vote() -> None:
    view, now = inspected(ThreeVoters(*THREE), *THREE)
    node = view.nodes[NodeId("n3")]
    assert node.voting is not None
    copying = replace(node, voting=replace(node.voting, role="empty"))
    starting = replace(view, nodes={**view.nodes, node.name: copying})
    assert reasons(starting, now) == []
    assert reason_to_delay_restart(starting, now)
    late = replace(copying, started_at=now - 6 * SECOND)
    lasting = replace(view, nodes={**view.nodes, node.name: late})
    assert reasons(lasting, now) == ["no-spare/founder-without-vote n3"]


@pytest.mark.slow
def test_too_few_voters_are_named_and_the_remaining_node_is_not_ready() -> None:
    cluster = ThreeVoters(*THREE)
    cluster.world.kill("n3")
    cluster.wait(4)
    assert all(is_ready(snapshot_of(cluster, name)) for name in ("n1", "n2"))
    cluster.world.kill("n2")
    cluster.wait(4)
    assert "no-master/voters-down n2 n3" in reasons(*inspected(cluster, "n1"))
    assert not is_ready(snapshot_of(cluster, "n1"))


@pytest.mark.slow
def test_majority_of_wiped_founders_is_named() -> None:
    cluster = ThreeVoters(*THREE)
    for name in ("n2", "n3"):
        cluster.replace_disk(name)
    for name in ("n2", "n3"):
        cluster.start(name)
    cluster.wait(7)
    assert "no-master/voters-lost-data n2 n3" in reasons(*inspected(cluster, *THREE))


def test_rejected_founders_raise_an_alarm_and_nodes_stay_ready() -> None:
    cluster = ThreeVoters(*THREE)
    cluster.configure("n4", FIVE)
    cluster.start("n4")
    cluster.wait(2)
    assert reasons(*inspected(cluster, *THREE)) == ["views-differ/founders-differ n4"]
    assert all(is_ready(snapshot_of(cluster, name)) for name in THREE)


@pytest.mark.slow
def test_majority_node_whose_every_request_fails_raises_an_alarm() -> None:
    cluster = ThreeVoters(*THREE)
    cluster.wait(8)
    view, now = inspected(cluster, *THREE)
    for tried, expected in ((20, ["queries-refused/operations-fail n2"]), (100, [])):
        node = replace(view.nodes[NodeId("n2")], recent=RecentOperations(tried, 20, 10))
        assert reasons(replace(view, nodes={**view.nodes, node.name: node}), now) == expected


def test_majority_node_is_not_ready_without_tcp_to_the_nodes_that_it_needs() -> None:
    cluster = ThreeVoters(*THREE)
    (master,) = cluster.masters()
    first, second = (name for name in THREE if name != master)
    follower, leader = snapshot_of(cluster, first), snapshot_of(cluster, master)
    assert is_ready(follower, **problems("tcp-blocked", second))
    assert not is_ready(follower, **problems("tcp-blocked", master))
    assert is_ready(leader, **problems("tcp-blocked", first))
    assert not is_ready(leader, **problems("tcp-blocked", first, second))


@pytest.mark.slow
def test_masterless_node_is_ready_while_it_can_reach_a_quorum() -> None:
    world = World(3)
    world.until(world.agreed, 10, "a ring")
    fact = world.call("n1", SnapshotQuery())
    assert is_ready(fact, **problems("tcp-blocked", "n2"))
    assert is_ready(fact, **problems("mtu-too-small", "n2", "n3"))
    assert is_ready(fact, room_code=replace(NO_FILE, unrunnable_count=3, worker_error="error"))
    assert not is_ready(fact, **problems("tcp-blocked", "n2", "n3"))
    for name, ready in (("n3", True), ("n2", False)):
        world.kill(name)
        world.run(4)
        assert is_ready(world.call("n1", SnapshotQuery())) is ready


@pytest.mark.slow
def test_rolling_restart_of_founders_raises_no_diagnosis_and_keeps_other_nodes_ready() -> None:
    cluster = ThreeVoters(*THREE)
    cluster.wait(4)
    for name in THREE:
        others = [other for other in THREE if other != name]
        cluster.ask(name, LeaveCommand())
        cluster.wait(3)
        assert reasons(*inspected(cluster, *others)) == [f"founder-left {name}"]
        assert reason_to_delay_restart(*inspected(cluster, *others))
        assert all(is_ready(snapshot_of(cluster, other)) for other in others)
        cluster.start(name)
        cluster.wait(3)
        assert not reason_to_delay_restart(*inspected(cluster, *THREE))
    replay_without_diagnosis(cluster.facts)


@pytest.mark.slow
def test_corrupt_records_count_as_failing_requests() -> None:
    cluster = ThreeVoters(*THREE)
    cluster.wait(5)
    view, now = inspected(cluster, *THREE)
    master = view.nodes[NodeId(*cluster.masters())]
    master = replace(master, voting=replace(master.voting, blocked_keys=1))
    view = replace(view, nodes={**view.nodes, master.name: master})
    assert {node.requests for node in build_status(view, now).nodes} == {"failing"}
    assert "client-effect/some-fail" in shown(verdict(view, now))


def test_a_small_mtu_is_followed_by_the_effect_on_clients() -> None:
    view, now = inspected(ThreeVoters(*THREE), *THREE)
    node = replace(view.nodes[NodeId("n1")], **problems("mtu-too-small", "n2"))
    view = replace(view, nodes={**view.nodes, node.name: node})
    assert "client-effect/can-time-out" in shown(verdict(view, now))
