"""Tests that the dashboard stops showing a Serf member as suspected, although the suspecting agent
never logs that the member has recovered.
"""

from __future__ import annotations

from cluster.facts.envelope import Fact
from cluster.facts.node import MemberChanged, SuspicionRaised, SuspicionRefuted
from cluster.observe.fold.fold import fold
from cluster.observe.polling.poll import LoggedFact, Poll, PolledNode, PolledState
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState, NodeId

N1, N2 = NodeId("n1"), NodeId("n2")
ALL = {name: PolledState(MemberState.ALIVE) for name in (N1, N2)}
LONGEST = 24_000_000
TICK = 250_000


class Watched:
    """A fake Serf cluster whose two members list each other as alive, although n1 has logged that
    it suspects n2.
    """

    def __init__(self) -> None:
        self.differ, self.view = PollDiffer(1), ClusterView()
        self.at = 1_000_000_000
        self.poll()
        raised = SuspicionRaised(N2, 1, 0, N1, "silent", 0)
        self.take(self.differ.fact_from_log(LoggedFact(self.at, N1, raised, "inferred")))
        assert self.held() is MemberState.SUSPECT

    def take(self, *facts: Fact | None) -> None:
        self.view = fold(self.view, [fact for fact in facts if fact is not None])

    def poll(self, after_us: int = TICK) -> list[Fact]:
        self.at += after_us
        rows = {name: PolledNode(name, ALL) for name in (N1, N2)}
        facts = self.differ.diff(Poll(self.at, TICK, rows, suspicion_us=LONGEST))
        self.take(*facts)
        return facts

    def held(self) -> MemberState:
        return self.view.nodes[N1].beliefs[N2].state


def test_suspect_is_alive_again_after_the_maximum_suspicion_timeout() -> None:
    watched = Watched()
    watched.poll(LONGEST - TICK)
    assert watched.held() is MemberState.SUSPECT
    watched.poll()
    assert watched.held() is MemberState.ALIVE
    assert not any(isinstance(fact.payload, MemberChanged) for fact in watched.poll())


def test_logged_refutation_ends_the_suspicion_at_once() -> None:
    watched = Watched()
    refuted = SuspicionRefuted(0, MemberState.SUSPECT, N1)
    watched.take(watched.differ.fact_from_log(LoggedFact(watched.at, N2, refuted, "inferred")))
    watched.poll()
    assert watched.held() is MemberState.ALIVE
