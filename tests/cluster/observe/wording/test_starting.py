"""Tests that process startup time is not counted as gossip delay."""

from __future__ import annotations

import pytest

from cluster.analysis.incidents.log import IncidentLog, update_incident_log
from cluster.facts.node import FaultHealed, NodeStarted
from cluster.facts.observer import ProcessObserved
from cluster.observe.view.model import LAB
from cluster.values.members import Address, MemberState
from tests.tui.story import KILLED, MS, N4, SECOND, STARTED, Teller, fall, mourn, opening

SPOKE = STARTED + 4_800 * MS
"""The time of the new process's first report after a slow start."""


@pytest.mark.slow
def test_return_is_measured_from_the_first_report_of_the_new_process() -> None:
    teller = Teller()
    opening(teller, KILLED)
    fall(teller)
    mourn(teller, KILLED + 750 * MS, STARTED)
    teller.say(LAB, STARTED, FaultHealed("kill", N4))
    teller.say(LAB, STARTED, ProcessObserved(N4, "starting", 0, Address("")))
    teller.beat(STARTED, STARTED + 4 * SECOND)
    book = IncidentLog()
    for fact in teller.sorted():
        book = update_incident_log(book, fact)
    (launched,) = book.incidents
    assert not launched.stage("back").began
    assert launched.stage("back").wait_code == "first-report"

    before = len(teller.facts)
    teller.start(N4, SPOKE)
    alive = teller.member_record(N4, MemberState.ALIVE)
    steps = [(0, "n1", "n4"), (57, "n3", "n4"), (88, "n2", "n1"), (91, "n5", "n3")]
    teller.spread(SPOKE + 200 * MS, alive, steps, "pushpull")
    teller.beat(SPOKE + 250 * MS, SPOKE + SECOND)
    word = min(f.at for f in teller.facts[before:] if isinstance(f.payload, NodeStarted))
    book = IncidentLog()
    for fact in teller.sorted():
        book = update_incident_log(book, fact)
    back = book.incidents[0].stage("back")
    assert (back.began, back.ended - back.began) == (word, SPOKE + 291 * MS - word)
