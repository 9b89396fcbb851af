"""The unused space that a node keeps in its data file, so that it can delete keys on a full disk.

LMDB never changes a page in place, so even a delete needs unused pages. Each commit therefore extends
the file until `RESERVE_BYTES` of it belong to no table. If the file can't grow, the store rejects
the commits that would fill those pages with values.

The reserve is not a separate file. Another program could take the space that such a file releases,
and LMDB would never return that space, because its file doesn't shrink.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path
from typing import Final

import lmdb

from cluster.runtime.storage.datadir import DATA_FILE, classify_os_error
from cluster.runtime.storage.layout import StoredRecord

RESERVE_BYTES: Final = 1 << 20
GROWTH_BYTES: Final = 1 << 16
"""Number of bytes by which the file grows in one step."""


def bytes_to_keep(rows: Iterable[StoredRecord | None]) -> int:
    """Return the part of the reserve that a commit of these records must leave unused.

    A tombstone can be larger than the value that it replaces. Tombstones therefore get only half of
    the reserve, and the rest remains for metadata and for the commits that free pages.
    """
    stored = [row for row in rows if row is not None]
    if not stored:
        return 0
    if all(row.is_tombstone for row in stored):
        return RESERVE_BYTES // 2
    return RESERVE_BYTES


class Reserve:
    """The unused pages of an open data file. Only the commit thread changes this object."""

    def __init__(
        self, path: Path, env: lmdb.Environment, tables: tuple[lmdb._Database, ...]
    ) -> None:
        self._tables = tables
        with env.begin() as txn:
            self._used_bytes = self._measure_tables(txn)
        try:
            self._descriptor = os.open(path / DATA_FILE, os.O_WRONLY | os.O_APPEND | os.O_CLOEXEC)
        except OSError as error:
            raise classify_os_error(path, error) from None
        self._file_bytes = os.fstat(self._descriptor).st_size

    def close(self) -> None:
        os.close(self._descriptor)

    @property
    def file_bytes(self) -> int:
        """The size of the data file at the latest commit."""
        return self._file_bytes

    def reusable_bytes(self) -> int:
        """Return the space in the file that new values can use, which excludes the reserve."""
        return max(0, self._file_bytes - self._used_bytes - RESERVE_BYTES)

    def make_room(self, txn: lmdb.Transaction, rows: Iterable[StoredRecord | None]) -> int:
        """Extend the file for a transaction that has written `rows`, and return the size of its
        tables. Raise OSError if the transaction must not be committed.
        """
        used_bytes = self._measure_tables(txn)
        self._file_bytes = os.fstat(self._descriptor).st_size
        try:
            while self._file_bytes < used_bytes + RESERVE_BYTES:
                self._file_bytes += os.write(self._descriptor, bytes(GROWTH_BYTES))
        except OSError as error:
            adds_pages = used_bytes > self._used_bytes
            if adds_pages and self._file_bytes - used_bytes < bytes_to_keep(rows):
                raise OSError(f"{DATA_FILE}: {error.strerror}") from error
        return used_bytes

    def record_commit(self, used_bytes: int) -> None:
        """Record that the transaction for which `make_room` returned `used_bytes` is durable."""
        self._used_bytes = used_bytes

    def _measure_tables(self, txn: lmdb.Transaction) -> int:
        size = 0
        for table in self._tables:
            stat = txn.stat(table)
            pages = stat["branch_pages"] + stat["leaf_pages"] + stat["overflow_pages"]
            size += pages * stat["psize"]
        return size
