"""Fixtures for the tests of the CouchDB adapter."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from masterless.adapters.couchdb import client, copies, copy_reader, health
from masterless.adapters.couchdb.adapter import CouchAdapter
from tests.masterless.adapters.couchdb.fake import PASSWORD, FakeCluster, fake_cluster
from tests.masterless.adapters.couchdb.inspector import Inspector, inspecting
from tests.masterless.adapters.scenario import reschedule


@pytest.fixture(autouse=True)
def password(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("COUCHDB_USER", raising=False)
    monkeypatch.setenv("COUCHDB_PASSWORD", PASSWORD)


@pytest.fixture
async def cluster(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[FakeCluster]:
    """Yield a mock cluster, and shorten the delays after which the adapter reports a problem."""
    reschedule(monkeypatch, CouchAdapter, retry_s=0.01, patience_s=1.0)
    for name in ("SETTLE_US", "SYNC_US"):
        monkeypatch.setattr(health, name, 50_000)
    for name in ("ROUND_INTERVAL_US", "PASS_INTERVAL_US", "COUNT_GRACE_US"):
        monkeypatch.setattr(copies, name, 50_000)
    monkeypatch.setattr(client, "STATS_INTERVAL_US", 50_000)
    monkeypatch.setattr(copy_reader, "DOUBT_US", 1_000_000)
    async with fake_cluster() as running:
        yield running


@pytest.fixture
def short_timeouts(monkeypatch: pytest.MonkeyPatch) -> None:
    """Shorten the time after which a node counts as hung."""
    for name in ("REQUEST_TIMEOUT_S", "PROBE_TIMEOUT_S"):
        monkeypatch.setattr(client, name, 0.4)


@pytest.fixture
async def inspector(cluster: FakeCluster) -> AsyncIterator[Inspector]:
    """Yield a client that polls the mock cluster, with node c1 as its only seed."""
    async with inspecting(cluster.address()) as running:
        yield running
