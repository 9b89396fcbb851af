"""Pair 3: the detection times of four kinds of failure.

When a process is killed, its kernel closes its connections and refuses new ones, which is
evidence of a crash. A paused process, a partitioned node and a machine without power all just
stop responding, and cannot be distinguished from outside.

The wrong variant uses one timeout for all four, by making `crash_suspicion_us` as long as a
normal suspicion. The right variant uses a shorter suspicion after a refused connection. It still
waits briefly, because the process may have restarted.

Times are measured from the fault until the first and the last survivor marks n3 as dead. For one
seed, every fault is injected at the same random point in a probe period.
"""

from __future__ import annotations

from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS, SECOND, Config
from cluster.experiments.pairs.harness import NODES, QUIET, ExperimentCluster, SuspicionRecorder
from cluster.experiments.pairs.model import (
    DesignVariant,
    ExperimentDefinition,
    ExperimentResult,
    ExperimentRun,
    Metric,
    ReferenceValue,
    check_bound,
    in_seconds,
)
from cluster.values.members import NodeId

SILENT: Final = NodeId("n3")
KILL: Final = "killed"
SILENCES: Final[dict[str, str]] = {
    KILL: f"{SILENT} is killed (kill -9)",
    "stopped": f"{SILENT} is paused (SIGSTOP)",
    "cut off": f"{SILENT} is cut off from all other nodes",
    "unplugged": f"the host of {SILENT} loses power",
}
SILENCE_CODES: Final = dict(zip(SILENCES, ("kill", "pause", "cut", "power-loss"), strict=True))
"""The stable code for each key of `SILENCES`."""
_FAILURE_LABELS: Final = dict(
    zip(SILENCES, ("a crash", "a pause", "a split", "a power loss"), strict=True)
)
CRASH_DETECTION_US: Final = 3 * SECOND // 2
"""Deadline in microseconds for all nodes to detect a killed process.

It covers one probe period (0.3 s), the suspicion after a refused connection (up to 0.6 s), one
gossip round, and one more probe as a margin.
"""
UNRESPONSIVE_DETECTION_US: Final = 5 * SECOND
"""Deadline in microseconds for all nodes to detect an unresponsive process. It covers one round of
probes and a confirmed suspicion.
"""
KNOWN_WITHIN_US: Final = 30 * SECOND
UNIFORM_TIMEOUT: Final = replace(
    QUIET,
    membership=replace(
        QUIET.membership, crash_suspicion_us=QUIET.membership.suspicion_min_us, crash_confirmed_us=0
    ),
)
ERLANG: Final = ReferenceValue(
    "Erlang's default for an unresponsive node",
    "45 to 75 s",
    "Erlang's net_ticktime 60 s, net_tickintensity 4; a closed socket is detected immediately",
)


class DetectionTime(Struct):
    """The time that it took to detect a node's failure, in microseconds. It is measured for both
    the first and the last node that marked the failed node as dead.
    """

    first_us: int
    last_us: int


def compare_detection_times(run: ExperimentRun) -> ExperimentResult:
    """Measure how quickly the cluster detects four kinds of node failure. The first run uses the
    same timeout for every kind. The second run detects crashed processes sooner.
    """
    uniform = _measure_detection_times(run, "wrong", UNIFORM_TIMEOUT)
    adaptive = _measure_detection_times(run, "right", QUIET)
    silent = [time for kind, time in adaptive.items() if kind != KILL]
    suspicion_s = in_seconds(QUIET.membership.suspicion_min_us)
    survivors = (NODES - 1, "survivors")
    verdicts = ((NODES - 1) * len(silent), "detections")
    crash_s = in_seconds(adaptive[KILL].last_us)
    firsts, lasts = [time.first_us for time in silent], [time.last_us for time in silent]
    spread_ms = max(max(firsts) - min(firsts), max(lasts) - min(lasts)) // MS
    deadline_s = in_seconds(UNRESPONSIVE_DETECTION_US)
    return ExperimentResult(
        wrong=_detection_metrics(uniform),
        right=_detection_metrics(adaptive),
        claims=(
            check_bound(
                "one timeout: detecting a crash takes the full suspicion period",
                (in_seconds(uniform[KILL].first_us), ">=", suspicion_s, "s to the first detection"),
                of=survivors,
            ),
            check_bound(
                "refused connection: all nodes detect a crash quickly",
                (crash_s, "<=", in_seconds(CRASH_DETECTION_US), "s to the last detection"),
                of=survivors,
            ),
            check_bound(
                "pause, split, power loss: the full suspicion period applies",
                (in_seconds(min(firsts)), ">=", suspicion_s, "s to the first detection"),
                of=verdicts,
            ),
            check_bound(
                "pause, split, power loss: detection takes equally long",
                (spread_ms, "<=", QUIET.membership.gossip_period_us // MS, "ms difference"),
                of=verdicts,
            ),
            check_bound(
                "pause, split, power loss: all nodes detect the failure",
                (in_seconds(max(lasts)), "<=", deadline_s, "s to the last detection"),
                of=verdicts,
            ),
        ),
        quoted=(ERLANG,),
    )


def _detection_metrics(times: dict[str, DetectionTime]) -> tuple[Metric, ...]:
    return tuple(
        Metric(
            f"time to detect {_FAILURE_LABELS[kind]}",
            in_seconds(time.last_us),
            "s",
            code=f"detection-{SILENCE_CODES[kind]}",
        )
        for kind, time in times.items()
    )


def _measure_detection_times(
    run: ExperimentRun, variant: DesignVariant, config: Config
) -> dict[str, DetectionTime]:
    rng = Random(f"{run.seed}/death alike")
    phase = rng.randrange(config.membership.probe_period_us)
    times: dict[str, DetectionTime] = {}
    for kind, text in SILENCES.items():
        cluster = ExperimentCluster(run, variant, NODES, config)
        cluster.run(SECOND + phase)
        recorder = SuspicionRecorder(cluster.world)
        fault_at = cluster.world.now
        cluster.expected.remove(SILENT)
        _inject_failure(kind, cluster)
        cluster.log_step(text)
        cluster.wait(
            lambda b=recorder: len(b.marked_dead_times(SILENT)) >= NODES - 1,
            KNOWN_WITHIN_US,
            f"all other nodes mark {SILENT} as dead",
        )
        detected_at = recorder.marked_dead_times(SILENT)
        time = times[kind] = DetectionTime(min(detected_at) - fault_at, max(detected_at) - fault_at)
        cluster.log_step(
            f"the first node marks {SILENT} as dead after {in_seconds(time.first_us):g} s, "
            f"the last after {in_seconds(time.last_us):g} s"
        )
    return times


def _inject_failure(kind: str, cluster: ExperimentCluster) -> None:
    world = cluster.world
    match SILENCE_CODES[kind]:
        case "pause":
            world.pause(SILENT)
        case "cut":
            world.network.partition((SILENT,), tuple(map(NodeId, cluster.expected)))
        case "power-loss":
            world.kill(SILENT, silent=True)
        case _:
            world.kill(SILENT)


DEATH_ALIKE: Final = ExperimentDefinition(
    "death-alike",
    3,
    "Don't use one timeout for every kind of failure.",
    "Do use a shorter timeout after a refused connection.",
    compare_detection_times,
)
