"""A lab's temporary directory, and the file in it that lets other commands find the cluster."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterable
from pathlib import Path
from time import monotonic_ns
from typing import Final

PREFIX: Final = "masterless-"
ADDRESSES_FILE: Final = "windows"
"""Name of the file that lists the HTTP addresses of the lab's initial nodes, one per line."""


def fresh_directory() -> Path:
    """Return a unique temporary path. The caller creates it after registering it for cleanup."""
    return Path(tempfile.gettempdir()) / f"{PREFIX}{os.getpid()}-{monotonic_ns():x}"


def write_http_addresses(root: Path, windows: Iterable[str]) -> None:
    (root / ADDRESSES_FILE).write_text(
        "".join(f"{address}\n" for address in windows), encoding="ascii"
    )


def running_http_addresses() -> list[str]:
    """Return the HTTP addresses of the nodes in all local clusters that this user is running."""
    addresses: list[str] = []
    for file in sorted(Path(tempfile.gettempdir()).glob(f"{PREFIX}*/{ADDRESSES_FILE}")):
        try:
            addresses += file.read_text(encoding="ascii").split()
        except (OSError, ValueError):
            continue  # The file belongs to another user or was just removed.
    return addresses
