"""Tests of the selection of test folders for `.ci/changed`."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.policy.changed import (
    COMPARED_SOURCES,
    MIRRORS,
    OUTPUT_COMPARISON,
    ROOT,
    changed_since,
    select_folders,
)


@pytest.mark.parametrize(
    ("changed", "expected"),
    [
        ("cluster/store/ring.py", "tests/real tests/store"),
        ("cluster/membership/moves.py", "tests/membership tests/procedures tests/real"),
        ("cluster/node.py", "tests"),
        ("cluster/lab/beam/revision.py", "tests/addons/mix tests/real"),
        ("masterless_addons/mix/check.py", "tests/addons/mix"),
        (
            "masterless_addons/systems/redis/deleted/module.py",
            "tests/addons/systems/redis tests/tui/truth",
        ),
        (
            "masterless_addons/systems/redis/client.py tui/engines/poller.py",
            "tests/addons/systems tests/tui/engines tests/tui/truth",
        ),
        ("talk/slides/deck.md docs/teaching/talk.md", "tests/docs tests/talk"),
        ("tests/rooms/conftest.py", "tests/rooms"),
        ("requirements.lock", "tests"),
        ("", ""),
    ],
)
def test_changed_files_select_the_folders_that_mirror_them(changed: str, expected: str) -> None:
    assert select_folders(map(Path, changed.split())) == list(map(Path, expected.split()))


def test_every_mirrored_path_exists() -> None:
    assert [path for pair in MIRRORS.items() for path in pair if not (ROOT / path).exists()] == []
    assert [path for path in COMPARED_SOURCES if not (ROOT / path).exists()] == []


def test_every_module_that_the_comparison_of_outputs_imports_selects_it() -> None:
    sources = "".join(path.read_text("utf-8") for path in (ROOT / OUTPUT_COMPARISON).glob("*.py"))
    modules = set(
        re.findall(r"^from ((?:tui|cluster\.analysis)[\w.]*) import", sources, re.MULTILINE)
    )
    assert "tui.status.health.verdict" in modules
    for module in modules:
        selected = select_folders([Path(*module.split(".")).with_suffix(".py")])
        assert any(map(OUTPUT_COMPARISON.is_relative_to, selected)), module


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.real
@pytest.mark.skipif(not shutil.which("flock"), reason="CI's scripts need util-linux")
@pytest.mark.parametrize(("pytest_status", "status"), [(0, 0), (1, 1), (2, 1), (5, 0)])
def test_script_fails_if_a_test_fails(tmp_path: Path, pytest_status: int, status: int) -> None:
    """The script runs in a copy whose installers do nothing, and whose pytest only exits."""
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci", ignore=shutil.ignore_patterns("eslint"))
    python = f'[ "$2" = pytest ] || exec echo tests/store; echo "ran $*"; exit {pytest_status}'
    for name, body in {"demo.sh": "", ".ci/install": "", ".venv/bin/python": python}.items():
        program = tmp_path / name
        program.parent.mkdir(parents=True, exist_ok=True)
        program.write_text(f"#!/bin/sh\n{body}\n")
        program.chmod(0o755)
    result = subprocess.run(
        [tmp_path / ".ci/changed", "HEAD"],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        start_new_session=True,
        check=False,
    )
    assert re.search("ran -m pytest .* tests/store", result.stdout), result.stderr
    assert result.returncode == status


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.real
def test_changes_include_commits_edits_new_files_and_old_names(tmp_path: Path) -> None:
    def git(*words: str) -> None:
        identity = ["-c", "user.name=test", "-c", "user.email=test@example.com"]
        subprocess.run(["git", *identity, *words], cwd=tmp_path, check=True, capture_output=True)

    for name in ("unchanged", "old", "edited"):
        (tmp_path / name).write_text(name)
    git("init")
    git("add", ".")
    git("commit", "-m", "first")
    git("mv", "old", "renamed")
    git("commit", "-m", "second")
    for name in ("edited", "new file"):
        (tmp_path / name).write_text("changed")
    names = {str(path) for path in changed_since("HEAD~1", tmp_path)}
    assert names == {"old", "renamed", "edited", "new file"}
