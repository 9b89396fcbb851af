"""Atomic replacement of a file, so that a failed write leaves the previous content."""

from __future__ import annotations

import os
from collections.abc import Generator
from contextlib import contextmanager, suppress
from pathlib import Path


@contextmanager
def replace_atomically(path: Path, temporary: Path | None = None) -> Generator[Path]:
    """Yield a temporary path for the caller to write, and then rename that file to `path`.

    The caller creates the file, and so chooses its permissions. By default, the file has a random
    name in the directory of `path`. It is deleted after any exception, including Ctrl-C. The data
    isn't synced, so a power failure can lose it.
    """
    if temporary is None:
        temporary = path.with_name(f".masterless-{os.urandom(8).hex()}.part")
    try:
        yield temporary
        os.replace(temporary, path)
    except BaseException:
        with suppress(OSError):
            temporary.unlink()
        raise
