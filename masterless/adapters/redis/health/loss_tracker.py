"""Follows the key counts of Redis nodes across restarts and failovers.

The keys that a failover lost can be counted only if a poll preceded it. After several unobserved
failovers, `data_loss` names every shard that might have lost the writes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.util.grammar import counted
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.redis.elections import is_link_up
from masterless.adapters.redis.health.data_loss import (
    LOSS_REPORTED_US,
    KeyCount,
    KeyLoss,
    MissingKeys,
    adjust_count_for_expiry,
    check_all_masters_empty,
    check_lost_keys,
    check_recoverable_keys,
    check_unreplicated_writes,
    find_empty_master_losses,
    find_stale_restart_losses,
    fullest_replica,
    parse_key_count,
    rdb_backup_advice,
    takeover_finding,
    with_file_copy_advice,
)
from masterless.adapters.redis.health.failovers import FailoverTracker
from masterless.adapters.redis.replies import SlotRange
from masterless.adapters.redis.slots import FEW_KEYS, LASTS_US, NodeReplies, PollResult


class KeyLossTracker:
    """Compares the key counts of successive polls, and reports the keys that masters have lost."""

    def __init__(self) -> None:
        self._keys: dict[str, KeyCount] = {}
        self._losses: dict[str, KeyLoss] = {}
        self._masters: dict[str, tuple[str, tuple[SlotRange, ...]]] = {}
        """The master of each replica, and that master's slots."""
        self._unreplicated = _UnreplicatedWriteTracker()
        self._failovers = FailoverTracker()
        self._observed_restarts: set[str] = set()
        """IDs of the masters whose keys were counted before their last restart."""
        self._inferred: set[NodeId] = set()
        """The masters that the last poll reported for a restart which no poll had observed."""

    def _track_restart(self, node: NodeReplies, poll: PollResult) -> None:
        """Record a node's key count, and the keys that it lost if it has restarted."""
        info, id_, now = node.info, node.id, poll.at
        keys = parse_key_count(info, now)
        if keys is not None:
            before = self._keys.get(id_)
            if before is not None and before.run_id == keys.run_id:
                keys = keys._replace(started_at=before.started_at)
            if before is not None and before.run_id != keys.run_id and node.own_entry.slots:
                if poll.name_of(id_) not in self._inferred:
                    self._observed_restarts.add(id_)
                before = adjust_count_for_expiry(before, info, now)
                lost = before.persistent - keys.count
                reported = self._losses.get(id_)
                if reported is not None and reported.before >= before.count:  # Another restart.
                    self._losses[id_] = reported._replace(remaining=keys.count)
                elif lost > 0 and (not keys.count or 10 * lost >= before.persistent):
                    self._losses[id_] = KeyLoss(before.count, before.persistent, keys.count, now)
            self._keys[id_] = keys

    def _track_promotion(self, node: NodeReplies, poll: PollResult) -> None:
        """Record how many keys were lost when a replica was promoted to master. The key counts of
        the two nodes can differ by a few writes because of timing.
        """
        id_, own = node.id, node.own_entry
        if own.master in poll.lines and poll.lines[own.master].slots:
            self._masters[id_] = own.master, poll.lines[own.master].slots
        if own.master or not own.slots:
            return
        former, slots = self._masters.pop(id_, ("", ()))
        if own.slots == slots and former in self._keys and id_ in self._keys:
            had, count = self._keys[former], self._keys[id_].count
            if had.persistent - count >= max(FEW_KEYS, had.persistent // 10):
                self._losses[id_] = KeyLoss(had.count, had.persistent, count, poll.at, former)

    def check(self, poll: PollResult, first_poll_at: TimeUs) -> Iterator[CandidateFinding]:
        for answer in poll.answers.values():
            self._track_restart(answer, poll)
            self._track_promotion(answer, poll)
        self._failovers.update(poll)
        losses = list(self._check_losses(poll, first_poll_at))
        yield from losses
        proven = {name for each in losses if each.finding.alarm for name in each.finding.nodes}
        yield from self._failovers.check(poll, proven)

    def _check_losses(self, poll: PollResult, first_poll_at: TimeUs) -> Iterator[CandidateFinding]:
        lacking: list[MissingKeys] = []
        for id_, loss in list(self._losses.items()):
            key_count = self._keys[id_].count
            master = poll.answers[id_].own_entry.master if id_ in poll.answers else ""
            if master in self._keys:  # Its former replica was promoted manually.
                key_count = max(key_count, self._keys[master].count)
            is_reported = master in self._losses and self._losses[master].former_master == id_
            if is_reported or key_count >= loss.persistent or poll.at - loss.at > LOSS_REPORTED_US:
                del self._losses[id_]
                continue
            name = poll.name_of(id_)
            event = "took over" if loss.former_master else "restarted"
            gone = loss.before - loss.remaining
            replica, replica_keys = fullest_replica(poll, self._keys, id_)
            if 2 * (replica_keys - key_count) >= gone:
                impact = f"{name} {event} without {counted(gone, 'key')}"
                finding = takeover_finding(poll, impact, id_, replica, replica_keys, loss.at)
                self._losses[id_] = loss._replace(last_holder=replica)
            else:
                replica, finding = "", _loss_finding(poll, id_, loss)
                if _has_dropped_keys(poll, loss.last_holder, id_):
                    dropped = f"{poll.name_of(loss.last_holder)} has since dropped its copy"
                    finding = replace(finding, cause=f"{finding.cause}, and {dropped}")
            # Wait until both nodes have been counted again.
            min_duration_us = LASTS_US // 2 if loss.former_master else 0
            lacking.append(MissingKeys(id_, gone, replica, finding, event, min_duration_us))
        lacking += find_stale_restart_losses(poll, self._keys, self._losses.keys())
        without, emptied, uncertain = find_empty_master_losses(
            poll, self._keys, self._losses.keys(), self._observed_restarts
        )
        inferred = (*without, *emptied, *uncertain)
        self._inferred = {name for each in inferred for name in each.finding.nodes}
        lacking += without
        # One finding names all replicas, because each needs a takeover within the same few seconds.
        yield from check_recoverable_keys(poll, [item for item in lacking if item.replica])
        lost = {item.id: item for item in lacking if not item.replica}
        for ids in poll.separate_shards(lost):
            remaining = sum(self._losses[id_].remaining for id_ in ids)
            yield from check_lost_keys(poll, [lost[id_] for id_ in ids], remaining)
        yield from emptied
        former_masters = {loss.former_master for loss in self._losses.values()}
        yield from self._unreplicated.check(
            poll, former_masters, self._failovers.last_offsets(poll)
        )
        all_empty: list[CandidateFinding] = []
        if not (lacking or emptied):
            all_empty += check_all_masters_empty(poll, self._keys, first_poll_at)
        yield from all_empty or uncertain


def _has_dropped_keys(poll: PollResult, replica_id: str, master_id: str) -> bool:
    """Return whether a replica that had the keys now follows the master that lacks them."""
    replica = poll.answers.get(replica_id)
    if replica is None or replica.own_entry.master != master_id:
        return False
    return is_link_up(replica.info)


class _UnreplicatedWriteTracker:
    """Reports writes that were lost in a failover because the promoted replica never received them.
    The report remains after the old master restarts without those writes.
    """

    def __init__(self) -> None:
        self._findings: dict[tuple[NodeId, ...], Finding] = {}
        """The reported losses, by their nodes."""

    def check(
        self, poll: PollResult, already_reported: Collection[str], last_offsets: Mapping[str, int]
    ) -> Iterator[CandidateFinding]:
        candidates = check_unreplicated_writes(poll, already_reported, last_offsets)
        current = {c.finding.nodes: c for c in candidates}
        yield from current.values()
        # These nodes have a current finding, or their lost keys are reported by count instead.
        reported = {*poll.names_of(already_reported)}.union(*current)
        for nodes, old in list(self._findings.items()):
            if nodes in current:
                continue
            if not reported.isdisjoint(nodes) or poll.at - old.since > LOSS_REPORTED_US:
                del self._findings[nodes]
            elif {*nodes}.isdisjoint(poll.names_of(filter(poll.is_dead, poll.successors))):
                yield CandidateFinding(replace(old, next_step="", must_start=(), outlook=""))
        for nodes, candidate in current.items():
            self._findings.setdefault(nodes, replace(candidate.finding, since=poll.at))


def _loss_finding(poll: PollResult, node_id: str, loss: KeyLoss) -> Finding:
    """Build a data loss finding for a master. The missing keys don't exist on any replica either."""
    name, gone = poll.name_of(node_id), loss.before - loss.remaining
    impact = f"{counted(gone, 'key')} {'is' if gone == 1 else 'are'} lost"
    if not loss.former_master:
        short = f"{name} restarted with {loss.remaining:,} keys"
        return Finding(
            "data-lost", impact, f"{short}, down from {loss.before:,}", (name,), loss.at,
            next_step=rdb_backup_advice(poll, [node_id]), short_cause=short, subcode="lost-in-restart",
        )  # fmt: skip
    former = poll.name_of(loss.former_master)
    short = f"{name} took over with {loss.remaining:,} keys"
    finding = Finding(
        "data-lost", impact, f"{short}, but {former} had {loss.before:,}", (name,), loss.at,
        short_cause=short, subcode="lost-in-failover",
    )  # fmt: skip
    return with_file_copy_advice(finding, [former]) if poll.is_dead(loss.former_master) else finding


DIAGNOSES: Final = (
    Diagnosis(
        "data-lost",
        ("lost-in-failover",),
        "affected",
        "A new master has fewer keys than the master that it replaced.",
    ),
)
