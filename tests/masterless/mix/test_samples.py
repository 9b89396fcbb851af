"""Tests of `mix --check` on the applications in `samples/`, each in a sound and a broken form."""

from __future__ import annotations

import json
import shutil
from collections.abc import Callable
from itertools import takewhile
from pathlib import Path
from random import Random
from typing import Any

import pytest

from cluster.lab.beam.cluster import is_elixir_installed
from cluster.lab.beam.options import BeamOptions
from cluster.lab.beam.workload import trial
from masterless import main
from masterless.mix import data, plan, serving
from masterless.mix.serving import SampleSize

pytestmark = [
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.skipif(not is_elixir_installed(), reason="NO ELIXIR HERE: mix is not tested"),
]

SAMPLES = Path(__file__).with_name("samples")
FAILURES = {
    "Owner": "not-read-back",
    "Fence": "lasting-outage",
    "Shards": "lasting-outage",
    "Scheduler": "invariant-violated",
    "Snapshot": "unresponsive",
}
"""The code with which the broken form of each application must fail."""
Result = dict[str, Any]
Check = Callable[..., Result]


@pytest.fixture
def check(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Check:
    """Return a function that checks one form of an application, and returns the result."""
    monkeypatch.setenv("ERL_FLAGS", "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none")
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    project = shutil.copytree(SAMPLES, tmp_path / "samples")

    def run(sample: str, form: str, node: int, options: str, database: str = "../rows") -> Result:
        (project / database).mkdir()
        variables = f"SAMPLE={sample} SAMPLE_FORM={form} SAMPLE_NODE={node}".split()
        words = ["mix", str(project), "--check", "--json", "--strict", *options.split()]
        words += ["--workload", str(project / "workload.exs")]
        words += ["--shared-path", str(tmp_path / "rows")]
        for variable in (*variables, f"SAMPLE_DATABASE={database}"):
            words += ["--env", variable]
        status = main(words)
        output = capsys.readouterr()
        result = json.loads(output.out) | {"progress": output.err}
        assert status == (0 if result["passed"] else 1), result["error"]
        return result

    return run


@pytest.fixture
def short_waits(monkeypatch: pytest.MonkeyPatch) -> str:
    """Keep the number of writes in each sample, and return options that send them sooner."""
    monkeypatch.setattr(data, "BASELINE_SIZE", SampleSize(seconds=0, writes=120))
    monkeypatch.setattr(serving, "FIRST_SIZE", SampleSize(seconds=0, writes=40))
    monkeypatch.setattr(serving, "REPEATED_SIZE", SampleSize(seconds=0, writes=60))
    monkeypatch.setattr(trial, "FIRST_WRITE_S", 7)
    return "--nodes 2 --rate 40"


def draw_node(sample: str, seed: int, nodes: int) -> int:
    return Random(f"{sample} {seed}").randint(1, nodes)


def assert_fails_for_its_defect(result: Result, sample: str, node: int) -> None:
    name = f"n{node}@127.0.0.1"
    assert {failure["code"] for failure in result["failures"]} == {FAILURES[sample]}
    if sample == "Owner":
        # On a slow machine, a later audit finds the writes that the first one didn't reach.
        assert result["failures"][0]["fault"] == f"kill {name}, start {name}"
    elif sample in ("Fence", "Shards"):
        assert result["workload"]["faults"][-1]["not_serving"] == [name]
    elif sample == "Snapshot":
        assert "snapshot" in Path(result["evidence"]["logs"], f"n{node}.log").read_text()
    assert result["failures"][0]["text"] in Path(result["evidence"]["report"]).read_text()


def test_kills_of_the_standard_series_find_the_owner(
    check: Check, short_waits: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def only_kills(options: BeamOptions, **flags: bool) -> list[plan.FaultStep]:
        steps = plan.default_fault_steps(options, **flags)
        kills = takewhile(lambda step: step.fault.order in ("kill", "start"), steps)
        return [step._replace(hold_s=0) for step in kills]

    monkeypatch.setattr("masterless.mix.run.default_fault_steps", only_kills)
    node = draw_node("Owner", seed=0, nodes=2)
    result = check("Owner", "broken", node, f"{short_waits} --timeout 4")
    assert_fails_for_its_defect(result, "Owner", node)
    assert len(result["injected"]) == 2
    assert all(fault in result["progress"] for fault in result["injected"])


@pytest.mark.parametrize("sample", ["Fence", "Shards", "Scheduler", "Snapshot"])
def test_broken_form_fails_in_one_fault(sample: str, check: Check, short_waits: str) -> None:
    node = draw_node(sample, seed=0, nodes=2)
    killed = 3 - node if sample in ("Fence", "Shards") else node
    faults = f"--timeout 4 --inject 0 kill n{killed} --inject 0 start n{killed}"
    assert_fails_for_its_defect(
        check(sample, "broken", node, f"{short_waits} {faults}"), sample, node
    )


def test_shared_files_are_the_only_doubt_about_a_sound_form(check: Check, short_waits: str) -> None:
    faults = "--inject 0 kill n2 --inject 0 start n2"
    result = check("Fence", "sound", 1, f"{short_waits} {faults}", database="../uploads")
    assert [failure["code"] for failure in result["failures"]] == ["data-unverified"]
    assert len(result["missing_evidence"]) == 1
    assert result["checks"] == ["settling", "serving", "read-back", "invariant"]
    assert result["shared_files"]["count"] >= result["workload"]["acknowledged"]


@pytest.mark.mix
@pytest.mark.sweep
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("sample", FAILURES)
def test_broken_form_fails_the_standard_series(sample: str, check: Check) -> None:
    node = draw_node(sample, seed=1, nodes=3)
    assert_fails_for_its_defect(check(sample, "broken", node, ""), sample, node)


@pytest.mark.mix
@pytest.mark.sweep
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("seed", range(5))
@pytest.mark.parametrize("sample", FAILURES)
def test_sound_form_passes_the_standard_series(sample: str, seed: int, check: Check) -> None:
    result = check(sample, "sound", draw_node(sample, seed, nodes=3), "")
    assert result["failures"] == []
    assert (len(result["injected"]), result["shared_files"]) == (9, None)
