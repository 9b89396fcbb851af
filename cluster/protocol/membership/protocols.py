"""The check that a peer speaks a supported version of the protocol.

An older peer lacks safeguards on which this version relies. For example, an old master would ignore
the condition of a write. A node therefore acts on no packet until it knows the protocol of the
sending process. That includes the members that the node remembers from its disk.

Every packet has a protocol number since version 0.16. Among earlier packets, only a push/pull shows
whether its sender is supported (`cluster.protocol.wire`). A node postpones the other packets of such a
process, and requests a push/pull from it.

A node that starts beside an old process of its cluster halts, because it would otherwise declare its
old peers dead and serve without them. A node keeps running if it started before the old process, or
if it has heard from a majority of the members. It then ignores the old process, and reports it. Boot
epochs come from different clocks, but both outcomes refuse the peer, so a wrong clock can only change
which of them occurs.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final, NamedTuple

from cluster.config import SECOND
from cluster.protocol.inputs import PacketReceived
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import UNKNOWN_PROTOCOL, Packet, PushPull
from cluster.protocol.outbox import Outbox
from cluster.values.members import Address, NodeId
from cluster.version import FULL_UPGRADE_STEP, OLDEST_PEER_VERSION

PROCESSES_MAX: Final = 4_096
"""Maximum number of processes whose protocol a node remembers. A forgotten one is asked again."""
POSTPONED_PACKETS_MAX: Final = 4_096
POSTPONED_BYTES_MAX: Final = 16 * 1_048_576
"""Maximum size of the postponed packets. The oldest ones are dropped, as a network might drop them."""
POSTPONED_US_MAX: Final = 2 * SECOND
"""Time after which a postponed packet is dropped, because its sender no longer expects an effect."""
REFUSED_MAX: Final = 64
"""Maximum number of refused nodes that a node reports."""
REFUSAL_MARGIN_US: Final = 2 * SECOND
"""Time by which the report of a refused node outlasts the longest delay between its attempts."""

_Process = tuple[NodeId, int]
"""The name and the boot epoch of a node's process."""


class _Postponed(NamedTuple):
    event: PacketReceived
    expires_at: int


def describe_refusal(name: NodeId) -> str:
    """Return the reason why a peer is refused, followed by the advice."""
    return f"{name} runs a version before {OLDEST_PEER_VERSION}. {FULL_UPGRADE_STEP}"


def _process_of(packet: Packet) -> _Process:
    return packet.sender, packet.epoch


class PeerProtocols:
    """The protocol of each peer that doesn't send a protocol number."""

    def __init__(
        self,
        out: Outbox,
        members: Membership,
        request_push_pull: Callable[[NodeId, Address], None],
    ) -> None:
        self._out = out
        self._members = members
        self._request_push_pull = request_push_pull
        self._protocols: dict[_Process, int] = {}
        self._postponed: deque[_Postponed] = deque()
        self._postponed_bytes = 0
        self._refused: dict[NodeId, tuple[int, int]] = {}
        """The boot epoch of each refused node, and the time at which its report expires."""

    def identify(self, packet: Packet) -> int:
        """Return the protocol of a packet's sender, or `UNKNOWN_PROTOCOL`. Remember the protocol if
        the packet shows it.
        """
        process = _process_of(packet)
        if packet.protocol == UNKNOWN_PROTOCOL:
            return self._protocols.get(process, UNKNOWN_PROTOCOL)
        self._protocols[process] = packet.protocol
        if len(self._protocols) > PROCESSES_MAX:
            del self._protocols[next(iter(self._protocols))]
        return packet.protocol

    def try_postpone(self, event: PacketReceived) -> bool:
        """Keep a packet until its sender's protocol is known, and request a push/pull from the
        sender. Return False if the sender belongs to another cluster.
        """
        packet = event.packet
        claim = self._members.claims.get(packet.sender)
        is_member = claim is not None and claim.epoch == packet.epoch
        if not is_member and not self._has_own_identity(packet):
            return False
        self._postponed.append(_Postponed(event, self._out.now + POSTPONED_US_MAX))
        self._postponed_bytes += event.size
        self._drop_oldest_packets()
        address = claim.gossip if claim is not None and is_member else event.source
        self._request_push_pull(packet.sender, address)
        return True

    def take_postponed(self, packet: Packet) -> list[PacketReceived]:
        """Remove and return the postponed packets of this packet's sender, in order of arrival."""
        self._drop_oldest_packets()
        taken: list[PacketReceived] = []
        remaining: deque[_Postponed] = deque()
        for postponed in self._postponed:
            if _process_of(postponed.event.packet) == _process_of(packet):
                taken.append(postponed.event)
                self._postponed_bytes -= postponed.event.size
            else:
                remaining.append(postponed)
        self._postponed = remaining
        return taken

    def _drop_oldest_packets(self) -> None:
        """Drop postponed packets until none has expired, and the others are within the limits."""
        while self._postponed and (
            self._postponed[0].expires_at <= self._out.now
            or len(self._postponed) > POSTPONED_PACKETS_MAX
            or self._postponed_bytes > POSTPONED_BYTES_MAX
        ):
            self._postponed_bytes -= self._postponed.popleft().event.size

    def refuse(self, packet: Packet) -> None:
        """Halt, or report the sender of a packet whose protocol is older than `OLDEST_PROTOCOL`. A
        node of an unrelated cluster causes neither.
        """
        sender, view = packet.sender, packet.body
        is_join = isinstance(view, PushPull) and view.joins
        has_accepted_join = isinstance(view, PushPull) and view.joins and view.answer
        # Version 0.1 has no cluster identity, so only the name can show that it is a member.
        is_listed_member = not packet.identity and sender in self._members.claims
        is_own_cluster = self._has_own_identity(packet) or has_accepted_join or is_listed_member
        if is_own_cluster and packet.epoch < self._out.epoch and not self._has_met_majority():
            reason = f"cannot start, because {describe_refusal(sender)}"
            self._out.halt(reason, failed=True, kind="old-version")
        elif is_own_cluster or is_join:
            self._record_refusal(packet)

    def _has_met_majority(self) -> bool:
        """Return whether this process has accepted packets from peers that form a majority with it."""
        members = self._members.ring_members()
        met = [name for name in members if name in self._members.last_heard]
        return bool(met) and 2 * (len(met) + 1) > len(members)

    def _has_own_identity(self, packet: Packet) -> bool:
        """Compare the cluster identities without the prefix that marks a newcomer."""
        return packet.identity[1:] == self._out.identity[1:]

    def _record_refusal(self, packet: Packet) -> None:
        self._refused.pop(packet.sender, None)
        if len(self._refused) >= REFUSED_MAX:
            del self._refused[next(iter(self._refused))]
        lifetime_us = self._out.config.membership.reconnect_max_us + REFUSAL_MARGIN_US
        self._refused[packet.sender] = packet.epoch, self._out.now + lifetime_us

    def refused_nodes(self) -> tuple[NodeId, ...]:
        """Return the nodes that were recently refused, unless a later process has replaced them."""
        names: list[NodeId] = []
        for name, (epoch, expires_at) in sorted(self._refused.items()):
            claim = self._members.claims.get(name)
            is_replaced = claim is not None and claim.epoch > epoch
            if self._out.now < expires_at and not is_replaced:
                names.append(name)
        return tuple(names)
