"""Tests for which unreadable members the inspector suggests a tunnel."""

import pytest

from cluster.observe.sources.routed import check_route_to_members
from cluster.values.members import ALIVE, MemberRecord

FIRST = "a.example:7501"


@pytest.mark.parametrize(
    ("second", "read_directly", "codes"),
    [
        ("a.example:7502", [FIRST], []),
        ("a.example:7502", [], ["route-needed"]),
        ("b.example:7501", [FIRST], ["route-needed"]),
    ],
)
def test_host_that_is_read_directly_needs_no_tunnel(second, read_directly, codes) -> None:
    members = [
        MemberRecord("n1", 1, 0, ALIVE, "", FIRST),
        MemberRecord("n2", 1, 0, ALIVE, "", second),
    ]
    findings = check_route_to_members(None, members, {"n1"}, read_directly)
    assert [finding.code for finding in findings] == codes
