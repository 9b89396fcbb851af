"""The worker processes of release 04459d9, which run as `python -m MODULE`.

They exchange one line of JSON per request and response. The worker of an interactive simulation
exchanges frames instead, which consist of a four-byte big-endian length and a MessagePack body.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections import deque
from collections.abc import Callable, Generator, Mapping
from contextlib import contextmanager
from typing import Any, BinaryIO, Final, Generic

import msgspec

from cluster.compat.adapters.faults import EncodedFault, manual_fault
from cluster.experiments.compare import simulated as compare
from cluster.sim.interactive.commands import AdvanceTime, Setup, SimCommand
from cluster.sim.interactive.session import WatchSession
from cluster.sim.trial import TrialSpec, execute_trial_order
from cluster.sim.workers import (
    ENDS_WITHIN_S,
    ROOT,
    Reply,
    Request,
    WorkerDiedError,
    reduce_gc_frequency,
)

LENGTH_BYTES: Final = 4


class Worker(Generic[Request, Reply]):
    """A process that runs a module and handles one request at a time."""

    def __init__(
        self, module: str, answer: type[Reply], env: Mapping[str, str] | None = None
    ) -> None:
        path = os.pathsep.join(filter(None, (str(ROOT), os.environ.get("PYTHONPATH", ""))))
        self._decode = msgspec.json.Decoder(answer).decode
        self._process = subprocess.Popen(
            [sys.executable, "-m", module],
            env={**os.environ, **(env or {}), "PYTHONPATH": path},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,  # Ctrl-C must reach only the parent.
        )
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._requests, self.answers = self._process.stdin, self._process.stdout

    def give(self, order: Request) -> None:
        """Send a request without waiting."""
        self._requests.write(msgspec.json.encode(order) + b"\n")
        self._requests.flush()

    def give_next(self, queue: deque[Request], busy: dict[Any, Request]) -> None:
        """Send the next request in `queue`, if there is one, and record it in `busy`."""
        if queue:
            busy[self] = queue.popleft()
            self.give(busy[self])

    def take(self) -> Reply:
        """Wait for the response. Raise `WorkerDiedError` if the worker has exited."""
        if line := self.answers.readline():
            return self._decode(line)
        raise WorkerDiedError

    def stop(self) -> None:
        self._process.kill()
        self._process.wait(ENDS_WITHIN_S)
        self._requests.close()
        self.answers.close()


@contextmanager
def ignoring_closed_output() -> Generator[None]:
    """End the block quietly if the parent has closed standard output."""
    try:
        yield
    except BrokenPipeError:
        # The flush at interpreter shutdown would fail too.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def print_json(value: object) -> None:
    sys.stdout.buffer.write(msgspec.json.encode(value) + b"\n")
    sys.stdout.buffer.flush()


def serve_lines(order: type[Request], play: Callable[[Request], object]) -> int:
    """Handle requests of the type `order` with `play`, until standard input closes."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    reduce_gc_frequency()
    with ignoring_closed_output():
        for line in sys.stdin.buffer:
            print_json(play(msgspec.json.decode(line, type=order)))
    return 0


def serve(current: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap `serve` so that it also accepts the arguments of `serve_lines`."""

    def wrapper(*args: Any, **kwargs: Any) -> Any:
        is_old = "order" in kwargs or (args and not isinstance(args[0], str))
        return (serve_lines if is_old else current)(*args, **kwargs)

    return wrapper


def serve_trials() -> int:
    return serve_lines(TrialSpec, execute_trial_order)


def serve_comparisons() -> int:
    return serve_lines(compare.ComparisonJob, compare.simulate_and_evaluate)


def serve_frames(source: BinaryIO, sink: BinaryIO) -> int:
    """Run an interactive simulation. Return 2 if the first request isn't a `Setup`."""
    decode, session = msgspec.msgpack.Decoder(SimCommand | EncodedFault).decode, None
    while len(head := source.read(LENGTH_BYTES)) == LENGTH_BYTES:
        request = decode(source.read(int.from_bytes(head, "big")))
        if isinstance(request, EncodedFault):
            request = manual_fault(request.verb, request.subject)
        if session is None:
            if not isinstance(request, Setup):
                return 2
            session, request = WatchSession(request), AdvanceTime(0, 0)
            reduce_gc_frequency()
        body = msgspec.msgpack.encode(session.handle_command(request))
        sink.write(len(body).to_bytes(LENGTH_BYTES, "big") + body)
        sink.flush()
    return 0


def serve_interactive() -> int:
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    with ignoring_closed_output():
        return serve_frames(sys.stdin.buffer, sys.stdout.buffer)
    return 0
