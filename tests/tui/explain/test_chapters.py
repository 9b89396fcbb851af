"""Tests the order and the duration of the pictures that the Overview shows during an incident."""

from __future__ import annotations

from functools import partial
from itertools import groupby

import pytest
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact
from cluster.facts.observer import CopyObserved
from cluster.observe.fold.fold import fold
from tests.tui.tabs.overview.layout_checks import Drawing
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.explain.active_faults import leading_link_episode
from tui.explain.chapters import current_chapter
from tui.explain.followed import followed_copies
from tui.explain.pictured_story import PicturedStory, pictured_story
from tui.explain.stage_pictures import stage_picture
from tui.explain.write_steps import DiagramRow
from tui.scene import Scene
from tui.tabs.overview.screen import paint

FRAME_US = 500 * MS


def interactive(**options) -> SimulatedCluster:
    return SimulatedCluster(profile="interactive", partitions=16, **options)


def story_of(scene: Scene) -> PicturedStory:
    return pictured_story(scene, followed_copies(scene))


def name_of(scene: Scene) -> str:
    story = story_of(scene)
    chapter = current_chapter(scene, 0)
    if (episode := leading_link_episode(scene, chapter)) is not None:
        return episode.fault.kind
    if story.sections:
        return chapter.kind
    if any(step.labels[0].startswith("hint") for step in story.steps if step.labels):
        return "write with a hint"
    return "write" if story.has_client else "nothing"


def watch(cluster: SimulatedCluster, *steps: str | int) -> list[tuple[str, float]]:
    """Return the pictures in order, each with the seconds for which it was shown."""
    names = []
    for step in steps:
        if isinstance(step, str):
            cluster.run(step)
            continue
        for _ in range(step * SECOND // FRAME_US):
            cluster.advance(FRAME_US)
            names.append(name_of(cluster.scene))
    return [(name, len(list(frames)) * FRAME_US / SECOND) for name, frames in groupby(names)]


@pytest.mark.slow
def test_overview_shows_the_detection_the_hint_and_the_return_before_ordinary_writes() -> None:
    shown = watch(interactive(), "kill n4", 9, "start n4", 11)
    assert [name for name, _ in shown] == ["detection", "write with a hint", "return", "write"]
    assert all(seconds >= 3.5 for _, seconds in shown), shown


@pytest.mark.slow
def test_writer_leaves_time_for_the_rebuild() -> None:
    cluster = interactive()
    assert [name for name, _ in watch(cluster, "kill n4", 21)][-1] == "rebuild"
    written_at = cluster.view.followed.written_at
    assert watch(cluster, 3) == [("rebuild", 3)]
    assert cluster.view.followed.written_at == written_at
    assert watch(cluster, 4)[-1][0] == "write"


@pytest.mark.slow
def test_early_return_replaces_the_detection_at_once() -> None:
    shown = watch(interactive(), "kill n4", 1, "start n4", 4)
    assert shown == [("detection", 1), ("return", 4)]


@pytest.mark.slow
def test_newer_fault_replaces_a_picture_at_once() -> None:
    cluster = interactive().run("kill n4", 1, "kill n2")
    assert current_chapter(cluster.scene, 0).source.subject == "n2"
    cluster.run(2, "cut n1 n3")
    assert name_of(cluster.scene) == "cut"


@pytest.mark.slow
def test_operation_of_the_user_replaces_a_picture_at_once() -> None:
    cluster = interactive().run("kill n4", 1)
    assert current_chapter(cluster.scene, 0).kind == "detection"
    assert current_chapter(cluster.scene, cluster.now) is None


@pytest.mark.slow
def test_write_from_before_a_fault_without_an_incident_is_not_shown() -> None:
    cluster = interactive()
    assert name_of(cluster.scene) == "write"
    assert name_of(cluster.run("lose 5%").scene) == "nothing"


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_gossip_is_drawn_only_to_the_nodes_that_were_told(fault: str) -> None:
    cluster = SimulatedCluster(profile="interactive").run(f"{fault} n4", 3)
    cluster.advance(900 * MS)
    beliefs = {name: node.beliefs.get("n4") for name, node in cluster.view.nodes.items()}
    told = {name for name, belief in beliefs.items() if belief and belief.via != "timer"}
    assert bool(told) == (fault == "pause")
    verdicts = story_of(cluster.scene).sections[-1].steps
    assert {link.target for step in verdicts for link in step.links} == told
    assert {mark.node for step in verdicts for mark in step.marks} == {
        "n1",
        "n2",
        "n3",
        "n5",
    } - told


@pytest.mark.slow
def test_pictures_have_only_counts_without_a_followed_key() -> None:
    cluster = interactive(background_writes=False, answers_per_s=20)
    shown = watch(cluster, "kill n4", 7, "start n4", 4)
    assert [name for name, _ in shown] == ["detection", "hints", "return"]
    story = story_of(cluster.scene)
    meanings = [step.meaning for step in story.steps if step.meaning is not None]
    assert any(meaning.kind == "hints delivered" and meaning.count for meaning in meanings)
    assert not any(meaning.values for meaning in meanings)


@pytest.mark.slow
def test_return_draws_one_amber_hint_with_a_badge_and_a_total() -> None:
    scene = interactive(answers_per_s=20).run("kill n4", 6, "start n4", 2).scene
    for size in ((80, 24), (120, 36)):
        drawing = Drawing(partial(paint, scene, *size))
        drawn = [step for step in drawing.steps if step._replace(margin=()) != DiagramRow()]
        hint, change, total = drawn[1:4]
        assert ([link.target for link in hint.links], hint.role) == (["n4"], "warn")
        assert [(mark.node, mark.is_decision) for mark in change.marks] == [("n4", True)]
        assert (total.meaning.kind, total.links) == ("hints delivered", ())
        assert total.meaning.count > 1


@pytest.mark.slow
def test_late_poll_still_names_the_value_that_the_hint_carried() -> None:
    cluster = interactive().run("kill n4", 6)
    polls: list[Fact] = []
    cluster.observed = lambda f: polls.append(f) if isinstance(f.payload, CopyObserved) else f
    cluster.run("start n4", 4)
    cluster.view = fold(cluster.view, [replace(each, at=cluster.now) for each in polls])
    text = "".join(paint(cluster.scene, 120, 36).lines())
    assert "hint eggs" in text
    assert "tea → eggs" in text


@pytest.mark.slow
def test_poll_long_after_the_incident_still_names_the_value_of_the_hint() -> None:
    cluster = interactive().run("kill n4", 6)
    polls: dict[str, Fact] = {}

    def withhold_polls(fact: Fact) -> Fact | None:
        if not isinstance(fact.payload, CopyObserved):
            return fact
        polls.pop(fact.payload.subject, None)  # The facts must stay in order.
        polls[fact.payload.subject] = fact
        return None

    cluster.observed = withhold_polls
    cluster.run("start n4", 12)
    view = fold(cluster.view, [replace(each, at=cluster.now) for each in polls.values()])
    (incident,) = view.incidents
    picture = stage_picture(view, incident, incident.stage("returned"), view.followed.key)
    assert picture.brief_steps[0].meaning.values == ("eggs",)
    del cluster.observed
    cluster.view = view
    assert not cluster.run(2).view.episodes.active


@pytest.mark.slow
def test_pause_does_not_inherit_a_verdict_from_across_a_split() -> None:
    view = interactive().run("split n1,n2", 3, "pause n4", 5).view
    pause = view.incidents[-1]
    assert pause.stage("dead").began - pause.began > 3 * SECOND
    for name in ("silent", "suspected", "dead"):
        meaning = stage_picture(view, pause, pause.stage(name), "").caption.meanings[0]
        assert set() < set(meaning.nodes) <= {"n3", "n5"}, name


@pytest.mark.slow
def test_values_of_an_earlier_key_are_not_drawn_after_the_user_follows_another() -> None:
    cluster = interactive().run("kill n4", 6, "start n4", 1)
    assert "tea" in "".join(paint(cluster.scene, 120, 36).lines())
    other = replace(cluster.scene, followed_key="other")
    assert "tea" not in "".join(paint(other, 120, 36).lines())


@pytest.mark.slow
def test_client_stands_on_the_side_of_the_node_that_it_calls() -> None:
    cluster = interactive().run("split n4,n5", 9)
    for size in ((80, 24), (120, 36)):
        lines = paint(cluster.scene, *size).lines()
        (names,) = [
            line for line in lines if (" client" in line and "┃" in line) or "┃client" in line
        ]
        assert names.index("n3") < names.index("┃") < names.rindex("client") < names.rindex("n4")
