"""Fake Serf agents that listen on loopback."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

from msgspec.msgpack import encode

from masterless.adapters.serf.replies import MSGPACK
from tests.support.loopback import TcpServer, never_respond

BODIES = ("handshake", "auth", "monitor", "get-coordinate")
DEFAULT_PORTS = {f"s{number}": 7936 + 10 * number for number in range(1, 6)}


class Agent:
    """A fake Serf agent that responds to RPC requests with its name and its member list."""

    def __init__(self, name: str, *members: str, error: str = "") -> None:
        self.name, self.members, self.error = name, members, error
        self.states: dict[str, str] = {}
        """The status of each member that is not alive."""
        self.ports: dict[str, int] = {}
        """The gossip port of each member. By default, it follows from the member's name."""
        self.encrypted = False

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        unpacker = MSGPACK.Unpacker(raw=False)
        asked: tuple[str, int] | None = None
        while data := await reader.read(65_536):
            unpacker.feed(data)
            for value in unpacker:
                if asked is None and value["Command"] in BODIES:
                    asked = value["Command"], value["Seq"]
                    continue
                command, seq = asked or (value["Command"], value["Seq"])
                asked = None
                writer.write(encode({"Seq": seq, "Error": self.error}))
                if not self.error:
                    writer.write(self._body(command))

    def _port_of(self, name: str) -> int:
        return self.ports.get(name, DEFAULT_PORTS.get(name, 7946))

    def _body(self, command: str) -> bytes:
        if command == "members":
            responses = {
                "Status": "alive",
                "Addr": [127, 0, 0, 1],
                "Tags": {"role": "web"},
            }
            members = [
                {"Name": n, **responses}
                | {"Status": self.states.get(n, "alive"), "Port": self._port_of(n)}
                for n in self.members
            ]
            return encode({"Members": members})
        if command == "stats":
            serf = {"encrypted": str(self.encrypted).lower()}
            return encode({"agent": {"name": self.name}, "serf": serf})
        return encode({"Ok": False}) if command == "get-coordinate" else b""

    @asynccontextmanager
    async def up(self) -> AsyncGenerator[str]:
        """Start the fake agent's RPC server, and yield its address."""
        async with TcpServer(self._serve) as server:
            yield f"serf://{server.address}"


class Deaf(Agent):
    """An agent that accepts connections and requests but never responds."""

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await never_respond(reader, writer)
