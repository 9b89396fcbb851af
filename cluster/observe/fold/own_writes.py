"""Decides what has become of the user's acknowledged writes.

A write is recognized by its version, never by its value. A loss needs evidence about every disk: an
audit has read the disk, or the disk was erased, or its node stopped before the write began. A message
can still be on its way to a disk, so a second audit has to confirm the result. If the version appears
again after all, the write is no longer lost.

The nodes purge a tombstone, so a delete is lost only if a disk also has a value that it had removed.
That value can also return as a part of a concurrent update of a counter or a set.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from msgspec.structs import replace

from cluster.client.demo_key.writer import is_own_value
from cluster.client.demo_key.written_keys import KEYS_MAX
from cluster.config import MS, ORDERED_ARCHITECTURES, ArchitectureName
from cluster.facts.observer import DisksAudited
from cluster.observe.details.key_writes import key_writes, version_id_of
from cluster.observe.view.followed_key import FollowedKey, includes
from cluster.observe.view.model import NodeView
from cluster.observe.view.own_writes import OwnWrite
from cluster.values.members import NodeId
from cluster.values.replicas import Context, ReplicaJson, SiblingJson

WRITES_MAX: Final = 256
"""Number of the user's latest writes that are remembered."""
CONFIRMATION_US: Final = 900 * MS
"""Minimum time between the two audits that prove a loss."""

OwnWrites = tuple[OwnWrite, ...]


def add_acknowledged(writes: OwnWrites, followed: FollowedKey) -> OwnWrites:
    """Add the user's acknowledged writes of the followed key whose versions have been observed."""
    versions = {version_id_of(each): each for each in followed.versions if not is_own_value(each)}
    if not versions:
        return writes
    known = {version_id_of(each.version) for each in writes if each.key == followed.key}
    added: list[OwnWrite] = []
    for traced, write in zip(followed.writes, key_writes(followed), strict=True):
        is_new = write.version_id in versions and write.version_id not in known
        if is_new and traced.is_requested and write.outcome == "saved":
            assert write.version_id is not None
            assert write.result is not None
            version = replace(versions[write.version_id], value="", room=None)
            holders = frozenset(write.result.replicas)
            removes = _removed_versions(followed, version) if version.kind == "deleted" else {}
            added.append(OwnWrite(followed.key, write.began, version, holders, removes=removes))
    if not added:
        return writes
    return _still_audited(sorted((*writes, *added), key=lambda each: each.began))


def _removed_versions(followed: FollowedKey, tombstone: SiblingJson) -> Context:
    """Return the version vector of a record that has a tombstone, without the concurrent values."""
    for record in (copy.held for copy in followed.copies.values() if copy.held is not None):
        if version_id_of(tombstone) in map(version_id_of, record.siblings):
            removed = dict(record.context)
            for value in (each for each in record.siblings if each.kind != "deleted"):
                removed[value.actor] = min(removed.get(value.actor, 0), value.counter - 1)
            return {actor: counter for actor, counter in removed.items() if counter}
    return {}


def _still_audited(writes: list[OwnWrite]) -> OwnWrites:
    """Forget the writes of the keys that the observer no longer reads, unless they are lost."""
    keys = list(dict.fromkeys(write.key for write in reversed(writes)))[:KEYS_MAX]
    kept = tuple(write for write in writes if write.key in keys or write.fate == "lost")
    return kept[-WRITES_MAX:]


def apply_record(
    writes: OwnWrites, key: str, record: ReplicaJson, architecture: ArchitectureName
) -> OwnWrites:
    """Return the writes after one node's record of a key was read."""

    def judged(write: OwnWrite) -> OwnWrite:
        if _is_restored(write, record, writes):
            return replace(write, fate="lost", is_undone=True, absent_since=write.began + 1)
        return _with_record(write, record, architecture)

    return tuple(judged(write) if write.key == key else write for write in writes)


def _is_restored(delete: OwnWrite, record: ReplicaJson, writes: OwnWrites) -> bool:
    """Return whether an update beside a delete's tombstone was built on a value that it removed."""
    if not record.updates_seen or not delete.is_delete:
        return False
    if version_id_of(delete.version) not in map(version_id_of, record.siblings):
        return False
    earlier = (each for each in writes if each.key == delete.key and each.began < delete.began)
    shared = [
        each
        for each in earlier
        if includes(record.updates_seen, each.dot) and includes(delete.removes, each.dot)
    ]
    # If the update saw an earlier delete last, it started from an empty value.
    return bool(shared) and shared[-1].is_partial


def _with_record(write: OwnWrite, record: ReplicaJson, architecture: ArchitectureName) -> OwnWrite:
    if write.fate == "replaced" or write.is_undone:
        return write
    name = NodeId(record.node)
    if (write.version.actor, write.version.counter) in record.discarded:
        write = replace(write, is_discarded=True)
    if version_id_of(write.version) in map(version_id_of, record.siblings):
        return replace(write, holders=write.holders | {name}, fate="stored", absent_since=0)
    if write.fate != "lost" and _is_replaced(write, record, architecture):
        return replace(write, holders=frozenset(), fate="replaced")
    if record.corrupt and name in write.holders:
        write = replace(write, corrupt_on=write.corrupt_on | {name})
    return _without_holder(write, name)


def _is_replaced(write: OwnWrite, record: ReplicaJson, architecture: ArchitectureName) -> bool:
    """Return whether a record that lacks the write descends from the write."""
    version = write.version
    later = [each for each in record.siblings if each.written_at > version.written_at]
    match architecture:
        case "masterless" | "single" | "primary":
            return includes(record.context, write.dot)
        case "majority":
            return bool(later)
        case "failover":  # A master that never had the write discards it instead of replacing it.
            return any(each.replica in write.holders | write.corrupt_on for each in later)


def _without_holder(write: OwnWrite, name: NodeId) -> OwnWrite:
    if name not in write.holders or write.is_undone:
        return write
    holders = write.holders - {name}
    if holders:
        return replace(write, holders=holders, fate="stored")
    return replace(write, holders=holders, fate="purged" if write.is_delete else "missing")


def _is_undone(delete: OwnWrite, audit: DisksAudited, architecture: ArchitectureName) -> bool:
    """Return whether a disk has a value that a delete had removed.

    A master's delete removes every earlier value. Otherwise, it spares the values that it hasn't
    seen. A write after the purge can reuse a removed version's counter, but it has a later time.
    """
    for version in (each for record in audit.stored for each in record.siblings):
        if version.kind == "deleted" or version.written_at >= delete.version.written_at:
            continue
        was_seen = includes(delete.removes, {version.actor: version.counter})
        if was_seen or architecture in ORDERED_ARCHITECTURES:
            return True
    return False


def apply_erased_disk(writes: OwnWrites, name: NodeId) -> OwnWrites:
    return tuple(_without_holder(write, name) for write in writes)


def apply_disk_audit(
    writes: OwnWrites,
    at: int,
    audit: DisksAudited,
    *,
    nodes: Mapping[NodeId, NodeView],
    erased: Collection[NodeId],
    architecture: ArchitectureName,
) -> OwnWrites:
    """Return the writes after an audit. `erased` has the wiped nodes that haven't restarted."""
    for record in audit.stored:
        writes = apply_record(writes, audit.key, record, architecture)
    departed = (node.name for node in nodes.values() if node.departed and node.process == "gone")
    read = {*audit.empty, *(record.node for record in audit.stored)}
    # A node that has left never returns with its data.
    empty = {*audit.empty, *erased, *(name for name in departed if name not in read)}
    unread = [node for node in nodes.values() if node.name not in read and node.name not in empty]

    def judged(write: OwnWrite) -> OwnWrite:
        for name in write.holders & empty:
            write = _without_holder(write, name)
        if write.is_delete and write.fate in ("purged", "missing"):
            if not _is_undone(write, audit, architecture):
                return replace(write, fate="purged", absent_since=0)
            write = replace(write, fate="missing")
        if write.fate != "missing":
            return write
        if not all(_has_stopped_before(node, write.began) for node in unread):
            return replace(write, absent_since=0)
        if not write.absent_since:
            return replace(write, absent_since=at)
        return replace(write, fate="lost") if at - write.absent_since >= CONFIRMATION_US else write

    return tuple(judged(write) if write.key == audit.key else write for write in writes)


def _has_stopped_before(node: NodeView, at: int) -> bool:
    return node.process == "gone" and node.process_since < at
