"""The rule for whether a `failover` node loses a write when the master's record replaces its own.

A write that the master's history doesn't cover (`cluster.node.masters.stored_history`) is lost, whichever
master wrote the key last. The exceptions are an `lww` value, which is meant to lose to a later write,
and a write that its client has repeated at the other master.

A history can cover writes that its node has missed, and says nothing about data of another origin. The
times of the writes decide those cases. A master gives each write a later time than the record that it
replaces, even if its clock is behind, so a follower that only lags never has the later write.

A record has the time of the latest write that *replaced* its whole value. A plain value, a deletion
and an `lww` value are such writes. An update of a counter, set, map or register is not, so these
values remember the deletion that preceded them (`DELETION_NOTE`). A write from after that time is
lost unless the master's value includes it.

The count of lost writes is inexact:

- An overwritten write doesn't count if the new master had missed it, but had received a later write
  of the same term, or had started to copy that term's data.
- The master sends a write to its followers before its own disk has stored it, so a write that was
  never acknowledged can count.
- An acknowledged write might not count if its first attempt failed on the master's disk, and a
  follower that had stored that attempt then became master and acknowledged the repeat.
- A key with a corrupt record counts only if the master lacks the key, or has merged the data of a
  follower. If the damage also makes the name of the key unreadable, the key doesn't count.
"""

from __future__ import annotations

from cluster.node.masters.origin_values import (
    joinable_state,
    lacks_updates,
    replaces_typed_value,
    write_content,
)
from cluster.node.masters.replication import DELETION_NOTE, stamp_of_dot, write_stamp_of
from cluster.protocol.records.crdt import Lww
from cluster.protocol.records.typed_records import decode_crdt_state
from cluster.protocol.records.versions import Sibling, Versions
from cluster.values.master_history import WriteHistory


def loses_writes(
    local: Versions, master: Versions | None, history: WriteHistory, *, is_merged_data: bool
) -> bool:
    """Return whether the local record has a write that the master's record neither includes nor
    supersedes. `history` is that of the master. `is_merged_data` is whether the master has merged
    data of another origin.
    """
    if master is None or not local.siblings:
        return master is None
    own, kept = local.siblings[0], master.siblings[0]
    if write_content(own) == write_content(kept):
        return False
    if is_merged_data and (replaces_typed_value(master, local) or lacks_updates(master, local)):
        return True  # The master's write might come from an origin that never had this value.
    if not is_merged_data and _is_earlier_in_same_term(local, master):
        return False
    is_unseen = not is_merged_data and _has_unseen_write(local, master, history)
    if _is_superseded(own, kept) and not is_unseen:
        return False
    if joinable_state(own) is None or joinable_state(kept) is None:
        return True
    return lacks_updates(master, local)


def _is_earlier_in_same_term(local: Versions, master: Versions) -> bool:
    own, kept = write_stamp_of(local), write_stamp_of(master)
    return (own.term, own.master) == (kept.term, kept.master) and own.seq < kept.seq


def _has_unseen_write(local: Versions, master: Versions, history: WriteHistory) -> bool:
    """Return whether the local record has a write that the master should have seen, but hasn't."""
    stamp = write_stamp_of(local)
    if history.covers(*stamp) or isinstance(decode_crdt_state(local.siblings[0]), Lww):
        return False
    unseen = {r.write: stamp_of_dot(r.actor, r.counter) for r in local.receipts}
    if stamp not in unseen.values():
        return True
    for receipt in master.receipts:
        unseen.pop(receipt.write, None)  # The client has repeated this write.
    return not all(history.covers(*each) for each in unseen.values())


def _is_superseded(own: Sibling, kept: Sibling) -> bool:
    """Return whether the master's whole value has been replaced since the local write."""
    state = joinable_state(kept)
    if state is None:
        return own.written_at < kept.written_at
    deleted_at = state.seen.upto.get(DELETION_NOTE, 0)
    is_that_deletion = own.value is None and own.written_at == deleted_at
    return is_that_deletion or own.written_at < deleted_at
