"""Writes the site to a directory, without replacing or deleting any file that a build didn't write."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import Final

from talk.site.vendor import Files
from tui.cli.errors import EXIT_USAGE, CommandError

RECORD: Final = ".masterless-site"
"""The file that lists the hash and the path of each file that was written, like `sha256sum`."""


def _entry(name: str, data: bytes) -> str:
    return f"{sha256(data).hexdigest()}  {name}\n"


def _own_files(directory: Path) -> dict[str, str]:
    """Return the entries of the files that a build wrote, and that have not changed since."""
    record, own = directory / RECORD, dict[str, str]()
    lines = record.read_text("utf-8", "replace").splitlines(True) if record.is_file() else []
    for line in lines:
        name = line.partition("  ")[2].rstrip("\n")
        path = directory / name
        if (
            _is_inside(directory, name)
            and path.is_file()
            and line == _entry(name, path.read_bytes())
        ):
            own[name] = line
    return own


def _is_inside(directory: Path, name: str) -> bool:
    """Return whether a path stays in the directory, without following a symbolic link."""
    real = (directory / name).resolve()
    return real == directory.resolve() / name and real.is_relative_to(directory.resolve())


def check_free(directory: Path, names: Iterable[str]) -> None:
    """Raise `CommandError` if writing one of these files would destroy a file of the user."""
    own = _own_files(directory)
    for name in names:
        if not _is_inside(directory, name) or (name not in own and (directory / name).exists()):
            message = f"{directory / name} was not written by this command, or has been edited since. Move it away, or choose another directory."
            raise CommandError(message, EXIT_USAGE)


def write_site(directory: Path, files: Files) -> None:
    """Write the files, and delete the unchanged files of an earlier build that are no longer needed."""
    check_free(directory, files)
    directory.mkdir(parents=True, exist_ok=True)
    own, entries = _own_files(directory), [_entry(*file) for file in files.items()]
    # Until the end, the record has both versions, so an interrupted build can be repeated.
    (directory / RECORD).write_text("".join((*own.values(), *entries)), "utf-8")
    for name, data in files.items():
        path = directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        partial = path.with_name(f"{RECORD}.part")
        partial.write_bytes(data)
        partial.replace(path)
    for name in own.keys() - files.keys():
        (directory / name).unlink()
        with suppress(OSError):
            (directory / name).parent.rmdir()  # This succeeds only for an empty directory.
    (directory / RECORD).write_text("".join(entries), "utf-8")
