"""Tests that the recovery of a failed node's rooms (stateful actors) is shown as finished, even if
some rooms never report a restart.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.facts.node import RoomStarted
from cluster.observe.fold.fold import fold
from cluster.observe.fold.rooms import RoomRecoveryTracker
from cluster.observe.health.problems.rooms import check_rooms, room_health_findings
from cluster.observe.view.model import ClusterView
from cluster.observe.view.rooms import RoomsRecovery
from tests.tui.narrator import MS, N4
from tests.tui.rooms_story import KILLED, settled
from tests.tui.story import fall


@pytest.mark.slow
def test_room_that_restarts_under_a_lower_token_counts_as_recovered() -> None:
    teller = settled(20)
    orphans = teller.held_by(N4)
    fall(teller)
    for room in orphans:
        node = teller.home(room, (N4,))
        token = replace(teller.rooms[room][1], number=0, node=node)
        teller.say(node, KILLED + 500 * MS, RoomStarted(room, "quiz", token, "opened", 0, MS))
    view = fold(ClusterView(), teller.sorted())
    (recovery,) = view.rooms.recoveries
    assert recovery.ended
    assert len(recovery.times) == len(orphans) > 0


@pytest.mark.slow
def test_recovery_is_no_warning_if_its_rooms_already_run_elsewhere() -> None:
    teller = settled(20)
    for room in teller.held_by(N4):
        node = teller.home(room, (N4,))
        token = replace(teller.rooms[room][1], number=0, node=node)
        teller.say(node, KILLED - 100 * MS, RoomStarted(room, "quiz", token, "died", 0, MS))
    fall(teller)
    view = fold(ClusterView(), teller.sorted())
    (recovery,) = view.rooms.recoveries
    assert not recovery.ended
    assert check_rooms(view, view.at).healthy
    assert room_health_findings(view, view.at) == []


def test_outdated_gossip_does_not_end_the_recovery_of_a_killed_node() -> None:
    recoveries = RoomRecoveryTracker(
        (RoomsRecovery(N4, 1, KILLED, "killed", 3), RoomsRecovery(N4, 2, KILLED, "paused", 3))
    )
    for epoch in (1, 2):
        recoveries.on_node_alive(N4, epoch, KILLED + MS)
    assert [recovery.ended for recovery in recoveries.build()] == [0, KILLED + MS]
