"""Detects that the connections between all members break intermittently, as with packet loss.

Each poll alone shows one member without a peer or without a leader, and the next poll shows another.
A link is unreliable if it breaks and returns while both of its members keep responding. One faulty
member makes only its own links unreliable, so the network is at fault if more than half of the
members would have to be faulty.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import permutations
from typing import Final, NamedTuple

from cluster.analysis.incidents.unreliable_links import count_culprits
from cluster.config import SECOND, TimeUs
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.values.observer.findings import UNRELIABLE_LINKS, Finding
from masterless.adapters.etcd.health.poll_result import PollResult
from masterless.adapters.etcd.replies import MemberId

MEMORY_US: Final = 60 * SECOND
"""Time for which a link counts as unreliable after it has returned."""
RECONNECT_US: Final = 10 * SECOND
"""Time after a member's restart or pause in which that event explains its broken connections."""
INTERMITTENT: Final = "the members lose each other intermittently"

SourceAndTargetId = tuple[MemberId, MemberId]


class _Interruption(NamedTuple):
    link: SourceAndTargetId
    began: TimeUs
    ended: TimeUs


class LinkTracker:
    """Remembers the recent interruptions of the connections between responding members."""

    def __init__(self) -> None:
        self.are_all_unreliable = False
        """Whether no minority of the members can explain the recent interruptions."""
        self._connected: set[SourceAndTargetId] = set()
        self._broken_at: dict[SourceAndTargetId, TimeUs] = {}
        self._absent_at: dict[MemberId, TimeUs] = {}
        """The last time at which each member didn't respond."""
        self._interruptions: list[_Interruption] = []

    def update(self, poll: PollResult) -> None:
        """Record the connections of one poll."""
        self._absent_at = {
            id_: self._absent_at.get(id_, 0) if id_ in poll.answers else poll.at
            for id_ in poll.listed
        }
        steady = [id_ for id_ in poll.answers if poll.at - self._absent_at[id_] > RECONNECT_US]
        connected: set[SourceAndTargetId] = set()
        broken_at: dict[SourceAndTargetId, TimeUs] = {}
        for link in permutations(steady, 2):
            is_connected = poll.is_connected(*link)
            if is_connected:
                connected.add(link)
                if link in self._broken_at:
                    self._interruptions.append(_Interruption(link, self._broken_at[link], poll.at))
            elif is_connected is False and (link in self._connected or link in self._broken_at):
                broken_at[link] = self._broken_at.get(link, poll.at)
        self._connected, self._broken_at = connected, broken_at
        self._interruptions = [
            each
            for each in self._interruptions
            if poll.at - each.ended < MEMORY_US and poll.listed.keys() >= {*each.link}
        ]
        self.are_all_unreliable = self._has_repeated() and self._affects_most_members(poll)

    def _has_repeated(self) -> bool:
        """Return whether a link broke after another had returned, which one outage can't explain."""
        return any(each.began > self._interruptions[0].ended for each in self._interruptions)

    def _affects_most_members(self, poll: PollResult) -> bool:
        links = [(poll.names[one], poll.names[other]) for (one, other), _, _ in self._interruptions]
        return 2 * count_culprits(links) > len(poll.listed)

    def check(self, _poll: PollResult) -> Iterator[CandidateFinding]:
        """Report the unreliable network. The finding names no member."""
        if self.are_all_unreliable:
            finding = Finding(
                "links-missing",
                "The members lose each other intermittently",
                "their connections have broken repeatedly in the last minute, although they keep responding",
                since=self._interruptions[0].began,
                next_step="test the network between the members for packet loss and delays",
                short_cause="their connections keep breaking",
                short_step="test the network for packet loss",
                subcode=UNRELIABLE_LINKS,
            )
            yield CandidateFinding(finding)


DIAGNOSES: Final = (
    Diagnosis(
        "links-missing",
        ("unreliable-links",),
        "affected",
        "The connections between most members break and return, although the members respond.",
    ),
)
