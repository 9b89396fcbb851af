"""Fixtures for the tests of the Cassandra adapter."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack

import pytest

from tests.masterless.adapters.scenario import Session


@pytest.fixture
async def session(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Session]:
    async with AsyncExitStack() as cleanup:
        yield Session(monkeypatch, cleanup)
