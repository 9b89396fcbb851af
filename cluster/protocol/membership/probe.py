"""The failure detector: direct and indirect pings (SWIM, sections 3.1 and 4.3).

The node probes one member per interval, in shuffled round-robin order, so every member is probed
within a bounded time. A new member enters the round at a random position. A lost connection
triggers an additional probe immediately.

If a direct ping times out, the node asks other members to ping the target. If no response arrives
by the end of the interval, the node calls `Membership.mark_suspect`. A ping to a suspect carries the
suspicion (Lifeguard's buddy system), so that the suspect can refute it early.

A member that can't reach the target either responds with a nack. A node that receives neither acks
nor nacks raises its own health score (`suspicion.LocalHealth`). A probe that times out while this
node is paused is ignored, because its response may be waiting unread.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random

from msgspec import Struct, field

from cluster.config import MembershipConfig
from cluster.facts.envelope import FactId
from cluster.facts.node import ProbeMissed
from cluster.protocol.membership.link_checks import CHECK_NUMBER, LinkChecks
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import Ack, Gossip, Nack, Ping, PingReq
from cluster.protocol.outbox import Outbox
from cluster.values.members import Address, MemberState, NodeId

PIGGYBACK_BYTES_MAX = 1_020
"""Bytes available for piggybacked membership updates in a 1,400-byte packet, after the envelope and
the largest probe.
"""
PROXY_PINGS_MAX = 256
"""Maximum number of pending pings on behalf of other nodes."""


class Probe(Struct):
    """The state of a probe in progress."""

    number: int
    target: NodeId
    epoch: int
    started: int
    cause: tuple[FactId, ...] = ()
    """The latest fact about this probe, which is either the ping or its timeout."""
    responses_expected: int = 0
    """Number of members that are expected to respond with an ack or a nack."""
    nacked: set[NodeId] = field(default_factory=set[NodeId])
    """The members that responded with a nack."""


class IndirectPing(Struct):
    """A ping that this node sent on behalf of another node."""

    requester: NodeId
    number: int
    """The requesting node's number for the probe."""
    target: NodeId


class Prober:
    """The failure detector of one node."""

    def __init__(
        self, out: Outbox, config: MembershipConfig, members: Membership, rng: Random
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self.filled_ring: Callable[[], str] = str
        """Callback that returns the value of `Ack.filled_ring`."""
        self._health = members.health
        self._rng = rng
        self._round: list[NodeId] = []
        self._in_round: set[NodeId] = set()
        self._number = 0
        self._probes: dict[int, Probe] = {}
        self._running: dict[NodeId, int] = {}
        """Number of the probe in progress for each member."""
        self._proxy_pings: dict[int, IndirectPing] = {}
        self.link_checks = LinkChecks(out, config, members, self.probe)

    def tick(self) -> None:
        """Probe the next member in the round, and schedule the next probe."""
        self._out.set_timer(("probe",), self._out.now + self._health.probe_period_us)
        if self._members.leaving:
            return
        target = self._next_target()
        if target is not None:
            self.probe(target)

    def _next_target(self) -> NodeId | None:
        while self._round:
            name = self._round.pop()
            self._in_round.discard(name)
            if self._members.is_alive_or_suspect(name):
                return name
        self._round = list(self._members.peers(MemberState.SUSPECT))
        if not self._round:
            return None
        self._rng.shuffle(self._round)
        first = self._round.pop()
        self._in_round = set(self._round)
        return first

    def add_to_probe_round(self, name: NodeId) -> None:
        """Insert a new member into the current probe round at a random position."""
        if name not in self._in_round:
            self._in_round.add(name)
            self._round.insert(self._rng.randint(0, len(self._round)), name)

    def probe(self, target: NodeId) -> None:
        """Probe a member immediately, unless a probe of that member is already in progress."""
        record = self._members.records.get(target)
        if record is None or target in self._running:
            return
        self._number += 1
        number, now = self._number, self._out.now
        probe = self._probes[number] = Probe(number, target, record.epoch, now)
        self._running[target] = number
        probe.cause = self._send_ping(number, target, record.gossip)
        self._out.set_timer(("ping", str(number)), now + self._health.probe_timeout_us)
        self._out.set_timer(("probed", str(number)), now + self._probe_duration_us(target))

    def _probe_duration_us(self, target: NodeId) -> int:
        """Return the total time allowed for a probe, in microseconds.

        The time normally grows when this node is unhealthy. It doesn't grow if the target recently
        refused a connection.
        """
        if self._members.suspicions.recently_refused_connection(target):
            return self._config.probe_period_us
        return self._health.probe_period_us

    def on_connection_refused(self, target: NodeId) -> None:
        """Shorten a pending probe because its target refused a connection.

        The probe then ends after the normal probe interval, even if this node's health score has
        lengthened the interval.
        """
        probe = self._probes.get(self._running.get(target, 0))
        if probe is not None and self._health.score:
            number, now, config = str(probe.number), self._out.now, self._config
            deadline = max(now, probe.started + config.probe_period_us)
            self._out.set_timer(("probed", number), deadline)

    def _send_ping(self, ping_id: int, target: NodeId, address: Address) -> tuple[FactId, ...]:
        record = self._members.records.get(target)
        is_suspected = record is not None and record.state is not MemberState.ALIVE
        records = (record,) if record is not None and is_suspected and self._config.buddy else ()
        ping = Ping(ping_id, target, self._members.disks.commits)
        return self._out.send(
            target, address, "datagram", ping, records=records, piggyback_bytes=PIGGYBACK_BYTES_MAX
        )

    # --- incoming messages and timeouts -------------------------------------------------------

    def on_ping(self, ping: Ping, sender: NodeId, source: Address) -> None:
        """Acknowledge a ping, unless it is meant for a node that previously had this address."""
        if ping.target != self._members.me:
            return
        if ping.number == CHECK_NUMBER:
            self.link_checks.respond(sender)
            return
        self._members.record_disk_commit_count(sender, ping.commits)
        ack = Ack(ping.number, ping.target, self._members.disks.commits, self.filled_ring())
        self._out.send(sender, source, "datagram", ack, piggyback_bytes=PIGGYBACK_BYTES_MAX)

    def on_ping_req(self, request: PingReq, sender: NodeId) -> None:
        """Ping a member on behalf of a node that can't reach it."""
        if len(self._proxy_pings) >= PROXY_PINGS_MAX:
            self._pop_indirect_ping(next(iter(self._proxy_pings)))
        self._number += 1
        number = self._number
        self._proxy_pings[number] = IndirectPing(sender, request.number, request.target)
        self._send_ping(number, request.target, request.address)
        if request.nack:
            due = self._out.now + self._config.nack_after_us
            self._out.set_timer(("nack", str(number)), due)

    def _pop_indirect_ping(self, ping_id: int) -> IndirectPing | None:
        proxied = self._proxy_pings.pop(ping_id, None)
        if proxied is not None:
            self._out.cancel_timer(("nack", str(ping_id)))
        return proxied

    def on_indirect_ping_timeout(self, ping_id: int) -> None:
        """Handle the timeout of a ping that was sent on behalf of another node, by sending that
        node a negative acknowledgement. If the target responds later, its response is still
        forwarded.
        """
        proxied = self._proxy_pings.get(ping_id)
        if proxied is not None:
            self._send_to_requester(proxied, Nack(proxied.number, proxied.target))

    def _send_to_requester(self, ping: IndirectPing, response: Ack | Nack) -> None:
        if ping.requester in self._members.records:
            address = self._members.address(ping.requester)
            self._out.send(ping.requester, address, "datagram", response, about=ping.target)

    def on_ack(self, ack: Ack, sender: NodeId) -> None:
        """Handle the response to a ping, and complete the probe. If the ping was sent on behalf of
        another node, forward the response to that node instead.
        """
        self._members.record_disk_commit_count(sender, ack.commits)
        if sender == ack.target:
            self.link_checks.end_check(sender)
        proxied = self._pop_indirect_ping(ack.number)
        if proxied is not None:
            self._send_to_requester(proxied, Ack(proxied.number, ack.target))
            return
        probe = self._probes.get(ack.number)
        if probe is None or probe.target != ack.target:
            return
        self._remove_probe(probe)
        self._out.cancel_timer(("ping", str(ack.number)))
        self._out.cancel_timer(("probed", str(ack.number)))
        self._health.adjust_score(-1, "answered")
        if sender == ack.target:
            self._members.record_round_trip(ack.target, self._out.now - probe.started)
        else:
            self._members.record_contact(ack.target, probe.epoch)
            self.link_checks.on_indirect_ack(ack.target, probe.epoch)

    def _remove_probe(self, probe: Probe) -> None:
        del self._probes[probe.number]
        del self._running[probe.target]

    def on_nack(self, nack: Nack, sender: NodeId) -> None:
        """Record that another member couldn't reach the probe's target either."""
        probe = self._probes.get(nack.number)
        if probe is not None and probe.target == nack.target:
            probe.nacked.add(sender)

    def on_ping_timeout(self, ping_id: int, timer_lag_us: int) -> None:
        """Ask other members to ping a target that missed a direct ping (SWIM's ping-req)."""
        probe = self._probes.get(ping_id)
        if probe is None:
            return
        if timer_lag_us > self._config.stall_us:
            # This node was paused, so the response may be unread. Restart the probe, because its
            # final timer might not be late enough to detect the pause.
            self._remove_probe(probe)
            self._out.cancel_timer(("probed", str(ping_id)))
            self.probe(probe.target)
            return
        record = self._members.records[probe.target]
        helpers = [n for n in self._members.peers(MemberState.ALIVE) if n != probe.target]
        count = min(self._config.indirect_probes, len(helpers))
        selected = tuple(self._rng.sample(helpers, count))
        probe.responses_expected = count if self._config.nacks else 0
        waited_us = self._out.now - probe.started
        missed = self._out.emit(ProbeMissed(probe.target, waited_us, selected), probe.cause)
        links = self._members.links
        self._members.links = links.after_missed_probe(probe.target, self._out.now, waited_us)
        probe.cause = (missed.id,)
        self._out.swap_causing_fact_ids(probe.cause)
        for helper in selected:
            self._out.send(
                helper,
                self._members.address(helper),
                "datagram",
                PingReq(ping_id, probe.target, record.gossip, self._config.nacks),
                about=probe.target,
                piggyback_bytes=PIGGYBACK_BYTES_MAX,
            )

    def on_probe_timeout(self, ping_id: int, timer_lag_us: int) -> None:
        """Mark a member as suspect because its probe got no response. If this node was paused
        during the probe, repeat the probe instead.
        """
        probe = self._probes.get(ping_id)
        if probe is None:
            return
        self._remove_probe(probe)
        record = self._members.records.get(probe.target)
        if record is None or record.epoch != probe.epoch:
            return
        if timer_lag_us > self._config.stall_us:
            self.probe(probe.target)
            return
        self._out.swap_causing_fact_ids(probe.cause)
        self._update_local_health(probe)
        self._members.mark_suspect(probe.target)

    def _update_local_health(self, probe: Probe) -> None:
        """Lower this node's trust in its own failure detector after a failed probe, by raising its
        health score.

        The score is unchanged if every peer that was asked to help reported a failure too, because
        that shows that this node's network works.
        """
        if not probe.responses_expected:
            self._health.adjust_score(+1, "failed")
        elif len(probe.nacked) < probe.responses_expected:
            self._health.adjust_score(probe.responses_expected - len(probe.nacked), "unheard")

    # --- gossip -------------------------------------------------------------------------------

    def run_gossip_round(self) -> None:
        """Send the pending membership updates to random members, and schedule the next gossip
        round.
        """
        self._out.set_timer(("gossip",), self._out.now + self._config.gossip_period_us)
        if len(self._members.rumours) == 0:
            return
        targets = self._members.peers(MemberState.SUSPECT)
        fanout = min(self._config.gossip_fanout, len(targets))
        for target in self._rng.sample(targets, fanout):
            if len(self._members.rumours) == 0:
                return
            self.send_gossip(target)

    def send_gossip(self, target: NodeId) -> None:
        """Send a gossip packet with pending membership updates to one member."""
        address = self._members.address(target)
        self._out.send(target, address, "datagram", Gossip(), piggyback_bytes=PIGGYBACK_BYTES_MAX)
