"""Runs do/don't experiments in worker processes that report their progress.

Separate processes keep the stage responsive during a simulation, and protect it if the simulation
crashes.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from cluster.experiments.pairs.model import PAIRS, ExperimentRecord, run_experiment
from cluster.runtime.tasks import cancel_and_wait
from cluster.sim.cluster import NotReachedError
from cluster.sim.workers import WorkerDiedError, WorkerHandle, WorkFailedError, start_worker
from talk.slideshow.backends.backend import ProgressSink, TalkBackendError

WORK_S: Final = 120
"""CPU time limit for one experiment, in seconds. An experiment normally takes a few seconds."""


class ExperimentJob(Struct, frozen=True):
    """A request for a worker to run one experiment."""

    name: str
    seed: int


def play_pair(job: ExperimentJob, on_progress: ProgressSink) -> ExperimentRecord:
    """Run an experiment in a worker process. `cluster.sim.workers.serve` passes the progress
    callback by the name `on_progress`.
    """
    try:
        return run_experiment(job.name, job.seed, on_progress)
    except NotReachedError as error:
        raise WorkFailedError(str(error)) from error


class ExperimentWorkers:
    """Runs each experiment in its own process and caches the result.

    Caching is safe because an experiment always gives the same result for the same seed.
    """

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self._records: dict[str, ExperimentRecord] = {}
        self._running: set[WorkerHandle[ExperimentJob, ExperimentRecord]] = set()
        self._prefetch_tasks: dict[str, asyncio.Task[ExperimentRecord]] = {}
        self._preloaded: dict[str, ExperimentRecord] = {}

    def preload_results(self, records: Iterable[ExperimentRecord]) -> None:
        """Load saved experiment results so that the talk doesn't have to wait for them. Results for
        other seeds are ignored.

        A saved result is used only once. If the same experiment is requested again, it really runs.
        """
        self._preloaded |= {record.name: record for record in records if record.seed == self.seed}

    async def run_experiment(self, name: str, progress: ProgressSink) -> ExperimentRecord:
        """Return the result of an experiment, running it if necessary. Raise `TalkBackendError` on
        failure.
        """
        if name not in PAIRS:
            raise TalkBackendError(f"unknown experiment {name!r}; choose one of {', '.join(PAIRS)}")
        if name in self._preloaded:
            return self._preloaded.pop(name)
        task = self._prefetch_tasks.get(name)
        if task is not None:
            return await asyncio.shield(task)
        if name not in self._records:
            self._records[name] = await self._run_in_worker(name, progress)
        return self._records[name]

    def prefetch_results(self, names: list[str], concurrency: int = 2) -> None:
        """Start experiments in the background before cues request them. Their progress isn't
        reported.
        """
        semaphore = asyncio.Semaphore(concurrency)

        async def run_with_concurrency_limit(name: str) -> ExperimentRecord:
            async with semaphore:
                return await self._run_in_worker(name, lambda _message: None)

        for name in names:
            if name in PAIRS and name not in self._prefetch_tasks:
                self._prefetch_tasks[name] = asyncio.create_task(run_with_concurrency_limit(name))

    async def _run_in_worker(self, name: str, progress: ProgressSink) -> ExperimentRecord:
        worker = start_worker(
            "talk.slideshow.backends.pair_worker:play_pair",
            ExperimentRecord,
            quiet=True,
            cpu_seconds=WORK_S,
        )
        self._running.add(worker)
        try:
            return await worker.request_async(ExperimentJob(name, self.seed), progress)
        except WorkFailedError as error:
            raise TalkBackendError(str(error)) from None
        except WorkerDiedError:
            message = f"the experiment's worker process crashed or exceeded {WORK_S} s of CPU time"
            raise TalkBackendError(message) from None
        finally:
            self._running.discard(worker)
            await worker.end()

    async def stop(self) -> None:
        tasks, self._prefetch_tasks = list(self._prefetch_tasks.values()), {}
        await cancel_and_wait(*tasks)
        for worker in list(self._running):
            await worker.end()
