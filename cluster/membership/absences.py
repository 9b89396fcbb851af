"""Decides which absent members might have keys that no running node has.

A node that leaves hands its data to the remaining members. When the nodes of a cluster stop one after
another, the last W therefore keep every key, although they are no longer on the ring. The ring alone
can't show that their data is missing.
"""

from __future__ import annotations

from cluster.membership.membership import Membership
from cluster.values.members import LEFT, NodeId


def possible_holders(members: Membership) -> list[NodeId]:
    """Return the other members that might store keys, whether or not they are on the ring."""
    claims = members.all_records()
    return [claim.name for claim in claims if claim.might_store_keys and claim.name != members.me]


def absent_holders(members: Membership) -> list[NodeId]:
    """Return the possible holders that aren't known to be running.

    A saved record calls a member alive until a probe fails. That is no evidence for a member outside
    the ring, because no request would notice its absence.
    """
    absent: list[NodeId] = []
    for name in possible_holders(members):
        is_verified = members.claims[name].on_ring or name in members.last_heard
        if not (members.is_alive(name) and is_verified):
            absent.append(name)
    return absent


def stopped_keepers(members: Membership, write_quorum: int) -> list[NodeId]:
    """Return the absent members if they might have every copy of a write, and if one of them stopped
    during a leave or a drain. The ring shows all other absences.

    The members that have left count towards the write quorum, because an absent member might have
    readmitted them (`cluster.store.rejoin`).
    """
    absent = absent_holders(members)
    claims = (members.claims[name] for name in absent)
    if not any(claim.draining or claim.state is LEFT for claim in claims):
        return []
    former_count = sum(claim.has_left_drained for claim in members.claims.values())
    return absent if len(absent) + former_count >= write_quorum else []
