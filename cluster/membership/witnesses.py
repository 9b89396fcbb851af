"""Detects that the only record of a former member's return might have been on a lost disk.

One member suffices to readmit a node that has left (`cluster.store.rejoin`). If that happens while
this node is stopped, and the member then loses its disk, this node still knows the readmitted node as
having left, although it might store keys. This node therefore *doubts* the recorded leaves if a member
has a new data directory at their first contact since this node started.

A peer that still has its saved boot epoch ran for as long as this node was stopped. It would have
learned of the return, and has its own doubts otherwise, so this node then raises none. Once no
such peer can appear, the doubt is *settled*, and push/pulls spread it, so that it outlives this node.

A doubt is saved, and ends when the former member returns or is forgotten. Meanwhile, the node reports
that member as awaited and retries its address. Requests are unaffected.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from cluster.membership.disks import has_replaced_directory
from cluster.values.members import Claim, NodeId

DoubtedLeaves = tuple[tuple[NodeId, int], ...]
"""The name of each former member whose leave is in doubt, and the boot epoch in which it left."""


class Witnesses:
    """Compares each member with its saved record, at the first contact since this node started."""

    def __init__(self, claims: Mapping[NodeId, Claim]) -> None:
        self._claims = claims
        self.unmet: dict[NodeId, Claim] = {}
        """The saved records of the members from which this process has yet to hear."""
        self._write_quorum = 0
        self._lost_disks = 0
        self._settled_doubts: DoubtedLeaves = ()
        self._new_doubts: DoubtedLeaves = ()
        self.on_doubts_changed: Callable[[], None] = lambda: None
        """Callback for when the doubts must be saved and announced."""

    def restore(self, claims: Iterable[Claim], doubts: DoubtedLeaves, write_quorum: int) -> None:
        """Load the records and the doubts that the previous boot saved."""
        self.unmet = {claim.name: claim for claim in claims if claim.might_store_keys}
        self._settled_doubts = doubts
        self._write_quorum = write_quorum

    def doubted_leaves(self) -> DoubtedLeaves:
        return self._still_recorded((*self._settled_doubts, *self._new_doubts))

    def settled_doubts(self) -> DoubtedLeaves:
        return self._still_recorded(self._settled_doubts)

    def _still_recorded(self, doubts: DoubtedLeaves) -> DoubtedLeaves:
        if not doubts:
            return ()
        return tuple(leave for leave in self._recorded_leaves() if leave in doubts)

    def adopt(self, doubts: DoubtedLeaves) -> None:
        """Add settled doubts, such as those of a peer."""
        if not doubts:
            return
        known = self.settled_doubts()
        self._settled_doubts = self._still_recorded((*known, *doubts))
        if self._settled_doubts != known:
            self.on_doubts_changed()

    def settle(self) -> None:
        """Stop waiting for a peer that could refute this process's doubts."""
        self.adopt(self._new_doubts)

    def on_first_contact(self, claim: Claim) -> None:
        saved, doubts = self.unmet.pop(claim.name), self._new_doubts
        if claim.epoch == saved.epoch:
            self.unmet.clear()
            self._new_doubts = ()
        elif has_replaced_directory(claim, saved):
            self._lost_disks += 1
            leaves = self._recorded_leaves()
            if self._lost_disks + len(leaves) >= self._write_quorum:
                self._new_doubts = leaves
        if self._new_doubts != doubts:
            self.on_doubts_changed()
        if not self.unmet:
            self.settle()

    def _recorded_leaves(self) -> DoubtedLeaves:
        claims = self._claims.values()
        return tuple(sorted((each.name, each.epoch) for each in claims if each.has_left_drained))
