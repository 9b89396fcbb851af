"""Transport between nodes: datagrams over UDP, and one TCP connection to each peer, used both ways.

A datagram carries one packet, for probes and gossip; what is too long or malformed is dropped.

A connection is dialled on the first send and carries frames, one write per turn of the event loop. Both sides
may dial at once; then there are two, both ends prefer the one dialled by the smaller address, so that each
direction keeps its order, and the other is closed once it is idle.

How a connection ends is evidence for the failure detector: "refused" (the peer's kernel says that
nothing listens), "timeout" or "closed". One that ends by surprise is dialled once more at once,
because after a kill -9 the refusal of that dial is the quickest sure sign there is.

A network that drops packets ends no connection: TCP repeats what was lost at intervals that double up
to two minutes, and would leave a healed cluster split for that long. So whatever comes is answered
within `ANSWER_S`, if only by a `Hello`, and a connection on which something was sent and nothing came
back for `SILENT_US` is closed and dialled anew. TCP keepalive does the same for an idle connection.

A node also dials every probed peer that sends datagrams and has no connection, so that `Reachability`
learns of a blocked TCP port before a client's request fails.
"""

from __future__ import annotations

import asyncio
import errno
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Final, Literal, Protocol, Self, cast
from weakref import WeakSet

from msgspec.structs import replace

from cluster.config import PACKET_BYTES_MAX, SECOND, STRANGER_FRAME_BYTES_MAX
from cluster.effects import Response
from cluster.facts import DropReason
from cluster.inputs import Received, Requested, RequestId
from cluster.membership.members import Address, NodeId
from cluster.messages import (
    KINDS,
    ClientAnswer,
    ClientCall,
    Compound,
    Hello,
    Message,
    Packet,
    Ping,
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
    sound_calls,
)

if TYPE_CHECKING:
    from cluster.sealing import Keyring, LinkSeal  # its library costs a start 30 ms


class CodedDetail(str):
    """The message for a rejected packet, together with the code that `Rejected.code` receives.

    It is a string so that receivers which need only the message can treat every rejection alike.
    """

    __slots__ = ("code", "message")
    code: str
    message: str
    """The message as a plain string, which can be encoded."""

    def __new__(cls, message: str, code: str = "") -> Self:
        detail = super().__new__(cls, message)
        detail.message, detail.code = message, code
        return detail


NO_SECRET_HERE: Final = CodedDetail("speaks under a secret, and this node has none", "no-secret")


class PacketReceiver(Protocol):
    """The receiver of what arrives, by datagram or by stream."""

    def arrived(self, packets: list[Received]) -> None:
        """Takes the packets of one read, in order."""
        ...

    def rejected(self, reason: DropReason, peer: str, detail: str) -> None:
        """Something that is not for the core."""
        ...


class DatagramReceiver(PacketReceiver, Protocol):
    def datagram_from(self, name: NodeId, source: Address) -> None:
        """A datagram of this node passed the network; `arrived` follows."""
        ...


class Datagrams(asyncio.DatagramProtocol):
    """One node's UDP socket."""

    def __init__(
        self,
        listener: DatagramReceiver,
        faults: TransportFaults,
        ring: Keyring | None = None,
        reachability: Reachability | None = None,
    ) -> None:
        self._reachability = reachability or Reachability()
        self._listener = listener
        self._seal = None if ring is None else ring.datagrams(self._put_sealed)
        self._faults = faults
        self.bytes_out = 0
        """Since whoever counts last set it to 0."""
        self.sent_bytes = SentBytes()
        self._transport: asyncio.DatagramTransport | None = None
        self._listens = ""
        """The host that its socket is bound to."""

    def send(self, to: NodeId, address: Address, packet: Packet) -> None:
        place = parse_address(address)
        if place is None:
            self._listener.rejected("unknown", address, "not an address that can be sent to")
            return
        data = encode(packet)
        self.sent_bytes.add(packet, len(data))
        if to and type(packet.body) is Ping:
            self._reachability.probe_sent(to, address)
        faults = self._faults
        if faults.active:
            if faults.is_cut(to, address, "out"):
                self._listener.rejected("cut", to or address, "sent into a cut")
                return
            if faults.loses(to, address):
                self._listener.rejected("loss", to or address, "lost on the way out")
                return
            late = faults.hold_up_us(to, address, stream=False)
            if late:
                asyncio.get_running_loop().call_later(late / 1e6, self._put, data, place)
                return
        self._put(data, place)

    def _put(self, data: bytes, place: tuple[str, int]) -> None:
        self._put_sealed(data if self._seal is None else self._seal.seal(data, place), place)

    def _put_sealed(self, data: bytes, place: tuple[str, int]) -> None:
        transport = self._transport
        if transport is None or transport.is_closing():
            return
        host, port = place
        if self._listens == "::":
            host = mapped_host(host)
        elif (":" in host) != (":" in self._listens):
            families = ("IPv6", "IPv4") if ":" in host else ("IPv4", "IPv6")
            detail = "has an {} address, and this node sends from an {} one".format(*families)
            self._listener.rejected("family", format_address(*place), detail)
            return
        self.bytes_out += len(data)
        transport.sendto(data, (host, port))

    def refresh(self, *, changed: bool) -> None:
        """To be called now and then; `changed`: there are other secrets than before."""
        if self._seal is not None:
            self._seal.refresh(changed=changed)

    def close(self) -> None:
        if self._transport is not None:
            self._transport.close()

    # --- asyncio's side ------------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.DatagramTransport", transport)
        self._listens = transport.get_extra_info("sockname")[0]

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
        place = plain_host(addr[0]), addr[1]
        source = format_address(*place)
        listener = self._listener
        try:
            opened = data if self._seal is None else self._seal.open(data, place)
            if opened is None:
                return
            if len(opened) > PACKET_BYTES_MAX:
                listener.rejected("oversized", source, f"a datagram of {len(data)} bytes")
                return
            packet = decode(opened)
        except SealError as error:
            listener.rejected("secret", source, CodedDetail(str(error), error.code))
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
                listener.rejected("cut", packet.sender or source, "arrived through a cut")
                return
            if faults.loses(packet.sender, source):
                listener.rejected("loss", packet.sender or source, "lost on the way in")
                return
        listener.datagram_from(packet.sender, source)
        listener.arrived([Received(packet, source, len(data))])

    def error_received(self, exc: Exception) -> None:
        """The protocol finds out by itself that an earlier datagram did not arrive."""


COMPOUNDED: Final = frozenset(
    {ReplicaWrite, ReplicaWritten, ReplicaRead, ReplicaValue, ClientAnswer}
)
"""The kinds of messages that a node sends in a `Compound`."""


class SentBytes:
    """Bytes given to one channel's sockets, encoded and framed, by kind of message.

    Counted where each message is encoded, so that totals are exact whatever is traced.

    What a cut or a loss takes afterwards counts as sent. Greetings and answers to clients do not count.
    """

    def __init__(self) -> None:
        self._bytes: dict[type[Message | Compound], int] = {}

    def add(self, packet: Packet, size: int) -> None:
        kind = type(packet.body)
        self._bytes[kind] = self._bytes.get(kind, 0) + size

    def frames(self, out: list[Packet | bytes], *, compound: bool) -> bytes:
        """Encode and count what leaves on a stream together; bytes among it are frames that do not count.

        `compound`: messages of one kind share a packet, so that both ends have the work of one.
        """
        frames: list[bytes] = []
        alike: list[Packet] = []
        kind: type[Message | Compound] | None = None
        """Of `alike`."""
        for each in out:
            if type(each) is Packet:
                if type(each.body) is kind and not each.traced and not each.claims:
                    alike.append(each)
                    continue
                shares = compound and not (each.traced or each.claims)
                kind = type(each.body) if shares and type(each.body) in COMPOUNDED else None
                if alike:
                    frames.append(self._framed(alike))
                alike = [each]
            else:
                if alike:
                    frames.append(self._framed(alike))
                frames.append(cast("bytes", each))
                alike, kind = [], None
        if alike:
            frames.append(self._framed(alike))
        return b"".join(frames)

    def _framed(self, alike: list[Packet]) -> bytes:
        framed = encode_frame(alike[0]) if len(alike) == 1 else encode_compound(alike)
        if len(framed) > COMPOUND_BYTES_MAX and len(alike) > 1:
            framed = b"".join(map(encode_frame, alike))
        kind = type(alike[0].body)
        self._bytes[kind] = self._bytes.get(kind, 0) + len(framed)
        return framed

    def take(self) -> dict[str, int]:
        """Bytes by kind since the last call."""
        taken, self._bytes = self._bytes, {}
        return {KINDS[kind]: size for kind, size in taken.items()}


BACKLOG_BYTES_MAX: Final = 32 * 1_048_576
"""What may wait to be sent on one connection. A peer further behind loses the connection."""


class FrameReader(Protocol):
    """Handles a connection's frames. It may hand the connection to another reader."""

    def frames(self, stream: FramedStream, frames: list[memoryview], /) -> None:
        """At least one: all that were completed by one read."""
        ...

    def nonsense(self, stream: FramedStream, reason: DropReason, detail: str, /) -> None:
        """The bytes cannot be frames, or not of who may come in; the connection is closed next."""
        ...

    def ended(self, stream: FramedStream, /) -> None:
        """The connection is gone, from either side. Called once."""
        ...


class FramedStream(asyncio.Protocol):
    """One connection, dialled or accepted: bytes in, frames out."""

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
        """Done when something can be sent: at once, unless there is a secret."""
        self._ring = ring
        self._seal: LinkSeal | None = None
        self.source = ""
        """The other end's address, as the kernel tells it."""
        self.opened = 0
        """When it was made."""
        self.used = False
        """Whether something went over it since whoever wonders set this to False."""
        self.heard = False
        self.largest_write = 0
        """Size in bytes of the largest write that is not known to have been delivered."""
        self.stalled = False
        """The kernel was retransmitting a large segment in vain when it was last checked."""
        self.unanswered = 0
        """When the first of what was sent since the last byte came left here; 0: nothing."""
        self.owes_answer = False
        """Something came, and nothing was sent since."""
        self.silent = False
        """It was closed because the other end gave no sign of life."""
        self.closed = False
        """Not to be used any more; `Reader.ended` follows."""
        self._made = made
        self._transport: asyncio.Transport | None = None
        self._loop = asyncio.get_running_loop()
        # Whom we dialled we know; who calls us may be anybody.
        stranger = STRANGER_FRAME_BYTES_MAX if made is not None else None
        self._deframer = Deframer(first_frame_bytes_max=stranger)
        self.compound = False
        """The other end has said that it takes `Compound`."""
        self._out: list[Packet | bytes] = []
        """What leaves at the end of this turn of the loop: packets, and frames."""
        self._waiting_bytes = 0
        self._late: deque[tuple[int, bytes]] = deque()
        self.held_until = 0
        """When the last of what `write_late` holds up leaves."""
        self._release_next: asyncio.TimerHandle | None = None

    @property
    def to_itself(self) -> bool:
        """Whether the kernel connected a dial to its own socket.

        On loopback that happens when nothing listens at a port of the ephemeral range and the
        dial is given just that port to start from.
        """
        transport = self._transport
        if transport is None:
            return False
        local = endpoint(transport, "sockname")
        return local is not None and local == endpoint(transport, "peername")

    def keep_alive(self) -> None:
        """Make the kernel close the connection if its path breaks while it is idle."""
        if self._transport is not None:
            enable_keepalive(self._transport)

    def send_queue(self) -> SendQueue | None:
        """Return the state of the kernel's send queue, if it is available."""
        return None if self._transport is None else read_send_queue(self._transport)

    def restrict(self, frame_bytes_max: int) -> None:
        """Take no longer frames than this from now on."""
        self._deframer.restrict(frame_bytes_max)

    def write(self, packet: Packet | bytes) -> None:
        """Send a packet, or a frame, with whatever else is sent in this turn of the loop."""
        if self._late:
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
        """Send one frame that wants no answer itself."""
        self._put(framed)

    def _put(self, framed: bytes) -> None:
        if not self._out:
            self._loop.call_soon(self._flush)
        self._out.append(framed)
        self.owes_answer = False

    def write_late(self, framed: bytes, late_us: int) -> None:
        """Send one frame after a delay; those after it wait behind it, as on a real stream."""
        due = clock.now() + late_us
        self.held_until = max(self.held_until, due)
        self._late.append((due, framed))
        self._waiting_bytes += len(framed)
        if self._waiting_bytes > BACKLOG_BYTES_MAX:
            self.abort()
        elif len(self._late) == 1:
            self._release_next = self._loop.call_later(late_us / 1e6, self._release)

    def hasten(self, late_us: int) -> None:
        """Send what `write_late` holds up after this delay at the latest."""
        if not self._late or self._release_next is None:
            return
        latest = clock.now() + late_us
        self._late = deque((min(due, latest), framed) for due, framed in self._late)
        self.held_until = min(self.held_until, latest)
        self._release_next.cancel()
        self._release()

    def close(self) -> None:
        """Send what waits, then close."""
        if self._transport is not None and not self.closed:
            self._flush()
            self.closed = True
            self._transport.close()

    def abort(self) -> None:
        if self._transport is not None and not self.closed:
            self.closed = True
            self._transport.abort()

    def _release(self) -> None:
        now = clock.now()
        while self._late:
            due, framed = self._late[0]
            if due > now:
                self._release_next = self._loop.call_later((due - now) / 1e6, self._release)
                return
            self._late.popleft()
            self._waiting_bytes -= len(framed)
            self._put(framed)
            if not self.unanswered:
                self.unanswered = now

    def _flush(self) -> None:
        transport = self._transport
        # After a reset, the transport is closed one turn of the loop before `connection_lost` is called.
        if transport is None or self.closed or not self._out or transport.is_closing():
            self._out.clear()
            return
        if self._seal is not None and not self._seal.ready:
            return  # `data_received` goes on here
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

    # --- asyncio's side ------------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self.opened = clock.now()
        place = endpoint(transport, "peername")
        self.source = format_address(*place) if place else ""
        if self._ring is None:
            self.greeted.set_result(None)
        else:
            self._seal = self._ring.link(self._write_greeting, dialled=self._made is None)
            self._seal.begin()
            if self._seal.ready:
                self.greeted.set_result(None)
        if self._made is not None:
            self._made(self)

    def data_received(self, data: bytes) -> None:
        if self._http_response and self._reject_http_client(data):
            return
        self.used = True
        self.unanswered = 0
        try:
            frames = self._deframer.feed(data) if self._seal is None else self._opened(data)
        except SealError as error:
            self.reader.nonsense(self, "secret", CodedDetail(str(error), error.code))
            self.close()
            return
        except MalformedMessageError as error:
            if self._seal is None and data.startswith(GREETING):
                self.reader.nonsense(self, "secret", NO_SECRET_HERE)
            else:
                self.reader.nonsense(self, "oversized", str(error))
            self.abort()
            return
        if frames:
            self.reader.frames(self, frames)
        else:
            self.owes_answer = True  # a long frame in many pieces: say that they come

    def _reject_http_client(self, data: bytes) -> bool:
        """Respond if the connection is from an HTTP client, and return whether it is.

        The rest of the request is discarded until the client disconnects or `STRANGER_S` has passed.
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

    def _opened(self, data: bytes) -> list[memoryview]:
        """The frames completed by sealed bytes."""
        seal = self._seal
        assert seal is not None
        plain = seal.open(data)
        frames = self._deframer.feed(plain) if plain else []
        if seal.ready and not self.greeted.done():
            self.greeted.set_result(None)
            self._flush()
        return frames

    @property
    def revoked(self) -> bool:
        """It is sealed under a secret that is in force no more."""
        return self._seal is not None and self._seal.revoked

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002
        if not self.greeted.done():
            self.greeted.set_result(None)
        self.closed = True
        self._out.clear()
        self._late.clear()
        self.reader.ended(self)


QUEUE_BYTES_MAX: Final = 24 * 1_048_576
"""What may wait for a dial. More is dropped: the stream could not be made in time."""


class PeerLink:
    """One peer's address, up to two streams to it, and what waits for the first of them."""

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
        """Once it is known."""
        self.dialled: FramedStream | None = None
        self.accepted: FramedStream | None = None
        self.stream: FramedStream | None = None
        """The one to send on."""
        self.answers = False
        """It answers whatever comes on a link (`Hello.answers`)."""
        self.dialling = False
        self.heard = False
        """A frame has arrived since the last periodic check."""
        self.not_before = 0
        """After a dial that failed, the next one begins no sooner."""
        self.queue: list[bytes] = []
        self._queued_bytes = 0
        self._dials_first = ours < address

    def add(self, stream: FramedStream, *, dialled: bool) -> FramedStream | None:
        """Take a connection; returns the one of the same kind that it replaces."""
        if dialled:
            old, self.dialled = self.dialled, stream
        else:
            old, self.accepted = self.accepted, stream
        self._choose()
        return old

    def remove(self, stream: FramedStream) -> bool:
        """Forget a connection. True if it was one of ours and none is left."""
        if self.dialled is stream:
            self.dialled = None
        elif self.accepted is stream:
            self.accepted = None
        else:
            return False
        self._choose()
        return self.stream is None

    def spare(self) -> FramedStream | None:
        """The connection that we dialled and that neither end prefers."""
        return self.dialled if self.accepted is not None and not self._dials_first else None

    def enqueue(self, framed: bytes) -> bool:
        """Keep a frame for the dial to come; False when too much waits already."""
        if self._queued_bytes + len(framed) > QUEUE_BYTES_MAX:
            return False
        self.queue.append(framed)
        self._queued_bytes += len(framed)
        return True

    def take_queue(self) -> list[bytes]:
        """Takes all that waited, to be sent or dropped."""
        queue, self.queue = self.queue, []
        self._queued_bytes = 0
        return queue

    def _choose(self) -> None:
        first, second = self.dialled, self.accepted
        if not self._dials_first:
            first, second = second, first
        self.stream = first or second


DIAL_TIMEOUT_S: Final = 1.0
GREETED_S: Final = 3.0
"""A peer that shares our secret greets within this time, though its computer be busy."""
DIAL_AGAIN_US: Final = 100_000
"""Sends to a peer that just refused wait this long for the next dial, instead of a dial each."""
ANSWER_S: Final = 0.5
"""Who got something on a link and has nothing to say says hello by then."""
MISSED_US: Final = SECOND
"""An answer that takes longer makes a link suspect: if the peer dials meanwhile, it is closed."""
SILENT_US: Final = 3 * SECOND
"""A link on which an answer is overdue for this long is closed and dialled anew. Shorter breaks links of
peers that are only slow; longer is added to each partition."""
STALL_US: Final = SECOND
"""A look at the links that is this late means that this process was stopped: the others' answers may
lie unread."""
DIAL_LOST_US: Final = 200_000
"""A dial that takes longer has probably lost its first packet."""
CHECK_AGAIN_US: Final = SECOND
"""Pause after a failed dial before the next dial that only checks whether TCP passes."""
LARGE_BYTES: Final = 536
"""Segment size in bytes that every IPv4 path carries (RFC 9293, 3.7.1)."""
STALLED_RETRANSMISSIONS: Final = 2
"""Consecutive retransmissions after which a segment counts as stalled."""
IDLE_S: Final = 5.0
STRANGER_S: Final = 10.0
"""An accepted connection says who it is within this time."""
STREAMS_MAX: Final = 1_024
PEERS_MAX: Final = 4_096
PROVEN_US: Final = SECOND
"""A connection that was of use, or lasted this long, is worth dialling again."""

LossReason = Literal["closed", "refused", "timeout"]
_DIAL_ERRORS: Final[dict[int | None, str]] = {
    **dict.fromkeys((errno.EMFILE, errno.ENFILE), "too-many-files"),
    **dict.fromkeys((errno.EHOSTUNREACH, errno.ENETUNREACH, errno.EACCES, errno.EPERM), "refused"),
    errno.ECONNRESET: "closed",
}
"""The `PathProblem.error` for each errno that `LossReason` does not distinguish from a timeout."""


class LinkEvents(PacketReceiver, Protocol):
    """The listener for what happens on links: the driver."""

    def link_lost(self, address: Address, reason: LossReason) -> None:
        """No stream to this peer is left, or none could be made."""
        ...

    def client(self, stream: FramedStream) -> FrameReader | None:
        """The reader of an accepted stream on which a client called; None: too many clients."""
        ...


class PeerLinks:
    """All streams of one node."""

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
        self._ring = ring
        self._ours = ours
        self._cluster = hello.cluster
        self._hello = hello
        self._identity = ""
        """Of the cluster, as this node said it last."""
        self._board = board
        self._faults = faults
        self._peers: dict[Address, PeerLink] = {}
        self._owner: dict[FramedStream, PeerLink | None] = {}
        """Every open stream but clients'; None: accepted, and not introduced yet."""
        self._clients: WeakSet[FramedStream] = WeakSet()
        self._dials: set[asyncio.Task[None]] = set()
        self._attempts: dict[PeerLink, tuple[int, asyncio.Task[FramedStream]]] = {}
        """Connections being made, and since when."""
        self._closing = False
        self._look_due = 0
        self._look_next: asyncio.TimerHandle | None = None
        self.sent_bytes = SentBytes()
        self.http_address = ""
        """The address to suggest to HTTP clients. Empty if it is unknown."""

    # --- sending -------------------------------------------------------------------------------

    def send(self, to: NodeId, address: Address, packet: Packet) -> None:
        """Send one packet on the stream to `address`, dialling it if there is none."""
        peer = self._peers.get(address) or self._new_peer(address)
        if peer is None:
            return
        if to:
            peer.name = to
        self._identity = packet.identity
        faults = self._faults
        stream = peer.stream
        if stream is not None and not faults.active:
            stream.write(packet)
            return
        framed = encode_frame(packet)
        self.sent_bytes.add(packet, len(framed))
        if stream is None:
            if peer.enqueue(framed) and not peer.dialling:
                self._dial(peer)
        elif faults.is_cut(peer.name, address, "out"):
            self._board.rejected("cut", peer.name or address, "sent into a cut")
        elif late := self._late_us(peer, stream):
            stream.write_late(framed, late)
        else:
            stream.write(framed)

    def _late_us(self, peer: PeerLink, stream: FramedStream) -> int:
        """By how much a frame leaves late. While TCP repeats what was lost, what follows waits and then goes with it:
        only the first may be lost, or a busy link would stand still where a real one does not.
        """
        faults = self._faults
        delay = faults.hold_up_us(peer.name, peer.address, stream=False)
        if stream.held_until > clock.now() + delay:
            return delay
        return faults.hold_up_us(peer.name, peer.address, stream=True)

    def faults_changed(self) -> None:
        """To be called after each change of the faults.

        TCP repeats what was lost when its timeout ends, and then gets it through. Had the frames that wait to keep
        the delays that a loss gave them, they would hold up all that is sent for seconds after it was healed.
        """
        for stream, peer in self._owner.items():
            if peer is not None and not self._faults.slows(peer.name, peer.address):
                stream.hasten(RETRANSMIT_US)

    def streams(self) -> list[FramedStream]:
        return list(self._owner)

    @property
    def stream_count(self) -> int:
        return len(self._owner)

    def accept(self) -> FramedStream:
        """The protocol of a connection that somebody made to us."""
        response = misdirected_response(self.http_address if self._ring is None else "")
        return FramedStream(self, self._accepted, self._ring, self.sent_bytes, response)

    def hang_up_revoked(self) -> None:
        """Close what is sealed under a secret that is in force no more; peers and clients dial again."""
        for stream in (*self.streams(), *self._clients):
            if stream.revoked:
                stream.abort()

    async def close(self) -> None:
        """Send what waits, then close everything; nothing is reported any more."""
        self._closing = True
        if self._look_next is not None:
            self._look_next.cancel()
        for dial in self._dials:
            dial.cancel()
        if self._dials:
            await asyncio.gather(*self._dials, return_exceptions=True)
        for stream in (*self._owner, *self._clients):
            stream.close()

    # --- dialling ------------------------------------------------------------------------------

    def _new_peer(self, address: Address) -> PeerLink | None:
        if parse_address(address) is None:
            self._board.rejected("unknown", address, "not an address that can be dialled")
            return None
        if len(self._peers) >= PEERS_MAX:
            for idle in [a for a, p in self._peers.items() if p.stream is None and not p.dialling]:
                del self._peers[idle]
        if len(self._peers) >= PEERS_MAX:
            self._board.rejected("overload", address, "too many peers")
            return None
        peer = self._peers[address] = PeerLink(address, self._ours)
        return peer

    def _dial(self, peer: PeerLink, *, check_only: bool = False) -> None:
        if self._closing:
            return
        peer.dialling = True
        task = asyncio.get_running_loop().create_task(self._dialled(peer, check_only=check_only))
        self._dials.add(task)
        task.add_done_callback(self._dials.discard)

    async def _dialled(self, peer: PeerLink, *, check_only: bool) -> None:
        """One dial, from the wait before it to what came of it."""
        wait_us = peer.not_before - clock.now()
        if wait_us > 0:
            await asyncio.sleep(wait_us / 1e6)
        try:
            stream = await self._attempt(peer)
        except OSError as error:
            reason = "refused" if isinstance(error, ConnectionRefusedError) else "timeout"
            self._undialled(peer, reason, _DIAL_ERRORS.get(error.errno, ""), check_only=check_only)
        except Exception:
            # A dial changes no state of the node, so the node can continue.
            LOG.exception("could not connect to %s because of a defect:", peer.address)
            self._undialled(peer, "closed", check_only=check_only)
        else:
            self._connected(peer, stream)

    async def _attempt(self, peer: PeerLink) -> FramedStream:
        """One connection; begun anew, once, when the peer is heard meanwhile (`heard_beside`)."""
        first = asyncio.get_running_loop().create_task(self._connect(peer))
        self._attempts[peer] = clock.now(), first
        try:
            await asyncio.wait((first,))
        except asyncio.CancelledError:
            first.cancel()
            await asyncio.wait((first,))
            if not first.cancelled() and first.exception() is None:
                first.result().abort()  # it had just been made, and nobody will own it
            raise
        finally:
            del self._attempts[peer]
        return await self._connect(peer) if first.cancelled() else first.result()

    def heard_beside(self, name: NodeId, address: Address) -> None:
        """A datagram came from this peer, so packets pass: a dial whose first was lost begins anew.

        TCP repeats that packet after a second, when the dial is given up.
        """
        if (probed_at := self._reachability.datagram_received(name)) is not None:
            self._check_tcp(name, probed_at)
        for peer, (began, attempt) in self._attempts.items():
            if peer.name == name or peer.address == address:
                if clock.now() - began > DIAL_LOST_US:
                    attempt.cancel()
                return

    def _check_tcp(self, name: NodeId, address: Address) -> None:
        """Dial a peer whose datagrams arrive, unless it has a connection or was dialled a moment ago."""
        peer = self._peers.get(address) or self._new_peer(address)
        if peer is None or peer.stream is not None or peer.dialling or address == self._ours:
            return
        if clock.now() >= peer.not_before + CHECK_AGAIN_US:
            peer.name = name
            self._dial(peer, check_only=True)

    async def _connect(self, peer: PeerLink) -> FramedStream:
        host, port = parse_address(peer.address) or ("", 0)
        if self._faults.active and self._faults.is_severed(peer.name, peer.address):
            await asyncio.sleep(DIAL_TIMEOUT_S)
            raise TimeoutError
        loop = asyncio.get_running_loop()
        async with asyncio.timeout(DIAL_TIMEOUT_S):
            _, stream = await loop.create_connection(
                lambda: FramedStream(self, ring=self._ring, sent=self.sent_bytes), host, port
            )
        try:
            async with asyncio.timeout(GREETED_S):
                await stream.greeted
        except BaseException:
            stream.abort()
            raise
        if stream.to_itself:
            stream.abort()
            raise ConnectionRefusedError
        return stream

    def _connected(self, peer: PeerLink, stream: FramedStream) -> None:
        peer.dialling = False
        if stream.closed:
            self._undialled(peer, "closed")
            return
        self._own(stream, peer)
        peer.add(stream, dialled=True)
        stream.write(self._greeting())
        cut = self._cut_from(peer)
        for framed in peer.take_queue():
            if not cut:
                stream.write(framed)
        self._watch_spare(peer)

    def _undialled(
        self, peer: PeerLink, reason: LossReason, error: str = "", *, check_only: bool = False
    ) -> None:
        peer.dialling = False
        peer.not_before = clock.now() + DIAL_AGAIN_US
        if peer.stream is not None:
            # The peer reached us meanwhile: what waited can go that way.
            for framed in peer.take_queue():
                peer.stream.write(framed)
            return
        dropped = peer.take_queue()
        self._record_failure(peer, error or reason)
        if reason == "refused":
            peer.answers = False  # an older program may follow
        if dropped or not check_only:
            self._board.link_lost(peer.address, reason)

    def _record_failure(self, peer: PeerLink, error: str) -> None:
        peer.heard = False
        self._reachability.tcp_failed(peer.name, error, clock.now())

    # --- what arrives (`FrameReader`) ----------------------------------------------------------

    def frames(self, stream: FramedStream, frames: list[memoryview]) -> None:
        peer, faults = self._owner.get(stream), self._faults
        arrived: list[Received] = []
        for at, data in enumerate(frames):
            try:
                packet = decode(data)
            except MalformedMessageError as error:
                self._board.rejected("malformed", stream.source, str(error))
                continue
            if peer is None:
                self._introduced(stream, packet, frames[at:])
                return
            stream.heard = True
            if packet.sender:
                peer.name = packet.sender
            if faults.active and faults.is_cut(packet.sender, peer.address, "in"):
                self._board.rejected("cut", packet.sender or peer.address, "arrived through a cut")
            elif type(packet.body) is Hello:
                peer = self._called_itself(stream, peer, packet.body)
            else:
                arrived.append(Received(packet, peer.address, len(data)))
        if peer is not None:
            peer.heard = True
        if arrived:
            stream.owes_answer = True
            self._board.arrived(arrived)

    def nonsense(self, stream: FramedStream, reason: DropReason, detail: str) -> None:
        self._board.rejected(reason, stream.source, detail)

    def ended(self, stream: FramedStream) -> None:
        """Tell the node if it was the last stream to its peer, and dial again to see why."""
        peer = self._owner.pop(stream, None)
        if peer is None or not peer.remove(stream) or self._closing:
            return
        if self._faults.active and self._faults.is_severed(peer.name, peer.address):
            return  # Through a cut nobody hears a connection end.
        reason: LossReason = "timeout" if stream.silent else "closed"
        if not stream.heard and not stream.stalled:
            self._record_failure(peer, reason)
        self._board.link_lost(peer.address, reason)
        if not peer.dialling and (stream.heard or clock.now() - stream.opened > PROVEN_US):
            self._dial(peer)

    # --- who is it? ----------------------------------------------------------------------------

    def _accepted(self, stream: FramedStream) -> None:
        if len(self._owner) >= STREAMS_MAX or self._closing:
            stream.abort()
            return
        self._owner[stream] = None
        asyncio.get_running_loop().call_later(STRANGER_S, self._expire, stream)

    def _expire(self, stream: FramedStream) -> None:
        if self._owner.get(stream, stream) is None:
            stream.abort()

    def _introduced(self, stream: FramedStream, packet: Packet, frames: list[memoryview]) -> None:
        """The first packet of an accepted stream says whether a node or a client calls; it began `frames`."""
        if stream not in self._owner:
            # A dial reached a program that sends first, which no node does.
            self._board.rejected(
                "unknown", stream.source, "sent a packet before this node's greeting"
            )
            stream.abort()
            return
        if packet.cluster not in ("", self._cluster):
            theirs = f"{packet.sender or 'a client'} belongs to cluster {packet.cluster[:64]}"
            self._board.rejected(
                "foreign", stream.source, f"{theirs}, this node to {self._cluster}"
            )
            stream.abort()
            return
        match packet.body:
            case Hello() as hello:
                self._welcome(stream, packet.sender, hello)
                if len(frames) > 1 and not stream.closed:
                    self.frames(stream, frames[1:])
            case ClientCall():
                del self._owner[stream]
                reader = self._board.client(stream)
                if reader is None:
                    stream.abort()
                    return
                stream.reader = reader
                self._clients.add(stream)
                stream.restrict(STRANGER_FRAME_BYTES_MAX)
                reader.frames(stream, frames)
            case _:
                self._board.rejected("unknown", stream.source, "did not say who it is")
                stream.abort()

    def _welcome(self, stream: FramedStream, name: NodeId, hello: Hello) -> None:
        address = hello.address
        peer = None if address == self._ours else self._peers.get(address)
        if peer is None and address != self._ours:
            peer = self._new_peer(address)
        if peer is None:
            stream.abort()
            return
        peer.name = name
        peer.answers = hello.answers
        stream.compound = hello.compound
        self._own(stream, peer)
        if hello.answers:
            stream.write_answer(self._greeting())
        replaced = peer.add(stream, dialled=False)
        if replaced is not None:
            self._owner.pop(replaced, None)
            replaced.abort()
        if peer.dialled is not None and self._overdue(peer.dialled, MISSED_US):
            self._hang_up(peer.dialled)  # it gave that one up, and could not tell
        self._watch_spare(peer)

    def _called_itself(self, stream: FramedStream, peer: PeerLink, hello: Hello) -> PeerLink:
        """A peer names the address at which all know it, which may not be the one that was dialled: that of a
        service, or of the network behind a router. From then on this is the link to that address: it is returned.
        """
        if hello.address not in (peer.address, self._ours):
            known = self._peers.get(hello.address) or self._new_peer(hello.address)
            if known is not None:
                dialled = peer.dialled is stream
                peer.remove(stream)
                self._owner[stream] = known
                replaced = known.add(stream, dialled=dialled)
                if replaced is not None:
                    self._owner.pop(replaced, None)
                    replaced.close()
                known.name, peer = peer.name, known
        peer.answers = hello.answers
        stream.compound = hello.compound
        return peer

    def readdress(self, ours: Address) -> None:
        """This node is known under another address from now on."""
        self._ours = ours
        self._hello = replace(self._hello, body=Hello(ours, answers=True, compound=True))
        for stream, peer in self._owner.items():
            if peer is not None and peer.answers:
                stream.write_answer(self._greeting())

    # --- is anybody there? ---------------------------------------------------------------------

    def _own(self, stream: FramedStream, peer: PeerLink) -> None:
        """This stream is a peer's; from the first on all are looked after."""
        self._owner[stream] = peer
        stream.keep_alive()
        if self._look_next is None:
            self._look_due = clock.now()
            self._look()

    def _greeting(self) -> bytes:
        return encode_frame(replace(self._hello, identity=self._identity))

    def _look(self) -> None:
        """Give overdue answers, and close links on which they were not given."""
        if self._closing:
            return
        now = clock.now()
        slept = now - self._look_due > STALL_US
        for stream, peer in list(self._owner.items()):
            if peer is None:
                continue
            self._record_traffic(stream, peer, now)
            if stream.owes_answer and peer.answers and not self._cut_from(peer):
                stream.write_answer(self._greeting())
            if slept and stream.unanswered:
                stream.unanswered = now  # the answer may lie unread
            elif peer.answers and self._overdue(stream, SILENT_US):
                self._hang_up(stream)
        self._look_due = now + int(ANSWER_S * SECOND)
        self._look_next = asyncio.get_running_loop().call_later(ANSWER_S, self._look)

    def _record_traffic(self, stream: FramedStream, peer: PeerLink, now: int) -> None:
        """Report to `Reachability` what has passed over a connection since the last check."""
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

    def _cut_from(self, peer: PeerLink) -> bool:
        return self._faults.active and self._faults.is_cut(peer.name, peer.address, "out")

    def _overdue(self, stream: FramedStream, for_us: int) -> bool:
        return 0 < stream.unanswered < clock.now() - for_us

    def _hang_up(self, stream: FramedStream) -> None:
        stream.silent = True
        stream.abort()

    # --- one of two is enough ------------------------------------------------------------------

    def _watch_spare(self, peer: PeerLink) -> None:
        spare = peer.spare()
        if spare is not None:
            asyncio.get_running_loop().call_later(IDLE_S, self._close_spare, peer, spare)

    def _close_spare(self, peer: PeerLink, stream: FramedStream) -> None:
        if stream.closed or peer.spare() is not stream:
            return
        if stream.used:
            stream.used = False
            self._watch_spare(peer)
        else:
            stream.close()


# Clients on a node's TCP port: many calls at once on one connection, answered in any order.

CALLS_OPEN_MAX: Final = 1_024

_FOR_CLIENTS: Final = (ReadResponse, WriteResponse, RoomResponse, Refusal)
"""A tuple: a union would be made anew for every answer, which costs as much as encoding it."""
_OVERLOAD: Final = Refusal(
    503, "overload", f"More than {CALLS_OPEN_MAX} calls are open on this connection; not done."
)


class AnswerReceiver(Protocol):
    """Waits for the answer to a request."""

    def answer(self, request_id: RequestId, response: Response, /) -> None:
        """Called once."""
        ...


class RequestTaker(Protocol):
    """The place where requests are handed in: the driver."""

    def next_request(self) -> RequestId: ...

    def ask(self, requests: list[Requested], asker: AnswerReceiver) -> None:
        """Takes the requests that came together; answers may come before this returns."""
        ...

    def abandon(self, request_id: RequestId) -> None:
        """Nobody waits for it any more."""
        ...

    def client_gone(self) -> None: ...

    def rejected(self, reason: DropReason, peer: str, detail: str) -> None: ...


class ClientConnection:
    """One client's connection (a `FrameReader` and an `AnswerReceiver`)."""

    def __init__(
        self, stream: FramedStream, desk: RequestTaker, cluster: str, name: NodeId, epoch: int
    ) -> None:
        self._stream = stream
        self._desk = desk
        self._cluster = cluster
        self._name = name
        self._epoch = epoch
        self._open: dict[RequestId, int] = {}

    def frames(self, stream: FramedStream, frames: list[memoryview]) -> None:
        asked: list[Requested] = []
        for data in frames:
            try:
                body = decode(data).body
                calls = body.messages if type(body) is Compound else (body,)
            except MalformedMessageError as error:
                self._desk.rejected("malformed", stream.source, str(error))
                calls = sound_calls(data)
            for call in calls:
                if type(call) is not ClientCall:
                    self._desk.rejected("unknown", stream.source, "not a client's call")
                elif len(self._open) >= CALLS_OPEN_MAX:
                    self._send(call.number, _OVERLOAD)
                else:
                    stream.compound = call.compound
                    request_id = self._desk.next_request()
                    self._open[request_id] = call.number
                    asked.append(Requested(request_id, call.request))
        if asked:
            self._desk.ask(asked, self)

    def answer(self, request_id: RequestId, response: Response) -> None:
        """Pass the answer on under the caller's own number."""
        # Abandoning one request of a closed connection can complete another of its requests.
        number = self._open.pop(request_id, None)
        if number is not None and isinstance(response, _FOR_CLIENTS):
            self._send(number, response)

    def nonsense(self, stream: FramedStream, reason: DropReason, detail: str) -> None:
        self._desk.rejected(reason, stream.source, detail)

    def ended(self, _stream: FramedStream) -> None:
        gone, self._open = self._open, {}
        for request_id in gone:
            self._desk.abandon(request_id)
        self._desk.client_gone()

    def _send(
        self, number: int, response: WriteResponse | ReadResponse | RoomResponse | Refusal
    ) -> None:
        body = ClientAnswer(number, response, compound=True)
        packet = Packet(self._cluster, self._name, self._epoch, 0, 0, False, body)
        self._stream.write(packet)
