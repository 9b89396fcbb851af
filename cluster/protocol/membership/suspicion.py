"""Suspicion timeouts, local health and flap detection.

Timeouts follow Lifeguard's dynamic suspicion (Dadgar et al. 2018, section 4.2). An unconfirmed
suspicion lasts `suspicion_max_us`. Each confirmation by another member moves the timeout toward
`suspicion_min_us`, because a real failure is rarely seen by only one node. Both limits grow with
the logarithm of the cluster size, as the time for gossip does (`suspicionTimeout` in memberlist's
util.go).

A refused connection shortens the timeout but doesn't end it, because a firewall may have refused
the connection or the process may be restarting. A confirmation from another member rules out the
firewall and shortens the timeout further.

`suspicion_timeout_us` computes the timeout. If this node was paused, `Suspicions.extend_deadline` gives its
suspects more time.
"""

from __future__ import annotations

from collections import deque
from math import log, log10

from msgspec import Struct

from cluster.config import FLAPS_COUNTED_MAX, SECOND, MembershipConfig
from cluster.facts.envelope import FactId
from cluster.facts.node import (
    HealthChanged,
    HealthReason,
    MemberFlapped,
    SuspicionConfirmed,
    SuspicionEvidence,
    SuspicionRaised,
)
from cluster.protocol.membership.member_table import MemberTable
from cluster.protocol.outbox import Outbox
from cluster.values.members import MemberRecord, MemberState, NodeId

REFUSAL_VALID_US = 3 * SECOND
"""Time for which a refused connection counts as evidence of a crash, in microseconds."""


def suspicion_timeout_us(
    config: MembershipConfig,
    evidence: SuspicionEvidence,
    confirmations: int,
    live_peer_count: int,
    cluster_size: int,
) -> int:
    """Return the time from the start of a suspicion until the suspect is declared dead, in
    microseconds.

    The formula is `max - (max - min) * log(C + 1) / log(K + 1)`, as in memberlist's suspicion.go. C
    is `confirmations`. K is the configured number of confirmations, or `live_peer_count` if fewer members could
    confirm. The result is multiplied by `max(1, log10(members))`.
    """
    scale = max(1.0, log10(max(1, cluster_size)))
    if evidence == "refused":
        timeout_us = config.crash_suspicion_us
        if confirmations and config.crash_confirmed_us:
            timeout_us = min(timeout_us, config.crash_confirmed_us)
        return int(timeout_us * scale)
    k = min(config.suspicion_confirmations, live_peer_count)
    if k < 1 or config.suspicion == "fixed":
        return int(config.suspicion_min_us * scale)
    share = min(1.0, log(confirmations + 1) / log(k + 1))
    span = config.suspicion_max_us - config.suspicion_min_us
    return int((config.suspicion_max_us - int(span * share)) * scale)


class _Suspicion(Struct):
    """The state of an ongoing suspicion that a member has failed. It applies to one incarnation of
    the member.
    """

    started: int
    accusers: set[NodeId]
    evidence: SuspicionEvidence
    deadline: int
    cause: tuple[FactId, ...] = ()
    """The fact that reported the start of the suspicion."""


class Suspicions:
    """Tracks the members that this node suspects of having failed, with a timer for each member."""

    def __init__(self, out: Outbox, config: MembershipConfig, roster: MemberTable) -> None:
        self._out = out
        self._config = config
        self._roster = roster
        self._active: dict[NodeId, _Suspicion] = {}
        self.refused_at: dict[NodeId, int] = {}
        """Time at which each member last refused a connection."""
        self.silent_peers: set[NodeId] = set()
        """Live members that don't respond over their direct link. `LinkChecks` maintains this set."""
        self.reported_dead: dict[NodeId, tuple[int, int, int]] = {}
        """For each member, the precedence of the suspect record that stands for a peer's "dead"."""

    def start_suspecting(self, record: MemberRecord) -> None:
        """Start suspecting a member of having failed, and set the timer for declaring it dead.
        `record` gives the member and its incarnation.
        """
        now = self._out.now
        accusers = {record.accuser} if record.accuser else set[NodeId]()
        evidence: SuspicionEvidence = (
            "refused" if self.recently_refused_connection(record.name) else "silent"
        )
        suspicion = _Suspicion(now, accusers, evidence, 0)
        suspicion.deadline = now + self._timeout_us(suspicion)
        self._active[record.name] = suspicion
        raised = self._out.emit(
            SuspicionRaised(
                record.name,
                record.epoch,
                record.incarnation,
                record.accuser,
                suspicion.evidence,
                suspicion.deadline,
            )
        )
        suspicion.cause = (raised.id,)
        self._out.set_timer(("suspect", record.name), suspicion.deadline)

    def causing_fact_ids(self, name: NodeId) -> tuple[FactId, ...]:
        """Return the ID of the event with which this node started to suspect a member. Return an
        empty tuple if the member isn't suspected.
        """
        suspicion = self._active.get(name)
        return suspicion.cause if suspicion is not None else ()

    def stop_suspecting(self, name: NodeId) -> None:
        """End the suspicion of a member, if any, and cancel its timer."""
        if self._active.pop(name, None) is not None:
            self._out.cancel_timer(("suspect", name))

    def try_add_confirmation(self, record: MemberRecord) -> bool:
        """Record that another node suspects the same member. Return True if this confirmation is
        new and should be gossiped.
        """
        suspicion = self._active.get(record.name)
        if suspicion is None or self._config.suspicion == "fixed":
            return False
        if record.accuser in suspicion.accusers:
            return False
        if len(suspicion.accusers) > self._config.suspicion_confirmations:
            return False
        suspicion.accusers.add(record.accuser)
        self._shorten_deadline(record.name, suspicion)
        count = len(suspicion.accusers) - 1
        self._out.emit(SuspicionConfirmed(record.name, record.accuser, count, suspicion.deadline))
        return True

    def extend_deadline(self, name: NodeId, delay_us: int) -> None:
        """Set a suspicion's deadline to `delay_us` microseconds from now, after this node was paused."""
        suspicion = self._active.get(name)
        if suspicion is not None:
            suspicion.deadline = self._out.now + delay_us
            self._out.set_timer(("suspect", name), suspicion.deadline)

    def _shorten_deadline(self, name: NodeId, suspicion: _Suspicion) -> None:
        deadline = suspicion.started + self._timeout_us(suspicion)
        suspicion.deadline = max(self._out.now, min(suspicion.deadline, deadline))
        self._out.set_timer(("suspect", name), suspicion.deadline)

    def _timeout_us(self, suspicion: _Suspicion) -> int:
        return suspicion_timeout_us(
            self._config,
            suspicion.evidence,
            max(0, len(suspicion.accusers) - 1),
            len(self._roster.peers(MemberState.ALIVE)),
            len(self._roster.ring_members()),
        )

    # --- refused connections ------------------------------------------------------------------

    def on_connection_refused(self, name: NodeId) -> None:
        """Record that a member refused a connection, and shorten any active suspicion of it."""
        self.refused_at[name] = self._out.now
        suspicion = self._active.get(name)
        if suspicion is not None and suspicion.evidence == "silent":
            suspicion.evidence = "refused"
            self._shorten_deadline(name, suspicion)

    def recently_refused_connection(self, name: NodeId) -> bool:
        """Return whether a member recently refused a connection and has sent nothing since."""
        at = self.refused_at.get(name)
        return at is not None and self._out.now - at <= REFUSAL_VALID_US

    def clear_refused_connection(self, name: NodeId) -> None:
        """Forget that a member refused a connection, because the member has since sent a packet or
        restarted.
        """
        self.refused_at.pop(name, None)


class LocalHealth:
    """A score for how unreliable this node's own failure detector is (Lifeguard, section 4.1).

    The score ranges from 0 (healthy) to `health_max`. It rises when an expected nack is missing,
    when no other member could verify a failed probe, when the node must refute a suspicion, and
    when its event loop runs late. Each successful probe lowers it by one.

    A node with a higher score probes more slowly, and so raises fewer false suspicions.
    `probe_scaling` selects what the score affects. The paper scales the interval and the timeout,
    while memberlist (awareness.go, state.go) scales only the interval.
    """

    def __init__(self, out: Outbox, config: MembershipConfig) -> None:
        self._out = out
        self._config = config
        self.score = 0

    def adjust_score(self, delta: int, reason: HealthReason) -> None:
        """Add `delta` to the score, within its limits, and report any change."""
        old = self.score
        self.score = max(0, min(self._config.health_max, old + delta))
        if self.score != old:
            self._out.emit(HealthChanged(old, self.score, reason))

    def record_timer_lag(self, lag_us: int) -> None:
        """Mark this node as less healthy if its timers fire too late.

        `lag_us` is the longest recent timer delay. The health score rises if that delay exceeds
        `health_lag_us`.
        """
        if lag_us > self._config.health_lag_us:
            self.adjust_score(+1, "late")

    @property
    def probe_period_us(self) -> int:
        """The probe interval for the current score, in microseconds."""
        if self._config.probe_scaling == "none":
            return self._config.probe_period_us
        return self._config.probe_period_us * (self.score + 1)

    @property
    def probe_timeout_us(self) -> int:
        """The timeout of a direct ping for the current score, in microseconds."""
        if self._config.probe_scaling != "both":
            return self._config.probe_timeout_us
        return self._config.probe_timeout_us * (self.score + 1)


class FlapCounter:
    """A detector for members that repeatedly fail and recover, as in Serf.

    Two or more recoveries within `flap_window_us` are reported as flapping. The member's state
    isn't affected.
    """

    def __init__(self, out: Outbox, config: MembershipConfig) -> None:
        self._out = out
        self._window_us = config.flap_window_us
        self._recoveries: dict[NodeId, deque[int]] = {}

    def record_recovery(self, name: NodeId) -> None:
        """Record that a member is alive again after being suspect, dead or removed. If the member
        recovers repeatedly, report it as flapping.
        """
        times = self._recoveries.setdefault(name, deque(maxlen=FLAPS_COUNTED_MAX))
        times.append(self._out.now)
        while times[0] < self._out.now - self._window_us:
            times.popleft()
        if len(times) > 1:
            self._out.emit(MemberFlapped(name, len(times), self._window_us))
