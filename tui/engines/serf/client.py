"""The RPC connection to one Serf agent.

The client sends only the commands in `ALLOWED`, which are all read-only. It also subscribes to the
agent's log, because Serf reports suspicions nowhere else.
"""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Callable
from typing import Final

from msgspec.msgpack import encode
from msgspec.structs import replace

from cluster.membership.members import Address, NodeId
from cluster.runtime import clock
from tui.engines.errors import UNRESPONSIVE, PollError, PollErrorKind
from tui.engines.poll import LoggedFact, PolledNode
from tui.engines.serf.replies import (
    WAITING_MAX,
    Coordinate,
    SerfAnswer,
    SerfCoordinate,
    SerfLogLine,
    SerfMembers,
    SerfProtocol,
    SerfProtocolError,
    SerfStats,
    fact_in_log,
    printable_name,
    read,
    round_trip_us,
    row_of,
)

ALLOWED: Final = frozenset(
    {"handshake", "auth", "members", "stats", "get-coordinate", "monitor", "stop"}
)
"""Every command that is ever sent: none of them changes anything."""
WITHIN_S: Final = 1.5
"""For one answer; an agent that takes longer is silent in this look."""
SURE: Final = 2
"""Answers missing in a row that make an agent silent, unless it refuses connections."""
OLD_LINES_S: Final = 0.5
"""So long after the log was asked for come lines of before: what they tell is over."""


class SerfError(PollError):
    """A failure to read a Serf agent."""

    def __init__(self, detail: str = "", kind: PollErrorKind = "other", short: str = "") -> None:
        super().__init__(kind, detail)
        self.short = short
        """A short form of `detail` for narrow terminals. Empty if there is none."""


class SerfRefusedError(SerfError):
    """The agent heard the question and will not answer it; the connection stands."""


class SerfAgent:
    """One agent, over one connection."""

    def __init__(self, address: Address, key: str, hear: Callable[[LoggedFact], None]) -> None:
        self.address = address
        self.name = NodeId("")
        self.tags: dict[NodeId, dict[str, str]] = {}
        """Of all members, by this agent's last word."""
        self.gossips_at = Address("")
        """By its own word."""
        self.encrypted = False
        self.why = ""
        """Why it cannot be read now; empty when it can."""
        self.short_why = ""
        """A short form of `why`. Empty if there is none."""
        self.failure_kind: PollErrorKind | None = None
        """The kind of the failure that `why` describes, or None if the agent can be read."""
        self.refuses = False
        """It runs, and will not be read."""
        self.failures = 0
        """Times in a row that it could not be read."""
        self.hosts = frozenset((host_of(address),))
        """Where it is, also by its IPs."""
        self.retry_at = 0.0
        self._key = key
        self._hear = hear
        self._writer: asyncio.StreamWriter | None = None
        self._reading: asyncio.Task[None] | None = None
        self._talk = SerfProtocol()
        self._seq = 0
        self._waiting: dict[int, asyncio.Future[object]] = {}
        self._monitor = -1
        self._old_until = 0.0
        self._turn = asyncio.Lock()
        self._places: dict[NodeId, Coordinate] = {}
        self._placed = True
        """False: its agent has no coordinates (`disable_coordinates`)."""

    @property
    def may_be_slow(self) -> bool:
        """It gave no answer, and may give the next one."""
        silent = self.why and not self.refuses and self.failure_kind != "refused"
        return bool(silent) and self.failures < SURE

    def record_failure(self, error: SerfError) -> None:
        """Remember why the last poll failed."""
        self.why, self.short_why, self.failure_kind = error.detail, error.short, error.kind
        self.refuses = isinstance(error, SerfRefusedError)
        self.failures += 1

    def record_success(self) -> None:
        """Forget earlier failures."""
        self.why, self.short_why, self.failure_kind = "", "", None
        self.refuses, self.failures = False, 0

    async def look(self) -> PolledNode:
        """Raises SerfError."""
        async with self._turn:
            try:
                if self._writer is None:
                    await self._open()
                members = read(await self._ask("members"), SerfMembers)
                stats = read(await self._ask("stats"), SerfStats)
                row = row_of(members.members, stats, self.address)
                if row is None:
                    raise SerfRefusedError(f"the agent at {self.address} does not report its name")
                self.name = row.name
                own = row.opinions.get(row.name)
                self.gossips_at = own.address if own else Address("")
                self.encrypted = stats.serf.get("encrypted") == "true"
                self.tags = {
                    printable_name(each.name): each.tags for each in members.members if each.name
                }
                await self._place(row)
            except SerfProtocolError:
                await self.close()
                raise self._speaks_otherwise() from None
            except (
                SerfRefusedError
            ):  # without its leave nothing more is to be had on this connection
                await self.close()
                raise
        return replace(row, round_trips=self._round_trips(row))

    # --- coordinates -----------------------------------------------------------------------------

    async def _place(self, row: PolledNode) -> None:
        """Ask for one coordinate a poll, the agent's own first and then all in turn."""
        if not self._placed:
            return
        self._places = {name: c for name, c in self._places.items() if name in row.opinions}
        name = next((n for n in (row.name, *row.opinions) if n not in self._places), None)
        if name is None:
            name = next(iter(self._places))
            self._places[name] = self._places.pop(name)  # to the end: whose turn it was
        try:
            place = read(await self._ask("get-coordinate", {"Node": name}), SerfCoordinate)
        except SerfRefusedError:
            self._placed = False
            return
        self._places[name] = place.coord if place.ok and place.coord else Coordinate()

    def _round_trips(self, row: PolledNode) -> dict[NodeId, int]:
        own = self._places.get(row.name)
        if own is None:
            return {}
        found = {
            name: round_trip_us(own, self._places[name])
            for name in row.opinions
            if name != row.name and name in self._places
        }
        return {name: us for name, us in found.items() if us}

    # --- the connection --------------------------------------------------------------------------

    async def _open(self) -> None:
        host, port = host_of(self.address), port_of(self.address)
        try:
            async with asyncio.timeout(WITHIN_S):
                loop = asyncio.get_running_loop()
                found = await loop.getaddrinfo(host, port, type=socket.SOCK_STREAM)
                self.hosts = frozenset((host, *(str(each[4][0]) for each in found)))
                reader, writer = await asyncio.open_connection(host, port)
        except (OSError, UnicodeError) as error:
            why = "timed out" if isinstance(error, TimeoutError) else _reason(error)
            kind = "refused" if isinstance(error, ConnectionRefusedError) else "unreachable"
            raise SerfError(f"no Serf agent responds at {self.address} ({why})", kind) from None
        self._writer = writer
        self._talk = SerfProtocol()
        self._reading = asyncio.create_task(self._read(reader), name=f"serf {self.address}")
        await self._order("handshake", {"Version": 1})
        if self._key:
            await self._order("auth", {"AuthKey": self._key})
        else:  # who wants a key takes what follows a refused order for another order
            await self._ask("stats")
        self._old_until = asyncio.get_running_loop().time() + OLD_LINES_S
        self._monitor = self._seq + 1
        await self._order("monitor", {"LogLevel": "DEBUG"})

    async def _order(self, command: str, body: dict[str, object]) -> None:
        """For commands that are only acknowledged."""
        await self._say(command, body, answered=False)

    async def _ask(self, command: str, body: dict[str, object] | None = None) -> object:
        """For commands that are answered with a body."""
        return await self._say(command, body, answered=True)

    async def _say(self, command: str, body: dict[str, object] | None, *, answered: bool) -> object:
        assert command in ALLOWED, f"{command} is nothing that a reader says"
        writer = self._writer
        if writer is None or len(self._waiting) >= WAITING_MAX:
            raise self._closed_error()
        self._seq += 1
        answer: asyncio.Future[object] = asyncio.get_running_loop().create_future()
        self._waiting[self._seq] = answer
        self._talk.expect(self._seq, answered=answered, streams=command == "monitor")
        packed = encode({"Command": command, "Seq": self._seq})
        writer.write(packed + (encode(body) if body is not None else b""))
        try:
            async with asyncio.timeout(WITHIN_S):
                await writer.drain()
                return await answer
        except OSError as error:
            await self.close()
            if not isinstance(error, TimeoutError):
                raise self._closed_error() from None
            why = f"{self.address} {UNRESPONSIVE}: its agent is paused or hung"
            if not self.name:  # The server has not identified itself as a Serf agent yet.
                why += ", or this is not its RPC port (7373)"
            raise SerfError(why, "timeout") from None

    async def _read(self, reader: asyncio.StreamReader) -> None:
        gone = self._closed_error()
        try:
            while data := await reader.read(65_536):
                for answer in self._talk.feed(data):
                    self._answered(answer)
        except SerfProtocolError:
            gone = self._speaks_otherwise()
        except OSError:
            pass
        self._hung_up(gone)

    def _answered(self, answer: SerfAnswer) -> None:
        waiting = self._waiting.pop(answer.seq, None)
        if answer.error:
            sentence = f"the agent at {self.address} rejected the request: {answer.error}"
            kind: PollErrorKind = "other"
            if "auth" in answer.error.lower():
                kind = "auth"
                wants = "rejected the auth key" if self._key else "requires an auth key"
                sentence = f"the agent at {self.address} {wants}; use serf://HOST:PORT?auth=KEY"
            if waiting is not None:
                _fail(waiting, SerfRefusedError(sentence, kind))
        elif waiting is not None:
            if not waiting.done():
                waiting.set_result(answer.body)
        elif answer.seq == self._monitor and self.name:
            line = read(answer.body, SerfLogLine).log
            word = fact_in_log(line, self.name, clock.now())
            if word is not None and asyncio.get_running_loop().time() >= self._old_until:
                self._hear(word)

    def _speaks_otherwise(self) -> SerfError:
        short = f"the server at {self.address} is not a Serf agent"
        return SerfError(f"{short}; specify the agent's RPC port (7373)", "wrong-protocol", short)

    def _closed_error(self) -> SerfError:
        return SerfError(f"the agent at {self.address} closed the connection", "closed")

    def _hung_up(self, why: SerfError) -> None:
        waiting, self._waiting = list(self._waiting.values()), {}
        for answer in waiting:
            _fail(answer, why)
        writer, self._writer = self._writer, None
        if writer is not None:
            writer.close()

    async def close(self) -> None:
        reading, self._reading = self._reading, None
        self._hung_up(
            SerfError(f"masterless disconnected from the agent at {self.address}", "closed")
        )
        if reading is not None and reading is not asyncio.current_task():
            reading.cancel()
            await asyncio.wait([reading])


def host_of(address: str) -> str:
    return address.rpartition(":")[0].strip("[]")


def port_of(address: str) -> int:
    return int(address.rpartition(":")[2])


def _reason(error: OSError | UnicodeError) -> str:
    """In the system's words, without asyncio's."""
    if isinstance(error, UnicodeError):  # an empty part of it, or one over 63 letters
        return "invalid host name"
    return os.strerror(error.errno) if error.errno else error.strerror or str(error)


def _fail(answer: asyncio.Future[object], error: SerfError) -> None:
    if not answer.done():
        answer.set_exception(error)
        answer.exception()  # it is the asker's to raise; nobody may be there to
