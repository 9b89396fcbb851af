"""Pair 4: failover on a timer compared with election by a majority.

A network partition isolates the master and one other node while clients write on both sides.

With `failover`, the remaining nodes stop receiving heartbeats, and the node with the lowest name
promotes itself after a timeout. Both masters then acknowledge writes that are only on their own
disks. When the split heals, the master with the lower name remains master. The other master
copies its data and discards the writes that it had acknowledged.

With `majority`, a master that cannot reach a majority acknowledges nothing, and the remaining nodes
elect a master in a new term.

Every write uses a separate key, so a missing value cannot have been overwritten and counts as lost.
`cluster.analysis.history` counts the losses, as it does for any cluster. The periods of leadership
come from the nodes' own reports. Each acknowledgement identifies the master and the term that
committed the write.
"""

from __future__ import annotations

from random import Random
from typing import Final

from msgspec import Struct, field
from msgspec.structs import replace

from cluster.analysis.history import ClientOperation, RunHistory
from cluster.analysis.masters import MasterHistory
from cluster.analysis.measures import RunMetrics, compute_run_metrics
from cluster.config import MS, SECOND, ArchitectureConfig, ArchitectureName
from cluster.experiments.pairs.harness import AGREED_WITHIN_US, NODES, QUIET, ExperimentCluster
from cluster.experiments.pairs.model import (
    DesignVariant,
    ExperimentDefinition,
    ExperimentResult,
    ExperimentRun,
    Metric,
    check_bound,
    in_seconds,
    percent,
)
from cluster.protocol.effects import Response
from cluster.protocol.messages import GetRequest, PutRequest, Refusal, WriteResponse
from cluster.sim.cluster import RESPONSE_TIMEOUT_US
from cluster.values.members import NodeId

BEFORE_US: Final = SECOND
"""Microseconds for which clients write before the network partition starts."""
SPLIT_US: Final = 6 * SECOND
AFTER_US: Final = 2 * SECOND
"""Microseconds for which clients keep writing after the network partition heals."""
EVERY_US: Final = 20 * MS
"""Interval between two writes on each side of the partition, in microseconds."""


class PartitionSideWriteCounts(Struct):
    """Counts of the attempted and the acknowledged writes on one side of a network partition."""

    tried: int = 0
    acknowledged: int = 0


class SplitBrainResult(Struct):
    """Measurements from one run of the network partition experiment."""

    measures: RunMetrics
    discarded: int
    """Number of acknowledged writes that the nodes reported as discarded."""
    committers: int
    """Largest number of masters that committed writes in a single term."""
    committed: int
    """Number of acknowledgements that identify the committing master and its term."""
    small: PartitionSideWriteCounts = field(default_factory=PartitionSideWriteCounts)
    large: PartitionSideWriteCounts = field(default_factory=PartitionSideWriteCounts)

    @property
    def lost_write_count(self) -> int:
        """Number of acknowledged writes that cannot be read at the end of the run."""
        return self.measures.lost_count + self.measures.unread


def run_split_brain_experiment(run: ExperimentRun) -> ExperimentResult:
    """Compare two ways to replace a master during a network partition: failover after a timeout,
    and election by a majority. Both runs use the same partition and workload.
    """
    timer = _SplitBrainRun(run, "wrong", "failover").result
    majority = _SplitBrainRun(run, "right", "majority").result
    return ExperimentResult(
        wrong=(
            *_split_brain_metrics(timer),
            Metric(
                "writes discarded by a demoted master",
                timer.discarded,
                "writes",
                code="discarded-writes",
            ),
        ),
        right=_split_brain_metrics(majority),
        claims=(
            check_bound(
                "timeout failover: two masters are active at the same time",
                (in_seconds(timer.measures.dual_master_us), ">", 0, "s"),
                of=(SPLIT_US // SECOND, "s of network split"),
            ),
            check_bound(
                "timeout failover: acknowledged writes are lost",
                (timer.lost_write_count, ">", 0, "lost"),
                of=(timer.measures.acknowledged, "acknowledged"),
            ),
            check_bound(
                "election: no acknowledged write is lost",
                (majority.lost_write_count, "==", 0, "lost"),
                of=(majority.measures.acknowledged, "acknowledged"),
            ),
            check_bound(
                "election: only one master commits in each term",
                (majority.committers, "==", 1, "master per term"),
                of=(majority.committed, "commits"),
            ),
            check_bound(
                "election: the minority acknowledges no writes",
                (majority.small.acknowledged, "==", 0, "acknowledged"),
                of=(majority.small.tried, "attempted"),
            ),
            check_bound(
                "election: the majority accepts writes",
                (majority.large.acknowledged, ">", 0, "acknowledged"),
                of=(majority.large.tried, "attempted"),
            ),
        ),
    )


def _split_brain_metrics(result: SplitBrainResult) -> tuple[Metric, ...]:
    small, large, measures = result.small, result.large, result.measures
    return (
        Metric("acknowledged writes lost", result.lost_write_count, "writes", code="lost-writes"),
        Metric(
            "time with two masters",
            in_seconds(measures.dual_master_us),
            "s",
            code="dual-master-time",
        ),
        Metric(
            "acknowledged by the minority (2 nodes)",
            percent(small.acknowledged, small.tried),
            "%",
            code="minority-acknowledged",
        ),
        Metric(
            "acknowledged by the majority (3 nodes)",
            percent(large.acknowledged, large.tried),
            "%",
            code="majority-acknowledged",
        ),
        Metric(
            "longest outage",
            in_seconds(measures.longest_outage.duration_us),
            "s",
            code="longest-outage",
        ),
    )


class _SplitBrainRun:
    """One run of the network partition experiment. It starts a cluster of the given architecture,
    partitions it while clients write, and measures the result.
    """

    def __init__(self, run: ExperimentRun, variant: DesignVariant, kind: ArchitectureName) -> None:
        founders = tuple(f"n{number}" for number in range(1, NODES + 1))
        architecture = ArchitectureConfig(kind=kind, founders=founders)
        config = replace(QUIET, architecture=architecture)
        self._masters = MasterHistory()
        self._operations: list[ClientOperation] = []
        self._terms: dict[int, set[str]] = {}
        """Masters that committed writes in each term, according to the acknowledgements."""
        self._committed = 0
        self._writing = True
        self._cluster = cluster = ExperimentCluster(
            run, variant, NODES, config, self._masters.apply_fact
        )
        cluster.wait(cluster.has_one_master, AGREED_WITHIN_US, "all nodes follow one master")
        master = cluster.node("n1").policy.rule().master
        cluster.log_step(f"all nodes follow master {master}")
        self._rng = Random(f"{run.seed}/split and clients")
        others = [name for name in founders if name != master]
        minority = (master, self._rng.choice(others))
        self._sides = (minority, tuple(name for name in others if name not in minority))
        self._split_at = self._healed_at = 0
        self._split_and_heal()
        self.result = self._measure_result()

    def _split_and_heal(self) -> None:
        """Partition the cluster and heal it while clients write. Record the times of both events."""
        cluster, world = self._cluster, self._cluster.world
        for side in range(len(self._sides)):
            self._write_and_schedule_next(side)
        cluster.run(BEFORE_US)
        minority, majority = self._sides
        world.network.partition(tuple(map(NodeId, minority)), tuple(map(NodeId, majority)))
        self._split_at = world.now
        cluster.log_step(
            f"{' '.join(minority)} are split from {' '.join(majority)}; clients write on both sides"
        )
        cluster.run(SPLIT_US)
        leaders = [node.name for node in cluster.running_nodes() if node.policy.rule().leads]
        cluster.log_step(f"active masters after {SPLIT_US / SECOND:g} s: {' '.join(leaders)}")
        world.network.heal()
        self._healed_at = world.now
        cluster.run(AFTER_US)
        self._writing = False
        all_ended = lambda: all(operation.ended for operation in self._operations)  # noqa: E731
        cluster.wait(all_ended, RESPONSE_TIMEOUT_US, "every write has a response")
        cluster.wait(cluster.has_one_master, AGREED_WITHIN_US, "all nodes follow one master again")
        cluster.wait_until_stable()
        cluster.log_step("the split has healed, and all nodes follow one master")

    def _write_and_schedule_next(self, side_index: int) -> None:
        """Write a new key from a client on one side of the network partition. Also schedule that
        client's next write.
        """
        world = self._cluster.world
        if not self._writing:
            return
        world.after(EVERY_US, lambda: self._write_and_schedule_next(side_index))
        number = len(self._operations) + 1
        node = self._rng.choice(self._sides[side_index])
        key, value = f"answer {number}", f"of {node}"
        op = ClientOperation(
            number, side_index, "write", key, world.now, value=value, node=NodeId(node)
        )
        self._operations.append(op)
        request = PutRequest(key.encode(), value.encode())
        world.ask(node, request, lambda response: self._on_response(op, response))

    def _on_response(self, op: ClientOperation, response: Response) -> None:
        op.ended = self._cluster.world.now
        if isinstance(response, Refusal):
            op.outcome = "failed"
        elif isinstance(response, WriteResponse) and response.outcome == "ok":
            op.outcome = "ok"
            # An actor such as "n1.2.0" means that n1 wrote as master of term 2 (see `WriteStamp`).
            for actor in response.context:
                master, term, _ = actor.rsplit(".", 2)
                self._terms.setdefault(int(term, 16), set()).add(master)
                self._committed += 1

    def _measure_result(self) -> SplitBrainResult:
        """Read every key back, and measure the losses and the availability of each side."""
        cluster, operations = self._cluster, tuple(self._operations)
        requests = (("n1", GetRequest(operation.key.encode())) for operation in operations)
        reads = zip(operations, cluster.send_batch(requests, "keys read"), strict=True)
        final = {op.key: read.values for op, read in reads if read.values is not None}
        cluster.log_step(
            f"the final read returns a result for {len(final):,} of {len(operations):,} keys"
        )
        result = SplitBrainResult(
            measures=compute_run_metrics(RunHistory(operations, self._masters.spans, final)),
            discarded=sum(operation.count for operation in self._masters.discards),
            committers=max(map(len, self._terms.values()), default=0),
            committed=self._committed,
        )
        for operation in operations:
            if self._split_at <= operation.invoked < self._healed_at:
                side = result.large if operation.client else result.small
                side.tried += 1
                side.acknowledged += operation.outcome == "ok" and operation.ended < self._healed_at
        return result


TWO_MASTERS: Final = ExperimentDefinition(
    "two-masters",
    4,
    "Don't fail over on a timeout alone.",
    "Do require a majority for each election and each write.",
    run_split_brain_experiment,
)
