"""A fixture with five simulated nodes that agree on one ring."""

from __future__ import annotations

import pytest

from tests.support.world import World


@pytest.fixture
def world() -> World:
    made = World(5)
    made.until(made.agreed, 5, "a ring")
    return made
