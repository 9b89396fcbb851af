"""Tests which missed probes show that a link is unreliable."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.facts.node import MetricsReported
from cluster.values.link_evidence import CONTACT_US, LinkEvidence
from tests.tui.rooms_story import settled
from tests.tui.story import N4, START


@pytest.mark.slow
@pytest.mark.parametrize(
    ("heard_after_us", "is_lost"),
    [(0, False), (1, True), (CONTACT_US, True), (CONTACT_US + 1, False)],
)
def test_probe_counts_as_lost_only_if_its_target_is_heard_from_soon_afterwards(
    heard_after_us: int, *, is_lost: bool
) -> None:
    payloads = (fact.payload for fact in settled(1).sorted())
    report = next(each for each in payloads if isinstance(each, MetricsReported))
    heard_at = START + heard_after_us
    evidence = LinkEvidence().after_missed_probe(N4, START)
    evidence = evidence.after_report(
        replace(report, last_contact={N4: heard_at}), heard_at + SECOND
    )
    assert [probe.target for probe in evidence.lost if probe.pings_left] == (
        [N4] if is_lost else []
    )
