"""Reads the lists in which `file_uses.exs` records the paths that each node has used."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path

from cluster.values.members import NodeId


class FileUses:
    """The nodes that have read and written each path. The paths are absolute, without symbolic links."""

    def __init__(self, project: Path, lists: Mapping[NodeId, Path]) -> None:
        self.writers: dict[str, set[NodeId]] = {}
        self._readers: dict[str, set[NodeId]] = {}
        self._listers: dict[str, set[NodeId]] = {}
        by_access = {"write": self.writers, "read": self._readers, "list": self._listers}
        for node, file in lists.items():
            *records, _unfinished = os.fsdecode(file.read_bytes()).split("\0")
            for record in set(records):
                access, _, path = record.partition(" ")
                # An invalid path can contain a zero byte, and a killed node can leave half a record.
                if access in by_access:
                    real_path = os.path.realpath(project / path)
                    by_access[access].setdefault(real_path, set()).add(node)

    def is_read_by_another_node(self, path: str) -> bool:
        """Return whether a node has read a file that another node wrote, or has listed its name."""
        readers = self._readers.get(path, set()) | self._listers.get(os.path.dirname(path), set())
        return any(readers - {writer} for writer in self.writers[path])
