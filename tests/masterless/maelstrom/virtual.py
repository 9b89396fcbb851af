"""Runs a Maelstrom test in virtual time, with the adapter that real processes use."""

from __future__ import annotations

from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count
from random import Random

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from masterless.maelstrom.adapter import MaelstromAdapter, Workload
from tests.masterless.maelstrom.runner import Options, Runner

START_US = 1_000_000_000_000_000


class VirtualClock:
    """A clock backed by a heap of scheduled events."""

    def __init__(self) -> None:
        self._now = START_US
        self._order = count()
        self._heap: list[tuple[int, int, Callable[[], None]]] = []

    def now(self) -> int:
        return self._now

    def later(self, delay_us: int, action: Callable[[], None]) -> None:
        heappush(self._heap, (self._now + delay_us, next(self._order), action))

    def step(self) -> None:
        self._now, _, action = heappop(self._heap)
        action()


class VirtualNode:
    """An in-process Maelstrom node whose timers run on the virtual clock."""

    def __init__(
        self, adapter: MaelstromAdapter, clock: VirtualClock, write: Callable[[bytes], None]
    ):
        self._adapter = adapter
        self._clock = clock
        self._write = write
        self._due = 0

    def take(self, line: bytes) -> None:
        self._wrote(self._adapter.handle_line(line, self._clock.now()))

    def _tick(self, due: int) -> None:
        if due == self._due:
            self._due = 0
            self._wrote(self._adapter.run_timers_and_get_output(self._clock.now()))

    def _wrote(self, lines: list[bytes]) -> None:
        assert not self._adapter.halt_reason, self._adapter.halt_reason
        for line in lines:
            self._write(line)
        due = self._adapter.next_deadline_us()
        if due is not None and (not self._due or due < self._due):
            self._due = due
            self._clock.later(max(0, due - self._clock.now()), lambda: self._tick(due))


def complain(text: str) -> None:
    raise AssertionError(text)


def run(
    options: Options,
    workload: Workload,
    *,
    flush_ms: int = 20,
    given: bool = False,
    facts: list[Fact] | None = None,
) -> Runner:
    """Run one test to completion without real delays."""
    clock = VirtualClock()
    nodes: dict[str, VirtualNode] = {}
    runner = Runner(options, clock, lambda name, line: nodes[name].take(line))
    for i, name in enumerate(runner.names):
        adapter = MaelstromAdapter(
            workload,
            Random(f"node {options.seed} {i}"),
            flush_ms=flush_ms,
            follow_topology=given,
            on_fact=facts.append if facts is not None else lambda _fact: None,
            log_error=complain,
        )
        nodes[name] = VirtualNode(adapter, clock, runner.wrote)
    runner.begin()
    limit = clock.now() + int((options.seconds + 60) * SECOND)
    while not runner.finished:
        clock.step()
        assert clock.now() < limit, "the test does not end"
    return runner
