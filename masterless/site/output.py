"""Writes the site to a directory, without replacing or deleting any file that a build didn't write."""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import Final

from cluster.util.atomic_files import replace_atomically
from masterless.cli.errors import EXIT_USAGE, CommandError
from masterless.site.vendor import FilesByPath

RECORD: Final = ".masterless-site"
"""The file that lists the hash and the path of each file that was written, like `sha256sum`."""
NO_JEKYLL: Final = ".nojekyll"
"""The file that makes GitHub Pages serve the files unchanged. Its content doesn't matter."""


def _checksum_line(name: str, data: bytes) -> str:
    return f"{sha256(data).hexdigest()}  {name}\n"


def _generated_file_checksums(directory: Path) -> dict[str, str]:
    """Return the entries of the files that a build wrote, and that have not changed since."""
    record, own = directory / RECORD, dict[str, str]()
    lines = record.read_text("utf-8", "replace").splitlines(True) if record.is_file() else []
    for line in lines:
        name = line.partition("  ")[2].rstrip("\n")
        path = directory / name
        if (
            path.is_file()
            and _is_inside(directory, name)
            and line == _checksum_line(name, path.read_bytes())
        ):
            own[name] = line
    return own


def _is_inside(directory: Path, relative_path: str) -> bool:
    """Return whether a path stays in the directory, without following a symbolic link."""
    real = (directory / relative_path).resolve()
    return real == directory.resolve() / relative_path and real.is_relative_to(directory.resolve())


def check_safe_to_write(directory: Path, names: Iterable[str]) -> None:
    """Raise `CommandError` if writing one of these files would fail, or destroy a file of the user."""
    own = _generated_file_checksums(directory)
    for name in names:
        parent = next(path for path in (directory / name).parents if os.path.lexists(path))
        if not (parent.is_dir() and os.access(parent, os.W_OK | os.X_OK)):
            raise CommandError(f"{parent} is not a writable directory.", EXIT_USAGE)
        if not _is_inside(directory, name) or (name not in own and (directory / name).exists()):
            message = f"{directory / name} was not written by this command, or has been edited since. Move it away, or choose another directory."
            raise CommandError(message, EXIT_USAGE)


def write_site(directory: Path, files: FilesByPath) -> None:
    """Write the files, and delete the unchanged files of an earlier build that are no longer needed."""
    if (directory / NO_JEKYLL).exists() and NO_JEKYLL not in _generated_file_checksums(directory):
        files = {name: data for name, data in files.items() if name != NO_JEKYLL}
    check_safe_to_write(directory, files)
    own, entries = (
        _generated_file_checksums(directory),
        [_checksum_line(*file) for file in files.items()],
    )
    # Until the end, the record has both versions, so an interrupted build can be repeated.
    _write_file(directory, RECORD, "".join((*own.values(), *entries)).encode())
    for name, data in files.items():
        _write_file(directory, name, data)
    for name in own.keys() - files.keys():
        (directory / name).unlink()
        with suppress(OSError):
            (directory / name).parent.rmdir()  # This succeeds only for an empty directory.
    _write_file(directory, RECORD, "".join(entries).encode())


def _write_file(directory: Path, name: str, data: bytes) -> None:
    """Write through one temporary path, so that the next build reuses what a killed build left."""
    path = directory / name
    path.parent.mkdir(parents=True, exist_ok=True)
    with replace_atomically(path, temporary=directory / f"{RECORD}.part") as temporary:
        temporary.write_bytes(data)
