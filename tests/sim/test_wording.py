"""The wording of the simulator's responses to manual faults, and of its timeouts."""

from __future__ import annotations

import pytest

from cluster.config import DEMO, SECOND
from cluster.sim.cluster import NotReachedError, SimulatedCluster
from cluster.sim.watch import ManualFault, Rewind, Setup, WatchSession
from cluster.sim.world import START, World

pytestmark = pytest.mark.wording

RESPONSES = [
    (ManualFault("undo"), "nothing to take back"),
    (ManualFault("kill", "n2"), "killed n2"),
    (ManualFault("start", "n2"), "started n2 again"),
    (ManualFault("cut", "n1,n2"), "cut the link between n1 and n2"),
    (ManualFault("partition", "n1,n9"), "there is no node 'n9'"),
    (ManualFault("partition", "n1,n2,n3"), "a partition needs nodes on both sides"),
    (ManualFault("heal"), "mended every link"),
    (ManualFault("heal"), "no link is cut"),
    (ManualFault("lose", "20"), "20 % of all packets are lost"),
    (ManualFault("undo"), "took back: loss"),
    (ManualFault("lose", "0"), "no packet is lost on purpose"),
    (ManualFault("lose", "91"), "between 0 and 90 % of all packets can be lost"),
    (ManualFault("lose", "half"), "'half' is no whole number"),
    (ManualFault("add"), "added n4"),
    (ManualFault("leave", "n3"), "sent n3 away"),
    (Rewind(START + SECOND), ""),
    (ManualFault("add"), "the past is still being played again: wait for it"),
]
"""Commands for one session, in order, and the text of each response."""


def test_wording_of_manual_faults() -> None:
    session = WatchSession(Setup(1, 3))
    session.watched.world.run(START + SECOND)
    for command, text in RESPONSES:
        response = session.answer(command)
        assert (response.said or response.refused) == text


def test_wording_of_a_timeout() -> None:
    cluster = SimulatedCluster(World(1, DEMO), [])
    with pytest.raises(NotReachedError, match="not within 2 s: n3 is back"):
        cluster.wait(lambda: False, 2 * SECOND, "n3 is back")
