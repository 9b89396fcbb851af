"""A node's log for its operator: few lines, which say later how it fared and why it ended.

Modules say it with `logging`. A warning is something that only a person can mend, and is printed on standard
error. With `--log FILE` the file has that and more: whom the node knows, what its disk refused, how it ended.
No line has a key, a value, a secret or a token.
"""

from __future__ import annotations

import asyncio
import errno
import fcntl
import logging
import os
import resource
import stat
import sys
from collections.abc import Generator
from contextlib import contextmanager, nullcontext, suppress
from time import localtime, monotonic, strftime
from typing import TYPE_CHECKING, Final
from weakref import finalize

from cluster.facts import (
    Fact,
    MemberChanged,
    PersistFailed,
    RecordCorrupted,
    StallNoticed,
    SuspicionRefuted,
)
from cluster.membership.members import MemberState

if TYPE_CHECKING:
    from cluster.runtime.driver import Driver

LOG: Final = logging.getLogger("masterless")
FILE_BYTES_MAX: Final = 10_000_000
WAITING_MAX: Final = 1_000
"""Lines that wait for a slow disk; a node never does."""
FACTS_MAX: Final = 512
"""Read at once."""
STALL_US: Final = 1_000_000
"""A shorter pause harms nobody."""
AGAIN_US: Final = 60_000_000
"""A full disk refuses every write: it is told once in this time."""


NO_FILE_LEFT: Final = (errno.EMFILE, errno.ENFILE)
FILES_EVERY_S: Final = 1.0
"""Seconds between two tries whether another file can be opened."""

_ESCAPES: Final = {
    **{code: f"\\x{code:02x}" for code in (*range(0x20), *range(0x7F, 0xA0))},
    ord("\t"): "\t",
    ord("\n"): "\n    ",
}


def escape_entry(text: str) -> str:
    """Escape control characters, and indent further lines so that they can't pass for entries."""
    return text.translate(_ESCAPES)


class _EscapingFormatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        return escape_entry(super().format(record))


class LineFile:
    """Lines at the end of a file of bounded size: a full one becomes FILE.1, in the place of the one before.

    It is opened for each line, so that it may be moved or removed at any time, and locked, so that several
    processes may write to it. A process that may open no more files writes where its last line went.
    """

    def __init__(self, path: str) -> None:
        """Raises OSError when nothing can be written there."""
        self._path = os.path.abspath(path)
        self._last = os.open(
            self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o666
        )
        finalize(self, os.close, self._last)

    def write(self, line: str) -> None:
        """A full disk costs the line, not the program."""
        data = f"{escape_entry(line)}\n".encode("utf-8", "replace")
        try:
            while not self._append(data):
                pass
        except OSError as error:
            if error.errno in NO_FILE_LEFT:
                with suppress(OSError):
                    os.write(self._last, data)

    def _append(self, data: bytes) -> bool:
        """Whether the file was still there once we had it to ourselves."""
        with open(self._path, "ab", buffering=0) as file:
            about = os.fstat(file.fileno())
            if stat.S_ISREG(about.st_mode):
                fcntl.flock(file, fcntl.LOCK_EX)
                size = os.fstat(file.fileno()).st_size
                if not os.path.exists(self._path) or not os.path.samestat(
                    about, os.stat(self._path)
                ):
                    return False
                if size and size + len(data) > FILE_BYTES_MAX:
                    os.replace(self._path, f"{self._path}.1")
                    return False
            file.write(data)
            fcntl.flock(file, fcntl.LOCK_UN)  # the copy would keep it
            os.dup2(file.fileno(), self._last, inheritable=False)
            return True


def log_line(at_us: int, name: str, text: str) -> str:
    """With the local time, and its day: nodes run for long."""
    second, rest = divmod(at_us, 1_000_000)
    return f"{strftime('%Y-%m-%d %H:%M:%S', localtime(second))}.{rest // 1_000:03d}  {name}  {text}"


class _LineHandler(logging.Handler):
    def __init__(self, name: str, file: LineFile) -> None:
        super().__init__()
        self._node = name
        self._file = file

    def emit(self, record: logging.LogRecord) -> None:
        self._file.write(log_line(round(record.created * 1e6), self._node, self.format(record)))


@contextmanager
def node_log(name: str, file: LineFile | None) -> Generator[None]:
    """Print what `LOG` is warned of, and write all that it is told to the file."""
    printed = logging.StreamHandler(sys.stderr)
    printed.setLevel(logging.WARNING)
    printed.setFormatter(_EscapingFormatter(f"masterless: {name}: %(message)s"))  # verbatim
    level, propagate = LOG.level, LOG.propagate
    LOG.setLevel(logging.INFO if file is not None else logging.WARNING)
    LOG.propagate = False
    LOG.addHandler(printed)
    try:
        with nullcontext() if file is None else _written(name, file):
            yield
    finally:
        LOG.removeHandler(printed)
        LOG.setLevel(level)
        LOG.propagate = propagate


@contextmanager
def _written(name: str, file: LineFile) -> Generator[None]:
    """By a thread: a node that waited for a slow disk would be taken for dead."""
    from logging.handlers import QueueHandler, QueueListener
    from queue import Queue

    class Lines(QueueHandler):
        def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802 (its name)
            """Too many wait: this one is lost."""

    queue: Queue[logging.LogRecord] = Queue(WAITING_MAX)
    writer = QueueListener(queue, _LineHandler(name, file))
    lines = Lines(queue)
    LOG.addHandler(lines)
    writer.start()
    try:
        yield
    finally:
        LOG.removeHandler(lines)
        writer.stop()


async def keep_log(driver: Driver, *, facts: bool) -> None:
    """Until cancelled: tell what a node's operator should know. `facts`: also what it does."""
    await asyncio.gather(log_open_files(), *([log_facts(driver)] if facts else []))


async def log_facts(driver: Driver) -> None:
    """Until the node has ended."""
    observer = driver.observe((driver.epoch, 0))
    told: dict[type, int] = {}
    while facts := await observer.read(FACTS_MAX):
        for fact in facts:
            sentence = _sentence(fact)
            if not sentence:
                continue
            kind = type(fact.payload)
            if kind in (PersistFailed, RecordCorrupted):
                if fact.at < told.get(kind, 0) + AGAIN_US:
                    continue
                told[kind] = fact.at
            LOG.info(sentence)


async def log_open_files() -> None:
    """Until cancelled: say when this process may open no more files. Connections then wait unheard, and event loops
    tell nobody.
    """
    again = 0.0
    while True:
        await asyncio.sleep(FILES_EVERY_S)
        try:
            os.close(os.open(os.devnull, os.O_RDONLY))
        except OSError as error:
            if error.errno in NO_FILE_LEFT and monotonic() >= again:
                again = monotonic() + AGAIN_US / 1e6
                most, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
                LOG.warning(
                    "can open no more files (ulimit -n is %d), and answers no new connections: "
                    "close some at its clients, or start it with a higher limit",
                    most,
                )


_IS: Final = {
    MemberState.ALIVE: "is alive",
    MemberState.DEAD: "is dead",
    MemberState.REMOVED: "is off the ring",
    MemberState.LEFT: "has left",
}


def _sentence(fact: Fact) -> str:
    """Empty for what an operator need not read."""
    match fact.payload:
        case MemberChanged(claim, old) if claim.name != fact.node:
            doubted = MemberState.SUSPECT in (claim.state, old) and claim.state < MemberState.DEAD
            if doubted or (claim.draining and claim.state is MemberState.ALIVE):
                return ""
            where = f" at {claim.gossip}" if claim.state is MemberState.ALIVE else ""
            return f"{claim.name} {_IS[claim.state]}{where}"
        case SuspicionRefuted(was=was, accuser=accuser) if was is not MemberState.SUSPECT:
            return f"was called {was.word} by {accuser}, and lives"
        case PersistFailed(reason):
            return f"its disk refused a write: {reason}"
        case RecordCorrupted(what=what, count=count):
            return f"something on its disk is damaged ({what}: {count})"
        case StallNoticed(late_us) if late_us >= STALL_US:
            return f"did not run for {late_us / 1e6:.1f} s"
        case _:
            return ""
