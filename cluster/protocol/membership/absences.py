"""Decides which absent members might have keys that no running node has.

Up to version 0.15, a node could leave without handing over its data. Such a member is no longer on the
ring, so the ring alone can't show that its data is missing.
"""

from __future__ import annotations

from cluster.protocol.membership.membership import Membership
from cluster.values.members import LEFT, MemberRecord, NodeId


def absent_holders(members: Membership) -> list[NodeId]:
    """Return the possible holders that aren't known to be running.

    A saved record calls a member alive until a probe fails. That is no evidence for a member outside
    the ring, because no request would notice its absence.
    """
    absent: list[NodeId] = []
    for name in members.roster.possible_holders():
        is_verified = name in members.last_heard or members.records[name].on_ring
        if not (members.is_alive(name) and is_verified):
            absent.append(name)
    return absent


def stopped_keepers(members: Membership) -> list[NodeId]:
    """Return the absent members that are off the ring with their data, because they stopped during a
    drain or left under an earlier release. The ring shows all other absences.
    """
    absent = absent_holders(members)
    return [name for name in absent if _is_off_ring_with_data(members.records[name])]


def off_ring_keepers(members: Membership) -> list[MemberRecord]:
    """Return the members that are off the ring with their data, whether or not they are running."""
    records = (members.records[name] for name in members.roster.possible_holders())
    return [record for record in records if _is_off_ring_with_data(record)]


def _is_off_ring_with_data(record: MemberRecord) -> bool:
    return record.state is LEFT or (record.draining and not record.is_drain_complete)
