"""Explains why the machine can't run a local cluster.

A node's own advice is about the options of `masterless node`. A lab chooses those options for its
user, so it replaces that advice.
"""

from __future__ import annotations

import re
import shutil
from collections.abc import Generator
from contextlib import contextmanager
from math import comb
from pathlib import Path
from typing import Final

from cluster.lab.lab_facts import LabError
from cluster.runtime.exhaustion import (
    ADVICE,
    DATA_SPACE_ADVICE,
    TEMPORARY_SPACE_ADVICE,
    ExhaustedError,
    find_exhaustion,
)
from cluster.runtime.system import open_file_limit, raise_open_file_limit

BASE_FILES: Final = 16
FILES_PER_NODE: Final = 7
"""Open files for a node's pipes and for the connections of the dashboard and the workload."""
FILES_PER_RELAY: Final = 4
"""Open files for a relayed link: a listening socket and a connection for each of its two nodes."""
_KIND_OF_ERLANG_OUTPUT: Final = {
    r"Failed to create .*thread|Cannot fork": "too-many-processes",
    r"Failed to create super carrier|Cannot (re)?allocate": "out-of-memory",
    r"\bemfile\b|too many open files": "too-many-files",
    r"\benospc\b|no space left on device": "disk-full",
}


def require_open_files(node_count: int, *, relays_links: bool = False) -> None:
    """Raise the limit on open files if a cluster needs that, or raise `LabError`.

    A shortage that appeared later would look like a failure of the nodes.
    """
    count = BASE_FILES + node_count * FILES_PER_NODE
    if relays_links:
        count += comb(node_count, 2) * FILES_PER_RELAY
    if open_file_limit() < count:
        raise_open_file_limit()
    if (limit := open_file_limit()) < count:
        reason = f"This cluster needs about {count} open files, but the limit is {limit}."
        raise LabError(f"{reason} {ADVICE['too-many-files']}", kind="too-many-files")


def erlang_shortage_advice(output: str, root: Path) -> str | None:
    """Return advice if an Erlang VM failed for lack of a resource. `root` contains its log."""
    if root.exists() and not shutil.disk_usage(root).free:  # The VM couldn't even log the reason.
        return _full_temporary_directory_message(root)
    for pattern, kind in _KIND_OF_ERLANG_OUTPUT.items():
        if re.search(pattern, output, re.IGNORECASE):
            return ADVICE[kind]
    return None


def _full_temporary_directory_message(root: Path) -> str:
    return f"The temporary directory {root.parent} is full. {TEMPORARY_SPACE_ADVICE}"


@contextmanager
def explain_shortages(root: Path, *, is_temporary: bool) -> Generator[None]:
    """Convert a shortage into a `LabError` with advice. `root` is the lab's directory."""
    try:
        yield
    except Exception as error:
        cause = find_exhaustion(error) or error
        if not isinstance(cause, LabError | ExhaustedError):
            raise
        if cause.kind == "disk-full" and is_temporary:
            message = _full_temporary_directory_message(root)
        elif cause.kind == "disk-full":
            message = f"The disk that contains {root} is full. {DATA_SPACE_ADVICE}"
        elif isinstance(cause, ExhaustedError):
            message = f"Cannot start a node: {cause}"
        else:
            raise
        raise LabError(message, kind=cause.kind) from None
