"""Finds the files that change in the project's directory, which is every node's working directory.

Such a file can return a write that no node has replicated. Logs, source code and the files of a single
node can't. The content identifies a log, because a write-ahead log often has the suffix `.log` too.
"""

from __future__ import annotations

import os
import re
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
_TOOL_DIRECTORIES: Final = frozenset(
    {
        ".git",
        ".hg",
        ".jj",
        ".elixir_ls",
        ".expert",
        ".lexical",
        ".idea",
        "_build",
        "deps",
        "node_modules",
    }
)
_EDITED_SUFFIXES: Final = (".ex", ".exs", ".eex", ".heex", ".erl", ".hrl", ".swp")
"""The suffixes of the files that the user's editor can change during a check."""
_LEVEL: Final = rb"(?:debug|info|notice|warn|warning|error|critical|alert|emergency)"
_LOG_ENTRY: Final = re.compile(
    rb'\s*(?:[^\n\0]*\[%b\]|\d[\dT:.+Z-]+ %b:|=[A-Z]+ REPORT=|\{[^\n]*"(?:level|severity)": ?"%b")'
    % (_LEVEL, _LEVEL, _LEVEL),
    re.IGNORECASE,
)
"""The start of a log in the format of Elixir's Logger, of OTP's logger or of JSON."""
_LOG_HEAD_BYTES: Final = 4_096


class SharedFiles(Struct, frozen=True):
    count: int
    examples: list[str]
    """Some of the paths, relative to the project."""

    def describe(self) -> str:
        return (
            f"{counted(self.count, 'file')} changed in the nodes' shared working directory, such "
            f"as {self.examples[0]}. Those files only look replicated, because separate machines "
            "wouldn't share them. Give each node its own path, as with --env 'DATA_DIR=data/{node}'."
        )


def _is_log(path: str) -> bool:
    if not os.path.isfile(path):  # Opening a named pipe would block.
        return False
    try:
        with open(path, "rb") as file:
            return _LOG_ENTRY.match(file.read(_LOG_HEAD_BYTES)) is not None
    except OSError:
        return False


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

    def changed_files(
        self, nodes: Sequence[NodeId], node_paths: Sequence[str] = ()
    ) -> SharedFiles | None:
        """Return the new and changed files that could hold data for several nodes. A file belongs to
        one node if its path has that node's name, or starts with one of `node_paths`.
        """
        prefixes = tuple(os.path.realpath(self._project / path) for path in node_paths)
        changed: list[str] = []
        for path, version in self._scan().items():
            if self._before.get(path) == version:
                continue
            relative = os.path.relpath(path, self._project)
            has_one_owner = path.startswith(prefixes) or any(node in relative for node in nodes)
            if not (has_one_owner or path.endswith(_EDITED_SUFFIXES) or _is_log(path)):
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
