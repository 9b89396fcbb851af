"""Finds the files that change in the project's directory, which is every node's working directory."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Final

from msgspec import Struct

from cluster.observe.view.format import counted
from cluster.values.members import NodeId

FILES_MAX: Final = 200_000
"""The largest number of files that one scan visits."""
EXAMPLES_MAX: Final = 3
_TOOL_DIRECTORIES: Final = frozenset({".git", ".elixir_ls", "deps", "node_modules"})


class SharedFiles(Struct, frozen=True):
    count: int
    examples: list[str]
    """Some of the paths, relative to the project."""

    def describe(self) -> str:
        return (
            f"{counted(self.count, 'file')} changed in the nodes' shared working directory, such "
            f"as {self.examples[0]}. Those files only look replicated, because separate machines "
            "wouldn't share them."
        )


class WorkingDirectory:
    def __init__(self, project: Path, own_paths: Sequence[Path]) -> None:
        """Note the current files. `own_paths` are files and directories that masterless writes."""
        self._project = project.resolve()
        self._own_paths = {str(path.resolve()) for path in own_paths}
        self._output_files: set[tuple[int, int]] = set()
        for descriptor in (1, 2):
            with suppress(OSError):
                status = os.fstat(descriptor)
                self._output_files.add((status.st_dev, status.st_ino))
        self._before = self._scan()

    def changed_files(self, nodes: Sequence[NodeId]) -> SharedFiles | None:
        """Return the new and changed files, except those in a directory named after a node."""
        changed: list[str] = []
        for path, version in self._scan().items():
            if self._before.get(path) == version:
                continue
            relative = os.path.relpath(path, self._project)
            if not any(node in os.path.dirname(relative) for node in nodes):
                changed.append(relative)
        if not changed:
            return None
        return SharedFiles(len(changed), sorted(changed)[:EXAMPLES_MAX])

    def _scan(self) -> dict[str, tuple[int, int]]:
        """Return the time of each file's last change, and its size."""
        versions: dict[str, tuple[int, int]] = {}
        for path in islice(self._paths(), FILES_MAX):
            with suppress(OSError):
                status = os.lstat(path)
                if (status.st_dev, status.st_ino) not in self._output_files:
                    versions[path] = (status.st_ctime_ns, status.st_size)
        return versions

    def _paths(self) -> Iterator[str]:
        for directory, subdirectories, files in os.walk(self._project):
            subdirectories[:] = [
                name
                for name in sorted(subdirectories)
                if name not in _TOOL_DIRECTORIES
                and os.path.join(directory, name) not in self._own_paths
            ]
            for name in sorted(files):
                if (path := os.path.join(directory, name)) not in self._own_paths:
                    yield path
