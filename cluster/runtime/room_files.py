"""Loads kinds of rooms from a Python file of the user's, which then runs inside the node."""

from __future__ import annotations

import signal
import sys
from collections.abc import Callable
from contextlib import redirect_stdout
from importlib.util import decode_source, module_from_spec, spec_from_file_location
from io import TextIOBase
from pathlib import Path
from traceback import extract_tb
from typing import Any, Final, Literal

from cluster.errors import ClassifiedError
from cluster.rooms.json_room import JsonBehaviour, JsonRoom, Run, TookTooLongError
from cluster.rooms.quiz import BEHAVIOURS
from cluster.runtime.node_log import LOG

RoomFileErrorKind = Literal[
    "bad-room-class", "duplicate-room-kind", "no-room-class", "not-python", "not-utf-8",
    "rooms-raised", "rooms-unreadable",
]  # fmt: skip


class RoomFileError(ClassifiedError[RoomFileErrorKind]):
    """The file cannot be used. Its text says why."""


class LoggedOutput(TextIOBase):
    """Standard output once the file is loaded: nobody reads a node's own, and a full pipe would stop it."""

    def __init__(self) -> None:
        self._line = ""

    def write(self, text: str, /) -> int:
        *lines, self._line = (self._line + text).split("\n")
        for line in lines:
            LOG.info("rooms: %s", line)
        return len(text)


TOO_LONG_S: Final = 0.5
"""A method that takes longer is ended: its node answers nobody meanwhile, would be taken for dead, and the room would
do the same to the next one."""


class TimeLimit:
    """Ends methods of rooms that take too long. Only one, in the main thread: the alarm is the process's."""

    def __init__(self) -> None:
        self._running = False
        signal.signal(signal.SIGALRM, self._ring)

    def _ring(self, *_: object) -> None:
        if self._running:
            raise TookTooLongError(f"took longer than {TOO_LONG_S} s")

    def run(self, method: Callable[[], Any]) -> Any:
        self._running = True
        signal.setitimer(signal.ITIMER_REAL, TOO_LONG_S, TOO_LONG_S)
        try:
            return method()
        finally:
            self._running = False
            signal.setitimer(signal.ITIMER_REAL, 0)


def load_rooms(path: Path, run: Run = lambda method: method()) -> None:
    """Have this process know every `JsonRoom` that the file defines. It may import what lies beside it."""
    where = str(path.absolute())
    spec = spec_from_file_location(f"masterless_rooms.{path.stem}", where)
    if spec is None or spec.loader is None:
        raise RoomFileError("it is no Python file; call it NAME.py", kind="not-python")
    module = sys.modules[spec.name] = module_from_spec(spec)
    sys.path.append(str(path.absolute().parent))
    try:
        if not _is_text(Path(where).read_bytes()):
            raise RoomFileError("it is not saved as UTF-8; save it so", kind="not-utf-8")
        with redirect_stdout(LoggedOutput()):
            spec.loader.exec_module(module)
    except RoomFileError:
        raise
    except OSError as error:
        if error.filename != where:
            raise RoomFileError(_told(error, where), kind="rooms-raised") from error
        raise RoomFileError(
            error.strerror or "it cannot be read", kind="rooms-unreadable"
        ) from None
    except (Exception, SystemExit) as error:
        raise RoomFileError(_told(error, where), kind="rooms-raised") from error
    kinds = [
        each
        for each in vars(module).values()
        if isinstance(each, type) and issubclass(each, JsonRoom) and each.__module__ == spec.name
    ]
    if not kinds:
        raise RoomFileError(
            "it defines no class of rooms; derive one from JsonRoom", kind="no-room-class"
        )
    log = LoggedOutput()
    for kind in kinds:
        try:
            behaviour = JsonBehaviour(kind(), run, lambda said: log.write(f"{said}\n"))
        except Exception as error:
            raise RoomFileError(_told(error, where), kind="bad-room-class") from error
        if behaviour.name in BEHAVIOURS:
            raise RoomFileError(
                f"there are rooms called {behaviour.name!r} already", kind="duplicate-room-kind"
            )
        BEHAVIOURS[behaviour.name] = behaviour


def _is_text(source: bytes) -> bool:
    """Whether Python can read it: some editors and shells of Windows write UTF-16."""
    try:
        return "\0" not in decode_source(source)
    except (SyntaxError, UnicodeDecodeError):
        return False


def _told(error: BaseException, where: str) -> str:
    """An error in the file, with its line."""
    if isinstance(error, SyntaxError):
        return f"line {error.lineno}: {error.msg}"
    lines = [frame.lineno for frame in extract_tb(error.__traceback__) if frame.filename == where]
    place = f"line {lines[-1]}: " if lines else ""
    return f"{place}{type(error).__name__}: {error}" if lines else str(error)
