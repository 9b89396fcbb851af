"""Tests of how `fold`, which builds the cluster view from node events, tracks the locations,
migrations and recoveries of rooms.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import (
    NameFenced,
    NameLost,
    NameRegistered,
    NameWon,
    NodeStarted,
    RoomCheckpointed,
    RoomExited,
    RoomMoveBegan,
    RoomMoved,
    RoomMoveFailed,
    RoomStarted,
)
from cluster.facts.observer import ProcessObserved
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import EVENTS_MAX, LAB, ClusterView
from cluster.observe.view.rooms import FLIGHTS_MAX, TRAIL_MAX
from cluster.observe.wording.event_log import describe_room_burst, describe_room_recovery
from cluster.values.members import Address, NodeId
from cluster.values.rooms import NO_TOKEN, Token
from tests.cluster.observe.fold.test_fold import UNSHRUNK, shuffled
from tests.tui.narrator import MS, N4, SECOND, START
from tests.tui.rooms_story import (
    CALM,
    EMPTYING,
    HEALED,
    HOME_AGAIN,
    KILLED,
    TWINS,
    Landlord,
    drained,
    fallen,
    settled,
    thousand,
    twins,
    view_at,
)

N1, N2 = NodeId("n1"), NodeId("n2")
Tell = Callable[[], tuple[Fact, ...]]


def view_after(*steps: tuple[NodeId, Payload]) -> ClusterView:
    """Return the cluster view after the nodes have reported these events, 10 ms apart."""
    seq: dict[NodeId, int] = {}
    facts: list[Fact] = []
    for index, (node, payload) in enumerate(steps):
        seq[node] = seq.get(node, 0) + 1
        at = START + index * 10 * MS
        facts.append(Fact(node, 7, seq[node], at, at, payload))
    return fold(ClusterView(), facts)


def started(node: NodeId, number: int, why: str = "opened") -> tuple[NodeId, Payload]:
    token = Token(number, node, 7)
    return node, RoomStarted("room-7", "quiz", token, why, 120, 1_000)


def where(view: ClusterView, room: str = "room-7") -> dict[NodeId, str]:
    return {place.node: place.state for place in view.rooms.by_name[room].instances}


def recount(view: ClusterView) -> None:
    """Assert that the view's incrementally updated room counts equal counts that are computed from
    scratch.
    """
    held: dict[NodeId, int] = {}
    odd: set[str] = set()
    for room in view.rooms.by_name.values():
        if [place.state for place in room.instances] != ["serving"]:
            odd.add(room.name)
        assert len({place.node for place in room.instances}) == len(room.instances)
        for place in room.instances:
            held[place.node] = held.get(place.node, 0) + 1
    assert {name: count for name, count in view.rooms.instance_counts.items() if count} == held
    assert set(view.rooms.irregular) == odd


# --- one room -----------------------------------------------------------------------------------


def test_room_is_starting_after_its_claim_and_serving_after_its_start() -> None:
    claim = (N1, NameRegistered("room-7", Token(1, N1, 7), NO_TOKEN))
    assert where(view_after(claim)) == {N1: "starting"}
    view = view_after(claim, started(N1, 1))
    assert where(view) == {N1: "serving"}
    assert view.rooms.irregular == {}
    assert "room-7" in view.events[-1].text


def test_handoff_moves_the_room_and_records_its_downtime() -> None:
    begin = (N1, RoomMoveBegan("room-7", Token(1, N1, 7), N2, 120))
    end = (N1, RoomMoved("room-7", Token(1, N1, 7), N2, 120, 4_000, 2))
    view = view_after(started(N1, 1), begin)
    assert where(view) == {N1: "moving"}
    flight = view.rooms.latest_moves["room-7"]
    assert (flight.source, flight.to, flight.ended) == (N1, N2, 0)
    view = view_after(started(N1, 1), begin, started(N2, 2, "moved"), end)
    assert where(view) == {N2: "serving"}
    flight = view.rooms.latest_moves["room-7"]
    assert flight.ended
    assert flight.lost_us == 4_000
    assert view.rooms.by_name["room-7"].lost_us == 4_000
    assert {"room-7", "n2"} <= set(view.events[-1].text.split())


def test_handoff_facts_are_accepted_in_any_order() -> None:
    begin = (N1, RoomMoveBegan("room-7", Token(1, N1, 7), N2, 120))
    end = (N1, RoomMoved("room-7", Token(1, N1, 7), N2, 120, 4_000, 2))
    start = started(N2, 2, "moved")
    for order in ([begin, start, end], [start, begin, end], [begin, end, start]):
        view = view_after(started(N1, 1), *order)
        assert where(view) == {N2: "serving"}
        assert view.rooms.irregular == {}
        recount(view)


def test_stopping_a_duplicate_is_one_event_and_no_downtime() -> None:
    view = view_after(
        started(N1, 1),
        started(N2, 2, "died"),
        (N1, RoomMoveBegan("room-7", Token(1, N1, 7), N2, 120)),
        (N1, NameLost("room-7", Token(1, N1, 7), N2)),
        (N1, RoomMoved("room-7", Token(1, N1, 7), N2, 120, 1_400_000, 0)),
        (N1, RoomExited("room-7", Token(1, N1, 7), "lost")),
    )
    assert where(view) == {N2: "serving"}
    assert view.rooms.by_name["room-7"].lost_us == -1
    assert {kind for node, kind in view.rooms.bursts if node == N1} == {"opened", "lost"}


def test_failed_handoff_leaves_the_room_on_its_node() -> None:
    view = view_after(
        started(N1, 1),
        (N1, RoomMoveBegan("room-7", Token(1, N1, 7), N2, 120)),
        (N1, RoomMoveFailed("room-7", Token(1, N1, 7), N2, "n2 is leaving")),
    )
    assert where(view) == {N1: "serving"}
    assert view.rooms.latest_moves["room-7"].abandoned


def test_a_crashed_room_has_no_process_until_it_starts_again() -> None:
    crash = (N1, RoomExited("room-7", Token(1, N1, 7), "crashed", "it was asked to"))
    view = view_after(started(N1, 1), crash)
    assert where(view) == {N1: "starting"}
    assert view.events[-1].tone == "bad"
    assert where(view_after(started(N1, 1), crash, started(N1, 2, "crashed"))) == {N1: "serving"}


def test_a_closed_room_is_forgotten() -> None:
    view = view_after(started(N1, 1), (N1, RoomExited("room-7", Token(1, N1, 7), "closed")))
    assert view.rooms.by_name == {}
    recount(view)


def test_exit_of_an_older_process_does_not_stop_a_newer_process() -> None:
    view = view_after(started(N1, 3), (N1, RoomExited("room-7", Token(2, N1, 7), "lost")))
    assert where(view) == {N1: "serving"}


def test_two_nodes_that_serve_one_name_are_both_shown() -> None:
    view = view_after(started(N1, 1), started(N2, 2, "died"))
    assert where(view) == {N1: "serving", N2: "serving"}
    assert "room-7" in view.rooms.irregular
    old = view.rooms.by_name["room-7"].instances[0]
    assert old.superseded_at


def test_fenced_process_does_not_serve_until_it_wins() -> None:
    fence = (N1, NameFenced("room-7", Token(1, N1, 7), Token(2, N2, 7)))
    win = (N1, NameWon("room-7", Token(3, N1, 7), Token(2, N2, 7)))
    fenced = view_after(started(N1, 1), fence)
    assert where(fenced) == {N1: "starting"}
    assert fenced.rooms.by_name["room-7"].instances[0].superseded_at
    assert where(view_after(started(N1, 1), fence, win)) == {N1: "serving"}


def test_failed_room_that_is_reopened_elsewhere_has_one_location() -> None:
    failed = (N1, RoomExited("room-7", Token(1, N1, 7), "failed"))
    view = view_after(started(N1, 1), failed, started(N2, 2))
    assert where(view) == {N2: "serving"}
    assert view.rooms.irregular == {}


def test_checkpoint_updates_only_the_size() -> None:
    view = view_after(started(N1, 1), (N1, RoomCheckpointed("room-7", Token(1, N1, 7), 999, 3)))
    room = view.rooms.by_name["room-7"]
    assert room.instances[0].bytes == 999
    assert len(room.trail) == 1


def test_move_of_an_unknown_room_creates_no_room() -> None:
    view = view_after((N1, RoomMoved("room-7", Token(1, N1, 7), N2, 120, 4_000, 2)))
    assert view.rooms.by_name == {}


# --- a node dies --------------------------------------------------------------------------------


@pytest.mark.slow
def test_the_rooms_of_a_dead_node_are_counted_from_the_kill_until_they_serve() -> None:
    before = len(
        [r for r in view_at(CALM, fallen).rooms.by_name.values() if r.instances[0].node == N4]
    )
    (recovery,) = view_at(EMPTYING, fallen).rooms.recoveries
    assert (recovery.node, recovery.basis, recovery.rooms) == (N4, "killed", before)
    assert 0 < len(recovery.times) < before
    assert not recovery.ended
    view = view_at(HOME_AGAIN, fallen)
    (recovery,) = view.rooms.recoveries
    assert len(recovery.times) == recovery.rooms
    assert recovery.ended == KILLED + 1_960 * MS
    assert recovery.worst_us == 1_960 * MS
    assert recovery.times[0] == 1_110 * MS
    assert set(recovery.nodes) <= {"n1", "n2", "n3", "n5"}
    assert view.rooms.instance_counts[N4] == 0
    assert view.rooms.irregular == {}


@pytest.mark.slow
def test_recovery_of_two_hundred_rooms_is_one_event() -> None:
    view = view_at(HOME_AGAIN, thousand)
    (recovery,) = view.rooms.recoveries
    assert [line.text for line in view.events].count(describe_room_recovery(recovery).text) == 1
    assert recovery.rooms > 200
    assert len(view.events) < recovery.rooms / 2, "rooms have no line of their own"


@pytest.mark.slow
def test_room_stays_on_a_dead_node_until_it_serves_elsewhere() -> None:
    gone = view_at(KILLED + 900 * MS, fallen)
    assert gone.rooms.instance_counts[N4] > 0
    assert view_at(EMPTYING, fallen).rooms.instance_counts[N4] < gone.rooms.instance_counts[N4]


def test_rooms_restarted_on_a_returning_node_count_as_recovered() -> None:
    view = view_after(started(N1, 1))
    lab = Fact(LAB, 1, 1, START + SECOND, 0, ProcessObserved(N1, "gone", 0, Address("")))
    born = Fact(N1, 8, 1, START + 2 * SECOND, 0, NodeStarted("demo", 1, 0))
    again = RoomStarted("room-7", "quiz", Token(2, N1, 8), "died", 120, 1_000)
    claim = NameRegistered("room-7", Token(2, N1, 8), Token(1, N1, 7))
    view = fold(view, [lab, born, Fact(N1, 8, 2, START + 3 * SECOND, 0, claim)])
    assert not view.rooms.recoveries[0].times
    view = fold(view, [Fact(N1, 8, 3, START + 3 * SECOND, 0, again)])
    assert view.rooms.recoveries[0].times == (2 * SECOND,)
    assert view.rooms.recoveries[0].basis == "gone"


@pytest.mark.slow
def test_recovery_of_a_partitioned_node_ends_after_the_heal() -> None:
    split = view_at(TWINS, twins)
    assert {r.basis for r in split.rooms.recoveries} == {"believed dead"}
    assert all(not r.ended for r in split.rooms.recoveries if r.rooms > len(r.times))
    assert all(r.ended for r in view_at(HEALED, twins).rooms.recoveries)


@pytest.mark.slow
def test_each_room_runs_once_after_a_heal_and_both_outcomes_are_logged() -> None:
    split, healed = view_at(TWINS, twins), view_at(HEALED, twins)
    double = [r for r in split.rooms.by_name.values() if len(r.instances) > 1]
    assert len(double) >= 4
    assert all(len(r.instances) == 1 for r in healed.rooms.by_name.values())
    assert {"won", "lost"} <= {kind for _, kind in healed.rooms.bursts}


@pytest.mark.slow
def test_snapshot_lists_all_rooms_of_its_node() -> None:
    teller = settled(40)
    teller.snapshot_with_rooms(N1, KILLED)
    before = fold(ClusterView(), [f for f in teller.sorted() if f.at < KILLED])
    told_late = fold(ClusterView(), [f for f in teller.sorted() if f.at >= KILLED])
    mine = sorted(r.name for r in before.rooms.by_name.values() if r.instances[0].node == N1)
    assert sorted(told_late.rooms.by_name) == mine
    assert fold(before, [f for f in teller.sorted() if f.at >= KILLED]).rooms.instance_counts == (
        before.rooms.instance_counts
    )


@pytest.mark.slow
def test_snapshot_removes_rooms_that_its_node_no_longer_runs() -> None:
    teller = settled(12)
    gone = teller.held_by(N1)[0]
    before = fold(ClusterView(), teller.sorted())
    del teller.rooms[gone]
    teller.facts.clear()
    teller.snapshot_with_rooms(N1, KILLED)
    snapshot = replace(teller.facts[0], seq=9_999)
    view = fold(before, [snapshot])
    assert gone not in view.rooms.by_name
    recount(view)


# --- a supervisor reaches its restart limit -----------------------------------------------------


@pytest.mark.slow
def test_repeated_crashes_and_their_escalation_are_one_event_each() -> None:
    view = view_at(KILLED + 5 * SECOND, drained)
    lines = [line.text for line in view.events if line.node == N1]
    crashes = view.rooms.bursts[N1, "crashed"]
    assert crashes.count == 4
    assert lines.count(describe_room_burst(crashes).text) == 1
    assert (N1, "escalated") in view.rooms.bursts
    (failed,) = view.rooms.irregular
    assert where(view, failed) == {N1: "failed"}


# --- batches, order, bounds ---------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("tell", [fallen, drained, twins])
@pytest.mark.parametrize("batch", [1, 7, 5_000])
def test_rooms_do_not_depend_on_batch_size(tell: Tell, batch: int) -> None:
    one, other = view_at(HEALED, tell, batch), view_at(HEALED, tell, 40)
    assert one.rooms == other.rooms
    assert one.events == other.events


@pytest.mark.slow
@pytest.mark.long
@settings(max_examples=20, phases=UNSHRUNK)
@given(seed=st.integers(0, 2**32), jitter_ms=st.integers(1, 15))
@pytest.mark.parametrize("tell", [fallen, drained, twins])
def test_rooms_tolerate_reordering_between_nodes(tell: Tell, seed: int, jitter_ms: int) -> None:
    facts = [f for f in tell() if f.at <= HEALED]
    mixed = shuffled(facts, Random(seed), jitter_ms * 1_000)
    view, other = fold(ClusterView(), facts), fold(ClusterView(), mixed)
    assert {r.name: {p.node for p in r.instances} for r in other.rooms.by_name.values()} == {
        r.name: {p.node for p in r.instances} for r in view.rooms.by_name.values()
    }
    assert sorted((r.node, r.rooms) for r in other.rooms.recoveries) == sorted(
        (r.node, r.rooms) for r in view.rooms.recoveries
    )
    recount(other)


@pytest.mark.slow
@settings(phases=UNSHRUNK)
@given(seed=st.integers(0, 2**32))
def test_room_totals_match_a_recount_for_arbitrary_facts(seed: int) -> None:
    """The events arrive in random order, and come from both running and stopped nodes."""
    random = Random(seed)
    nodes = [NodeId(f"n{i}") for i in range(1, 5)]
    seq = dict.fromkeys((*nodes, LAB), 0)
    view = ClusterView()
    for step in range(120):
        node = random.choice(nodes)
        room = f"room-{random.randrange(6)}"
        token = Token(random.randrange(1, 6), node, 7)
        to = random.choice([n for n in nodes if n != node])
        payload = random.choice([
            NameRegistered(room, token, NO_TOKEN),
            RoomStarted(room, "quiz", token, random.choice(["opened", "died", "moved"]), 9, 9),
            RoomExited(room, token, random.choice(["closed", "crashed", "moved", "failed"])),
            RoomMoveBegan(room, token, to, 9),
            RoomMoved(room, token, to, 9, 9, 0),
            RoomMoveFailed(room, token, to, "no"),
            NameFenced(room, token, Token(9, to, 7)),
            ProcessObserved(to, random.choice(["gone", "running"]), 1, Address("")),
        ])  # fmt: skip
        if isinstance(payload, ProcessObserved):
            node = LAB
        seq[node] += 1
        view = fold(view, [Fact(node, 7, seq[node], START + step * MS, 0, payload)])
        recount(view)


@pytest.mark.slow
@pytest.mark.long
def test_room_collections_are_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    teller = Landlord(2)
    teller.start(N1, START)
    teller.start(N2, START)
    for number in range(2_000):
        at = START + SECOND + number * MS
        teller.run(f"room-{number}", N1, at, "opened", 0)
        teller.hand(f"room-{number}", N2, at + 20 * MS, 2 * MS)
    for number in range(400):  # These crashes are too far apart to be merged into one log line.
        teller.crash("room-3", START + (10 + 4 * number) * SECOND)
    view = fold(ClusterView(), teller.sorted())
    assert len(view.rooms.latest_moves) == FLIGHTS_MAX
    assert len(view.rooms.by_name["room-3"].trail) == TRAIL_MAX
    assert len(view.events) == EVENTS_MAX
    assert len(view.rooms.bursts) <= 24
    monkeypatch.setattr("cluster.observe.fold.rooms.ROOMS_SEEN_MAX", 10)
    view = fold(ClusterView(), teller.sorted())
    assert len(view.rooms.by_name) == 10
    assert view.rooms.unseen > 0


@pytest.mark.slow
def test_log_lines_about_rooms_have_this_wording() -> None:
    token = Token(1, N1, 7)
    moved = (N1, RoomMoved("room-7", token, N2, 120, 4_000, 2))
    lost = (N1, NameLost("room-7", token, N2))
    lines = {
        "opened room-7": view_after(started(N1, 1)),
        "moved room-7 to n2": view_after(started(N1, 1), moved),
        "stopped a duplicate of room-7 after a merge on n2": view_after(started(N1, 1), lost),
        "rooms restarted on 4 nodes": view_at(HOME_AGAIN, thousand),
        "rooms that also ran on": view_at(HEALED, twins),
        "crashes of room-": view_at(KILLED + 5 * SECOND, drained),
        "stopped restarting": view_at(KILLED + 5 * SECOND, drained),
    }
    for phrase, view in lines.items():
        assert any(phrase in line.text for line in view.events), phrase
