"""The operator's log of a node.

Modules write to it through `logging`. Warnings describe problems that need an operator, and are
printed to standard error. With `--log FILE`, the file also records membership changes, failed
writes and the reason for stopping. The log never contains keys, values, secrets or tokens.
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
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from pathlib import Path
from time import localtime, monotonic, strftime
from typing import TYPE_CHECKING, Final
from weakref import finalize

from cluster.facts.envelope import Fact
from cluster.facts.node import (
    MemberChanged,
    PersistFailed,
    RecordCorrupted,
    StallNoticed,
    SuspicionRefuted,
)
from cluster.runtime.background_writer import BackgroundWriter, stream_writer
from cluster.runtime.logger import LOG
from cluster.runtime.private_files import open_private, tighten_file, tighten_open_file
from cluster.runtime.standard_error import STANDARD_ERROR, names_standard_error
from cluster.util.output_files import LOG_FILE, check_replaceable
from cluster.values.members import MemberState

if TYPE_CHECKING:
    from cluster.node.node import Node
    from cluster.runtime.driver import Driver
STANDARD_OUTPUT: Final = 1
FILE_BYTES_MAX: Final = 10_000_000
FACTS_MAX: Final = 512
"""Maximum number of facts to read in one batch."""
STALL_US: Final = 1_000_000
"""Minimum duration of a process stall that is logged."""
REPEAT_INTERVAL_US: Final = 60_000_000
"""Minimum interval between repeated log entries, such as one for every write on a full disk."""


TOO_MANY_FILES_ERRNOS: Final = (errno.EMFILE, errno.ENFILE)
FILES_EVERY_S: Final = 1.0
"""Seconds between checks that the process can still open a file."""
ROOMS_EVERY_S: Final = 0.5
"""Seconds between two entries about the rooms that a departing node still has."""

_ESCAPES: Final = {
    **{code: f"\\x{code:02x}" for code in (*range(0x20), *range(0x7F, 0xA0))},
    ord("\t"): "\t",
    ord("\n"): "\n    ",
}


def escape_log_entry(text: str) -> str:
    """Escape control characters, and indent continuation lines so that they can't be mistaken for
    separate log entries.
    """
    return text.translate(_ESCAPES)


def _open_log(path: str, flags: int) -> int:
    """Open a log file and make it private, unless the path is a link such as /dev/stdout. The
    redirection of that stream has chosen the file's permissions.
    """
    descriptor = open_private(path, flags)
    with suppress(OSError):
        if not (os.path.islink(path) and os.path.sameopenfile(descriptor, STANDARD_OUTPUT)):
            tighten_open_file(descriptor)
    return descriptor


class BoundedLogFile:
    """An append-only log file with a size limit. A full file is renamed to FILE.1, replacing any
    older one. Both files are private.

    The file is reopened for each line, so it can be moved or deleted at any time. It is locked, so
    several processes can share it. A process that has run out of file descriptors writes to the
    file that it used last.

    A name for standard error, such as /dev/stderr, is never opened, because that fails for a socket.
    """

    def __init__(self, path: str) -> None:
        """Open the file for appending. Raise `OSError` if it is not writable, or isn't a log."""
        self._path = os.path.abspath(path)
        self._rotated_path = f"{self._path}.1"
        self.is_standard_error = names_standard_error(self._path)
        if self.is_standard_error:
            self._last_descriptor = STANDARD_ERROR
            return
        if not self._path.startswith("/dev/"):  # A stream can be redirected to any file.
            check_replaceable(Path(self._path), LOG_FILE)
        self._last_descriptor = _open_log(
            self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC
        )
        finalize(self, os.close, self._last_descriptor)
        tighten_file(self._rotated_path)

    def write(self, line: str) -> None:
        """Append a line. If the write fails, for example on a full disk, the line is dropped."""
        data = f"{escape_log_entry(line)}\n".encode("utf-8", "replace")
        if self.is_standard_error:
            with suppress(OSError):
                os.write(self._last_descriptor, data)
            return
        try:
            while not self._try_append(data):
                pass
        except OSError as error:
            if error.errno in TOO_MANY_FILES_ERRNOS:
                with suppress(OSError):
                    os.write(self._last_descriptor, data)

    def _try_append(self, data: bytes) -> bool:
        """Append data under a lock. Return False if the file was rotated and the caller must retry."""
        with open(self._path, "ab", buffering=0, opener=_open_log) as file:
            file_stat = os.fstat(file.fileno())
            if stat.S_ISREG(file_stat.st_mode):
                fcntl.flock(file, fcntl.LOCK_EX)
                size = os.fstat(file.fileno()).st_size
                if not os.path.exists(self._path) or not os.path.samestat(
                    file_stat, os.stat(self._path)
                ):
                    return False
                if size and size + len(data) > FILE_BYTES_MAX:
                    os.replace(self._path, self._rotated_path)
                    return False
            file.write(data)
            fcntl.flock(file, fcntl.LOCK_UN)  # The duplicate descriptor would keep the lock.
            os.dup2(file.fileno(), self._last_descriptor, inheritable=False)
            return True


def format_log_line(at_us: int, node_name: str, text: str) -> str:
    """Format a log line with the local date and time, the node's name and the message."""
    second, rest = divmod(at_us, 1_000_000)
    return f"{strftime('%Y-%m-%d %H:%M:%S', localtime(second))}.{rest // 1_000:03d}  {node_name}  {text}"


class _LineHandler(logging.Handler):
    """Passes entries to a background thread, because a node that blocks on a write could be declared
    dead, and couldn't exit.
    """

    def __init__(
        self, writer: BackgroundWriter, level: int, format_line: Callable[[int, str], str]
    ) -> None:
        """`format_line` receives the time of an entry in microseconds, and its text."""
        super().__init__(level)
        self.writer = writer
        self._format_line = format_line

    def emit(self, record: logging.LogRecord) -> None:
        self.writer.submit(self._format_line(round(record.created * 1e6), self.format(record)))


@contextmanager
def configure_logging(name: str, file: BoundedLogFile | None) -> Generator[None]:
    """Configure `LOG` to print warnings to standard error, and to write all entries to `file`."""

    def format_warning(_at_us: int, text: str) -> str:
        return escape_log_entry(f"masterless: {name}: {text}")

    def format_entry(at_us: int, text: str) -> str:
        return format_log_line(at_us, name, text)

    handlers: list[_LineHandler] = []
    if file is None or not file.is_standard_error:
        handlers.append(_LineHandler(stream_writer(sys.stderr), logging.WARNING, format_warning))
    if file is not None:
        handlers.append(_LineHandler(BackgroundWriter(file.write), logging.INFO, format_entry))
    level, propagate = LOG.level, LOG.propagate
    LOG.setLevel(logging.INFO if file is not None else logging.WARNING)
    LOG.propagate = False
    for handler in handlers:
        LOG.addHandler(handler)
    try:
        yield
    finally:
        for handler in handlers:
            LOG.removeHandler(handler)
            handler.writer.flush()
        LOG.setLevel(level)
        LOG.propagate = propagate


async def run_operator_log(driver: Driver, *, include_facts: bool) -> None:
    """Log a warning whenever the process runs out of file descriptors, until cancelled. If `include_facts`
    is true, also log the node's notable events.
    """
    await asyncio.gather(warn_on_fd_exhaustion(), *([log_facts(driver)] if include_facts else []))


class RoomHandoffLog:
    """Logs how many rooms a departing node still has. It warns if a kill would lose a state."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._count = 0
        self._level = logging.INFO

    async def run(self) -> None:
        """Log the progress of a stop, a leave or a drain, until cancelled."""
        while True:
            await asyncio.sleep(ROOMS_EVERY_S)
            if self._node.members.stopping or self._node.drain.is_active:
                self.log_progress()

    def log_progress(self) -> None:
        rooms = self._node.rooms.hosted_rooms()
        if len(rooms) == self._count:
            return
        self._count = len(rooms)
        if in_memory := sum(room.keep != "checkpoint" for room in rooms):
            self._level = logging.WARNING
        if rooms:
            text = "rooms that remain to be handed over: %d, of which %d have their state only in memory"
            LOG.log(self._level, text, len(rooms), in_memory)
        else:
            LOG.log(self._level, "no room remains on this node")

    def log_outcome(self) -> None:
        """Log what has become of the rooms of a node that is exiting."""
        rooms = self._node.rooms.hosted_rooms()
        if lost := sum(room.keep != "checkpoint" for room in rooms):
            LOG.warning(
                "rooms that lose their state, because no node has taken them over: %d", lost
            )
        else:
            self.log_progress()


async def log_facts(driver: Driver) -> None:
    """Log the events that are relevant to an operator, until the node stops."""
    observer = driver.observe((driver.epoch, 0))
    logged_at: dict[type, int] = {}
    while facts := await observer.read(FACTS_MAX):
        for fact in facts:
            message = _log_message_for_fact(fact)
            if not message:
                continue
            kind = type(fact.payload)
            if kind in (PersistFailed, RecordCorrupted):
                if fact.at < logged_at.get(kind, 0) + REPEAT_INTERVAL_US:
                    continue
                logged_at[kind] = fact.at
            LOG.info(message)


async def warn_on_fd_exhaustion() -> None:
    """Warn whenever the process runs out of file descriptors, until cancelled.

    In that state, the event loop silently stops accepting connections.
    """
    next_warning_at = 0.0
    while True:
        await asyncio.sleep(FILES_EVERY_S)
        try:
            os.close(os.open(os.devnull, os.O_RDONLY))
        except OSError as error:
            if error.errno in TOO_MANY_FILES_ERRNOS and monotonic() >= next_warning_at:
                next_warning_at = monotonic() + REPEAT_INTERVAL_US / 1e6
                limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
                LOG.warning(
                    "cannot accept connections because too many files are open (ulimit -n "
                    "is %d). Close some client connections, or restart the node with a "
                    "higher limit.",
                    limit,
                )


_STATE_PHRASES: Final = {
    MemberState.ALIVE: "is alive",
    MemberState.DEAD: "is dead",
    MemberState.REMOVED: "was removed from the ring",
    MemberState.LEFT: "has left",
}


def _log_message_for_fact(fact: Fact) -> str:
    """Return the log message for an event (fact), or "" if the event isn't relevant to an operator."""
    match fact.payload:
        case MemberChanged(record, old, via) if record.name != fact.node:
            is_suspicion = (
                MemberState.SUSPECT in (record.state, old) and record.state < MemberState.DEAD
            )
            if is_suspicion or (record.draining and record.state is MemberState.ALIVE):
                return ""
            location = f" at {record.gossip}" if record.state is MemberState.ALIVE else ""
            if via == "boot":
                saved = f"{record.name} as {record.label}{location}"
                return f"the member list from before the restart has {saved}"
            if record.has_stopped:
                return f"{record.name} has stopped, and remains a member"
            return f"{record.name} {_STATE_PHRASES[record.state]}{location}"
        case SuspicionRefuted(was=was, accuser=accuser) if was is not MemberState.SUSPECT:
            return f"refuted a report from {accuser} that this node was {was.label}"
        case PersistFailed(reason):
            return f"a disk write failed: {reason}"
        case RecordCorrupted(what=what, count=count):
            return f"found corrupt data on disk ({what}: {count})"
        case StallNoticed(late_us) if late_us >= STALL_US:
            return f"the process stalled for {late_us / 1e6:.1f} s"
        case _:
            return ""
