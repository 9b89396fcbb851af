"""The marks by which a data directory remembers that its node has run with tokens, a secret or TLS.

Each mark is an empty file, which can't be damaged and needs no disk block. Earlier releases leave the
marks in place, whereas they would drop a new field of the identity file.
"""

from __future__ import annotations

import os
from collections.abc import Collection
from pathlib import Path

from cluster.runtime.private_files import FILE_MODE
from cluster.runtime.storage.datadir import (
    StoreError,
    classify_os_error,
    ignore_full_disk,
    sync_directory,
)
from cluster.values.protection import PROTECTIONS, Protection


def _mark_path(path: Path, protection: Protection) -> Path:
    return path / f"requires-{protection}"


def require_marked_protections(
    path: Path, *, enabled: Collection[Protection], disabled: Collection[Protection]
) -> None:
    """Raise StoreError if the options turn a marked protection neither on nor off.

    Call this function before opening the store, so that a refused start leaves the directory unchanged.
    """
    forgotten = [
        options
        for protection, options in PROTECTIONS.items()
        if protection not in (*enabled, *disabled) and os.path.exists(_mark_path(path, protection))
    ]
    if not forgotten:
        return
    nouns = " and ".join(options.noun for options in forgotten)
    turn_on = " and ".join(options.on for options in forgotten)
    turn_off = " and ".join(options.off for options in forgotten)
    raise StoreError(
        f"{path} belongs to a node that has run with {nouns}. Start it with {turn_on}, as before. "
        f"To remove that protection on purpose, run the `node` command once with {turn_off}.",
        kind="protection-missing",
    )


def update_protection_marks(
    path: Path, *, enabled: Collection[Protection], disabled: Collection[Protection]
) -> None:
    """Mark a locked directory. A full disk doesn't prevent the start, and the next start tries again."""
    try:
        for protection in disabled:
            _mark_path(path, protection).unlink(missing_ok=True)
        with ignore_full_disk():
            for protection in enabled:
                _mark_path(path, protection).touch(FILE_MODE)
                sync_directory(path)
    except OSError as error:
        raise classify_os_error(path, error) from None
