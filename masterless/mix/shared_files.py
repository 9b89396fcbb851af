"""Finds the changed files that the nodes share only because they run on one machine.

Such a file can return a write that no node has replicated. If the nodes report that they wrote a file,
it is shared if another node read it, wherever it is. The nodes miss the writes of other programs and
some writes of NIFs, so the project's directory is scanned too, and the path of such a file decides.

A log is never data, although its handler reads the file's status on every node. The content identifies
a log, because a write-ahead log often has the suffix `.log` too.
"""

from __future__ import annotations

import os
import re
import stat
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import chain, islice
from pathlib import Path
from typing import Final

from msgspec import Struct

from cluster.lab.beam.file_uses import FileUses
from cluster.util.grammar import counted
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
    """Some of the paths. A path in the project is relative to it."""

    def describe(self) -> str:
        return (
            f"{counted(self.count, 'file')} that the nodes share changed, such as "
            f"{self.examples[0]}. Those files only look replicated, because separate machines "
            "wouldn't share them. Give each node its own path, as with --env 'DATA_DIR=data/{node}', "
            "or use --shared-path for storage that the nodes share in production too."
        )


def _is_log(path: str) -> bool:
    try:
        with open(path, "rb") as file:
            return _LOG_ENTRY.match(file.read(_LOG_HEAD_BYTES)) is not None
    except OSError:
        return False


class SharedFileSearch:
    def __init__(
        self,
        project: Path,
        read_uses: Callable[[], FileUses],
        *,
        own_paths: Sequence[Path],
        exempt_paths: Sequence[Path],
    ) -> None:
        """Note the current files. The scan skips `own_paths`, to which masterless writes. No file in
        `exempt_paths` counts, nor one in `deps`, where libraries such as tzdata keep downloads.
        """
        self._project = project.resolve()
        self._read_uses = read_uses
        self._exempt_paths = [path.resolve() for path in (*exempt_paths, project / "deps")]
        self._own_paths = {str(path.resolve()) for path in own_paths}
        self._output_files: set[tuple[int, int]] = set()
        for descriptor in (1, 2):
            with suppress(OSError):
                status = os.fstat(descriptor)
                self._output_files.add((status.st_dev, status.st_ino))
        self._before = self._scan(read_uses())

    def find(self, nodes: Sequence[NodeId], node_paths: Sequence[str] = ()) -> SharedFiles | None:
        """Return the new and changed files that could hold data for several nodes. A file without
        a known writer belongs to one node if its path has that node's name, or starts with one of
        `node_paths`.
        """
        prefixes = tuple(os.path.realpath(self._project / path) for path in node_paths)
        changed: list[str] = []
        uses = self._read_uses()
        for path, version in self._scan(uses).items():
            is_unchanged = self._before.get(path) == version
            if is_unchanged or any(map(Path(path).is_relative_to, self._exempt_paths)):
                continue
            name = path.removeprefix(f"{self._project}{os.sep}")
            if path in uses.writers:
                is_shared = uses.is_read_by_another_node(path)
            else:
                has_one_owner = path.startswith(prefixes) or any(node in name for node in nodes)
                is_shared = not (has_one_owner or path.endswith(_EDITED_SUFFIXES))
            if is_shared and not _is_log(path):
                changed.append(name)
        if not changed:
            return None
        return SharedFiles(len(changed), sorted(changed)[:EXAMPLES_MAX])

    def _scan(self, uses: FileUses) -> dict[str, tuple[int, int]]:
        """Return the time of each regular file's last change, and its size."""
        versions: dict[str, tuple[int, int]] = {}
        for path in chain(uses.writers, islice(self._paths(), FILES_MAX)):
            with suppress(OSError):
                status = os.lstat(path)
                is_output = (status.st_dev, status.st_ino) in self._output_files
                if stat.S_ISREG(status.st_mode) and not is_output:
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
