"""Pair 11: repair after an old backup overwrites 10 of 1,000 keys.

No write failed, so there are no hints, and all checksums are valid, so the disk reports no error.
In the wrong variant, anti-entropy is disabled, and the ten replicas stay stale until a client
reads them. In the right variant, nodes compare the roots and then the leaves of their hash trees,
and send little more than the keys that differ. Each key has two other owners, so two exchanges
may find the same key concurrently.

Traffic is counted on arrival from the restart onwards. It consists of the keys listed for
differing leaves, and the records sent. Leaf sizes are counted on the disks.
"""

from __future__ import annotations

from collections import Counter
from itertools import cycle
from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import SECOND, RepairConfig
from cluster.experiments.pairs.harness import NO_TREES, NODES, QUIET, ExperimentCluster
from cluster.experiments.pairs.model import (
    DesignVariant,
    ExperimentDefinition,
    ExperimentResult,
    ExperimentRun,
    Metric,
    check_bound,
    in_seconds,
)
from cluster.protocol.effects import PutRecord
from cluster.protocol.messages import (
    GetRequest,
    LeafKeys,
    LeafPush,
    LeafRecords,
    Packet,
    PutRequest,
    ReadResponse,
)
from cluster.protocol.records.versions import Record, merkle_leaf_index, scan_position
from cluster.protocol.store.ring import partition_of
from cluster.sim.cluster import NotReachedError
from cluster.sim.hosts import Host
from cluster.values.members import NodeId

REPAIR_KEYS: Final = 1_000
CHANGED: Final = 10
REPAIR_WINDOW_US: Final = 20 * SECOND
"""Microseconds allowed for repair after the restart, which is ten anti-entropy periods of the demo.
"""


class RepairResult(Struct):
    """The result of restarting a node from an old backup. It describes how far the node's replicas
    were repaired after `REPAIR_WINDOW_US`.
    """

    stale: int = 0
    """Number of changed keys whose replica is still stale."""
    roots: int = 0
    """Number of tree roots checked, which is one for each owner of a partition except the first."""
    roots_differ: int = 0
    keys_listed: int = 0
    """Number of keys that were sent to compare leaves."""
    sent: int = 0
    """Number of records that were sent for repair."""
    largest_leaf: int = 0
    """Number of keys in the largest leaf of the restored node."""
    repaired_us: int = 0
    """Microseconds from the restart until no replica was stale, or 0 if that never happened."""


def run_stale_replica_experiment(run: ExperimentRun) -> ExperimentResult:
    """Run an experiment in which a node has stale replicas of ten keys. It compares how well they
    are repaired with only hinted handoff, and with anti-entropy.
    """
    hints = _BackupRestoreExperiment(run, "wrong", NO_TREES).result
    trees = _BackupRestoreExperiment(run, "right", QUIET.repair).result
    return ExperimentResult(
        wrong=_repair_metrics(hints),
        right=(
            *_repair_metrics(trees),
            Metric(
                "keys exchanged to compare leaves", trees.keys_listed, "keys", code="keys-compared"
            ),
            Metric("keys in the largest leaf", trees.largest_leaf, "keys", code="largest-leaf"),
            Metric(
                "time from restart to full repair",
                in_seconds(trees.repaired_us),
                "s",
                code="repair-time",
            ),
        ),
        claims=(
            check_bound(
                "hints only: every stale replica remains stale",
                (hints.stale, "==", CHANGED, "stale replicas"),
                of=(CHANGED, "changed keys"),
            ),
            check_bound(
                "anti-entropy: no stale replica remains",
                (trees.stale, "==", 0, "stale replicas"),
                of=(CHANGED, "changed keys"),
            ),
            check_bound(
                "anti-entropy: the Merkle roots of all replicas converge",
                (trees.roots_differ, "==", 0, "roots differ"),
                of=(trees.roots, "roots compared"),
            ),
            check_bound(
                "anti-entropy: the trees narrow the comparison to a tenth of the keys",
                (trees.keys_listed, "<=", REPAIR_KEYS // 10, "keys exchanged"),
                of=(REPAIR_KEYS, "keys"),
            ),
            check_bound(
                "anti-entropy: repair sends at most four records per stale key",
                (trees.sent, "<=", 2 * 2 * CHANGED, "records sent"),
                of=(REPAIR_KEYS, "keys"),
            ),
        ),
    )


def _repair_metrics(result: RepairResult) -> tuple[Metric, ...]:
    return (
        Metric("stale replicas after 20 s", result.stale, f"of {CHANGED}", code="stale-replicas"),
        Metric(
            "Merkle roots that differ",
            result.roots_differ,
            f"of {result.roots}",
            code="differing-roots",
        ),
        Metric(
            "records sent for repair",
            result.sent,
            f"of {REPAIR_KEYS:,} keys",
            code="repair-records",
        ),
    )


class _BackupRestoreExperiment:
    """One run of the experiment that restores stale records on a node and measures their repair."""

    def __init__(self, run: ExperimentRun, variant: DesignVariant, repair: RepairConfig) -> None:
        result = self.result = RepairResult()
        cluster = ExperimentCluster(run, variant, NODES, replace(QUIET, repair=repair))
        self._cluster, world = cluster, cluster.world
        rng = Random(f"{run.seed}/hints alone")
        replica = self._replica = NodeId(rng.choice(cluster.expected))
        owned_keys = cluster.random_owned_keys(replica, rng)
        self._changed = [next(owned_keys) for _ in range(CHANGED)]
        others = [b"k%016x" % rng.getrandbits(64) for _ in range(REPAIR_KEYS - CHANGED)]
        self._write([*self._changed, *others], b"old")
        cluster.log_step(f"{REPAIR_KEYS:,} keys are written")
        backup = {key: self._stored_record(key) for key in self._changed}
        self._write(self._changed, b"new")
        cluster.log_step(f"{CHANGED} keys that {replica} owns are overwritten")

        world.kill(replica)
        for key, record in backup.items():
            put = PutRecord(partition_of(key, world.config.ring.partitions), key, record)
            world.host(replica).disk.durable.apply((put,))
        cluster.log_step(
            f"{replica} stops, and these {CHANGED} keys are restored from an old backup"
        )
        world.start(replica, ())
        world.packet_watchers.append(self._count_repair_traffic)
        restarted_at = world.now
        cluster.wait_until_stable()
        pending_hints = sum(
            node.hints.count_for_target(replica) for node in cluster.running_nodes()
        )
        cluster.log_step(
            f"{replica} restarts: {self._count_stale_keys()} of {CHANGED} keys are stale, {pending_hints} hints are pending"
        )
        if world.run_until(
            lambda: not self._count_stale_keys(), restarted_at + REPAIR_WINDOW_US - world.now
        ):
            result.repaired_us = world.now - restarted_at
        world.run(restarted_at + REPAIR_WINDOW_US)
        self._record_repair_result()

    def _write(self, keys: list[bytes], value: bytes) -> None:
        """Overwrite each key with `value`. The keys are read first to get their causal context, so
        that the new value replaces the old one instead of becoming a sibling.
        """
        cluster, nodes = self._cluster, self._cluster.expected
        reads = cluster.send_batch(zip(cycle(nodes), map(GetRequest, keys)))
        contexts = [
            answer.response.versions.context if isinstance(answer.response, ReadResponse) else {}
            for answer in reads
        ]
        puts = (PutRequest(key, value, context=c) for key, c in zip(keys, contexts, strict=True))
        cluster.write(zip(cycle(nodes), puts))
        cluster.run(SECOND)

    def _count_repair_traffic(self, _host: Host, packet: Packet) -> None:
        match packet.body:
            case LeafKeys(keys=keys):
                self.result.keys_listed += len(keys)
            case LeafRecords(records=records) | LeafPush(records=records):
                self.result.sent += len(records)
            case _:
                pass

    def _stored_record(self, key: bytes) -> Record:
        """Return the key's record from the disk of the node that is restored from the backup."""
        world = self._cluster.world
        partition = partition_of(key, world.config.ring.partitions)
        record = world.host(self._replica).disk.record(partition, key)
        if record is None:
            raise NotReachedError(
                f"{self._replica} does not store {key!r}, although no fault was injected"
            )
        return record

    def _count_stale_keys(self) -> int:
        """Return how many keys are still out of date on the node that was restored from a backup."""
        copies = (self._stored_record(key).versions.siblings for key in self._changed)
        return sum([sibling.value for sibling in siblings] != [b"new"] for siblings in copies)

    def _record_repair_result(self) -> None:
        cluster, result = self._cluster, self.result
        result.stale = self._count_stale_keys()
        for partition, owners in enumerate(cluster.node("n1").placement.ring.owners):
            first, *others = (cluster.node(owner).trees for owner in owners)
            result.roots += len(others)
            root = first.root_hash(partition)
            result.roots_differ += sum(
                not tree.is_built(partition) or tree.root_hash(partition) != root for tree in others
            )
        leaves = cluster.world.config.repair.tree_leaves
        leaf_sizes = Counter(
            (partition, merkle_leaf_index(scan_position(key), leaves))
            for partition, key in cluster.world.host(self._replica).disk.partition_key_pairs()
        )
        result.largest_leaf = max(leaf_sizes.values())
        cluster.log_step(
            f"after {REPAIR_WINDOW_US // SECOND} s, {result.stale} of {CHANGED} keys are stale and "
            f"{result.roots_differ} of {result.roots} Merkle roots differ"
        )


HINTS_ALONE: Final = ExperimentDefinition(
    "hints-alone",
    11,
    "Don't rely on hinted handoff alone.",
    "Do compare Merkle trees to find and repair stale replicas.",
    run_stale_replica_experiment,
)
