"""Tests of the count of a member's restarts."""

from __future__ import annotations

import pytest

from cluster.config import MS, SECOND
from cluster.protocol.membership.restarts import RestartCounter
from cluster.values.members import NodeId


@pytest.mark.parametrize(
    ("restarts_s", "now_s", "expected"),
    [
        pytest.param([0, 10], 11, [], id="two"),
        pytest.param([0, 150, 301], 302, [], id="too-far-apart"),
        pytest.param([0, 150, 300], 301, [(3, 300)], id="three"),
        pytest.param([0, 7, 14, 22], 321, [(4, 22)], id="until-five-minutes-after-the-last"),
        pytest.param([0, 7, 14, 22], 322, [], id="ended"),
        pytest.param([0, 10, 20, 315], 600, [(4, 315)], id="continued"),
        pytest.param([0, 10, 20, 400, 410, 420], 421, [(3, 20)], id="second-series"),
    ],
)
def test_three_restarts_in_five_minutes_begin_a_series(restarts_s, now_s, expected) -> None:
    counter = RestartCounter()
    for at_s in restarts_s:
        counter.record_restart(NodeId("n3"), at_s * SECOND // MS, at_s * SECOND)
    rows = counter.status_rows(now_s * SECOND)
    assert [(row.restarts, row.span_us // SECOND) for row in rows] == expected
