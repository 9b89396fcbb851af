"""The state of the voters' disks in the `majority` architecture."""

from __future__ import annotations

from cluster.protocol.membership.membership import Membership
from cluster.protocol.outbox import Outbox
from cluster.values.members import MemberState, NodeId


class VoterDisks:
    """Tracks the voters whose disks reject writes. A full disk still stores votes and deletes.

    The reports can be outdated, so they decide only what a master attempts. Safety never depends on them.
    """

    def __init__(self, out: Outbox, members: Membership, quorum_size: int) -> None:
        self._out = out
        self._members = members
        self._needed = quorum_size
        self._has_error: dict[NodeId, bool] = {}

    def record(self, voter: NodeId, *, has_error: bool) -> None:
        """Record the report of another voter."""
        self._has_error[voter] = has_error

    def has_any_error(self) -> bool:
        return self._out.has_disk_error or any(self._has_error.values())

    def prevent_new_values(self) -> bool:
        """Return whether disk errors leave fewer than a majority of voters that can store a value."""
        if not self.has_any_error():
            return False
        reachable = self._members.peers(MemberState.SUSPECT)
        usable = int(not self._out.has_disk_error)
        for voter, has_error in self._has_error.items():
            if not has_error and voter in reachable:
                usable += 1
        return usable < self._needed
