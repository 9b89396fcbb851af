"""Fails any test of an adapter that produces a finding which the adapter's table doesn't declare."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest

from cluster.config import TimeUs
from cluster.facts.envelope import Fact
from cluster.observe.polling.findings import CandidateFinding, FindingDebouncer
from cluster.observe.polling.poll import Poll
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.values.observer.findings import Finding
from tests.masterless.adapters.tables import TABLES


@pytest.fixture(autouse=True)
def only_declared_diagnoses(request: pytest.FixtureRequest) -> Iterator[None]:
    """Collect the findings of each poll, and of each health check that runs without an adapter."""
    table = TABLES.get(request.path.relative_to(Path(__file__).parent).parts[0])
    if table is None:
        yield
        return
    findings: set[Finding] = set()
    diff, update = PollDiffer.diff, FindingDebouncer.update

    def recording_diff(differ: PollDiffer, poll: Poll) -> list[Fact]:
        findings.update(poll.findings)
        return diff(differ, poll)

    def recording_update(
        debouncer: FindingDebouncer, candidates: Iterable[CandidateFinding], now: TimeUs
    ) -> tuple[tuple[Finding, ...], bool]:
        candidates = list(candidates)
        findings.update(candidate.finding for candidate in candidates)
        return update(debouncer, candidates, now)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(PollDiffer, "diff", recording_diff)
        patch.setattr(FindingDebouncer, "update", recording_update)
        yield
    undeclared: set[str] = set()
    for finding in findings:
        expected = ("affected", "at-risk") if finding.alarm else ("none",)
        if finding.subcode and table.effect_of(finding) not in expected:
            undeclared.add(f"{finding.code}/{finding.subcode}")
    assert not undeclared, "the adapter's diagnoses.py has no row with a matching effect"
