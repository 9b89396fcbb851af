"""The transport between nodes: UDP datagrams, and one bidirectional TCP connection per peer.

A datagram carries one probe or gossip packet. Oversized and malformed datagrams are dropped.

A connection is dialled on the first send and carries frames, with one write per event loop
iteration. If both peers dial at once, both prefer the connection from the lower address, which
preserves the message order. The other connection is closed once it is idle.

The way in which a connection fails is evidence for the failure detector: "refused" (nothing listens
on the port), "timeout" or "closed". A connection that closes unexpectedly is redialled immediately,
because a refused connection is the fastest reliable sign that a process was killed.

Packet loss doesn't close a connection. TCP retransmits with a backoff of up to two minutes, which
would keep a cluster split for that long after the network heals. A node therefore responds to
incoming traffic within `KEEPALIVE_INTERVAL_S`, with a `Hello` if it has nothing else to send. A
connection that gets no response for `RESPONSE_TIMEOUT_US` is closed and redialled. TCP keepalive
does the same for an idle connection.

On an encrypted connection, the handshake ends with a `Hello` in each direction, which authenticates
the names of both nodes. A packet is then sent only if it is meant for the node at the other end.

A node also dials every probed peer that sends datagrams but has no connection, so that
`Reachability` detects a blocked TCP port before a client's request fails.
"""

from __future__ import annotations

import asyncio
import errno
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Final, Literal, Protocol, Self, cast
from weakref import WeakSet

from msgspec.structs import replace

from cluster.config import CLIENT_FRAME_BYTES_MAX, PACKET_BYTES_MAX, SECOND
from cluster.effects import Response
from cluster.facts import DropReason
from cluster.inputs import Received, Requested, RequestId
from cluster.membership.members import NOBODY, Address, NodeId
from cluster.messages import (
    KINDS,
    ClientAnswer,
    ClientCall,
    Compound,
    Hello,
    Message,
    Packet,
    Ping,
    PushPull,
    ReadResponse,
    Refusal,
    ReplicaRead,
    ReplicaValue,
    ReplicaWrite,
    ReplicaWritten,
    RoomResponse,
    WriteResponse,
)
from cluster.runtime import clock
from cluster.runtime.addresses import format_address, mapped_host, parse_address, plain_host
from cluster.runtime.misdirected import is_http_client, misdirected_response
from cluster.runtime.node_log import LOG
from cluster.runtime.reachability import Reachability
from cluster.runtime.tcp_socket import SendQueue, enable_keepalive, endpoint, read_send_queue
from cluster.runtime.transport_faults import RETRANSMIT_US, TransportFaults
from cluster.wire import (
    COMPOUND_BYTES_MAX,
    DATAGRAM_MARK,
    GREETING,
    Deframer,
    MalformedMessageError,
    SealError,
    decode,
    encode,
    encode_compound,
    encode_frame,
    recover_valid_calls,
)

if TYPE_CHECKING:
    from cluster.encryption import Keyring, LinkSeal  # Importing it adds 30 ms to startup.


class CodedDetail(str):
    """An error message for a rejected packet, which also carries the error code for
    `Rejected.code`.

    This class is a string, so that receivers that need only the message can treat all rejections
    the same way.
    """

    __slots__ = ("code", "message")
    code: str
    message: str
    """The message as a plain string, which can be encoded."""

    def __new__(cls, message: str, code: str = "") -> Self:
        detail = super().__new__(cls, message)
        detail.message, detail.code = message, code
        return detail


NO_SECRET_HERE: Final = CodedDetail("uses a cluster secret, but this node has none", "no-secret")
OUTGOING_CUT: Final = "outgoing packet dropped by an injected cut"
INCOMING_CUT: Final = "incoming packet dropped by an injected cut"


class PacketReceiver(Protocol):
    """The receiver of incoming packets, from both UDP and TCP."""

    def arrived(self, packets: list[Received]) -> None:
        """Handle the packets from one socket read, in order."""
        ...

    def rejected(self, reason: DropReason, peer: str, detail: str) -> None:
        """Handle the report of a packet or connection that the transport dropped."""
        ...


class DatagramReceiver(PacketReceiver, Protocol):
    def datagram_from(self, name: NodeId, source: Address) -> None:
        """Record that a datagram arrived from a peer. This is called just before `arrived`."""
        ...


class Datagrams(asyncio.DatagramProtocol):
    """One node's UDP socket."""

    def __init__(
        self,
        listener: DatagramReceiver,
        faults: TransportFaults,
        ring: Keyring | None = None,
        reachability: Reachability | None = None,
        name: NodeId = NOBODY,
    ) -> None:
        self._reachability = reachability or Reachability()
        self._listener = listener
        self._seal = None if ring is None else ring.datagrams(self._put_sealed, name)
        self._faults = faults
        self.bytes_out = 0
        """Bytes sent since the caller last reset this counter."""
        self.sent_bytes = SentBytes()
        self._transport: asyncio.DatagramTransport | None = None
        self._bound_host = ""
        """The host that the socket is bound to."""

    def send(self, to: NodeId, address: Address, packet: Packet) -> None:
        destination = parse_address(address)
        if destination is None:
            self._listener.rejected("unknown", address, "invalid destination address")
            return
        data = encode(packet)
        self.sent_bytes.add(packet, len(data))
        if to and type(packet.body) is Ping:
            self._reachability.probe_sent(to, address)
        faults = self._faults
        if faults.active:
            if faults.is_cut(to, address, "out"):
                self._listener.rejected("cut", to or address, OUTGOING_CUT)
                return
            if faults.should_drop(to, address):
                self._listener.rejected(
                    "loss", to or address, "outgoing packet dropped by injected loss"
                )
                return
            delay_us = faults.delay_for_packet_us(to, address, stream=False)
            if delay_us:
                loop = asyncio.get_running_loop()
                loop.call_later(delay_us / 1e6, self._put, data, destination, to)
                return
        self._put(data, destination, to)

    def _put(self, data: bytes, destination: tuple[str, int], to: NodeId) -> None:
        self._put_sealed(
            data if self._seal is None else self._seal.seal(data, destination, to), destination
        )

    def _put_sealed(self, data: bytes, destination: tuple[str, int]) -> None:
        transport = self._transport
        if transport is None or transport.is_closing():
            return
        host, port = destination
        if self._bound_host == "::":
            host = mapped_host(host)
        elif (":" in host) != (":" in self._bound_host):
            families = ("IPv6", "IPv4") if ":" in host else ("IPv4", "IPv6")
            detail = "has an {} address, but this node sends from an {} address".format(*families)
            self._listener.rejected("family", format_address(*destination), detail)
            return
        self.bytes_out += len(data)
        transport.sendto(data, (host, port))

    def refresh(self, *, changed: bool) -> None:
        """Update the encryption state. Call this periodically, with `changed` set if the secrets
        changed.
        """
        if self._seal is not None:
            self._seal.refresh(changed=changed)

    def close(self) -> None:
        if self._transport is not None:
            self._transport.close()

    # --- asyncio callbacks ---------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.DatagramTransport", transport)
        self._bound_host = transport.get_extra_info("sockname")[0]

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
        sender_address = plain_host(addr[0]), addr[1]
        source = format_address(*sender_address)
        listener = self._listener
        try:
            plaintext = data if self._seal is None else self._seal.open(data, sender_address)
            if plaintext is None:
                return
            if len(plaintext) > PACKET_BYTES_MAX:
                listener.rejected(
                    "oversized", source, f"the datagram is too large ({len(data)} bytes)"
                )
                return
            packet = decode(plaintext)
        except SealError as error:
            # A node receives its own datagrams if it has taken over a dead member's address.
            reason = "unknown" if error.code == "reflected" else "secret"
            listener.rejected(reason, source, CodedDetail(str(error), error.code))
            return
        except MalformedMessageError as error:
            if self._seal is None and data[:1] == DATAGRAM_MARK:
                listener.rejected("secret", source, NO_SECRET_HERE)
            else:
                listener.rejected("malformed", source, str(error))
            return
        faults = self._faults
        if faults.active:
            if faults.is_cut(packet.sender, source, "in"):
                listener.rejected("cut", packet.sender or source, INCOMING_CUT)
                return
            if faults.should_drop(packet.sender, source):
                listener.rejected(
                    "loss", packet.sender or source, "incoming packet dropped by injected loss"
                )
                return
        listener.datagram_from(packet.sender, source)
        listener.arrived([Received(packet, source, len(data))])

    def error_received(self, exc: Exception) -> None:
        """Ignore a delivery error, because the protocol detects lost datagrams itself."""


COMPOUNDED: Final = frozenset(
    {ReplicaWrite, ReplicaWritten, ReplicaRead, ReplicaValue, ClientAnswer}
)
"""The kinds of messages that a node sends in a `Compound`."""


class SentBytes:
    """Counters of the encoded bytes sent on one channel, by message type.

    Bytes are counted during encoding, so the totals don't depend on tracing, and they include
    packets that an injected fault drops later. Greetings and responses to clients are not counted.
    """

    def __init__(self) -> None:
        self._bytes: dict[type[Message | Compound], int] = {}

    def add(self, packet: Packet, size: int) -> None:
        kind = type(packet.body)
        self._bytes[kind] = self._bytes.get(kind, 0) + size

    def frames(self, out: list[Packet | bytes], *, compound: bool) -> bytes:
        """Encode a batch of packets as frames and count their bytes. Pre-encoded frames are not
        counted.

        If `compound` is true, consecutive messages of the same type share one packet, which saves
        work at both ends.
        """
        frames: list[bytes] = []
        group: list[Packet] = []
        kind: type[Message | Compound] | None = None
        """Message type of the current group."""
        for item in out:
            if type(item) is Packet:
                if type(item.body) is kind and not item.traced and not item.claims:
                    group.append(item)
                    continue
                can_group = compound and not (item.traced or item.claims)
                kind = type(item.body) if can_group and type(item.body) in COMPOUNDED else None
                if group:
                    frames.append(self._encode_group(group))
                group = [item]
            else:
                if group:
                    frames.append(self._encode_group(group))
                frames.append(cast("bytes", item))
                group, kind = [], None
        if group:
            frames.append(self._encode_group(group))
        return b"".join(frames)

    def _encode_group(self, group: list[Packet]) -> bytes:
        framed = encode_frame(group[0]) if len(group) == 1 else encode_compound(group)
        if len(framed) > COMPOUND_BYTES_MAX and len(group) > 1:
            framed = b"".join(map(encode_frame, group))
        kind = type(group[0].body)
        self._bytes[kind] = self._bytes.get(kind, 0) + len(framed)
        return framed

    def take(self) -> dict[str, int]:
        """Return the bytes sent by message type since the last call, and reset the counters."""
        counts, self._bytes = self._bytes, {}
        return {KINDS[kind]: size for kind, size in counts.items()}


BACKLOG_BYTES_MAX: Final = 32 * 1_048_576
"""Maximum unsent bytes on one connection. The connection is aborted if it exceeds this limit."""


class FrameReader(Protocol):
    """The handler of a connection's frames. It may pass the connection to another reader."""

    def frames(self, stream: FramedStream, frames: list[memoryview], /) -> None:
        """Handle the frames that one socket read completed. The list is never empty."""
        ...

    def nonsense(self, stream: FramedStream, reason: DropReason, detail: str, /) -> None:
        """Handle invalid or unauthenticated data. The connection is closed afterwards."""
        ...

    def ended(self, stream: FramedStream, /) -> None:
        """Handle the closing of the connection by either side. This is called once."""
        ...


class FramedStream(asyncio.Protocol):
    """An incoming or outgoing TCP connection that carries length-prefixed frames."""

    def __init__(
        self,
        reader: FrameReader,
        made: Callable[[FramedStream], None] | None = None,
        ring: Keyring | None = None,
        sent: SentBytes | None = None,
        http_response: bytes = b"",
    ) -> None:
        self.reader = reader
        self._http_response = http_response
        """The response for an HTTP client. Empty once the other end is known not to be one."""
        self._misdirected = False
        self._sent = sent or SentBytes()
        self.greeted: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        """Resolves when the encryption handshake finishes, or on connect if there is no secret."""
        self._keyring = ring
        self._seal: LinkSeal | None = None
        self.source = ""
        """The remote address of the socket."""
        self.peer_name = NOBODY
        """The authenticated name of the node at the other end. Empty without encryption."""
        self.opened = 0
        """Time when the connection was established, in microseconds."""
        self.used = False
        """Whether any data was sent or received since this flag was last cleared."""
        self.heard = False
        """Whether a valid packet has arrived from the peer."""
        self.largest_write = 0
        """Size in bytes of the largest write that is not known to have been delivered."""
        self.stalled = False
        """Whether the kernel was repeatedly retransmitting a large segment at the last check."""
        self.unanswered = 0
        """Time of the first write since data was last received, or 0 if there was none."""
        self.owes_answer = False
        """Whether data has arrived since the last write."""
        self.silent = False
        """Whether the connection was closed because the peer stopped responding."""
        self.closed = False
        """Whether the connection is closed or closing. `FrameReader.ended` is called when it has
        closed.
        """
        self._on_connected = made
        self._transport: asyncio.Transport | None = None
        self._loop = asyncio.get_running_loop()
        # An incoming connection can come from anyone, so its first frame has a lower size limit.
        first_frame_limit = CLIENT_FRAME_BYTES_MAX if made is not None else None
        self._deframer = Deframer(first_frame_bytes_max=first_frame_limit)
        self.compound = False
        """Whether the other end accepts `Compound` packets."""
        self._out: list[Packet | bytes] = []
        """Packets and encoded frames to send at the end of this event loop iteration."""
        self._waiting_bytes = 0
        self._delayed_frames: deque[tuple[int, bytes]] = deque()
        self.held_until = 0
        """Time when the last frame that `write_late` delays is due."""
        self._release_next: asyncio.TimerHandle | None = None

    @property
    def to_itself(self) -> bool:
        """Whether the socket is connected to itself.

        This can happen on loopback if nothing listens on a port in the ephemeral range and the
        kernel selects that same port as the source.
        """
        transport = self._transport
        if transport is None:
            return False
        local = endpoint(transport, "sockname")
        return local is not None and local == endpoint(transport, "peername")

    def keep_alive(self) -> None:
        """Enable TCP keepalive, so that the kernel closes an idle connection if the network fails."""
        if self._transport is not None:
            enable_keepalive(self._transport)

    def send_queue(self) -> SendQueue | None:
        """Return the state of the kernel's send queue, if it is available."""
        return None if self._transport is None else read_send_queue(self._transport)

    def restrict(self, frame_bytes_max: int) -> None:
        """Lower the maximum size of incoming frames to `frame_bytes_max`."""
        self._deframer.restrict(frame_bytes_max)

    def write(self, packet: Packet | bytes) -> None:
        """Queue a packet or an encoded frame, to be sent at the end of this event loop iteration."""
        if self._delayed_frames:
            self.write_late(encode_frame(packet) if isinstance(packet, Packet) else packet, 0)
            return
        if self._out and self.unanswered:
            self._out.append(packet)
            return
        if not self._out:
            self._loop.call_soon(self._flush)
        self._out.append(packet)
        self.owes_answer = False
        if not self.unanswered:
            self.unanswered = clock.now()

    def write_answer(self, framed: bytes) -> None:
        """Queue a frame that doesn't require a response from the peer."""
        if not self._out:
            self._loop.call_soon(self._flush)
        self._out.append(framed)
        self.owes_answer = False

    def write_late(self, framed: bytes, late_us: int) -> None:
        """Send a frame after a delay. Later frames wait behind it, which preserves their order."""
        due = clock.now() + late_us
        self.held_until = max(self.held_until, due)
        self._delayed_frames.append((due, framed))
        self._waiting_bytes += len(framed)
        if self._waiting_bytes > BACKLOG_BYTES_MAX:
            self.abort()
        elif len(self._delayed_frames) == 1:
            self._release_next = self._loop.call_later(late_us / 1e6, self._release)

    def shorten_delays(self, late_us: int) -> None:
        """Shorten the delay of all frames queued by `write_late` to at most `late_us`."""
        if not self._delayed_frames or self._release_next is None:
            return
        latest = clock.now() + late_us
        self._delayed_frames = deque(
            (min(due, latest), framed) for due, framed in self._delayed_frames
        )
        self.held_until = min(self.held_until, latest)
        self._release_next.cancel()
        self._release()

    def close(self) -> None:
        """Flush the queued frames and close the connection."""
        if self._transport is not None and not self.closed:
            self._flush()
            self.closed = True
            self._transport.close()

    def abort(self) -> None:
        if self._transport is not None and not self.closed:
            self.closed = True
            self._transport.abort()

    def reject(self, reason: DropReason, detail: str) -> None:
        """Report invalid data to the reader, and abort the connection."""
        self.reader.nonsense(self, reason, detail)
        self.abort()

    def abort_if_unanswered(self, timeout_us: int) -> None:
        if 0 < self.unanswered < clock.now() - timeout_us:
            self.silent = True
            self.abort()

    def _release(self) -> None:
        now = clock.now()
        while self._delayed_frames:
            due, framed = self._delayed_frames[0]
            if due > now:
                self._release_next = self._loop.call_later((due - now) / 1e6, self._release)
                return
            self._delayed_frames.popleft()
            self._waiting_bytes -= len(framed)
            self.write_answer(framed)
            if not self.unanswered:
                self.unanswered = now

    def _flush(self) -> None:
        transport = self._transport
        # After a reset, the transport is closed one turn of the loop before `connection_lost` is called.
        if transport is None or self.closed or not self._out or transport.is_closing():
            self._out.clear()
            return
        if self._seal is not None and not self._seal.ready:
            return  # `data_received` flushes when the handshake completes.
        data = self._sent.frames(self._out, compound=self.compound)
        self._out.clear()
        if self._seal is not None:
            data = self._seal.seal(data)
        self.used = True
        if len(data) > self.largest_write:
            self.largest_write = len(data)
        transport.write(data)
        if transport.get_write_buffer_size() + self._waiting_bytes > BACKLOG_BYTES_MAX:
            self.abort()

    def _write_greeting(self, data: bytes) -> None:
        if self._transport is not None and not self._transport.is_closing():
            self._transport.write(data)

    # --- asyncio callbacks ---------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self.opened = clock.now()
        remote = endpoint(transport, "peername")
        self.source = format_address(*remote) if remote else ""
        if self._keyring is None:
            self.greeted.set_result(None)
        else:
            self._seal = self._keyring.link(
                self._write_greeting, dialled=self._on_connected is None
            )
            self._seal.begin()
            if self._seal.ready:
                self.greeted.set_result(None)
        if self._on_connected is not None:
            self._on_connected(self)

    def data_received(self, data: bytes) -> None:
        if self._http_response and self._reject_http_client(data):
            return
        self.used = True
        self.unanswered = 0
        try:
            frames = self._deframer.feed(data) if self._seal is None else self._decrypt_frames(data)
        except SealError as error:
            self.reader.nonsense(self, "secret", CodedDetail(str(error), error.code))
            self.close()
            return
        except MalformedMessageError as error:
            if self._seal is None and data.startswith(GREETING):
                self.reject("secret", NO_SECRET_HERE)
            else:
                self.reject("oversized", str(error))
            return
        if frames:
            self.reader.frames(self, frames)
        else:
            self.owes_answer = True  # Acknowledge progress on a partially received frame.

    def _reject_http_client(self, data: bytes) -> bool:
        """Respond if the connection is from an HTTP client, and return whether it is.

        The rest of the request is discarded until the client disconnects or the timeout expires.
        Closing a socket with unread data would reset the connection, and the response would be lost.
        """
        if self._misdirected:
            return True
        if self._transport is None or not is_http_client(data):
            self._http_response = b""
            return False
        self._misdirected = True
        self._transport.write(self._http_response)
        with suppress(OSError):  # The client might have disconnected already.
            self._transport.write_eof()
        self.reader.nonsense(self, "unknown", "sent an HTTP request to the gossip port")
        return True

    def _decrypt_frames(self, data: bytes) -> list[memoryview]:
        """Decrypt incoming bytes, and return the frames that they complete."""
        seal = self._seal
        assert seal is not None
        plain = seal.open(data)
        frames = self._deframer.feed(plain) if plain else []
        if seal.ready and not self.greeted.done():
            self.greeted.set_result(None)
            self._flush()
        return frames

    @property
    def encrypted(self) -> bool:
        return self._seal is not None and self._seal.encrypted

    @property
    def revoked(self) -> bool:
        """Whether the connection is encrypted with a secret that has been revoked."""
        return self._seal is not None and self._seal.revoked

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002
        if not self.greeted.done():
            self.greeted.set_result(None)
        self.closed = True
        self._out.clear()
        self._delayed_frames.clear()
        self.reader.ended(self)


QUEUE_BYTES_MAX: Final = 24 * 1_048_576
"""Maximum bytes queued for a peer while connecting. Further frames are dropped."""


class PeerLink:
    """The connection state for one peer. It holds up to two TCP connections, one in each direction.
    It also queues frames until a connection is established.
    """

    __slots__ = (
        "_dials_first",
        "_queued_bytes",
        "accepted",
        "address",
        "answers",
        "dialled",
        "dialling",
        "heard",
        "name",
        "not_before",
        "queue",
        "stream",
    )

    def __init__(self, address: Address, ours: Address) -> None:
        self.address = address
        self.name = NodeId("")
        """The peer's node name, or "" until it is known."""
        self.dialled: FramedStream | None = None
        self.accepted: FramedStream | None = None
        self.stream: FramedStream | None = None
        """The preferred connection for sending."""
        self.answers = False
        """Whether the peer acknowledges all incoming traffic (`Hello.answers`)."""
        self.dialling = False
        self.heard = False
        """Whether a frame has arrived since the last periodic check."""
        self.not_before = 0
        """Earliest time for the next connection attempt after a failure."""
        self.queue: list[tuple[bytes, NodeId]] = []
        """Frames that wait for a connection, each with the only node that may receive it."""
        self._queued_bytes = 0
        self._dials_first = ours < address

    def add(self, stream: FramedStream, *, dialled: bool) -> FramedStream | None:
        """Add a connection, and return the previous connection in the same direction, if any."""
        if dialled:
            old, self.dialled = self.dialled, stream
        else:
            old, self.accepted = self.accepted, stream
        self._choose()
        return old

    def remove(self, stream: FramedStream) -> bool:
        """Remove a connection, and return whether it was the last connection to this peer."""
        if self.dialled is stream:
            self.dialled = None
        elif self.accepted is stream:
            self.accepted = None
        else:
            return False
        self._choose()
        return self.stream is None

    def spare(self) -> FramedStream | None:
        """Return the outgoing connection to this peer if it is no longer needed, or None otherwise.
        It isn't needed if there is also an incoming connection, and both nodes prefer that one.
        """
        return self.dialled if self.accepted is not None and not self._dials_first else None

    def close_spare_when_idle(self) -> None:
        if (spare := self.spare()) is not None:
            asyncio.get_running_loop().call_later(IDLE_S, self._close_spare, spare)

    def _close_spare(self, stream: FramedStream) -> None:
        if stream.closed or self.spare() is not stream:
            return
        if stream.used:
            stream.used = False
            self.close_spare_when_idle()
        else:
            stream.close()

    def enqueue(self, framed: bytes, recipient: NodeId = NOBODY) -> bool:
        """Queue a frame until a connection is established. Return False if the queue is full."""
        if self._queued_bytes + len(framed) > QUEUE_BYTES_MAX:
            return False
        self.queue.append((framed, recipient))
        self._queued_bytes += len(framed)
        return True

    def take_queue(self, name: NodeId = NOBODY) -> list[bytes]:
        """Empty the queue, and return its frames. If `name` is given, omit the frames that are
        meant for another node.
        """
        queue, self.queue = self.queue, []
        self._queued_bytes = 0
        return [framed for framed, to in queue if not name or to in (name, NOBODY)]

    def _choose(self) -> None:
        first, second = self.dialled, self.accepted
        if not self._dials_first:
            first, second = second, first
        self.stream = first or second


DIAL_TIMEOUT_S: Final = 1.0
HANDSHAKE_TIMEOUT_S: Final = 3.0
"""Timeout for the encryption handshake, in seconds. It allows for a heavily loaded peer."""
DIAL_AGAIN_US: Final = 100_000
"""Delay before redialling after a failure, so that each send doesn't cause its own attempt."""
KEEPALIVE_INTERVAL_S: Final = 0.5
"""Seconds within which a node acknowledges incoming traffic, with a `Hello` if necessary."""
MISSED_US: Final = SECOND
"""Response delay after which an outgoing connection is closed if the peer opens a new one."""
RESPONSE_TIMEOUT_US: Final = 3 * SECOND
"""Time without a response after which a connection is closed and redialled. A lower value would
disconnect slow peers, and a higher value would delay recovery from a network partition.
"""
STALL_US: Final = SECOND
"""Lateness of the periodic check which indicates that this process was paused. Responses from peers
may then still be unread.
"""
DIAL_LOST_US: Final = 200_000
"""Duration after which a connection attempt has probably lost its SYN packet."""
CHECK_AGAIN_US: Final = 500_000
"""Pause after a failed dial before the next dial that only checks whether TCP passes."""
LARGE_BYTES: Final = 536
"""Segment size in bytes that every IPv4 path carries (RFC 9293, 3.7.1)."""
STALLED_RETRANSMISSIONS: Final = 2
"""Consecutive retransmissions after which a segment counts as stalled."""
IDLE_S: Final = 5.0
IDENTIFY_TIMEOUT_S: Final = 10.0
"""Seconds within which an incoming connection must identify itself as a node or a client."""
STREAMS_MAX: Final = 1_024
PEERS_MAX: Final = 4_096
PROVEN_US: Final = SECOND
"""Minimum lifetime of a connection that is redialled on closing even though it received nothing."""

LossReason = Literal["closed", "refused", "timeout"]
_DIAL_ERRORS: Final[dict[int | None, str]] = {
    **dict.fromkeys((errno.EMFILE, errno.ENFILE), "too-many-files"),
    **dict.fromkeys((errno.EHOSTUNREACH, errno.ENETUNREACH, errno.EACCES, errno.EPERM), "refused"),
    errno.ECONNRESET: "closed",
}
"""The `PathProblem.error` for each errno that `LossReason` does not distinguish from a timeout."""


class LinkEvents(PacketReceiver, Protocol):
    """The receiver of connection events. The driver implements it."""

    def link_lost(self, address: Address, reason: LossReason) -> None:
        """Handle the loss of the last connection to a peer, or a failed connection attempt."""
        ...

    def client(self, stream: FramedStream) -> FrameReader | None:
        """Return a frame reader for a new client connection, or None if the client limit is
        reached.
        """
        ...


def _required_recipient(to: NodeId, packet: Packet) -> NodeId:
    """Return the only node that may receive a packet, or `NOBODY` if any member may.

    A push/pull request is meant for whichever member has the address now. Nodes that have exchanged
    their addresses find each other in this way.
    """
    return NOBODY if type(packet.body) is PushPull and not packet.body.answer else to


class _Introduction:
    """The `FrameReader` of a dialled, encrypted connection until the peer has sent its name."""

    def __init__(self, next_reader: FrameReader) -> None:
        self.next_reader = next_reader
        self.received: list[memoryview] = []
        self.finished = asyncio.Event()

    def frames(self, stream: FramedStream, frames: list[memoryview]) -> None:
        if not self.received:
            with suppress(MalformedMessageError):
                stream.peer_name = decode(frames[0]).sender
            if not stream.peer_name:
                stream.reject("unknown", "did not identify itself as a node")
        self.received += frames
        self.finished.set()

    def nonsense(self, stream: FramedStream, reason: DropReason, detail: str) -> None:
        self.next_reader.nonsense(stream, reason, detail)

    def ended(self, _stream: FramedStream) -> None:
        self.finished.set()


async def _await_handshake(stream: FramedStream, step: Awaitable[object]) -> None:
    try:
        async with asyncio.timeout(HANDSHAKE_TIMEOUT_S):
            await step
    except BaseException:
        stream.abort()
        raise


class Dialler:
    """Opens a node's outgoing connections. `greeting` returns the node's encoded `Hello`."""

    def __init__(
        self,
        new_stream: Callable[[], FramedStream],
        greeting: Callable[[], bytes],
        faults: TransportFaults,
    ) -> None:
        self._new_stream = new_stream
        self._greeting = greeting
        self._faults = faults
        self._attempts: dict[PeerLink, tuple[int, asyncio.Task[FramedStream]]] = {}
        """The start time and task of each connection attempt in progress."""

    async def connect(self, peer: PeerLink) -> tuple[FramedStream, list[memoryview]]:
        """Connect to a peer, and return the connection and the frames that have already arrived."""
        stream = await self._attempt(peer)
        stream.write(self._greeting())
        if stream.closed or not stream.encrypted:
            return stream, []
        introduction = stream.reader = _Introduction(stream.reader)
        await _await_handshake(stream, introduction.finished.wait())
        stream.reader = introduction.next_reader
        return stream, introduction.received

    def restart_if_stuck(self, name: NodeId, address: Address) -> None:
        """Restart a connection attempt that seems to have lost its SYN packet. TCP would retransmit
        that packet only after one second, when the attempt times out.
        """
        for peer, (started_at, attempt) in self._attempts.items():
            if peer.name == name or peer.address == address:
                if clock.now() - started_at > DIAL_LOST_US:
                    attempt.cancel()
                return

    async def _attempt(self, peer: PeerLink) -> FramedStream:
        """Connect to a peer. Retry once if `restart_if_stuck` cancels the first attempt."""
        first = asyncio.get_running_loop().create_task(self._connect(peer))
        self._attempts[peer] = clock.now(), first
        try:
            await asyncio.wait((first,))
        except asyncio.CancelledError:
            first.cancel()
            await asyncio.wait((first,))
            if not first.cancelled() and first.exception() is None:
                first.result().abort()  # The connection was just established and has no owner.
            raise
        finally:
            del self._attempts[peer]
        return await self._connect(peer) if first.cancelled() else first.result()

    async def _connect(self, peer: PeerLink) -> FramedStream:
        host, port = parse_address(peer.address) or ("", 0)
        if self._faults.is_severed(peer.name, peer.address):
            await asyncio.sleep(DIAL_TIMEOUT_S)
            raise TimeoutError
        loop = asyncio.get_running_loop()
        async with asyncio.timeout(DIAL_TIMEOUT_S):
            _, stream = await loop.create_connection(self._new_stream, host, port)
        await _await_handshake(stream, stream.greeted)
        if stream.to_itself:
            stream.abort()
            raise ConnectionRefusedError
        return stream


class LinkMonitor:
    """Periodically checks the connections in `peer_by_stream` that belong to a peer."""

    def __init__(
        self,
        peer_by_stream: dict[FramedStream, PeerLink | None],
        greeting: Callable[[], bytes],
        faults: TransportFaults,
        reachability: Reachability,
    ) -> None:
        self._peer_by_stream = peer_by_stream
        self._greeting = greeting
        self._faults = faults
        self._reachability = reachability
        self._stopped = False
        self._check_due = 0
        self._check_timer: asyncio.TimerHandle | None = None

    def watch(self, stream: FramedStream, peer: PeerLink) -> None:
        """Assign a connection to a peer, and start the periodic check if it is not running yet."""
        self._peer_by_stream[stream] = peer
        stream.keep_alive()
        if self._check_timer is None:
            self._check_due = clock.now()
            self._check_connections()

    def stop(self) -> None:
        self._stopped = True
        if self._check_timer is not None:
            self._check_timer.cancel()

    def _check_connections(self) -> None:
        """Send pending acknowledgements, and close the connections whose peers stopped responding."""
        if self._stopped:
            return
        now = clock.now()
        was_paused = now - self._check_due > STALL_US
        for stream, peer in list(self._peer_by_stream.items()):
            if peer is None:
                continue
            self._record_traffic(stream, peer, now)
            cut = self._faults.is_cut(peer.name, peer.address, "out")
            if stream.owes_answer and peer.answers and not cut:
                stream.write_answer(self._greeting())
            if was_paused and stream.unanswered:
                stream.unanswered = now  # The response may still be in the socket buffer.
            elif peer.answers:
                stream.abort_if_unanswered(RESPONSE_TIMEOUT_US)
        self._check_due = now + int(KEEPALIVE_INTERVAL_S * SECOND)
        self._check_timer = asyncio.get_running_loop().call_later(
            KEEPALIVE_INTERVAL_S, self._check_connections
        )

    def _record_traffic(self, stream: FramedStream, peer: PeerLink, now: int) -> None:
        """Report a connection's traffic since the last check to the `Reachability` detector."""
        if peer.heard:
            peer.heard = False
            self._reachability.tcp_received(peer.name, now)
        if stream.largest_write <= LARGE_BYTES or (queue := stream.send_queue()) is None:
            return
        segment_bytes = min(stream.largest_write, queue.segment_bytes_max)
        stream.stalled = (
            queue.retransmissions >= STALLED_RETRANSMISSIONS
            and queue.unacknowledged_bytes > LARGE_BYTES
        )
        if stream.stalled:
            self._reachability.write_stalled(peer.name, segment_bytes, stream.opened, now)
        elif not queue.unacknowledged_bytes:
            stream.largest_write = 0
            self._reachability.write_delivered(peer.name, segment_bytes)


class PeerLinks:
    """The manager of all TCP connections of one node."""

    def __init__(
        self,
        ours: Address,
        hello: Packet,
        board: LinkEvents,
        faults: TransportFaults,
        ring: Keyring | None = None,
        reachability: Reachability | None = None,
    ) -> None:
        self._reachability = reachability or Reachability()
        self._keyring = ring
        self._own_address = ours
        self._cluster = hello.cluster
        self._hello = hello
        self._identity = ""
        """The cluster identity in the packet that this node sent last."""
        self._events = board
        self._faults = faults
        self._peers: dict[Address, PeerLink] = {}
        self._peer_by_stream: dict[FramedStream, PeerLink | None] = {}
        """The peer of each open connection, except clients'. None means that it is not identified
        yet.
        """
        self._clients: WeakSet[FramedStream] = WeakSet()
        self._dials: set[asyncio.Task[None]] = set()
        self._closing = False
        self._dialler = Dialler(self._new_outgoing_stream, self._greeting, faults)
        self._monitor = LinkMonitor(
            self._peer_by_stream, self._greeting, faults, self._reachability
        )
        self.sent_bytes = SentBytes()
        self.http_address = ""
        """The address to suggest to HTTP clients. Empty if it is unknown."""

    # --- sending -------------------------------------------------------------------------------

    def send(self, to: NodeId, address: Address, packet: Packet) -> None:
        """Send a packet to `address` over TCP, connecting first if necessary."""
        peer = self._peers.get(address) or self._new_peer(address)
        if peer is None:
            return
        if to:
            peer.name = to
        self._identity = packet.identity
        faults = self._faults
        stream = peer.stream
        if stream is not None:
            if stream.peer_name and stream.peer_name != to and _required_recipient(to, packet):
                detail = f"outgoing packet for {to} dropped: {stream.peer_name} has this address"
                self._events.rejected("unknown", address, detail)
                return
            if not faults.active:
                stream.write(packet)
                return
        framed = encode_frame(packet)
        self.sent_bytes.add(packet, len(framed))
        if stream is None:
            if peer.enqueue(framed, _required_recipient(to, packet)) and not peer.dialling:
                self._dial(peer)
        elif faults.is_cut(peer.name, address, "out"):
            self._events.rejected("cut", peer.name or address, OUTGOING_CUT)
        elif delay_us := self._injected_delay_us(peer, stream):
            stream.write_late(framed, delay_us)
        else:
            stream.write(framed)

    def _injected_delay_us(self, peer: PeerLink, stream: FramedStream) -> int:
        """Return how long injected network faults delay the next frame, in microseconds.

        Simulated packet loss applies only to the first waiting frame, because later frames wait for
        its retransmission and then leave together. Otherwise, a busy connection would stall where a
        real one doesn't.
        """
        faults = self._faults
        delay = faults.delay_for_packet_us(peer.name, peer.address, stream=False)
        if stream.held_until > clock.now() + delay:
            return delay
        return faults.delay_for_packet_us(peer.name, peer.address, stream=True)

    def faults_changed(self) -> None:
        """Shorten the pending delays of connections whose injected faults were healed.

        Real TCP recovers at its next retransmission. If queued frames kept their delays, they would
        block the connection for seconds after the heal.
        """
        for stream, peer in self._peer_by_stream.items():
            if peer is not None and not self._faults.slows(peer.name, peer.address):
                stream.shorten_delays(RETRANSMIT_US)

    def streams(self) -> list[FramedStream]:
        return list(self._peer_by_stream)

    @property
    def stream_count(self) -> int:
        return len(self._peer_by_stream)

    def accept(self) -> FramedStream:
        """Create the protocol object for an incoming connection."""
        response = misdirected_response(self.http_address if self._keyring is None else "")
        return FramedStream(self, self._on_accepted, self._keyring, self.sent_bytes, response)

    def close_revoked(self) -> None:
        """Abort the connections that use a revoked secret. Peers and clients then reconnect."""
        for stream in (*self.streams(), *self._clients):
            if stream.revoked:
                stream.abort()

    async def close(self) -> None:
        """Flush and close all connections, without reporting them as lost."""
        self._closing = True
        self._monitor.stop()
        for dial in self._dials:
            dial.cancel()
        if self._dials:
            await asyncio.gather(*self._dials, return_exceptions=True)
        for stream in (*self._peer_by_stream, *self._clients):
            stream.close()

    # --- dialling ------------------------------------------------------------------------------

    def _new_peer(self, address: Address) -> PeerLink | None:
        if parse_address(address) is None:
            self._events.rejected("unknown", address, "invalid peer address")
            return None
        if len(self._peers) >= PEERS_MAX:
            for idle in [a for a, p in self._peers.items() if p.stream is None and not p.dialling]:
                del self._peers[idle]
        if len(self._peers) >= PEERS_MAX:
            self._events.rejected("overload", address, "too many peers")
            return None
        peer = self._peers[address] = PeerLink(address, self._own_address)
        return peer

    def _new_outgoing_stream(self) -> FramedStream:
        return FramedStream(self, None, self._keyring, self.sent_bytes)

    def _dial(self, peer: PeerLink, *, check_only: bool = False) -> None:
        if self._closing:
            return
        peer.dialling = True
        task = asyncio.get_running_loop().create_task(self._run_dial(peer, check_only=check_only))
        self._dials.add(task)
        task.add_done_callback(self._dials.discard)

    async def _run_dial(self, peer: PeerLink, *, check_only: bool) -> None:
        """Wait for the backoff delay, connect to the peer, and handle the result."""
        wait_us = peer.not_before - clock.now()
        if wait_us > 0:
            await asyncio.sleep(wait_us / 1e6)
        try:
            stream, received = await self._dialler.connect(peer)
        except OSError as error:
            reason = "refused" if isinstance(error, ConnectionRefusedError) else "timeout"
            self._on_dial_failed(
                peer, reason, _DIAL_ERRORS.get(error.errno, ""), check_only=check_only
            )
        except Exception:
            # A dial changes no state of the node, so the node can continue.
            LOG.exception("could not connect to %s because of an internal error:", peer.address)
            self._on_dial_failed(peer, "closed", check_only=check_only)
        else:
            self._on_dial_succeeded(peer, stream, received)

    def on_peer_datagram(self, name: NodeId, address: Address) -> None:
        """Handle a datagram from a peer, which shows that the path to the peer works."""
        if (probed_at := self._reachability.datagram_received(name)) is not None:
            self._check_tcp(name, probed_at)
        self._dialler.restart_if_stuck(name, address)

    def _check_tcp(self, name: NodeId, address: Address) -> None:
        """Test whether TCP works to a peer that is reachable over UDP, by opening a connection. Do
        nothing if a connection exists or was attempted recently.
        """
        peer = self._peers.get(address) or self._new_peer(address)
        if peer is None or peer.stream is not None or peer.dialling or address == self._own_address:
            return
        if clock.now() >= peer.not_before + CHECK_AGAIN_US:
            peer.name = name
            self._dial(peer, check_only=True)

    def _on_dial_succeeded(
        self, peer: PeerLink, stream: FramedStream, received: list[memoryview]
    ) -> None:
        peer.dialling = False
        if stream.closed:
            self._on_dial_failed(peer, "closed")
            return
        self._monitor.watch(stream, peer)
        peer.add(stream, dialled=True)
        cut = self._faults.is_cut(peer.name, peer.address, "out")
        for framed in peer.take_queue(stream.peer_name):
            if not cut:
                stream.write(framed)
        peer.close_spare_when_idle()
        if received:
            self.frames(stream, received)

    def _on_dial_failed(
        self, peer: PeerLink, reason: LossReason, error: str = "", *, check_only: bool = False
    ) -> None:
        peer.dialling = False
        peer.not_before = clock.now() + DIAL_AGAIN_US
        if peer.stream is not None:
            # The peer has connected in the meantime, so send the queued frames on that connection.
            for framed in peer.take_queue(peer.stream.peer_name):
                peer.stream.write(framed)
            return
        dropped = peer.take_queue()
        self._record_failure(peer, error or reason)
        if reason == "refused":
            peer.answers = False  # The peer may restart with an older release.
        if dropped or not check_only:
            self._events.link_lost(peer.address, reason)

    def _record_failure(self, peer: PeerLink, error: str) -> None:
        peer.heard = False
        self._reachability.tcp_failed(peer.name, error, clock.now())

    # --- incoming frames (`FrameReader`) -------------------------------------------------------

    def frames(self, stream: FramedStream, frames: list[memoryview]) -> None:
        peer, faults = self._peer_by_stream.get(stream), self._faults
        arrived: list[Received] = []
        for index, data in enumerate(frames):
            try:
                packet = decode(data)
            except MalformedMessageError as error:
                self._events.rejected("malformed", stream.source, str(error))
                continue
            if peer is None:
                self._identify_connection(stream, packet, frames[index:])
                return
            stream.heard = True
            if packet.sender:
                peer.name = packet.sender
            if faults.active and faults.is_cut(packet.sender, peer.address, "in"):
                self._events.rejected("cut", packet.sender or peer.address, INCOMING_CUT)
            elif type(packet.body) is Hello:
                peer = self._on_hello(stream, peer, packet.body)
            else:
                arrived.append(Received(packet, peer.address, len(data)))
        if peer is not None:
            peer.heard = True
        if arrived:
            stream.owes_answer = True
            self._events.arrived(arrived)

    def nonsense(self, stream: FramedStream, reason: DropReason, detail: str) -> None:
        self._events.rejected(reason, stream.source, detail)

    def ended(self, stream: FramedStream) -> None:
        """Handle a closed connection. If it was the peer's last one, report the loss and redial."""
        peer = self._peer_by_stream.pop(stream, None)
        if peer is None or not peer.remove(stream) or self._closing:
            return
        if self._faults.active and self._faults.is_severed(peer.name, peer.address):
            return  # An injected cut also hides the closing of a connection.
        reason: LossReason = "timeout" if stream.silent else "closed"
        if not stream.heard and not stream.stalled:
            self._record_failure(peer, reason)
        self._events.link_lost(peer.address, reason)
        if not peer.dialling and (stream.heard or clock.now() - stream.opened > PROVEN_US):
            self._dial(peer)

    # --- identifying incoming connections ------------------------------------------------------

    def _on_accepted(self, stream: FramedStream) -> None:
        if len(self._peer_by_stream) >= STREAMS_MAX or self._closing:
            stream.abort()
            return
        self._peer_by_stream[stream] = None
        asyncio.get_running_loop().call_later(IDENTIFY_TIMEOUT_S, self._expire, stream)

    def _expire(self, stream: FramedStream) -> None:
        if self._peer_by_stream.get(stream, stream) is None:
            stream.abort()

    def _identify_connection(
        self, stream: FramedStream, packet: Packet, frames: list[memoryview]
    ) -> None:
        """Determine whether an incoming connection is from a node or a client. The decision is
        based on `packet`, which is the decoded first element of `frames`.
        """
        if stream not in self._peer_by_stream:
            # A dial reached a program that sends first, which no node does.
            stream.reject("unknown", "sent a packet before this node's greeting")
            return
        if packet.cluster not in ("", self._cluster):
            theirs = f"{packet.sender or 'a client'} belongs to cluster {packet.cluster[:64]}"
            stream.reject("foreign", f"{theirs}, but this node belongs to {self._cluster}")
            return
        match packet.body:
            case Hello() as hello:
                self._accept_peer(stream, packet.sender, hello)
                if len(frames) > 1 and not stream.closed:
                    self.frames(stream, frames[1:])
            case ClientCall():
                del self._peer_by_stream[stream]
                reader = self._events.client(stream)
                if reader is None:
                    stream.abort()
                    return
                stream.reader = reader
                self._clients.add(stream)
                stream.restrict(CLIENT_FRAME_BYTES_MAX)
                reader.frames(stream, frames)
            case _:
                stream.reject("unknown", "did not identify itself as a node or a client")

    def _accept_peer(self, stream: FramedStream, name: NodeId, hello: Hello) -> None:
        address = hello.address
        peer = None if address == self._own_address else self._peers.get(address)
        if peer is None and address != self._own_address:
            peer = self._new_peer(address)
        if peer is None:
            stream.abort()
            return
        peer.name = name
        if stream.encrypted:
            stream.peer_name = name
        peer.answers = hello.answers
        stream.compound = hello.compound
        self._monitor.watch(stream, peer)
        if hello.answers:
            stream.write_answer(self._greeting())
        replaced = peer.add(stream, dialled=False)
        if replaced is not None:
            self._peer_by_stream.pop(replaced, None)
            replaced.abort()
        if peer.dialled is not None:
            peer.dialled.abort_if_unanswered(MISSED_US)  # The peer has abandoned this connection.
        peer.close_spare_when_idle()

    def _on_hello(self, stream: FramedStream, peer: PeerLink, hello: Hello) -> PeerLink:
        """Handle a peer's `Hello`, and return the link for the address that the peer advertises.

        That address can differ from the dialled one, for example behind a load balancer or NAT. The
        connection then moves to the link for the advertised address.
        """
        if hello.address not in (peer.address, self._own_address):
            advertised_link = self._peers.get(hello.address) or self._new_peer(hello.address)
            if advertised_link is not None:
                dialled = peer.dialled is stream
                peer.remove(stream)
                self._peer_by_stream[stream] = advertised_link
                replaced = advertised_link.add(stream, dialled=dialled)
                if replaced is not None:
                    self._peer_by_stream.pop(replaced, None)
                    replaced.close()
                advertised_link.name, peer = peer.name, advertised_link
        peer.answers = hello.answers
        stream.compound = hello.compound
        return peer

    def readdress(self, ours: Address) -> None:
        """Change this node's advertised address, and announce it to the connected peers."""
        self._own_address = ours
        self._hello = replace(self._hello, body=Hello(ours, answers=True, compound=True))
        for stream, peer in self._peer_by_stream.items():
            if peer is not None and peer.answers:
                stream.write_answer(self._greeting())

    def _greeting(self) -> bytes:
        return encode_frame(replace(self._hello, identity=self._identity))


CALLS_OPEN_MAX: Final = 1_024

_CLIENT_RESPONSE_TYPES: Final = (ReadResponse, WriteResponse, RoomResponse, Refusal)
"""Response types that can be sent to clients. An inline union would be rebuilt for each response,
which costs as much as encoding it.
"""
_OVERLOAD: Final = Refusal(
    503,
    "overload",
    f"The request was rejected because {CALLS_OPEN_MAX} requests are already pending on "
    "this connection.",
)


class AnswerReceiver(Protocol):
    """The receiver of responses to submitted requests."""

    def answer(self, request_id: RequestId, response: Response, /) -> None:
        """Handle the response to a request. This is called once per request."""
        ...


class RequestSink(Protocol):
    """The interface for submitting requests to a node. The driver implements it."""

    def next_request(self) -> RequestId: ...

    def ask(self, requests: list[Requested], asker: AnswerReceiver) -> None:
        """Submit a batch of requests. The responses go to `asker`, possibly before this method
        returns.
        """
        ...

    def abandon(self, request_id: RequestId) -> None:
        """Cancel a request whose client no longer waits for the response."""
        ...

    def client_gone(self) -> None: ...

    def rejected(self, reason: DropReason, peer: str, detail: str) -> None: ...


class ClientConnection:
    """A client's TCP connection to the node. It implements `FrameReader` and `AnswerReceiver`."""

    def __init__(
        self, stream: FramedStream, desk: RequestSink, cluster: str, name: NodeId, epoch: int
    ) -> None:
        self._stream = stream
        self._node = desk
        self._cluster = cluster
        self._name = name
        self._epoch = epoch
        self._open: dict[RequestId, int] = {}

    def frames(self, stream: FramedStream, frames: list[memoryview]) -> None:
        requests: list[Requested] = []
        for data in frames:
            try:
                body = decode(data).body
                calls = body.messages if type(body) is Compound else (body,)
            except MalformedMessageError as error:
                self._node.rejected("malformed", stream.source, str(error))
                calls = recover_valid_calls(data)
            for call in calls:
                if type(call) is not ClientCall:
                    self._node.rejected("unknown", stream.source, "expected a client request")
                elif len(self._open) >= CALLS_OPEN_MAX:
                    self._send(call.number, _OVERLOAD)
                else:
                    stream.compound = call.compound
                    request_id = self._node.next_request()
                    self._open[request_id] = call.number
                    requests.append(Requested(request_id, call.request))
        if requests:
            self._node.ask(requests, self)

    def answer(self, request_id: RequestId, response: Response) -> None:
        """Send a response to the client, with the call number that the client chose."""
        # Abandoning one request of a closed connection can complete another of its requests.
        number = self._open.pop(request_id, None)
        if number is not None and isinstance(response, _CLIENT_RESPONSE_TYPES):
            self._send(number, response)

    def nonsense(self, stream: FramedStream, reason: DropReason, detail: str) -> None:
        self._node.rejected(reason, stream.source, detail)

    def ended(self, _stream: FramedStream) -> None:
        pending, self._open = self._open, {}
        for request_id in pending:
            self._node.abandon(request_id)
        self._node.client_gone()

    def _send(
        self, number: int, response: WriteResponse | ReadResponse | RoomResponse | Refusal
    ) -> None:
        body = ClientAnswer(number, response, compound=True)
        packet = Packet(self._cluster, self._name, self._epoch, 0, 0, False, body)
        self._stream.write(packet)
