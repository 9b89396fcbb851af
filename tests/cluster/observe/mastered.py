"""Scripted event sequences for clusters that have a master. The time constants come from
`tests.tui.story`. At the time `KILLED`, the network is partitioned or the master fails.
"""

from __future__ import annotations

from functools import lru_cache
from typing import Final

from cluster.config import ArchitectureName
from cluster.facts.envelope import Fact
from cluster.facts.node import (
    FaultHealed,
    FaultInjected,
    MasterChosen,
    TermBegan,
    TermEnded,
    WritesDiscarded,
)
from cluster.facts.observer import ProcessObserved
from cluster.observe.view.model import LAB
from cluster.values.members import Address, NodeId
from cluster.values.snapshot import FollowedMaster
from tests.tui.narrator import ALIVE, DEAD_STATE, MS, SECOND, START, SUSPECT, Teller
from tests.tui.story import KILLED, cut_apart

N1, N2, N3, N4, N5 = (NodeId(f"n{i}") for i in range(1, 6))
CROWNED: Final = START + 500 * MS
USURPED: Final = KILLED + 1_100 * MS
HEALED: Final = KILLED + 8 * SECOND
THROWN: Final = HEALED + 400 * MS


class Court:
    """A fake cluster with a master. It generates the events of elections and network partitions."""

    def __init__(self, kind: ArchitectureName) -> None:
        teller = self.teller = Teller()
        teller.architecture = kind
        fixed = kind in ("single", "primary")
        if fixed:
            teller.rules = {n: FollowedMaster(N1, 0, leads=n == N1) for n in teller.names}
        for index, name in enumerate(teller.names):
            teller.start(name, START + index * 15 * MS)
        teller.meet_all(START + 300 * MS)
        if not fixed:
            self.crown(N1, CROWNED, 1, teller.names, "nobody else is there")
        teller.beat(START + SECOND, START + 3 * SECOND)
        teller.beat(KILLED - 3 * SECOND, KILLED)

    def crown(
        self, master: NodeId, at: int, term: int, followers: list[NodeId], why: str = "elected"
    ) -> None:
        """Record the events in which `master` starts a new term and the nodes in `followers` accept
        it as their master.
        """
        say = self.teller.say
        say(master, at, MasterChosen(master, term, why))
        say(master, at, TermBegan(term))
        for index, name in enumerate(n for n in followers if n != master):
            say(name, at + (20 + index * 9) * MS, MasterChosen(master, term, f"{master} says so"))

    def split(self) -> None:
        cut_apart(self.teller)

    def heal(self) -> None:
        """Heal the network partition."""
        teller = self.teller
        teller.say(LAB, HEALED, FaultHealed("partition", N1, (N3, N4, N5)))
        for mine, theirs in (
            (teller.names[:2], teller.names[2:]),
            (teller.names[2:], teller.names[:2]),
        ):
            for other in theirs:
                teller.incarnation[other] = 1
                for i, node in enumerate(mine):
                    record = teller.member_record(other, ALIVE)
                    teller.believe(node, HEALED + (60 + i * 30) * MS, record, "pushpull", other)


@lru_cache(maxsize=1)
def two_masters() -> tuple[Fact, ...]:
    """Return the events of a network partition in a `failover` cluster. n3 becomes a second master,
    and steps down after the partition is healed.
    """
    court = Court("failover")
    teller = court.teller
    court.split()
    court.crown(N3, USURPED, 2, [N3, N4, N5], "n1 has been silent too long")
    teller.beat(KILLED, HEALED)
    court.heal()
    teller.say(N3, HEALED + 150 * MS, TermEnded(2, "n1 is master too, and has the lower name"))
    teller.say(N1, HEALED + 160 * MS, TermEnded(1, "n3 reigned beside it"))
    court.crown(N1, HEALED + 160 * MS, 3, teller.names)
    teller.say(N3, THROWN, WritesDiscarded(212, N1))
    teller.beat(HEALED, HEALED + 4 * SECOND)
    return teller.sorted()


@lru_cache(maxsize=1)
def no_majority() -> tuple[Fact, ...]:
    """Return the events of a network partition in a `majority` cluster. The master n1 steps down,
    and n3 is elected.
    """
    court = Court("majority")
    teller = court.teller
    court.split()
    gave_up = KILLED + 800 * MS
    teller.say(N1, gave_up, TermEnded(1, "only 2 of 5 voters listen"))
    teller.say(N1, gave_up, MasterChosen(NodeId(""), 1, "only 2 of 5 voters listen"))
    teller.say(N2, gave_up + 90 * MS, MasterChosen(NodeId(""), 1, "n1 has been silent too long"))
    court.crown(N3, USURPED + 400 * MS, 2, [N3, N4, N5])
    teller.beat(KILLED, HEALED)
    return teller.sorted()


def _death(kind: ArchitectureName) -> tuple[Fact, ...]:
    court = Court(kind)
    teller = court.teller
    teller.kill(N1, KILLED)
    teller.succeeding = False
    suspect, dead = (
        teller.member_record(N1, SUSPECT, "n2"),
        teller.member_record(N1, DEAD_STATE, "n2"),
    )
    others = [(0, "n2", ""), (62, "n3", "n2"), (84, "n4", "n2"), (120, "n5", "n3")]
    teller.spread(KILLED + 310 * MS, suspect, others)
    teller.spread(KILLED + 910 * MS, dead, others)
    teller.beat(KILLED, KILLED + 5 * SECOND)
    return teller.sorted()


@lru_cache(maxsize=1)
def single_death() -> tuple[Fact, ...]:
    """Return the events of a cluster that stores all data on one node. That node is killed, and the
    other nodes keep running.
    """
    return _death("single")


@lru_cache(maxsize=1)
def majority_death() -> tuple[Fact, ...]:
    """Return a `majority` cluster whose master is killed, before a successor is elected."""
    return _death("majority")


@lru_cache(maxsize=1)
def paused_master() -> tuple[Fact, ...]:
    """Return a `failover` cluster whose master is paused for three seconds, and resumes after
    another node has taken over.
    """
    court = Court("failover")
    teller = court.teller
    teller.say(LAB, KILLED, FaultInjected("pause", N1))
    teller.say(LAB, KILLED, ProcessObserved(N1, "paused", 4101, Address("")))
    teller.down.add(N1)
    court.crown(N2, USURPED, 2, [N2, N3, N4, N5], "n1 has been silent too long")
    teller.beat(KILLED, KILLED + 3 * SECOND)
    teller.say(LAB, KILLED + 3 * SECOND, FaultHealed("pause", N1))
    teller.say(LAB, KILLED + 3 * SECOND, ProcessObserved(N1, "running", 4101, Address("")))
    teller.down.discard(N1)
    teller.beat(KILLED + 3 * SECOND, KILLED + 4 * SECOND)
    return teller.sorted()
