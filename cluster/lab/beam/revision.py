"""Checks out an earlier revision of a project, without writing to the user's repository.

The checkout is a new repository that borrows the objects of the user's, so a `mix.exs` that calls
`git describe` works in it. Its path ends with the repository's absolute path. A relative path that
leaves the repository, such as that of a path dependency, therefore stays in the temporary directory.
"""

from __future__ import annotations

import os
import shutil
from asyncio.subprocess import DEVNULL, PIPE
from contextlib import suppress
from pathlib import Path
from typing import Final

from cluster.lab.beam.programs import Programs
from cluster.lab.lab_facts import LabError

_REPOSITORY_VARIABLES: Final = (
    "GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR", "GIT_OBJECT_DIRECTORY",
)  # fmt: skip
WITHOUT_REPOSITORY: Final[dict[str, str | None]] = dict.fromkeys(_REPOSITORY_VARIABLES)
"""Removes the variables that would direct git to the user's repository, as they do in a hook."""
_GIT: Final = ("git", "-c", f"core.hooksPath={os.devnull}", "-c", "core.fsmonitor=false")
_SUBMODULE_MODE: Final = "160000"


class RevisionError(LabError):
    """The value of `--from` doesn't lead to a project."""

    def __init__(self, problem: str) -> None:
        super().__init__(f"--from: {problem}", kind="bad-revision")


class GitError(LabError):
    def __init__(self, reason: str) -> None:
        super().__init__(f"--from: git failed: {reason}", kind="git-failed")
        self.reason = reason


class Checkout:
    """The copy of one revision, and of the files that it needs from outside the revision."""

    def __init__(self, programs: Programs, directory: Path) -> None:
        self._programs = programs
        self.directory = directory

    def copy_path(self, original: Path) -> Path:
        """Return the path in the checkout that corresponds to one of the user's absolute paths."""
        return self.directory / original.relative_to(original.anchor)

    def original_path(self, path: Path) -> Path:
        """Return the user's path that corresponds to a path, which may be the user's already."""
        if path.is_relative_to(self.directory):
            return path.anchor / path.relative_to(self.directory)
        return path

    async def create(self, project: Path, revision: str) -> Path:
        """Check out a revision of the repository that contains `project`, and return the project's
        directory in the checkout. Raise `LabError` on failure.
        """
        project = project.resolve()  # noqa: ASYNC240
        repository, commit = await self._find_commit(project, revision)
        await self._check_out(repository, commit)
        old_project = self.copy_path(project)
        if not (old_project / "mix.exs").is_file():
            missing = (project / "mix.exs").relative_to(repository)
            raise RevisionError(
                f"{revision} has no {missing}. If the project has moved, check out that revision "
                "and specify the project's directory in it."
            )
        await self._share_local_settings(project)
        return old_project

    async def git(self, directory: Path, *arguments: str) -> str:
        """Return the output of a git command. Raise `GitError` if the command fails."""
        process = await self._programs.start(
            [*_GIT, *arguments],
            directory,
            WITHOUT_REPOSITORY,
            stdin=DEVNULL,
            stdout=PIPE,
            stderr=PIPE,
        )
        try:
            output, errors = await process.communicate()
        finally:
            await self._programs.stop(process)
        if process.returncode:
            raise GitError(errors.decode(errors="replace").strip().partition("\n")[0])
        return os.fsdecode(output).removesuffix("\n")

    async def _find_commit(self, project: Path, revision: str) -> tuple[Path, str]:
        no_directory = f"{revision} is not a directory with a mix.exs"
        if shutil.which("git") is None:
            raise RevisionError(f"{no_directory}, and git is not installed.")
        try:
            repository = Path(await self.git(project, "rev-parse", "--show-toplevel"))
        except GitError as error:
            problem = f"{no_directory}, and git can't read a repository in {project}"
            raise RevisionError(f"{problem}: {error.reason}") from None
        try:
            verify = ("rev-parse", "--verify", "--end-of-options")
            found = await self.git(repository, *verify, revision)
            # `rev-parse` also accepts an exclusion, such as `^v1`, which is not an object.
            await self.git(repository, "cat-file", "-e", found)
            return repository, await self.git(repository, *verify, f"{found}^{{commit}}")
        except GitError:
            raise RevisionError(
                f"{no_directory}, and {repository} has no such revision. Check the name. In a "
                "shallow clone, fetch the revision first."
            ) from None

    async def _check_out(self, repository: Path, commit: str) -> None:
        copy = self.copy_path(repository)
        copy.mkdir(parents=True, exist_ok=True)
        common = repository / await self.git(repository, "rev-parse", "--git-common-dir")
        hash_name = await self.git(repository, "rev-parse", "--show-object-format")
        await self.git(copy, "init", "--quiet", "--template=", f"--object-format={hash_name}")
        (copy / ".git/objects/info/alternates").write_bytes(os.fsencode(common / "objects"))
        with suppress(FileNotFoundError):
            shutil.copyfile(common / "shallow", copy / ".git/shallow")
        with suppress(GitError):  # The command fails if there are no tags.
            tags = await self.git(repository, "show-ref", "--tags")
            (copy / ".git/packed-refs").write_bytes(os.fsencode(f"{tags}\n"))
        await self.git(copy, "checkout", "--quiet", "--detach", commit)
        await self._check_out_submodules(repository)

    async def _check_out_submodules(self, repository: Path) -> None:
        """Check out the submodules that the user has initialized."""
        entries = await self.git(self.copy_path(repository), "ls-files", "--stage", "-z")
        for entry in entries.split("\0"):
            if entry.startswith(_SUBMODULE_MODE):
                details, _, name = entry.partition("\t")
                if (repository / name / ".git").exists():
                    await self._check_out(repository / name, commit=details.split()[1])

    async def _share_local_settings(self, project: Path) -> None:
        """Link to the ignored files in the project's top directory and in its `config` directories,
        such as `.env`, `dev.secret.exs` and an SQLite database. Mix could rewrite a linked lock file.
        """
        options = ("--others", "--ignored", "--exclude-standard", "--directory", "-z")
        for name in (await self.git(project, "ls-files", *options)).split("\0"):
            original, link = project / name, self.copy_path(project / name)
            is_setting = original.parent == project or "config" in Path(name).parts
            if is_setting and original.is_file() and original.suffix != ".lock":
                with suppress(FileExistsError, FileNotFoundError):
                    link.symlink_to(original)
