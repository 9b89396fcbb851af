"""The RPC connection to one Serf agent.

The client sends only the commands in `ALLOWED`, which are all read-only. It also subscribes to the
agent's log, because Serf reports suspicions nowhere else.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from msgspec.msgpack import encode
from msgspec.structs import replace

from cluster.client.network.connections import open_streams, resolve_host
from cluster.client.network.routing import silence_causes
from cluster.observe.polling.errors import (
    UNRESPONSIVE,
    ErrorMessageTerms,
    PollError,
    PollErrorKind,
    closed_connection_causes,
    describe_os_error,
)
from cluster.observe.polling.poll import LoggedFact, PolledNode
from cluster.runtime import clock
from cluster.values.members import Address, NodeId
from masterless.adapters.serf.network import WarningLog
from masterless.adapters.serf.replies import (
    WAITING_MAX,
    Coordinate,
    SerfCoordinate,
    SerfLogLine,
    SerfMembers,
    SerfProtocol,
    SerfProtocolError,
    SerfResponse,
    SerfStats,
    build_polled_node,
    convert_body,
    parse_log_fact,
    printable_name,
    round_trip_us,
)

ALLOWED: Final = frozenset(
    {"handshake", "auth", "members", "stats", "get-coordinate", "monitor", "stop"}
)
"""The commands that the client can send. All of them are read-only."""
RESPONSE_TIMEOUT_S: Final = 1.5
"""Timeout for one response, in seconds. A slower agent counts as unresponsive in that poll."""
OLD_LINES_S: Final = 0.5
"""Seconds to ignore log lines after subscribing, because Serf first replays old lines."""
REPLAY_PAUSE_S: Final = 0.02
"""Seconds without a log line after which the replay counts as complete."""
TERMS: Final = ErrorMessageTerms("Serf agent", "serf")


class SerfError(PollError):
    """A failure to read a Serf agent."""

    def __init__(
        self, detail: str = "", kind: PollErrorKind = "other", short_detail: str = ""
    ) -> None:
        super().__init__(kind, detail)
        self.short = short_detail
        """A short form of `detail` for narrow terminals. Empty if there is none."""


class SerfRefusedError(SerfError):
    """Raised when the agent responds to a request with an error. The connection stays open."""


class SerfAgent:
    """An RPC client for one Serf agent, which uses a single connection."""

    def __init__(
        self,
        address: Address,
        auth_key: str,
        on_fact: Callable[[LoggedFact], None],
        on_change: Callable[[], None] = lambda: None,
    ) -> None:
        """Create a client for the Serf agent at `address`.

        `on_fact` is called with each fact found in the agent's log. `on_change` is called when the log
        shows a change in membership, and when the agent closes the connection.
        """
        self.address = address
        self.name = NodeId("")
        self.tags: dict[NodeId, dict[str, str]] = {}
        """The tags of every member, from this agent's latest response."""
        self.gossip_address = Address("")
        """The gossip address that the agent reports for itself."""
        self.encrypted = False
        self.unknown_part = ""
        """A description of the first entry of the member list that wasn't understood."""
        self.hosts = frozenset((host_of(address),))
        """The agent's host name and the IP addresses that it resolves to."""
        self.warnings = WarningLog()
        self._key = auth_key
        self._on_fact = on_fact
        self._on_change = on_change
        self._writer: asyncio.StreamWriter | None = None
        self._read_task: asyncio.Task[None] | None = None
        self._protocol = SerfProtocol()
        self._seq = 0
        self._pending: dict[int, asyncio.Future[object]] = {}
        self._monitor_seq = -1
        self._replay_until = 0.0
        self._coordinates: dict[NodeId, Coordinate] = {}
        self._has_coordinates = True
        """False if the agent runs with `disable_coordinates`."""

    async def fetch(self) -> PolledNode:
        """Request the agent's members, statistics and one coordinate. Raises SerfError if the agent
        can't be read.
        """
        try:
            if self._writer is None:
                await self._open()
            members = convert_body(await self._request("members"), SerfMembers).members
            stats = convert_body(await self._request("stats"), SerfStats)
            row = build_polled_node(members, stats, self.address)
            if row is None:
                raise SerfRefusedError(f"the agent at {self.address} does not report its name")
            self.name = row.name
            own_state = row.opinions.get(row.name)
            self.gossip_address = own_state.address if own_state else Address("")
            self.encrypted = stats.serf.get("encrypted") == "true"
            self.tags = {printable_name(m.name): m.tags for m in members if m.name}
            self.unknown_part = next(filter(None, (m.unsupported_reason for m in members)), "")
            await self._refresh_coordinate(row)
        except SerfProtocolError:
            raise self._wrong_protocol_error() from None
        return replace(row, round_trips=self._estimate_round_trips_us(row))

    # --- coordinates -----------------------------------------------------------------------------

    async def _refresh_coordinate(self, node: PolledNode) -> None:
        """Fetch the network coordinate of one member. The first call fetches the agent's own
        coordinate, and later calls rotate through all members.
        """
        if not self._has_coordinates:
            return
        self._coordinates = {
            name: c for name, c in self._coordinates.items() if name in node.opinions
        }
        name = next((n for n in (node.name, *node.opinions) if n not in self._coordinates), None)
        if name is None:
            name = next(iter(self._coordinates))
            # Move the member to the end of the rotation.
            self._coordinates[name] = self._coordinates.pop(name)
        try:
            response = convert_body(
                await self._request("get-coordinate", {"Node": name}), SerfCoordinate
            )
        except SerfRefusedError:
            self._has_coordinates = False
            return
        self._coordinates[name] = response.coord if response.ok and response.coord else Coordinate()

    def _estimate_round_trips_us(self, node: PolledNode) -> dict[NodeId, int]:
        own_coordinate = self._coordinates.get(node.name)
        if own_coordinate is None:
            return {}
        round_trips = {
            name: round_trip_us(own_coordinate, self._coordinates[name])
            for name in node.opinions
            if name != node.name and name in self._coordinates
        }
        return {name: us for name, us in round_trips.items() if us}

    # --- connection ------------------------------------------------------------------------------

    async def _open(self) -> None:
        host, port = host_of(self.address), port_of(self.address)
        try:
            async with asyncio.timeout(RESPONSE_TIMEOUT_S):
                self.hosts = await resolve_host(host)
                reader, writer = await open_streams(host, port)
        except (OSError, UnicodeError) as error:
            cause = "timed out" if isinstance(error, TimeoutError) else describe_os_error(error)
            kind = "refused" if isinstance(error, ConnectionRefusedError) else "unreachable"
            raise SerfError(f"no Serf agent responds at {self.address} ({cause})", kind) from None
        self._writer = writer
        self._protocol = SerfProtocol()
        self._read_task = asyncio.create_task(self._read_loop(reader), name=f"serf {self.address}")
        await self._request("handshake", {"Version": 1})
        if self._key:
            await self._request("auth", {"AuthKey": self._key})
        # An agent that requires a key would read a rejected command's body as the next command, so
        # first send a command without a body.
        else:
            await self._request("stats")
        self._replay_until = asyncio.get_running_loop().time() + OLD_LINES_S
        self._monitor_seq = self._seq + 1
        self.warnings = WarningLog()
        await self._request("monitor", {"LogLevel": "DEBUG"})
        await self._wait_for_replay()

    async def _wait_for_replay(self) -> None:
        """Wait for the old log lines, because a warning's age is known only after the last one."""
        lines = -1
        while (
            lines < self.warnings.lines and asyncio.get_running_loop().time() < self._replay_until
        ):
            lines = self.warnings.lines
            await asyncio.sleep(REPLAY_PAUSE_S)

    async def _request(self, command: str, body: dict[str, object] | None = None) -> object:
        """Send a command, and return the body of its response, or None if it has no body."""
        assert command in ALLOWED, f"{command} is not on the allow list of read-only commands"
        writer = self._writer
        if writer is None or len(self._pending) >= WAITING_MAX:
            raise self._closed_error()
        self._seq += 1
        future: asyncio.Future[object] = asyncio.get_running_loop().create_future()
        self._pending[self._seq] = future
        has_body = command in ("members", "stats", "get-coordinate")
        self._protocol.expect_response(self._seq, has_body=has_body, is_stream=command == "monitor")
        packed = encode({"Command": command, "Seq": self._seq})
        writer.write(packed + (encode(body) if body is not None else b""))
        try:
            async with asyncio.timeout(RESPONSE_TIMEOUT_S):
                await writer.drain()
                return await future
        except OSError as error:
            await self.close()
            if not isinstance(error, TimeoutError):
                raise self._closed_error() from None
            message = f"{self.address} {UNRESPONSIVE}: its agent is {silence_causes()}"
            if not self.name:  # The server has not identified itself as a Serf agent yet.
                message += ", or this is not its RPC port (7373)"
            raise SerfError(message, "timeout") from None

    async def _read_loop(self, reader: asyncio.StreamReader) -> None:
        error = self._closed_error()
        try:
            while data := await reader.read(65_536):
                for response in self._protocol.feed(data):
                    self._on_response(response)
        except SerfProtocolError:
            error = self._wrong_protocol_error()
        except OSError:
            pass
        if not self._pending:
            self._on_change()
        self._fail_pending_requests(error)

    def _on_response(self, response: SerfResponse) -> None:
        future = self._pending.pop(response.seq, None)
        if response.error:
            message = f"the agent at {self.address} rejected the request: {response.error}"
            kind: PollErrorKind = "other"
            if "auth" in response.error.lower():
                kind = "auth"
                problem = "rejected the auth key" if self._key else "requires an auth key"
                message = f"the agent at {self.address} {problem}; use --password-file FILE"
            if future is not None:
                _fail_future(future, SerfRefusedError(message, kind))
        elif future is not None:
            if not future.done():
                future.set_result(response.body)
        elif response.seq == self._monitor_seq:
            line = convert_body(response.body, SerfLogLine).log
            fact = parse_log_fact(line, self.name, clock.now())
            now_s = asyncio.get_running_loop().time()
            self.warnings.feed(line, now_s)
            if now_s < self._replay_until or not self.name:
                return
            if fact is not None:
                self._on_fact(fact)
            if fact is not None or "serf: EventMember" in line:
                self._on_change()

    def _wrong_protocol_error(self) -> SerfError:
        short = f"the server at {self.address} is not a Serf agent"
        return SerfError(f"{short}; specify the agent's RPC port (7373)", "wrong-protocol", short)

    def _closed_error(self) -> SerfError:
        short = f"the agent at {self.address} closed the connection"
        if self.name:
            return SerfError(short, "closed")
        causes = f"either this is not its RPC port, or {closed_connection_causes(TERMS)}"
        return SerfError(f"{short}; {causes}", "closed", short)

    def _fail_pending_requests(self, error: SerfError) -> None:
        futures, self._pending = list(self._pending.values()), {}
        for future in futures:
            _fail_future(future, error)
        writer, self._writer = self._writer, None
        if writer is not None:
            writer.close()

    async def close(self) -> None:
        read_task, self._read_task = self._read_task, None
        self._fail_pending_requests(
            SerfError(f"masterless disconnected from the agent at {self.address}", "closed")
        )
        if read_task is not None and read_task is not asyncio.current_task():
            read_task.cancel()
            await asyncio.wait([read_task])


def host_of(address: str) -> str:
    return address.rpartition(":")[0].strip("[]")


def port_of(address: str) -> int:
    return int(address.rpartition(":")[2])


def _fail_future(future: asyncio.Future[object], error: SerfError) -> None:
    if not future.done():
        future.set_exception(error)
        future.exception()  # Mark the exception as retrieved, because the caller may be gone.
