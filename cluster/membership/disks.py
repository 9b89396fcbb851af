"""Disks that are not what they were: new ones, and older copies.

`ReplacedDisks`: members that came back with a new disk, as those remember who knew the old one.

A claim says when its member's disk began (`Claim.disk`). One new disk is ordinary: owners who have everything fill it,
and the old one is out of date. When as many lost their disks at once as a write needs, nobody may have all of what only
they had: a disk filled so says that it is not whole (`PushPull.whole`).

Their disks may just not have been mounted. So this node goes on to remember the old ones, and takes them back when the
whole cluster is started again with them.

`DiskCommits` detects a disk that was restored from a backup. Such a disk would bring back deleted keys and answer for
writes that it lacks. Every node reports its commit count in probes, push/pulls and the messages of `majority`. A
push/pull answer returns the highest count that the asker reported before its current boot. If that count exceeds the one
with which the asker booted, its disk is an older copy. Peers keep the counts only in memory, so that a whole cluster can
be restored from backups that were taken at different times.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.membership.members import Claim, MemberState, NodeId

DISKS_MAX: Final = 4_096
"""Members of whose disks it is remembered how often they were written; past it all are forgotten."""


class ReplacedDisks:
    """Kept until all members that are in it have said that they are whole."""

    def __init__(self) -> None:
        self._before: dict[NodeId, int] = {}
        """When the disk began that each of them had before."""
        self._whole: set[NodeId] = set()

    def names(self) -> tuple[NodeId, ...]:
        return tuple(sorted(self._before))

    def learned(self, claim: Claim, old: Claim) -> None:
        """A claim took the place of another one about the same member."""
        name = claim.name
        if claim.forgotten:
            self._before.pop(name, None)
        elif _has_given_all(claim):
            self._whole.add(name)
        elif claim.disk > (old.disk or old.epoch) and not _has_given_all(old):
            self._before.setdefault(name, old.disk)
            self._whole.discard(name)

    def told_whole(self, name: NodeId) -> bool:
        """A member has all that it owns, from enough others that had everything. True: all have, and are forgotten."""
        if not self._before:
            return False
        self._whole.add(name)
        if not self._whole.issuperset(self._before):
            return False
        self._before.clear()
        self._whole.clear()
        return True

    def remembered(self, claim: Claim) -> Claim:
        """The claim as it is stored for the next life."""
        before = self._before.get(claim.name)
        return claim if before is None else replace(claim, disk=before)


class _ReportedCommits(Struct, gc=False):
    """The commit counts that one disk has reported."""

    disk: int
    epoch: int
    """The latest boot that reported a count."""
    highest: int = 0
    earlier: int = 0
    """The highest count from the boots before `epoch`."""


class DiskCommits:
    """The commit count of this node's disk, and the counts that other members have reported."""

    def __init__(self) -> None:
        self.commits = 0
        """The current count of this node's disk, or 0 if the driver doesn't count."""
        self.commits_at_boot = 0
        self.restored = False
        """Whether the operator declared that this disk was restored from a backup."""
        self.may_be_older_copy = False
        """Whether this disk has been used before under its current identity."""
        self.checked_by: set[NodeId] = set()
        """The peers that have answered a push/pull since this node started."""
        self.request_check: Callable[[NodeId], None] = lambda _name: None
        """Sends a push/pull to a peer."""
        self._reported: dict[NodeId, _ReportedCommits] = {}

    def known(self, claim: Claim) -> int:
        """Return the highest count that this member's disk has reported, or 0."""
        reported = self._reported.get(claim.name)
        return reported.highest if reported is not None and reported.disk == claim.disk else 0

    def known_before(self, claim: Claim) -> int:
        """Return the highest count that this member's disk reported before the claim's boot, or 0."""
        reported = self._reported.get(claim.name)
        if reported is None or reported.disk != claim.disk or reported.epoch > claim.epoch:
            return 0
        return reported.earlier if reported.epoch == claim.epoch else reported.highest

    def told(self, claim: Claim, commits: int) -> None:
        """Record a count that a member reported."""
        reported = self._reported.get(claim.name)
        if reported is None or reported.disk != claim.disk:
            if len(self._reported) >= DISKS_MAX:
                self._reported.clear()
            reported = self._reported[claim.name] = _ReportedCommits(claim.disk, claim.epoch)
        elif reported.epoch < claim.epoch:
            reported.epoch, reported.earlier = claim.epoch, reported.highest
        if commits > reported.highest:
            reported.highest = commits


def _has_given_all(claim: Claim) -> bool:
    """It left, and nothing on its disk is needed any more."""
    return claim.state is MemberState.LEFT and claim.draining
