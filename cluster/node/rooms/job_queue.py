"""Decides which job of a user-defined room runs next.

Each kind of room has its own queue, and the kinds take turns. After a job has stalled the worker,
its kind yields to the other kinds for a while, so that many faulty rooms of one kind cannot starve
the rooms of another.

A kind whose class is loaded in this process, as in a simulation, needs no worker. Its jobs run
from a timer, so a simulation is deterministic and still interleaves jobs with other inputs.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final

from msgspec import Struct

from cluster.config import SECOND
from cluster.node.rooms.execution import WorkerBehaviour, execute_in_process
from cluster.node.rooms.json_room import JsonBehaviour
from cluster.protocol.inputs import RequestId
from cluster.protocol.outbox import Outbox
from cluster.values.room_jobs import JobResult, RoomJob, WorkerNotice, WorkerReport

JOB_TIMER: Final = ("rooms", "job")
IN_PROCESS_JOB_US: Final = 200
"""Simulated duration of a job that runs without a worker, in microseconds."""
NOTICES_MAX: Final = 64
YIELD_US: Final = SECOND
"""Microseconds for which a kind of room has a lower priority after one of its jobs has stalled the
worker.
"""


class PendingJob(Struct, frozen=True):
    behaviour: JsonBehaviour
    build: Callable[[], RoomJob | None]
    """Function that builds the job just before it runs. It returns None if there is nothing left to
    do.
    """
    on_result: Callable[[RoomJob, JobResult], None]


class JobQueue:
    """A queue of the callbacks (jobs) that one node's user-defined rooms are waiting to run. Each
    running or starting room has at most one job in the queue.
    """

    def __init__(self, out: Outbox) -> None:
        self._out = out
        self._queues: dict[str, deque[PendingJob]] = {}
        self._yield_until: dict[str, int] = {}
        self._running: tuple[PendingJob, RoomJob] | None = None
        self._idle_worker: RequestId | None = None
        self._notices: deque[str] = deque(maxlen=NOTICES_MAX)
        self._dispatching = False
        self.worker_error = ""
        """Reason that the worker can't be started, or an empty string if it can."""

    def submit(self, pending: PendingJob) -> None:
        self._queues.setdefault(pending.behaviour.name, deque()).append(pending)
        self._dispatch_next_job()

    def queue_warning(self, message: str) -> None:
        """Queue a warning to be logged the next time that the worker is idle."""
        self._notices.append(message)
        self._dispatch_next_job()

    def on_worker_report(self, request_id: RequestId, report: WorkerReport) -> None:
        self.worker_error = report.error
        if report.result is not None:
            self._finish_running_job(report.result)
        if report.ready:
            self._idle_worker = request_id
        else:
            self._out.reply(request_id, None)
        self._dispatch_next_job()

    def on_timer(self) -> None:
        """Run the current job in this process."""
        if self._running is not None:
            pending, job = self._running
            self._finish_running_job(execute_in_process(pending.behaviour, job))
        self._dispatch_next_job()

    def _finish_running_job(self, result: JobResult) -> None:
        if self._running is None:
            return
        pending, job = self._running
        if result.is_timeout_or_fatal:
            self._yield_until[job.kind] = self._out.now + YIELD_US
        pending.on_result(job, result)
        self._running = None

    def _dispatch_next_job(self) -> None:
        if self._dispatching:
            return  # `build` has submitted a job.
        if self._notices and self._idle_worker is not None:
            self._out.reply(self._idle_worker, WorkerNotice(self._notices.popleft()))
            self._idle_worker = None
        self._dispatching = True
        while self._running is None and (pending := self._take_next_job()) is not None:
            job = pending.build()
            if job is None:
                continue
            self._running = pending, job
            if self._idle_worker is not None and isinstance(pending.behaviour, WorkerBehaviour):
                self._out.reply(self._idle_worker, job)
                self._idle_worker = None
            else:
                self._out.set_timer(JOB_TIMER, self._out.now + IN_PROCESS_JOB_US)
        self._dispatching = False

    def _take_next_job(self) -> PendingJob | None:
        runnable = [
            kind
            for kind, queue in self._queues.items()
            if self._idle_worker is not None or not isinstance(queue[0].behaviour, WorkerBehaviour)
        ]
        if not runnable:
            return None
        now = self._out.now
        kind = min(runnable, key=lambda kind: max(now, self._yield_until.get(kind, 0)))
        queue = self._queues.pop(kind)
        pending = queue.popleft()
        if queue:
            self._queues[kind] = queue
        return pending
