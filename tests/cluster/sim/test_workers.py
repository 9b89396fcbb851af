"""Tests of worker processes: responses, progress, failures and exit with the parent."""

from __future__ import annotations

import subprocess
import sys
import time

import msgspec
import pytest
from msgspec import Struct

from cluster.sim.workers import (
    ORPHANED,
    ROOT,
    SERVE,
    ProgressCallback,
    WorkerDiedError,
    WorkerPool,
    WorkerProcess,
    WorkFailedError,
    load_handler,
)

HERE = "tests.cluster.sim.test_workers"


class Sum(Struct):
    terms: list[int]


def add(order: Sum, on_progress: ProgressCallback) -> int:
    if not order.terms:
        raise WorkFailedError("there is nothing to add")
    for term in order.terms:
        on_progress(f"adds {term}")
    return sum(order.terms)


def echo(text: str, on_progress: ProgressCallback) -> None:
    on_progress(text)


class Total:
    def __init__(self) -> None:
        self.total = 0

    def handle_command(self, more: int) -> int:
        self.total += more
        return self.total


def sleep(seconds: float) -> float:
    time.sleep(seconds)
    return seconds


def die(code: int) -> int:
    raise SystemExit(code)


@pytest.mark.slow
def test_worker_reports_progress_before_its_response() -> None:
    worker, messages = WorkerProcess[Sum, int](f"{HERE}:add", int), list[str]()
    try:
        assert worker.request(Sum([1, 2]), messages.append) == 3
        assert messages == ["adds 1", "adds 2"]
        with pytest.raises(WorkFailedError, match="nothing to add"):
            worker.request(Sum([]))
        assert worker.request(Sum([4])) == 4, "a failure is an answer"
    finally:
        worker.stop()


@pytest.mark.slow
def test_class_based_worker_keeps_state_between_requests() -> None:
    worker = WorkerProcess[int, int](f"{HERE}:Total", int)
    try:
        assert [worker.request(2), worker.request(3)] == [2, 5]
    finally:
        worker.stop()


@pytest.mark.slow
def test_worker_death_raises_an_error() -> None:
    worker = WorkerProcess[int, int](f"{HERE}:die", int)
    try:
        with pytest.raises(WorkerDiedError):
            worker.request(1)
    finally:
        worker.stop()


@pytest.mark.slow
def test_a_pool_answers_every_request_of_every_queue() -> None:
    with WorkerPool[int, int](f"{HERE}:Total", int, [{}, {}]) as pool:
        found = sorted(pool.run_all([1, 2], [3, 4]))
    assert [request for request, _ in found] == [1, 2, 3, 4]
    assert dict(found)[2] == 3, "one worker played the first queue"


@pytest.mark.slow
@pytest.mark.parametrize("busy", [True, False])
def test_worker_exits_with_its_parent_even_when_busy(busy: bool) -> None:
    command = [sys.executable, "-c", f"{SERVE}('{HERE}:sleep')"]
    with subprocess.Popen(
        command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as worker:
        assert worker.stdin is not None
        if busy:
            worker.stdin.write(b"\0\0\0\x01q\x64")  # Request 100 seconds of work.
        worker.stdin.close()
        assert worker.wait(20) == ORPHANED


def test_progress_callback_is_also_passed_as_on_progress() -> None:
    messages: list[str] = []
    load_handler(f"{HERE}:echo", messages.append)(msgspec.msgpack.encode("hello"))
    assert messages == ["hello"]
