"""Tests of clusters with masters: the cluster view, the health summary and the screens."""

from __future__ import annotations

import re
from collections.abc import Callable

import msgspec
import pytest
from msgspec.structs import replace

from cluster.analysis.masters import split_brain_duration_us
from cluster.facts.envelope import Fact
from cluster.observe.health.findings import health_findings
from cluster.observe.health.verdict import SHORT_MAX, TEXT_MAX, verdict
from cluster.observe.state.masters import architecture_of, followers, leaders, master_status_of
from cluster.values.members import MemberState, NodeId
from masterless.cli.plain_log import PlainLog
from masterless.cli.text.json_text import to_json
from masterless.cli.text.status import status_text
from masterless.cli.text.status_report import build_status
from tests.cluster.observe.diagnoses import shown
from tests.cluster.observe.mastered import (
    HEALED,
    N1,
    N2,
    N3,
    N4,
    THROWN,
    USURPED,
    majority_death,
    no_majority,
    paused_master,
    single_death,
    two_masters,
)
from tests.tui.picture import assert_golden_body, assert_known_roles
from tests.tui.story import KILLED, MS, QUIET, SECOND, scene_at, view_at
from tui.draw.frame import Frame
from tui.scene import Scene
from tui.tabs.members import screen as matrix
from tui.tabs.overview import screen as home
from tui.tabs.ring import screen as ring

Tell = Callable[[], tuple[Fact, ...]]
Paint = Callable[[Scene, int, int], Frame]

SPLIT = USURPED + 3_100 * MS

STORIES: list[Tell] = [two_masters, no_majority, single_death, majority_death, paused_master]


@pytest.mark.slow
def test_old_worker_failure_does_not_displace_the_death_of_the_master() -> None:
    at = KILLED + 2 * SECOND
    view = view_at(at, single_death)
    gone = NodeId("n2")
    nodes = {
        name: replace(
            node,
            process="gone" if name == gone else node.process,
            connected=name != gone and node.connected,
            reported_at=KILLED - 20 * SECOND if name == gone else node.reported_at,
            beliefs={
                other: replace(b, state=MemberState.REMOVED) if other == gone else b
                for other, b in node.beliefs.items()
            },
        )
        for name, node in view.nodes.items()
    }
    result = verdict(replace(view, nodes=nodes), at)
    assert shown(result)[0] == "master-missing/irreplaceable"


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("tell", STORIES)
def test_verdict_always_fits(tell: Tell) -> None:
    for at in range(KILLED - 500 * MS, tell()[-1].at, 250 * MS):
        result = verdict(view_at(at, tell), at)
        assert 0 < len(result.text) <= TEXT_MAX
        assert 0 < len(result.short) <= SHORT_MAX
        assert "  " not in result.text


def test_masterless_cluster_has_no_findings_about_masters() -> None:
    view = view_at(QUIET)
    assert architecture_of(view) == "masterless"
    assert leaders(view, QUIET) == ()
    assert not any("master" in each.code for each in health_findings(view, QUIET))


# --- several masters, or none ---------------------------------------------------------------------


@pytest.mark.slow
def test_split_brain_shows_two_masters() -> None:
    view = view_at(SPLIT, two_masters)
    assert leaders(view, SPLIT) == (N1, N3)
    assert followers(view, SPLIT, N3) == [N4, NodeId("n5")]


def test_paused_master_is_silent_and_dead_master_has_no_role() -> None:
    at = KILLED + 2 * SECOND
    view = view_at(at, paused_master)
    assert master_status_of(view, view.nodes[N1], at) == "silent"
    assert master_status_of(view, view.nodes[N2], at) == "acting"
    dead = view_at(at, single_death)
    assert master_status_of(dead, dead.nodes[N1], at) == ""


def test_pause_interrupts_a_period_of_leadership() -> None:
    at = KILLED + 3_900 * MS
    reigns = view_at(at, paused_master).masters.terms
    assert [(r.node, r.began, r.ended) for r in reigns[1:]] == [
        (N2, USURPED, 0),
        (N1, KILLED + 3 * SECOND, 0),
    ]
    assert reigns[0].ended == KILLED
    assert split_brain_duration_us(reigns, at) == 900 * MS


@pytest.mark.slow
def test_dual_master_time_equals_the_overlap_of_leaderships() -> None:
    reigns = view_at(THROWN, two_masters).masters.terms
    assert split_brain_duration_us(reigns, THROWN) == HEALED + 150 * MS - USURPED


# --- screens -------------------------------------------------------------------------------------

PAINTERS: dict[str, Paint] = {"overview": home.paint, "ring": ring.paint, "members": matrix.paint}


@pytest.mark.parametrize("size", [(120, 36), (80, 24)], ids=["120x36", "80x24"])
@pytest.mark.parametrize("screen", PAINTERS)
def test_two_masters_match_golden_file(screen: str, size: tuple[int, int]) -> None:
    scene = scene_at(SPLIT, two_masters)
    frame = PAINTERS[screen](scene, *size)
    assert_golden_body(f"{screen}-two-masters-{size[0]}x{size[1]}", frame)
    marked = {
        hit.target
        for hit in frame.hits
        for row in frame.chars[hit.y : hit.y + hit.height]
        if "♛" in row[hit.x : hit.x + hit.width]
    }
    assert marked & set(scene.view.nodes) == {"n1", "n3"}


@pytest.mark.parametrize("size", [(120, 36), (80, 24)], ids=["120x36", "80x24"])
def test_discarded_write_matches_golden_file(size: tuple[int, int]) -> None:
    at = THROWN + SECOND
    assert_golden_body(
        f"home-thrown-away-{size[0]}x{size[1]}", home.paint(scene_at(at, two_masters), *size)
    )


def test_ascii_master_marker_is_m() -> None:
    scene = scene_at(SPLIT, two_masters, glyphs="ascii", colour=False)
    frame = home.paint(scene, 80, 24)
    assert_golden_body("home-two-masters-ascii-80x24", frame)
    text = "\n".join(frame.lines())
    assert text.count("M master") == 2
    assert "♛" not in text


@pytest.mark.slow
@pytest.mark.parametrize("tell", STORIES)
@pytest.mark.parametrize("size", [(40, 12), (60, 18), (80, 24), (101, 30), (200, 60)])
def test_any_moment_is_drawn_at_any_size(tell: Tell, size: tuple[int, int]) -> None:
    for at in (KILLED + 600 * MS, KILLED + 2 * SECOND, KILLED + 4 * SECOND):
        for paint in PAINTERS.values():
            assert_known_roles(paint(scene_at(at, tell), *size))


def test_the_architecture_is_named_only_where_it_is_not_masterless() -> None:
    assert "failover" in home.paint(scene_at(SPLIT, two_masters), 80, 24).lines()[0]
    assert "masterless" not in home.paint(scene_at(QUIET), 80, 24).lines()[0]


# --- text ----------------------------------------------------------------------------------------


def test_status_reports_the_master_of_each_node() -> None:
    result = build_status(view_at(SPLIT, two_masters), SPLIT)
    assert result.architecture == "failover"
    assert not result.fine
    rules = {n.name: n.rule for n in result.nodes}
    assert rules["n3"] is not None
    assert (rules["n3"].master, rules["n3"].term, rules["n3"].leads) == ("n3", 2, True)
    document = msgspec.json.decode(to_json(result))
    assert document["nodes"][1]["rule"] == {"master": "n1", "term": 1, "leads": False}


def test_wording_of_masters_in_the_status_table() -> None:
    text = "\n".join(status_text(build_status(view_at(SPLIT, two_masters), SPLIT)))
    assert "MASTER, term 1" in text
    assert "n3, term 2" in text
    assert text.endswith("architecture failover") or "architecture failover" in text


def test_status_is_fine_only_if_all_nodes_follow_one_master() -> None:
    at = KILLED - SECOND
    assert build_status(view_at(at, two_masters), at).fine
    view = view_at(at, two_masters)
    stray = replace(view.nodes[N2], rule=replace(view.nodes[N2].rule, master=NodeId("")))
    assert not build_status(replace(view, nodes={**view.nodes, N2: stray}), at).fine


def test_plain_log_reports_masters() -> None:
    lines: list[str] = []
    PlainLog(lines.append).print_new_events(view_at(SPLIT, two_masters), SPLIT)
    assert "n1 and n3 both accept writes." in lines[-1]
    assert any(re.search("n3 +became master in term 2", line) for line in lines)
