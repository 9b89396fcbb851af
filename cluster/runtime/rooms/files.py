"""Load room types from a user's Python file, in a node's worker process or in a simulation."""

from __future__ import annotations

import signal
import sys
from collections.abc import Callable
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from traceback import extract_tb
from typing import Any, Final, Literal

from cluster.node.rooms.json_room import (
    CallbackRunner,
    CallbackTimeoutError,
    JsonBehaviour,
    JsonRoom,
    error_message,
)
from cluster.node.rooms.quiz import BEHAVIOURS
from cluster.util.errors import ClassifiedError
from cluster.util.input_limits import InputLimitError, read_file
from cluster.util.text_files import NotUtf8Error, decode_text

SOURCE_BYTES_MAX: Final = 16 * 1_048_576

RoomFileErrorKind = Literal[
    "bad-room-class", "duplicate-room-kind", "no-room-class", "not-python", "not-utf-8",
    "rooms-raised", "rooms-unreadable", "rooms-too-large", "rooms-timed-out", "worker-failed",
]  # fmt: skip


class RoomFileError(ClassifiedError[RoomFileErrorKind]):
    """The rooms file cannot be loaded. The message gives the reason."""


TOO_LONG_S: Final = 0.5
"""Seconds after which a callback is interrupted by an exception."""


class CallbackTimeLimit:
    """A time limit for room callbacks. It uses SIGALRM, so create only one, in the main thread."""

    def __init__(self) -> None:
        self._running = False
        signal.signal(signal.SIGALRM, self._on_alarm)

    def _on_alarm(self, *_: object) -> None:
        if self._running:
            raise CallbackTimeoutError(f"took longer than {TOO_LONG_S} s")

    def run(self, method: Callable[[], Any]) -> Any:
        self._running = True
        signal.setitimer(signal.ITIMER_REAL, TOO_LONG_S, TOO_LONG_S)
        try:
            return method()
        finally:
            self._running = False
            signal.setitimer(signal.ITIMER_REAL, 0)


def read_source(path: Path) -> bytes:
    """Return the content of a rooms file. Raises `RoomFileError`."""
    if path.suffix != ".py":
        raise RoomFileError("not a Python file; the name must end in .py", kind="not-python")
    try:
        source = read_file(path, SOURCE_BYTES_MAX)
        decode_text(source, path)
    except NotUtf8Error as error:
        raise RoomFileError(error.strerror, kind="not-utf-8") from None
    except OSError as error:
        too_large = isinstance(error, InputLimitError) and error.kind == "too-large"
        raise RoomFileError(
            error.strerror or "cannot read the file",
            kind="rooms-too-large" if too_large else "rooms-unreadable",
        ) from None
    return source


def load_room_types(
    path: Path, source: bytes, run_callback: CallbackRunner, log_line: Callable[[str], object]
) -> dict[str, JsonBehaviour]:
    """Import `source` as the file at `path`, and return its room types by name.

    The file may import the modules in its directory. Raise `RoomFileError` on failure.
    """
    filename = str(path.absolute())
    spec = spec_from_file_location(f"masterless_rooms.{path.stem}", filename)
    assert spec is not None
    module = sys.modules[spec.name] = module_from_spec(spec)
    sys.path.append(str(path.absolute().parent))
    try:
        exec(compile(source, filename, "exec", dont_inherit=True), vars(module))
    except BaseException as error:
        raise RoomFileError(_describe_error(error, filename), kind="rooms-raised") from error
    kinds = [
        value
        for value in vars(module).values()
        if isinstance(value, type) and issubclass(value, JsonRoom) and value.__module__ == spec.name
    ]
    if not kinds:
        raise RoomFileError(
            "the file defines no room class; define a subclass of JsonRoom", kind="no-room-class"
        )
    behaviours: dict[str, JsonBehaviour] = {}
    for kind in kinds:
        try:
            behaviour = JsonBehaviour(kind(), run_callback, log_line)
        except BaseException as error:
            raise RoomFileError(_describe_error(error, filename), kind="bad-room-class") from error
        if behaviour.name in BEHAVIOURS or behaviour.name in behaviours:
            raise RoomFileError(
                f"a room type named {behaviour.name!r} already exists", kind="duplicate-room-kind"
            )
        behaviours[behaviour.name] = behaviour
    return behaviours


def _describe_error(error: BaseException, filename: str) -> str:
    """Describe an error in the rooms file, with its line number if known."""
    if isinstance(error, SyntaxError):
        return f"line {error.lineno}: {error.msg}"
    lines = [
        frame.lineno for frame in extract_tb(error.__traceback__) if frame.filename == filename
    ]
    prefix = f"line {lines[-1]}: " if lines else ""
    message = error_message(error)
    return f"{prefix}{type(error).__name__}: {message}" if lines else message
