"""TCP transport, with one bidirectional connection per peer, which is dialled on the first send.

The way in which a connection fails is evidence for the failure detector: "refused" (nothing listens
on the port), "timeout" or "closed". A connection that closes unexpectedly is redialled immediately,
because a refused connection is the fastest reliable sign that a process was killed. The kernel closes
the sockets of a killed process one by one, so that attempt can still reach the listening socket. The
node therefore dials once more if the new connection closes too.

On an encrypted connection, the handshake ends with a `Hello` in each direction, which authenticates
the names of both nodes. A packet is then sent only if it is meant for the node at the other end.

A node also dials every probed peer that sends datagrams but has no connection, so that
`ReachabilityDetector` detects a blocked TCP port before a client's request fails. A connection from the
peer would hide that its port is blocked, so the node then tests the port separately.
"""

from __future__ import annotations

import asyncio
import errno
from functools import partial
from typing import TYPE_CHECKING, Final, Literal, Protocol
from weakref import WeakSet

from msgspec.structs import replace

from cluster.config import CLIENT_FRAME_BYTES_MAX, SECOND
from cluster.facts.node import DropReason
from cluster.protocol.inputs import PacketReceived
from cluster.protocol.messages import ClientCall, Hello, Packet, PushPull
from cluster.protocol.wire import MalformedMessageError, decode, encode_frame
from cluster.runtime import clock
from cluster.runtime.logger import LOG
from cluster.runtime.network.addresses import parse_address
from cluster.runtime.network.dialler import Dialler
from cluster.runtime.network.faults import RETRANSMIT_US, TransportFaults
from cluster.runtime.network.misdirected import wrong_port_response
from cluster.runtime.network.monitor import LinkMonitor
from cluster.runtime.network.peer_link import PeerLink
from cluster.runtime.network.reachability import ReachabilityDetector
from cluster.runtime.network.receivers import (
    INCOMING_CUT,
    OUTGOING_CUT,
    PacketReceiver,
)
from cluster.runtime.network.sent_bytes import SentByteCounters
from cluster.runtime.network.stream import FramedStream, FrameReader
from cluster.runtime.tasks import TaskSet, cancel_and_wait
from cluster.values.members import NOBODY, Address, NodeId

if TYPE_CHECKING:
    from cluster.runtime.encryption import Keyring  # Importing it adds 30 ms to startup.

DIAL_AGAIN_US: Final = 100_000
"""Delay before redialling after a failure, so that each send doesn't cause its own attempt."""
MISSED_US: Final = SECOND
"""Response delay after which an outgoing connection is closed if the peer opens a new one."""
CHECK_AGAIN_US: Final = 500_000
"""Pause after a failed dial before the next dial that only checks whether TCP passes."""
PORT_CHECK_US: Final = 3 * SECOND
"""Interval between the tests of a peer's open port, while only the peer has connected."""
IDENTIFY_TIMEOUT_S: Final = 10.0
"""Seconds within which an incoming connection must identify itself as a node or a client."""
STREAMS_MAX: Final = 1_024
PEERS_MAX: Final = 4_096
PROVEN_US: Final = SECOND
"""Lifetime after which a connection counts as working even though it received nothing."""
REDIALS_MAX: Final = 2
"""Maximum number of connection attempts that follow the loss of a working connection."""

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


class PeerLinks:
    """The manager of all TCP connections of one node."""

    def __init__(
        self,
        own_address: Address,
        hello: Packet,
        events: LinkEvents,
        faults: TransportFaults,
        keyring: Keyring | None = None,
        reachability: ReachabilityDetector | None = None,
    ) -> None:
        self._reachability = reachability or ReachabilityDetector()
        self._keyring = keyring
        self._own_address = own_address
        self._cluster = hello.cluster
        self._hello = hello
        self._identity = ""
        """The cluster identity in the packet that this node sent last."""
        self._events = events
        self._faults = faults
        self._peers: dict[Address, PeerLink] = {}
        self._peer_by_stream: dict[FramedStream, PeerLink | None] = {}
        """The peer of each open connection, except clients'. None means that it is not identified
        yet.
        """
        self._clients: WeakSet[FramedStream] = WeakSet()
        self._dials = TaskSet()
        self._closing = False
        self.sent_bytes = SentByteCounters()
        new_outgoing_stream = partial(FramedStream, self, None, keyring, self.sent_bytes)
        self._dialler = Dialler(new_outgoing_stream, self._encode_hello_frame, faults)
        self._monitor = LinkMonitor(
            self._peer_by_stream, self._encode_hello_frame, faults, self._reachability
        )
        self.http_address = ""
        """The address to suggest to HTTP clients. Empty if it is unknown."""

    # --- sending -------------------------------------------------------------------------------

    def send(self, to: NodeId, address: Address, packet: Packet) -> None:
        """Send a packet to `address` over TCP, connecting first if necessary."""
        peer = self._peers.get(address) or self._new_peer_link(address)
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
            if peer.try_enqueue(framed, _required_recipient(to, packet)) and not peer.dialling:
                self._dial(peer)
        elif faults.is_cut(peer.name, address, "out"):
            self._events.rejected("cut", peer.name or address, OUTGOING_CUT)
        elif delay_us := self._injected_delay_us(peer, stream):
            stream.write_delayed(framed, delay_us)
        else:
            stream.write(framed)

    def _injected_delay_us(self, peer: PeerLink, stream: FramedStream) -> int:
        """Return how long injected network faults delay the next frame, in microseconds.

        Simulated packet loss applies only to the first waiting frame, because later frames wait for
        its retransmission and then leave together. Otherwise, a busy connection would stall where a
        real one doesn't.
        """
        faults = self._faults
        delay = faults.delay_for_packet_us(peer.name, peer.address, is_tcp=False)
        if stream.held_until > clock.now() + delay:
            return delay
        return faults.delay_for_packet_us(peer.name, peer.address, is_tcp=True)

    def on_faults_changed(self) -> None:
        """Shorten the pending delays of connections whose injected faults were healed.

        Real TCP recovers at its next retransmission. If queued frames kept their delays, they would
        block the connection for seconds after the heal.
        """
        for stream, peer in self._peer_by_stream.items():
            if peer is not None and not self._faults.has_loss_or_delay(peer.name, peer.address):
                stream.cap_injected_delays(RETRANSMIT_US)

    def streams(self) -> list[FramedStream]:
        return list(self._peer_by_stream)

    def new_incoming_stream(self) -> FramedStream:
        """Create the protocol object for an incoming connection."""
        response = wrong_port_response(self.http_address if self._keyring is None else "")
        return FramedStream(self, self._on_accepted, self._keyring, self.sent_bytes, response)

    def close_revoked_connections(self) -> None:
        """Abort the connections that use a revoked secret. Peers and clients then reconnect."""
        for stream in (*self.streams(), *self._clients):
            if stream.uses_revoked_secret:
                stream.abort()

    async def close(self) -> None:
        """Flush and close all connections, without reporting them as lost."""
        self._closing = True
        self._monitor.stop()
        await cancel_and_wait(*self._dials)
        for stream in (*self._peer_by_stream, *self._clients):
            stream.close()

    # --- dialling ------------------------------------------------------------------------------

    def _new_peer_link(self, address: Address) -> PeerLink | None:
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

    def _dial(self, peer: PeerLink, *, is_probe: bool = False) -> None:
        if self._closing:
            return
        peer.dialling = True
        self._dials.spawn(self._run_dial(peer, is_probe=is_probe))

    async def _run_dial(self, peer: PeerLink, *, is_probe: bool) -> None:
        """Wait for the backoff delay, connect to the peer, and handle the result."""
        wait_us = peer.not_before - clock.now()
        if wait_us > 0:
            await asyncio.sleep(wait_us / 1e6)
        try:
            stream, received = await self._dialler.connect_and_read_first_frames(peer)
        except OSError as error:
            reason = "refused" if isinstance(error, ConnectionRefusedError) else "timeout"
            code = _DIAL_ERRORS.get(error.errno, "")
            self._on_dial_failed(peer, reason, code, is_probe=is_probe)
        except Exception:
            # A dial changes no state of the node, so the node can continue.
            LOG.exception("could not connect to %s because of an internal error:", peer.address)
            self._on_dial_failed(peer, "closed", is_probe=is_probe)
        else:
            self._on_dial_succeeded(peer, stream, received)

    def on_peer_datagram(self, name: NodeId, address: Address) -> None:
        """Handle a datagram from a peer, which shows that the path to the peer works."""
        if (probed_at := self._reachability.record_datagram_and_get_address(name)) is not None:
            self._probe_tcp_connectivity(name, probed_at)
        self._dialler.restart_stalled_connect(name, address)

    def _probe_tcp_connectivity(self, name: NodeId, address: Address) -> None:
        """Test whether TCP works to a peer that is reachable over UDP, by opening a connection. Do
        nothing if this node has a connection of its own, or has attempted one recently.
        """
        peer = self._peers.get(address) or self._new_peer_link(address)
        if peer is None or peer.dialled or peer.dialling or address == self._own_address:
            return
        now = clock.now()
        if peer.stream is None:
            if now >= peer.not_before + CHECK_AGAIN_US:
                peer.name = name
                self._dial(peer, is_probe=True)
        elif now >= peer.port_check_at and not self._closing:
            peer.port_check_at = now + PORT_CHECK_US
            self._dials.spawn(self._check_port(peer))

    async def _check_port(self, peer: PeerLink) -> None:
        is_open, now = await self._dialler.is_port_open(peer), clock.now()
        self._reachability.record_port_check(peer.name, now, is_open=is_open)
        if not is_open:
            peer.port_check_at = now + DIAL_AGAIN_US

    def _on_dial_succeeded(
        self, peer: PeerLink, stream: FramedStream, received_frames: list[memoryview]
    ) -> None:
        peer.dialling = False
        if stream.closed:
            self._on_dial_failed(peer, "closed")
            return
        self._monitor.watch_connection(stream, peer)
        self._reachability.record_port_check(peer.name, clock.now(), is_open=True)
        peer.replace_stream(stream, outgoing=True)
        cut = self._faults.is_cut(peer.name, peer.address, "out")
        for framed in peer.take_queued_frames(stream.peer_name):
            if not cut:
                stream.write(framed)
        peer.close_redundant_when_idle()
        if received_frames:
            self.frames(stream, received_frames)

    def _on_dial_failed(
        self, peer: PeerLink, reason: LossReason, error: str = "", *, is_probe: bool = False
    ) -> None:
        peer.dialling = False
        peer.not_before = clock.now() + DIAL_AGAIN_US
        if peer.stream is not None:
            # The peer has connected in the meantime, so send the queued frames on that connection.
            for framed in peer.take_queued_frames(peer.stream.peer_name):
                peer.stream.write(framed)
            return
        dropped = peer.take_queued_frames()
        self._record_tcp_failure(peer, error or reason)
        if dropped or not is_probe:
            self._events.link_lost(peer.address, reason)
        if (error or reason) == "closed":
            self._redial(peer)
        else:
            peer.redials_left = 0

    def _redial(self, peer: PeerLink) -> None:
        if peer.redials_left and not peer.dialling:
            peer.redials_left -= 1
            self._dial(peer)

    def _record_tcp_failure(self, peer: PeerLink, error: str) -> None:
        peer.heard = False
        self._reachability.record_tcp_failure(peer.name, error, clock.now())

    # --- incoming frames (`FrameReader`) -------------------------------------------------------

    def frames(self, stream: FramedStream, frames: list[memoryview]) -> None:
        peer, faults = self._peer_by_stream.get(stream), self._faults
        arrived: list[PacketReceived] = []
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
                if self._is_from_this_process(packet):
                    arrived.append(PacketReceived(packet, peer.address, len(data)))
                peer = self._on_hello(stream, peer, packet.body)
            else:
                arrived.append(PacketReceived(packet, peer.address, len(data)))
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
        if peer is None or not peer.remove_and_check_if_last(stream) or self._closing:
            return
        if self._faults.active and self._faults.is_cut_either_way(peer.name, peer.address):
            return  # An injected cut also hides the closing of a connection.
        reason: LossReason = "timeout" if stream.silent else "closed"
        if not stream.heard and not stream.stalled:
            self._record_tcp_failure(peer, reason)
        self._events.link_lost(peer.address, reason)
        if stream.heard or clock.now() - stream.opened > PROVEN_US:
            peer.redials_left = REDIALS_MAX
        self._redial(peer)

    # --- identifying incoming connections ------------------------------------------------------

    def _on_accepted(self, stream: FramedStream) -> None:
        if len(self._peer_by_stream) >= STREAMS_MAX or self._closing:
            stream.abort()
            return
        self._peer_by_stream[stream] = None
        asyncio.get_running_loop().call_later(
            IDENTIFY_TIMEOUT_S, self._abort_if_unidentified, stream
        )

    def _abort_if_unidentified(self, stream: FramedStream) -> None:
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
            case Hello() if self._is_from_this_process(packet):
                # The response tells the dialling side that its address leads to this node.
                stream.write_expecting_no_reply(self._encode_hello_frame())
                stream.close()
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
                stream.limit_frame_size(CLIENT_FRAME_BYTES_MAX)
                reader.frames(stream, frames)
            case _:
                stream.reject("unknown", "did not identify itself as a node or a client")

    def _is_from_this_process(self, packet: Packet) -> bool:
        return (packet.sender, packet.epoch) == (self._hello.sender, self._hello.epoch)

    def _accept_peer(self, stream: FramedStream, name: NodeId, hello: Hello) -> None:
        peer = None
        if hello.address != self._own_address:
            peer = self._peers.get(hello.address) or self._new_peer_link(hello.address)
        if peer is None:
            stream.abort()
            return
        peer.name = name
        if stream.encrypted:
            stream.peer_name = name
        self._monitor.watch_connection(stream, peer)
        stream.write_expecting_no_reply(self._encode_hello_frame())
        replaced = peer.replace_stream(stream, outgoing=False)
        if replaced is not None:
            self._peer_by_stream.pop(replaced, None)
            replaced.abort()
        if peer.dialled is not None:
            peer.dialled.abort_if_unanswered(MISSED_US)  # The peer has abandoned this connection.
        peer.close_redundant_when_idle()

    def _on_hello(self, stream: FramedStream, peer: PeerLink, hello: Hello) -> PeerLink:
        """Handle a peer's `Hello`, and return the link for the address that the peer advertises.

        That address can differ from the dialled one, for example behind a load balancer or NAT. The
        connection then moves to the link for the advertised address.
        """
        if hello.address not in (peer.address, self._own_address):
            advertised_link = self._peers.get(hello.address) or self._new_peer_link(hello.address)
            if advertised_link is not None:
                dialled = peer.dialled is stream
                peer.remove_and_check_if_last(stream)
                self._peer_by_stream[stream] = advertised_link
                replaced = advertised_link.replace_stream(stream, outgoing=dialled)
                if replaced is not None:
                    self._peer_by_stream.pop(replaced, None)
                    replaced.close()
                advertised_link.name, peer = peer.name, advertised_link
        return peer

    def change_advertised_address(self, own_address: Address) -> None:
        """Change this node's advertised address, and announce it to the connected peers."""
        self._own_address = own_address
        self._hello = replace(self._hello, body=Hello(own_address))
        for stream, peer in self._peer_by_stream.items():
            if peer is not None:
                stream.write_expecting_no_reply(self._encode_hello_frame())

    def _encode_hello_frame(self) -> bytes:
        return encode_frame(replace(self._hello, identity=self._identity))
