"""One TCP connection, which carries frames with one write per event loop iteration."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Final, Protocol, cast

from cluster.config import CLIENT_FRAME_BYTES_MAX
from cluster.facts.node import DropReason
from cluster.protocol.messages import Packet
from cluster.protocol.wire import GREETING, Deframer, MalformedMessageError, SealError, encode_frame
from cluster.runtime import clock
from cluster.runtime.network.addresses import format_address
from cluster.runtime.network.misdirected import is_http_client
from cluster.runtime.network.receivers import (
    NO_SECRET_HERE,
    MessageWithCode,
)
from cluster.runtime.network.sent_bytes import SentByteCounters
from cluster.runtime.network.tcp_socket import (
    SendQueueState,
    enable_keepalive,
    endpoint_address,
    read_send_queue,
)
from cluster.values.members import NOBODY

if TYPE_CHECKING:
    from cluster.runtime.encryption import (  # Importing it adds 30 ms to startup.
        Keyring,
        StreamCipher,
    )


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
        on_accepted: Callable[[FramedStream], None] | None = None,
        keyring: Keyring | None = None,
        sent_bytes: SentByteCounters | None = None,
        wrong_port_response: bytes = b"",
    ) -> None:
        self.reader = reader
        self._http_response = wrong_port_response
        """The response for an HTTP client. Empty once the other end is known not to be one."""
        self._misdirected = False
        self._sent = sent_bytes or SentByteCounters()
        self.greeted: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        """Resolves when the encryption handshake finishes, or on connect if there is no secret."""
        self._keyring = keyring
        self._seal: StreamCipher | None = None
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
        self._on_accepted = on_accepted
        self._transport: asyncio.Transport | None = None
        self._loop = asyncio.get_running_loop()
        # An incoming connection can come from anyone, so its first frame has a lower size limit.
        first_frame_limit = CLIENT_FRAME_BYTES_MAX if on_accepted is not None else None
        self._deframer = Deframer(first_frame_bytes_max=first_frame_limit)
        self._out: list[Packet | bytes] = []
        """Packets and encoded frames to send at the end of this event loop iteration."""
        self._waiting_bytes = 0
        self._delayed_frames: deque[tuple[int, bytes]] = deque()
        self.held_until = 0
        """Time when the last frame that `write_delayed` delays is due."""
        self._release_next: asyncio.TimerHandle | None = None

    @property
    def is_self_connection(self) -> bool:
        """Whether the socket is connected to itself.

        This can happen on loopback if nothing listens on a port in the ephemeral range and the
        kernel selects that same port as the source.
        """
        transport = self._transport
        if transport is None:
            return False
        local = endpoint_address(transport, "sockname")
        return local is not None and local == endpoint_address(transport, "peername")

    def enable_tcp_keepalive(self) -> None:
        """Enable TCP keepalive, so that the kernel closes an idle connection if the network fails."""
        if self._transport is not None:
            enable_keepalive(self._transport)

    def send_queue_state(self) -> SendQueueState | None:
        """Return the state of the kernel's send queue, if it is available."""
        return None if self._transport is None else read_send_queue(self._transport)

    def limit_frame_size(self, frame_bytes_max: int) -> None:
        """Lower the maximum size of incoming frames to `frame_bytes_max`."""
        self._deframer.set_frame_limit(frame_bytes_max)

    def write(self, packet: Packet | bytes) -> None:
        """Queue a packet or an encoded frame, to be sent at the end of this event loop iteration."""
        if self._delayed_frames:
            self.write_delayed(encode_frame(packet) if isinstance(packet, Packet) else packet, 0)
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

    def write_expecting_no_reply(self, framed: bytes) -> None:
        """Queue a frame that doesn't require a response from the peer."""
        if not self._out:
            self._loop.call_soon(self._flush)
        self._out.append(framed)
        self.owes_answer = False

    def write_delayed(self, framed: bytes, delay_us: int) -> None:
        """Send a frame after a delay. Later frames wait behind it, which preserves their order."""
        due = clock.now() + delay_us
        self.held_until = max(self.held_until, due)
        self._delayed_frames.append((due, framed))
        self._waiting_bytes += len(framed)
        if self._waiting_bytes > BACKLOG_BYTES_MAX:
            self.abort()
        elif len(self._delayed_frames) == 1:
            self._release_next = self._loop.call_later(delay_us / 1e6, self._send_due_frames)

    def cap_injected_delays(self, delay_us: int) -> None:
        """Shorten the delay of all frames queued by `write_delayed` to at most `delay_us`."""
        if not self._delayed_frames or self._release_next is None:
            return
        latest = clock.now() + delay_us
        self._delayed_frames = deque(
            (min(due, latest), framed) for due, framed in self._delayed_frames
        )
        self.held_until = min(self.held_until, latest)
        self._release_next.cancel()
        self._send_due_frames()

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

    def _send_due_frames(self) -> None:
        now = clock.now()
        while self._delayed_frames:
            due, framed = self._delayed_frames[0]
            if due > now:
                self._release_next = self._loop.call_later((due - now) / 1e6, self._send_due_frames)
                return
            self._delayed_frames.popleft()
            self._waiting_bytes -= len(framed)
            self.write_expecting_no_reply(framed)
            if not self.unanswered:
                self.unanswered = now

    def _flush(self) -> None:
        transport = self._transport
        # After a reset, the transport is closed one turn of the loop before `connection_lost` is called.
        if transport is None or self.closed or not self._out or transport.is_closing():
            self._out.clear()
            return
        if self._seal is not None and not self._seal.can_send:
            return  # `data_received` flushes when the handshake completes.
        data = self._sent.encode_and_count(self._out)
        self._out.clear()
        if self._seal is not None:
            data = self._seal.encrypt(data)
        self.used = True
        if len(data) > self.largest_write:
            self.largest_write = len(data)
        transport.write(data)
        if transport.get_write_buffer_size() + self._waiting_bytes > BACKLOG_BYTES_MAX:
            self.abort()

    def _write_handshake(self, data: bytes) -> None:
        if self._transport is not None and not self._transport.is_closing():
            self._transport.write(data)

    # --- asyncio callbacks ---------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self.opened = clock.now()
        remote = endpoint_address(transport, "peername")
        self.source = format_address(*remote) if remote else ""
        if self._keyring is None:
            self.greeted.set_result(None)
        else:
            self._seal = self._keyring.link(
                self._write_handshake, dialled=self._on_accepted is None
            )
            self._seal.start_handshake()
            if self._seal.can_send:
                self.greeted.set_result(None)
        if self._on_accepted is not None:
            self._on_accepted(self)

    def data_received(self, data: bytes) -> None:
        if self._http_response and self._reject_if_http_client(data):
            return
        self.used = True
        self.unanswered = 0
        try:
            frames = self._deframer.feed(data) if self._seal is None else self._decrypt_frames(data)
        except SealError as error:
            if data.startswith(b"HTTP/"):
                self.reader.nonsense(self, "malformed", "this is an HTTP port, not a gossip port")
            else:
                self.reader.nonsense(self, "secret", MessageWithCode(str(error), error.code))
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

    def _reject_if_http_client(self, data: bytes) -> bool:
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
        plain = seal.decrypt(data)
        frames = self._deframer.feed(plain) if plain else []
        if seal.can_send and not self.greeted.done():
            self.greeted.set_result(None)
            self._flush()
        return frames

    @property
    def encrypted(self) -> bool:
        return self._seal is not None and self._seal.is_encrypted

    @property
    def uses_revoked_secret(self) -> bool:
        """Whether the connection is encrypted with a secret that has been revoked."""
        return self._seal is not None and self._seal.is_secret_revoked

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002
        if not self.greeted.done():
            self.greeted.set_result(None)
        self.closed = True
        self._out.clear()
        self._delayed_frames.clear()
        self.reader.ended(self)
