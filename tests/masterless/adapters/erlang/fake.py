"""A fake node that implements the Erlang distribution protocol and records what it receives."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from hashlib import md5
from struct import pack, unpack_from
from typing import Final

from masterless.adapters.erlang.dist.handshake import FLAGS
from masterless.adapters.erlang.dist.terms import (
    Atom,
    ErlangRef,
    Pid,
    Term,
    decode_term,
    encode_term,
)
from tests.support.loopback import TcpServer

PUBLISHED = 0x1
"""The distribution flag of a node that is not hidden."""

HOST: Final = "127.0.0.1"
COOKIE: Final = "crumbs"
REFUSED: Final[Term] = (Atom("badrpc"), (Atom("EXIT"), Atom("undef")))
Call = tuple[str, str, tuple[Term, ...]]
Answers = Callable[[Call], Term]


def chars(text: str) -> list[Term]:
    """Convert text to an Erlang string, which is a list of code points."""
    return [*map(ord, text)]


def plain(name: str, *others: str) -> Answers:
    """Return the RPC responses of a minimal fake node that is connected to the nodes `others`."""
    process = Pid(Atom(name), 50, 0, 7)
    responses: dict[tuple[str, str], Term] = {
        ("erlang", "nodes"): [Atom(other) for other in others],
        ("erlang", "otp_release"): chars("27"),
        ("erlang", "version"): chars("15.0"),
        ("erlang", "memory"): [(Atom("total"), 20_000_000), (Atom("ets"), 1_000_000)],
        ("erlang", "registered"): [Atom("rex"), Atom("code_server")],
        ("erlang", "whereis"): process,
        ("erlang", "system_info"): 1_000_000,
        ("erlang", "statistics"): 0,
        ("erlang", "time_offset"): 1_000_000,
        ("erlang", "convert_time_unit"): 1_000_000,
        ("net_kernel", "get_net_ticktime"): 60,
        ("application", "which_applications"): [(Atom("mnesia"), chars("MNESIA"), chars("4.20"))],
        ("application", "get_env"): Atom("undefined"),
        ("init", "get_argument"): Atom("error"),
        ("global", "registered_names"): [Atom("leader"), (Atom("game"), 7)],
        ("global", "whereis_name"): process,
        ("pg", "which_groups"): [b"chat"],
        ("pg", "get_members"): [process, Pid(Atom("x@h"), 1, 0, 7)],
        ("mnesia", "system_info"): [Atom(name)],
        ("ets", "mnesia_gvar"): [[Atom(name)]],
        ("erlang", "atom_count"): 10_000,
        ("erlang", "process_count"): 50,
        ("erlang", "port_count"): 5,
    }

    def answers(call: Call) -> Term:
        module, function, arguments = call
        first = str(arguments[0]) if arguments else ""
        if first == "global_locks":
            return [] if len(arguments) == 2 else Atom("$end_of_table")
        return responses.get((module, first), responses.get((module, function), REFUSED))

    return answers


class Fake:
    """A fake Erlang node with its own fake port mapper (epmd)."""

    def __init__(self, name: str, answers: Answers) -> None:
        self.name = name
        self.answers = answers
        self.cookie = COOKIE
        self.epmd = 0
        self.calls: list[Call] = []
        self.others: list[bytes] = []
        """The received frames other than RPC calls and keepalive ticks."""
        self.ticks = 0
        self.cookie_attempts = 0
        self.name_collisions = 0
        """Number of handshakes that fail because another client has connected with the same node
        name.
        """
        self._taken: set[str] = set()
        self.callers: list[str] = []
        self.flags: list[int] = []
        self.hung_up = 0
        self.lowest, self.highest = 5, 6
        self.status = b"ok"
        self.their_flags = FLAGS | PUBLISHED
        self.proves = True
        self.deaf = False
        self.full = False
        """Whether the node closes each connection immediately."""
        self.says: list[bytes] = []
        """Raw frames to send before any response."""
        self._port = 0

    async def mapped(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Handle a connection to the port mapper."""
        size = int.from_bytes(await reader.readexactly(2))
        asked = await reader.readexactly(size)
        if asked == b"z" + self.name.partition("@")[0].encode():
            numbers = pack(">HBBHH", self._port, 77, 0, self.highest, self.lowest)
            writer.write(b"w\x00" + numbers + bytes(4))
        else:
            writer.write(b"w\x01")

    async def met(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Handle a connection to the node."""
        if self.full:
            return
        try:
            if await self._welcome(reader, writer):
                await self._serve(reader, writer)
        except asyncio.IncompleteReadError:
            self.hung_up += 1

    async def _welcome(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> bool:
        async def message() -> bytes:
            return await reader.readexactly(int.from_bytes(await reader.readexactly(2)))

        def put(raw: bytes) -> None:
            writer.write(pack(">H", len(raw)) + raw)

        hello = await message()
        flags, _, length = unpack_from(">QIH", hello, 1)
        self.flags.append(flags)
        self.callers.append(hello[15 : 15 + length].decode())
        status = b"alive" if self.callers[-1] in self._taken else self.status
        put(b"s" + status)
        if status != b"ok":
            self.others.append(await message())
            return False
        name = self.name.encode()
        put(b"N" + pack(">QIIH", self.their_flags, 4_000_000_000, 5, len(name)) + name)
        answer = await message()
        self.cookie_attempts += 1
        if len(self._taken) < self.name_collisions:
            self._taken.add(self.callers[-1])
            return False
        if answer[5:] != md5(f"{self.cookie}4000000000".encode()).digest():
            return False
        ours = int.from_bytes(answer[1:5])
        put(b"a" + (md5(f"{self.cookie}{ours}".encode()).digest() if self.proves else bytes(16)))
        return True

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while True:
            for raw in self.says:
                writer.write(raw)
            self.says.clear()
            frame = await reader.readexactly(int.from_bytes(await reader.readexactly(4)))
            if not frame:
                self.ticks += 1
                continue
            reply = self._reply(frame)
            if not self.deaf:
                writer.write(pack(">I", len(reply)) + reply)

    def _reply(self, frame: bytes) -> bytes:
        control, at = decode_term(frame, 1)
        message, end = decode_term(frame, at)
        match (frame[0], control, message):
            case (
                112,
                (6, Pid() as caller, _, "rex"),
                (
                    "$gen_call",
                    (Pid(), ErlangRef() as number),
                    ("call", module, function, list(arguments), Pid()),
                ),
            ) if end == len(frame):
                call = (str(module), str(function), tuple(arguments))
                self.calls.append(call)
                return (
                    b"p"
                    + encode_term((2, Atom(""), caller))
                    + encode_term((number, self.answers(call)))
                )
            case _:
                self.others.append(frame)
                raise asyncio.IncompleteReadError(frame, None)

    def address(self, *names: str) -> str:
        return f"erlang://{','.join(names or (self.name,))}?epmd={self.epmd}&cookie-file="

    @asynccontextmanager
    async def up(self) -> AsyncGenerator[Fake]:
        """Run the fake node and its port mapper until the `async with` block exits."""
        async with TcpServer(self.mapped) as mapper, TcpServer(self.met) as node:
            self.epmd, self._port = mapper.port, node.port
            yield self
