"""A fork server that imports a node's modules once and then forks each node process.

Imports take nine tenths of a node's startup time. The fork server of `multiprocessing` is
unsuitable, because its children import the main module and report through a helper process.

A forked node is an ordinary child of the lab, with its own session, exit status and command line.
The server forks twice and the intermediate process exits, so the kernel reparents the node to the
lab, which is temporarily a subreaper. A running node therefore doesn't depend on the server. If the
system lacks these features or the server has exited, nodes are started normally.

The server is normally a new interpreter. The demo instead forks it from its own process, before it
imports Textual or starts a thread, which saves the third of the imports that both processes need.
"""

from __future__ import annotations

import gc

from cluster.util.errors import ExitStatus

if __name__ == "__main__":
    gc.disable()  # Imports create little garbage, so collecting it wastes time.

import asyncio
import json
import os
import runpy
import signal
import socket
import subprocess
import sys
import threading
import traceback
from collections.abc import Generator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Final, NoReturn

from cluster.runtime.process import disable_gc_and_ca_loading

COMMAND_LINE_MAX: Final = 2_048
"""Bytes reserved for the command line that `ps` shows for a forked node."""
TITLE_BYTES_MIN: Final = 640
"""The least space for that command line with which the server can be a fork of the lab."""
REQUEST_BYTES_MAX: Final = 65_536
FORKS_WITHIN_S: Final = 5.0
"""Timeout for a fork, in seconds. A fork takes about 5 ms and blocks the lab's event loop."""
_PR_SET_CHILD_SUBREAPER: Final = 36


def can_fork() -> bool:
    """Return whether the system supports child subreapers and pidfds, which the fork server needs."""
    return sys.platform == "linux" and hasattr(os, "pidfd_open")


# --- client side, in the lab ------------------------------------------------------------------------


class ForkServer:
    def __init__(self, environment: Mapping[str, str], *, inherit_modules: bool = False) -> None:
        """Start the server process, which imports the node's modules in the background.

        With `inherit_modules`, the server is a fork of this process, and is idle until `preload` is
        called. The option is ignored if other threads are running, because they might hold locks, or
        if a node's command line wouldn't fit.
        """
        self.closed = False
        self._imported: asyncio.Task[bytes] | None = None
        self._socket, server_socket = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._is_idle = (
            inherit_modules
            and threading.active_count() == 1
            and _argv_address_size_and_capacity()[2] >= TITLE_BYTES_MIN
        )
        self._process: subprocess.Popen[bytes] | _ForkServerProcess
        with server_socket:
            if self._is_idle:
                self._process = _ForkServerProcess(server_socket, environment)
            else:
                self._process = subprocess.Popen(
                    [sys.executable, "-P", "-m", __name__, " " * COMMAND_LINE_MAX],
                    stdin=server_socket.fileno(),
                    stdout=subprocess.DEVNULL,
                    stderr=subprocess.DEVNULL,
                    start_new_session=True,
                    env=environment,
                )
        self._socket.setblocking(False)

    def preload(self) -> None:
        """Make an idle server begin to import the node's modules."""
        if self._is_idle:
            self._is_idle = False
            with suppress(OSError):  # `start` detects that the server has exited.
                self._socket.send(b"!")

    @property
    def pid(self) -> int:
        return self._process.pid

    async def start(self, command: list[str], line_bytes_max: int) -> ForkedProcess | None:
        """Fork a node that runs `command`. Return None if the server is unavailable or the fork
        fails.
        """
        if not await self._wait_until_ready():
            return None
        (stdin, guard), (output, stdout), (errors, stderr) = os.pipe(), os.pipe(), os.pipe()
        parent_ends = (
            os.fdopen(guard, "wb", 0),
            os.fdopen(output, "rb", 0),
            os.fdopen(errors, "rb", 0),
        )
        try:
            readers = [await _open_stream_reader(file, line_bytes_max) for file in parent_ends[1:]]
            pid = self._fork_and_get_pid(command, (stdin, stdout, stderr))
        finally:
            for file in (stdin, stdout, stderr):
                os.close(file)
        if pid:
            return ForkedProcess(pid, parent_ends[0], *readers)
        parent_ends[0].close()
        return None

    async def _wait_until_ready(self) -> bool:
        """Wait until the server has finished its imports. Return False if it has exited."""
        if self._imported is None:
            self.preload()
            loop = asyncio.get_running_loop()
            self._imported = loop.create_task(loop.sock_recv(self._socket, 1))
        try:
            return bool(await asyncio.shield(self._imported)) and self._process.poll() is None
        except OSError:
            return False

    def _fork_and_get_pid(self, command: list[str], stdio_fds: tuple[int, int, int]) -> int:
        """Request a fork, and return the new PID or 0 on failure.

        This call blocks, so that cancellation cannot lose track of the new process.
        """
        self._socket.settimeout(FORKS_WITHIN_S)
        try:
            with _as_subreaper():
                socket.send_fds(self._socket, [json.dumps(command).encode()], stdio_fds)
                return int(self._socket.recv(16) or 0)
        except OSError:
            self._process.kill()
            return 0

    async def close(self) -> None:
        """Stop the server. Forked nodes keep running."""
        self.closed = True
        if self._imported is not None:
            self._imported.cancel()
            await asyncio.wait((self._imported,))
        self._socket.close()
        self._process.kill()
        self._process.wait()


class _ForkServerProcess:
    """A server that is a fork of this process, with the required subset of `subprocess.Popen`."""

    def __init__(self, parent_socket: socket.socket, environment: Mapping[str, str]) -> None:
        self.pid = os.fork() or _run_server_in_fork(parent_socket, environment)
        self._returncode: int | None = None

    def poll(self) -> ExitStatus | None:
        return self.wait(os.WNOHANG)

    def wait(self, options: int = 0) -> ExitStatus | None:
        if self._returncode is None:
            pid, status = os.waitpid(self.pid, options)
            self._returncode = os.waitstatus_to_exitcode(status) if pid else None
        return self._returncode

    def kill(self) -> None:
        if self._returncode is None:
            os.kill(self.pid, signal.SIGKILL)


@contextmanager
def _as_subreaper() -> Generator[None]:
    """Make this process a child subreaper within the block. Raise `OSError` if that fails."""
    import ctypes

    prctl = ctypes.CDLL(None, use_errno=True).prctl
    if prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0):
        raise OSError(ctypes.get_errno(), "prctl")
    try:
        yield
    finally:
        prctl(_PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)


async def _open_stream_reader(file: IO[bytes], line_bytes_max: int) -> asyncio.StreamReader:
    reader = asyncio.StreamReader(line_bytes_max)
    loop = asyncio.get_running_loop()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), file)
    return reader


class ForkedProcess:
    """A handle to a child process that the fork server started. It implements the subset of
    `asyncio.subprocess.Process` that the local cluster uses.
    """

    def __init__(
        self,
        pid: int,
        stdin: IO[bytes],
        stdout: asyncio.StreamReader,
        stderr: asyncio.StreamReader,
    ) -> None:
        self.pid = pid
        self.returncode: int | None = None
        self.stdout = stdout
        self.stderr = stderr
        self._stdin = stdin
        """The node's standard input, which is kept open because the node exits when it closes."""
        self._ended = asyncio.Event()
        self._pidfd = os.pidfd_open(pid)
        asyncio.get_running_loop().add_reader(self._pidfd, self._reap)

    async def wait(self) -> ExitStatus:
        await self._ended.wait()
        assert self.returncode is not None
        return self.returncode

    def _reap(self) -> None:
        asyncio.get_running_loop().remove_reader(self._pidfd)
        os.close(self._pidfd)
        self._stdin.close()
        _, status = os.waitpid(self.pid, 0)
        self.returncode = os.waitstatus_to_exitcode(status)
        self._ended.set()


# --- the server -------------------------------------------------------------------------------------


def _preload_node_modules() -> None:
    """Import a node's modules in advance, so that forked nodes start quickly. Modules that are only
    needed with a cluster secret are not imported.
    """
    disable_gc_and_ca_loading()
    import argparse  # noqa: F401
    import ctypes  # noqa: F401

    import cluster.node.node
    import cluster.runtime.driver
    import cluster.runtime.http_api.server
    import cluster.runtime.network.names
    import cluster.runtime.node_log
    import cluster.runtime.option_checks
    import cluster.util.option_parser  # noqa: F401

    try:
        import uvloop  # noqa: F401
    except ImportError:
        pass


def _serve_forks_and_get_child_argv(parent_socket: socket.socket) -> list[str]:
    """Fork a node for each request, and exit when the lab disconnects.

    This function returns only in a forked node, with that node's command line.
    """
    while True:
        request, files, _, _ = socket.recv_fds(parent_socket, REQUEST_BYTES_MAX, 3)
        if not request:
            sys.exit()
        orphaned, parent_lives = os.pipe()
        intermediate_pid = os.fork()
        if intermediate_pid:
            os.close(orphaned)
            for file in files:
                os.close(file)
            _, failed = os.waitpid(intermediate_pid, 0)
            os.close(parent_lives)
            if failed:
                parent_socket.send(b"0")
            continue
        try:
            node = os.fork()
        except OSError:
            os._exit(1)
        if node:
            os._exit(0)
        os.close(parent_lives)
        os.read(orphaned, 1)  # Wait until this process has been reparented to the lab.
        os.close(orphaned)
        os.setsid()
        parent_socket.send(b"%d" % os.getpid())
        for number, file in enumerate(files):
            os.dup2(file, number)
            os.close(file)
        return json.loads(request)


def _argv_address_size_and_capacity() -> tuple[int, int, int]:
    """Return the address of this process's arguments, their size, and the longest title that fits.

    If the arguments aren't padded, a title continues into the original environment.
    """
    try:
        fields = Path("/proc/self/stat").read_text().rpartition(")")[2].split()
    except OSError:
        return 0, 0, 0
    start, end, environment_start, environment_end = map(int, fields[45:49])
    extends = end - start <= COMMAND_LINE_MAX and environment_start == end
    return start, end - start, (environment_end if extends else end) - start - 2


def _set_process_title(command: list[str]) -> None:
    """Set the command line that `ps` shows, by overwriting the server's arguments.

    A nonzero last byte makes the kernel read the area as one null-terminated string.
    """
    start, size, capacity = _argv_address_size_and_capacity()
    if capacity <= 0:
        return  # The system doesn't report the arguments' address.

    import ctypes

    text = " ".join(command).encode(errors="surrogateescape")[:capacity]
    title = (text + b"\0").ljust(size - 1, b"\0") + b" "
    ctypes.memmove(start, title, len(title))


def _run_server_in_fork(parent_socket: socket.socket, environment: Mapping[str, str]) -> NoReturn:
    """Run the server in a fork of the lab, with the session, files and environment that a new
    interpreter would get. Neither the server nor a node may return into the lab's code.
    """
    status = 1
    try:
        os.setsid()
        null = os.open(os.devnull, os.O_WRONLY)
        for number, file in enumerate((parent_socket.fileno(), null, null)):
            os.dup2(file, number)
        os.closerange(3, max(int(file.name) for file in Path("/proc/self/fd").iterdir()) + 1)
        if os.read(0, 1):
            os.environ.clear()  # This also frees the original environment for the process title.
            os.environ.update(environment)
            main()
    except SystemExit as stop:
        status = stop.code if isinstance(stop.code, int) else 0
    except Exception:
        traceback.print_exc()
    finally:
        os._exit(status)


def main() -> None:
    """Run the fork server. Each forked node continues from here like `python -m cluster`."""
    _set_process_title([sys.executable, "-P", "-m", "cluster.lab.fork_server"])
    _preload_node_modules()
    gc.freeze()  # Otherwise, a node's first collection would copy every shared page.
    with socket.socket(fileno=os.dup(0)) as lab:
        lab.send(b"!")
        command = _serve_forks_and_get_child_argv(lab)
    _set_process_title(command)
    sys.argv[1:] = command[command.index("cluster") + 1 :]
    runpy.run_module("cluster", run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    main()
