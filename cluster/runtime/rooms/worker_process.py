"""A handle to a room worker process, which exchanges frames with the node under a deadline.

The worker shares a process group with a guard, which is a tiny process that blocks on a pipe from
the node. When the node exits for any reason, the pipe closes and the guard kills the group. That
also stops a worker that is stuck in C code, and the subprocesses that a room has started.

The worker's standard output and standard error go to the node's log.
"""

from __future__ import annotations

import asyncio
import os
import signal
import socket
import subprocess
import sys
from contextlib import ExitStack, suppress
from pathlib import Path
from time import monotonic
from typing import Final

import cluster
from cluster.runtime.logger import LOG
from cluster.runtime.rooms.worker import FRAME_HEADER
from cluster.util.errors import ClassifiedError
from cluster.values.room_jobs import RESULT_BYTES_MAX, escape_unprintable

GUARD_CODE: Final = "import os; os.read(0, 1); os.killpg(0, 9)"
GRACE_S: Final = 0.05
"""Extra seconds to wait after a deadline, so that a node that was paused can read a response that
has already arrived.
"""
EXIT_WAIT_S: Final = 1.0
OUTPUT_LINES_PER_S: Final = 500
OUTPUT_LINE_BYTES_MAX: Final = 2_000
OUTPUT_PAUSE_S: Final = 0.005
"""Seconds between two reads of the worker's output. The pause limits the node's load if a room
prints excessively.
"""


class WorkerError(ClassifiedError[str]):
    """The worker is unusable. The kind is `timeout`, `exited` or `protocol`."""


class WorkerProcess(asyncio.Protocol):
    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._children: list[subprocess.Popen[bytes]] = []
        """The guard, and then the worker."""
        self._resources = ExitStack()
        self._transport: asyncio.WriteTransport | None = None
        self._buffer = bytearray()
        self._response: asyncio.Future[bytes] = self._loop.create_future()
        self._deadline: asyncio.TimerHandle | None = None
        self._output: _PipeLogger | None = None
        self.is_connected = False

    async def start(self, timeout_s: float) -> None:
        """Start the process and wait for its first frame. Raises `OSError` or `WorkerError`."""
        ours, theirs = socket.socketpair()
        with theirs, ExitStack() as on_error:
            on_error.enter_context(ours)
            self._spawn(theirs.fileno())
            on_error.pop_all()
        self._transport, _ = await self._loop.create_connection(lambda: self, sock=ours)
        await self._receive(timeout_s)

    def _spawn(self, socket_fd: int) -> None:
        guard = subprocess.Popen(
            [sys.executable, "-I", "-S", "-c", GUARD_CODE],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            process_group=0,
        )
        self._children.append(guard)
        assert guard.stdin is not None
        self._resources.enter_context(guard.stdin)
        search_path = filter(
            None, (str(Path(cluster.__file__).parents[1]), os.environ.get("PYTHONPATH"))
        )
        worker = subprocess.Popen(
            [sys.executable, "-P", "-m", "cluster.runtime.rooms.worker", str(socket_fd)],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            pass_fds=(socket_fd,),
            process_group=guard.pid,
            env={**os.environ, "PYTHONPATH": os.pathsep.join(search_path)},
        )
        self._children.append(worker)
        assert worker.stdout is not None
        self._output = _PipeLogger(self._resources.enter_context(worker.stdout).fileno())

    async def send_and_receive(self, payload: bytes, timeout_s: float) -> bytes:
        """Send a frame and return the response. Raises `WorkerError`."""
        if self._transport is None or not self.is_connected:
            raise WorkerError("the worker exited", kind="exited")
        self._response = self._loop.create_future()
        self._transport.write(FRAME_HEADER.pack(len(payload)) + payload)
        return await self._receive(timeout_s)

    async def _receive(self, timeout_s: float) -> bytes:
        self._deadline = self._loop.call_later(timeout_s, self._on_deadline, timeout_s)
        try:
            return await self._response
        finally:
            self._deadline.cancel()

    def _on_deadline(self, timeout_s: float) -> None:
        error = WorkerError(f"the worker was killed after {timeout_s:g} s", kind="timeout")
        self._deadline = self._loop.call_later(GRACE_S, self._fail, error)

    def _fail(self, error: WorkerError) -> None:
        self.is_connected = False
        if self._transport is not None:
            self._transport.abort()
        if not self._response.done():
            self._response.set_exception(error)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:  # noqa: ARG002
        self.is_connected = True

    def data_received(self, data: bytes) -> None:
        buffer = self._buffer
        buffer += data
        if len(buffer) < FRAME_HEADER.size:
            return
        size = FRAME_HEADER.size + FRAME_HEADER.unpack_from(buffer)[0]
        if size > RESULT_BYTES_MAX or len(buffer) > size or self._response.done():
            self._fail(WorkerError("the worker sent an invalid frame", kind="protocol"))
        elif len(buffer) == size:
            self._response.set_result(bytes(memoryview(buffer)[FRAME_HEADER.size :]))
            buffer.clear()

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002
        self._transport = None
        self._fail(WorkerError("the worker exited", kind="exited"))

    async def kill_and_describe_exit(self) -> str:
        """Kill the worker's process group and release its resources. Return a description of how
        the worker exited.
        """
        children, self._children = self._children, []
        self._response.cancel()
        if self._transport is not None:
            self._transport.abort()
        if children:  # The guard has not been waited for, so its number cannot have been reused.
            with suppress(OSError):
                os.killpg(children[0].pid, signal.SIGKILL)
            children[-1].kill()  # The worker may have left the group.
        if self._output is not None:
            self._output.close()
            self._output = None
        self._resources.close()
        deadline = monotonic() + EXIT_WAIT_S
        while any(child.poll() is None for child in children) and monotonic() < deadline:  # noqa: ASYNC110
            await asyncio.sleep(0.002)
        status = children[-1].returncode if children else None
        if status is None:
            return "the worker exited"
        if status >= 0:
            return f"the worker exited with status {status}"
        return f"the worker was terminated by signal {-status} ({signal.strsignal(-status)})"


class _PipeLogger:
    """Copies the lines from a pipe to the node's log, at a bounded rate."""

    def __init__(self, descriptor: int) -> None:
        self._loop = asyncio.get_running_loop()
        self._descriptor = descriptor
        self._partial = b""
        self._period_end = 0.0
        self._lines = 0
        os.set_blocking(descriptor, False)
        self._pause: asyncio.Handle = self._loop.call_soon(self._watch_pipe)

    def _watch_pipe(self) -> None:
        self._loop.add_reader(self._descriptor, self._on_readable)

    def _on_readable(self) -> None:
        self._loop.remove_reader(self._descriptor)
        if self._try_log_new_lines():
            self._pause = self._loop.call_later(OUTPUT_PAUSE_S, self._watch_pipe)

    def _try_log_new_lines(self) -> bool:
        """Log the lines that have arrived. Return False at the end of the output."""
        try:
            data = os.read(self._descriptor, 65_536)
        except BlockingIOError:
            return True
        *lines, partial = (self._partial + data).split(b"\n")
        self._partial = partial[:OUTPUT_LINE_BYTES_MAX]
        if monotonic() >= self._period_end:
            self._period_end, self._lines = monotonic() + 1, 0
        allowed = max(0, OUTPUT_LINES_PER_S - self._lines)
        for line in lines[:allowed]:
            self._log(line)
        if self._lines <= OUTPUT_LINES_PER_S < self._lines + len(lines):
            LOG.info(
                "rooms: dropping worker output that exceeds %d lines per second", OUTPUT_LINES_PER_S
            )
        self._lines += len(lines)
        return bool(data)

    def _log(self, line: bytes) -> None:
        LOG.info(
            "rooms: %s", escape_unprintable(line[:OUTPUT_LINE_BYTES_MAX].decode(errors="replace"))
        )

    def close(self) -> None:
        self._pause.cancel()
        self._loop.remove_reader(self._descriptor)
        self._try_log_new_lines()
        if self._partial:
            self._log(self._partial)
