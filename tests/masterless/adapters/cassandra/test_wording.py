"""The wording of the Cassandra adapter's messages.

After changing a message, rewrite `wording.txt` with

    python -m tests.masterless.adapters.cassandra.test_wording
"""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

pytest.importorskip("cassandra")

from tests.masterless.adapters.cassandra import scenarios
from tests.masterless.adapters.wording import GoldenMessages

GOLDEN = GoldenMessages(Path(__file__).with_name("wording.txt"), scenarios, random_ports=True)


@pytest.mark.slow
@pytest.mark.parametrize("section", GOLDEN.sections)
async def test_messages_match_the_golden_file(section: str) -> None:
    assert await GOLDEN.render(section) == GOLDEN.expected(section)
    assert not await GOLDEN.lines_that_repeat_nodes(section)


if __name__ == "__main__":
    asyncio.run(GOLDEN.rewrite())
