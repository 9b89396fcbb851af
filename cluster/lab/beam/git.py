"""Runs git for `mix --from`."""

from __future__ import annotations

import os
import shlex
from asyncio.subprocess import DEVNULL, PIPE
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from cluster.lab.beam.programs import Programs
from cluster.lab.lab_facts import LabError

_REPOSITORY_VARIABLES: Final = (
    "GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR", "GIT_OBJECT_DIRECTORY",
)  # fmt: skip
WITHOUT_REPOSITORY: Final[dict[str, str | None]] = dict.fromkeys(_REPOSITORY_VARIABLES)
"""Removes the variables that would direct git to the user's repository, as they do in a hook."""
_OVERRIDES: Final = (
    f"core.hooksPath={os.devnull}",
    "core.fsmonitor=false",
    # The filter of Git LFS fails if it can't download a file. `lfs.py` replaces it.
    "filter.lfs.process=",
    "filter.lfs.smudge=",
    "filter.lfs.clean=",
    "filter.lfs.required=false",
)
REASON_LINES_MAX: Final = 6

Settings = Sequence[tuple[str, str]]
"""Keys and values of git's configuration."""


class GitError(LabError):
    def __init__(self, reason: str) -> None:
        super().__init__(f"--from: git failed: {reason}", kind="git-failed")
        self.reason = reason


def git_command(repository: Path, *arguments: str) -> str:
    """Return a command for the user to run, which works in any directory."""
    return f"`{shlex.join(['git', '-C', str(repository), *arguments])}`"


class Git:
    def __init__(self, programs: Programs) -> None:
        self._programs = programs

    async def run(self, directory: Path, *arguments: str, remotes: Settings = ()) -> str:
        """Return the output of a git command. Raise `GitError` if the command fails.

        The command downloads missing objects only with the settings for `remotes`, so it never
        adds objects to the user's partial clone.
        """
        # The checkout gets its tags as `packed-refs`, which a repository with reftable ignores.
        variables = WITHOUT_REPOSITORY | {
            "GIT_TERMINAL_PROMPT": "0",
            "GIT_DEFAULT_REF_FORMAT": "files",
        }
        variables |= _as_variables(remotes) if remotes else {"GIT_NO_LAZY_FETCH": "1"}
        options = [word for setting in _OVERRIDES for word in ("-c", setting)]
        process = await self._programs.start(
            ["git", *options, *arguments],
            directory,
            variables,
            stdin=DEVNULL,
            stdout=PIPE,
            stderr=PIPE,
        )
        try:
            output, errors = await process.communicate()
        finally:
            await self._programs.stop(process)
        if process.returncode:
            lines = [line.strip() for line in errors.decode(errors="replace").splitlines()]
            distinct = list(dict.fromkeys(filter(None, lines)))
            raise GitError("\n  ".join(distinct[-REASON_LINES_MAX:]))
        return os.fsdecode(output).removesuffix("\n")

    async def ask(self, directory: Path, *arguments: str) -> str | None:
        """Return the output of a git command whose failure is an answer, or None if it fails."""
        try:
            return await self.run(directory, *arguments)
        except GitError:
            return None


def _as_variables(settings: Settings) -> dict[str, str]:
    """Return variables that add settings. A command line would show credentials to other users."""
    first = int(os.getenv("GIT_CONFIG_COUNT") or 0)
    variables = {"GIT_CONFIG_COUNT": str(first + len(settings))}
    for number, (key, value) in enumerate(settings, first):
        variables[f"GIT_CONFIG_KEY_{number}"] = key
        variables[f"GIT_CONFIG_VALUE_{number}"] = value
    return variables
