"""Tests of `mix --from --check` on new versions of the application in `desk/`."""

from __future__ import annotations

import json
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from cluster.lab.beam.cluster import is_elixir_installed
from masterless import main
from masterless.mix import data, run, serving
from masterless.mix.result import CheckResult
from masterless.mix.serving import SampleSize
from masterless.mix.summary import summary_lines

pytestmark = [
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not is_elixir_installed(), reason="NO ELIXIR HERE: mix is not tested"),
]

N1, N2 = "n1@127.0.0.1", "n2@127.0.0.1"
Result = dict[str, Any]
Deploy = Callable[..., Result]


@pytest.fixture
def deploy(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> Deploy:
    """Return a function that deploys some changes, and returns the JSON result with its text."""
    monkeypatch.setenv("ERL_FLAGS", "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none")
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    monkeypatch.setattr(data, "BASELINE_SIZE", SampleSize(seconds=0, writes=30))
    monkeypatch.setattr(serving, "FIRST_SIZE", SampleSize(seconds=0, writes=15))
    monkeypatch.setattr(serving, "REPEATED_SIZE", SampleSize(seconds=0, writes=25))
    old = shutil.copytree(Path(__file__).with_name("desk"), tmp_path / "old")
    new = shutil.copytree(old, tmp_path / "new")
    (tmp_path / "database").mkdir()
    summary: list[str] = []
    print_result = run.print_check_result

    def print_with_summary(result: CheckResult, *, as_json: bool) -> int:
        summary.extend(summary_lines(result))
        return print_result(result, as_json=as_json)

    monkeypatch.setattr(run, "print_check_result", print_with_summary)

    def check(changes: str, options: str = "--strict") -> Result:
        source = new / "lib/change.ex"
        source.write_text(source.read_text().replace("CHANGES", changes))
        words = ["mix", str(new), "--from", str(old), "--workload", str(new / "workload.exs")]
        words += ["--env", f"DATABASE={tmp_path / 'database'}"]
        words += ["--shared-path", str(tmp_path / "database")]
        status = main(
            [*words, *f"--check --json --no-connect --nodes 2 --rate 8 {options}".split()]
        )
        result = json.loads(capsys.readouterr().out) | {"summary": "\n".join(summary)}
        print(result["summary"])
        assert result["injected"], result["error"]
        assert status == (0 if result["passed"] else 1), result["error"]
        return result

    return check


def failures(result: Result) -> set[tuple[str, str]]:
    return {(failure["direction"], failure["code"]) for failure in result["failures"]}


def test_call_that_crashes_an_old_coordinator_fails_in_the_rollback(deploy: Deploy) -> None:
    result = deploy("accepts_call sends_call", "--strict --timeout 12")
    assert ("rollback", "deploy-error") in failures(result)
    assert {direction for direction, _ in failures(result)} == {"rollback"}
    assert "Failed in the rollback: FunctionClauseError" in result["summary"]
    assert result["rollback"]["problems"][0]["versions"] == {N1: "old", N2: "working tree"}
    assert (result["deploy"]["upgraded"], result["deploy"]["problems"]) == ([N1, N2], [])
    assert (len(result["injected"]), result["workload"]["unreadable"]) == (4, 0)


@pytest.mark.mix
@pytest.mark.sweep
def test_conflict_in_the_rollback_is_only_reported_without_strict(deploy: Deploy) -> None:
    result = deploy("accepts_call sends_call", "--timeout 12")
    assert (result["passed"], result["rollback"]["outcome"]) == (True, "versions-conflict")
    assert "FunctionClauseError" in result["summary"]


@pytest.mark.mix
@pytest.mark.sweep
def test_sound_changes_pass_in_both_directions(deploy: Deploy) -> None:
    result = deploy("accepts_call global_name")
    assert (result["failures"], result["unverified"]) == ([], [])
    assert result["rollback"]["outcome"] == "passed"
    assert result["rollback"]["injected"] == [f"roll back {N1}", f"roll back {N2}"]


@pytest.mark.mix
@pytest.mark.sweep
@pytest.mark.parametrize(
    ("change", "outcome"), [("schema", "not-started"), ("row_format", "new-data")]
)
def test_data_that_the_old_version_cannot_use_only_ends_the_rollback(
    deploy: Deploy, change: str, outcome: str
) -> None:
    result = deploy(change, "--strict --timeout 12")
    assert (result["passed"], result["rollback"]["outcome"]) == (True, outcome)
    assert result["rollback"]["failures"]
    assert f"roll back {N2}" not in result["rollback"]["injected"]


@pytest.mark.mix
@pytest.mark.sweep
def test_deliberate_stop_in_init_is_reported_but_passes_a_strict_check(deploy: Deploy) -> None:
    result = deploy("init_stop")
    assert (result["passed"], result["rollback"]["outcome"]) == (True, "passed")
    (stop,) = result["unverified"]
    assert "Desk.Server.init/1 returned {:stop, :full}" in stop
    assert stop in result["summary"]


@pytest.mark.mix
@pytest.mark.sweep
def test_broken_discovery_fails_after_the_last_upgrade(deploy: Deploy) -> None:
    result = deploy("misspelt_variable", "--strict --timeout 12")
    assert failures(result) == {("upgrade", "not-connected")}
    assert (result["failures"][0]["fault"], result["rollback"]) == (f"upgrade {N2}", None)


@pytest.mark.mix
@pytest.mark.sweep
def test_separated_versions_and_a_vanished_exception_are_only_mentioned(
    deploy: Deploy, tmp_path: Path
) -> None:
    (tmp_path / "database/migrated").touch()
    result = deploy("own_group migration", "--strict --nodes 3 --env LEADER=yes")
    assert (result["passed"], result["rollback"]["outcome"]) == (True, "passed")
    separation, vanished = result["unverified"]
    assert f"upgrade {N1}" in separation
    assert "File.Error" in vanished


@pytest.mark.mix
@pytest.mark.sweep
def test_every_crash_in_a_log_file_is_counted(deploy: Deploy, tmp_path: Path) -> None:
    result = deploy("notification")
    assert failures(result) == {("upgrade", "deploy-error")}
    (problem,) = result["deploy"]["problems"]
    log = (tmp_path / f"database/{N2}.log").read_text()
    in_file = len([line for line in log.splitlines() if "Task" in line and "terminating" in line])
    # The file's handler drops events in a burst and in a shutdown.
    assert problem["count"] >= in_file > 0
    assert problem["count"] <= 1.1 * in_file


@pytest.mark.mix
@pytest.mark.sweep
def test_last_old_node_keeps_its_version_while_it_stops_and_can_retire_a_name(
    deploy: Deploy,
) -> None:
    result = deploy("lock_file no_leader", "--timeout 12 --env LEADER=yes")
    assert failures(result) == {("upgrade", "deploy-error")}
    (problem,) = result["deploy"]["problems"]
    assert (problem["node"], problem["versions"]) == (N2, {N1: "working tree", N2: "old"})
    assert [process["name"] for process in result["retired_names"]] == [":leader"]
    assert result["missing_processes"] == result["retired_names"]
    assert any(":leader" in text for text in result["unverified"])


@pytest.mark.mix
@pytest.mark.sweep
def test_retired_name_fails_a_strict_check(deploy: Deploy) -> None:
    result = deploy("no_leader", "--strict --timeout 12 --env LEADER=yes")
    assert (failures(result), result["retired_names"]) == ({("upgrade", "not-settled")}, [])
