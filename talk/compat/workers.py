"""The worker programs of the talk in release 04459d9, which take their request as arguments."""

from __future__ import annotations

import os
import sys
from threading import Thread

import msgspec

from cluster.compat.adapters.workers import ignoring_closed_output, print_json
from cluster.experiments.overlay.simulation import record_broadcast_traces
from cluster.experiments.pairs.model import ExperimentRecord
from cluster.experiments.pairs.model import run_experiment as play
from cluster.experiments.pairs.overload import measure_queue_series
from cluster.sim.cluster import NotReachedError
from cluster.sim.workers import ORPHANED, limit_cpu_time, reduce_gc_frequency
from talk.stage.pair_worker import WORK_S


class PairProgress(msgspec.Struct, frozen=True, omit_defaults=True):
    """A progress message, result or error from an experiment worker."""

    said: str = ""
    played: ExperimentRecord | None = None
    trouble: str = ""


def run_experiment() -> int:
    """Run the experiment `NAME SEED`, and print its progress and its result as lines of JSON."""
    reduce_gc_frequency()
    limit_cpu_time(WORK_S)
    with ignoring_closed_output():
        try:
            name, seed = sys.argv[1], int(sys.argv[2])
            record = play(name, seed, lambda text: print_json(PairProgress(said=text)))
            print_json(PairProgress(played=record))
        except NotReachedError as error:
            print_json(PairProgress(trouble=str(error)))
    return 0


def run_animation() -> int:
    """Simulate the animation `overlay|queues SEED`, and print it as MessagePack. The process exits
    as soon as its standard input closes.
    """
    Thread(target=_exit_with_parent, name="parent", daemon=True).start()
    reduce_gc_frequency()
    limit_cpu_time(WORK_S)
    simulate = measure_queue_series if sys.argv[1] == "queues" else record_broadcast_traces
    with ignoring_closed_output():
        sys.stdout.buffer.write(msgspec.msgpack.encode(simulate(int(sys.argv[2]))))
        sys.stdout.buffer.flush()
    return 0


def _exit_with_parent() -> None:
    while os.read(0, 4_096):  # The lock of `sys.stdin` would still be held at shutdown.
        pass
    os._exit(ORPHANED)
