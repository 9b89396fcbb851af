"""Detection of members whose data directory was replaced or restored from a backup.

`ReplacedDisks` tracks members that returned with a new disk. `MemberRecord.disk` records when a member's
disk was first used. One new disk is harmless, because the other owners refill it and the old disk
is then outdated. If W members lose their disks at once, some writes may have no remaining copy, and
a refilled node reports that its data may be incomplete (`PushPull.whole`). The old disks may only
have been unmounted, so this node remembers them and accepts them if the whole cluster restarts with
them. A replacement that leaves hands over only what it has received, so its old disk is remembered
for as long as a loss awaits that member's data.

`DiskCommitCounts` detects a disk that was restored from a backup. Such a disk would bring back deleted
keys and respond to reads without the writes that it lacks. Every node reports its commit count in
probes, push/pulls and the messages of `majority`. A push/pull response contains the highest count
that the requester reported before its current boot. If that count exceeds the one with which the
requester booted, its disk is an older copy.

Once a key's tombstones are gone, only these counts show that a disk is from before the delete. A node
therefore stores them with each removal of tombstones. A backup that was taken node by node has such
counts too, and they would reject its earlier copies. A node therefore loads the counts only if its own
directory is known to be an original, and otherwise erases them.

A process commits before any peer has admitted it, for example its election state, or the writes of
its clients while it is isolated. Repeated starts would let a rejected copy overtake its original, so
those commits count only once a peer has admitted their process (`Persist.is_counted`). A node that has
always been alone needs no admission, which means that its directory has never listed another member
and that its options name no other node.

The check is not a guarantee, and docs/operations/rescue.md has the limits that an operator needs. In
addition, the writes that a node accepts between a restart and its admission count only from its next
commit, and no peer might know of the commits since the node's last probe.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from cluster.protocol.effects import PutMeta, Records
from cluster.protocol.inputs import Booted
from cluster.protocol.outbox import Outbox
from cluster.util.undecodable import decode_or_none
from cluster.values.members import MemberRecord, MemberState, NodeId

AllRecovered = bool
_SAVED_COUNTS_KEY: Final = "commit-counts"
"""Metadata key of the stored commit counts of the members."""
DISKS_MAX: Final = 4_096
"""Maximum number of members whose commit counts are tracked. At the limit, all counts are
discarded.
"""


class ReplacedDisks:
    """Tracks the members that have rejoined with a new disk. Tracking ends when all of them have
    recovered their data.
    """

    def __init__(self) -> None:
        self._previous_disks: dict[NodeId, int] = {}
        """The previous `MemberRecord.disk` of each member that has a new disk."""
        self._recovered: set[NodeId] = set()

    def member_names(self) -> tuple[NodeId, ...]:
        return tuple(sorted(self._previous_disks))

    def on_member_updated(self, record: MemberRecord, old: MemberRecord) -> None:
        """Update the set of members with new disks after a member's record has changed. `record` is
        the new membership record, and `old` is the previous one.
        """
        name = record.name
        if record.is_forcibly_removed:
            self._previous_disks.pop(name, None)
            return
        if has_replaced_directory(record, old):
            self._previous_disks.setdefault(name, old.disk)
            self._recovered.discard(name)
        if _has_left_after_drain(record):
            self._recovered.add(name)

    def remember_awaited_disk(self, record: MemberRecord, disk: int) -> bool:
        """Track a member whose earlier `disk` might have the data of an open loss. Return whether
        the member is newly tracked.

        The member can have reported its recovery before any node recorded the loss.
        """
        if disk >= record.directory_epoch or record.is_forcibly_removed:
            return False
        if record.name in self._previous_disks:
            return False
        self._previous_disks[record.name] = disk
        return True

    def mark_recovered(self, name: NodeId, awaited: Collection[NodeId] = ()) -> AllRecovered:
        """Record that a member has recovered all of its data.

        If every tracked member has now recovered, stop tracking them and return True. `awaited`
        has the members whose data an open loss awaits, which haven't recovered even if they have left.
        """
        if not self._previous_disks:
            return False
        self._recovered.add(name)
        if not self._recovered.difference(awaited).issuperset(self._previous_disks):
            return False
        self._previous_disks.clear()
        self._recovered.clear()
        return True

    def member_record_to_persist(
        self, record: MemberRecord, awaited: Collection[NodeId] = ()
    ) -> MemberRecord:
        """Return the version of a membership record that should be saved to disk.

        If the member is still tracked as having a new disk, the saved record refers to its old
        disk. If a loss awaits that disk, the record must not claim that the disk was drained.
        """
        previous_disk = self._previous_disks.get(record.name)
        if previous_disk is None:
            return record
        if record.has_left_drained and record.name in awaited:
            record = replace(record, draining=False)
        return replace(record, disk=previous_disk)


class _ReportedCommits(Struct, gc=False, array_like=True):
    """The commit counts that one disk has reported."""

    disk: int
    epoch: int
    """The latest boot that reported a count."""
    highest: int = 0
    earlier: int = 0
    """The highest count from the boots before `epoch`."""


class DiskCommitCounts:
    """The commit count of this node's disk, and the counts that other members have reported."""

    def __init__(self, out: Outbox) -> None:
        self._out = out
        self.commits = 0
        """The current count of this node's disk, or 0 if the driver doesn't count."""
        self.commits_at_boot = 0
        self.restored = False
        """Whether this is a `majority` node whose disk is known to come from a backup."""
        self.may_be_older_copy = False
        """Whether this disk has been used before under its current identity."""
        self.checked_by: set[NodeId] = set()
        """The peers that have responded to a push/pull since this node started."""
        self.request_check: Callable[[NodeId], None] = lambda _name: None
        """Callback that sends a push/pull to a peer."""
        self._reported: dict[NodeId, _ReportedCommits] = {}

    def boot(self, event: Booted, records: Records) -> None:
        """Take this disk's count from the driver, and load or erase the stored counts of the members."""
        config = self._out.config
        self.commits = self.commits_at_boot = event.commits
        self.restored = event.restored and config.architecture.kind == "majority"
        saved = records.meta(_SAVED_COUNTS_KEY)
        if not saved:
            return
        # Without other replicas, a backup is the only repair of one node's lost disk.
        has_replicas = config.architecture.kind == "masterless" and config.ring.replicas > 1
        if has_replicas and event.is_original and not event.restored:
            self._reported = decode_or_none(saved, dict[NodeId, _ReportedCommits]) or {}
        else:
            self._save()  # The next start counts as that of an original.

    def to_disk_write(self) -> PutMeta:
        """Return a disk write that stores the counts of the members."""
        return PutMeta(_SAVED_COUNTS_KEY, msgspec.msgpack.encode(self._reported))

    def _save(self) -> None:
        self._out.persist_or_repeat((self.to_disk_write(),), self._save)

    def highest_commit_count(self, record: MemberRecord) -> int:
        """Return the highest commit count that this member's disk has reported, or 0."""
        reported = self._reported.get(record.name)
        return reported.highest if reported is not None and reported.disk == record.disk else 0

    def commit_count_before_restart(self, member: MemberRecord) -> int:
        """Return the highest disk commit count that a member reported before its latest restart, or
        0 if none is known.

        The membership record `member` identifies the member, its disk and that restart.
        """
        reported = self._reported.get(member.name)
        if reported is None or reported.disk != member.disk or reported.epoch > member.epoch:
            return 0
        return reported.earlier if reported.epoch == member.epoch else reported.highest

    def record_commits(self, record: MemberRecord, commit_count: int) -> None:
        """Record a commit count that a member reported."""
        reported = self._reported.get(record.name)
        if reported is None or reported.disk != record.disk:
            if len(self._reported) >= DISKS_MAX:
                self._reported.clear()
            reported = self._reported[record.name] = _ReportedCommits(record.disk, record.epoch)
        elif reported.epoch < record.epoch:
            reported.epoch, reported.earlier = record.epoch, reported.highest
        if commit_count > reported.highest:
            reported.highest = commit_count


def has_replaced_directory(record: MemberRecord, old: MemberRecord) -> bool:
    """Return whether a member has lost the data directory that it had in its earlier record."""
    return record.directory_epoch > (old.disk or old.epoch) and not _has_left_after_drain(old)


def _has_left_after_drain(member: MemberRecord) -> bool:
    """Return whether the member left after transferring all of its data to other nodes."""
    return member.state is MemberState.LEFT and member.draining
