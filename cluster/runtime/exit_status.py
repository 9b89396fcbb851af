"""The exit status of a node, which tells a service manager whether a restart can help."""

from __future__ import annotations

from typing import Final

from cluster.protocol.effects import Halt, HaltKind
from cluster.runtime.options import InvalidOptionsError
from cluster.runtime.storage.datadir import StoreError, StoreErrorKind
from cluster.util.errors import ExitStatus

EXIT_STOPPED: Final = 0
EXIT_TEMPORARY: Final = 1
EXIT_INVALID_OPTIONS: Final = 2
EXIT_PERMANENT: Final = 78
"""The status of a failure that an operator must resolve. It is `EX_CONFIG` of sysexits.h."""

TEMPORARY_HALTS: Final[frozenset[HaltKind]] = frozenset({"other", "old-version"})
"""The failed halts that a restart can resolve. In every other one, the node's name, options or data
conflict with the cluster.
"""
PERMANENT_STORE_ERRORS: Final[frozenset[StoreErrorKind]] = frozenset({
    "foreign-files", "identity-damaged", "other-cluster", "other-format", "other-node",
    "other-partitions", "protection-missing", "store-damaged",
})  # fmt: skip
"""The errors that are caused by the content of a data directory.

`older-copy` is omitted, because a marked directory exits with status 1 in every release. The halt that
creates the marker is permanent, so a service manager doesn't restart the node into that error.
"""


def exit_status_of(cause: Halt | Exception) -> ExitStatus:
    """Return the exit status of a node that has halted, or that an error prevented from starting."""
    if isinstance(cause, Halt):
        if not cause.failed:
            return EXIT_STOPPED
        return EXIT_TEMPORARY if cause.kind in TEMPORARY_HALTS else EXIT_PERMANENT
    if isinstance(cause, InvalidOptionsError):
        return EXIT_INVALID_OPTIONS
    if isinstance(cause, StoreError) and cause.kind in PERMANENT_STORE_ERRORS:
        return EXIT_PERMANENT
    return EXIT_TEMPORARY
