"""Tests of the verdict about clusters that run new or different versions of Redis."""

from __future__ import annotations

import pytest

from tests.masterless.adapters.redis.recorded import Recorded


@pytest.mark.parametrize(
    ("version", "is_verified", "notices"),
    [
        ("7.0.15", True, []),
        ("8.0.2", True, ["versions-differ"]),
        ("8.40.0", True, ["versions-differ", "version-untested"]),
        ("9.0.0", False, ["versions-differ"]),
    ],
)
async def test_version_of_one_node(
    monkeypatch: pytest.MonkeyPatch, version: str, *, is_verified: bool, notices: list[str]
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    next(iter(cluster.answers.values())).info["redis_version"] = version
    status = await cluster.look()
    seen = cluster.observations[-1]
    assert [finding.code for finding in seen.poll.findings] == notices
    assert (not seen.poll.skipped_checks) == is_verified
    assert (status.reasons, status.fine) == ([], status.verified)
    assert (version in status.verdict) == bool(notices)
