"""Tests of the Recovery panel: its row of recovery stages, its countdown and the keyboard shortcuts
that it suggests.
"""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.analysis.incidents.model import STAGES
from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.wording.stage_text import TERMS
from cluster.values.members import NodeId
from tests.cluster.observe.mastered import USURPED, two_masters
from tests.tui.picture import assert_known_roles
from tests.tui.story import (
    DEAD,
    KILLED,
    N4,
    QUIET,
    RECOVERED,
    SECOND,
    SUSPECTED,
    scene_at,
    split_story,
)
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.explain.stages import RECENT_US, displayed_incident
from tui.hosting import InLesson
from tui.panels.stages.recovery_panel import paint_recovery_panel
from tui.scene import Scene

TITLES = [TERMS[name].title for name in STAGES]


def panel(scene: Scene, width: int = 120, height: int = 5) -> list[str]:
    frame = Frame(width, height)
    paint_recovery_panel(frame, scene, Box(0, 0, width, height))
    assert_known_roles(frame)
    return frame.lines()


def chips(scene: Scene, width: int = 120) -> list[str]:
    return [chip.strip() for chip in re.split("[│›…]", panel(scene, width)[1]) if chip.strip()]


def test_finished_running_and_later_stages_differ_without_colour() -> None:
    assert chips(scene_at(DEAD))[:5] == [
        "✓ Silent",
        "✓ Suspect",
        "✓ Dead",
        "▸ Keep hints",
        "Re-replicate",
    ]
    assert "– Re-replicate" in chips(scene_at(RECOVERED))


@pytest.mark.parametrize("width", [40, 60, 120, 200])
def test_a_narrow_strip_drops_stages_but_keeps_their_names(width: int) -> None:
    shown = chips(scene_at(DEAD), width)
    assert "▸ Keep hints" in shown
    assert all(chip.lstrip("✓▸– ") in TITLES for chip in shown)
    assert (len(shown) == len(TITLES)) == (width >= 120)
    assert ("…" in panel(scene_at(DEAD), width)[1]) == (width < 120)


@pytest.mark.parametrize(("width", "height"), [(120, 5), (80, 4)])
def test_the_last_row_counts_down_to_the_next_event(width: int, height: int) -> None:
    for at, event in ((SUSPECTED, "n4 is declared dead"), (DEAD, "n4 leaves the ring")):
        scene = replace(scene_at(at), frozen=at != DEAD)  # Live, a suspicion is too brief.
        assert re.search(rf"[Ii]n [\d.]+ s.* {event}", panel(scene, width, height)[-2])


def test_keys_are_offered_only_where_they_work() -> None:
    scene = scene_at(QUIET, capabilities=frozenset({"write"}), faults="all", selected=N4)
    assert " k  to kill n4" in panel(scene)[3]
    assert " w  to write" in panel(scene)[3]
    assert " w " not in panel(replace(scene, capabilities=frozenset()))[3]
    assert " k  to kill a node" in panel(replace(scene, selected=None))[3]
    assert " k  to select a node" in panel(replace(scene, selected=None, mode=InLesson()))[3]
    for passive in (
        replace(scene, capabilities=frozenset(), faults="none"),
        replace(scene, surface="file"),
        replace(scene, frozen=True),
    ):
        assert "Press" not in panel(passive)[3]


def test_the_strip_returns_to_rest_some_time_after_an_incident() -> None:
    scene = scene_at(RECOVERED)
    assert chips(scene) != TITLES
    assert chips(replace(scene, now=scene.now + RECENT_US)) == TITLES


@pytest.mark.parametrize(
    ("architecture", "elects"),
    [("single", False), ("primary", False), ("failover", True), ("majority", True)],
)
def test_architectures_with_a_master_have_their_own_stages(architecture: str, elects: bool) -> None:
    scene = scene_at(QUIET)
    nodes = {
        name: replace(node, architecture=architecture) for name, node in scene.view.nodes.items()
    }
    shown = chips(replace(scene, view=replace(scene.view, nodes=nodes)))
    assert "Keep hints" not in shown
    assert ("Failover" in shown) == elects


@pytest.mark.parametrize("width", [1, 4, 5, 9, 20, 33])
@pytest.mark.parametrize("height", [1, 2, 3, 4, 9])
def test_nothing_is_drawn_outside_the_box(width: int, height: int) -> None:
    for at in (QUIET, DEAD, RECOVERED):
        frame = Frame(width + 30, height + 3)
        paint_recovery_panel(frame, scene_at(at), Box(0, 0, width, height))
        assert all(len(line) <= width for line in frame.lines())
        assert not any(frame.lines()[height:])


def test_dead_ends_in_a_split_when_the_other_side_has_declared_it() -> None:
    scene = scene_at(split_story()[-1].at, split_story)
    incident = displayed_incident(scene)
    assert incident is not None
    beliefs = [belief for node in scene.view.nodes.values() for belief in node.beliefs.values()]
    assert incident.stage("dead").ended == max(belief.since for belief in beliefs)
    assert "✓ Dead" in chips(scene)


def test_a_split_that_an_earlier_release_recorded_for_each_node_is_still_shown() -> None:
    scene = scene_at(split_story()[-1].at, split_story)
    (split,) = scene.view.incidents
    stages = tuple(replace(s, ended=0) if s.name == "dead" else s for s in split.stages)
    old = tuple(replace(split, subject=name, sides=(), stages=stages) for name in split.subjects)
    assert "✓ Dead" in chips(replace(scene, view=replace(scene.view, incidents=old)))


def test_figures_of_neighbouring_stages_stay_apart() -> None:
    for at in (QUIET, DEAD, RECOVERED):
        _, names, figures, *_ = panel(scene_at(at))
        borders = [x for x, character in enumerate(names) if character == "›"]
        assert all(figures[x - 1 : x + 2] == "   " for x in borders), figures


@pytest.mark.slow
@pytest.mark.parametrize("previous", ["n1", "n4"])
def test_a_split_shows_the_failover_on_either_side(previous: str) -> None:
    """Test both cases: the previous master is in the minority with n1 and n2, or it is on the
    majority side of the network partition.
    """
    scene = scene_at(KILLED + 5 * SECOND, two_masters)
    old, new = scene.view.masters.terms
    elected = NodeId("n3" if previous == "n1" else "n1")
    reigns = replace(old, node=NodeId(previous)), replace(new, node=elected)
    scene = replace(
        scene, view=replace(scene.view, masters=replace(scene.view.masters, terms=reigns))
    )
    (incident,) = scene.view.incidents
    (stage,) = (
        each for each in incident_stages(scene.view, scene.now, incident) if each.name == "promoted"
    )
    assert (stage.began, stage.ended, stage.witness) == (KILLED, USURPED, elected)


@pytest.mark.parametrize("width", [80, 100])
def test_a_narrow_strip_omits_stages_instead_of_renaming_them(width: int) -> None:
    for at in (QUIET, DEAD, RECOVERED):
        wide, narrow = (" ".join(chips(scene_at(at), each)) for each in (120, width))
        assert {*re.findall(r"[\w-]+", narrow)} <= {*re.findall(r"[\w-]+", wide)}
    assert chips(scene_at(DEAD), width)[3].startswith("▸")


@pytest.mark.slow
def test_a_kill_is_reported_before_any_node_has_noticed_it() -> None:
    view = replace(scene_at(KILLED + 200_000).view, incidents=())
    lines = panel(Scene(view, KILLED + 200_000, faults="all"))
    assert "not detected yet" in lines[0]
    assert "n4 was killed, and no node has noticed yet" in lines[3]


@pytest.mark.slow
def test_title_names_every_wiped_node() -> None:
    scene = SimulatedCluster().run("wipe n1", "wipe n2", "wipe n5", 1).scene
    assert "n1, n2 and n5 wiped" in panel(scene, 80)[0]
