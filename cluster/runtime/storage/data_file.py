"""Opening of the LMDB file, and the errors that prevent it."""

from __future__ import annotations

import errno
import logging
import os
from contextlib import suppress
from pathlib import Path
from typing import Final

import lmdb
from lmdb.verify import VerifyError, verify

from cluster.runtime.exhaustion import errno_in_text
from cluster.runtime.private_files import FILE_MODE
from cluster.runtime.storage.datadir import (
    DATA_FILE,
    StoreError,
    classify_os_error,
    has_room_for,
    unusable_directory_error,
)
from cluster.runtime.storage.lock_file import prepare_lock_file
from cluster.runtime.storage.prefetch import prefetch

DAMAGE_ERRORS: Final = (lmdb.CorruptedError, lmdb.PageNotFoundError, lmdb.InvalidError)
"""The errors with which LMDB reports a damaged page or file header."""
NEW_FILE_BYTES: Final = 1 << 18
"""Space for an empty database, in bytes. Without it, LMDB can crash or leave half a header."""


def extend_truncated_file(path: Path, env: lmdb.Environment) -> None:
    """Extend a truncated LMDB file if only unused pages are missing. Raise `lmdb.CorruptedError` if
    pages with data are missing.

    LMDB doesn't write free pages at the end of its file, so a short file can be intact. But LMDB
    aborts the process when it follows a reference to a page that is missing or filled with zeros.
    If the last page is missing or zeroed, this function therefore verifies the file in Python
    first, which reads the whole file.
    """
    file, page_bytes = path / DATA_FILE, env.stat()["psize"]
    last_page_at = env.info()["last_pgno"] * page_bytes
    with file.open("rb") as opened:
        last_page = os.pread(opened.fileno(), page_bytes, last_page_at)
    if len(last_page) == page_bytes and any(last_page):
        return
    if problem := find_damage(path):
        env.close()
        raise lmdb.CorruptedError(problem)
    if len(last_page) < page_bytes:
        os.truncate(file, last_page_at + page_bytes)


def verify_after_crash(path: Path) -> None:
    """Raise `StoreError` if the data file is damaged."""
    try_verify_file(path, "the previous process crashed")


def try_verify_file(path: Path, occasion: str) -> bool:
    """Raise `StoreError` if the data file is damaged, and return False if it is missing or empty.
    LMDB doesn't open the file for this check. The log gives `occasion` as the reason for it.
    """
    file = path / DATA_FILE
    try:
        size = file.stat().st_size if file.exists() else 0
        if not size:
            return False
        logging.getLogger("masterless").warning(
            "%s; verifying %s (%.1f MB)", occasion, file, size / 1e6
        )
        if find_damage(path):
            raise _damaged_file_error(path)
    except OSError as error:
        raise classify_os_error(path, error) from None
    return True


def reject_empty_file(path: Path) -> None:
    """Raise `StoreError` if the data file was truncated to zero bytes, which LMDB would open as a
    new database.
    """
    if _is_empty(path / DATA_FILE):
        raise _damaged_file_error(path)


def _is_empty(file: Path) -> bool:
    try:
        return file.stat().st_size == 0
    except OSError:
        return False  # The file is missing, or opening it will report the error.


def find_damage(path: Path) -> str:
    """Read every page that is in use, and describe the first problem. Return "" if there is none."""
    try:
        problems = verify(str(path))
    except VerifyError as error:
        return str(error)
    except OSError as error:
        if error.errno != errno.EIO:
            raise
        return str(error)  # Through LMDB's memory map, an unreadable sector causes SIGBUS.
    return problems[0] if problems else ""


def _damaged_file_error(path: Path) -> StoreError:
    return StoreError(
        f"{path / 'data.mdb'} is damaged, so the node cannot start from it. To rebuild the node "
        "from the other replicas, rename the file to data.mdb.damaged, and restart the node with "
        "--join and the gossip address of a running node (`up` does that automatically). Keep the "
        "file until `status` reports a healthy cluster. If no other node has the data, restore a "
        "backup instead.",
        kind="store-damaged",
    )


def classify_lmdb_error(path: Path, error: lmdb.Error) -> StoreError:
    """Convert an LMDB exception to a `StoreError`. LMDB provides the errno only in the message
    text.
    """
    text = str(error)
    if isinstance(error, DAMAGE_ERRORS):
        return _damaged_file_error(path)
    for number in (errno.ENOSPC, errno.EACCES, errno.EPERM, errno.EROFS):
        if os.strerror(number) in text:
            return classify_os_error(path, OSError(number, text))
    return unusable_directory_error(f"Cannot open the store in {path}: {text}")


def open_lmdb_and_tables(
    path: Path, *, flushes: bool = True
) -> tuple[lmdb.Environment, lmdb._Database, lmdb._Database, lmdb._Database]:
    """Open the data file, and return it with its tables of records, hints and metadata. If `flushes`
    is false, a commit ends in the operating system's cache.
    """
    on_disk = path / DATA_FILE
    try:
        used = on_disk.stat().st_size if on_disk.exists() else 0
        if not used and not has_room_for(path, NEW_FILE_BYTES):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        prepare_lock_file(path)
        prefetch(on_disk)
        env = lmdb.Environment(
            str(path),
            map_size=max(MAP_BYTES, used * 2),
            max_dbs=3,
            max_spare_txns=4,
            mode=FILE_MODE,
            readahead=False,
            sync=flushes,
        )
        extend_truncated_file(path, env)
        return env, env.open_db(b"records"), env.open_db(b"hints"), env.open_db(b"meta")
    except OSError as error:
        raise classify_os_error(path, error) from None
    except lmdb.Error as error:
        if _is_empty(on_disk):
            # LMDB couldn't write the header. The next start must not treat that as damage.
            with suppress(OSError):
                on_disk.unlink()
        number = errno_in_text(str(error))
        cause = OSError(number, str(error)) if number else None
        raise classify_lmdb_error(path, error) from cause


MAP_BYTES: Final = 1 << 30
"""Initial size of the memory map, which uses address space but no disk space. It doubles when full.
"""
