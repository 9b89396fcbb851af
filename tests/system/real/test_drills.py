"""Runs a few rounds of the fault injection tests in tests/bench/drills against real servers."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from tests.bench.drills.rig import EXIT_NO_CLUSTER, MISSING, ROOT, is_supported, until
from tests.support.setup_errors import SetupError

pytestmark = [pytest.mark.slow, pytest.mark.real, pytest.mark.timed]

ROUNDS = {
    "cassandra": ("disablegossip,link",),
    "rabbitmq": ("memory-alarm",),
    "redis": ("kill", "maxmemory,link"),
    "etcd": ("kill,kill", "split"),
    "couchdb": ("maintenance,kill", "full-disk"),
}
"""The faults to inject in each round, keyed by the name of the system under test."""
SYSTEMS = [
    "redis",
    "etcd",
    pytest.param("rabbitmq", marks=pytest.mark.sweep),
    pytest.param("couchdb", marks=pytest.mark.sweep),
    pytest.param("cassandra", marks=pytest.mark.sweep),
]


def command(system: str, output: Path, *options: str) -> list[str]:
    if not is_supported():
        pytest.skip(MISSING)
    if not import_module(f"tests.bench.drills.{system}").Drill.is_installed():
        pytest.skip(f"{system} is not installed")
    return [sys.executable, "-m", "tests.bench.drills", system, "--output", str(output), *options]


@pytest.mark.parametrize("system", SYSTEMS)
def test_verdict_matches_the_experience_of_a_real_client(system: str, tmp_path: Path) -> None:
    options = [f"--faults={faults}" for faults in ROUNDS[system]]
    result = subprocess.run(
        command(system, tmp_path, *options), cwd=ROOT, capture_output=True, text=True
    )
    rounds = tmp_path / "rounds.jsonl"
    lines = rounds.read_text().splitlines() if rounds.exists() else []
    results = [json.loads(line)["result"] for line in lines]
    output = result.stdout + result.stderr
    assert "failed" not in results, output
    if "void" in results or result.returncode == EXIT_NO_CLUSTER:
        raise SetupError(output)
    assert result.returncode == 0, output
    assert results == ["passed"] * len(options)


def descendants(pid: int) -> list[int]:
    lists = Path(f"/proc/{pid}/task").glob("*/children")
    children = [int(child) for path in lists for child in path.read_text().split()]
    return children + [each for child in children for each in descendants(child)]


def is_running(pid: int) -> bool:
    command_line = Path(f"/proc/{pid}/cmdline")
    return command_line.exists() and command_line.read_bytes() != b""


def test_interrupted_drill_leaves_no_process(tmp_path: Path) -> None:
    arguments = command("redis", tmp_path, "--faults=pause")
    with subprocess.Popen(arguments, cwd=ROOT, stdout=subprocess.PIPE, text=True) as drill:
        assert drill.stdout is not None
        if not drill.stdout.readline():  # The first line is printed once the cluster is running.
            raise SetupError("the drill could not create its cluster")
        processes = descendants(drill.pid)
        drill.send_signal(signal.SIGINT)
        assert drill.wait() == 130
    assert len(processes) > 6
    until(lambda: not any(map(is_running, processes)), "the servers to exit", 20)
