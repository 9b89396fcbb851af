"""Runs user-defined rooms, whose callbacks are jobs that complete later.

The node keeps handling inputs while a job runs, so the room may be fenced, moved or restarted in
the meantime. Two rules make that safe:

- A message stays at the head of its room's mailbox until its result is applied. Everything that
  expires, redirects or hands on a mailbox therefore includes the message.
- A result is applied only if the room still serves, with the same state and token as when the job
  was built. Otherwise the result is discarded, and the message runs again here or elsewhere.

`RoomRunner` checkpoints the state and releases the replies, as it does for built-in rooms.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from cluster.facts.node import RoomExited
from cluster.node.rooms.behaviour import CallbackResult, RoomTimer
from cluster.node.rooms.job_queue import JobQueue, PendingJob
from cluster.node.rooms.json_room import JsonBehaviour
from cluster.node.rooms.process import PendingCallbacks, RoomProcess
from cluster.node.rooms.quarantine import FailureCounts, quarantine_message
from cluster.node.rooms.reconcile import Resolution
from cluster.node.rooms.runner import RoomRunner
from cluster.protocol.messages import Refusal
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.receipts import Receipts
from cluster.protocol.records.room_records import Checkpoint
from cluster.values.replicas import Context
from cluster.values.room_jobs import (
    MEMORY_STATE_BYTES_MAX,
    REMINDERS_MAX,
    Callback,
    JobResult,
    RoomJob,
    failed_result,
)
from cluster.values.rooms import CallbackContext, Durability


class UserRooms:
    def __init__(self, out: Outbox, runner: RoomRunner) -> None:
        self._out = out
        self._runner = runner
        self.jobs = JobQueue(out)
        self.failures = FailureCounts(runner.config)
        runner.on_pending = self._schedule_next_job

    # --- initial state --------------------------------------------------------------------------

    def submit_init_job(
        self,
        behaviour: JsonBehaviour,
        durability: Durability,
        context: CallbackContext,
        argument: bytes,
        on_result: Callable[[JobResult], None],
    ) -> None:
        """Submit a job that runs the `init` callback, and pass its result to `on_result`."""
        job = RoomJob(
            behaviour.name, "init", context, (), self._max_state_bytes(durability), argument
        )
        self.jobs.submit(PendingJob(behaviour, lambda: job, lambda _job, result: on_result(result)))

    def submit_merge_job(
        self,
        behaviour: JsonBehaviour,
        room: str,
        states: tuple[bytes, ...],
        on_result: Callable[[JobResult], None],
    ) -> None:
        """Merge several states of a user-defined room, and pass the result to `on_result`."""
        limit = max(self._runner.config.state_bytes_max, sum(map(len, states)))
        job = RoomJob(behaviour.name, "merge", CallbackContext(0, room, ""), states, limit)
        self.jobs.submit(PendingJob(behaviour, lambda: job, lambda _job, result: on_result(result)))

    def quarantine(
        self, room: str, record: Checkpoint, context: Context, receipts: Receipts = ()
    ) -> None:
        """Mark a room as failed in its stored record, so that no node restarts it. Also emit an
        event and log a warning.
        """
        self._out.emit(RoomExited(room, record.token, "failed", record.reason))
        self.jobs.queue_warning(quarantine_message(room, record.reason))
        self._runner.store_failure_record(room, record, context, receipts)

    def report_discarded(self, room: str, resolution: Resolution) -> None:
        """Log each instance whose latest changes a room without `merge` doesn't continue with."""
        changes = (
            "unacknowledged changes" if resolution.acceptance else "changes without checkpoints"
        )
        for token in sorted({each.checkpoint.token for each in resolution.discarded}):
            self.jobs.queue_warning(f"{room} continues without the {changes} of token {token}")

    def _max_state_bytes(self, durability: Durability) -> int:
        checkpointed = durability == "checkpoint"
        return self._runner.config.state_bytes_max if checkpointed else MEMORY_STATE_BYTES_MAX

    # --- running rooms --------------------------------------------------------------------------

    def _is_serving(self, process: RoomProcess) -> bool:
        return process.status == "serving" and self._runner.running.get(process.name) is process

    def _has_pending_callback(self, process: RoomProcess, pending: PendingCallbacks) -> bool:
        """Return whether the room has a callback to run. Any requests at the front of the room's
        mailbox that need no callback are handled first.
        """
        queue = process.queue
        while self._is_serving(process) and queue and not process.needs_callback(queue[0].request):
            self._runner.handle_builtin_message(process, queue.popleft())
        return self._is_serving(process) and bool(pending.awake or pending.reminders or queue)

    def _schedule_next_job(self, process: RoomProcess, pending: PendingCallbacks) -> None:
        if pending.scheduled:
            return
        pending.scheduled = True  # Set first, because a failed `close` resumes the room.
        pending.scheduled = self._has_pending_callback(process, pending)
        if pending.scheduled:
            build = partial(self._build_job, process, pending)
            self.jobs.submit(
                PendingJob(pending.behaviour, build, partial(self._on_job_result, process, pending))
            )
        elif process.calls.must_save and process.status == "serving":
            self._runner.checkpoint_and_reply(process)

    def _build_job(self, process: RoomProcess, pending: PendingCallbacks) -> RoomJob | None:
        """Return the next callback that the room must run, as a job for the worker, or None if
        there is none. The `awake` callback has priority, followed by the oldest reminder or
        message.
        """
        if not self._has_pending_callback(process, pending):
            pending.scheduled = False
            return None
        reminder = next(iter(pending.reminders.items()), None)
        callback: Callback
        pending.message = None
        if pending.awake:
            callback, argument = "awake", b""
        elif reminder is not None and (not process.queue or reminder[1] <= process.queue[0].at):
            callback, argument = "info", reminder[0].encode()
        else:
            pending.message = process.queue[0]
            request = pending.message.request
            callback, argument = "cast" if request.act == "cast" else "call", request.message
        context, limit = (
            process.callback_context(self._out.now),
            self._max_state_bytes(process.keep),
        )
        return RoomJob(pending.behaviour.name, callback, context, (process.state,), limit, argument)

    def _on_job_result(
        self, process: RoomProcess, pending: PendingCallbacks, job: RoomJob, result: JobResult
    ) -> None:
        message, pending.message = pending.message, None
        is_current = (
            self._is_serving(process)
            and process.state is job.states[0]
            and process.token.writer_id == job.context.actor
        )
        has_expired = message is not None and not (process.queue and process.queue[0] is message)
        if is_current and (result.is_timeout_or_fatal or not has_expired):
            pending.message = None if message is None or has_expired else process.queue.popleft()
            self._apply_result(process, pending, job, result)
        pending.scheduled = False
        self._schedule_next_job(process, pending)
        self._runner.checkpoint_and_reply(process)

    def _apply_result(
        self, process: RoomProcess, pending: PendingCallbacks, job: RoomJob, result: JobResult
    ) -> None:
        message, pending.message = pending.message, None
        if job.callback == "awake":
            pending.awake = False
        elif job.callback == "info":
            pending.reminders.pop(job.argument.decode(), None)
        added = sum(name not in process.timers for name, _ in result.reminders)
        if len(process.timers) + added > REMINDERS_MAX:
            result = failed_result(
                "crashed", f"a room can have at most {REMINDERS_MAX:,} reminders"
            )
        if result.failure is None:
            is_discarded = message is not None and (
                process.calls.has_applied(message.request)
                or process.calls.may_have_forgotten(message.request, message.at)
            )
            if not is_discarded:
                for name, _ in result.reminders:
                    pending.reminders.pop(name, None)
            state = process.state if result.state is None else result.state
            timers = tuple(RoomTimer(name, after_us) for name, after_us in result.reminders)
            outcome = CallbackResult(state, result.reply, timers, result.events)
            if job.callback != "awake":
                self.failures.record_success(process.name, self._out.now)
            if message is None:
                self._runner.apply_result(process, outcome)
            else:
                self._runner.apply_result_and_reply(process, message, outcome)
            return
        if message is not None:
            self._runner.respond(message.caller, refusal_for_failed_job(result, "not applied"))
        if message is None or result.failure not in ("rejected", "too-large"):
            self.failures.record_failure(process.name, result, self._out.now)
            self._runner.on_crash(process, result.detail)


def refusal_for_failed_job(result: JobResult, message_prefix: str) -> Refusal:
    """Return the error response for the caller of a failed job. The error message begins with
    `message_prefix`.
    """
    detail = f"{message_prefix}: {result.detail}"
    if result.failure == "rejected":
        return Refusal(400, "not understood", detail)
    if result.failure == "too-large":
        return Refusal(413, "room full", detail)
    return Refusal(500, "crashed", detail)
