"""Detects network paths to peers that carry only a part of the traffic.

A node uses UDP for probes and TCP for everything else, so a firewall that blocks one of the two, or a link
that drops large packets, leaves a cluster that looks alive and cannot serve. Each problem is recognized by
a contrast: one kind of traffic fails repeatedly while another kind passes between the failures. A peer
that is dead, paused or partitioned fails in every way at once, and is never reported here.

This module does no I/O. The transport reports its observations, and the caller supplies the time.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

from cluster.config import SECOND
from cluster.values.members import Address, NodeId
from cluster.values.snapshot import PathProblem, PathProblemKind

TCP_FAILURES_MIN: Final = 3
"""Failed connections, each after a datagram from the peer, that show that TCP is blocked."""
UDP_FAILURES_MIN: Final = 3
"""Unanswered probes, each followed by TCP traffic from the peer, that show that UDP is blocked."""
STALLS_MIN: Final = 2
"""Successive connections that must stall on a large write to show that the MTU is too small."""
LASTING_US: Final = 3 * SECOND
"""Minimum time between the first and the last failure of a reported problem."""
EXPIRY_US: Final = 60 * SECOND
"""Time after its last failure at which a problem is no longer reported."""
SILENT_PROBES: Final = 3
"""Unanswered probes after which UDP no longer counts as working."""
PATHS_MAX: Final = 4_096


@dataclass(slots=True)
class _FailureStreak:
    """A series of consecutive failures of the same kind."""

    count: int = 0
    first_at: int = 0
    last_at: int = 0

    def record_failure(self, now: int) -> None:
        if not self.count or now - self.last_at > EXPIRY_US:
            self.count, self.first_at = 0, now
        self.count += 1
        self.last_at = now

    def clear(self) -> None:
        self.count = 0

    def is_conclusive(self, min_failures: int, now: int) -> bool:
        lasting = self.last_at - self.first_at >= LASTING_US
        return self.count >= min_failures and lasting and now - self.last_at <= EXPIRY_US


@dataclass(slots=True)
class _PathFailures:
    """The recent TCP and UDP failures on the network path to one peer."""

    address: Address
    tcp: _FailureStreak = field(default_factory=_FailureStreak)
    udp: _FailureStreak = field(default_factory=_FailureStreak)
    stalls: _FailureStreak = field(default_factory=_FailureStreak)
    port: _FailureStreak = field(default_factory=_FailureStreak)
    """Failed connections to the peer while its own connection works."""
    tcp_error: str = ""
    stalled_bytes: int = 0
    """Size of the smallest segment that stalled in the current series."""
    unanswered_probes: int = 0
    probe_pending: bool = False
    """A probe is unanswered and has not been counted as a UDP failure yet."""
    datagram_seen: bool = False
    """A datagram arrived since the last TCP failure."""


class ReachabilityDetector:
    """Detects network problems between this node and the peers that it probes. The problems are
    blocked TCP, blocked UDP, and packets that exceed the path's MTU.
    """

    def __init__(self) -> None:
        self._paths: dict[NodeId, _PathFailures] = {}

    def record_probe_sent(self, peer: NodeId, address: Address) -> None:
        """Record that a UDP probe was sent to a peer and awaits a response."""
        path = self._paths.get(peer)
        if path is None or path.address != address:
            if len(self._paths) >= PATHS_MAX:
                del self._paths[next(iter(self._paths))]
            path = self._paths[peer] = _PathFailures(address)
        path.unanswered_probes += 1
        path.probe_pending = True
        if path.unanswered_probes > SILENT_PROBES:
            path.tcp.clear()

    def record_datagram_and_get_address(self, peer: NodeId) -> Address | None:
        """Record that a datagram arrived from a peer. Return the address to which probes of that
        peer are sent, or None if the peer hasn't been probed.
        """
        path = self._paths.get(peer)
        if path is None:
            return None
        path.udp.clear()
        path.unanswered_probes, path.probe_pending, path.datagram_seen = 0, False, True
        return path.address

    def record_tcp_received(self, peer: NodeId, now: int) -> None:
        """Record that the peer has recently sent something over TCP."""
        if (path := self._paths.get(peer)) is not None:
            path.tcp.clear()
            if path.probe_pending:
                path.probe_pending = False
                path.udp.record_failure(now)

    def record_tcp_failure(self, peer: NodeId, error: str, now: int) -> None:
        """Record that a TCP connection to a peer could not be established, or closed before the
        peer responded.
        """
        if (path := self._paths.get(peer)) is not None:
            path.udp.clear()
            path.stalls.clear()
            path.port.clear()
            if path.datagram_seen:
                path.datagram_seen, path.tcp_error = False, error
                path.tcp.record_failure(now)

    def record_port_check(self, peer: NodeId, now: int, *, is_open: bool) -> None:
        """Record whether a peer's TCP port has accepted a connection, just after its datagram."""
        if (path := self._paths.get(peer)) is None:
            return
        if is_open:
            path.port.clear()
        else:
            path.port.record_failure(now)

    def blocked_ports(self, now: int) -> tuple[PathProblem, ...]:
        """Return the peers whose TCP port is blocked, although a connection from them works."""
        return tuple(
            PathProblem(peer, "tcp-blocked", now - path.port.first_at, path.port.count, "timeout")
            for peer, path in self._paths.items()
            if path.port.is_conclusive(TCP_FAILURES_MIN, now)
        )

    def record_stalled_write(
        self, peer: NodeId, segment_bytes: int, connected_at: int, now: int
    ) -> None:
        """Record that a large TCP segment is still unacknowledged after retransmissions.
        `connected_at` is the time at which the connection was opened.

        Another stall counts only if it occurs on a newer connection, whose handshake proves that
        small packets get through.
        """
        path = self._paths.get(peer)
        if path is None or (path.stalls.count and connected_at <= path.stalls.last_at):
            return
        path.stalls.record_failure(now)
        if path.stalls.count == 1 or segment_bytes < path.stalled_bytes:
            path.stalled_bytes = segment_bytes

    def record_delivered_write(self, peer: NodeId, segment_bytes: int) -> None:
        """Record that the peer's kernel has acknowledged a segment of this size."""
        path = self._paths.get(peer)
        if path is not None and segment_bytes >= path.stalled_bytes:
            path.stalls.clear()

    def path_problems(self, now: int) -> tuple[PathProblem, ...]:
        """Return the detected network path problems, sorted by peer name."""
        problems: list[PathProblem] = []
        for peer, path in self._paths.items():
            series: tuple[tuple[PathProblemKind, _FailureStreak, int, str, int], ...] = (
                ("tcp-blocked", path.tcp, TCP_FAILURES_MIN, path.tcp_error, 0),
                ("udp-blocked", path.udp, UDP_FAILURES_MIN, "", 0),
                ("mtu-too-small", path.stalls, STALLS_MIN, "", path.stalled_bytes),
            )
            problems += [
                PathProblem(peer, kind, now - failures.first_at, failures.count, error, size)
                for kind, failures, count_min, error, size in series
                if failures.is_conclusive(count_min, now)
            ]
        return tuple(sorted(problems, key=lambda problem: problem.peer))
