"""Pair 1: a process is paused for two seconds, with and without a suspicion period.

In the wrong variant, a node that doesn't respond within one probe period (300 ms) is marked as
dead. In the right variant, a suspect has a few seconds to refute the suspicion with a higher
incarnation. Both variants remove a dead node from the ring at once, because the demo's delay before
a removal would keep the partitions in place even without a suspicion period.

Both variants use indirect probes, which don't help because a paused process responds to no node.
A replica counts as moved when it is written to a disk that didn't have it before.
"""

from __future__ import annotations

from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.experiments.pairs.harness import NODES, QUIET, ExperimentCluster, SuspicionRecorder
from cluster.experiments.pairs.model import (
    ExperimentDefinition,
    ExperimentResult,
    ExperimentRun,
    Metric,
    check_bound,
    in_seconds,
)
from cluster.protocol.effects import Persist, PutRecord
from cluster.protocol.messages import PutRequest
from cluster.sim.hosts import Host
from cluster.values.members import NodeId

STOPPED: Final = NodeId("n3")
KEYS: Final = 1_000
PAUSE_US: Final = 2 * SECOND
AFTER_US: Final = 5 * SECOND
"""Microseconds to keep observing after the pause, so that all earlier suspicions have ended."""
SUSPICION: Final = replace(QUIET, membership=replace(QUIET.membership, evict_after_us=0))
"""Configuration in which a node is removed from the ring as soon as its suspicion expires."""
HEARTBEAT: Final = replace(
    SUSPICION,
    membership=replace(
        SUSPICION.membership,
        suspicion="fixed",
        suspicion_min_us=0,
        suspicion_max_us=0,
        crash_suspicion_us=0,
    ),
)
"""Configuration in which one missed probe marks a node as dead and removes it from the ring."""


class PauseResult(Struct):
    suspected_by: int
    dead_at: int
    """Number of nodes that marked the paused node as dead."""
    dead_after_us: int
    """Microseconds from the pause until a node first marked it as dead, or 0 if no node did."""
    incarnations: int
    """Increase in the paused node's incarnation number."""
    ring_changes: int
    moved: int
    """Number of replicas written to disks that didn't store the key before."""
    copies: int
    """Total number of replicas before the pause."""


def run_node_pause_experiment(run: ExperimentRun) -> ExperimentResult:
    """Run an experiment in which a node pauses for two seconds. It compares two failure detectors:
    one uses a plain timeout, and the other first marks the node as suspect.
    """
    timeout = _measure_pause(ExperimentCluster(run, "wrong", NODES, HEARTBEAT), run.seed)
    suspicion = _measure_pause(ExperimentCluster(run, "right", NODES, SUSPICION), run.seed)
    others = (NODES - 1, "other nodes")
    return ExperimentResult(
        wrong=(
            *_pause_metrics(timeout),
            Metric(
                "time until it is first declared dead",
                in_seconds(timeout.dead_after_us),
                "s",
                code="false-death-time",
            ),
        ),
        right=_pause_metrics(suspicion),
        claims=(
            check_bound(
                "timeout only: the paused node is declared dead",
                (timeout.dead_at, ">=", 1, "nodes declare it dead"),
                of=others,
            ),
            check_bound(
                "timeout only: its replicas are moved unnecessarily",
                (timeout.moved, ">", 0, "replicas moved"),
                of=(timeout.copies, "replicas"),
            ),
            check_bound(
                "with suspicion: the paused node is suspected",
                (suspicion.suspected_by, ">=", 1, "nodes suspect it"),
                of=others,
            ),
            check_bound(
                "with suspicion: no node declares the paused node dead",
                (suspicion.dead_at, "==", 0, "nodes declare it dead"),
                of=others,
            ),
            check_bound(
                "with suspicion: the node refutes by incrementing its incarnation",
                (suspicion.incarnations, "==", 1, "increment"),
                of=(suspicion.suspected_by, "nodes suspected it"),
            ),
            check_bound(
                "with suspicion: no replica moves",
                (suspicion.moved, "==", 0, "replicas moved"),
                of=(suspicion.copies, "replicas"),
            ),
        ),
    )


def _pause_metrics(result: PauseResult) -> tuple[Metric, ...]:
    return (
        Metric(
            "nodes that declare the paused node dead", result.dead_at, "nodes", code="false-deaths"
        ),
        Metric("replicas moved", result.moved, f"of {result.copies:,}", code="replicas-moved"),
        Metric(
            "nodes that suspect the paused node",
            result.suspected_by,
            "nodes",
            code="suspecting-nodes",
        ),
        Metric("ring changes on all nodes", result.ring_changes, "times", code="ring-changes"),
    )


def _measure_pause(cluster: ExperimentCluster, seed: int) -> PauseResult:
    world = cluster.world
    keys = [b"k%d" % number for number in range(KEYS)]
    cluster.write((f"n{i % NODES + 1}", PutRequest(key, b"v")) for i, key in enumerate(keys))
    probe_period_us = world.config.membership.probe_period_us
    cluster.run(SECOND + Random(f"{seed}/pause").randrange(probe_period_us))
    disks = {
        host.name: {key for _, key in host.disk.partition_key_pairs()}
        for host in world.hosts.values()
    }
    copies, moved = sum(map(len, disks.values())), 0
    cluster.log_step(f"{KEYS:,} keys are stored as {copies:,} replicas")

    def on_disk_write(host: Host, persist: Persist) -> None:
        nonlocal moved
        for disk_write in persist.writes:
            if isinstance(disk_write, PutRecord) and disk_write.key not in disks[host.name]:
                disks[host.name].add(disk_write.key)
                moved += 1

    world.persist_watchers.append(on_disk_write)
    recorder = SuspicionRecorder(world)
    before = cluster.node(STOPPED).members.own_record.incarnation
    stopped_at = world.now
    world.pause(STOPPED)
    cluster.log_step(f"{STOPPED} is paused")
    cluster.run(PAUSE_US)
    if dead := recorder.marked_dead_times(STOPPED):
        cluster.log_step(f"{len(dead)} of {NODES - 1} nodes have declared {STOPPED} dead")
    else:
        suspects = recorder.count_suspecting_nodes(STOPPED)
        cluster.log_step(
            f"{suspects} of {NODES - 1} nodes suspect {STOPPED}; no node has declared it dead"
        )
    world.resume(STOPPED)
    cluster.log_step(f"{STOPPED} resumes after {PAUSE_US / SECOND:g} s")
    cluster.run(AFTER_US)
    cluster.wait_until_stable()
    cluster.log_step(f"all nodes see {STOPPED} as alive; {moved} replicas have moved")
    dead = recorder.marked_dead_times(STOPPED)
    return PauseResult(
        suspected_by=recorder.count_suspecting_nodes(STOPPED),
        dead_at=len(dead),
        dead_after_us=min(dead) - stopped_at if dead else 0,
        incarnations=cluster.node(STOPPED).members.own_record.incarnation - before,
        ring_changes=recorder.ring_changes,
        moved=moved,
        copies=copies,
    )


MISSED_HEARTBEAT: Final = ExperimentDefinition(
    "missed-heartbeat",
    1,
    "Don't declare a node dead after one missed heartbeat.",
    "Do mark it as suspect, and give it time to refute.",
    run_node_pause_experiment,
)
