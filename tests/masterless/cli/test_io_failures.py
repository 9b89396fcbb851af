"""Tests of commands that are stopped by a closed pipe or a full disk."""

from __future__ import annotations

import json
import os
import resource
import signal
import subprocess
import sys
import time
from collections.abc import Generator
from pathlib import Path

import pytest

from cluster.observe.recording.reader import Recording

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[3]
COMMAND = [sys.executable, str(ROOT / "masterless/__main__.py")]
FILE_BYTES_MAX = 40_000
"""File size limit in bytes, which a recording of three nodes exceeds as soon as it starts."""


def small_disk() -> None:
    """Limit the file size in the child process to simulate a full disk."""
    resource.setrlimit(resource.RLIMIT_FSIZE, (FILE_BYTES_MAX, FILE_BYTES_MAX))


def processes_of(parent: int) -> set[int]:
    """Return the descendants of a process."""
    found: set[int] = set()
    for task in Path(f"/proc/{parent}/task").glob("*/children"):
        for child in task.read_text(encoding="ascii").split():
            found |= {int(child)} | processes_of(int(child))
    return found


@pytest.fixture
def http_address() -> Generator[str]:
    """Yield the HTTP address of one node in a three-node cluster."""
    with subprocess.Popen(
        [*COMMAND, "up", "3", "--json"], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE
    ) as process:
        assert process.stdout is not None
        try:
            yield json.loads(process.stdout.readline())["window"]
        finally:
            process.terminate()


def test_full_disk_stops_record_with_an_error_and_a_valid_file(
    http_address: str, tmp_path: Path
) -> None:
    path = tmp_path / "full.rec"
    ran = subprocess.run(
        [*COMMAND, "record", http_address, str(path), "--for", "120"],
        capture_output=True,
        text=True,
        timeout=180,
        check=False,
        preexec_fn=small_disk,
        # Don't write .pyc files, because the file size limit would truncate them.
        env={**os.environ, "PYTHONDONTWRITEBYTECODE": "1"},
    )
    assert ran.returncode == 1, ran
    assert "Traceback" not in ran.stderr
    assert str(path) in ran.stderr
    assert path.stat().st_size <= FILE_BYTES_MAX
    mended = subprocess.run(
        [*COMMAND, "record", "--repair", str(path)],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert mended.returncode == 0, mended
    with Recording(path) as recording:
        assert recording.count > 0
        assert not recording.cut_off


@pytest.mark.skipif(not Path("/proc/self/task").exists(), reason="children are found in /proc")
def test_closed_pipe_stops_the_demo_and_its_nodes() -> None:
    with subprocess.Popen(
        [*COMMAND, "demo", "--plain", "--seed", "3"],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    ) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        nodes: set[int] = set()
        deadline = time.monotonic() + 60
        while len(nodes) < 5 and time.monotonic() < deadline:
            assert process.stdout.readline()
            nodes = processes_of(process.pid)
        process.stdout.close()
        try:
            code = process.wait(timeout=90)
        except subprocess.TimeoutExpired:
            process.send_signal(signal.SIGKILL)
            raise
        output = process.stderr.read().decode()
    assert "Traceback" not in output
    assert "BrokenPipe" not in output
    assert code in {0, 1, 128 + signal.SIGPIPE}
    assert not [pid for pid in nodes if os.path.exists(f"/proc/{pid}")]


def test_closed_pipe_stops_inspect_on_an_idle_cluster(http_address: str) -> None:
    with subprocess.Popen(
        [*COMMAND, "inspect", http_address, "--plain"],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    ) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        assert process.stdout.readline()
        process.stdout.close()
        try:
            process.wait(timeout=60)
        except subprocess.TimeoutExpired:
            process.kill()
            raise
        assert b"Traceback" not in process.stderr.read()
