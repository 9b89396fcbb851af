"""Resource limits and durable writes, which differ between Linux and macOS."""

from __future__ import annotations

import errno
import fcntl
import os
import sys
from contextlib import suppress
from typing import Final

OPEN_FILES_WANTED: Final = 4_096
"""Desired limit on open files, which covers all connections of a node, of the web dashboard, or
of a Mix project with 30 nodes. The default on macOS is 256.
"""
_UNSUPPORTED: Final = (errno.ENOTSUP, errno.EOPNOTSUPP, errno.EINVAL, errno.ENOTTY)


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
