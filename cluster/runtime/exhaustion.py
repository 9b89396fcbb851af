"""Recognises that the machine has run out of a resource, and has the advice for each resource.

The advice names no command-line option, so it is valid for every command and for the Python API.
Import this module in advance, because an import also needs a file and memory.
"""

from __future__ import annotations

import errno
import os
from typing import Final

from cluster.util.errors import ClassifiedError

ADVICE: Final = {
    "too-many-files": "Raise the limit on open files (`ulimit -n`, and the hard limit `ulimit -Hn`).",
    "too-many-processes": (
        "No more processes or threads can be started. Stop other programs, or raise the limit "
        "(`ulimit -u`, or the container's limit)."
    ),
    "out-of-memory": (
        "Stop other programs to free memory, or raise the limit (`ulimit -v`, or the container's "
        "limit)."
    ),
    "disk-full": "Free some disk space, or write to another disk.",
    "file-too-large": "Raise the limit on the size of a file (`ulimit -f`).",
    "address-in-use": "Stop the program that uses the port, or choose another port.",
    "no-free-port": "Stop programs that have many sockets open.",
}
"""The advice for each kind of shortage. A `ClassifiedError` of such a kind already has advice."""
DATA_SPACE_ADVICE: Final = "Enlarge the volume, or free some space outside that directory."
TEMPORARY_SPACE_ADVICE: Final = "Free some space, or set TMPDIR to a directory on another disk."

_KIND_OF_ERRNO: Final = {
    errno.EMFILE: "too-many-files",
    errno.ENFILE: "too-many-files",
    errno.ENOMEM: "out-of-memory",
    errno.ENOSPC: "disk-full",
    errno.EDQUOT: "disk-full",
    errno.EFBIG: "file-too-large",
    errno.EADDRINUSE: "address-in-use",
}
_FORKING_FILES: Final = ("subprocess.py", "fork_server.py", "process.pyx")
"""The files in which EAGAIN comes from `fork`. Elsewhere, it means that a call would block."""
_NO_THREAD: Final = "can't start new thread"
_NO_MAPPING: Final = "failed to map segment"


class ExhaustedError(ClassifiedError[str]):
    """A shortage whose `kind` is a key of `ADVICE`. The message ends with that advice."""

    def __init__(self, reason: str, kind: str) -> None:
        super().__init__(f"{reason.rstrip('.')}. {ADVICE[kind]}", kind=kind)


def find_exhaustion(error: BaseException | None) -> ExhaustedError | None:
    """Return the shortage that caused an error, unless the error already has advice for it."""
    while error is not None:
        if isinstance(error, ExhaustedError):
            return error
        if isinstance(error, ClassifiedError) and vars(error).get("kind") in ADVICE:
            return None
        if kind := _kind_of(error):
            return ExhaustedError(_describe(error), kind)
        if isinstance(error, BaseExceptionGroup):
            error = error.exceptions[0]
        else:
            error = error.__cause__ or error.__context__
    return None


def errno_in_text(text: str) -> int | None:
    """Return the errno of a shortage that a C library reports only as text."""
    return next((number for number in _KIND_OF_ERRNO if os.strerror(number) in text), None)


def _kind_of(error: BaseException) -> str | None:
    if isinstance(error, MemoryError):
        return "out-of-memory"
    if isinstance(error, BlockingIOError):
        return "too-many-processes" if _raising_file(error).endswith(_FORKING_FILES) else None
    if isinstance(error, OSError):
        return _KIND_OF_ERRNO.get(error.errno or 0)
    if isinstance(error, RuntimeError) and str(error) == _NO_THREAD:
        return "out-of-memory" if _is_memory_limited() else "too-many-processes"
    if isinstance(error, ImportError):  # The dynamic linker couldn't load an extension module.
        if _NO_MAPPING in str(error) and _is_memory_limited():
            return "out-of-memory"
        return _KIND_OF_ERRNO.get(errno_in_text(str(error)) or 0)
    return None


def _describe(error: BaseException) -> str:
    if isinstance(error, MemoryError):
        return "out of memory"
    if not isinstance(error, OSError) or not error.strerror:
        return str(error)
    if error.filename and error.errno in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG):
        return f"{error.filename}: {error.strerror}"
    return error.strerror


def _raising_file(error: BaseException) -> str:
    traceback, name = error.__traceback__, ""
    while traceback is not None:
        name = traceback.tb_frame.f_code.co_filename
        traceback = traceback.tb_next
    return name


def _is_memory_limited() -> bool:
    import resource  # The tutorial imports this module in a browser, which lacks `resource`.

    return resource.getrlimit(resource.RLIMIT_AS)[0] != resource.RLIM_INFINITY
