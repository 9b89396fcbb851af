"""Updates a node's opinions of the other members, and its unanswered probes."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from cluster.analysis.incidents.observed.faults import ActiveFault
from cluster.analysis.incidents.observed.node import MissedProbe, ObservedNode, PeerStatus
from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import MemberChanged, ProbeMissed, SuspicionConfirmed, SuspicionRaised
from cluster.values.members import MemberRecord, MemberState, NodeId, is_announced_stop

AFTERMATH_US: Final = 1_000_000
"""Microseconds after a member's return in which an earlier probe can still raise a suspicion. The
end of such a suspicion is not another return.
"""
MISSES_MAX: Final = 4
"""Maximum number of missed probes that are stored per observer and target. This is slightly more
than the number of probes that lead to one suspicion.
"""


def apply_member_update(
    node: ObservedNode, fact: Fact, payload: MemberChanged | SuspicionRaised | SuspicionConfirmed
) -> ObservedNode:
    match payload:
        case MemberChanged(record=record):
            if record.name == fact.node:
                return replace(node, departed=record.state is MemberState.LEFT)
            name = record.name
            new = PeerStatus(member_state(record), record.epoch, fact.at, 0, record.accuser)
        case SuspicionRaised():
            name = payload.subject
            epoch, due, accuser = payload.subject_epoch, payload.deadline, payload.accuser
            new = PeerStatus(MemberState.SUSPECT, epoch, fact.at, due, accuser)
        case SuspicionConfirmed():
            name = payload.subject
            suspicion = node.opinions.get(name)
            if suspicion is None or suspicion.state is not MemberState.SUSPECT:
                return node
            new = suspicion._replace(due=payload.deadline)
    old = node.opinions.get(name)
    was_stopped = old is not None and is_announced_stop(name, old.state, old.accuser)
    if old is not None and new.epoch > old.epoch and not was_stopped:
        node = replace(node, links=node.links.after_restart_of(name, fact.at))
    if old is not None and old[:2] == new[:2]:
        new = new._replace(since=old.since, due=new.due or old.due, suspected_at=old.suspected_at)
    elif old is not None and old.reports_failure and new.reports_failure and old.epoch == new.epoch:
        new = new._replace(suspected_at=old.suspected_at or old.since)
    if old is not None and new.state <= MemberState.SUSPECT and not node.external:
        is_aftermath = (
            old.state is MemberState.SUSPECT and old.since < old.returned_at + AFTERMATH_US
        )
        has_returned = old.reports_failure and not new.reports_failure and not is_aftermath
        new = new._replace(returned_at=fact.at if has_returned else old.returned_at)
    accused = node.accused_members()
    if new.reports_failure != (name in accused):
        accused ^= {name}
    return replace(node, opinions={**node.opinions, name: new}, accused=accused)


def apply_missed_probe(
    node: ObservedNode, fact: Fact, payload: ProbeMissed, faults: Iterable[ActiveFault]
) -> ObservedNode:
    target = payload.target
    misses = (*node.missed.get(target, ()), MissedProbe(fact.at, fact.id))
    is_injected = any(fault.affects_link(fact.node, target) for fault in faults)
    links = node.links.after_missed_probe(
        target, fact.at, payload.waited_us, is_injected=is_injected
    )
    return replace(node, missed={**node.missed, target: misses[-MISSES_MAX:]}, links=links)


def member_state(record: MemberRecord) -> MemberState:
    """Return the state of the member that a membership record describes.

    If an operator declared the member permanently lost, the result is `REMOVED`, because the member
    didn't leave gracefully.
    """
    return MemberState.REMOVED if record.is_forcibly_removed else record.state


def affected_member(payload: Payload) -> NodeId | None:
    """Return the name of the member that a membership event is about, such as the suspected member.
    Return None for other events.
    """
    match payload:
        case MemberChanged(record=record):
            return record.name
        case SuspicionRaised(subject=subject) | SuspicionConfirmed(subject=subject):
            return subject
        case _:
            return None
