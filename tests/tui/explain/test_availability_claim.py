"""Tests of how the Overview tab reports the share of client requests that succeeded."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import MS
from cluster.facts.envelope import Fact
from cluster.facts.observer import WorkloadCounted
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import LAB, ClusterView
from tests.tui.narrator import QUIET
from tests.tui.story import view_at
from tui.explain.checks import check_guarantees
from tui.scene import Scene

COUNTED = WorkloadCounted(100, 0, 2, 0, 10, 250_000, 10, 10, answered=0.98)


@pytest.mark.parametrize(("outage_ms", "mark"), [(120, "yes"), (500, "yes"), (1_400, "open")])
def test_outage_longer_than_its_bound_is_flagged(outage_ms: int, mark: str) -> None:
    view = replace(view_at(QUIET), load=replace(COUNTED, outage_us=outage_ms * MS))
    found = [
        c for c in check_guarantees(Scene(view, view.at)) if c.text.endswith("served since start")
    ]
    assert [(claim.mark, claim.text) for claim in found] == [(mark, "98.0% served since start")]
    assert ("no outage" if mark == "yes" else "longest outage") in found[0].figure


@pytest.mark.parametrize(("outage_ms", "mark"), [(1_400, "pending"), (1_401, "open")])
def test_startup_outage_is_not_blamed_on_a_later_failure(outage_ms: int, mark: str) -> None:
    load = replace(COUNTED, outage_us=outage_ms * MS)
    view = replace(view_at(QUIET), load=load, calm_outage_us=1_400 * MS)
    found = [
        c for c in check_guarantees(Scene(view, view.at)) if c.text.endswith("served since start")
    ]
    assert [claim.mark for claim in found] == [mark]


def test_outage_before_any_failure_is_stored_separately() -> None:
    slow = replace(COUNTED, outage_us=900 * MS)
    facts = [Fact(LAB, 1, 1, QUIET, QUIET, slow)]
    assert fold(ClusterView(), facts).calm_outage_us == 900 * MS


def test_unmeasured_workload_makes_no_availability_claim() -> None:
    view = replace(view_at(QUIET), load=replace(COUNTED, answered=-1.0))
    assert not [c for c in check_guarantees(Scene(view, view.at)) if "served since start" in c.text]


def test_a_share_with_failures_is_not_rounded_up_to_all() -> None:
    view = replace(view_at(QUIET), load=replace(COUNTED, answered=0.9998))
    assert any(claim.text.startswith("99.9%") for claim in check_guarantees(Scene(view, view.at)))
