"""The permissions of a node's data and log, which only their owner may access.

Each file gets its mode when it is created, because a descriptor that another user has opened
survives a later `chmod`. The process's umask stays unchanged, because the code of rooms inherits it.

Existing files can come from an earlier release or from a backup, so they are tightened too. A node
keeps running if that fails, as it does for a file of another user or on FAT.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path
from typing import Final

FILE_MODE: Final = 0o600
DIRECTORY_MODE: Final = 0o700
_GROUP_AND_OTHERS: Final = stat.S_IRWXG | stat.S_IRWXO


def open_private(path: str | Path, flags: int) -> int:
    """Open a file like `os.open`, and create it as a private file. This is also an opener for `open`."""
    return os.open(path, flags, FILE_MODE)


def tighten_open_file(descriptor: int) -> None:
    """Make a regular file private, if this process may do so. A device or a pipe stays unchanged."""
    with suppress(OSError):
        mode = os.fstat(descriptor).st_mode
        if stat.S_ISREG(mode) and mode & _GROUP_AND_OTHERS:
            os.fchmod(descriptor, _private_mode(mode))


def tighten_file(path: str | Path) -> None:
    """Make a regular file private, if it exists. A symbolic link is never followed, because another
    user could point it at any file.
    """
    with suppress(OSError):
        if not stat.S_ISREG(os.lstat(path).st_mode):
            return
        descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
        tighten_open_file(descriptor)
        os.close(descriptor)


def tighten_directory(path: Path, file_names: Collection[str]) -> None:
    """Make the named files in a directory private, including copies such as NAME.old, and the
    directory itself if this user owns it.

    The sticky bit marks a directory that users share, such as /tmp. That directory and the files of
    other users in it stay unchanged, even for root.
    """
    user = os.geteuid()
    with suppress(OSError):
        directory = path.stat()
        is_shared = bool(directory.st_mode & stat.S_ISVTX)
        for file in path.iterdir():
            is_named = any(f"{file.name}.".startswith(f"{name}.") for name in file_names)
            with suppress(FileNotFoundError):
                if is_named and (not is_shared or file.lstat().st_uid == user):
                    tighten_file(file)
        if directory.st_uid == user and not is_shared and directory.st_mode & _GROUP_AND_OTHERS:
            path.chmod(_private_mode(directory.st_mode))


def _private_mode(mode: int) -> int:
    return stat.S_IMODE(mode) & ~_GROUP_AND_OTHERS
