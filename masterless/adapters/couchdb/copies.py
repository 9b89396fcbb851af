"""Decides which shard copies to compare, and which of them are behind. This module does no I/O.

CouchDB has no hints, and its `internal_replication_jobs` can be 0 while a copy is behind, so the
copies themselves must be read. That takes a request for each copy. The ranges therefore take turns,
and ranges with a suspected lag are read again first.

Copies always differ for a moment while clients write. A copy that has less than the other copies gets
a goal, which is their state at that time. The copy is behind only if it misses that goal in a later
reading. Document counts show missing documents within seconds. The checkpoints of internal
replication also show missing updates, but they trail by several seconds in a healthy cluster.

A verification proves that a node has the writes that it missed. It accepts only a goal that was read
from all owners, with checkpoints, after the verification began.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterator, Mapping
from itertools import islice
from typing import Final, NamedTuple

from cluster.config import TimeUs
from cluster.values.members import NodeId
from masterless.adapters.couchdb.shard_maps import ShardMaps, subranges_by_range

FIRST_ROUND_RANGES: Final = 128
"""Number of ranges in the first round, which is the only complete round of a one-shot command."""
ROUND_RANGES: Final = 16
"""Maximum number of ranges in each later round."""
UNEVEN_RANGES: Final = 4
"""Number of ranges with differing update sequences whose checkpoints the first round reads."""
ROUND_INTERVAL_US: Final = 1_000_000
PASS_INTERVAL_US: Final = 5_000_000
"""Minimum time between the starts of two passes over all ranges."""
COUNT_GRACE_US: Final = 2_000_000
"""Time that a copy has to reach the document count of the other copies."""
CHECKPOINT_GRACE_US: Final = 30_000_000
"""Time that internal replication has to confirm a change."""
TRAILING_DOCUMENTS_MAX: Final = 100
"""Number of recent documents that a verified copy may lack after clients have stopped writing. A
node in maintenance mode receives writes only through internal replication, so it always trails.
"""


class Shard(NamedTuple):
    """One range of one database."""

    database: str
    suffix: str
    range: str


class ReplicaState(NamedTuple):
    """The state of one node's copy of a shard. The defaults describe a missing file."""

    uuid: str = ""
    documents: int = 0
    """Number of documents, including deleted ones, so that it only falls after a purge."""
    update_seq: int = 0
    last_change: int = 0
    """Sequence of the last document change, or 0 if it wasn't read. It can be below `update_seq`,
    which also counts changes of settings. Checkpoints don't count those.
    """
    received: Mapping[str, int] = {}
    """The checkpoint for each other copy, by the UUID of that copy."""
    error: str = ""
    """The error that the node reports for the file. If it is set, the fields above are unknown."""
    is_cut_off: bool = False
    """The value of `FileInfo.is_truncated`."""
    lost_seq: int = 0
    """The update sequence that the file had before a read of it failed."""
    is_rolled_back: bool = False
    """Whether the file is truncated, so that CouchDB reopens it at a commit before `lost_seq`."""


def truncated_replica(shard: Shard, lost_seq: int) -> ReplicaState:
    """Return the state of a copy whose file no longer reaches the update sequence `lost_seq`."""
    error = f"the file of range {shard.range} seems truncated, so writes might be lost"
    return ReplicaState(error=error, lost_seq=lost_seq, is_rolled_back=True)


class ReplicaLag(NamedTuple):
    """The replication lag of one replica of a shard."""

    shard: Shard
    node: NodeId
    documents: int
    """Number of missing documents, or 0 if only the checkpoints are behind."""
    is_frozen: bool = False
    """Whether the copy has stored nothing while the other copies stored new documents. A copy that
    merely lacks older documents still acknowledges new writes.
    """


class _ReplicationPosition(NamedTuple):
    since: int
    documents: int
    sequences: dict[str, int]
    planned_at: int
    """Time at which the round was planned, or 0 if an owner couldn't be read."""
    copies: ReplicaStates


class CatchUpVerification(NamedTuple):
    """The check that all copies on one node have caught up."""

    since: int
    pending: dict[Shard, int]
    """The copies that aren't known to have caught up, each with the number of missing documents."""


ReplicaStates = Mapping[NodeId, ReplicaState]
ShardReadPlan = Mapping[Shard, Mapping[NodeId, tuple[str, ...]]]
"""The shards to read, each with the ranges that make up each owner's copy."""


class ReplicaTracker:
    """A tracker for the replication state of all shard replicas, which are read in successive
    polling rounds.
    """

    def __init__(self) -> None:
        self.rounds = 0
        """Number of completed rounds."""
        self.total = 0
        """Number of ranges in the current pass."""
        self.passes = 0
        """Number of passes in which every range has had its turn."""
        self.verifications: dict[NodeId, CatchUpVerification] = {}
        self.faults: dict[Shard, ReplicaStates] = {}
        """The copies that had an error or were cut off. The shard read longest ago comes first."""
        self._urgent: dict[Shard, None] = {}
        """The shards that a verification needs to read. They come before those in `_mailbox_length`."""
        self._counts: dict[Shard, int] = {}
        """The highest document count of each shard with a goal, when the shard was last read."""
        self._queue: deque[Shard] = deque()
        self._pass_at = self._round_at = self._first_round_at = 0
        self._goals: dict[Shard, dict[NodeId, _ReplicationPosition]] = {}
        """The goals of each shard. The shard that was read longest ago comes first."""
        self._first_sequences: dict[tuple[Shard, NodeId], int] = {}
        """The first `update_seq` of each copy that hasn't yet shown that it keeps up."""
        self._first_checkpoints: dict[tuple[Shard, NodeId], int] = {}
        """The sum of the checkpoints of each of those copies, when they were first read."""
        self._syncing_nodes: set[NodeId] = set()
        """The nodes on which such a sum has grown."""
        self._lags: dict[Shard, list[ReplicaLag]] = {}
        self._in_sync: dict[Shard, int] = {}
        """The `_hash_update_sequences` of each shard whose counts and checkpoints matched when it was read."""

    @property
    def lags(self) -> list[ReplicaLag]:
        """The lag of each replica that was behind when it was last read."""
        return [lag for lags in self._lags.values() for lag in lags]

    @property
    def scheduled_range_count(self) -> int:
        """Number of ranges that have been scheduled for reading in the current pass over all
        ranges.
        """
        return self.total - len(self._queue)

    @property
    def is_first_result_pending(self) -> bool:
        """Whether the first polling round hasn't finished yet, or its result still needs to be
        confirmed.
        """
        if not self.rounds or 0 < len(self._urgent) <= 4 * ROUND_RANGES:
            return True
        return bool(self.undecided_nodes)

    @property
    def undecided_nodes(self) -> set[NodeId]:
        """The nodes with a copy that trailed in the first round, and hasn't kept up or failed since."""
        return {
            node
            for shard, goals in self._goals.items()
            for node, goal in goals.items()
            if shard not in self._lags
            and (
                (shard, node) in self._first_sequences
                or (goal.since == self._first_round_at and node in self.verifications)
            )
        }

    def start_catch_up_check(self, node: NodeId, maps: ShardMaps, now: TimeUs) -> None:
        """Start verifying that each copy on `node` has the writes that were made before `now`."""
        pending = {shard: 0 for shard, owners in _shards_with_owners(maps) if node in owners}
        self.verifications[node] = CatchUpVerification(now, pending)
        self._urgent |= dict.fromkeys(pending)

    def plan_shard_reads(self, maps: ShardMaps, now: TimeUs) -> ShardReadPlan | None:
        """Return the shards to read in the next polling round, each mapped to its owners. Return
        None if no round is due.
        """
        if now - self._round_at < ROUND_INTERVAL_US:
            return None
        self._round_at = now
        if not self._queue and now - self._pass_at >= PASS_INTERVAL_US:
            self._start_range_scan(maps, now)
        limit = ROUND_RANGES if self.rounds else FIRST_ROUND_RANGES
        if not self.verifications:
            self._urgent.clear()
        has_others = bool(self._queue or self._urgent)
        shards = dict.fromkeys(islice(self.faults, limit // 4))
        shards |= dict.fromkeys(islice(self._goals, limit // (1 + has_others) - len(shards)))
        shards |= dict.fromkeys(islice(self._urgent, limit - len(shards)))
        while self._queue and (len(shards) < limit or self._queue[0] in shards):
            shards[self._queue.popleft()] = None
            self.passes += not self._queue
        return {shard: _range_parts_by_owner(shard, maps) for shard in shards}

    def _start_range_scan(self, maps: ShardMaps, now: TimeUs) -> None:
        self._queue = deque(shard for shard, _ in _shards_with_owners(maps))
        self._pass_at, self.total = now, len(self._queue)
        current = set(self._queue)
        self._in_sync = {s: value for s, value in self._in_sync.items() if s in current}

    def should_read_checkpoints(self, shard: Shard, copies: ReplicaStates) -> bool:
        """Return whether a shard's checkpoints should be read, because they might reveal lag that
        the document counts don't show.
        """
        has_changes = len(copies) > 1 and any(copy.update_seq for copy in copies.values())
        is_wanted = bool(self.rounds) or not self.verifications.keys().isdisjoint(copies)
        return (
            is_wanted and has_changes and self._in_sync.get(shard) != _hash_update_sequences(copies)
        )

    def most_uneven_shards(self, readings: Mapping[Shard, ReplicaStates]) -> list[Shard]:
        """Return the shards of the first round that are the most likely to lack updates, which
        the document counts don't show.
        """
        spreads: dict[Shard, int] = {}
        for shard, copies in readings.items():
            sequences = {copy.update_seq for copy in copies.values()}
            if not self.rounds and len(sequences) > 1:
                spreads[shard] = max(sequences) - min(sequences)
        return sorted(spreads, key=spreads.__getitem__)[-UNEVEN_RANGES:]

    def record_shard_reads(
        self, plan: ShardReadPlan, readings: Mapping[Shard, ReplicaStates], now: TimeUs
    ) -> None:
        """Record the results of one polling round.

        If a shard is missing from `readings`, it couldn't be read, and its previous state is kept.
        """
        self._first_round_at = self._first_round_at or now
        for shard, owners in plan.items():
            faults = self.faults.pop(shard, {})  # Reinsertion moves the shard to the end.
            if shard in readings:
                copies = _with_lost_writes(shard, readings[shard], faults).items()
                faults = {node: c for node, c in copies if c.error or c.is_cut_off}
                self._update_shard_lag(
                    shard, owners, {node: c for node, c in copies if not c.error}, now
                )
            elif shard in self._goals:
                self._goals[shard] = self._goals.pop(shard)
            if faults:
                self.faults[shard] = faults
            self._urgent.pop(shard, None)
            for node, verification in self.verifications.items():
                if node not in owners and self._round_at >= verification.since:
                    verification.pending.pop(shard, None)
                elif shard in verification.pending and shard not in self._goals:
                    self._urgent[shard] = None
        self.rounds += 1

    def _update_shard_lag(
        self, shard: Shard, owners: Collection[NodeId], copies: ReplicaStates, now: TimeUs
    ) -> None:
        previous, old_lags = self._goals.pop(shard, {}), self._lags.pop(shard, [])
        most = max((copy.documents for copy in copies.values()), default=0)
        is_busy = most > self._counts.pop(shard, most)
        is_complete = copies.keys() >= {*owners}
        latest = {copy.uuid: copy.last_change for copy in copies.values()}
        planned_at = self._round_at if is_complete else 0
        current = _ReplicationPosition(now, most, latest, planned_at, copies)
        goals: dict[NodeId, _ReplicationPosition] = {}
        lags: list[ReplicaLag] = []
        for node, copy in copies.items():
            goal, missing = previous.get(node, current), most - copy.documents
            self._track_first_progress(shard, node, copies, goal.documents)
            was_behind = any(lag.node == node for lag in old_lags)
            if was_behind and not is_complete and copy.documents < goal.documents:
                # The copy with the missing documents can't be read, but they are still missing.
                goals[node] = goal
                lags.append(ReplicaLag(shard, node, max(missing, goal.documents - copy.documents)))
            elif _has_caught_up(copy, current, current):
                self._first_sequences.pop((shard, node), None)
                self._mark_replica_verified(shard, node, current)
            elif _has_caught_up(copy, goal, current):
                goals[node] = current
                is_close = is_busy or missing <= TRAILING_DOCUMENTS_MAX
                if is_close and now - goal.since < CHECKPOINT_GRACE_US:
                    self._mark_replica_verified(shard, node, goal)
            else:
                goals[node] = goal
                lacks_documents = copy.documents < min(goal.documents, most)
                if now - goal.since >= (COUNT_GRACE_US if lacks_documents else CHECKPOINT_GRACE_US):
                    is_unchanged = copy.update_seq == goal.copies[node].update_seq
                    is_frozen = is_unchanged and most > goal.documents
                    lags.append(ReplicaLag(shard, node, missing, is_frozen))
            if node in goals and (verification := self.verifications.get(node)):
                is_far = missing > TRAILING_DOCUMENTS_MAX and not is_busy
                is_overdue = now - goals[node].since >= CHECKPOINT_GRACE_US
                if is_far or is_overdue or shard in verification.pending:
                    verification.pending[shard] = missing
        if lags:
            self._lags[shard] = lags
        if goals:
            self._goals[shard], self._counts[shard] = goals, most
            self._in_sync.pop(shard, None)
        elif any(latest.values()):
            self._in_sync[shard] = _hash_update_sequences(copies)

    def _track_first_progress(
        self, shard: Shard, node: NodeId, copies: ReplicaStates, documents: int
    ) -> None:
        """Record whether a copy has kept up since the first round, and has `documents`.

        New writes reach a copy even if it lacks older ones. A copy that trails the other copies
        therefore also needs evidence that internal replication to its node works.
        """
        copy, key = copies[node], (shard, node)
        if not self.rounds:
            self._first_sequences[key] = copy.update_seq
        if key not in self._first_sequences:
            return
        if copy.last_change:
            received = sum(copy.received.values())
            if received > self._first_checkpoints.setdefault(key, received):
                self._syncing_nodes.add(node)
        is_level = all(
            copy.documents >= other.documents and copy.update_seq >= other.update_seq
            for other in copies.values()
        )
        has_moved = copy.update_seq > self._first_sequences[key]
        if has_moved and copy.documents >= documents and (is_level or node in self._syncing_nodes):
            del self._first_sequences[key]

    def _mark_replica_verified(
        self, shard: Shard, node: NodeId, reached: _ReplicationPosition
    ) -> None:
        verification = self.verifications.get(node)
        if verification is not None and reached.planned_at >= verification.since:
            verification.pending.pop(shard, None)


def _has_caught_up(
    replica: ReplicaState, initial_target: _ReplicationPosition, latest_target: _ReplicationPosition
) -> bool:
    """Return whether a replica has caught up to the document count and sequence numbers in `initial_target`.

    Each target is capped at its value in `latest_target`, so the replica only needs the data that the
    other replicas still have.
    """
    return replica.documents >= min(initial_target.documents, latest_target.documents) and all(
        replica.received.get(uuid, 0) >= min(sequence, latest_target.sequences.get(uuid, 0))
        for uuid, sequence in initial_target.sequences.items()
        if uuid != replica.uuid
    )


def _with_lost_writes(shard: Shard, copies: ReplicaStates, faults: ReplicaStates) -> ReplicaStates:
    """Return `copies`, each with an error if all of them lack writes that they had before a failed
    read. CouchDB reopens a truncated file at an earlier commit, so only `faults` shows the damage.
    """
    damaged: dict[NodeId, ReplicaState] = {}
    for node, copy in copies.items():
        if node not in faults or copy.update_seq >= faults[node].lost_seq:
            return copies  # The comparison with this copy shows what the other copies lack.
        lost_seq = max(copy.lost_seq, faults[node].lost_seq)
        if copy.error:
            damaged[node] = copy._replace(lost_seq=lost_seq)
        else:
            damaged[node] = truncated_replica(shard, lost_seq)
    return damaged


def _hash_update_sequences(copies: ReplicaStates) -> int:
    return hash(frozenset((copy.uuid, copy.update_seq) for copy in copies.values()))


def _shards_with_owners(maps: ShardMaps) -> Iterator[tuple[Shard, Collection[NodeId]]]:
    for database, each in maps.by_database.items():
        for name, owners in subranges_by_range(each.placement).items():
            yield Shard(database, each.suffix, name), owners


def _range_parts_by_owner(shard: Shard, maps: ShardMaps) -> Mapping[NodeId, tuple[str, ...]]:
    """Return the owners of a shard, or no nodes if the shard no longer exists."""
    current = maps.by_database.get(shard.database)
    if current is None or current.suffix != shard.suffix:
        return {}
    return subranges_by_range(current.placement).get(shard.range, {})
