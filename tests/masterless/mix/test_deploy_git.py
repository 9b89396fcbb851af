"""Tests of the checkout for `mix --from` in unusual clones. They follow each error's advice."""

from __future__ import annotations

import hashlib
import os
import re
import shlex
import shutil
import subprocess
from collections.abc import AsyncGenerator, Awaitable, Callable
from itertools import count
from pathlib import Path

import pytest

from cluster.lab.beam.git import Git
from cluster.lab.beam.programs import Programs
from cluster.lab.beam.revision import Checkout
from cluster.lab.lab_facts import LabError
from cluster.lab.processes import CleanupProcess
from tests.masterless.mix.projects import commit_all, file_states, git

pytestmark = [pytest.mark.slow, pytest.mark.real]

CheckOut = Callable[[Path, str], Awaitable[Path]]


@pytest.fixture
def origin(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a repository in which the tag v1, the branch `stable` and HEAD~1 have an old file."""
    settings = tmp_path / "gitconfig"
    settings.write_text('[protocol "file"]\nallow = always\n[uploadpack]\nallowFilter = true\n')
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", str(settings))
    monkeypatch.delenv("GIT_NO_LAZY_FETCH", raising=False)
    folder = tmp_path / "origin"
    (folder / "lib").mkdir(parents=True)
    (folder / "mix.exs").touch()
    (folder / "lib/cart.ex").write_text("old")
    commit_all(folder)
    git(folder, "tag", "-am", "Release", "v1")
    git(folder, "branch", "stable")
    (folder / "lib/cart.ex").write_text("new")
    commit_all(folder)
    return folder


@pytest.fixture
async def check_out(tmp_path: Path) -> AsyncGenerator[CheckOut]:
    """Yield a function that checks out a revision, and asserts that the clone is unchanged."""
    cleanup, numbers = CleanupProcess(), count()
    runner = Git(Programs(tmp_path, cleanup))

    async def run(project: Path, revision: str) -> Path:
        before = file_states(project)
        try:
            checkout = Checkout(runner, tmp_path / f"checkout{next(numbers)}", report=print)
            return await checkout.create(project, revision)
        finally:
            assert file_states(project) == before

    yield run
    await cleanup.aclose()


def clone(origin: Path, *options: str) -> Path:
    git(origin.parent, "clone", "--quiet", *options, origin.as_uri(), "my clone")
    return origin.parent / "my clone"


async def rejection(check_out: CheckOut, project: Path, revision: str) -> str:
    with pytest.raises(LabError) as raised:
        await check_out(project, revision)
    return str(raised.value)


def follow(advice: str, choice: int = 0) -> None:
    subprocess.run(shlex.split(re.findall("`(git .*?)`", advice)[choice]), cwd=os.sep, check=True)


@pytest.mark.parametrize("omitted", ["blob:none", "tree:0"])
async def test_partial_clone_gets_its_changed_files(
    origin: Path, check_out: CheckOut, omitted: str
) -> None:
    old = await check_out(clone(origin, f"--filter={omitted}"), "v1")
    assert (old / "lib/cart.ex").read_text() == "old"


async def test_partial_clone_without_its_remote_is_rejected(
    origin: Path, check_out: CheckOut
) -> None:
    project = clone(origin, "--filter=blob:none")
    moved = shutil.move(origin, origin.with_name("unreachable"))
    advice = await rejection(check_out, project, "v1")
    assert "partial clone" in advice
    shutil.move(moved, origin)
    follow(advice)
    shutil.rmtree(origin)
    assert (await check_out(project, "v1") / "lib/cart.ex").read_text() == "old"


async def test_checkout_that_lacks_a_file_is_rejected(origin: Path, check_out: CheckOut) -> None:
    blob = git(origin, "rev-parse", "v1:lib/cart.ex")
    (origin / ".git/objects" / blob[:2] / blob[2:]).unlink()
    assert "lib/cart.ex" in await rejection(check_out, origin, "v1")


@pytest.mark.parametrize(
    ("revision", "choice"),
    [
        ("v1", 0),
        ("stable", 1),
        ("origin/stable", 0),
        ("HEAD~1", 0),
        ("{hash}", 0),
        ("{hash:.9}", 0),
    ],
)
async def test_advice_for_a_shallow_clone_works(
    origin: Path, check_out: CheckOut, revision: str, choice: int
) -> None:
    project = clone(origin, "--depth=1")
    revision = revision.format(hash=git(origin, "rev-parse", "stable"))
    follow(await rejection(check_out, project, revision), choice)
    assert (await check_out(project, revision) / "lib/cart.ex").read_text() == "old"


@pytest.mark.parametrize(
    ("revision", "cause"),
    [
        ("stable", "`--from origin/stable`"),
        ("HEAD~9", "no such ancestor"),
        ("v1:lib", "not a commit"),
    ],
)
async def test_complete_clone_is_not_told_to_fetch(
    origin: Path, check_out: CheckOut, revision: str, cause: str
) -> None:
    assert cause in await rejection(check_out, clone(origin), revision)


@pytest.fixture
def origin_with_submodule(origin: Path) -> Path:
    """Return a repository whose submodule has changed since HEAD~1."""
    theme = origin.with_name("theme")
    theme.mkdir()
    (theme / "style.css").write_text("old")
    commit_all(theme)
    git(origin, "submodule", "--quiet", "add", theme.as_uri())
    commit_all(origin)
    (theme / "style.css").write_text("new")
    commit_all(theme)
    git(origin / "theme", "pull", "--quiet")
    commit_all(origin)
    return origin


async def test_advice_for_a_shallow_submodule_works(
    origin_with_submodule: Path, check_out: CheckOut
) -> None:
    project = clone(origin_with_submodule, "--recurse-submodules", "--shallow-submodules")
    follow(await rejection(check_out, project, "HEAD~1"))
    assert (await check_out(project, "HEAD~1") / "theme/style.css").read_text() == "old"


async def test_submodule_is_omitted_only_if_the_working_tree_omits_it_too(
    origin_with_submodule: Path, check_out: CheckOut
) -> None:
    project = clone(origin_with_submodule)
    assert not (await check_out(project, "HEAD~1") / "theme/style.css").exists()
    git(project, "rm", "--quiet", "theme")
    assert "submodule theme" in await rejection(check_out, project, "HEAD~1")


async def test_uninitialized_submodule_has_a_warning_whose_advice_works(
    origin_with_submodule: Path, check_out: CheckOut, capsys: pytest.CaptureFixture[str]
) -> None:
    project = clone(origin_with_submodule)
    await check_out(project, "HEAD~1")
    follow(capsys.readouterr().out)
    assert (await check_out(project, "HEAD~1") / "theme/style.css").read_text() == "old"
    assert "Warning" not in capsys.readouterr().out


async def test_submodule_with_files_but_no_clone_is_rejected(
    origin_with_submodule: Path, check_out: CheckOut
) -> None:
    project = clone(origin_with_submodule)
    (project / "theme/style.css").write_text("new")
    assert "submodule theme" in await rejection(check_out, project, "HEAD~1")


async def test_lfs_files_come_from_the_local_store_and_never_block(
    origin: Path, check_out: CheckOut, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    digests = {name: hashlib.sha256(name.encode()).hexdigest() for name in ("stored", "absent")}
    for name, digest in digests.items():
        pointer = f"version https://git-lfs.github.com/spec/v1\noid sha256:{digest}\nsize 6\n"
        (origin / f"{name}.png").write_text(pointer)
    (origin / ".gitattributes").write_text("*.png filter=lfs -text\n")
    commit_all(origin)
    digest = digests["stored"]
    store = origin / ".git/lfs/objects" / digest[:2] / digest[2:4]
    store.mkdir(parents=True)
    (store / digest).write_text("stored")
    with (tmp_path / "gitconfig").open("a") as settings:
        settings.write('[filter "lfs"]\nprocess = false\nsmudge = false\nrequired = true\n')
    old = await check_out(origin, "HEAD")
    assert (old / "stored.png").read_text() == "stored"
    assert "absent.png" in capsys.readouterr().out


async def test_tags_survive_if_new_repositories_use_reftable(
    origin: Path, check_out: CheckOut, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Git has reftable since version 2.45, and ignores the variable before that."""
    monkeypatch.setenv("GIT_DEFAULT_REF_FORMAT", "reftable")
    assert git(await check_out(clone(origin), "v1"), "describe") == "v1"


@pytest.mark.parametrize("scope", ["--local", "--global"])
async def test_files_of_a_local_filter_are_named(
    origin: Path, check_out: CheckOut, capsys: pytest.CaptureFixture[str], scope: str
) -> None:
    for step in ("clean", "smudge"):
        git(origin, "config", scope, f"filter.my.crypt.{step}", "tr a-z n-za-m")
    (origin / ".gitattributes").write_text("secret.exs filter=my.crypt\nmix.exs filter=undefined\n")
    (origin / "secret.exs").write_text("token")
    commit_all(origin)
    is_readable = (await check_out(origin, "HEAD") / "secret.exs").read_text() == "token"
    warnings = capsys.readouterr().out
    assert is_readable == (scope == "--global")
    assert ("secret.exs" in warnings and "--from DIRECTORY" in warnings) != is_readable
    assert "mix.exs" not in warnings
