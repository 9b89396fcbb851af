"""Checks out an earlier revision of a project, without writing to the user's repository.

The checkout is a new repository that borrows the objects of the user's, so a `mix.exs` that calls
`git describe` works in it. Its path ends with the repository's absolute path. A relative path that
leaves the repository, such as that of a path dependency, therefore stays in the temporary directory.

git exits with 0 after a checkout that lacks files, so the files are compared with the revision's tree.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from cluster.lab.beam.git import Git, GitError, Settings, git_command
from cluster.lab.beam.lfs import resolve_pointers
from cluster.lab.beam.revision_name import RevisionError, find_commit, list_remotes
from cluster.lab.lab_facts import LabError

_SUBMODULE_MODE: Final = "160000"
_REMOTE_KEYS: Final = r"^(remote|url|http|credential|protocol|ssh)\.|^core\.(sshcommand|askpass)$"
"""The settings with which git reaches a repository's remotes."""
_PARTIAL_CLONE_KEYS: Final = r"^remote\..*\.promisor$|^extensions\.partialclone$"
_FILTER_KEYS: Final = r"^filter\..*\.(smudge|process)$"
"""The settings with which git converts a file when it checks the file out."""
FILES_SHOWN: Final = 3
FILES_PER_COMMAND: Final = 500


class IncompleteError(LabError):
    """The checkout lacks a part of the revision."""

    def __init__(self, problem: str) -> None:
        super().__init__(f"--from: {problem}", kind="git-failed")


class Checkout:
    """The copy of one revision, and of the files that it needs from outside the revision."""

    def __init__(self, git: Git, directory: Path, report: Callable[[str], None]) -> None:
        self.git = git
        self.directory = directory
        self._report = report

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
        repository, commit = await find_commit(self.git, project, revision)
        await self._check_out(repository, commit, project)
        old_project = self.copy_path(project)
        if not (old_project / "mix.exs").is_file():
            missing = (project / "mix.exs").relative_to(repository)
            raise RevisionError(
                f"{revision} has no {missing}. If the project has moved, check out that revision "
                "and specify the project's directory in it."
            )
        await self._share_local_settings(project)
        return old_project

    async def _check_out(self, repository: Path, commit: str, project: Path) -> None:
        git, copy = self.git, self.copy_path(repository)
        copy.mkdir(parents=True, exist_ok=True)
        common = repository / await git.run(repository, "rev-parse", "--git-common-dir")
        hash_name = await git.run(repository, "rev-parse", "--show-object-format")
        await git.run(copy, "init", "--quiet", "--template=", f"--object-format={hash_name}")
        (copy / ".git/objects/info/alternates").write_bytes(os.fsencode(common / "objects"))
        with suppress(FileNotFoundError):
            shutil.copyfile(common / "shallow", copy / ".git/shallow")
        if tags := await git.ask(repository, "show-ref", "--tags"):
            (copy / ".git/packed-refs").write_bytes(os.fsencode(f"{tags}\n"))
        submodules = await self._write_files(repository, commit)
        await self._provide_lfs_files(repository, commit, common)
        await self._report_unfiltered_files(repository)
        for name, submodule_commit in submodules.items():
            await self._check_out_submodule(repository, name, submodule_commit, project)

    async def _write_files(self, repository: Path, commit: str) -> dict[str, str]:
        """Write and verify the files of a commit. Return the commit of each submodule."""
        copy = self.copy_path(repository)
        remotes = await self._partial_clone_remotes(repository)
        try:
            await self.git.run(copy, "checkout", "--quiet", "--detach", commit, remotes=remotes)
            tree = await self.git.run(copy, "ls-tree", "-r", "-z", commit, remotes=remotes)
        except GitError as error:
            if not remotes:
                raise
            advice = await self._download_advice(repository, commit)
            raise IncompleteError(f"{advice} git reported:\n  {error.reason}") from None
        submodules: dict[str, str] = {}
        for entry in filter(None, tree.split("\0")):
            details, _, name = entry.partition("\t")
            mode, _, object_hash = details.split()
            if mode == _SUBMODULE_MODE:
                submodules[name] = object_hash
            elif not os.path.lexists(copy / name):  # noqa: ASYNC240
                advice = "The repository is damaged. Clone it again."
                if remotes:
                    advice = await self._download_advice(repository, commit)
                raise IncompleteError(f"git cannot read the old {repository / name}. {advice}")
        return submodules

    async def _partial_clone_remotes(self, repository: Path) -> Settings:
        """Return the settings with which the copy can download what a partial clone lacks."""
        query = ("config", "--local", "--includes", "-z", "--get-regexp")
        if not await self.git.ask(repository, *query, _PARTIAL_CLONE_KEYS):
            return []
        settings: list[tuple[str, str]] = []
        entries = await self.git.ask(repository, *query, _REMOTE_KEYS) or ""
        for entry in filter(None, entries.split("\0")):
            key, has_value, value = entry.partition("\n")
            settings.append((key, value if has_value else "true"))
        return settings

    async def _download_advice(self, repository: Path, commit: str) -> str:
        empty_tree = await self.git.run(repository, "hash-object", "-t", "tree", os.devnull)
        command = git_command(repository, "diff", "--shortstat", empty_tree, commit)
        return (
            f"{repository} is a partial clone, and the old files could not be downloaded. When its "
            f"remote is reachable, download them with {command}."
        )

    async def _provide_lfs_files(self, repository: Path, commit: str, common: Path) -> None:
        copy = self.copy_path(repository)
        names = await self.git.run(copy, "ls-files", "-z", ":(attr:filter=lfs)")
        if not names:
            return
        storage = await self.git.ask(repository, "config", "lfs.storage") or "lfs"
        files = [copy / name for name in names.split("\0") if name]
        if pointers := resolve_pointers(files, common / storage):
            remote, *_ = await list_remotes(self.git, repository) or ["origin"]
            self._report(
                "Warning: the old version has pointers instead of the Git LFS files that haven't "
                f"been downloaded, such as {pointers[0].relative_to(copy)}. If it needs them, run "
                f"{git_command(repository, 'lfs', 'fetch', remote, commit)}."
            )

    async def _report_unfiltered_files(self, repository: Path) -> None:
        """Warn about the files whose filter only the user's repository defines, as git-crypt does.
        Such a filter keeps its keys and its state in that repository, so the copy can't run it.
        """
        copy = self.copy_path(repository)
        local_filters = await self._filters(repository) - await self._filters(copy)
        if not local_filters:
            return
        for name, files in sorted((await self._files_by_filter(copy)).items()):
            if name not in local_filters:
                continue
            shown = ", ".join(files[:FILES_SHOWN])
            if omitted := len(files[FILES_SHOWN:]):
                shown += f" and {omitted:,} more"
            self._report(
                f"Warning: the old version has the stored form of {shown}, because the filter {name} "
                f"works only in {repository}. If the old version needs the real content, check out "
                "that revision elsewhere with the filter, and use --from DIRECTORY."
            )

    async def _files_by_filter(self, copy: Path) -> dict[str, list[str]]:
        listing = await self.git.run(copy, "ls-files", "-z", ":(exclude,attr:!filter)")
        names = [name for name in listing.split("\0") if name]
        files: dict[str, list[str]] = {}
        for start in range(0, len(names), FILES_PER_COMMAND):
            batch = names[start : start + FILES_PER_COMMAND]
            fields = (await self.git.run(copy, "check-attr", "-z", "filter", "--", *batch)).split(
                "\0"
            )
            for name, value in zip(batch, fields[2::3], strict=True):
                files.setdefault(value, []).append(name)
        return files

    async def _filters(self, repository: Path) -> set[str]:
        """Return the names of the filters that are defined in a repository, from any settings."""
        query = ("config", "--name-only", "-z", "--get-regexp", _FILTER_KEYS)
        keys = await self.git.ask(repository, *query) or ""
        return {key.removeprefix("filter.").rpartition(".")[0] for key in keys.split("\0") if key}

    async def _check_out_submodule(
        self, repository: Path, name: str, commit: str, project: Path
    ) -> None:
        """Check out a submodule, or warn if the project does without its files too."""
        submodule = repository / name
        if (submodule / ".git").exists():
            if await self.git.ask(submodule, "cat-file", "-e", commit) is None:
                remote, *_ = await list_remotes(self.git, submodule) or ["origin"]
                raise IncompleteError(
                    f"the submodule {name} lacks the commit that the old version uses. Run "
                    f"{git_command(submodule, 'fetch', remote, commit)}."
                )
            await self._check_out(submodule, commit, project)
            return
        entry = await self.git.run(repository, "ls-files", "--stage", "--", f":(literal){name}")
        if entry.startswith(_SUBMODULE_MODE) and not any(submodule.glob("*")):
            command = git_command(repository, "submodule", "update", "--init", "--", name)
            self._report(
                f"Warning: both versions run without the submodule {name}, because it isn't "
                f"initialized. If they need it, run {command}."
            )
            return
        problem = f"the old version has the submodule {name}, but the working tree has no clone of it there."
        advice = (
            "Check out that revision elsewhere with its submodules, fetch its dependencies there, "
            "and pass that directory to --from."
        )
        if submodule.is_relative_to(project):
            raise IncompleteError(f"{problem} {advice}")
        self._report(f"Warning: {problem} It is outside the project, so the checkout omits it.")

    async def _share_local_settings(self, project: Path) -> None:
        """Link to the ignored files in the project's top directory and in its `config` directories,
        such as `.env`, `dev.secret.exs` and an SQLite database. Mix could rewrite a linked lock file.
        """
        options = ("--others", "--ignored", "--exclude-standard", "--directory", "-z")
        for name in (await self.git.run(project, "ls-files", *options)).split("\0"):
            original, link = project / name, self.copy_path(project / name)
            is_setting = original.parent == project or "config" in Path(name).parts
            if is_setting and original.is_file() and original.suffix != ".lock":
                with suppress(FileExistsError, FileNotFoundError):
                    link.symlink_to(original)
