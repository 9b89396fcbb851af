"""Tests that the packages of masterless never silently replace a program's own modules."""

from __future__ import annotations

from pathlib import Path

import pytest

from masterless import PACKAGES
from tests.cluster.client.support import ROOT, run_python

pytestmark = pytest.mark.slow

USE_PACKAGE = {
    "cluster": "from masterless import Client",
    "tui": "from masterless import Status",
    "talk": "import masterless; masterless.main(['talk', '--keywords'])",
    "masterless": "import masterless; masterless.main(['maelstrom', '--help'])",
}


def run_program(folder: Path, own_file: str, *lines: str) -> tuple[int, str]:
    (folder / own_file).parent.mkdir(exist_ok=True)
    (folder / own_file).write_text("MINE = True\n")
    (folder / "program.py").write_text("\n".join(lines))
    result = run_python(folder / "program.py")
    return result.returncode, result.stderr


@pytest.mark.parametrize("name", [name for name in PACKAGES if name != "masterless"])
@pytest.mark.parametrize(
    "layout", [".py", pytest.param("/__init__.py", marks=pytest.mark.slow), "/helper.py"]
)
@pytest.mark.parametrize("own_first", [True, False])
def test_clash_names_the_programs_module(
    name: str, layout: str, own_first: bool, tmp_path: Path
) -> None:
    lines = [USE_PACKAGE[name], f"import {name}"]
    _, errors = run_program(tmp_path, name + layout, *(reversed(lines) if own_first else lines))
    assert str(tmp_path / name) in errors


def test_module_behind_the_checkout_is_reported(tmp_path: Path) -> None:
    first = f"import sys; sys.path.insert(0, {str(ROOT)!r})"
    _, errors = run_program(tmp_path, "talk.py", first, "import masterless, talk")
    assert str(tmp_path / "talk.py") in errors


def test_program_that_does_not_import_its_module_keeps_working(tmp_path: Path) -> None:
    default_filter = "import warnings; warnings.resetwarnings()"
    assert run_program(tmp_path, "cluster.py", default_filter, USE_PACKAGE["cluster"])[0] == 0


@pytest.mark.parametrize("name", ["tui", "talk"])
def test_client_leaves_the_other_names_to_the_program(name: str, tmp_path: Path) -> None:
    lines = (USE_PACKAGE["cluster"], f"from {name} import MINE")
    assert run_program(tmp_path, f"{name}.py", *lines) == (0, "")


def test_data_directory_is_no_clash(tmp_path: Path) -> None:
    assert run_program(tmp_path, "cluster/members", USE_PACKAGE["cluster"]) == (0, "")
