"""Tests that the health checks distinguish a node that restarted with the wrong cluster secret from
a node that a network partition has isolated.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.observe.health.findings import health_findings
from cluster.observe.health.secrets import find_secret_mismatch
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.values.members import NodeId
from cluster.values.snapshot import HintCount
from masterless.cli.text.status_report import build_status
from tests.cluster.observe.diagnoses import figures
from tests.cluster.observe.scenarios import SCENARIOS, began_again, changed, quiet
from tests.tui.story import SECOND
from tui.explain.forecast import MOST_BACK, RECONNECTED, upcoming_events
from tui.scene import Scene
from tui.tabs.overview import screen as home

N1, N2, N3 = NodeId("n1"), NodeId("n2"), NodeId("n3")


def test_node_with_a_different_secret_is_reported_with_a_next_step() -> None:
    report = build_status(*SCENARIOS["other-secret"]())
    assert [node.state for node in report.nodes[:2]] == ["alive", "alive"]
    assert [node.name for node in report.nodes if node.other_secret] == ["n3"]
    reason = report.reasons[0]
    assert (reason.word, reason.subcode, reason.nodes) == ("split", "secrets-differ", ["n3"])
    assert figures(reason.next_step) == ["n1"]


def test_the_home_screen_explains_another_secret() -> None:
    view, now = SCENARIOS["other-secret"]()
    lines = home.paint(Scene(view, now), 120, 36).lines()
    right_column = " ".join(line.partition("││")[2].strip("│ ") for line in lines)
    (step,) = {
        finding.next_step
        for finding in health_findings(view, now)
        if finding.subcode == "secrets-differ" and finding.alarm
    }
    assert step.lower() in right_column.lower()


def test_secret_of_the_larger_side_is_the_reference() -> None:
    now = quiet(3).at
    view = began_again(N2, N3, disk_error_at=now - SECOND)
    secret = find_secret_mismatch(view, member_agreement(view, now), now)
    assert secret is not None
    assert secret.nodes == (N1,)
    assert N2 in secret.next_step


@pytest.mark.parametrize("name", ["restarted-cut-off", "old-secret-errors"])
def test_a_node_that_restarted_behind_a_broken_network_is_cut_off(name: str) -> None:
    report = build_status(*SCENARIOS[name]())
    assert [node.cut_off for node in report.nodes] == [False, False, True]
    assert not any(node.other_secret for node in report.nodes)


def test_a_different_secret_is_reported_before_the_restarted_node_suspects_its_peers() -> None:
    view, now = SCENARIOS["other-secret"]()
    view = changed(view, N3, beliefs=quiet(3).nodes[N3].beliefs)
    assert not member_agreement(view, now).network_groups
    assert build_status(view, now).reasons[0].subcode == "secrets-differ"


@pytest.mark.parametrize("has_other_secret", [True, False])
def test_running_node_that_is_marked_as_dead_gets_no_step_for_a_lost_node(has_other_secret) -> None:
    view, now = SCENARIOS["other-secret" if has_other_secret else "restarted-cut-off"]()
    view = changed(view, N3, beliefs={**view.nodes[N3].beliefs, N2: quiet(3).nodes[N3].beliefs[N2]})
    advice = " ".join(build_status(view, now).advice)
    assert "forget" not in advice
    assert "data directory" not in advice
    assert ("reloads" in advice) == has_other_secret


def test_excluded_node_neither_delivers_hints_nor_speaks_for_the_majority() -> None:
    view, now = SCENARIOS["other-secret"]()
    stored = {name: replace(each, epoch=0) for name, each in view.nodes[N3].beliefs.items()}
    view = changed(view, N3, beliefs=stored, hints=(HintCount(N1, 9, now - SECOND),))
    forecasts = upcoming_events(Scene(view, now))
    assert MOST_BACK not in [each.when for each in forecasts]
    assert [each.when for each in forecasts if "9" in figures(each.what)] == [RECONNECTED]
