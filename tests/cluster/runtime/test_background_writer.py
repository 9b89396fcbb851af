"""Tests that a stalled reader of the output blocks neither a writer nor the exit of a process."""

from __future__ import annotations

import os
import subprocess
import sys
import threading
from contextlib import suppress
from pathlib import Path
from time import monotonic, sleep
from urllib.request import ProxyHandler, build_opener

import pytest

from cluster.runtime import background_writer
from cluster.runtime.background_writer import BackgroundWriter
from tests.support.loopback import free_address


def test_stalled_destination_gets_the_first_lines_when_it_resumes(monkeypatch):
    monkeypatch.setattr(background_writer, "FLUSH_S", 0.001)
    monkeypatch.setattr(background_writer, "QUEUED_LINES_MAX", 3)
    resumed, finished, written = threading.Event(), threading.Event(), []

    def write_line(line: str) -> None:
        resumed.wait(30)
        written.append(line)
        if line == "c":
            finished.set()

    writer = BackgroundWriter(write_line)
    for line in "abcde":
        writer.write(line)
    assert not written
    resumed.set()
    assert finished.wait(30)
    assert written == ["a", "b", "c"]


def test_line_is_written_although_no_thread_can_start(monkeypatch):
    def refuse(_thread: threading.Thread) -> None:
        raise RuntimeError("can't start new thread")

    monkeypatch.setattr(threading.Thread, "start", refuse)
    written = []
    BackgroundWriter(written.append).submit("a")
    assert written == ["a"]


def fill(descriptor: int) -> None:
    os.set_blocking(descriptor, False)
    with suppress(BlockingIOError):
        while True:
            os.write(descriptor, bytes(4_096))
    os.set_blocking(descriptor, True)


def responds(address: str) -> bool:
    with (
        suppress(OSError),
        build_opener(ProxyHandler({})).open(f"http://{address}/healthz", None, 1),
    ):
        return True
    return False


@pytest.fixture
def stalled_pipe():
    read_end, write_end = os.pipe()
    fill(write_end)
    with open(read_end, "rb"), open(write_end, "wb") as pipe:
        yield pipe


def node_command(folder: Path, *options: str) -> list[str]:
    return [sys.executable, "-m", "cluster", "--name", "n1", "--data", str(folder), *options]


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.real
@pytest.mark.parametrize("log", ["/dev/stderr", ""])
def test_node_serves_and_exits_although_its_output_has_stalled(stalled_pipe, log, tmp_path):
    (tmp_path / "tokens").write_text("read a token that causes a warning\n")
    address = free_address()
    options = ("--http", address, "--log", log, "--token-file", str(tmp_path / "tokens"))
    command = node_command(tmp_path / "n1", *options)
    with subprocess.Popen(command, stdout=stalled_pipe, stderr=stalled_pipe) as node:
        try:
            deadline = monotonic() + 60
            while not responds(address):
                assert monotonic() < deadline
                sleep(0.05)
            node.terminate()
            assert node.wait(30) == 0
        finally:
            node.kill()


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.real
def test_failed_start_exits_although_the_output_has_stalled(stalled_pipe, tmp_path):
    command = node_command(tmp_path, "--replicas", "0", "--json-errors")
    done = subprocess.run(
        command, stdout=stalled_pipe, stderr=stalled_pipe, timeout=60, check=False
    )
    assert done.returncode == 2


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.real
def test_up_exits_although_its_log_has_stalled(stalled_pipe):
    command = [sys.executable, "-m", "masterless", "up", "1", "--log", "/dev/stderr"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=stalled_pipe) as up:
        try:
            assert up.stdout.readline()
            up.terminate()
            assert up.wait(30) == 0
        finally:
            up.kill()
