"""Tests of the selection of test folders for `.ci/changed`."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from masterless import PACKAGES
from tests.policy.changed import COVERED_SOURCES, MIRRORS, ROOT, changed_since, select_folders

SYSTEM_SUITES = sorted(
    str(path.parent.relative_to(ROOT)) for path in ROOT.glob("tests/system/*/__init__.py")
)
END_TO_END = "tests/system/test_end_to_end.py"
CROSSING = " ".join([*SYSTEM_SUITES, END_TO_END, "tests/compat"])


@pytest.mark.parametrize(
    ("changed", "expected"),
    [
        ("cluster/protocol/store/ring.py", f"tests/cluster/protocol/store {CROSSING}"),
        ("cluster/node/node.py", f"tests/cluster/node {CROSSING}"),
        ("cluster/lab/beam/revision.py", f"tests/masterless/mix {CROSSING}"),
        (
            "tui/tabs/overview/overview.py",
            f"tests/system/real {END_TO_END} tests/system/truth tests/tui/tabs/overview",
        ),
        ("masterless/site/build.py", "tests/masterless/site"),
        (
            "masterless/adapters/redis/deleted/module.py",
            "tests/masterless/adapters/redis tests/system/truth",
        ),
        (
            "masterless/adapters/redis/client.py cluster/observe/polling/poller.py",
            f"tests/cluster/observe/polling tests/masterless/adapters {CROSSING}",
        ),
        (
            "talk/slides/deck.md docs/guide/give-the-talk.md",
            f"tests/compat tests/docs {END_TO_END} tests/talk",
        ),
        ("docs/reference/http-api.md", "tests/docs tests/system"),
        (
            "docs/examples/deploy/compose.yaml",
            "tests/docs tests/system/procedures tests/system/real",
        ),
        ("docs/examples/monitoring/prometheus.yml", "tests/compat tests/docs tests/system/real"),
        ("masterless/__init__.py", "tests/masterless tests/system"),
        ("tests/system/truth/judges/checks.py", "tests/system/truth"),
        ("tests/tui/golden/screen.txt", "tests/tui"),
        ("tests/support/loopback.py", "tests"),
        ("tests/cluster/node/rooms/conftest.py", "tests/cluster/node/rooms"),
        ("requirements.lock", "tests"),
        ("", ""),
    ],
)
def test_changed_files_select_the_folders_that_mirror_them(changed: str, expected: str) -> None:
    assert select_folders(map(Path, changed.split())) == sorted(map(Path, expected.split()))


def test_every_mirrored_path_exists() -> None:
    assert [path for pair in MIRRORS.items() for path in pair if not (ROOT / path).exists()] == []
    sources = {source for covered in COVERED_SOURCES.values() for source in covered}
    assert [path for path in sources if not (ROOT / path).exists()] == []


@pytest.mark.parametrize("suite", SYSTEM_SUITES)
def test_every_module_that_a_system_suite_imports_selects_it(suite: str) -> None:
    sources = "".join(path.read_text("utf-8") for path in (ROOT / suite).rglob("*.py"))
    pattern = rf"^from ((?:{'|'.join(PACKAGES)})\.[\w.]+) import"
    modules = set(re.findall(pattern, sources, re.MULTILINE))
    assert modules
    paths = {Path(*module.split("."), "module.py") for module in modules}
    assert [path for path in paths if Path(suite) not in select_folders([path])] == []


def test_folders_of_tests_mirror_the_source() -> None:
    """A folder of tests may group its files further, so only the first three levels must match."""
    folders = {
        Path(*path.parent.relative_to(ROOT / "tests").parts[:3])
        for package in PACKAGES
        for path in (ROOT / "tests" / package).rglob("test_*.py")
    }
    assert sorted(folder for folder in folders if not (ROOT / folder).is_dir()) == []


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.real
@pytest.mark.skipif(not shutil.which("flock"), reason="CI's scripts need util-linux")
@pytest.mark.parametrize(("pytest_status", "status"), [(0, 0), (1, 1), (2, 1), (5, 0)])
def test_script_fails_if_a_test_fails(tmp_path: Path, pytest_status: int, status: int) -> None:
    """The script runs in a copy whose installers do nothing, and whose pytest only exits."""
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci", ignore=shutil.ignore_patterns("eslint"))
    python = f'[ "$2" = pytest ] || exec echo tests/cluster/protocol/store; echo "ran $*"; exit {pytest_status}'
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
    assert re.search("ran -m pytest .* tests/cluster/protocol/store", result.stdout), result.stderr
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
