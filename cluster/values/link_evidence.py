"""The record of the probes that a node's peers have missed, and of the node's own stalls.

An observer derives the record from the node's facts. The node makes the same calls, and includes the
result in its snapshot. An observer without history therefore starts with the same record. The record
affects no member's state.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple, Protocol

from msgspec import Struct
from msgspec.structs import replace

from cluster.values.members import NodeId

CONTACT_US: Final = 2_000_000
"""Microseconds after a missed probe within which its target must be heard from to blame the link."""
STALL_US: Final = 100_000
"""Microseconds of timer delay from which a node's own pause explains the probes that it missed."""
REMEMBERED_PINGS: Final = 30
"""Number of pings that a node sends before its missed probe no longer counts for an incident. A
duration wouldn't suit every cluster, because the probe interval depends on the profile and on the
node's health.
"""
GAP_US: Final = 90_000_000
"""Longest calm within one unstable period, in microseconds."""
REMEMBERED_US: Final = 480_000_000
"""Microseconds for which a lost probe or a stall is kept. `status` mentions an unstable period for
five minutes, and needs the entries of the period's last two gaps to recognize it.
"""
ENTRIES_MAX: Final = 128
"""Maximum number of lost probes, and of stalls."""


class Report(Protocol):
    """The fields of `MetricsReported` that the record needs."""

    @property
    def interval_us(self) -> int: ...
    @property
    def lag_us(self) -> int: ...
    @property
    def sent(self) -> Mapping[str, int]: ...
    @property
    def last_contact(self) -> Mapping[NodeId, int]: ...


class LostProbe(NamedTuple):
    """The last of some consecutive probes that a peer missed before it was heard from again."""

    target: NodeId
    at: int
    pings_left: int
    """0 if the probe doesn't count for an incident of the whole network."""
    silent_since: int = 0
    """Time at which the first of these probes was sent. Earlier releases recorded neither time."""
    heard_at: int = 0
    has_restarted: bool = False


class Silence(NamedTuple):
    since: int
    missed_at: int


class Stall(NamedTuple):
    """A period within which the node's process stopped for `lag_us`."""

    began: int
    ended: int
    lag_us: int


class LinkEvidence(Struct, frozen=True):
    """The results of one node's recent probes."""

    unanswered: dict[NodeId, int] = {}
    """Time of the latest missed probe that no injected fault explains, for each silent peer."""
    lost: tuple[LostProbe, ...] = ()
    stalled_at: int = 0
    """Time at which the node last reported a pause of its own process."""
    silences: dict[NodeId, Silence] = {}
    """The peers that haven't been heard from since they missed a probe."""
    stalls: tuple[Stall, ...] = ()

    def after_missed_probe(
        self, target: NodeId, at: int, waited_us: int = 0, *, is_injected: bool = False
    ) -> LinkEvidence:
        since = self.silences[target].since if target in self.silences else at - waited_us
        return replace(
            self,
            unanswered=self.unanswered if is_injected else {**self.unanswered, target: at},
            silences={**self.silences, target: Silence(since, at)},
        )

    def after_restart_of(self, peer: NodeId, at: int) -> LinkEvidence:
        if peer not in self.silences:
            return self
        since, missed_at = self.silences[peer]
        return self._with_lost(LostProbe(peer, missed_at, 0, since, at, has_restarted=True))

    def after_report(self, report: Report, at: int) -> LinkEvidence:
        evidence = self._aged(report.sent.get("ping", 0), at)
        for peer, (since, missed_at) in self.silences.items():
            heard_at = report.last_contact.get(peer, 0)
            if heard_at > missed_at:
                is_soon = heard_at <= self.unanswered.get(peer, -CONTACT_US) + CONTACT_US
                pings = REMEMBERED_PINGS if is_soon else 0
                evidence = evidence._with_lost(LostProbe(peer, missed_at, pings, since, heard_at))
            elif missed_at < at - GAP_US:
                evidence = evidence._without_silence_of(peer)
        if report.lag_us < STALL_US:
            return evidence
        stall = Stall(at - report.interval_us, at, report.lag_us)
        return replace(evidence, stalled_at=at, stalls=(*evidence.stalls, stall)[-ENTRIES_MAX:])

    def after_snapshot(self, reported: LinkEvidence) -> LinkEvidence:
        """Adopt the node's own record. The node doesn't know the faults that were injected into its
        peers, so only the probes that the observer has judged count for an incident.
        """
        lost = {(each.at, each.target): each._replace(pings_left=0) for each in reported.lost}
        for each in self.lost:
            if each.pings_left:
                key = each.at, each.target
                lost[key] = lost.get(key, each)._replace(pings_left=each.pings_left)
        ordered = tuple(lost[key] for key in sorted(lost))
        return replace(self, lost=ordered, silences=reported.silences, stalls=reported.stalls)

    def earlier_by(self, offset_us: int) -> LinkEvidence:
        """Return a node's own record with its times converted to another clock."""
        return LinkEvidence(
            unanswered={peer: at - offset_us for peer, at in self.unanswered.items()},
            lost=tuple(
                each._replace(
                    at=each.at - offset_us,
                    silent_since=each.silent_since - offset_us,
                    heard_at=each.heard_at - offset_us,
                )
                for each in self.lost
            ),
            stalled_at=self.stalled_at and self.stalled_at - offset_us,
            silences={
                peer: Silence(each.since - offset_us, each.missed_at - offset_us)
                for peer, each in self.silences.items()
            },
            stalls=tuple(
                Stall(each.began - offset_us, each.ended - offset_us, each.lag_us)
                for each in self.stalls
            ),
        )

    def _aged(self, pings: int, now: int) -> LinkEvidence:
        if not self.lost and not self.stalls:
            return self
        lost: list[LostProbe] = []
        for probe in self.lost:
            if probe.pings_left > pings:
                lost.append(probe._replace(pings_left=probe.pings_left - pings))
            elif probe.heard_at > now - REMEMBERED_US:
                lost.append(probe._replace(pings_left=0) if probe.pings_left else probe)
        stalls = tuple(each for each in self.stalls if each.ended > now - REMEMBERED_US)
        return replace(self, lost=tuple(lost), stalls=stalls)

    def _with_lost(self, probe: LostProbe) -> LinkEvidence:
        lost = (*self.lost, probe)[-ENTRIES_MAX:]
        return replace(self._without_silence_of(probe.target), lost=lost)

    def _without_silence_of(self, peer: NodeId) -> LinkEvidence:
        return replace(
            self,
            unanswered={name: at for name, at in self.unanswered.items() if name != peer},
            silences={name: each for name, each in self.silences.items() if name != peer},
        )
