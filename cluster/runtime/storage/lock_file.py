"""Preparation of LMDB's lock file for Btrfs.

Every transaction, even a read, changes that file through a memory map. Btrfs needs a new block for
such a change, and on a full disk the kernel can report the failure only with SIGBUS. A file with the
attribute that `chattr +C` sets is overwritten in place, unless a snapshot shares its blocks. The
data file doesn't get the attribute, because it would lose the file system's checksums.
"""

from __future__ import annotations

import fcntl
import os
import struct
import sys
from pathlib import Path
from typing import Final

from cluster.runtime.private_files import open_private
from cluster.runtime.storage.datadir import LMDB_LOCK_FILE

LMDB_LOCK_BYTES: Final = 8_192

# FS_IOC_GETFLAGS, FS_IOC_SETFLAGS and FS_NOCOW_FL of Linux on x86-64 and ARM64.
_GET_FLAGS: Final = 0x80086601
_SET_FLAGS: Final = 0x40086602
_NO_COPY_ON_WRITE: Final = 0x00800000


def prepare_lock_file(path: Path) -> None:
    """Give the lock file blocks that can be overwritten on a full disk, or raise OSError if they
    don't fit. Call this before LMDB opens the directory.
    """
    if not _can_disable_copy_on_write(path):
        return
    with open(path / LMDB_LOCK_FILE, "ab", opener=open_private) as file:
        try:
            # LMDB also resets the file only if it gets this lock.
            fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB, 1)
        except BlockingIOError:
            return  # Another program, such as a backup, has mapped the file.
        file.truncate(0)  # Only an empty file accepts the attribute.
        _disable_copy_on_write(file.fileno())
        file.write(bytes(LMDB_LOCK_BYTES))
        file.flush()
        os.fsync(file.fileno())


def _can_disable_copy_on_write(path: Path) -> bool:
    if sys.platform != "linux":
        return False
    try:
        with open(os.open(path, os.O_TMPFILE | os.O_WRONLY, 0o600), "wb") as probe:
            _disable_copy_on_write(probe.fileno())
            return bool(_read_flags(probe.fileno()) & _NO_COPY_ON_WRITE)
    except OSError:
        return False


def _disable_copy_on_write(descriptor: int) -> None:
    flags = _read_flags(descriptor) | _NO_COPY_ON_WRITE
    fcntl.ioctl(descriptor, _SET_FLAGS, struct.pack("I4x", flags))


def _read_flags(descriptor: int) -> int:
    return struct.unpack("I4x", fcntl.ioctl(descriptor, _GET_FLAGS, bytes(8)))[0]
