"""The recent changes of leader of each quorum, range or queue of an external system."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from cluster.config import SECOND, TimeUs
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Evidence

RECENT_MINUTES: Final = 5
RECENT_US: Final = RECENT_MINUTES * 60 * SECOND
"""Time for which a change of leader or a failure counts as recent."""


class LeaderHistory(Struct, frozen=True):
    """The last known leader of one subject, and the times of its recent changes."""

    leader: NodeId
    changed_at: tuple[TimeUs, ...] = ()


def with_observed_leaders(
    histories: Mapping[str, LeaderHistory], evidence: Evidence, now: TimeUs
) -> dict[str, LeaderHistory]:
    """Return the history of each subject after a poll. A subject that has no leader during an
    election keeps its previous one.
    """
    leaders = {each.subject: each.leader for each in evidence.requirements}
    updated: dict[str, LeaderHistory] = {}
    for subject in dict.fromkeys((*histories, *leaders)):
        leader, history = leaders.get(subject), histories.get(subject)
        if history is None:
            if leader:
                updated[subject] = LeaderHistory(leader)
            continue
        changes = tuple(at for at in history.changed_at if now - at < RECENT_US)
        if leader and leader != history.leader:
            changes += (now,)
        if changes or subject in leaders:
            updated[subject] = LeaderHistory(leader or history.leader, changes)
    return updated
