"""Tests that no picture takes a count from reports that the dashboard has missed."""

from __future__ import annotations

from functools import cached_property

import pytest

from cluster.config import MS
from cluster.facts.envelope import Fact
from cluster.facts.node import HintsDelivered, PartitionFilled, TreeCompared
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.view.model import ClusterView
from tests.system.truth.judges.picture_checks import Mark, marks_of
from tests.system.truth.runs.delivery import Delivery, StreamedCluster
from tests.system.truth.runs.late_observer import LateObserver, Schedule
from tui.explain.followed import followed_copies
from tui.explain.pictured_story import pictured_story
from tui.explain.stage_pictures import stage_picture

pytestmark = pytest.mark.slow


class SlowlyConnected(StreamedCluster):
    """A cluster whose dashboard connects to each process only some time after its start."""

    def __init__(self, delay_ms: int, unreadable: str = "") -> None:
        self._connect_us, self._unreadable = delay_ms * MS, unreadable
        self.facts: list[Fact] = []
        """All facts, including those that never reach the dashboard."""
        super().__init__(profile="interactive", partitions=8, answers_per_s=4)

    @cached_property
    def delivery(self) -> Delivery:
        world = self.session.simulation.world
        world.watchers.append(self.facts.append)
        return Delivery(world, (self._connect_us, self._connect_us))

    def observed(self, fact: Fact) -> Fact | None:
        return None if fact.node == self._unreadable else fact

    def receivers_since(self, began: int) -> list[str]:
        """Return the node of each replica that was received."""
        recent = (each for each in self.facts if each.at >= began)
        return [each.node for each in recent if isinstance(each.payload, PartitionFilled)]


def marks_of_stage(view: ClusterView, name: str, *kinds: str) -> list[Mark]:
    incident = incident_accounts(view, view.at)[-1]
    picture = stage_picture(view, incident, incident.stage(name), "")
    marks = list(marks_of(picture.steps))
    marks += (Mark(each, picture.caption.wordings[0]) for each in picture.caption.meanings)
    return [each for each in marks if each.meaning.kind in kinds]


@pytest.mark.parametrize("delay_ms", [200, 20, 1500])
@pytest.mark.parametrize(
    "steps",
    [
        ("add",),
        ("wipe n2", 2, "start n2"),
        pytest.param(("kill n2", 24, "start n2"), marks=pytest.mark.slow),
    ],
)
def test_node_that_starts_empty_is_drawn_with_all_its_copies(steps, delay_ms: int) -> None:
    cluster = SlowlyConnected(delay_ms).run(*steps[:-1])
    began, totals = cluster.now, set()
    cluster.run(steps[-1])
    for _ in range(20):
        cluster.advance(200 * MS)
        story = pictured_story(cluster.scene, followed_copies(cluster.scene))
        for step in story.steps:
            if step.note and step.meaning.kind.startswith("replicas") and step.role != "muted":
                totals.add((step.meaning.kind, step.meaning.count))
    name = "n2" if cluster.view.incidents else "n6"
    drawn = {("replicas copied", cluster.receivers_since(began).count(name))}
    if cluster.view.incidents:  # The Overview has only the first of a stage's totals.
        assert totals <= drawn
        marks = marks_of_stage(cluster.view, "returned", "replicas copied", "replicas started")
        totals = {(each.meaning.kind, each.meaning.count) for each in marks}
    assert totals == drawn


def test_late_inspect_denies_no_transfer() -> None:
    view = LateObserver(Schedule([("kill", "n2"), 14])).dashboard()
    marks = marks_of_stage(view, "rebuilt", "replicas copied", "replicas started", "no report")
    assert {(each.meaning.kind, each.meaning.count) for each in marks} == {("replicas copied", 0)}


def test_late_inspect_denies_no_repair() -> None:
    observer = LateObserver(Schedule([("kill", "n2"), 2]))
    for number in range(60):
        observer.simulation.client().put(f"key{number}", b"tea")
    observer.play([("kill", "n4"), ("wipe", "n4"), ("start", "n4"), 2, ("start", "n2"), 6])
    repairs = (each.payload for each in observer._facts if isinstance(each.payload, TreeCompared))
    assert any(each.keys_repaired for each in repairs)
    view = observer.dashboard()
    incident = next(each for each in incident_accounts(view, view.at) if each.subject == "n2")
    picture = stage_picture(view, incident, incident.stage("trees clean"), "")
    texts = [text for mark in marks_of(picture.steps) for text in mark.texts]
    assert "compare" in texts
    assert not [each for each in (*texts, picture.caption.wordings[0][0]) if "repair" in each]


def test_rebuild_has_a_total_only_if_every_node_reports() -> None:
    for unreadable in ("", "n3"):
        cluster = SlowlyConnected(20, unreadable)
        began = cluster.now
        marks = marks_of_stage(cluster.run("kill n2", 24).view, "rebuilt", "replicas copied")
        total = 0 if unreadable else len(cluster.receivers_since(began))
        assert {each.meaning.count for each in marks if each.node is None} == {total}


def test_hints_of_the_readable_nodes_are_a_lower_bound() -> None:
    cluster = SlowlyConnected(20, "n3").run("kill n2", 8, "start n2", 4)
    assert any(isinstance(f.payload, HintsDelivered) for f in cluster.facts if f.node == "n3")
    marks = marks_of_stage(cluster.view, "returned", "hints delivered")
    totals = [each.texts[0] for each in marks if not each.links]
    assert totals
    assert all("at least" in each for each in totals)
