"""Tests of the messages about rooms (stateful actors): log lines for single events, log lines that
summarize many events, and the cluster's health summary.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import get_args

import pytest
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import (
    NameFenced,
    NameLost,
    NameRegistered,
    NameWon,
    RoomCheckpointed,
    RoomExited,
    RoomMoveBegan,
    RoomMoved,
    RoomMoveFailed,
    RoomStarted,
    SupervisorEscalated,
)
from cluster.facts.observer import ProcessObserved
from cluster.observe.details.room_lanes import locate_room
from cluster.observe.fold.events import RoomEvent
from cluster.observe.fold.fold import describe_fact, fold
from cluster.observe.health.findings import health_findings
from cluster.observe.health.problems.rooms import check_rooms, room_health_findings
from cluster.observe.health.verdict import verdict
from cluster.observe.view.model import LAB, ClusterView
from cluster.observe.view.rooms import BurstKind, RoomEventBurst
from cluster.observe.wording.event_log import describe_room_burst
from cluster.values.members import Address, MemberState, NodeId
from cluster.values.rooms import NO_TOKEN, Token
from tests.cluster.observe.diagnoses import figures, shown, shown_text
from tests.cluster.observe.scenarios import room_crashed, two_of_one_name
from tests.tui.narrator import MS, SECOND, START
from tests.tui.rooms_story import (
    CALM,
    HEALED,
    HOME_AGAIN,
    KILLED,
    fallen,
    settled,
    stopped,
    twins,
    view_at,
)
from tests.tui.story import removed_story

N1, N2 = NodeId("n1"), NodeId("n2")
ONE, TWO = Token(1, N1, 7), Token(2, N2, 7)
Tell = Callable[[], tuple[Fact, ...]]

SENTENCES: list[tuple[RoomEvent | RoomCheckpointed, str]] = [
    (NameRegistered("room-7", ONE, NO_TOKEN), "claimed room-7 with token 1"),
    (NameRegistered("room-7", TWO, ONE), "claimed room-7 with token 2, above n1's 1"),
    (NameWon("room-7", TWO, ONE), "merged a duplicate of room-7 from n1"),
    (NameLost("room-7", ONE, N2), "stopped a duplicate of room-7 after a merge on n2"),
    (NameFenced("room-7", ONE, TWO), "is fenced off from room-7: n2 holds a newer token"),
    (RoomStarted("room-7", "quiz", ONE, "opened", 0, 900), "opened room-7"),
    (RoomStarted("room-7", "quiz", ONE, "crashed", 412, 900),
     "restarted room-7 after a crash, with its state"),
    (RoomStarted("room-7", "quiz", ONE, "crashed", 0, 900),
     "restarted room-7 after a crash, with no state"),
    (RoomStarted("room-7", "quiz", ONE, "died", 4_120, 60_000),
     "took over room-7, with its state"),
    (RoomStarted("room-7", "quiz", ONE, "moved", 1, 900),
     "received room-7, with its state"),
    (RoomStarted("room-7", "quiz", ONE, "merged", 12, 900),
     "merged the instances of room-7"),
    (RoomStarted("room-7", "quiz", ONE, "escalated", 12, 900),
     "restarted room-7 and its supervisor, with its state"),
    (RoomExited("room-7", ONE, "closed"), "closed room-7"),
    (RoomExited("room-7", ONE, "crashed", "it was asked to"), "reported that room-7 crashed: it was asked to"),
    (RoomExited("room-7", ONE, "moved"), "released room-7"),
    (RoomExited("room-7", ONE, "lost"), "stopped room-7"),
    (RoomExited("room-7", ONE, "escalated"), "stopped room-7 and its supervisor"),
    (RoomExited("room-7", ONE, "failed"), "stopped restarting room-7"),
    (RoomMoveBegan("room-7", ONE, N2, 412), "is moving room-7 to n2"),
    (RoomMoved("room-7", ONE, N2, 412, 4_000, 0), "moved room-7 to n2"),
    (RoomMoveFailed("room-7", ONE, N2, "n2 is leaving"), "failed to move room-7: n2 is leaving"),
    (RoomCheckpointed("room-7", ONE, 412, 3), "checkpointed room-7: 412 B, 3 replies sent"),
    (SupervisorEscalated(1, "room-7", 12, 4, 5 * SECOND),
     "restarted the supervisor and its rooms: room-7 kept crashing"),
    (SupervisorEscalated(2, "room-7", 12, 4, 5 * SECOND),
     "stopped restarting room-7: its supervisor kept failing"),
]  # fmt: skip


@pytest.mark.parametrize(("payload", "described"), SENTENCES, ids=lambda v: type(v).__name__)
def test_room_fact_has_the_expected_message(
    payload: RoomEvent | RoomCheckpointed, described: str
) -> None:
    phrase = describe_fact(Fact(N1, 7, 1, START, START, payload))
    assert phrase is not None
    assert phrase.text == described


def test_every_kind_of_room_fact_has_a_message() -> None:
    described = {type(payload) for payload, _ in SENTENCES}
    assert described == {*get_args(RoomEvent), RoomCheckpointed}


@pytest.mark.parametrize("kind", get_args(BurstKind))
def test_burst_is_one_line_without_a_count(kind: BurstKind) -> None:
    burst = RoomEventBurst(kind, N1, START, START, 41, ("room-1", "room-2"), (N2,), 12_000)
    described = describe_room_burst(burst)
    assert "41" not in described.text
    assert "\n" not in described.text


@pytest.mark.slow
def test_each_room_runs_once_after_a_heal() -> None:
    assert figures(shown_text(verdict(view_at(HEALED, twins), HEALED), "rooms-well")) == ["40"]
    assert check_rooms(view_at(HEALED, twins), HEALED).healthy


@pytest.mark.slow
def test_cluster_without_rooms_has_no_room_findings() -> None:
    assert not any(
        each.code.startswith("rooms-")
        for each in health_findings(view_at(KILLED, removed_story), KILLED)
    )


@pytest.mark.slow
def test_stopped_or_paused_node_runs_no_duplicate_room() -> None:
    view = two_of_one_name()
    for state in ("gone", "paused"):
        seen = ProcessObserved(N1, state, 1, Address(""))
        away = fold(view, [Fact(LAB, START, 99_999, view.at, view.at, seen)])
        assert not check_rooms(away, away.at).duplicated


@pytest.mark.slow
def test_waiting_room_escalates_from_good_to_warn_to_bad() -> None:
    for after, tone in ((1, "good"), (2 * SECOND, "warn"), (4 * SECOND, "bad")):
        line = verdict(room_crashed(after), CALM)
        assert line.tone == tone
        assert any(span.finding.code == "rooms-waiting" for span in line.spans) is (after > SECOND)
        assert "rooms-well" not in shown(line)


@pytest.mark.slow
def test_rooms_of_a_paused_node_wait_from_the_pause() -> None:
    for after, waits in ((300, ""), (1_000, ""), (2_000, "2.0 s"), (3_000, "3.0 s")):
        at = KILLED + after * MS
        found = check_rooms(view_at(at, stopped), at)
        assert found.waiting
        assert found.waited_us == after * MS
        described = verdict(view_at(at, stopped), at)
        assert ("rooms-waiting" in shown(described)) is bool(waits), described.text
        assert not waits or waits in shown_text(described, "rooms-waiting")


@pytest.mark.slow
def test_room_recovery_time_counts_from_the_pause() -> None:
    view = view_at(KILLED + 5 * SECOND, stopped)
    (recovery,) = view.rooms.recoveries
    assert (recovery.basis, recovery.began) == ("paused", KILLED)
    assert recovery.times[0] >= 3_700 * MS
    assert "4.0 s" in shown_text(verdict(view, KILLED + 5 * SECOND), "rooms-recovered")


@pytest.mark.slow
def test_wording_of_recovered_rooms_in_the_log() -> None:
    view = view_at(KILLED + 5 * SECOND, stopped)
    assert any(" restarted on " in line.text for line in view.events)


def test_rooms_of_a_suspect_silent_node_wait_from_its_last_report() -> None:
    view = view_at(CALM, fallen)
    later = CALM + 4 * SECOND
    others = {name: replace(n, reported_at=later) for name, n in view.nodes.items() if name != N1}
    quiet = replace(view.nodes[N1], reported_at=CALM)
    assert not check_rooms(replace(view, nodes={N1: quiet, **others}), later).waiting
    for name, node in others.items():
        suspicion = replace(node.beliefs[N1], state=MemberState.SUSPECT, since=later)
        others[name] = replace(node, beliefs=node.beliefs | {N1: suspicion})
    found = check_rooms(replace(view, nodes={N1: quiet, **others}), later)
    assert found.waiting
    assert found.waited_us == 4 * SECOND


def test_room_that_stopped_at_an_unknown_time_has_no_downtime_in_its_message() -> None:
    view = view_at(CALM, fallen)
    name, room = next(iter(view.rooms.by_name.items()))
    by_name = {name: replace(room, instances=(), since=0)}
    rooms = replace(view.rooms, by_name=by_name, irregular=frozenset(by_name))
    (finding,) = room_health_findings(replace(view, rooms=rooms), CALM)
    assert (finding.subcode, finding.impact) == ("overdue", "1 room is down")


@pytest.mark.slow
def test_rooms_of_a_node_that_restarted_empty_are_still_waiting() -> None:
    teller = settled(40)
    lost = len(teller.held_by(NodeId("n4")))
    teller.kill(NodeId("n4"), KILLED)
    teller.start(NodeId("n4"), KILLED + SECOND)
    view = fold(ClusterView(), teller.sorted())
    assert len(check_rooms(view, view.at).waiting) == lost


@pytest.mark.slow
def test_a_room_belongs_to_the_best_owner_that_serves() -> None:
    at = CALM
    view = view_at(at, fallen)
    for room in view.rooms.by_name.values():
        home = locate_room(view, room.name, at)
        assert home is not None
        assert home.node == room.instances[0].node
    later = view_at(HOME_AGAIN, fallen)
    moved = [n for n in later.rooms.by_name if later.rooms.by_name[n].why == "died"]
    for name in moved:
        home = locate_room(later, name, HOME_AGAIN)
        assert home is not None
        assert home.node == later.rooms.by_name[name].instances[0].node
    assert locate_room(replace(view, nodes={}), "room-1", at) is None
