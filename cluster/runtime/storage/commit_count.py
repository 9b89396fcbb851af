"""The commit count by which peers compare the copies of a data directory (`cluster.protocol.membership.disks`).

The count is LMDB's transaction number, minus the commits of the starts that no peer admitted. Before
the first such commit of a start, the identity file records the count, which then stays fixed. The
first commit after an admission releases it, so that all commits of that start count.

A directory of an earlier release lacks these fields, so its count is the transaction number itself.
"""

from __future__ import annotations

import os
import threading
from contextlib import suppress
from pathlib import Path

import lmdb
from msgspec.structs import replace

from cluster.runtime.storage.data_file import find_damage
from cluster.runtime.storage.datadir import (
    DATA_FILE,
    NodeIdentity,
    StoreError,
    persist_boot_epoch,
    read_identity,
    write_identity,
)


class CommitCount:
    """The commit count of an open data directory. `transaction` is the number of its latest commit."""

    def __init__(self, path: Path, identity: NodeIdentity, transaction: int) -> None:
        self._path = path
        self._identity = identity
        self._lock = threading.Lock()
        """Lock of the identity file, which both the commit thread and the event loop can write."""
        self._uncounted = identity.uncounted_commits
        if identity.fixed_commit_count:
            self._uncounted = max(self._uncounted, transaction - identity.fixed_commit_count)
        self._transaction_at_start = transaction

    def after(self, transaction: int) -> int:
        """Return the count that includes the commits up to this transaction."""
        if self._identity.fixed_commit_count:
            transaction = self._transaction_at_start
        return max(1, transaction - self._uncounted)

    def fix(self) -> None:
        """Exclude the following commits from the count. Raise OSError if that can't be recorded."""
        if not self._identity.fixed_commit_count:
            self._save(fixed_commit_count=self.after(self._transaction_at_start))

    def release(self) -> None:
        """Count all commits of this start. After a write error, the count stays fixed."""
        if self._identity.fixed_commit_count:
            with suppress(OSError):
                self._save(fixed_commit_count=0)

    def record_used_boot_epoch(self, epoch: int) -> None:
        """Persist a higher boot epoch without changing the count."""
        with self._lock:
            self._identity = replace(self._identity, epoch=epoch)
            persist_boot_epoch(self._path, self._identity, epoch)

    def _save(self, *, fixed_commit_count: int) -> None:
        with self._lock:
            identity = replace(
                self._identity,
                uncounted_commits=self._uncounted,
                fixed_commit_count=fixed_commit_count,
            )
            write_identity(self._path, identity)
            self._identity = identity


def read_commit_count(directory: str) -> int:
    """Return the commit count of a stopped node's data directory, without changing the directory.
    Raise `StoreError` unless the directory has an intact database.
    """
    path = Path(directory)
    file = path / DATA_FILE
    try:
        if not file.is_file():
            message = f"{file} does not exist. Specify a directory that a node has had as --data."
            raise StoreError(message, kind="not-a-directory")
        if find_damage(path):
            message = f"{file} is damaged, or a running node is changing it. Compare intact copies of a stopped node."
            raise StoreError(message, kind="store-damaged")
        with lmdb.open(os.fsencode(path), readonly=True, lock=False, create=False) as database:
            transaction = database.info()["last_txnid"]
    except (OSError, lmdb.Error) as error:
        raise StoreError(f"cannot read {file}: {error}.", kind="directory-unusable") from None
    identity = read_identity(path)
    if identity is None:
        return transaction
    return CommitCount(path, identity, transaction).after(transaction)
