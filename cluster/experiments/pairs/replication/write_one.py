"""Pair 9: acknowledged writes after the loss of a disk, with W=1 and W=2.

One node is partitioned from the others, and receives writes for keys that it owns. It is then
killed and its disk is wiped. With W=1, the node has acknowledged the writes on its own. With W=2,
it reports "maybe written" after its deadline, and the client retries on another node.

Both variants use the same seed and faults, and differ only in W. The final reads use R=2, after
the cluster has recovered.
"""

from __future__ import annotations

from itertools import cycle, islice
from random import Random
from typing import Final

from msgspec import Struct

from cluster.config import MS
from cluster.experiments.pairs.harness import NODES, ExperimentCluster
from cluster.experiments.pairs.model import (
    DesignVariant,
    ExperimentDefinition,
    ExperimentResult,
    ExperimentRun,
    Metric,
    check_bound,
    in_seconds,
)
from cluster.protocol.messages import GetRequest, PutRequest
from cluster.protocol.store.ring import partition_of
from cluster.values.members import NodeId

KEYS: Final = 100


KILL_AFTER_US: Final = 2_800 * MS
"""Microseconds from the partition to the kill. This covers a node's 2 s deadline and one retry on
another node.
"""


class DiskLossResult(Struct):
    """The result of an experiment that writes to an isolated node and then destroys its disk. It
    counts the writes that were sent and the writes that were lost.
    """

    acknowledged: int
    unknown: int
    """Number of writes that the partitioned node did not acknowledge."""
    lost: int
    """Number of acknowledged writes that no node can read afterwards."""
    copies: int
    """Number of replicas of the lost keys that remain on any disk."""
    slowest_us: int


def run_disk_loss_experiment(run: ExperimentRun, key_count: int = KEYS) -> ExperimentResult:
    """Compare how many writes a disk failure loses with write quorums of 1 and 2."""
    w1 = _measure_disk_loss(run, "wrong", 1, key_count)
    w2 = _measure_disk_loss(run, "right", 2, key_count)
    return ExperimentResult(
        wrong=_disk_loss_metrics(w1),
        right=_disk_loss_metrics(w2),
        claims=(
            check_bound(
                "W=1: acknowledged writes are lost",
                (w1.lost, ">=", 1, "keys unreadable"),
                of=(w1.acknowledged, "acknowledged"),
            ),
            check_bound(
                "W=1: no disk has a replica of the lost keys",
                (w1.copies, "==", 0, "replicas"),
                of=(w1.lost, "keys lost"),
            ),
            check_bound(
                "W=2: every acknowledged write is readable",
                (w2.lost, "==", 0, "keys unreadable"),
                of=(w2.acknowledged, "acknowledged"),
            ),
            check_bound(
                "W=2: after retries, as many writes are acknowledged as with W=1",
                (w2.acknowledged, "==", w1.acknowledged, "acknowledged"),
                of=(key_count, "keys"),
            ),
        ),
    )


def _disk_loss_metrics(result: DiskLossResult) -> tuple[Metric, ...]:
    return (
        Metric("acknowledged writes lost", result.lost, "keys", code="lost-writes"),
        Metric("acknowledged", result.acknowledged, "keys", code="acknowledged"),
        Metric("writes retried on another node", result.unknown, "keys", code="unacknowledged"),
        Metric(
            "slowest acknowledgement",
            in_seconds(result.slowest_us, 3),
            "s",
            code="slowest-acknowledgement",
        ),
    )


def _measure_disk_loss(
    run: ExperimentRun, variant: DesignVariant, write_quorum: int, key_count: int
) -> DiskLossResult:
    cluster = ExperimentCluster(run, variant, NODES)
    world = cluster.world
    rng = Random(f"{run.seed}/write-one")
    isolated = rng.choice(cluster.expected)
    others = [name for name in cluster.expected if name != isolated]
    owned = islice(cluster.random_owned_keys(isolated, rng), key_count)
    values = {key: b"answer %d" % i for i, key in enumerate(owned)}

    world.network.partition((NodeId(isolated),), tuple(map(NodeId, others)))
    cut_at = world.now
    cluster.log_step(f"{isolated} is cut off from all other nodes")
    puts = ((isolated, PutRequest(key, value, w=write_quorum)) for key, value in values.items())
    first_attempts = dict(zip(values, cluster.send_batch(puts, concurrency=key_count), strict=True))
    written = {key: answer.took_us for key, answer in first_attempts.items() if answer.is_write_ack}
    cluster.log_step(
        f"{isolated} receives {key_count} writes with W={write_quorum} and acknowledges {len(written)}"
    )
    retry_keys = [key for key in values if key not in written]
    if retry_keys:
        retries = (PutRequest(key, values[key], w=write_quorum) for key in retry_keys)
        answers = cluster.send_batch(zip(cycle(others), retries), concurrency=key_count)
        for key, answer in zip(retry_keys, answers, strict=True):
            if answer.is_write_ack:
                written[key] = first_attempts[key].took_us + answer.took_us
        cluster.log_step(
            f"the client retries {len(retry_keys)} writes on other nodes: {len(written)} acknowledged"
        )

    world.run(max(world.now, cut_at + KILL_AFTER_US))
    world.kill(isolated)
    world.wipe_disk(isolated)
    cluster.log_step(f"{isolated} is killed and its disk is wiped")
    world.network.heal()
    world.start(isolated, (others[0],))
    cluster.wait_until_stable()
    cluster.log_step(f"{isolated} rejoins with an empty disk")

    readable: set[bytes] = set()
    for name in cluster.expected:
        answers = cluster.send_batch((name, GetRequest(key)) for key in written)
        for key, answer in zip(written, answers, strict=True):
            if values[key].decode() in (answer.values or ()):
                readable.add(key)
    lost = [key for key in written if key not in readable]
    cluster.log_step(f"{len(lost)} acknowledged keys cannot be read through any node")
    return DiskLossResult(
        acknowledged=len(written),
        unknown=len(retry_keys),
        lost=len(lost),
        copies=sum(_count_replicas(cluster, key) for key in lost),
        slowest_us=max(written.values(), default=0),
    )


def _count_replicas(cluster: ExperimentCluster, key: bytes) -> int:
    """Return the number of disks that store the key, including disks of nodes that don't own it."""
    partition = partition_of(key, cluster.world.config.ring.partitions)
    hosts = cluster.world.hosts.values()
    return sum(host.disk.record(partition, key) is not None for host in hosts)


WRITE_ONE: Final = ExperimentDefinition(
    "write-one",
    9,
    "Don't acknowledge a write that is on only one disk.",
    "Do wait until two nodes have stored it (W=2).",
    run_disk_loss_experiment,
)
