"""Runs the format check, compiler and tests of the talk's Elixir project offline, and checks its
final design with `mix --check`.

The tests need `mix` (Debian: elixir), and are skipped without it.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from masterless import main

PROJECT = Path(__file__).parents[2] / "talk" / "elixir"
WITHIN_S = 300
RESTART_AND_SPLIT = (
    "--rate 5 --inject 1 leave n3 --inject 4 start n3 --inject 8 partition n1 --inject 15 heal"
)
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


@pytest.fixture
def quiz(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Path:
    """Save the project as a listener does, and return its directory."""
    monkeypatch.setenv("ERL_FLAGS", "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none")
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    assert main(["talk", "--save-elixir", str(tmp_path / "quiz")]) == 0
    capsys.readouterr()
    return tmp_path / "quiz"


def check_final_design(
    quiz: Path, options: str, capsys: pytest.CaptureFixture[str]
) -> dict[str, Any]:
    workload = ["--workload", str(quiz / "demo" / "workload.exs")]
    main(["mix", str(quiz), "--check", "--strict", "--json", *workload, *options.split()])
    return json.loads(capsys.readouterr().out)


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.timed
@needs_elixir
def test_rooms_are_at_home_after_a_restart_and_a_heal(
    quiz: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    result = check_final_design(quiz, RESTART_AND_SPLIT, capsys)
    assert result["passed"], result["error"]
    assert {"read-back", "invariant"} <= set(result["checks"])


@pytest.mark.sweep
@pytest.mark.real
@pytest.mark.timed
@needs_elixir
def test_placement_invariant_fails_if_rooms_stay_where_they_are(
    quiz: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    failover = quiz / "lib" / "quiz" / "failover.ex"
    failover.write_text(failover.read_text().replace("    send_rooms_home()\n", ""))
    result = check_final_design(quiz, RESTART_AND_SPLIT, capsys)
    assert [failure["code"] for failure in result["failures"]] == ["invariant-violated"]


@pytest.mark.sweep
@pytest.mark.real
@pytest.mark.timed
@needs_elixir
@pytest.mark.parametrize("repetition", range(5))
def test_final_design_passes_the_standard_series(
    repetition: int, quiz: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    result = check_final_design(quiz, "--rate 2", capsys)
    assert result["passed"], f"repetition {repetition}: {result['error']}"
