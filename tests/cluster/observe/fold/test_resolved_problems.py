"""The log says "Resolved" only about a problem that has ended."""

from __future__ import annotations

import pytest

from cluster.facts.envelope import Fact
from cluster.facts.observer import ProcessObserved, ServiceObserved
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import OBSERVER
from cluster.values.observer.findings import Finding
from tests.system.truth.runs.late_observer import LateObserver, Schedule


@pytest.mark.slow
@pytest.mark.parametrize(("state", "is_resolved"), [("running", True), ("paused", False)])
def test_problem_of_a_paused_node_is_not_resolved(state, is_resolved):
    observer = LateObserver(Schedule([], nodes=3))
    view = observer.dashboard(1)
    finding = Finding("writes-refused", "n2 refuses writes", "its disk is full", ("n2",))
    events = [
        ServiceObserved((finding,), 0),
        ProcessObserved("n2", state, 1, ""),
        ServiceObserved((), 0),
    ]
    facts = [
        Fact(OBSERVER, 1, number, observer.now, observer.now, event, (), "inferred")
        for number, event in enumerate(events, start=1)
    ]
    lines = [event.text for event in fold(view, facts).events]
    assert any(line.startswith("Resolved:") for line in lines) == is_resolved


@pytest.mark.slow
@pytest.mark.parametrize("code", ["began-empty", "failover-unverified"])
def test_possible_loss_is_not_resolved_when_its_notice_expires(code):
    observer = LateObserver(Schedule([], nodes=3))
    notice = Finding(code, "Writes might be lost", nodes=("n2",), alarm=False)
    facts = [
        Fact(OBSERVER, 1, number, observer.now, observer.now, event, (), "inferred")
        for number, event in enumerate([ServiceObserved((notice,), 0), ServiceObserved((), 0)], 1)
    ]
    lines = [event.text for event in fold(observer.dashboard(1), facts).events]
    assert not any(line.startswith("Resolved:") for line in lines)
