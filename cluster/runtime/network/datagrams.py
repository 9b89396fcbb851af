"""UDP transport. A datagram carries one probe or gossip packet, and invalid datagrams are dropped."""

from __future__ import annotations

import asyncio
import socket
from typing import TYPE_CHECKING, Protocol, cast

from cluster.config import PACKET_BYTES_MAX
from cluster.protocol.inputs import PacketReceived
from cluster.protocol.messages import Packet, Ping
from cluster.protocol.wire import DATAGRAM_MARK, MalformedMessageError, SealError, decode, encode
from cluster.runtime.network.addresses import (
    HostAndPort,
    format_address,
    is_wildcard,
    parse_address,
    to_ipv4_mapped_host,
    unmap_ipv4_host,
)
from cluster.runtime.network.faults import TransportFaults
from cluster.runtime.network.reachability import ReachabilityDetector
from cluster.runtime.network.receivers import (
    INCOMING_CUT,
    NO_SECRET_HERE,
    OUTGOING_CUT,
    MessageWithCode,
    PacketReceiver,
)
from cluster.runtime.network.sent_bytes import SentByteCounters
from cluster.runtime.network.wildcard_udp import WildcardUdpSocket
from cluster.values.members import NOBODY, Address, NodeId

if TYPE_CHECKING:
    from cluster.runtime.encryption import Keyring  # Importing it adds 30 ms to startup.


class DatagramReceiver(PacketReceiver, Protocol):
    def datagram_from(self, name: NodeId, source: Address) -> None:
        """Record that a datagram arrived from a peer. This is called just before `arrived`."""
        ...


class UdpTransport(asyncio.DatagramProtocol):
    """One node's UDP socket."""

    def __init__(
        self,
        receiver: DatagramReceiver,
        faults: TransportFaults,
        keyring: Keyring | None = None,
        reachability: ReachabilityDetector | None = None,
        name: NodeId = NOBODY,
    ) -> None:
        self._reachability = reachability or ReachabilityDetector()
        self._receiver = receiver
        self._seal = None if keyring is None else keyring.datagrams(self._respond, name)
        self._faults = faults
        self.bytes_out = 0
        """Bytes sent since the caller last reset this counter."""
        self.sent_bytes = SentByteCounters()
        self._transport: asyncio.DatagramTransport | WildcardUdpSocket | None = None
        self._bound_host = ""
        """The host that the socket is bound to."""

    async def listen(self, sock: socket.socket) -> None:
        """Start to receive and send datagrams on a bound socket."""
        self._bound_host = sock.getsockname()[0]
        if self._seal is not None and is_wildcard(self._bound_host):
            self._transport = WildcardUdpSocket(sock, self.datagram_received)
        else:
            await asyncio.get_running_loop().create_datagram_endpoint(lambda: self, sock=sock)

    def send(self, to: NodeId, address: Address, packet: Packet) -> None:
        destination = parse_address(address)
        if destination is None:
            self._receiver.rejected("unknown", address, "invalid destination address")
            return
        data = encode(packet)
        self.sent_bytes.add(packet, len(data))
        if to and type(packet.body) is Ping:
            self._reachability.record_probe_sent(to, address)
        faults = self._faults
        if faults.active:
            if faults.is_cut(to, address, "out"):
                self._receiver.rejected("cut", to or address, OUTGOING_CUT)
                return
            if faults.should_drop_datagram(to, address, "out"):
                detail = "outgoing packet dropped by injected loss"
                self._receiver.rejected("loss", to or address, detail)
                return
            delay_us = faults.delay_for_packet_us(to, address, is_tcp=False)
            if delay_us:
                loop = asyncio.get_running_loop()
                loop.call_later(delay_us / 1e6, self._encrypt_and_send, data, destination, to)
                return
        self._encrypt_and_send(data, destination, to)

    def _encrypt_and_send(self, data: bytes, destination: HostAndPort, to: NodeId) -> None:
        sealed = data if self._seal is None else self._seal.encrypt(data, destination, to)
        self._send_raw(sealed, destination)

    def _respond(self, data: bytes, destination: HostAndPort) -> None:
        """Send the cipher's response to the datagram that it is decrypting. The peer stores this
        node's boot ID under the source address, which must be the address that the peer has used.
        """
        self._send_raw(data, destination, is_response=True)

    def _send_raw(
        self, data: bytes, destination: HostAndPort, *, is_response: bool = False
    ) -> None:
        transport = self._transport
        if transport is None or transport.is_closing():
            return
        host, port = destination
        if self._bound_host == "::":
            host = to_ipv4_mapped_host(host)
        elif (":" in host) != (":" in self._bound_host):
            families = ("IPv6", "IPv4") if ":" in host else ("IPv4", "IPv6")
            detail = "has an {} address, but this node sends from an {} address".format(*families)
            self._receiver.rejected("family", format_address(*destination), detail)
            return
        self.bytes_out += len(data)
        if is_response and isinstance(transport, WildcardUdpSocket):
            transport.respond(data, (host, port))
        else:
            transport.sendto(data, (host, port))

    def refresh(self, *, changed: bool) -> None:
        """Update the encryption state. Call this periodically, with `changed` set if the secrets
        changed.
        """
        if self._seal is not None:
            self._seal.run_maintenance(secrets_changed=changed)

    def close(self) -> None:
        if self._transport is not None:
            self._transport.close()

    # --- asyncio callbacks ---------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.DatagramTransport", transport)
        self._bound_host = transport.get_extra_info("sockname")[0]

    def datagram_received(self, data: bytes, addr: HostAndPort) -> None:
        sender_address = unmap_ipv4_host(addr[0]), addr[1]
        source = format_address(*sender_address)
        receiver = self._receiver
        try:
            plaintext = data if self._seal is None else self._seal.decrypt(data, sender_address)
            if plaintext is None:
                return
            if len(plaintext) > PACKET_BYTES_MAX:
                detail = f"the datagram is too large ({len(data)} bytes)"
                receiver.rejected("oversized", source, detail)
                return
            packet = decode(plaintext)
        except SealError as error:
            # A node receives its own datagrams if it has taken over a dead member's address.
            reason = "unknown" if error.code == "reflected" else "secret"
            receiver.rejected(reason, source, MessageWithCode(str(error), error.code))
            return
        except MalformedMessageError as error:
            if self._seal is None and data[:1] == DATAGRAM_MARK:
                receiver.rejected("secret", source, NO_SECRET_HERE)
            else:
                receiver.rejected("malformed", source, str(error))
            return
        faults = self._faults
        if faults.active:
            if faults.is_cut(packet.sender, source, "in"):
                receiver.rejected("cut", packet.sender or source, INCOMING_CUT)
                return
            if faults.should_drop_datagram(packet.sender, source, "in"):
                detail = "incoming packet dropped by injected loss"
                receiver.rejected("loss", packet.sender or source, detail)
                return
        receiver.datagram_from(packet.sender, source)
        receiver.arrived([PacketReceived(packet, source, len(data))])

    def error_received(self, exc: Exception) -> None:
        """Ignore a delivery error, because the protocol detects lost datagrams itself."""
