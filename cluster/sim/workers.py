"""Worker processes that play worlds for another process: started, asked, heard and ended here.

A worker is a Python process that runs `serve` with the name of a function. For each request it
calls the function and sends back what that returns. Worlds are played beside whoever wants them for
three reasons: there are several cores, a screen must not stand still for seconds, and a run is only
proved deterministic when another `PYTHONHASHSEED` repeats it.

Messages are frames: four bytes of length, big endian, a byte that says what it is, and a body. A
worker ends when its input does, also in the middle of a world, so that none outlives its parent.
"""

from __future__ import annotations

import gc
import os
import resource
import subprocess
import sys
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from importlib import import_module
from pathlib import Path
from queue import SimpleQueue
from selectors import EVENT_READ, DefaultSelector
from threading import Thread
from typing import IO, Any, Final, Generic, TypeVar, get_type_hints

import msgspec

ROOT: Final = Path(__file__).resolve().parents[2]
SERVE: Final = "from cluster.sim.workers import serve; serve"  # verbatim
ENDS_WITHIN_S: Final = 5.0
ORPHANED: Final = 3
"""The exit code of a worker whose parent has gone."""

FRAME_MAX: Final = 256 * 1_048_576
"""Bytes; the facts of a slice of a world are some hundred thousand."""
HEAD: Final = 5
REQUEST: Final = b"q"
PROGRESS: Final = b"p"
ANSWER: Final = b"a"
FAILED: Final = b"f"

Request = TypeVar("Request")
Reply = TypeVar("Reply")
Tell = Callable[[str], None]
"""Told of progress, in words."""


class WorkerDiedError(Exception):
    """A worker ended before it answered: its own message is on standard error."""


class WorkFailedError(Exception):
    """Raised by a worker's function, and again by whoever asked it: one sentence says why."""


# --- whoever asks ----------------------------------------------------------------------------------


class WorkerProcess(Generic[Request, Reply]):
    """One process that answers one request at a time."""

    def __init__(
        self,
        function: str,
        reply: type[Reply],
        *,
        env: Mapping[str, str] | None = None,
        nice: int = 0,
        quiet: bool = False,
        seconds: int = 0,
    ) -> None:
        """`function`: as MODULE:FUNCTION. `nice`: how far it stands behind us in the queue for a
        processor. `quiet`: drop what it says on standard error, which would spoil a full screen.
        `seconds`: of the processor's time, after which it is ended; 0: no limit."""
        path = os.pathsep.join(filter(None, (str(ROOT), os.environ.get("PYTHONPATH", ""))))
        self._decode = msgspec.msgpack.Decoder(reply).decode
        self._process = subprocess.Popen(
            [sys.executable, "-P", "-c", f"{SERVE}({function!r}, {seconds})"],
            env={**os.environ, **(env or {}), "PYTHONPATH": path},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL if quiet else None,
            start_new_session=True,  # Ctrl-C is for us
        )
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._requests = self._process.stdin
        self.answers = self._process.stdout
        """To wait on; read by `take`."""
        if nice:
            try:
                os.setpriority(os.PRIO_PROCESS, self._process.pid, nice)
            except OSError:
                pass  # it plays as quickly as it may, then

    def give(self, request: Request) -> None:
        """Let it begin. Raises WorkerDiedError."""
        try:
            _write(self._requests, REQUEST, msgspec.msgpack.encode(request))
        except OSError:
            raise WorkerDiedError from None

    def take(self, tell: Tell | None = None) -> Reply:
        """Its answer; waits for it. Raises WorkerDiedError and WorkFailedError."""
        while (frame := _read(self.answers)) is not None:
            kind, body = frame
            if kind == ANSWER:
                return self._decode(body)
            if kind == FAILED:
                raise WorkFailedError(body.decode())
            if tell is not None:
                tell(body.decode())
        raise WorkerDiedError

    def ask(self, request: Request, tell: Tell | None = None) -> Reply:
        """Give it a request and wait for the answer."""
        self.give(request)
        return self.take(tell)

    async def answer(self, request: Request, tell: Tell | None = None) -> Reply:
        """The same for an event loop. Cancelled, it must be followed by `end`."""
        import asyncio

        loop = asyncio.get_running_loop()

        def told(words: str) -> None:
            if tell is not None:
                loop.call_soon_threadsafe(tell, words)

        return await asyncio.to_thread(self.ask, request, told)

    @property
    def exit_code(self) -> int | None:
        """None while it runs; below 0: the signal that ended it."""
        return self._process.returncode

    def stop(self) -> None:
        """End it, whatever it does. May be called twice."""
        self._process.kill()
        self._process.wait(ENDS_WITHIN_S)
        try:
            self._requests.close()
        except OSError:
            pass  # a request that it did not read any more
        self.answers.close()

    async def end(self) -> None:
        """The same for an event loop."""
        import asyncio

        await asyncio.to_thread(self.stop)


class WorkerPool(Generic[Request, Reply]):
    """Several workers. Use as a context: they end with it."""

    def __init__(
        self, function: str, reply: type[Reply], envs: Sequence[Mapping[str, str]]
    ) -> None:
        """`envs`: the environment of each worker, beside our own."""
        self._function = function
        self._reply = reply
        self._envs = envs
        self._workers: list[WorkerProcess[Request, Reply]] = []

    def __enter__(self) -> WorkerPool[Request, Reply]:
        self._workers = [WorkerProcess(self._function, self._reply, env=env) for env in self._envs]
        return self

    def __exit__(self, *_exception: object) -> None:
        for worker in self._workers:
            worker.stop()

    def play(self, *queues: Iterable[Request]) -> Iterator[tuple[Request, Reply]]:
        """Answers as they come, in no order. Of several queues every worker has one: the first
        worker the first queue, and so on, round and round. Raises WorkerDiedError."""
        waiting = [deque(queue) for queue in queues]
        busy: dict[WorkerProcess[Request, Reply], Request] = {}
        with DefaultSelector() as selector:

            def give_next(worker: WorkerProcess[Request, Reply], queue: deque[Request]) -> None:
                if queue:
                    busy[worker] = queue.popleft()
                    worker.give(busy[worker])

            for index, worker in enumerate(self._workers):
                queue = waiting[index % len(waiting)]
                selector.register(worker.answers, EVENT_READ, (worker, queue))
                give_next(worker, queue)
            while busy:
                for key, _ in selector.select():
                    worker, queue = key.data
                    request, reply = busy.pop(worker), worker.take()
                    give_next(worker, queue)
                    yield request, reply


# --- the worker ------------------------------------------------------------------------------------


def collect_rarely() -> None:
    """For a process that plays worlds: they make millions of short-lived values and hardly a cycle,
    and looking for cycles among them took a quarter of the time."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(200_000, 10, 10)


def work_at_most(seconds: int) -> None:
    """End this process when it has worked for so long. By the processor's time: by the wall's, a
    world would be given up for what else the machine has to do.
    """
    _, most = resource.getrlimit(resource.RLIMIT_CPU)
    if most == resource.RLIM_INFINITY or most > seconds:
        resource.setrlimit(resource.RLIMIT_CPU, (seconds, most))


def serve(function: str, seconds: int = 0) -> None:
    """Be a worker until the input ends. The type of a request is that of the function's first
    argument; one that has an argument `tell` can say how far it is. Of a class one object is made,
    whose `answer` is called: it remembers what was asked before."""
    requests: SimpleQueue[bytes] = SimpleQueue()
    # Begun before the long imports: whoever gives up meanwhile leaves no worker behind.
    Thread(target=_hear, args=(requests,), name="parent", daemon=True).start()
    module, _, name = function.partition(":")
    found = getattr(import_module(module), name)
    play: Callable[..., object] = found().answer if isinstance(found, type) else found
    hints = get_type_hints(play)
    read = msgspec.msgpack.Decoder(next(iter(hints.values()))).decode
    words: dict[str, Any] = {"tell": _tell} if "tell" in hints else {}
    collect_rarely()
    if seconds:
        work_at_most(seconds)
    while True:
        request = read(requests.get())
        try:
            kind, body = ANSWER, msgspec.msgpack.encode(play(request, **words))
        except WorkFailedError as error:
            kind, body = FAILED, str(error).encode()
        _say(kind, body)


def _hear(requests: SimpleQueue[bytes]) -> None:
    # Not through `sys.stdin`, whose lock would be held at our own end.
    with open(0, "rb", closefd=False) as source:
        while (frame := _read(source)) is not None:
            requests.put(frame[1])
    os._exit(ORPHANED)


def _tell(words: str) -> None:
    _say(PROGRESS, words.encode())


def _say(kind: bytes, body: bytes) -> None:
    try:
        _write(sys.stdout.buffer, kind, body)
    except BrokenPipeError:
        os._exit(ORPHANED)


def _write(sink: IO[bytes], kind: bytes, body: bytes) -> None:
    assert len(body) <= FRAME_MAX
    sink.write(len(body).to_bytes(HEAD - 1, "big") + kind + body)
    sink.flush()


def _read(source: IO[bytes]) -> tuple[bytes, bytes] | None:
    """A frame's kind and its body; None when there are no more."""
    head = source.read(HEAD)
    if len(head) < HEAD:
        return None
    size = int.from_bytes(head[:-1], "big")
    body = source.read(size)
    return (head[-1:], body) if len(body) == size else None
