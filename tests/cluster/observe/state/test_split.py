"""Tests that the numbers on the dashboard include both sides of a network partition."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.observe.state.data.coverage import live_replica_histogram, most_common_ring
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.event_log import isolated_nodes_text
from cluster.values.members import MemberState, NodeId
from tests.cluster.observe.diagnoses import figures
from tests.tui.story import KILLED, MS, QUIET, SECOND, split_story, story, view_at
from tui.explain.checks import check_guarantees
from tui.explain.forecast import MOST_BACK, RECONNECTED, upcoming_events
from tui.scene import Scene
from tui.tabs.members import screen as matrix
from tui.tabs.node import screen as node
from tui.tabs.recovery import screen as recovery

AT = KILLED + 5 * SECOND
N1, N2, N3, N4, N5 = (NodeId(f"n{i}") for i in range(1, 6))


def split() -> ClusterView:
    return view_at(AT, split_story)


def test_replicas_are_counted_on_the_side_that_has_most_of_them() -> None:
    view = split()
    judged, ring = member_agreement(view, AT), most_common_ring(view.nodes, AT)
    assert ring is not None
    left = {ring.members.index(N1), ring.members.index(N2)}
    expected = [0] * 4
    for owners in ring.owners:
        here = sum(owner in left for owner in owners)
        expected[max(here, len(owners) - here)] += 1
    counts = live_replica_histogram(view.nodes, judged, AT)
    assert counts == tuple(expected)
    assert counts[1] == 0, "of three owners two are always together"


def test_forecast_names_the_side_that_it_applies_to() -> None:
    due = upcoming_events(Scene(split(), AT))
    leaves = [figures(each.what) for each in due if each.left >= 0]
    assert leaves == [["n3", "n4", "n5", "76", "n1", "n2"]], "two of five rebuild nothing"
    assert due[-1].when == RECONNECTED


@pytest.mark.slow
def test_hints_for_the_other_side_wait_for_reconnection() -> None:
    view = split()
    rows = dict(view.nodes)
    kept = view_at(KILLED + 3 * SECOND, story).nodes[N5].hints
    rows[N1] = replace(rows[N1], hints=kept)
    due = upcoming_events(Scene(replace(view, nodes=rows), AT))
    (kept_back,) = [each for each in due if figures(each.what)[:1] == ["n4"]]
    assert kept_back.when == RECONNECTED


def test_overview_and_matrix_report_the_same_split() -> None:
    scene = Scene(split(), AT)
    (claim,) = (c for c in check_guarantees(scene) if c.text == "Nodes agree on membership")
    assert (claim.mark, claim.figure) == ("no", "split, 2 sides: 2 | 3")
    lines = "\n".join(matrix.paint(scene, 120, 36).lines())
    assert "split: n1 n2 | n3 n4 n5" in lines


def test_a_disagreement_names_all_that_are_cut_off() -> None:
    assert {d.text for d in split().disagreements if not d.ended} == {isolated_nodes_text([N1, N2])}


def test_wording_of_nodes_that_are_cut_off() -> None:
    assert [isolated_nodes_text([N1, N2]), isolated_nodes_text([N2])] == [
        "n1 n2 are cut off",
        "n2 is cut off",
    ]


def test_node_on_the_same_side_is_not_late_to_detect_a_death() -> None:
    view = split()
    for incident in view.incidents:
        lines = recovery.paint(Scene(view, AT, selected=incident.subject), 120, 36).lines()
        (row,) = (line for line in lines if line.startswith(("│ 3 ", "│▸3 ")))
        assert "✓ Dead" in row
        assert "waiting" not in row
        assert "late" not in row


def test_forecast_without_a_split_names_no_side() -> None:
    view = view_at(KILLED + 3_200 * MS)
    judged = member_agreement(view, KILLED + 3_200 * MS)
    assert not judged.sides
    due = upcoming_events(Scene(view, KILLED + 3_200 * MS))
    assert [figures(each.what)[0] for each in due if each.left >= 0] == ["n4"]


def test_no_rebuild_is_forecast_while_most_nodes_are_down() -> None:
    view = view_at(QUIET)
    lost = {N1, N2, N3}
    rows = {
        name: replace(
            row,
            connected=name not in lost,
            beliefs={
                other: replace(held, state=MemberState.DEAD) if other in lost else held
                for other, held in row.beliefs.items()
            },
        )
        for name, row in view.nodes.items()
    }
    due = [each.when for each in upcoming_events(Scene(replace(view, nodes=rows), QUIET))]
    assert due == [MOST_BACK]


@pytest.mark.slow
def test_the_node_screen_accounts_for_the_hints_of_every_target() -> None:
    view = split()
    (hint,) = view_at(KILLED + 3 * SECOND, story).nodes[N5].hints
    hints = tuple(replace(hint, target=target, count=111) for target in (N3, N4, N5))
    view = replace(view, nodes={**view.nodes, N1: replace(view.nodes[N1], hints=hints)})
    lines = node.paint(Scene(view, AT, selected=N1), 80, 24).lines()
    assert "333" in lines[1]
    assert "".join(lines[2:6]).count("111") == 3
