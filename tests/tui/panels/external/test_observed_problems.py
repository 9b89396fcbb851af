"""Tests that the screens for a third-party cluster are consistent with the problems that its
health checks report.
"""

from __future__ import annotations

from collections.abc import Collection

import pytest
from msgspec.structs import replace

from cluster.observe.health.findings import alarms, cluster_state, health_findings
from cluster.observe.health.next_steps import required_action_texts
from cluster.observe.health.verdict import brief_verdict, verdict
from cluster.observe.polling.poll import PolledState
from cluster.observe.state.incident_accounts import incident_stage_names
from cluster.observe.state.observed import format_range, ring_availability, ring_to_display
from cluster.observe.state.system import down_since_first_poll
from cluster.observe.view.node_labels import abbreviate_names
from cluster.observe.view.screen_names import ScreenName
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.findings import Finding, FindingCode
from cluster.values.observer.observed import RecoveryStage
from tests.tui.observed_cluster import NAMES, A, B, C, D, ObservedCluster, even_layout
from tui.chrome.links import FIGURE
from tui.draw.wrapping import fit_sentence
from tui.explain.forecast import upcoming_events
from tui.tab_selection import TabSelection
from tui.tabs.registry import PAINTERS, paint_screen


def polled(names: tuple[NodeId, ...] = NAMES, down: Collection[NodeId] = ()) -> ObservedCluster:
    """Return a fake cluster that reports hash rings and network traffic, but no membership
    groups or registered processes.
    """
    cluster = ObservedCluster(names)
    cluster.fields, cluster.down = {}, set(down)
    cluster.overrides = {name: {"groups": ()} for name in names}
    cluster.poll(4)
    return cluster


def report(cluster: ObservedCluster, *problems: Finding) -> None:
    cluster.fields["findings"] = problems
    cluster.poll(2)


def mark_dead(cluster: ObservedCluster, observer: NodeId, *dead: NodeId) -> None:
    cluster.overrides[observer]["opinions"] = {
        name: PolledState(MemberState.DEAD if name in dead else MemberState.ALIVE)
        for name in cluster.names
    }


def isolate(cluster: ObservedCluster, name: NodeId) -> None:
    others = [other for other in cluster.names if other != name]
    mark_dead(cluster, name, *others)
    for other in others:
        mark_dead(cluster, other, name)
    cluster.poll(4)


def text(
    cluster: ObservedCluster,
    screen: ScreenName,
    size: tuple[int, int] = (120, 36),
    **fields: object,
) -> str:
    lines = paint_screen(screen, cluster.scene(**fields), *size).lines()
    return "\n".join(" ".join(line.split()) for line in lines)


def log(cluster: ObservedCluster) -> str:
    return "\n".join(line.text for line in cluster.view.events)


def test_the_ring_of_the_first_alarm_is_shown_without_its_idle_owners() -> None:
    cluster = polled()
    report(
        cluster, Finding("too-few-owners", "Quorum fails", rings=("users",), out_of_service=(B,))
    )
    ring = ring_to_display(cluster.view, cluster.at, "")
    assert ring is not None
    assert ring.names == ("users",)
    state = ring_availability(cluster.view, cluster.at, ring.layout)
    assert (state.down, state.critical.fraction) == ({B}, 0.5)
    assert "not serving" in text(cluster, "ring")


@pytest.mark.parametrize(
    ("code", "subcode", "state"),
    [
        ("too-few-owners", "below-quorum", "NO QUORUM"),
        ("queries-refused", "no-live-copy", "UNAVAILABLE"),
        ("data-lost", "map-conflict", "DATA AT RISK"),
        ("copies-missing", "catching-up", "RECOVERING"),
        ("copies-missing", "copies-behind", "DEGRADED"),
    ],
)
def test_the_state_follows_the_effect_on_clients(
    code: FindingCode, subcode: str, state: str
) -> None:
    cluster = polled()
    report(cluster, Finding(code, "Impact", subcode=subcode))
    assert cluster_state(cluster.view, cluster.at) == state


def test_a_split_shows_the_worst_side_or_that_of_the_selected_node() -> None:
    cluster = polled()
    isolate(cluster, D)
    layout = cluster.rings["orders"]
    worst, largest = (
        ring_availability(cluster.view, cluster.at, layout, name) for name in (None, A)
    )
    assert (worst.side, worst.unserved.fraction) == ((D,), 0.25)
    assert (largest.side, largest.critical.fraction) == ((A, B, C), 0)
    assert f"{D} cut off" in text(cluster, "overview")
    assert f"{D} marked dead" in [mark.label for mark in cluster.view.marks]


def test_one_broken_link_affects_only_the_clients_of_its_nodes() -> None:
    cluster = polled()
    mark_dead(cluster, A, B)
    cluster.poll(2)
    state = ring_availability(cluster.view, cluster.at, cluster.rings["users"])
    assert (state.side, state.down) == ((A,), {B})
    assert "4 of 4 alive" not in text(cluster, "overview")


def test_a_slow_node_is_neither_down_nor_unpolled() -> None:
    cluster = polled()
    cluster.slow = {C}
    cluster.poll(8)
    assert "slow" in {finding.subcode for finding in health_findings(cluster.view, cluster.at)}
    isolate(cluster, D)
    assert ring_availability(cluster.view, cluster.at, cluster.rings["orders"], A).down == {D}


def test_a_problem_is_resolved_only_when_its_nodes_are_back() -> None:
    for down, is_resolved in ((set[NodeId](), True), ({D}, False), ({*NAMES}, False)):
        cluster = polled(down={D})
        report(cluster, Finding("queries-refused", "Reads fail", nodes=(D,)))
        cluster.down = down
        report(cluster)
        assert ("Resolved" in log(cluster)) == is_resolved, down


def test_the_loss_of_all_nodes_has_a_cause_and_a_next_step() -> None:
    cluster = polled()
    cluster.down, cluster.fields["failures"] = {*NAMES}, dict.fromkeys(NAMES, "refused")
    cluster.poll(2)
    (alarm,) = alarms(cluster.view, cluster.at)
    assert (alarm.cause, alarm.next_step) == ("connection refused", "start the nodes")


def test_a_node_that_rejects_the_credentials_is_not_called_unresponsive() -> None:
    cluster = polled()
    cluster.down, cluster.fields["failures"] = {D}, {D: "auth"}
    for name in (A, B, C):
        mark_dead(cluster, name)
    cluster.poll(2)
    assert "auth" in {finding.subcode for finding in health_findings(cluster.view, cluster.at)}


def test_a_failure_before_the_first_poll_has_no_time() -> None:
    cluster = ObservedCluster()
    cluster.down, cluster.overrides = {D}, {name: {} for name in NAMES}
    for dead in ((), (D,)):  # The peers detect the failure only after the first polls.
        for name in (A, B, C):
            mark_dead(cluster, name, *dead)
        cluster.poll(4)
    assert down_since_first_poll(cluster.view, cluster.view.incidents[-1])


def test_the_next_step_is_not_displaced_or_replaced_by_a_reference() -> None:
    cluster = polled(down={D})
    step = "start the node " * 9
    report(cluster, Finding("queries-refused", "Fails", must_start=(D,), next_step=step, short_step="start it"))  # fmt: skip
    assert not upcoming_events(cluster.scene())
    assert "Action needed: start it." in required_action_texts(cluster.view, cluster.at)


def test_diagnosis_lists_every_problem_and_keeps_options_whole() -> None:
    cluster = polled()
    step = "restart with -Dcassandra.replace_address_first_boot=10.0.0.4"
    problem = Finding(
        "copies-missing", "", "a long cause " * 8, next_step=step, short_step="restart"
    )
    report(cluster, *(replace(problem, impact=f"Problem {n}") for n in range(5)))
    assert "Problem 4" in text(cluster, "overview")
    assert "→ restart │" in text(cluster, "overview", (80, 24))


def test_the_full_verdict_includes_a_long_notice_about_ownership() -> None:
    cluster = polled()
    report(cluster, Finding("owns-nothing", "The node owns no shards", "x" * 80, alarm=False))
    line = verdict(cluster.view, cluster.at)
    assert "owns no shards" in line.text + line.rest


def test_measured_stages_are_numbered_and_follow_the_return() -> None:
    cluster = polled()
    cluster.down = {D}
    cluster.fields["recovery"] = (RecoveryStage(D, "Catch up", "running", after_return=True),)
    cluster.poll(4)
    shown = text(cluster, "recovery")
    assert all(part in shown for part in ("3 Rejoin", "4 ▸ Catch up")), shown


def test_a_deleted_ring_is_reported() -> None:
    cluster = polled()
    cluster.rings = {"orders": cluster.rings["orders"]}
    cluster.poll(2)
    assert "users is gone" in text(cluster, "ring", selection=TabSelection(ring="users"))
    assert "database users" in log(cluster)


def test_ranges_use_the_notation_of_the_system() -> None:
    layout = even_layout(NAMES)
    assert format_range(layout, 0) == "0 to 536870911"
    cluster = polled()
    cluster.rings = {"orders": replace(layout, hex_digits=8)}
    cluster.poll(2)
    assert "40000000-5fffffff" in text(cluster, "ring")
    assert "CRC-32 cbf43926" in text(cluster, "key", followed_key="123456789")


def test_an_invalid_key_has_no_owners() -> None:
    assert "copies:" not in text(polled(), "ring", followed_key="_reserved")


def test_both_matrices_name_the_nodes() -> None:
    cluster = polled(tuple(NodeId(f"c{n}@10.0.0.{n}") for n in (1, 2, 3, 5)))
    assert "sees c1 c2 c3 c5" in text(cluster, "overview")
    assert "view of c1 c2 c3 c5" in text(cluster, "members")


def test_addresses_are_shortened_to_whole_octets_and_are_not_figures() -> None:
    assert [*abbreviate_names(["10.0.0.11", "10.0.0.12"], 6).values()] == [".11", ".12"]
    assert [*abbreviate_names(["10.0.1.11", "10.0.2.11"], 6).values()] == [".1.11", ".2.11"]
    assert FIGURE.findall("3 ranges fail: 10.0.0.11 is down") == ["3"]


@pytest.mark.slow
@pytest.mark.parametrize("size", [(80, 24), (120, 36)])
def test_no_screen_shows_placeholders_or_masterless_terms(size: tuple[int, int]) -> None:
    cluster = polled(down={D})
    for screen in PAINTERS:
        shown = text(cluster, screen, size, selected=D, source="couchdb://admin@10.0.0.11:5984")
        for part in ("unknown:0", "oom", "slot", "facts", "…0.11", "….11"):
            assert part not in shown, shown


def test_a_shortened_event_never_keeps_half_of_its_advice() -> None:
    event = "The node serves no requests; when it has caught up, enable the node again"
    assert fit_sentence(event, 60) == "The node serves no requests"


def test_a_node_with_a_closed_client_port_still_counts_as_a_replica() -> None:
    cluster = polled()
    cluster.down = {D}
    for name in (A, B, C):
        mark_dead(cluster, name)
    report(cluster, Finding("member-away", "Closed", nodes=(D,), subcode="client-port-closed"))
    assert not ring_availability(cluster.view, cluster.at, cluster.rings["orders"]).down


def test_diagnosis_does_not_repeat_a_dead_node_that_a_finding_explains() -> None:
    cluster = polled()
    cluster.down = {D}
    cluster.poll(4)
    report(cluster, Finding("too-few-owners", "Quorum fails", f"{D} is down", (D,)))
    assert len(alarms(cluster.view, cluster.at)) == 2
    assert "1 problem " in "\n".join(paint_screen("overview", cluster.scene(), 120, 36).lines())


def test_recovery_is_not_idle_while_a_repair_is_due() -> None:
    cluster = polled()
    report(
        cluster,
        Finding("recovery-progress", "A node was replaced", alarm=False, next_step="repair it"),
    )
    panel = "\n".join(paint_screen("overview", cluster.scene(), 120, 36).lines()[-7:])
    assert "repair it" in panel
    assert "idle" not in panel


def test_estimated_suspicion_has_a_stage() -> None:
    cluster = polled()
    opinions = {name: PolledState(MemberState.ALIVE) for name in NAMES}
    opinions[D] = PolledState(MemberState.SUSPECT)
    cluster.overrides = {name: {"groups": (), "opinions": opinions} for name in NAMES}
    cluster.down = {D}
    cluster.poll(4)
    assert "suspected" in incident_stage_names(cluster.view, cluster.view.incidents[0])


def test_verdict_does_not_repeat_the_state_of_a_node() -> None:
    cluster = polled()
    cluster.down = {D}
    cluster.poll(4)
    report(cluster, Finding("copies-missing", "A replica is down", f"{D} is down", (D,)))
    assert brief_verdict(cluster.view, cluster.at, 200).text.count(D) == 1
