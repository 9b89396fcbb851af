"""Tests that a recovery with a workload is complete only when its writes have been read back."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.facts.envelope import Fact, Payload
from cluster.facts.observer import WritesAudited, WritesCounted
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.view.model import LAB, ClusterView
from cluster.values.members import NodeId
from cluster.values.observer.writes import NodeWrites
from tests.tui.story import END, QUIET, view_at
from tui.explain.stages import RECENT_US, recent_incident
from tui.scene import Scene
from tui.tabs.recovery.screen import paint

N3 = NodeId("n3")
COUNTS = WritesCounted((NodeWrites(N3, 700),), "workload.exs")
PASSED = WritesAudited(700)


def with_workload(now: int, *payloads: Payload) -> ClusterView:
    """Return the story at `now`, with an audit before its fault and then these facts."""
    timed = [(QUIET, COUNTS), (QUIET, PASSED), *((now, each) for each in payloads)]
    facts = [Fact(LAB, now, seq, at, at, each) for seq, (at, each) in enumerate(timed, 1)]
    return fold(replace(view_at(now), load=None), facts)


def screen(view: ClusterView, width: int = 140, height: int = 44) -> str:
    return "\n".join(map("".join, paint(Scene(view, END), width, height).chars))


def test_recovery_is_unverified_until_the_audit() -> None:
    waiting, audited = screen(with_workload(END)), screen(with_workload(END, PASSED))
    assert "UNVERIFIED" in waiting
    assert "HEALTHY" in audited
    for claim in ("✓ Writes read back", "✓ Every node finds the writes", "recovered after"):
        assert claim in audited
        assert claim not in waiting


@pytest.mark.parametrize("change", [{"awaits_audit": True}, {"reads_back": False}])
def test_workload_that_has_not_read_its_writes_is_unverified(change: dict[str, bool]) -> None:
    assert assess_health(with_workload(QUIET), QUIET).state == "HEALTHY"
    view = with_workload(QUIET, replace(COUNTS, **change))
    assert assess_health(view, QUIET).state == "UNVERIFIED"


@pytest.mark.parametrize("state", ["lost", "missing", "unreadable"])
def test_failed_audit_fails_a_stage_and_a_check(state: str) -> None:
    view = with_workload(END, replace(PASSED, **{state: 500}))
    for text in ("✕ Writes read back", "200 of 700", "failing"):
        assert text in screen(view)
    assert "recovered after" not in screen(view) + screen(view, 80, 24)


@pytest.mark.parametrize("state", ["missing", "unreadable"])
def test_verdict_and_panel_name_the_node_that_lacks_writes(state: str) -> None:
    view = with_workload(END, replace(PASSED, **{state: 500, f"{state}_on": (N3,)}))
    rows = screen(view, 80, 24).splitlines()
    assert f"{state} on n3" in rows[1]
    assert any("Clients" in row and f"{state} on n3" in row for row in rows)


def test_stages_stay_on_the_overview_until_an_audit_passes() -> None:
    later = END + RECENT_US
    assert recent_incident(Scene(with_workload(END), later))
    assert recent_incident(Scene(with_workload(END, replace(PASSED, lost=5)), later))
    assert recent_incident(Scene(with_workload(END, PASSED), later)) is None
