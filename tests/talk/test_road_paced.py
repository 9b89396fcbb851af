"""Tests the bundled talk at speaking pace. `tests.bench.interrupted_talk` adds interruptions."""

from __future__ import annotations

import pytest

from talk.report import failure_lines
from tests.talk.paced_talk import check_with_pauses


@pytest.mark.slow
@pytest.mark.sweep
async def test_no_timer_overtakes_the_speaker() -> None:
    report = await check_with_pauses(0, lambda _slide: None)
    assert failure_lines(report, "./demo.sh talk --check --paced") == []
    assert any(result.claim.when == "until" for result in report.claims)
