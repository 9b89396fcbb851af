"""Tests of the settings that all etcd members must have."""

from __future__ import annotations

import re

import pytest

from masterless.adapters.etcd.client import METRICS
from masterless.adapters.etcd.replies import QUOTA_FIGURE
from tests.masterless.adapters.etcd.recorded import Recorded
from tests.masterless.adapters.etcd.scenarios import AT_N3


@pytest.mark.slow
@pytest.mark.parametrize(("quota", "expected"), [(8e9, [("settings-differ", ("n3",))]), (0, [])])
async def test_different_quota_is_a_notice_if_it_is_known(monkeypatch, quota, expected) -> None:
    cluster = Recorded(monkeypatch, "quiet")
    answers = cluster.answers[AT_N3]
    answers[METRICS] = re.sub(rf"{QUOTA_FIGURE} \S+", f"{QUOTA_FIGURE} {quota}", answers[METRICS])
    try:
        assert (await cluster.look(1)).fine
    finally:
        await cluster.close()
    assert [(each.subcode, each.nodes) for each in cluster.view.adapter_findings] == expected
