"""`talk --save-elixir`: copy the bundled talk's Mix project, with its tests, to a directory."""

from __future__ import annotations

import shlex
import shutil
from pathlib import Path
from typing import Final

from cluster.util.errors import ExitStatus
from masterless.cli.errors import EXIT_FAILURE, EXIT_OK, CommandError
from masterless.cli.output import say

PROJECT: Final = Path(__file__).resolve().parents[3] / "talk/elixir"
_BUILD_OUTPUT: Final = frozenset({"_build", "deps", ".elixir_ls", "erl_crash.dump"})


def project_files() -> list[Path]:
    """Return the paths of the project's source files, relative to the project."""
    paths = (path.relative_to(PROJECT) for path in PROJECT.rglob("*") if path.is_file())
    return sorted(path for path in paths if _BUILD_OUTPUT.isdisjoint(path.parts))


def copy_project_to(folder: Path) -> ExitStatus:
    """Copy the project to a new or empty directory. Raise `CommandError` on failure."""
    paths = project_files()
    try:
        if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
            raise CommandError(
                f"{folder} already exists; choose a new or empty directory", EXIT_FAILURE
            )
        for path in paths:
            (folder / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(PROJECT / path, folder / path)
    except OSError as error:
        raise CommandError(
            f"cannot write {folder}: {error.strerror or error}; choose another path", EXIT_FAILURE
        ) from None
    say(f"{folder}: saved {len(paths)} files")
    say(f"To run the tests: cd {shlex.quote(str(folder))} && mix test")
    return EXIT_OK
