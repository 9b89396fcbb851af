"""An event loop whose clock advances only while the loop is idle, and a pytest plugin that uses it.

When no callback and no socket is ready, the loop moves its clock to the next timer instead of
sleeping. Computation takes no time on this clock. Therefore, a busy machine can't expire a timeout
between a client and a server that share the loop, and a test doesn't spend real time on waiting.

While the loop is open, the functions in `REPLACED_CLOCKS` return its time too, so the code under
test has one consistent clock. pytest loads this plugin first, because a module that has already
imported one of those functions keeps the original.

The loop can't tell whether another thread or a child process is idle. Its clock follows the real
clock while one of those is running. It knows only the children that it has started itself, and not
those of `subprocess.Popen`. The `looptime` package is similar, but it replaces only the loop's own
clock, and it skips time while a thread that isn't in an executor is working.
"""

from __future__ import annotations

import asyncio
import selectors
import threading
import time
from collections.abc import Callable, Coroutine
from time import monotonic_ns as real_monotonic_ns
from typing import Any, ClassVar

import pytest

NS_PER_S = 1_000_000_000
REPLACED_CLOCKS = {
    "monotonic": NS_PER_S,
    "monotonic_ns": 1,
    "perf_counter": NS_PER_S,
    "perf_counter_ns": 1,
    "clock_gettime_ns": 1,
    "time_ns": 1,
}
"""Functions of the module `time`, each with its unit in nanoseconds. `time.time` stays real, because
the code that calls it compares its result with the clock of OpenSSL or of the file system."""
READING_NS = 1_000
"""Time that each reading of the clock takes, so that a loop which polls the clock ends."""
DELIVERY_S = 0.001
"""Real time that the kernel gets to deliver data on loopback before the loop counts as idle."""
EXECUTOR_THREAD_PREFIX = "asyncio_"


class IdleClockLoop(asyncio.SelectorEventLoop):
    current: ClassVar[IdleClockLoop | None] = None
    """The open loop that supplies the time of `REPLACED_CLOCKS`."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._real_ns = self._now_ns = real_monotonic_ns()
        self.clock_origins_ns: dict[object, int] = {}
        """The difference between each replaced clock and the monotonic clock."""
        self._earlier_threads = set(threading.enumerate())
        self._executor_jobs: set[asyncio.Future[Any]] = set()
        self._children: list[asyncio.SubprocessTransport] = []
        self._outer_loop, IdleClockLoop.current = IdleClockLoop.current, self
        super().__init__(_SkippingSelector(self))

    def close(self) -> None:
        super().close()
        if IdleClockLoop.current is self:
            IdleClockLoop.current = self._outer_loop

    def time(self) -> float:
        return self.monotonic_ns() / NS_PER_S

    def monotonic_ns(self) -> int:
        with self._lock:
            real_ns = real_monotonic_ns()
            if self.waits_for_outside_work():
                self._now_ns += real_ns - self._real_ns
            else:
                self._now_ns += READING_NS
            self._real_ns = real_ns
            return self._now_ns

    def skip(self, seconds: float) -> None:
        with self._lock:
            self._now_ns += round(seconds * NS_PER_S)

    def waits_for_outside_work(self) -> bool:
        """Return whether a thread or a child process that started after the loop is running."""
        if self._executor_jobs or any(child.get_returncode() is None for child in self._children):
            return True
        return any(
            not thread.name.startswith(EXECUTOR_THREAD_PREFIX)
            for thread in threading.enumerate()
            if thread not in self._earlier_threads
        )

    def run_in_executor(self, executor: Any, func: Any, *args: Any) -> asyncio.Future[Any]:
        self.monotonic_ns()  # The time before the job doesn't count as outside work.
        job = super().run_in_executor(executor, func, *args)
        self._executor_jobs.add(job)
        job.add_done_callback(self._executor_jobs.discard)
        return job

    async def subprocess_exec(self, *args: Any, **options: Any) -> Any:
        transport, protocol = await super().subprocess_exec(*args, **options)
        self._children.append(transport)
        return transport, protocol


class _SkippingSelector(selectors.DefaultSelector):
    def __init__(self, loop: IdleClockLoop) -> None:
        super().__init__()
        self._loop = loop

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if not timeout or self._loop.waits_for_outside_work():
            return super().select(timeout)
        events = super().select(min(timeout, DELIVERY_S))
        if not events:
            self._loop.skip(timeout)
        return events


def run_on_idle_clock(coroutine: Coroutine[Any, Any, Any]) -> Any:
    """Run a coroutine as `asyncio.run` does, for a synchronous test with an in-process server."""
    with asyncio.Runner(loop_factory=IdleClockLoop) as runner:
        return runner.run(coroutine)


def _following_the_loop(real_clock: Callable[..., float], unit_ns: int) -> Callable[..., float]:
    def clock(*clock_id: int) -> float:
        loop = IdleClockLoop.current
        if loop is None:
            return real_clock(*clock_id)
        if (real_clock, clock_id) not in loop.clock_origins_ns:
            origin_ns = round(real_clock(*clock_id) * unit_ns) - real_monotonic_ns()
            loop.clock_origins_ns[real_clock, clock_id] = origin_ns
        now_ns = loop.clock_origins_ns[real_clock, clock_id] + loop.monotonic_ns()
        return now_ns if unit_ns == 1 else now_ns / unit_ns

    return clock


for _name, _unit_ns in REPLACED_CLOCKS.items():
    setattr(time, _name, _following_the_loop(getattr(time, _name), _unit_ns))


def pytest_asyncio_loop_factories(item: pytest.Item) -> dict[str, Callable[[], Any]]:
    if item.get_closest_marker("real"):
        return {"real": asyncio.new_event_loop}
    return {"idle": IdleClockLoop}
