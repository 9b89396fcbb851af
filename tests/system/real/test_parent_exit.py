"""Tests that no process, port or directory remains after the parent exits in any way."""

from __future__ import annotations

import json
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

pytestmark = [pytest.mark.real]

COMMAND = [sys.executable, str(Path(__file__).parents[3] / "masterless/__main__.py")]


@contextmanager
def up(tmp: Path, *words: str) -> Generator[tuple[subprocess.Popen[bytes], list[dict[str, Any]]]]:
    """Run `masterless up` with temporary files in `tmp`. Yield the process and the JSON object
    that it printed for each started node.
    """
    # Under nohup, the child process would inherit an ignored SIGHUP.
    hangup = signal.signal(signal.SIGHUP, signal.SIG_DFL)
    try:
        process = subprocess.Popen(
            [*COMMAND, "up", "3", "--json", *words],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env={**os.environ, "TMPDIR": str(tmp)},
            start_new_session=True,
        )
    finally:
        signal.signal(signal.SIGHUP, hangup)
    with process:
        assert process.stdout is not None
        try:
            yield process, [json.loads(process.stdout.readline()) for _ in range(3)]
        finally:
            process.kill()


def is_gone(pid: int) -> bool:
    """Return whether the process has exited. A zombie counts as exited."""
    try:
        state = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    except (FileNotFoundError, ProcessLookupError):
        state = ""
    if state:
        return state == "Z"
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return True
    return False


def listens(address: str) -> bool:
    host, _, port = address.rpartition(":")
    with socket.socket() as probe:
        return probe.connect_ex((host, int(port))) == 0


def assert_nothing_left(nodes: list[dict[str, Any]], tmp: Path) -> None:
    deadline = time.monotonic() + 20
    left = ["not looked yet"]
    while left and time.monotonic() < deadline:
        left = [f"process {n['pid']}" for n in nodes if not is_gone(n["pid"])]
        left += [a for n in nodes for a in (n["gossip"], n["window"]) if listens(a)]
        left += [str(path) for path in tmp.iterdir()]
    assert left == []


@pytest.mark.slow
def test_sigkill_of_the_parent_cleans_up_even_a_paused_node(tmp_path: Path) -> None:
    with up(tmp_path) as (process, nodes):
        assert [path.name.startswith("masterless-") for path in tmp_path.iterdir()] == [True]
        os.kill(nodes[1]["pid"], signal.SIGSTOP)
        process.kill()
        assert_nothing_left(nodes, tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP, signal.SIGINT])
def test_a_signal_stops_everything(number: signal.Signals, tmp_path: Path) -> None:
    with up(tmp_path) as (process, nodes):
        process.send_signal(number)
        assert process.wait(20) == (130 if number is signal.SIGINT else 0)
        assert_nothing_left(nodes, tmp_path)


@pytest.mark.slow
def test_exit_on_eof_stops_everything_at_end_of_input(tmp_path: Path) -> None:
    with up(tmp_path, "--exit-on-eof") as (process, nodes):
        assert process.stdin is not None
        process.stdin.close()
        assert process.wait(20) == 0
        assert_nothing_left(nodes, tmp_path)


@pytest.mark.slow
def test_specified_data_directory_is_kept_with_its_data(tmp_path: Path) -> None:
    data = tmp_path / "my data"
    with up(tmp_path, "--data", str(data)) as (process, nodes):
        put = [*COMMAND, "kv", "put", "hello", "world", "--at", nodes[0]["window"]]
        written = [subprocess.run(put, capture_output=True, check=False) for _ in range(1)]
        while written[-1].returncode != 0 and len(written) < 50:  # Retry until the ring is stable.
            written.append(subprocess.run(put, capture_output=True, check=False))
        assert written[-1].returncode == 0, written[-1].stderr
        process.kill()
        process.wait(20)
    with up(tmp_path, "--data", str(data)) as (_, again):
        assert [node["name"] for node in again] == ["n1", "n2", "n3"]
        get = [*COMMAND, "kv", "get", "hello", "--at", again[2]["window"]]
        read = subprocess.run(get, capture_output=True, check=False)
        for _ in range(50):
            if read.returncode == 0:
                break
            read = subprocess.run(get, capture_output=True, check=False)
        assert read.stdout == b"world"


@pytest.mark.slow
def test_data_directory_in_use_is_rejected_with_one_line(tmp_path: Path) -> None:
    data = str(tmp_path / "data")
    with up(tmp_path, "--data", data):
        second = [*COMMAND, "up", "5", "--data", data]
        refused = subprocess.run(second, capture_output=True, text=True, timeout=60, check=False)
        assert refused.returncode == 1
        assert refused.stdout == ""
        owner = (Path(data) / "n1" / "lock").read_text()
        assert f" {owner}." in refused.stderr
        assert len(refused.stderr.splitlines()) == 1
        # The rejected command must not have started a node in any other directory.
        disks = sorted(path.name for path in Path(data).iterdir() if path.is_dir())
        assert disks == ["n1", "n2", "n3"]
