"""The timeline marks of a dashboard that receives only the nodes' own reports."""

from __future__ import annotations

import pytest

from cluster.config import SECOND
from cluster.observe.fold.fold import fold
from cluster.observe.recording.live_buffer import LiveBuffer
from cluster.observe.view.model import ClusterView
from tests.system.truth.judges.late_checks import screen_text
from tests.system.truth.runs.late_observer import Schedule
from tests.system.truth.runs.open_observer import OpenObserver

pytestmark = pytest.mark.slow


def fault_labels(observer: OpenObserver) -> list[str]:
    return [mark.label for mark in observer.view.marks if mark.kind in ("fault", "heal")]


@pytest.mark.parametrize("side", [("n5",), ("n1", "n4")], ids=" ".join)
@pytest.mark.parametrize("others", [[], [("kill", "n5"), 3]], ids=["whole", "after an exit"])
def test_split_and_its_heal_are_not_named_after_one_node(side, others) -> None:
    observer = OpenObserver(Schedule([("split", *side), 4, *others, ("heal",), 2]))
    assert fault_labels(observer) == ["network split", "network healed"]


def test_timeline_keeps_only_the_last_label_of_a_renamed_mark() -> None:
    observer = OpenObserver(Schedule([("split", "n1", "n4"), 1, ("heal",), 1]))
    timeline, view = LiveBuffer(), ClusterView()
    for fact in observer.received:
        view = fold(view, [fact])
        timeline.add([fact], view, fact.at)
    stored = [mark.label for mark in timeline.marks if mark.kind in ("fault", "heal")]
    assert stored == fault_labels(observer)


def test_single_cut_is_not_called_a_split() -> None:
    observer = OpenObserver(Schedule([("cut_one_way", "n1", "n2"), 2]))
    assert fault_labels(observer) == ["n1 to n2 cut one way"]


def test_heal_of_one_node_does_not_end_a_split() -> None:
    observer = OpenObserver(Schedule([("split", "n1", "n4"), 4, ("heal", "n1"), 2, ("heal",), 2]))
    assert fault_labels(observer) == ["network split", "n1 healed", "network healed"]


def test_return_is_marked_although_an_isolated_node_cannot_see_it() -> None:
    observer = OpenObserver(Schedule([("kill", "n3"), 4, ("split", "n5"), 4, ("start", "n3")]))
    started_at = observer.now
    observer.follow([2])
    (mark,) = (mark for mark in observer.view.marks if mark.kind == "back")
    assert started_at <= mark.at < started_at + SECOND
    observer.follow([8, ("heal",), 4])
    assert [each for each in observer.view.marks if each.label == mark.label] == [mark]


def test_narrow_chart_names_the_start_of_a_split() -> None:
    observer = OpenObserver(
        Schedule([10, ("split", "n1", "n4"), 8, ("kill", "n2"), 3, ("heal",), 18])
    )
    assert "split" in screen_text(observer.view, observer.now, "metrics", (80, 24))
