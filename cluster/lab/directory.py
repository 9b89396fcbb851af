"""A lab's directory, and the files in it that let other commands find or reopen the cluster."""

from __future__ import annotations

import os
import re
import tempfile
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from time import monotonic_ns
from typing import Final

from cluster.lab.lab_facts import LabError
from cluster.runtime.exhaustion import TEMPORARY_SPACE_ADVICE
from cluster.util.atomic_files import replace_atomically
from cluster.util.input_limits import METADATA_FILE_BYTES_MAX, parse_json, read_file

PREFIX: Final = "masterless-"
ADDRESSES_FILE: Final = "windows"
"""Name of the file that lists the HTTP addresses of the lab's initial nodes, one per line."""
MEMBERS_FILE: Final = "members"
"""Name of the file that lists the nodes that haven't left the cluster, one per line."""
_IDENTITY_FILE: Final = "node.json"
_IDENTITY_FILES: Final = f"n*/{_IDENTITY_FILE}"


def unique_temp_path() -> Path:
    """Return a unique temporary path. The caller creates it after registering it for cleanup.

    The path contains no symbolic link, because Mix computes its relative links from the text.
    """
    try:
        parent = Path(tempfile.gettempdir()).resolve()
    except FileNotFoundError:
        message = f"Every temporary directory is full or read-only. {TEMPORARY_SPACE_ADVICE}"
        raise LabError(message, kind="disk-full") from None
    return parent / f"{PREFIX}{os.getpid()}-{monotonic_ns():x}"


def write_http_addresses(root: Path, addresses: Iterable[str]) -> None:
    (root / ADDRESSES_FILE).write_text(
        "".join(f"{address}\n" for address in addresses), encoding="ascii"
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


def is_node_directory(path: Path) -> bool:
    """Return whether `path` is the data directory of a single node, and not that of a cluster."""
    return os.path.isfile(path / _IDENTITY_FILE) and not any(path.glob(_IDENTITY_FILES))


def stored_cluster_name(root: Path) -> str:
    """Return the name of the cluster whose data is in `root`, or "" if there is none."""
    for file in sorted(root.glob(_IDENTITY_FILES)):
        with suppress(OSError, ValueError, KeyError, TypeError):  # The node reports a damaged file.
            return str(parse_json(read_file(file, METADATA_FILE_BYTES_MAX))["cluster"])
    return ""


def write_members(root: Path, names: Iterable[str]) -> None:
    """Replace the list of members atomically. A full disk leaves the previous list."""
    with suppress(OSError), replace_atomically(root / MEMBERS_FILE) as temporary:
        temporary.write_text("".join(f"{name}\n" for name in names), encoding="ascii")


def stored_node_numbers(cluster_dir: Path) -> list[int]:
    """Return the numbers of the members in `cluster_dir`, in order. Without a readable list of members, every
    node that has a data directory counts.
    """
    try:
        names = read_file(cluster_dir / MEMBERS_FILE, METADATA_FILE_BYTES_MAX).decode().split()
    except (OSError, ValueError):
        names = [file.parent.name for file in cluster_dir.glob(_IDENTITY_FILES)]
    return sorted({int(name[1:]) for name in names if re.fullmatch(r"n[0-9]{1,9}", name)})
