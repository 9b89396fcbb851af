"""Settings for the cases that tests/system/real/test_routes.py runs in a network namespace."""

from __future__ import annotations

from collections.abc import Generator

import pytest

from tests.bench.drills.rig import EXIT_NO_CLUSTER, RigError


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef[object]) -> Generator[None, object, object]:
    """End the run with its own exit status if the servers that all cases share don't start."""
    try:
        return (yield)
    except (RigError, OSError) as error:
        if fixturedef.scope == "module":
            pytest.exit(f"Cannot start the servers: {error}", returncode=EXIT_NO_CLUSTER)
        raise
