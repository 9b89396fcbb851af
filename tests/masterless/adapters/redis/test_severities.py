"""The codes, subcodes and severities that the Redis adapter reports in each scenario.

After an intended change, rewrite `severities.txt` with

    python -m tests.masterless.adapters.redis.test_severities
"""

from __future__ import annotations

import asyncio

import pytest

from tests.masterless.adapters.redis.scenarios import access, losses, outages, writes
from tests.masterless.adapters.severities import golden_severities

GOLDEN = golden_severities(__file__, outages, losses, writes, access)


@pytest.mark.slow
@pytest.mark.parametrize("section", GOLDEN.sections)
async def test_severities_match_the_golden_file(section: str) -> None:
    assert await GOLDEN.render(section) == GOLDEN.expected(section)


if __name__ == "__main__":
    asyncio.run(GOLDEN.rewrite())
