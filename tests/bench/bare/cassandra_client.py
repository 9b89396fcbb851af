"""A minimal Cassandra client that serves as a benchmark baseline. It only sends queries and decodes
the replies.

    python -m tests.bench.bare.cassandra_client PORT FILE

FILE is a JSON object with the statements for each host.
"""

from __future__ import annotations

import asyncio
import json
import struct
import sys
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Any

protocol: Any = import_module("cassandra.protocol")
_FORK = "cassandra.protocol_features"
FEATURES = (import_module(_FORK).ProtocolFeatures(),) if find_spec(_FORK) else ()
HEADER = struct.Struct(">BBhBI")


def decode(opcode: int, body: bytes) -> None:
    """Decode a CQL response frame with the Cassandra driver. Also parse each row as JSON, and each
    ring token as an integer.
    """
    message = protocol.ProtocolHandler.decode_message(
        4, *FEATURES, {}, 1, 0, opcode, body, None, None
    )
    for (text,) in getattr(message, "parsed_rows", ()):
        list(map(int, json.loads(text).get("tokens", ())))


async def read(host: str, port: int, statements: list[str]) -> None:
    reader, writer = await asyncio.open_connection(host, port)
    queries = (protocol.QueryMessage(statement, 1) for statement in statements)
    for message in (protocol.StartupMessage("3.0.0", {}), *queries):
        writer.write(protocol.ProtocolHandler.encode_message(message, 1, 4, None, False, *FEATURES))
        *_, opcode, length = HEADER.unpack(await reader.readexactly(HEADER.size))
        decode(opcode, await reader.readexactly(length))
    writer.close()


async def main(port: int, plan: dict[str, list[str]]) -> None:
    await asyncio.gather(*(read(host, port, statements) for host, statements in plan.items()))


if __name__ == "__main__":
    asyncio.run(main(int(sys.argv[1]), json.loads(Path(sys.argv[2]).read_text())))
