"""Tests of the log lines for faults that are injected into a node's transport."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import FaultInjected
from cluster.observe.fold.fold import describe_fact, fold
from cluster.observe.view.model import LAB, ClusterView
from cluster.observe.wording.event_rows import merge_lines
from cluster.protocol.inputs import FaultChanged
from cluster.values.faults import FaultKind
from cluster.values.members import NOBODY, NodeId
from tests.support.world import World

N1, N2, N3 = NodeId("n1"), NodeId("n2"), NodeId("n3")


@pytest.mark.parametrize(
    ("kind", "peers", "amounts", "line"),
    [
        ("loss", (), {NOBODY: 11}, "loses packets: 11 % with everyone"),
        ("loss", (N3,), {NOBODY: 11, N3: 20}, "loses packets: 11 % with everyone, 20 % with n3"),
        ("loss", (N2,), {}, "loses packets with n2"),
        ("delay", (), {NOBODY: 300}, "delays packets: 300 ms to everyone"),
        ("delay", (), {}, "delays packets to all nodes"),
        ("cut", (N2,), {}, "is cut off from n2"),
    ],
)
def test_transport_fault_is_logged_as_one_short_line(
    kind: FaultKind, peers: tuple[NodeId, ...], amounts: dict[NodeId, int], line: str
) -> None:
    payload = FaultInjected(kind, N1, peers, amounts=tuple(amounts.items()))
    phrase = describe_fact(Fact(N1, 1, 1, 1, 1, payload))
    assert phrase is not None
    assert phrase.text == line


def test_log_has_the_loss_that_the_user_asked_for_and_not_the_share_of_one_end() -> None:
    asked = FaultInjected("loss", N1, (), "50 %", ((NOBODY, 50),))
    share = FaultInjected("loss", N1, (), "", ((NOBODY, 29),))
    facts = [Fact(LAB, 1, 1, 1, 1, asked), Fact(LAB, 1, 2, 1, 1, replace(asked, subject=N2))]
    view = fold(ClusterView(), [*facts, Fact(N1, 1, 1, 2, 2, share)])
    assert view.events[0].text == "The links of n1 lose 50 % of their packets"
    (row,) = merge_lines(view.events, view.nodes)
    assert row.texts[0] == "50 % packet loss began on n1 and n2"


def test_view_lists_the_faults_that_remain_after_a_heal() -> None:
    world = World(1, seed=1)
    active = "cut from n2", "cut from n3", "full disk"
    for is_healed, faults in ((False, active), (True, active[1:])):
        change = FaultChanged("cut", (N2,), "", is_healed, faults)
        world.give(world.hosts[N1], change)
        assert fold(ClusterView(), world.facts).nodes[N1].faults == faults
