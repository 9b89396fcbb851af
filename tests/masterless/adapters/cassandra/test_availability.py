"""Tests of the findings about independent failures in a Cassandra cluster with virtual nodes."""

from __future__ import annotations

import pytest

pytest.importorskip("cassandra")

from cluster.observe.rings.murmur3 import LOWEST_TOKEN
from cluster.util.percentages import format_percent
from cluster.values.members import Address, NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.cassandra.availability import check_availability
from masterless.adapters.cassandra.placement import TokenOwner
from masterless.adapters.cassandra.replies import Liveness, NodeReport, Topology
from masterless.adapters.cassandra.state import ClusterState

NAMES = [NodeId(letter) for letter in "abcdefgh"]
TOKENS = 256 * len(NAMES)


def findings_without(down: str) -> list[Finding]:
    """Fail some of eight nodes. Each range has three consecutive nodes as its replicas."""
    tokens = [LOWEST_TOKEN + 2**64 // TOKENS * number for number in range(TOKENS)]
    owners = tuple(
        TokenOwner(name, "dc1", "r1", tuple(tokens[index :: len(NAMES)]))
        for index, name in enumerate(NAMES)
    )
    name = next(name for name in NAMES if name not in down)
    topology = Topology(name, "5.0.5", "", owners, (("shop", (("dc1", 3),)),), True, 0, (), "")
    verdicts = {each: Liveness(each not in down) for each in NAMES}
    report = NodeReport(Address(""), topology, {}, verdicts, {}, {}, (), {}, {}, 0, is_probe=False)
    return [each.finding for each in check_availability(ClusterState({name: report}, {}, (), 0))]


@pytest.mark.parametrize(
    ("down", "expected"),
    [
        ("abef", [("no-quorum", "ab", 2), ("no-quorum", "ef", 2)]),
        ("ae", [("dead-owner", "a", 3), ("dead-owner", "e", 3)]),
        ("abe", [("no-quorum", "ab", 2), ("dead-owner", "e", 3)]),
        ("abc", [("no-quorum", "abc", 3)]),
    ],
)
def test_each_failure_has_its_own_nodes_and_share(
    down: str, expected: list[tuple[str, str, int]]
) -> None:
    """The numbers are eighths of the ring."""
    for finding, (subcode, nodes, eighths) in zip(findings_without(down), expected, strict=True):
        assert (finding.subcode, "".join(finding.nodes)) == (subcode, nodes)
        assert format_percent(eighths / 8) in finding.impact
