"""Runs the format check, compiler and tests of the talk's Elixir project offline.

The tests need `mix` (Debian: elixir), and are skipped without it.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest

PROJECT = Path(__file__).parents[2] / "talk" / "elixir"
WITHIN_S = 300
needs_elixir = pytest.mark.skipif(
    shutil.which("mix") is None, reason="NO ELIXIR HERE: the talk's Elixir is not tested (mix)"
)


@pytest.mark.slow
@pytest.mark.real
@needs_elixir
@pytest.mark.parametrize(
    "words", [("format", "--check-formatted"), ("test", "--warnings-as-errors")], ids=" ".join
)
def test_mix_task_succeeds(words: tuple[str, ...], tmp_path: Path) -> None:
    built = (PROJECT / "_build").exists()
    here = {"MIX_BUILD_PATH": str(tmp_path / "build"), "MIX_HOME": str(tmp_path / "home")}
    ran = subprocess.run(
        ["mix", *words],
        cwd=PROJECT,
        env={**os.environ, **here, "HEX_OFFLINE": "1"},
        capture_output=True,
        text=True,
        timeout=WITHIN_S,
        check=False,
    )
    assert ran.returncode == 0, ran.stdout + ran.stderr
    assert (PROJECT / "_build").exists() == built, "nothing is left in the tree"
