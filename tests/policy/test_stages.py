"""Tests of the scripts that run CI's stages and retry its downloads, with sample stages."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

pytestmark = [
    pytest.mark.real,
    pytest.mark.skipif(not shutil.which("flock"), reason="CI's scripts need util-linux"),
]

ROOT = Path(__file__).parents[2]
STAGES = """
steps=("first" "broken killed beside" "last")
stage_first() { echo "ran first ${pytest_arguments[*]}"; }
stage_broken() { echo "ran broken"; exit 3; }
stage_killed() { kill -KILL 0; }
stage_beside() { echo "ran beside"; }
stage_last() { echo "ran last"; }
run_stages "$@"
"""


def run_script(script: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["bash", "-uc", f". .ci/common.sh; . .ci/runner.sh; {script}", "ci", *arguments],
        cwd=ROOT,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        start_new_session=True,
        check=False,
    )


@pytest.mark.slow
@pytest.mark.smoke
def test_failed_stage_fails_the_run_and_hides_no_other_stage() -> None:
    result = run_script(STAGES)
    assert result.returncode == 1
    assert set(re.findall(r"ran (\w+)", result.stdout)) == {"first", "broken", "beside", "last"}
    summary = result.stdout.partition("==> stages")[2]
    assert re.findall(r"(\w+) +ok +\d+ min \d+ s", summary) == ["first", "beside", "last"]


@pytest.mark.parametrize(("stage", "status"), [("last", 0), ("killed", 1), ("misspelled", 2)])
def test_single_stage_decides_the_exit_status(stage: str, status: int) -> None:
    assert run_script(STAGES, stage).returncode == status


def test_named_stage_receives_the_arguments_for_pytest() -> None:
    result = run_script(STAGES, "first", "--", "-k", "ring")
    assert re.findall(r"ran .*", result.stdout) == ["ran first -k ring"]


@pytest.mark.slow
@pytest.mark.smoke
def test_every_stage_is_listed_with_its_time() -> None:
    stages = run_script('. .ci/full-stages.sh; echo "${steps[*]}"').stdout.split()
    listed = subprocess.check_output([ROOT / ".ci/full", "--list"], text=True)
    assert re.findall(r"^(\w+) +[<~]?\d+ min", listed, re.MULTILINE) == stages
    assert {"oldest", "real_sweep"} <= set(stages)


@pytest.mark.parametrize(("failures", "attempts", "status"), [(0, 1, 0), (2, 3, 0), (3, 3, 1)])
def test_download_is_tried_three_times(failures: int, attempts: int, status: int) -> None:
    result = run_script(f"""
        sleep() {{ :; }}
        count=0
        download() {{ echo attempt; [ $((++count)) -gt {failures} ]; }}
        retry download
    """)
    assert (result.stdout.count("attempt"), result.returncode) == (attempts, status)
