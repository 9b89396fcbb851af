"""The majorities of a room without `merge`, which let only one of its instances acknowledge changes.

The *voters* are the owners of the room's record. With `keep=checkpoint`, an acquisition has two rounds, as in
Paxos (Lamport, "Paxos Made Simple", 2001):

1. The acquisition stores its token on a majority, which then rejects older tokens. That is its *promise*.
2. The acquisition reads a majority of the voters that have the promise, and so finds every acknowledged change.
   It stores the chosen state (`cluster.node.rooms.reconcile`) with its token as the new *ballot*.

With one round, the old instance could acknowledge a change between the read and the write.

The current owners alone aren't enough, because each side of a long split can remove the other side from
its ring. A checkpoint therefore lists its voters, and the next write or acquisition needs a majority of them
too. After a ring change, one checkpoint lists both sets, and the next one lists only the new owners.

A voter that is still receiving the partition, or has recorded its loss, doesn't count, because it might
have forgotten a promise (`cluster.protocol.store.operations.Operation.count_vote`).

Two cases can still make a room diverge. A new room has no checkpoint that lists its voters, so both
sides of a split can create it if they disagree about a drain or a join. A voter with a corrupt record
forgets its promise, which matters if the other voter with that promise is unreachable.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.node.rooms.registry import RoomPlacement
from cluster.protocol.membership.membership import Membership
from cluster.protocol.records.room_records import Acceptance, Fence
from cluster.protocol.store.placement import Placement
from cluster.protocol.store.reads import Reads
from cluster.values.members import LEFT, NodeId
from cluster.values.rooms import Token
from cluster.values.voters import StrictQuorum, Voters, VoterSets

FENCES_MAX: Final = 8
"""Maximum number of fences in a checkpoint. It keeps the latest fence of each set of voters."""
_PARTITION_LOST: Final = (
    "the partition of the room's record might have lost data. Run `masterless status`, which shows "
    "how to restore the data or accept the loss"
)


class RoomVoters:
    """Computes the quorums of the rooms without `merge`, from this node's view of the cluster."""

    def __init__(
        self, members: Membership, placement: Placement, homes: RoomPlacement, reads: Reads
    ) -> None:
        self._members = members
        self._placement = placement
        self._homes = homes
        self._reads = reads
        self._cached_view = ("", -1)
        self._quorums: dict[tuple[int, VoterSets], tuple[StrictQuorum, str]] = {}

    def owners(self, partition: int) -> Voters:
        return tuple(sorted(self._placement.ring.owners[partition]))

    def quorum(self, partition: int, previous: VoterSets) -> StrictQuorum:
        """Return a majority of the `previous` voters and of the current owners, which come last."""
        return self._look_up(partition, previous)[0]

    def describe_shortage(self, partition: int, previous: VoterSets) -> str:
        """Return why this node can't reach that quorum, or an empty string if it might."""
        if self._reads.is_lost(partition):
            return _PARTITION_LOST
        return self._look_up(partition, previous)[1]

    def awaited_voters(self, partition: int, previous: VoterSets) -> list[NodeId]:
        """Return the unreachable voters of that quorum, unless their return wouldn't be enough."""
        if self._reads.is_lost(partition):
            return []
        voters = self.quorum(partition, previous).voters
        return [voter for voter in voters if not self._homes.is_reachable(voter)]

    def _look_up(self, partition: int, previous: VoterSets) -> tuple[StrictQuorum, str]:
        if self._cached_view != self._homes.cache_key:
            self._cached_view = self._homes.cache_key
            self._quorums.clear()
        if (partition, previous) not in self._quorums:
            quorum = self._build_quorum(partition, previous)
            reachable = [voter for voter in quorum.voters if self._homes.is_reachable(voter)]
            self._quorums[partition, previous] = quorum, quorum.describe_shortage(reachable)
        return self._quorums[partition, previous]

    def _build_quorum(self, partition: int, previous: VoterSets) -> StrictQuorum:
        owners = self.owners(partition)
        previous = previous or (self._placement.owners_before_evictions(partition),)
        remaining = dict.fromkeys(map(self._without_departed, previous))
        others = (voters for voters in remaining if voters and voters != owners)
        return StrictQuorum((*others, owners))

    def _without_departed(self, voters: Voters) -> Voters:
        """Omit the voters that have left or were forgotten. An unknown voter might still be running."""
        return tuple(sorted(voter for voter in voters if self._members.state(voter) is not LEFT))


def accept(chosen: Acceptance, token: Token, quorum: StrictQuorum, fenced: Voters) -> Acceptance:
    """Return the acceptance for the second round. The `fenced` voters have the promise, and were read."""
    fence = Fence(token, tuple(sorted(fenced)))
    earlier = (each for each in chosen.fences if not set(each.voters).issubset(fenced))
    fences = (fence, *earlier)[:FENCES_MAX]
    return replace(chosen, ballot=token, voters=quorum.voter_sets, fences=fences)
