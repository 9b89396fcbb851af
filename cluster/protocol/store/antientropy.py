"""Anti-entropy: compare Merkle trees with the other owners and repair the differences.

Once per period, each pair of owners compares the roots of all partitions that they share, which
takes one small request and one response. The node whose timer fires first starts the round. If two
roots differ, the nodes compare the leaves, and then the keys in each differing leaf. Each node
merges the versions that it lacks, so a repair never loses data.

The initiator drives every step, and the responder keeps no state. A lost response ends the round.
The next round compares the trees again, and so finds the differences that remain.

A node runs one round at a time, repairs at most `leaves_per_round` leaves per round, and sends one
page per step. It postpones a round while more than `busy_operations` client operations are open. A
partition that this node stores but doesn't own is repaired in one direction only, from this node to
the owner (see `cluster.protocol.store.misplaced`).
"""

from __future__ import annotations

from collections import deque

from msgspec import Struct, field
from msgspec.structs import replace

from cluster.config import DurationUs, RepairConfig, TimeUs
from cluster.facts.node import TreeCompared
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import (
    REPAIR_NUMBERS,
    LeafKeys,
    LeafPush,
    LeafRecords,
    ReplicaWritten,
    TreeLeaves,
    TreeRoots,
)
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.versions import Versions, fingerprint, merge
from cluster.protocol.store.merkle import MerkleLeaves, MerkleTrees
from cluster.protocol.store.misplaced import MisplacedCopies
from cluster.protocol.store.operations import OpenOperations
from cluster.protocol.store.placement import Placement
from cluster.protocol.store.replica import Replica
from cluster.protocol.store.skipped_leaves import LeafId, SkippedLeaves
from cluster.values.members import NodeId
from cluster.values.snapshot import TreeComparison


class ComparisonRound(Struct):
    """The initiator's state for one anti-entropy round that is in progress."""

    peer: NodeId
    digest: str
    started: int
    requested_at: int
    """Time when the latest request was sent, in microseconds."""
    number: int
    """Number of the request whose response is expected next."""
    comparison: TreeComparison
    """Result of the comparison so far."""
    compared: int = 0
    leaves: deque[tuple[int, int]] = field(default_factory=deque[tuple[int, int]])
    """Leaves that still need repair, as (partition, leaf)."""
    after: bytes = b""
    """Key after which the repair of the first leaf continues."""
    next: bytes = b""
    """Value that `after` takes when the peer has persisted the current push."""
    rows: dict[bytes, Versions] = field(default_factory=dict[bytes, Versions])
    """This node's records in the page that is being compared."""
    pushing: int = 0
    """Number of pushed records that await an acknowledgement."""
    leaves_differ: int = 0
    repaired: int = 0
    misplaced: dict[int, int] = field(default_factory=dict[int, int])
    """Root hashes, by partition, of the misplaced copies that this round might still confirm at the
    peer.
    """
    skipped: SkippedLeaves = field(default_factory=SkippedLeaves)


class AntiEntropy:
    """Runs anti-entropy rounds with the other owners, and responds to the rounds that they start."""

    def __init__(
        self,
        out: Outbox,
        config: RepairConfig,
        members: Membership,
        placement: Placement,
        trees: MerkleTrees,
        leaves: MerkleLeaves,
        replica: Replica,
        operations: OpenOperations,
        misplaced: MisplacedCopies,
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._placement = placement
        self._trees = trees
        self._leaves = leaves
        self._replica = replica
        self._operations = operations
        self._misplaced = misplaced
        self.receiving: set[int] = set()
        """Partitions that this node owns but is still receiving. `Transfers` maintains this set."""
        self._shared: dict[NodeId, tuple[int, ...]] = {}
        self._shared_cache_key: tuple[str, tuple[int, ...]] = ("", ())
        self._due: dict[NodeId, int] = {}
        self._comparisons: dict[NodeId, TreeComparison] = {}
        self._skipped: dict[NodeId, SkippedLeaves] = {}
        self._consecutive_rounds: dict[NodeId, int] = {}
        """Number of consecutive rounds with each peer that ran without a pause."""
        self._round: ComparisonRound | None = None
        self._number = out.numbers
        self._postponed_rounds = 0
        self._not_before = 0

    # --- peers and comparison results ---------------------------------------------------------

    def _shared_partitions_by_peer(self) -> dict[NodeId, tuple[int, ...]]:
        """Return the partitions that this node shares with each peer.

        A peer that shares no partition is still included if this node stores a leftover copy of one
        of its partitions.
        """
        ring = self._placement.ring
        cache_key = (ring.digest, self._misplaced.partitions)
        if cache_key != self._shared_cache_key:
            shared: dict[NodeId, list[int]] = {}
            for partition, owners in enumerate(ring.owners):
                if self._out.name in owners:
                    for owner in set(owners) - {self._out.name}:
                        shared.setdefault(owner, []).append(partition)
            for partition in self._misplaced.partitions:
                for owner in ring.owners[partition]:
                    shared.setdefault(owner, [])
            self._shared_cache_key = cache_key
            self._shared = {name: tuple(shared[name]) for name in sorted(shared)}
            self._comparisons = {
                n: comparison for n, comparison in self._comparisons.items() if n in shared
            }
            self._due = {n: due for n, due in self._due.items() if n in shared}
        return self._shared

    def latest_comparisons(self) -> tuple[TreeComparison, ...]:
        """Return the latest tree comparison with each peer that shares a partition with this node."""
        return tuple(
            self._comparisons.get(peer) or TreeComparison(peer, 0, len(shared))
            for peer, shared in self._shared_partitions_by_peer().items()
            if shared
        )

    def owner_has_data(self, partition: int, owner: NodeId, since: TimeUs) -> bool:
        """Return whether an owner is known to have this node's data for a partition. A comparison
        from before the time `since` doesn't count.
        """
        if not self._owns(partition):
            return self._misplaced.has_nothing_for(partition, owner)
        if owner == self._out.name:
            return partition not in self.receiving
        comparison = self._comparisons.get(owner)
        return comparison is not None and comparison.is_in_sync and comparison.at >= since

    def _owns(self, partition: int) -> bool:
        ring = self._placement.ring
        return partition < ring.partitions and self._out.name in ring.owners[partition]

    def _can_compare_tree(self, partition: int) -> bool:
        return partition not in self.receiving and self._trees.is_built(partition)

    def _record_comparison(
        self, comparison: TreeComparison, partition_count: int, round_: ComparisonRound | None
    ) -> None:
        """Store the result of a Merkle tree comparison with a peer. Report an event if the
        comparison found differences, or if the trees have become equal.
        """
        skipped = round_.skipped if round_ is not None else SkippedLeaves(comparison.at)
        self._skipped[comparison.peer] = skipped
        if comparison.is_in_sync:
            comparison = replace(comparison, unverified_us=comparison.at - skipped.all_matched_at())
        previous = self._comparisons.get(comparison.peer)
        self._comparisons[comparison.peer] = comparison
        differing_leaves = round_.leaves_differ if round_ is not None else 0
        became_equal = comparison.is_in_sync and (previous is None or not previous.is_in_sync)
        if became_equal or differing_leaves:
            duration = self._out.now - round_.started if round_ is not None else 0
            repaired = round_.repaired if round_ is not None else 0
            unresolved = comparison.differing + comparison.unready
            peer = comparison.peer
            self._out.emit(
                TreeCompared(
                    peer, partition_count, differing_leaves, repaired, duration, unresolved
                )
            )

    # --- scheduling ---------------------------------------------------------------------------

    def boot(self) -> None:
        self._out.set_timer(("antientropy",), self._out.now + self._config.exchange_period_us)

    def tick(self) -> None:
        """End the current round if it has timed out, and start the next round if one is due."""
        now, config = self._out.now, self._config
        round_ = self._round
        if round_ is not None and now - round_.requested_at >= config.exchange_timeout_us:
            self._end_round(completed=False)
        if self._round is None:
            self._misplaced.rescan_partitions()
            self._start_round()
        self._schedule_tick()

    def _schedule_tick(self) -> None:
        now, config = self._out.now, self._config
        if self._round is not None:
            due = self._round.requested_at + config.exchange_timeout_us
        else:
            due = min(
                (
                    self._next_round_at(p)
                    for p in self._shared_partitions_by_peer()
                    if self._members.is_alive(p)
                ),
                default=now + config.exchange_period_us,
            )
        due = max(due, self._not_before, now + config.build_pause_us)
        self._out.set_timer(("antientropy",), due)

    def _next_round_at(self, peer: NodeId) -> TimeUs:
        due = self._due.get(peer)
        if due is None:
            due = self._due[peer] = self._out.now + self._round_interval(peer)
        return due

    def _round_interval(self, peer: NodeId) -> DurationUs:
        """Return the interval between rounds with `peer`, in microseconds.

        The node with the lower name has the shorter interval, so it normally starts the round.
        """
        period = self._config.exchange_period_us
        return period if self._out.name < peer else period * 3 // 2

    def _is_held_for(self, initiator: NodeId) -> bool:
        """Return whether a hold prevents the rounds that a node starts. A node outside the ring is
        exempt, because it can't finish its drain without them.
        """
        is_held = "anti-entropy" in self._out.hold.timers
        return is_held and initiator in self._placement.ring.members

    def _start_round(self) -> None:
        now, config = self._out.now, self._config
        partners = self._shared_partitions_by_peer()
        alive = [p for p in partners if self._members.is_alive(p)]
        due = [p for p in alive if self._next_round_at(p) <= now]
        if not due or now < self._not_before:
            return
        if self._is_held_for(self._out.name):
            self._not_before = now + config.exchange_period_us // 4
            return
        if (
            len(self._operations.open) > config.busy_operations
            and self._postponed_rounds < config.busy_rounds_max
        ):
            self._postponed_rounds += 1
            self._not_before = now + config.exchange_period_us // 4
            return
        self._postponed_rounds = 0
        peer = min(due, key=lambda p: (self._due[p], p))
        shared = partners[peer]
        roots = [(p, self._trees.root_hash(p)) for p in shared if self._can_compare_tree(p)]
        comparison = TreeComparison(peer, now, len(shared), unready=len(shared) - len(roots))
        self._number += 1
        digest = self._placement.ring.digest
        round_ = ComparisonRound(peer, digest, now, now, self._number, comparison, len(roots))
        self._round = round_
        unconfirmed = [
            p for p in self._misplaced.partitions_to_compare_with(peer) if self._trees.is_built(p)
        ]
        round_.misplaced = {
            p: self._trees.root_hash(p) for p in unconfirmed[: config.strays_per_round]
        }
        if round_.misplaced:
            self._misplaced.mark_compared(peer, max(round_.misplaced, key=unconfirmed.index))
        # Misplaced copies go first, so that their leaves fit in the response even if many other
        # partitions differ.
        roots[:0] = round_.misplaced.items()
        self._members.send(peer, TreeRoots(self._number, digest, tuple(roots)))

    def on_peer_lost(self, name: NodeId) -> None:
        if self._round is not None and self._round.peer == name:
            self._abort_round(self._round)

    def schedule_early_round(self, name: NodeId) -> None:
        """Schedule an early round with a member that has joined or returned.

        The previous result is discarded, because the member might have restarted since then.
        """
        self._comparisons.pop(name, None)
        self._skipped.pop(name, None)
        self._due[name] = self._out.now + self._round_interval(name) // 4
        self._schedule_tick()

    def verify_misplaced_copies(self) -> None:
        """Start comparing this node's leftover partitions with their owners now, even under heavy
        client load. A leftover partition is one that this node stores but doesn't own.

        A draining node calls this method, because it can't leave until the owners confirm that they
        have its data.
        """
        pending_owners = [
            o
            for o in self._misplaced.current_owners()
            if self._misplaced.partitions_to_compare_with(o)
        ]
        if pending_owners and self._round is None:
            self._due.update(dict.fromkeys(pending_owners, self._out.now))
            self._not_before = 0
            self._postponed_rounds = self._config.busy_rounds_max
            self._schedule_tick()

    def on_ring_changed(self) -> None:
        """Reset all comparisons after a change in partition ownership. Partitions that this node
        stores but doesn't own are scheduled for an early comparison.
        """
        self._round = None
        self._comparisons.clear()
        self._skipped.clear()
        self._misplaced.on_ring_changed()
        soon = self._out.now + self._config.quiet_us
        self._due.update(dict.fromkeys(self._misplaced.current_owners(), soon))
        self._schedule_tick()

    def _end_round(self, *, completed: bool) -> None:
        """End the current anti-entropy round and schedule the next one.

        `completed` is true if the peer completed every step of the round.
        """
        round_, self._round = self._round, None
        if round_ is None:
            return
        peer, config = round_.peer, self._config
        consecutive = self._consecutive_rounds.pop(peer, 0) + 1
        if completed:
            for partition, root in round_.misplaced.items():
                self._misplaced.mark_owner_synced(partition, peer, root)
        has_more_work = round_.repaired > 0 or (
            completed and bool(self._misplaced.partitions_to_compare_with(peer))
        )
        repeat_now = has_more_work and consecutive < config.rounds_in_a_row
        if repeat_now:
            self._consecutive_rounds[peer] = consecutive
        # The next round starts immediately after a repair, and sooner than usual if the trees
        # aren't known to be equal.
        interval = self._round_interval(peer) // (
            1 if round_.comparison.is_in_sync and completed else 4
        )
        self._due[peer] = self._out.now + (config.build_pause_us if repeat_now else interval)
        if completed:
            self._record_comparison(round_.comparison, round_.compared, round_)

    # --- initiator ----------------------------------------------------------------------------

    def _round_for_response(self, request_id: int, sender: NodeId) -> ComparisonRound | None:
        round_ = self._round
        if round_ is None or round_.number != request_id or round_.peer != sender:
            return None
        if round_.digest != self._placement.ring.digest:
            self._end_round(completed=False)
            return None
        return round_

    def _abort_round(self, round_: ComparisonRound | None) -> None:
        if round_ is not None:
            self._end_round(completed=False)
            self._schedule_tick()

    def on_leaf_hashes(self, response: TreeLeaves, sender: NodeId) -> None:
        """Handle the peer's list of differing partitions, and queue the leaves that need repair."""
        round_ = self._round_for_response(response.number, sender)
        if round_ is None or response.refused:
            self._abort_round(round_)
            return
        differing = moving = 0
        busy_leaves: dict[LeafId, int] = {}
        if response.unready:
            # The response doesn't name the partitions that aren't ready, so an unlisted partition
            # can't be assumed to be equal.
            listed_partitions = {partition for partition, _ in response.differing}
            round_.misplaced = {
                p: root for p, root in round_.misplaced.items() if p in listed_partitions
            }
        for partition, remote_leaves in response.differing:
            if partition in round_.misplaced:
                self._queue_misplaced_leaves(round_, partition, remote_leaves)
                continue
            if not self._owns(partition):
                continue
            if not remote_leaves:
                differing += 1  # The leaves of this partition didn't fit in the response.
                continue
            local_leaves = self._trees.leaf_hashes(partition)
            if len(local_leaves) != len(remote_leaves):
                self._abort_round(round_)
                return
            changed = [i for i, leaf in enumerate(local_leaves) if leaf != remote_leaves[i]]
            stable_leaves = [i for i in changed if not self._trees.recently_changed(partition, i)]
            for leaf in sorted(set(changed).difference(stable_leaves)):
                busy_leaves[partition, leaf] = remote_leaves[leaf]
            differing += bool(stable_leaves)
            moving += bool(changed) and not stable_leaves
            round_.leaves_differ += len(stable_leaves)
            capacity = self._config.leaves_per_round - len(round_.leaves)
            round_.leaves.extend((partition, leaf) for leaf in stable_leaves[:capacity])
        round_.comparison = replace(
            round_.comparison,
            differing=differing,
            moving=moving,
            unready=round_.comparison.unready + response.unready,
        )
        self._skip_or_queue_busy_leaves(round_, response, busy_leaves)
        self._send_next_key_page()

    def _skip_or_queue_busy_leaves(
        self, round_: ComparisonRound, response: TreeLeaves, remote_hashes: dict[LeafId, int]
    ) -> None:
        """Record the differing leaves that have recent writes, and queue those that are overdue."""
        now, limit = self._out.now, self._config.leaves_per_round
        previous = self._skipped.get(round_.peer, SkippedLeaves())
        has_all_hashes = all(hashes for _, hashes in response.differing)
        is_complete = round_.comparison.is_in_sync or (
            has_all_hashes and not round_.comparison.unready and len(round_.leaves) < limit
        )
        round_.skipped = SkippedLeaves(round_.started if is_complete else previous.all_matched_at())
        for leaf, remote_hash in remote_hashes.items():
            state = previous.carry_over(leaf, now, self._trees.had_hash_until(*leaf, remote_hash))
            if state.due_at <= now and len(round_.leaves) < limit:
                round_.leaves.append(leaf)
                round_.leaves_differ += 1
            else:
                round_.skipped.leaves[leaf] = state

    def _queue_misplaced_leaves(
        self, round_: ComparisonRound, partition: int, remote_hashes: tuple[int, ...]
    ) -> None:
        """Queue the Merkle tree leaves in which this node's leftover copy of a partition differs
        from the owner's copy.

        If any of these leaves can't be compared now, this round can't confirm that the owner has
        all of the data.
        """
        local_leaves = self._trees.leaf_hashes(partition)
        differing_leaves = [
            i for i, leaf in enumerate(local_leaves) if leaf and remote_hashes[i : i + 1] != (leaf,)
        ]
        if len(local_leaves) != len(remote_hashes) or any(
            self._trees.recently_changed(partition, leaf) for leaf in differing_leaves
        ):
            del round_.misplaced[partition]
        else:
            round_.leaves.extend((partition, leaf) for leaf in differing_leaves)

    def _send_next_key_page(self) -> None:
        """Continue the repair round by sending the peer the next page of keys to compare. The keys
        come from the first Merkle tree leaf that still differs. If no such leaf remains, end the
        round.
        """
        round_ = self._round
        if round_ is None:
            return
        if not round_.leaves:
            self._end_round(completed=True)
            self._schedule_tick()
            return
        partition, leaf = round_.leaves[0]
        rows, upto = self._leaves.read_page(partition, leaf, round_.after)
        round_.rows = dict(rows)
        keys = tuple((key, fingerprint(key, versions)) for key, versions in rows)
        number = self._next_request_number(round_)
        body = LeafKeys(number, round_.digest, partition, leaf, round_.after, upto, keys)
        self._members.send(round_.peer, body)

    def _next_request_number(self, round_: ComparisonRound) -> int:
        self._number += 1
        round_.number = self._number
        round_.requested_at = self._out.now
        return self._number

    def on_records(self, response: LeafRecords, sender: NodeId) -> None:
        """Merge the records that the peer sent, and then push the versions that the peer lacks."""
        round_ = self._round_for_response(response.number, sender)
        if round_ is None or response.refused or not round_.leaves:
            self._abort_round(round_)
            return
        partition, _ = round_.leaves[0]
        push: dict[bytes, Versions] = {}
        for key, remote_versions in response.records:
            local_versions = round_.rows.get(key)
            merged = merge(local_versions, remote_versions) if local_versions else remote_versions
            if merged != local_versions and partition not in round_.misplaced:
                self._replica.write(
                    partition, key, remote_versions, kind="anti-entropy", sender=sender
                )
                round_.repaired += 1
            if merged != remote_versions:
                push[key] = merged
        push.update((key, round_.rows[key]) for key in response.wanted if key in round_.rows)
        round_.next = response.upto
        if not push:
            self._advance_to_next_page(round_)
            return
        round_.pushing = len(push)
        number = REPAIR_NUMBERS - self._next_request_number(round_)
        self._members.send(sender, LeafPush(number, round_.digest, partition, tuple(push.items())))

    def on_push_response(self, request_id: int, sender: NodeId, error: str) -> None:
        """Handle the peer's response to the records that this node sent it. If the peer stored
        them, continue with the next page.
        """
        round_ = self._round_for_response(REPAIR_NUMBERS - request_id, sender)
        if round_ is None or not round_.pushing:
            return
        if error:
            self._abort_round(round_)
            return
        round_.repaired += round_.pushing
        round_.pushing = 0
        self._advance_to_next_page(round_)

    def _advance_to_next_page(self, round_: ComparisonRound) -> None:
        round_.after = round_.next
        if not round_.after:
            round_.leaves.popleft()
        self._send_next_key_page()

    # --- responder ----------------------------------------------------------------------------

    def _rejection_reason(self, request: TreeRoots | LeafKeys | LeafPush, sender: NodeId) -> str:
        if sender not in self._members.records:
            return "unknown node"
        if self._is_held_for(sender):  # A peer that has just restarted has no hold yet.
            return "anti-entropy is held"
        if request.digest != self._placement.ring.digest:
            return f"{self._out.name} follows another ring"
        if not isinstance(request, TreeRoots) and not self._owns(request.partition):
            return "not an owner"
        return ""

    def on_root_hashes(self, roots: TreeRoots, sender: NodeId) -> None:
        """Respond to a peer's root hashes with the leaves of the partitions that differ."""
        refused = self._rejection_reason(roots, sender)
        busy = self._round is not None and self._round.peer == sender
        if not refused and busy and self._out.name < sender:
            refused = "both nodes started a round"
        if refused:
            self._respond(sender, TreeLeaves(roots.number, refused))
            return
        unready = 0
        differing: list[tuple[int, tuple[int, ...]]] = []
        for partition, root in roots.roots:
            if not self._owns(partition):
                continue
            if not self._can_compare_tree(partition):
                unready += 1
            elif self._trees.root_hash(partition) != root:
                fits = len(differing) < self._config.partitions_per_round
                differing.append((partition, self._trees.leaf_hashes(partition) if fits else ()))
        shared = len(self._shared_partitions_by_peer().get(sender, ()))
        if shared and not differing and not unready and len(roots.roots) == shared:
            # Only a round that this node starts compares its misplaced copies.
            if not self._misplaced.partitions_to_compare_with(sender):
                self._due[sender] = self._out.now + self._round_interval(sender)
            self._record_comparison(TreeComparison(sender, self._out.now, shared), shared, None)
        self._respond_when_durable(sender, TreeLeaves(roots.number, "", unready, tuple(differing)))

    def on_leaf_keys(self, keys: LeafKeys, sender: NodeId) -> None:
        """Compare a peer's page of keys with the local data, and respond. The response contains the
        records that differ and lists the keys that this node lacks.
        """
        refused = self._rejection_reason(keys, sender)
        if not refused and keys.leaf >= self._config.tree_leaves:
            refused = "no such leaf"
        if refused:
            self._respond(sender, LeafRecords(keys.number, refused))
        else:
            self._respond_when_durable(sender, self._leaves.find_differences(keys))

    def on_pushed_records(self, push: LeafPush, sender: NodeId) -> None:
        """Merge the records that a peer pushed, and acknowledge them when they are on disk."""
        refused = self._rejection_reason(push, sender)
        if refused:
            self._respond(sender, ReplicaWritten(push.number, refused))
            return
        for key, versions in push.records:
            self._replica.write(push.partition, key, versions, kind="anti-entropy", sender=sender)
        # Disk writes complete in order, so this empty write acts as a barrier for the writes above.
        self._out.persist(
            (), lambda refusal: self._respond(sender, ReplicaWritten(push.number, refusal))
        )

    def _respond_when_durable(self, to: NodeId, body: TreeLeaves | LeafRecords) -> None:
        """Send a response after all pending writes are on disk.

        The peer might delete a misplaced copy because of the response, so the data must be durable
        first.
        """
        self._out.persist((), lambda error: None if error else self._respond(to, body))

    def _respond(self, to: NodeId, body: TreeLeaves | LeafRecords | ReplicaWritten) -> None:
        if to in self._members.records:
            self._members.send(to, body)
