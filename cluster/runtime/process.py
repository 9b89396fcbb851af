"""A node's process: event loop, signals, garbage collection, and ending with whoever started it."""

from __future__ import annotations

import asyncio
import gc
import logging
import os
import signal
import sys
from collections.abc import Callable, Coroutine
from typing import Any, Final, Protocol, TypeVar

from msgspec import Struct

from cluster.membership.members import Address, NodeId

GC_THRESHOLDS: Final = (20_000, 20, 100)
"""Messages make much garbage and hardly a cycle: looking for cycles less often than Python's
(700, 10, 10) took a tenth off the CPU of a put, measured here."""

READY_WITHIN_S: Final = 120.0
"""How long a process that we start may take until it says that it is ready: usually well under a second.
Where Python keeps no bytecode, five at once took 16 s on two busy cores.
"""

_PR_SET_PDEATHSIG: Final = 1

T = TypeVar("T")


class Ready(Struct, frozen=True):
    """The line a node prints when its sockets are bound and its disk is open."""

    name: NodeId
    pid: int
    gossip: Address
    window: Address
    data: str


class NodeFailure(Struct, frozen=True):
    """The line that a node with `--json-errors` prints if it cannot start or has to stop."""

    error: str
    """The kind of the `WrongCallError`, `BindError` or `StoreError`, or a `HaltKind`."""
    detail: str


NO_CERTIFICATES: Final = {"SSL_CERT_FILE": os.devnull, "SSL_CERT_DIR": os.devnull}
"""Environment variables with which OpenSSL finds none."""


def import_lightly() -> None:
    """Measured here: a fifth of the time to ready, and 2 MB, for what a node has no use for.

    Imports make no garbage worth looking for (`ShutdownRequests` turns the collector on again), and a node
    speaks no TLS, for which aiohttp would read the system's certificates on import, or those that
    somebody's environment names.
    """
    gc.disable()
    os.environ.update(NO_CERTIFICATES)


def die_with_parent() -> None:
    """Have the kernel kill this process when its parent ends, however that happens (Linux).

    A stopped process reads no pipe and takes no polite signal; SIGKILL still ends it. Call this
    early: a parent that was gone before is noticed by `ShutdownRequests`, not here.
    """
    if sys.platform != "linux":
        return
    import ctypes  # takes a moment, and only who is started by another needs it

    parent = os.getppid()
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
    if os.getppid() != parent:
        os._exit(1)


def new_event_loop() -> asyncio.AbstractEventLoop:
    """uvloop's where it is installed, else asyncio's."""
    try:
        import uvloop
    except ImportError:
        return asyncio.new_event_loop()
    return uvloop.new_event_loop()


def run(
    main: Coroutine[Any, Any, T],
    new_loop: Callable[[], asyncio.AbstractEventLoop] | None = None,
) -> T:
    """`asyncio.run` that a Ctrl-C may end at any time.

    One that comes before the loop can take it would break off its making, of which Python prints a
    traceback: it is held back until then.
    """
    before = signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGINT,))
    handler = signal.getsignal(signal.SIGINT)
    if callable(handler):  # asyncio puts its own in the place of Python's only
        signal.signal(signal.SIGINT, signal.default_int_handler)

    async def begin() -> T:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
        await asyncio.sleep(0)  # what was held back ends us here
        return await main

    try:
        with asyncio.Runner(loop_factory=new_loop) as runner:
            return runner.run(begin())
    finally:
        main.close()  # one that never began says so otherwise
        if callable(handler):
            signal.signal(signal.SIGINT, handler)
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def heeded(signals: tuple[signal.Signals, ...]) -> tuple[signal.Signals, ...]:
    """These signals without a hangup that `nohup` has ignored: what it starts outlives its terminal."""
    ignored = signal.getsignal(signal.SIGHUP) is signal.SIG_IGN
    return tuple(number for number in signals if number != signal.SIGHUP or not ignored)


class ShutdownRequests:
    """Waits for a reason to end. After the first, a second signal ends the process at once."""

    def __init__(self, on_defect: Callable[[BaseException], None]) -> None:
        self._loop = asyncio.get_running_loop()
        self._on_defect = on_defect
        self._asked = False
        self.reason: asyncio.Future[str] = self._loop.create_future()
        self._loop.set_exception_handler(self._uncaught)
        for number in heeded((signal.SIGTERM, signal.SIGINT, signal.SIGHUP)):
            self._loop.add_signal_handler(number, self._signalled, number)

    def settle(self, *, guarded: bool) -> None:
        """Start-up is over: keep what it made out of every later garbage collection.

        `guarded`: end when standard input closes, whose other end is with whoever started us.
        """
        gc.collect()
        gc.freeze()
        gc.set_threshold(*GC_THRESHOLDS)
        gc.enable()
        if guarded:
            try:
                self._loop.add_reader(0, self._readable)
            except (OSError, ValueError):
                # A file or nothing at all: nobody holds it open for us.
                self._ask("stdin")

    def _uncaught(self, _loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        """Stop the node for an uncaught exception, unless it concerns only the network.

        An `OSError` is harmless. So is an error for which the event loop closes one connection, because
        `Driver.feed` catches every exception that interrupts a change of the node's state.
        """
        error = context.get("exception")
        if error is None or isinstance(error, OSError):
            return
        protocol = context.get("protocol")
        if protocol is not None and not isinstance(protocol, asyncio.DatagramProtocol):
            logging.getLogger("masterless").error("a connection failed:", exc_info=error)
        else:
            self._on_defect(error)

    def _signalled(self, number: signal.Signals) -> None:
        if self._asked:
            os._exit(128 + number)
        self._ask(number.name)

    def _readable(self) -> None:
        try:
            more = os.read(0, 4_096)
        except BlockingIOError:
            return
        except OSError:
            more = b""
        if not more:
            self._loop.remove_reader(0)
            self._ask("stdin")

    def _ask(self, reason: str) -> None:
        self._asked = True
        if not self.reason.done():
            self.reason.set_result(reason)


class Child(Protocol):
    """A process that we started: `asyncio.subprocess.Process`, or one that is used in the same way."""

    @property
    def pid(self) -> int: ...
    @property
    def returncode(self) -> int | None: ...
    async def wait(self) -> int: ...


def send_signal(process: Child, number: int) -> None:
    """Signal a child of asyncio's, unless its end has been seen.

    Not `Process.send_signal`, nor `kill`: these may collect the exit status before asyncio's own watcher
    does, which then prints a line about a child that it does not know, in the middle of the screen.
    """
    if process.returncode is None:
        try:
            os.kill(process.pid, number)
        except ProcessLookupError:
            pass  # it ended this moment; its watcher will say so


async def end_child(process: Child) -> None:
    """Kill it, unless it has ended, and wait until its end has been seen."""
    send_signal(process, signal.SIGKILL)
    await process.wait()
