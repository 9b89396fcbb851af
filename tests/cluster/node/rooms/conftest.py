"""Fixtures for the tests of rooms."""

from __future__ import annotations

import sys
from collections.abc import Iterator

import pytest

from cluster.node.rooms.quiz import BEHAVIOURS


@pytest.fixture
def restore_behaviours() -> Iterator[None]:
    """Undo a test's changes to the global registry of room classes, `sys.modules` and `sys.path`."""
    known, modules, path = dict(BEHAVIOURS), set(sys.modules), list(sys.path)
    yield
    BEHAVIOURS.clear()
    BEHAVIOURS.update(known)
    sys.path[:] = path
    for name in set(sys.modules) - modules:
        if name.startswith("masterless_rooms"):
            del sys.modules[name]
