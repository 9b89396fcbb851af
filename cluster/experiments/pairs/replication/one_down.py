"""Pair 10: writes while one of three owners is down, with a write quorum of three and of two.

The wrong variant requires all three primary owners for every write (`pw=3`). While one is down,
every write times out with an unknown outcome. The right variant requires two of them (`pw=2`), so
a fallback node never counts towards the quorum. That node stores a hint, and delivers it when the
owner returns. Anti-entropy is disabled in both variants, so only hints can repair the owner.

The writes start at the moment of the kill, before any node has detected it.
"""

from __future__ import annotations

from itertools import cycle, islice
from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS, SECOND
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
from cluster.experiments.pairs.replication.write_one import KEYS
from cluster.facts.envelope import Fact
from cluster.facts.node import HintsDelivered
from cluster.protocol.messages import PutRequest
from cluster.values.members import NodeId

DOWN_US: Final = 5 * SECOND
"""Microseconds from the kill to the restart. This exceeds the detection time and the write
deadline.
"""
HANDOFF_TIMEOUT_US: Final = 5 * SECOND
"""Microseconds after the restart within which all hints must be delivered."""
ALL_PRIMARIES: Final = QUIET.ring.replicas
MOST_PRIMARIES: Final = QUIET.data.write_quorum


class OwnerDownResult(Struct):
    """The result of writing while one replica node is down. It describes the outcome of the writes,
    and the hinted handoff to that node.
    """

    acknowledged: int
    slowest_us: int
    """Latency of the slowest response in microseconds, whether or not it succeeded."""
    hints: int
    """Total number of pending hints for the killed owner when it restarted."""
    undelivered: int
    """Number of hints that were still pending `HANDOFF_TIMEOUT_US` after the restart."""
    delivered: int
    """Number of hints that the owner confirmed as written to disk."""
    handoff_us: int
    """Microseconds from the owner's restart until no hint was pending for it."""
    stored: int
    """Number of keys that the owner stores with the correct value at the end."""


def run_replica_down_experiment(run: ExperimentRun) -> ExperimentResult:
    """Run an experiment that writes while one replica node is down. It compares requiring all
    replicas to acknowledge a write with requiring two of the three.
    """
    unanimous = _write_with_replica_down(run, "wrong", ALL_PRIMARIES)
    majority = _write_with_replica_down(run, "right", MOST_PRIMARIES)
    writes = (KEYS, "writes")
    return ExperimentResult(
        wrong=_hint_metrics(unanimous),
        right=(
            *_hint_metrics(majority),
            Metric(
                "time from restart to the last hint delivery",
                majority.handoff_us // MS,
                "ms",
                code="handoff-time",
            ),
        ),
        claims=(
            check_bound(
                "all replicas required: no write succeeds while one is down",
                (unanimous.acknowledged, "==", 0, "acknowledged"),
                of=writes,
            ),
            check_bound(
                "two of three: every write is acknowledged",
                (majority.acknowledged, "==", KEYS, "acknowledged"),
                of=writes,
            ),
            check_bound(
                "hinted handoff: a hint is stored for every write",
                (majority.hints, ">=", KEYS, "hints"),
                of=writes,
            ),
            check_bound(
                "hinted handoff: all hints are delivered within 5 s of the restart",
                (majority.undelivered, "==", 0, "hints left"),
                of=(majority.hints, "hints"),
            ),
            check_bound(
                "hinted handoff: the restarted node has every write that it missed",
                (majority.stored, "==", KEYS, "keys on its disk"),
                of=(majority.delivered, "hints delivered"),
            ),
        ),
    )


def _hint_metrics(result: OwnerDownResult) -> tuple[Metric, ...]:
    return (
        Metric(
            "writes acknowledged with one replica down",
            result.acknowledged,
            f"of {KEYS}",
            code="acknowledged",
        ),
        Metric("slowest response", in_seconds(result.slowest_us, 3), "s", code="slowest-response"),
        Metric("hints pending at the restart", result.hints, "hints", code="hints"),
    )


def _write_with_replica_down(
    run: ExperimentRun, variant: DesignVariant, primary_quorum: int
) -> OwnerDownResult:
    cluster = ExperimentCluster(run, variant, NODES, replace(QUIET, repair=NO_TREES))
    world = cluster.world
    rng = Random(f"{run.seed}/one down")
    owner = NodeId(rng.choice(cluster.expected))
    keys = list(islice(cluster.random_owned_keys(owner, rng), KEYS))
    delivered = 0

    def on_fact(fact: Fact) -> None:
        nonlocal delivered
        if isinstance(fact.payload, HintsDelivered) and fact.payload.target == owner:
            delivered += fact.payload.delivered

    def count_pending_hints() -> int:
        """Return how many hinted writes the running nodes still store for the node that was killed."""
        return sum(node.hints.count_for_target(owner) for node in cluster.running_nodes())

    world.watchers.append(on_fact)
    cluster.kill(owner)
    killed_at = world.now
    description = f"{primary_quorum} of {ALL_PRIMARIES} replicas required"
    cluster.log_step(f"{owner} is killed; clients write {KEYS} keys that it owns ({description})")
    puts = (PutRequest(key, b"v" + key, pw=primary_quorum) for key in keys)
    answers = cluster.send_batch(zip(cycle(cluster.expected), puts), concurrency=KEYS)
    acknowledged = sum(answer.is_write_ack for answer in answers)
    cluster.log_step(f"{acknowledged} of {KEYS} writes are acknowledged")
    world.run(max(world.now, killed_at + DOWN_US))
    hints = count_pending_hints()
    cluster.start(owner)
    cluster.log_step(f"{owner} restarts with {hints} hints pending")
    began = world.now
    world.run_until(lambda: count_pending_hints() == 0, HANDOFF_TIMEOUT_US)
    handoff_us, remaining = world.now - began, count_pending_hints()
    cluster.wait_until_stable()
    cluster.run(SECOND)
    stored = sum(_stores_value(cluster, owner, key) for key in keys)
    cluster.log_step(f"{remaining} hints remain; {owner} stores {stored} of the {KEYS} keys")
    return OwnerDownResult(
        acknowledged=acknowledged,
        slowest_us=max(answer.took_us for answer in answers),
        hints=hints,
        undelivered=remaining,
        delivered=delivered,
        handoff_us=handoff_us,
        stored=stored,
    )


def _stores_value(cluster: ExperimentCluster, owner: NodeId, key: bytes) -> bool:
    versions = cluster.stored_versions(key)[owner]
    siblings = versions.siblings if versions is not None else ()
    # A delayed write may have been assigned two dots, which gives two siblings with one value.
    return {sibling.value for sibling in siblings} == {b"v" + key}


ONE_DOWN: Final = ExperimentDefinition(
    "one-down",
    10,
    "Don't wait for all three replicas.",
    "Do wait for two (W=2), and keep a hint for the third.",
    run_replica_down_experiment,
)
