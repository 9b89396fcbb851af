"""A relay that delays the traffic to the `sshd`, because not every kernel has netem."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from threading import Thread
from typing import Final

from tests.bench.routes.bastion import BASTION, SSH_PORT

ROUND_TRIP_S: Final = 0.08
SLOW_PORT: Final = 2280
SLOW_ROUTE: Final = f"ssh://bastion:{SLOW_PORT}"


def start_slow_link() -> None:
    """Relay `SLOW_PORT` to the `sshd` until the process exits."""
    loop = asyncio.new_event_loop()
    loop.run_until_complete(asyncio.start_server(_relay, BASTION, SLOW_PORT))  # noqa: TID251
    Thread(target=loop.run_forever, daemon=True).start()


async def _relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    server_reader, server_writer = await asyncio.open_connection(BASTION, SSH_PORT)
    await asyncio.gather(_delay(reader, server_writer), _delay(server_reader, writer))


async def _delay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    later = asyncio.get_running_loop().call_later
    with suppress(OSError):
        while data := await reader.read(2**20):
            later(ROUND_TRIP_S / 2, lambda data=data: writer.is_closing() or writer.write(data))
    later(ROUND_TRIP_S / 2, writer.close)
