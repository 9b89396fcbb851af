"""Old functions that return the message of a storage error."""

from __future__ import annotations

from pathlib import Path

import lmdb

from cluster.runtime.storage.data_file import classify_lmdb_error
from cluster.runtime.storage.datadir import (
    classify_os_error,
)


def explain_lmdb_error(path: Path, error: lmdb.Error) -> str:
    """Return the message for an error that prevents opening the store."""
    return str(classify_lmdb_error(path, error))


def explain_os_error(path: Path, error: OSError) -> str:
    """Return a user-facing error message for a failed file operation in the data directory."""
    return str(classify_os_error(path, error))
