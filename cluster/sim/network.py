"""A simulated network with per-link latency, loss, duplication, reordering and cuts.

Datagrams can be lost, duplicated and reordered. Streams model TCP: packets arrive in order and
once, loss causes a retransmission delay, and data is lost only with the connection. As in
`cluster.runtime.network.faults`, a cut silently drops traffic in one or both directions, without
refusing or closing connections.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Final, Protocol

from msgspec import Struct

from cluster.config import SECOND, TimeUs
from cluster.protocol.inputs import LinkClosed, PacketReceived
from cluster.sim.hosts import Host
from cluster.values.members import Address, NodeId

RETRANSMIT_US: Final = 200_000
"""Delay for a lost TCP segment. This is Linux's minimum retransmission timeout."""
RETRANSMITS_MAX: Final = 6

Link = tuple[NodeId, NodeId]
"""A directed link, as (sender, receiver)."""


class LinkConditions(Struct, frozen=True):
    """The latency and reliability of the simulated network when no fault is injected. Fractions
    range from 0 to 1.
    """

    latency_us: tuple[int, int] = (150, 1_500)
    """Minimum and maximum normal one-way latency."""
    tail: float = 0.002
    """Fraction of packets that get an extra delay of up to `tail_us`, as on a busy switch."""
    tail_us: int = 20_000
    loss: float = 0.0
    """Fraction of datagrams that are lost. Stream packets get a retransmission delay instead."""
    duplicate: float = 0.0
    """Fraction of datagrams that are duplicated."""
    reorder: float = 0.0
    """Fraction of datagrams that are delayed by up to `reorder_us`, so that later ones overtake
    them.
    """
    reorder_us: int = 50_000
    hangs: bool = False
    """Whether stream packets that hit a cut are retransmitted until the connection times out.
    Otherwise, each is dropped individually.
    """


GOOD_LINKS: Final = LinkConditions()


def fast_randrange(rng: Random, end: int) -> int:
    """Return the same value as `rng.randrange(end)`, but three times as fast. Both consume the same
    random bits.
    """
    bits = end.bit_length()
    drawn = rng.getrandbits(bits)
    while drawn >= end:
        drawn = rng.getrandbits(bits)
    return drawn


class Network:
    """The links between all hosts of one simulation."""

    def __init__(self, rng: Random, conditions: LinkConditions = GOOD_LINKS) -> None:
        self._rng = rng
        self.conditions = conditions
        self._cuts: set[Link] = set()
        self._slow: dict[Link, int] = {}
        self._lossy: dict[Link, float] = {}
        self._last: dict[Link, int] = {}
        """Arrival time of the latest packet on each stream, which keeps later packets in order."""

    # --- faults --------------------------------------------------------------------------------

    def cut(self, a: NodeId, b: NodeId, *, both: bool = True) -> None:
        """Drop all traffic from `a` to `b`, and also from `b` to `a` if `both` is true."""
        self._cuts.add((a, b))
        if both:
            self._cuts.add((b, a))

    def partition(self, *groups: tuple[NodeId, ...]) -> None:
        """Cut every link between different groups. Hosts in no group keep their links."""
        side = {name: index for index, group in enumerate(groups) for name in group}
        self._cuts.update((a, b) for a in side for b in side if side[a] != side[b])

    def set_link_delay(self, a: NodeId, b: NodeId, delay_us: int) -> None:
        """Delay all traffic from `a` to `b` by `delay_us` microseconds."""
        self._slow[a, b] = delay_us

    def set_link_loss(self, a: NodeId, b: NodeId, fraction: float) -> None:
        """Make the link from `a` to `b` drop this fraction of its packets. If the network's normal
        loss rate is higher, that rate applies instead.
        """
        self._lossy[a, b] = fraction

    def heal(self) -> None:
        """Remove all cuts, delays and losses. The baseline conditions remain."""
        self._cuts.clear()
        self._slow.clear()
        self._lossy.clear()

    def is_cut(self, a: NodeId, b: NodeId) -> bool:
        return (a, b) in self._cuts

    # --- deliveries ----------------------------------------------------------------------------

    def datagram_arrival_times(self, a: NodeId, b: NodeId, now: int) -> tuple[int, ...]:
        """Return the arrival times of a datagram: usually one, none if it is lost, or two if
        duplicated.
        """
        link = (a, b)
        if self._cuts and link in self._cuts:
            return ()
        conditions, rng = self.conditions, self._rng
        loss = conditions.loss
        if self._lossy:
            loss = max(loss, self._lossy.get(link, 0.0))
        if loss and rng.random() < loss:
            return ()
        due = now + self._sample_latency_us(link)
        if conditions.reorder and rng.random() < conditions.reorder:
            due += fast_randrange(rng, conditions.reorder_us)
        if conditions.duplicate and rng.random() < conditions.duplicate:
            return (due, now + self._sample_latency_us(link))
        return (due,)

    def tcp_arrival_time(self, a: NodeId, b: NodeId, now: int) -> TimeUs:
        """Return the time at which a TCP packet from `a` arrives at `b`. Return 0 if the link is
        cut.
        """
        link = (a, b)
        if self._cuts and link in self._cuts:
            return 0
        due = now + self._sample_latency_us(link)
        loss = self.conditions.loss
        if self._lossy:
            loss = max(loss, self._lossy.get(link, 0.0))
        last = self._last.get(link, 0)
        if loss and due >= last:  # A packet behind a lost one is retransmitted with it.
            retransmit_delay = RETRANSMIT_US
            for _ in range(RETRANSMITS_MAX):
                if self._rng.random() >= loss:
                    break
                due += retransmit_delay
                retransmit_delay *= 2
        if due < last:
            due = last
        self._last[link] = due
        return due

    def _sample_latency_us(self, link: Link) -> int:
        conditions, rng = self.conditions, self._rng
        fastest, slowest = conditions.latency_us
        roll = rng.random()
        latency = fastest + int((slowest - fastest) * roll * roll)
        if roll < conditions.tail:
            latency += fast_randrange(rng, conditions.tail_us)
        if self._slow:
            latency += self._slow.get(link, 0)
        return latency


class SharedAddresses:
    """A model of TCP connections while two processes advertise one address.

    Datagrams and new connections reach the host that owns the address. But the real transport files
    an incoming connection under the address that its peer advertises, and a node prefers that
    connection if the address is lower than its own (`cluster.runtime.network.peer_link`). Such a node
    sends to whichever of the two processes connected last.
    """

    def __init__(self) -> None:
        self._connected_last: dict[tuple[NodeId, Address], tuple[Host, int]] = {}
        """For each receiving host and advertised address, the latest sender and its boot number."""

    def route_stream(self, sender: Host, owner: Host) -> Host | None:
        """Return the host that receives a TCP packet for the address of `owner`, or None if the
        connection is rejected.
        """
        own_address = sender.advertised or sender.address
        if own_address == owner.address:
            return None  # A node closes a connection from a peer that advertises its own address.
        target = owner
        if owner.address < own_address:
            latest, boot = self._connected_last.get((sender.name, owner.address), (owner, 0))
            if latest.boots == boot and latest.node is not None:
                target = latest
        self._connected_last[target.name, own_address] = sender, sender.boots
        return target


RESPONSE_TIMEOUT_US: Final = 3 * SECOND
"""Time without a response after which a connection is closed, as in `cluster.runtime.network.monitor`."""
DIAL_US: Final = SECOND
WAITING_MAX: Final = 4_096


class PacketCarrier(Protocol):
    """The part of a simulation through which stalled packets are scheduled and delivered."""

    now: TimeUs

    def at(self, due: TimeUs, action: Callable[[], object]) -> None: ...

    def can_communicate(self, a: Host, b: Host) -> bool: ...

    def deliver(self, host: Host, target: Host, packet: PacketReceived) -> None: ...

    def notify_link_closed(self, host: Host, event: LinkClosed) -> None: ...


class StalledTcpLinks:
    """A model of TCP connections whose packets are silently dropped, for example by a firewall.

    TCP retransmits with exponential backoff, so after a short cut the data arrives late, along with
    everything sent after it. During a long cut, the transport closes the connection. The queued
    data is then lost, as is data that waits for a new connection while the cut lasts.
    """

    def __init__(self, world: PacketCarrier) -> None:
        self._world = world
        self._waiting: dict[Link, list[PacketReceived]] = {}
        self._closed: set[Link] = set()
        """Links whose connection timed out and has not been reestablished."""

    def try_hold_packet(self, host: Host, target: Host, packet: PacketReceived) -> bool:
        """Hold back a TCP packet that cannot be delivered yet, and return whether it was held. A
        packet is held if its link is cut, or if earlier packets are still waiting.
        """
        link = host.name, target.name
        waiting = self._waiting.get(link)
        if waiting is None:
            if self._world.can_communicate(host, target):
                self._closed.discard(link)
                return False
            waiting = self._waiting[link] = []
            deadline = self._world.now + (DIAL_US if link in self._closed else RESPONSE_TIMEOUT_US)
            self._schedule_retransmit(
                host, target, (host.boots, target.boots), RETRANSMIT_US, deadline
            )
        if len(waiting) < WAITING_MAX:
            waiting.append(packet)
        return True

    def _schedule_retransmit(
        self, host: Host, target: Host, boot_ids: tuple[int, int], delay_us: int, deadline: TimeUs
    ) -> None:
        """Schedule retransmissions with exponential backoff until they succeed or the link times
        out.
        """
        world, link = self._world, (host.name, target.name)
        due = min(world.now + delay_us, deadline)

        def retransmit() -> None:
            if (host.boots, target.boots) != boot_ids or host.node is None or target.node is None:
                del self._waiting[link]
            elif link not in self._closed and world.can_communicate(host, target):
                for packet in self._waiting.pop(link):
                    world.deliver(host, target, packet)
            elif world.now < deadline:
                self._schedule_retransmit(host, target, boot_ids, 2 * delay_us, deadline)
            else:
                del self._waiting[link]
                self._closed.add(link)
                world.notify_link_closed(host, LinkClosed(target.address, "timeout"))

        world.at(due, retransmit)
