"""Keeps a forked child away from the connections and pipes of its parent.

A child inherits every file descriptor. If it read from an inherited connection, it would take a
response that is meant for the parent. If it shut the connection down, the parent would lose it too.
If it only kept a pipe open, the process at the other end would never see the end of its input.

In the child, each registered descriptor therefore refers to the null device. It isn't closed, because
its owner still closes it later, and the number might belong to another file by then.
"""

from __future__ import annotations

import os
from typing import Protocol, TypeVar
from weakref import WeakSet


class File(Protocol):
    def fileno(self) -> int: ...


F = TypeVar("F", bound=File)
_files: WeakSet[File] = WeakSet()


def disable_after_fork(file: F) -> F:
    """Make a socket or pipe unusable in processes that are forked later, and return it."""
    _files.add(file)
    return file


def _disable_inherited_fds() -> None:
    for file in _files:
        try:
            descriptor = file.fileno()
            os.fstat(descriptor)
        except (OSError, ValueError):
            continue  # The file is closed.
        null = os.open(os.devnull, os.O_RDWR)
        os.dup2(null, descriptor, inheritable=False)
        os.close(null)
    _files.clear()


os.register_at_fork(after_in_child=_disable_inherited_fds)
