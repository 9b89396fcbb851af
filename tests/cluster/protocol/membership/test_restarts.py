"""Tests of the count of a member's restarts."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.protocol.membership.restarts import RestartCounter
from cluster.values.members import MemberRecord, MemberState, NodeId

N3 = NodeId("n3")


class Peer:
    """The counter of a node that receives the records of n3."""

    def __init__(self) -> None:
        self.counter = RestartCounter()
        self.record = MemberRecord(N3, -1, 0, MemberState.ALIVE, "n3:7400", "n3:7500")

    def receive(self, event: str, at_s: int) -> None:
        old = self.record
        self.record = {
            "start": replace(old, epoch=at_s * SECOND // MS, state=MemberState.ALIVE, accuser=""),
            "suspect": replace(old, state=MemberState.SUSPECT),
            "refute": replace(old, state=MemberState.ALIVE),
            "stop": replace(old, state=MemberState.DEAD, accuser=N3),
        }[event]
        self.counter.on_member_updated(self.record, old, at_s * SECOND)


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
    peer = Peer()
    for at_s in restarts_s:
        peer.receive("start", at_s)
    rows = peer.counter.status_rows(now_s * SECOND)
    assert [(row.restarts, row.span_us // SECOND) for row in rows] == expected


@pytest.mark.parametrize(
    ("events", "now_s", "is_loop"),
    [
        pytest.param("start 0, start 10, start 15", 34, True, id="not-yet-twice-the-longest-run"),
        pytest.param("start 0, start 10, start 15", 35, False, id="twice-the-longest-run"),
        pytest.param("start 0, suspect 2, start 40, suspect 42, start 90", 94, False, id="backoff"),
        pytest.param("start 0, start 10, start 20, suspect 25", 200, True, id="down-again"),
        pytest.param("start 0, start 10, start 20, suspect 60", 61, False, id="down-much-later"),
        pytest.param("start 0, start 10, start 20, suspect 25, refute 26", 40, False, id="refuted"),
        pytest.param("start 0, start 10, start 20, stop 22", 23, False, id="stopped"),
        pytest.param("start 0, start 10, start 20, stop 60, start 61", 62, False, id="rolling"),
        pytest.param("start 0, start 200, start 290", 689, True, id="longer-than-five-minutes"),
        pytest.param("start 0, start 200, start 290", 690, False, id="then-a-notice"),
        pytest.param("start 0, start 280, start 290, start 310", 350, False, id="old-run"),
    ],
)  # fmt: skip
def test_a_crash_loop_lasts_for_twice_the_longest_recent_run(events, now_s, is_loop) -> None:
    peer = Peer()
    for event, at_s in map(str.split, events.split(", ")):
        peer.receive(event, int(at_s))
    (row,) = peer.counter.status_rows(now_s * SECOND)
    assert row.is_crash_loop is is_loop
