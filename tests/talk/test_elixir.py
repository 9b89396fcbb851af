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
from talk.pictures.schematics.final_design import HOMES, OWNERS, ROOM

PROJECT = Path(__file__).parents[2] / "talk" / "elixir"
WITHIN_S = 540
RESTART_AND_SPLIT = (
    "--rate 5 --inject 1 leave n3 --inject 4 start n3 --inject 8 split n1 --inject 15 heal"
)
PRINT_SETTINGS_AND_CRASH = (
    "erlang:display({application:get_env(kernel, net_ticktime), "
    "application:get_env(kernel, prevent_overlapping_partitions)}), "
    "exit(whereis('Elixir.Quiz.Supervisor'), kill)"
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


@pytest.mark.slow
@pytest.mark.real
@needs_elixir
def test_release_has_the_kernel_settings_and_exits_with_its_application(tmp_path: Path) -> None:
    environment = {
        **os.environ,
        "MIX_ENV": "prod",
        "MIX_BUILD_PATH": str(tmp_path / "build"),
        "RELEASE_DISTRIBUTION": "none",
        "ERL_CRASH_DUMP": os.devnull,
    }
    release = tmp_path / "release"
    build = ["mix", "release", "--quiet", "--path", str(release)]
    subprocess.run(build, cwd=PROJECT, env=environment, timeout=WITHIN_S, check=True)
    node = subprocess.run(
        [release / "bin" / "quiz", "start"],
        env={**environment, "ERL_ZFLAGS": f'-eval "{PRINT_SETTINGS_AND_CRASH}"'},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert "{{ok,4},{ok,false}}" in node.stdout, node.stdout + node.stderr
    assert node.returncode == 1


@pytest.mark.slow
@pytest.mark.real
@needs_elixir
def test_diagrams_place_the_rooms_as_the_elixir_code_does() -> None:
    questions = [(ROOM, nodes, owners) for nodes, owners in OWNERS.items()]
    for nodes, homes in HOMES.items():
        questions += [(f"room-{number}", nodes, (home,)) for number, home in enumerate(homes, 1)]
    script = "".join(
        f'IO.puts(Enum.join(Quiz.Placement.replicas("{room}", '
        f'for(name <- ~w({" ".join(nodes)}), do: :"#{{name}}@127.0.0.1")), " "));'
        for room, nodes, _ in questions
    )
    command = ["elixir", "-r", PROJECT / "lib" / "quiz" / "placement.ex", "-e", script]
    output = subprocess.check_output(command, text=True, timeout=WITHIN_S)
    for (room, _, drawn), line in zip(questions, output.splitlines(), strict=True):
        computed = tuple(line.replace("@127.0.0.1", "").split())
        assert computed[: len(drawn)] == drawn, room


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
