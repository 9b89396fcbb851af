"""Tests of `masterless sim`: its output, exports, determinism check and shrinking."""

from __future__ import annotations

import json
import re
import signal
import subprocess
import sys
from errno import ENOSPC
from functools import cache
from pathlib import Path
from typing import get_args

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.sim.options import FaultProfile
from cluster.sim.trial import (
    FailureShrinker,
    InvariantViolation,
    SeedSweep,
    Trial,
    TrialResult,
    TrialSpec,
    execute_trial_order,
    first_difference,
    options_from_spec,
)
from masterless.cli.commands.sim import SCHEDULES
from masterless.cli.commands.sim_check import export_elle_and_describe
from masterless.cli.errors import CommandError
from tests.support.message_data import extract_data

ROOT = Path(__file__).parents[4]
SHORT = TrialSpec(1, "kills", 3 * SECOND, nodes=3)


def run(*words: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, str(ROOT / "masterless/__main__.py"), "sim", *words]
    return subprocess.run(command, capture_output=True, text=True, timeout=100, check=False)


def test_command_accepts_every_named_schedule() -> None:
    assert get_args(FaultProfile) == SCHEDULES


@pytest.mark.slow
def test_full_disk_leaves_existing_history_files_intact(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    played = Trial(options_from_spec(TrialSpec(1, "calm", 2 * SECOND, nodes=3)))
    played.run()
    export_elle_and_describe(str(tmp_path), played)
    files = {path: path.read_text() for path in tmp_path.iterdir()}
    assert files

    def full(path: Path, *_: object, **_options: object) -> int:
        path.write_bytes(b"")
        raise OSError(ENOSPC, "No space left on device")

    with monkeypatch.context() as patched:
        patched.setattr(Path, "write_text", full)
        with pytest.raises(CommandError, match=rf"{tmp_path}/.*: No space left"):
            export_elle_and_describe(str(tmp_path), played)
    assert {path: path.read_text() for path in tmp_path.iterdir()} == files


@pytest.mark.slow
@pytest.mark.long
def test_output_starts_with_the_options_and_ends_with_a_summary() -> None:
    ran = run("--check", "--seed", "1", "--faults", "kills", "--nodes", "3", "--for", "3s")
    assert ran.returncode == 0, ran.stderr
    lines = ran.stdout.splitlines()
    assert lines[0].startswith("seed 1, faults kills, 3 nodes, 3 s")
    assert lines[1].startswith("N=3 R=2 W=2")
    assert "checks passed" in lines[-1]
    assert "digest " in lines[-1]


@pytest.mark.slow
def test_json_output_is_one_document() -> None:
    ran = run("--check", "--seed", "1", "--faults", "calm", "--nodes", "3", "--for", "2", "--json")
    assert ran.returncode == 0, ran.stderr
    found = json.loads(ran.stdout)
    assert found["fine"] is True
    assert found["seed"] == 1
    assert found["broken"] is None


@pytest.mark.slow
@pytest.mark.long
def test_many_seeds_are_counted(tmp_path: Path) -> None:
    ran = run("--check", "--seeds", "1..3", "--faults", "calm", "--nodes", "3", "--for", "2")
    assert ran.returncode == 0, ran.stderr
    assert re.search(r"\b3 \w+, 0 \w+", ran.stdout)
    history = tmp_path / "history"
    words = ("--once", "--seed", "1", "--for", "2", "--faults", "calm", "--history", str(history))
    assert run("--check", *words).returncode == 0
    rows = [json.loads(line) for line in history.read_text().splitlines()]
    assert {row["type"] for row in rows} >= {"invoke", "ok"}
    assert [row["index"] for row in rows] == list(range(len(rows)))


@pytest.mark.slow
@pytest.mark.parametrize(
    "words",
    [
        ["--seed", "1"],
        ["--check", "--faults", "nothing"],
        ["--check", "--seeds", "9..1"],
        ["--check", "--seeds", "1..2", "--seed", "1"],
        ["--check", "--episodes", "a"],
        ["--check", "--seed", "1", "--faults", "kills", "--for", "20", "--episodes", "1,999"],
        ["--check", "--seed", "1", "--faults", "calm", "--episodes", "0"],
        ["--check", "--nodes", "2"],
        ["--check", "--history", "/nowhere/history"],
        ["--check", "--shiviz", "/nowhere/trace"],
        ["--check", "--shiviz", "/"],
        ["--check", "--elle", "/dev/null/elle"],
    ],
)
def test_invalid_arguments_produce_a_one_line_error(words: list[str]) -> None:
    ran = run(*words)
    assert ran.returncode == 2
    assert ran.stdout == ""
    assert len(ran.stderr.splitlines()) == 1
    assert "Traceback" not in ran.stderr


@cache
def interrupt_sweep() -> tuple[int, str, str, str]:
    """Interrupt a simulation of many seeds. Return its exit status, its first line of output, its
    remaining output and its standard error.
    """
    words = ("--check", "--seeds", "1..5000", "--faults", "calm", "--nodes", "3", "--for", "2")
    command = [
        sys.executable,
        str(ROOT / "masterless/__main__.py"),
        "sim",
        *words,
        "--once",
        "--jobs",
        "1",
    ]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as it:
        assert it.stdout is not None
        first_line = it.stdout.readline()
        it.send_signal(signal.SIGINT)
        said, errors = it.communicate(timeout=30)
    return it.returncode, first_line, said, errors


@pytest.mark.slow
def test_interrupted_sweep_reports_its_progress() -> None:
    status, first_line, summary, errors = interrupt_sweep()
    assert status == 130
    assert "1..5000" in first_line
    assert extract_data(summary)[1:3] == ["5000", "0"]
    assert "Traceback" not in errors


@pytest.mark.slow
def test_wording_of_an_interrupted_sweep() -> None:
    _, first_line, summary, _ = interrupt_sweep()
    assert first_line.startswith("seeds 1..5000")
    assert re.match(r"interrupted after \d+ of 5000 seeds, 0 failed; ", summary)


@pytest.mark.slow
@pytest.mark.long
def test_runs_are_identical_under_different_hash_seeds() -> None:
    with SeedSweep(2, check_determinism=True) as crew:
        found = list(crew.run_all([SHORT, replace(SHORT, seed=2)]))
    assert [order.seed for order, _, _ in found] == [1, 2]
    assert [differ for _, _, differ in found] == [None, None]


@pytest.mark.slow
def test_first_diverging_input_of_two_runs_is_reported() -> None:
    first = execute_trial_order(SHORT)
    assert (
        first_difference(
            SHORT, first, execute_trial_order(SHORT), (execute_trial_order, execute_trial_order)
        )
        is None
    )
    other = replace(SHORT, seed=2)

    def another(order: TrialSpec) -> object:
        return execute_trial_order(replace(order, seed=2))

    differ = first_difference(
        SHORT, first, execute_trial_order(other), (execute_trial_order, another)
    )
    assert differ is not None
    assert differ.index >= 1
    assert differ.lines[0] != differ.lines[1]


@pytest.mark.slow
def test_shrinking_keeps_only_the_episodes_that_cause_the_violation() -> None:
    order = TrialSpec(4, "hell", 40 * SECOND, nodes=6)
    whole = execute_trial_order(replace(order, duration_us=SECOND)).result

    def run_it(tried: TrialSpec) -> TrialResult:
        """Return a fake result that fails if the run includes faults 3 and 7 and lasts at least 10
        s.
        """
        only = tried.only if tried.only is not None else tuple(range(1, 31))
        broken = None
        if {3, 7} <= set(only) and tried.duration_us >= 10 * SECOND:
            broken = InvariantViolation("survival", "gone", 10 * SECOND, ())
        episodes = tuple(replace(first_episode, number=number) for number in only)
        options = replace(whole.options, only=tried.only, duration_us=tried.duration_us)
        return replace(whole, options=options, episodes=episodes, broken=broken)

    first_episode = execute_trial_order(replace(order, duration_us=20 * SECOND)).result.episodes[0]
    tries: list[int] = []
    search = FailureShrinker(order, run_it(order), run_it, lambda count, _best: tries.append(count))
    found, result = search.find_smallest_failure()
    assert found.only == (3, 7)
    assert found.duration_us == 10 * SECOND
    assert result.broken is not None
    assert len(tries) <= 60


@pytest.mark.slow
def test_run_is_exported_for_elle_cli_and_shiviz(tmp_path: Path) -> None:
    folder, trace = tmp_path / "new" / "elle", tmp_path / "trace"
    words = ("--once", "--seed", "1", "--nodes", "3", "--for", "4", "--faults", "calm")
    ran = run("--check", *words, "--elle", str(folder), "--shiviz", str(trace))
    assert ran.returncode == 0, ran.stderr
    registers = folder / "rw-register.json"
    assert f"{registers}: " in ran.stdout
    assert "--model rw-register" in ran.stdout
    assert json.loads(registers.read_text())[0]["type"] == "invoke"
    lines = trace.read_text().splitlines()
    assert lines[0].startswith("(?<host>")
    assert lines[2].startswith(("n1 {", "n2 {", "n3 {"))
    assert any(len(json.loads(line.partition(" ")[2])) > 1 for line in lines[2::2])
