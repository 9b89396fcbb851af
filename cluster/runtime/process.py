"""Process setup for a node: the event loop, signals, garbage collection and exit with the parent."""

from __future__ import annotations

import asyncio
import gc
import logging
import os
import signal
import sys
from collections.abc import Callable, Coroutine
from typing import Any, Final, Protocol, TypeVar

from msgspec import Struct, field

from cluster.util.errors import ExitStatus
from cluster.values.members import Address, NodeId

GC_THRESHOLDS: Final = (20_000, 20, 100)
"""Garbage collector thresholds. Messages create many objects but few cycles, and these values
reduced the measured CPU time per write by a tenth compared with Python's defaults.
"""

READY_WITHIN_S: Final = 120.0
"""Seconds to wait for a child process to report that it is ready.

Startup usually takes under a second. Without cached bytecode, five concurrent starts took 16 s on
two busy cores.
"""

_PR_SET_PDEATHSIG: Final = 1

T = TypeVar("T")


class StartedNode(Struct, frozen=True):
    """The JSON line that a node prints once its sockets are bound and its store is open."""

    name: NodeId
    pid: int
    gossip: Address
    http_address: Address = field(name="window")
    data: str


class NodeFailure(Struct, frozen=True):
    """The line that a node with `--json-errors` prints if it cannot start or has to stop."""

    error: str
    """The kind of the `InvalidOptionsError`, `BindError` or `StoreError`, or a `HaltKind`."""
    detail: str


NO_CERTIFICATES: Final = {"SSL_CERT_FILE": os.devnull, "SSL_CERT_DIR": os.devnull}
"""Environment variables that prevent OpenSSL from loading any CA certificates."""


def disable_gc_and_ca_loading() -> None:
    """Disable garbage collection and CA certificate loading to speed up a node's imports.

    This saves a measured fifth of the startup time and 2 MB. `ShutdownRequests` enables the
    collector again. aiohttp would load the certificates on import, although the node makes no TLS
    connections.
    """
    gc.disable()
    os.environ.update(NO_CERTIFICATES)


def die_with_parent() -> None:
    """Kill this process when its parent exits, even if it is paused. This works only on Linux.

    The kernel also sends the parent-death signal when only the thread that started this process
    ends, so that signal can't be SIGKILL. SIGCONT resumes a paused process, and its handler then
    checks whether the parent process is gone.

    Call this function early. If the parent has already exited, only `ShutdownRequests` detects that.
    """
    if sys.platform != "linux":
        return
    import ctypes  # The import is slow, and only child processes need it.

    parent = os.getppid()

    def die_if_orphaned(*_: object) -> None:
        if os.getppid() != parent:
            os.kill(os.getpid(), signal.SIGKILL)

    signal.signal(signal.SIGCONT, die_if_orphaned)
    signal.siginterrupt(signal.SIGCONT, False)  # Resuming must not interrupt LMDB's system calls.
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGCONT)
    die_if_orphaned()


def new_event_loop() -> asyncio.AbstractEventLoop:
    """Create a uvloop event loop if uvloop is installed, or an asyncio event loop otherwise."""
    try:
        import uvloop
    except ImportError:
        return asyncio.new_event_loop()
    return uvloop.new_event_loop()


def run(
    main: Coroutine[Any, Any, T],
    new_loop: Callable[[], asyncio.AbstractEventLoop] | None = None,
) -> T:
    """Run a coroutine like `asyncio.run`, but handle Ctrl-C cleanly during startup too.

    SIGINT is blocked until the event loop is running, because interrupting the loop's construction
    would print a traceback.
    """
    previous_mask = signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGINT,))
    handler = signal.getsignal(signal.SIGINT)
    if callable(handler):  # asyncio replaces only Python's default handler.
        signal.signal(signal.SIGINT, signal.default_int_handler)

    # The task must not hold the result. When Python 3.11 restores the SIGINT handler, it computes
    # the task's repr, which includes the repr of the whole result.
    results: list[T] = []

    async def start() -> None:
        signal.pthread_sigmask(signal.SIG_SETMASK, previous_mask)
        await asyncio.sleep(0)  # A pending SIGINT cancels the task here.
        results.append(await main)

    try:
        with asyncio.Runner(loop_factory=new_loop) as runner:
            runner.run(start())
        return results.pop()
    finally:
        main.close()  # Avoid the "never awaited" warning.
        if callable(handler):
            signal.signal(signal.SIGINT, handler)
        signal.pthread_sigmask(signal.SIG_SETMASK, previous_mask)


def without_ignored_sighup(signals: tuple[signal.Signals, ...]) -> tuple[signal.Signals, ...]:
    """Return the signals to handle, omitting SIGHUP if it is ignored, as it is under `nohup`."""
    ignored = signal.getsignal(signal.SIGHUP) is signal.SIG_IGN
    return tuple(number for number in signals if number != signal.SIGHUP or not ignored)


class ShutdownRequests:
    """A handler for shutdown requests. Once a shutdown has been requested, another signal makes the
    process exit immediately.
    """

    def __init__(self, on_error: Callable[[BaseException], None]) -> None:
        self._loop = asyncio.get_running_loop()
        self._on_error = on_error
        self._requested = False
        self.reason: asyncio.Future[str] = self._loop.create_future()
        self._loop.set_exception_handler(self._on_uncaught_exception)
        for number in without_ignored_sighup((signal.SIGTERM, signal.SIGINT, signal.SIGHUP)):
            self._loop.add_signal_handler(number, self._on_signal, number)

    def finish_startup(self, *, exit_on_eof: bool) -> None:
        """Finish startup by freezing the existing objects and enabling garbage collection.

        If `exit_on_eof` is true, request a shutdown when standard input is closed.
        """
        gc.collect()
        gc.freeze()
        gc.set_threshold(*GC_THRESHOLDS)
        gc.enable()
        if exit_on_eof:
            try:
                self._loop.add_reader(0, self._on_stdin_readable)
            except (OSError, ValueError):
                # Standard input is a regular file or is closed, so no parent holds it open.
                self._request_shutdown("stdin")

    def _on_uncaught_exception(
        self, _loop: asyncio.AbstractEventLoop, context: dict[str, Any]
    ) -> None:
        """Stop the node after an uncaught exception, unless the exception affects only the network.

        An `OSError` is harmless. So is an error for which the event loop closes one connection,
        because `Driver.handle_inputs` catches every exception that interrupts a change of the node's state.
        """
        error = context.get("exception")
        if error is None or isinstance(error, OSError):
            return
        protocol = context.get("protocol")
        if protocol is not None and not isinstance(protocol, asyncio.DatagramProtocol):
            logging.getLogger("masterless").error("a connection failed:", exc_info=error)
        else:
            self._on_error(error)

    def _on_signal(self, number: signal.Signals) -> None:
        if self._requested:
            os._exit(128 + number)
        self._request_shutdown(number.name)

    def _on_stdin_readable(self) -> None:
        try:
            data = os.read(0, 4_096)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            self._loop.remove_reader(0)
            self._request_shutdown("stdin")

    def _request_shutdown(self, reason: str) -> None:
        self._requested = True
        if not self.reason.done():
            self.reason.set_result(reason)


class ChildProcess(Protocol):
    """The interface of a child process, as provided by `asyncio.subprocess.Process`."""

    @property
    def pid(self) -> int: ...
    @property
    def returncode(self) -> int | None: ...
    async def wait(self) -> ExitStatus: ...


def send_signal(process: ChildProcess, signal_number: int) -> None:
    """Send a signal to a child process unless it has already exited.

    `Process.send_signal` and `Process.kill` can reap the child before asyncio's watcher does. The
    watcher then prints a warning about an unknown child, which corrupts the dashboard.
    """
    if process.returncode is None:
        try:
            os.kill(process.pid, signal_number)
        except ProcessLookupError:
            pass  # The process has just exited, and the watcher will report it.


async def kill_child(process: ChildProcess) -> None:
    """Kill a child process if it is still running, and wait for it to exit."""
    send_signal(process, signal.SIGKILL)
    await process.wait()
