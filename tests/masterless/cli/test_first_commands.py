"""Tests of the commands that a new user runs against `up`, on real nodes."""

from __future__ import annotations

import json
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Generator
from typing import Any, NamedTuple

import pytest

import masterless
from cluster.client.network.transport import Transport
from tests.tui.fullscreen.support import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.real]


class Up(NamedTuple):
    process: subprocess.Popen[str]
    nodes: list[dict[str, Any]]

    @property
    def at(self) -> str:
        return self.nodes[0]["window"]


class Outcome(NamedTuple):
    status: object
    out: str
    err: str


Run = Callable[[str], Outcome]


@pytest.fixture
def up() -> Generator[Up]:
    command = [
        sys.executable,
        ROOT / "masterless/__main__.py",
        "up",
        "3",
        "--json",
        "--exit-on-eof",
    ]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True) as process:
        assert process.stdout is not None
        yield Up(process, [json.loads(process.stdout.readline()) for _ in range(3)])


@pytest.fixture
def run(capsys: pytest.CaptureFixture[str]) -> Run:
    def run_line(line: str) -> Outcome:
        try:
            status = masterless.main(shlex.split(line))
        except SystemExit as error:
            status = error.code
        return Outcome(status, *capsys.readouterr())

    return run_line


def test_delete_removes_what_it_has_read_and_nothing_else(
    up: Up, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    def kv(words: str) -> Outcome:
        return run(f"kv {words} --at {up.at}")

    for words in ("put cart a", "put cart b --no-replace", "update visits --type counter --add 1"):
        assert kv(words).status == 0
    assert kv("delete cart --context ''").status == 1
    assert len(json.loads(kv("get cart").out)["siblings"]) >= 2
    for key in ("cart", "visits", "never-written"):
        assert (kv(f"delete {key}").status, kv(f"get {key}").status) == (0, 1)

    send = Transport.send

    def write_before_the_deletion(transport: Transport, *arguments: Any) -> Any:
        if any(getattr(each, "method", "") == "DELETE" for each in arguments):
            with masterless.Client(up.at) as client:
                client.put("race", "concurrent", context="")
        return send(transport, *arguments)

    kv("put race old")
    monkeypatch.setattr(Transport, "send", write_before_the_deletion)
    deletion = kv("delete race")
    assert (deletion.status, "kv get race" in deletion.err) == (1, True)
    with masterless.Client(up.at) as client:
        assert list(client.get("race").values) == [b"concurrent"]


def test_reads_find_the_cluster_and_writes_print_the_option_that_they_need(
    up: Up, run: Run
) -> None:
    option = f"--at {up.at}"
    writes = [
        "kv delete greeting",
        "kv put greeting 7500",
        "kv update visits --type counter --add 1",
        "room friday open",
        "flow start quiz --on n1 n2 --json",
    ]
    for line in writes:
        refusal = run(line)
        assert (refusal.status, refusal.out, option in refusal.err) == (2, "", True), line
    assert run("kv get greeting").status == 1

    *_, started = results = [run(f"{line} {option}") for line in writes]
    assert [each.status for each in results] == [0] * len(writes)
    assert json.loads(started.out) == {"name": "quiz", "action": "start"}
    for line, expected in (("kv get greeting", "7500"), ("rooms", "friday"), ("flow", "quiz")):
        found = run(line)
        assert (found.status, expected in found.out, up.at in found.err) == (0, True, True), line

    assert run("flow stop quiz").status == 2
    stopped = json.loads(run(f"flow stop quiz --json {option}").out)
    assert stopped.keys() == {"name", "action", "discarded"}


def test_the_command_that_status_prints_restarts_a_killed_node(up: Up, run: Run) -> None:
    assert run(f"kv put greeting hello -w 3 --at {up.at}").status == 0
    killed = up.nodes[2]
    os.kill(killed["pid"], signal.SIGKILL)
    deadline = time.monotonic() + 60
    while not (printed := re.search(r"run `(kill [^`]+)`", run("status").out)):
        assert time.monotonic() < deadline
    subprocess.run(
        f"{printed[1]}; {printed[1]}", shell=True, check=True
    )  # A repetition is harmless.
    assert run(f"status {up.at} --wait 60").status == 0

    assert up.process.stdout is not None
    restarted = json.loads(up.process.stdout.readline())
    assert restarted["pid"] != killed["pid"]
    assert restarted | {"pid": killed["pid"]} == killed
    assert run(f"kv get greeting -r 3 --at {killed['window']}").out == "hello"
