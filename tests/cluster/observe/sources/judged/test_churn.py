"""Tests that the optimizations for heavy membership churn don't change the results."""

from __future__ import annotations

import pytest

from cluster.analysis.incidents import log as incidents
from cluster.analysis.incidents.log import (
    IncidentLog,
    update_incident_log,
)
from cluster.analysis.incidents.model import Incident
from cluster.analysis.incidents.observed.cluster import ObservedCluster
from cluster.analysis.incidents.scope import EVERY_INCIDENT, AffectedIncidents
from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.fold.opinion_counts import ChangeTrackingNodeViews, MemberStateCounts
from cluster.observe.state.nodes.agreement import (
    live_observers,
    summarize_all_opinions,
    suspected_by_majority,
)
from cluster.observe.view.model import ClusterView
from tests.cluster.observe.sources.judged.churn import told

pytestmark = pytest.mark.slow

STREAMS = (
    (6, 6, 80, 0.05),
    (12, 12, 60, 0.03),
    (20, 8, 60, 0.1),
    (15, 1, 80, 0.2),
    (10, 10, 80, 0.005),
)


def everybody(_before: ObservedCluster, _after: ObservedCluster, _fact: Fact) -> AffectedIncidents:
    """Disable the optimization under test, by reporting that each event affects every open
    incident.
    """
    return EVERY_INCIDENT


def records(facts: list[Fact]) -> list[tuple[Incident, ...]]:
    """Apply the events one at a time, and return the list of incidents after each event."""
    book, seen = IncidentLog(), list[tuple[Incident, ...]]()
    for fact in facts:
        book = update_incident_log(book, fact)
        seen.append(book.incidents)
    return seen


@pytest.mark.parametrize("seed", [1, 2, 3])
@pytest.mark.parametrize(("members", "asked", "count", "rate"), STREAMS)
def test_skipping_unaffected_incidents_equals_full_evaluation(
    members: int, asked: int, count: int, rate: float, seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    facts = told(members, asked, count, seed=seed, rate=rate)
    left_alone = records(facts)
    monkeypatch.setattr(incidents, "affected_incidents", everybody)
    assert records(facts) == left_alone
    assert left_alone[-1]


@pytest.mark.parametrize("seed", [1, 2, 3])
@pytest.mark.parametrize(("members", "asked", "count", "rate"), STREAMS)
def test_incremental_opinion_counts_match_the_full_matrix(
    members: int, asked: int, count: int, rate: float, seed: int
) -> None:
    facts = told(members, asked, count, seed=seed, rate=rate)
    rows = ChangeTrackingNodeViews({})
    opinion_counts = MemberStateCounts(rows)
    view = ClusterView()
    for start in range(0, len(facts), 3):
        view = fold(view, facts[start : start + 3])
        for name, row in view.nodes.items():
            if rows.get(name) is not row:
                rows[name] = row
        opinion_counts.recount(view.at)
        observers = live_observers(rows, view.at)
        columns = summarize_all_opinions(rows, observers)
        assert opinion_counts.has_disagreement == any(column.dissent for column in columns.values())
        assert opinion_counts.running_but_suspected == suspected_by_majority(columns, observers)


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_disagreements_do_not_depend_on_how_facts_were_batched(seed: int) -> None:
    facts = told(12, 12, 40, seed=seed)
    whole = fold(ClusterView(), facts)
    view = ClusterView()
    for fact in facts:
        view = fold(view, [fact])
    assert view.disagreements == whole.disagreements
    assert view.incidents == whole.incidents
