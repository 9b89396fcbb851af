"""An observer that opens late may know less than one that watched, but says nothing false."""

from __future__ import annotations

import re

import pytest

from cluster.config import SECOND
from cluster.protocol.inputs import FaultChanged
from cluster.util.quantities import duration
from masterless.cli.text.incidents import (
    build_incidents_document,
    history_of_running_nodes,
    incidents_text,
)
from tests.system.truth.judges.late_checks import late_observer_errors, screen_text
from tests.system.truth.runs.late_observer import LateObserver, Schedule

EXAMPLES = {
    "kill-after-split": Schedule(
        [("kill", "n3"), 3, ("start", "n3"), 4, ("split", "n4"), 4, ("heal",), ("kill", "n3"), 4]
    ),
    "kill-long-after-split": Schedule([("split", "n4"), 4, ("heal",), 4, ("kill", "n3"), 3]),
    "kill-in-split": Schedule([("split", "n4", "n5"), 4, ("kill", "n3"), 4]),
    "pause-in-split": Schedule([("split", "n4", "n5"), 4, ("pause", "n5"), 4, ("heal",), 3]),
    "kills-before-the-history": Schedule(
        [("split", "n2", "n3"), 12, ("kill", "n2"), 1, ("start", "n2"), 1, ("kill", "n2"), 0.3,
         ("kill", "n3"), 12, ("heal",), 3.68],
        nodes=4, facts_max=60, seed=138,
    ),
    "resume-after-heal": Schedule(
        [("split", "n2", "n1"), 5, ("pause", "n3"), 5, ("heal",), 3, ("resume", "n3"), 1,
         ("kill", "n5"), 6.16],
        architecture="failover", seed=254,
    ),
}  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize("name", EXAMPLES)
def test_a_failure_during_or_after_a_split_has_its_own_incident(name) -> None:
    schedule = EXAMPLES[name]
    assert not late_observer_errors(LateObserver(schedule), watched_s=schedule.seed % 2)


@pytest.mark.slow
def test_a_restart_during_a_split_does_not_refute_the_failure() -> None:
    # The last kill erases the history of n3, so only its peers report its return.
    steps = [("split", "n4", "n5"), 3, ("kill", "n3"), 3, ("start", "n3"), 2, ("kill", "n3"), 3]
    observer = LateObserver(Schedule(steps))
    incidents = history_of_running_nodes(observer.failure_history(), observer.now).incidents
    assert len({each.epoch for each in incidents if each.is_failure_of("n3")}) == 2


@pytest.mark.slow
def test_reported_cuts_do_not_explain_a_node_that_has_stopped() -> None:
    observer = LateObserver(Schedule([("split", "n1", "n2")]))
    sides = ("n1", "n2"), ("n3", "n4", "n5")
    for side, others in (sides, sides[::-1]):
        for name in side:  # A real node reports the cuts that `fault split` gives it.
            cut = FaultChanged("cut", others, "", healed=False, active_faults=())
            observer.world._deliver_input(observer.world.host(name), cut)
    observer.play([3, ("kill", "n4"), 4])
    incidents = observer.dashboard().incidents
    assert [each.fault for each in incidents if each.is_failure_of("n4")] == [""]


@pytest.mark.slow
@pytest.mark.parametrize("size", [(120, 36), (80, 24)])
def test_a_failure_that_has_left_the_history_is_called_older(size) -> None:
    observer = LateObserver(Schedule([("kill", "n3"), 20], nodes=4, facts_max=12))
    view = observer.dashboard()
    assert not view.incidents
    assert observer.stopped_at["n3"] < view.history_begins_at < observer.now - SECOND
    age = duration(observer.now - view.history_begins_at)
    for screen in ("overview", "recovery", "events"):
        text = screen_text(view, observer.now, screen, size)
        assert re.search(rf"n3 .*history.*{age} ago", text), text
        assert "✓ idle" not in text
    lines = incidents_text(build_incidents_document(observer.failure_history(), observer.now))
    assert re.search("n3 .*history.* ago", " ".join(lines))
