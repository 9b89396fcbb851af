"""Tests of the log lines for faults that are injected into a node's transport."""

from __future__ import annotations

import pytest

from cluster.facts import Fact, FaultInjected
from cluster.values.faults import FaultKind
from cluster.values.members import NodeId
from tui.fold.fold import describe_fact

N1, N2, N3 = NodeId("n1"), NodeId("n2"), NodeId("n3")
ALL = "cut from n2; 11% loss with everyone; 20% loss with n3; 300 ms delay to everyone"


@pytest.mark.wording
@pytest.mark.parametrize(
    ("kind", "peers", "detail", "line"),
    [
        ("loss", (), "11% loss with everyone", "loses packets: 11 % with everyone"),
        ("loss", (N3,), ALL, "loses packets: 11 % with everyone, 20 % with n3"),
        ("loss", (N2,), "", "loses packets with n2"),
        ("delay", (), ALL, "delays packets: 300 ms to everyone"),
        ("delay", (), "", "delays packets to all nodes"),
        ("cut", (N2,), ALL, "is cut off from n2"),
    ],
)
def test_transport_fault_is_logged_as_one_short_line(
    kind: FaultKind, peers: tuple[NodeId, ...], detail: str, line: str
) -> None:
    payload = FaultInjected(kind, N1, peers, detail)
    phrase = describe_fact(Fact(N1, 1, 1, 1, 1, payload))
    assert phrase is not None
    assert phrase.text == line
