"""Resource limits, durable writes and birth times, which differ between Linux and macOS."""

from __future__ import annotations

import errno
import fcntl
import os
import struct
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

OPEN_FILES_WANTED: Final = 4_096
"""Desired limit on open files, which covers all connections of a node, of the web dashboard, or
of a Mix project with 30 nodes. The default on macOS is 256.
"""
_UNSUPPORTED: Final = (errno.ENOTSUP, errno.EOPNOTSUPP, errno.EINVAL, errno.ENOTTY)
_AT_FDCWD: Final = -100
_STATX_BTIME: Final = 0x800
_STATX: Final = struct.Struct("=I76xqI164x")
"""Linux's `struct statx`, reduced to `stx_mask` and the seconds and nanoseconds of `stx_btime`."""


def lower_soft_limit(resource_id: int, value: int) -> None:
    """Lower a soft limit to `value` if the system allows it. macOS rejects limits on memory."""
    import resource  # The tutorial imports this module in a browser, which lacks `resource`.

    with suppress(OSError, ValueError):
        soft, hard = resource.getrlimit(resource_id)
        if soft == resource.RLIM_INFINITY or soft > value:
            resource.setrlimit(resource_id, (value, hard))


def open_file_limit() -> int:
    import resource

    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return sys.maxsize if soft == resource.RLIM_INFINITY else soft


def raise_open_file_limit() -> None:
    """Raise the soft limit on open files to `OPEN_FILES_WANTED`, as far as the hard limit allows."""
    import resource

    with suppress(OSError, ValueError):
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        unlimited = hard == resource.RLIM_INFINITY
        wanted = OPEN_FILES_WANTED if unlimited else min(OPEN_FILES_WANTED, hard)
        if soft != resource.RLIM_INFINITY and soft < wanted:
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def sync_to_disk(descriptor: int) -> None:
    """Make a file or a directory durable. Raises `OSError`.

    On macOS, `fsync` leaves the data in the drive's cache, and only `F_FULLFSYNC` flushes that cache.
    Some file systems don't support it. LMDB uses `F_FULLFSYNC` for its own file.
    """
    full_sync: int | None = getattr(fcntl, "F_FULLFSYNC", None)
    if full_sync is not None:
        try:
            fcntl.fcntl(descriptor, full_sync)
        except OSError as error:
            if error.errno not in _UNSUPPORTED:
                raise
        else:
            return
    os.fsync(descriptor)


def birth_time_ns(file: Path) -> int | None:
    """Return when a file was created, in nanoseconds since 1970, or None if that is unknown."""
    if sys.platform == "linux":
        born_ns = _linux_birth_time_ns(file)
    else:
        try:
            born_ns = int(getattr(file.stat(), "st_birthtime", 0) * 1e9)
        except OSError:
            return None
    return born_ns if born_ns > 0 else None


def _linux_birth_time_ns(file: Path) -> int:
    """Return the birth time that `statx` reports, or 0. Python's `os.stat` omits it on Linux."""
    try:
        import ctypes  # Some builds of Python lack this module.

        statx = ctypes.CDLL(None).statx
    except (ImportError, OSError, AttributeError):
        return 0
    result = ctypes.create_string_buffer(_STATX.size)
    if statx(_AT_FDCWD, os.fsencode(file), 0, _STATX_BTIME, result) != 0:
        return 0
    mask, seconds, nanoseconds = _STATX.unpack(result.raw)
    return seconds * 10**9 + nanoseconds if mask & _STATX_BTIME else 0
