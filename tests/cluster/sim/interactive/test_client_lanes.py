"""Tests that the simulated workload reports its writes by node."""

from __future__ import annotations

import pytest

from cluster.analysis.write_attempts import WriteAttempts
from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.observer import WritesAudited
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from cluster.sim.clients import quiz
from cluster.sim.interactive.commands import AdvanceTime, Setup
from cluster.sim.interactive.session import InteractiveSim, WatchSession
from cluster.sim.simulator import START
from cluster.values.fault_actions import parse_fault
from cluster.values.members import NodeId
from cluster.values.observer.writes import WriteSpan
from tui.scene import Scene
from tui.tab_selection import TabSelection
from tui.tabs.recovery.screen import paint

N1, N2 = NodeId("n1"), NodeId("n2")


def advance(session: WatchSession, second: int) -> list[Fact]:
    facts: list[Fact] = []
    while True:
        response = session.handle_command(AdvanceTime(START + second * SECOND, SECOND, 1))
        facts += response.facts
        if not response.behind:
            return facts


@pytest.mark.slow
def test_only_the_lane_of_a_killed_node_has_its_outage() -> None:
    session = WatchSession(Setup(1, 3))
    facts = advance(session, 6)
    facts += session.handle_command(parse_fault("kill n2")).facts
    view = fold(ClusterView(), facts + advance(session, 9))
    lanes = view.clients.lanes
    assert view.load is not None
    assert sum(lane.totals.acknowledged for lane in lanes.values()) == view.load.acknowledged
    assert 2 * SECOND < lanes[N2].totals.current_outage_us <= 3 * SECOND
    assert lanes[N1].totals.current_outage_us == 0
    for size in ((80, 24), (100, 30), (120, 36), (200, 55)):
        rows = map(
            "".join, paint(Scene(view, view.at, selection=TabSelection(scroll=1)), *size).chars
        )
        assert any("│ n2 " in row and ("▆▁▁" in row or "█▁▁" in row) for row in rows), size


def test_lost_key_belongs_to_the_acknowledgement_before_its_read() -> None:
    attempts = WriteAttempts()
    attempts.record(N1, "a", "ok", 0, 1)
    attempts.record(N2, "a", "ok", 2, 3)
    attempts.record(N1, "a", "maybe", 4, 5)
    attempts.record(N2, "b", "ok", 6, 7)
    attempts.record(N2, "kept", "ok", 7, 8)
    attempts.record(N2, "c", "ok", 8, 9 * SECOND)
    for key in "abc":
        attempts.begin_audit_read(key)
    attempts.record(N1, "b", "ok", 10 * SECOND, 11 * SECOND)
    audit = attempts.audit_report(3, lost=["a", "b", "c"], unreadable=[])
    assert audit.spans == (WriteSpan(N2, 3, 7, 2), WriteSpan(N2, 9 * SECOND, 9 * SECOND, 1))


def test_outage_grows_until_the_node_leaves() -> None:
    attempts = WriteAttempts()
    attempts.record(N1, "a", "failed", 0, 1)
    assert attempts.take_report(10, [N1]).nodes[0].longest_outage_us == 10
    assert attempts.take_report(20, []).nodes[0].longest_outage_us == 20
    assert not attempts.take_report(30, []).nodes


@pytest.mark.slow
def test_writes_during_an_audit_are_not_lost(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(quiz, "KEYS_MAX", 10)
    simulation = InteractiveSim(Setup(1, 3, rooms=0, replicas=1))
    world, players = simulation.world, simulation.players
    world.run(START + 6 * SECOND)
    for _ in range(30):
        players.check_for_lost_writes()
        for _ in range(10):
            players.send_extra_write()
        world.run(world.now + SECOND // 10)
    payloads = [fact.payload for fact in simulation.take_facts()]
    assert {each.lost for each in payloads if isinstance(each, WritesAudited)} == {0}


@pytest.mark.slow
def test_an_audit_does_not_overload_the_master_of_a_healthy_cluster() -> None:
    simulation = InteractiveSim(Setup(2, 3, rooms=0, architecture="primary"))
    players = simulation.players
    simulation.world.run(START + 16 * SECOND)
    payloads = [fact.payload for fact in simulation.take_facts()]
    (audit,) = [each for each in payloads if isinstance(each, WritesAudited)]
    assert players.audited >= quiz.AUDIT_MAX
    assert (audit.lost, audit.unreadable, players.failed) == (0, 0, 0)
