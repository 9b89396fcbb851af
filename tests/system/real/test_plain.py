"""Tests of the demo's plain text output, which is meant for pipes, logs and screen readers."""

from __future__ import annotations

import os
import re
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from cluster.lab.demo import DemoOptions
from masterless.cli.commands import plain

pytestmark = [pytest.mark.real]

COMMAND = [sys.executable, str(Path(__file__).parents[3] / "masterless/__main__.py")]
LINE = re.compile(r"\d\d:\d\d:\d\d\.\d{3}  (--|n\d+|cluster)  \S.*")


@pytest.mark.slow
def test_a_plain_demo_prints_dated_lines_and_ends_with_an_audit(tmp_path: Path) -> None:
    ran = subprocess.run(
        [*COMMAND, "demo", "--plain", "--nodes", "3", "--seed", "7", "--for", "3s"],
        capture_output=True,
        text=True,
        timeout=90,
        check=False,
        env={**os.environ, "TMPDIR": str(tmp_path)},
    )
    assert ran.returncode == 0, ran.stderr
    assert ran.stderr == ""
    lines = ran.stdout.splitlines()
    assert [line for line in lines if not LINE.fullmatch(line)] == []
    assert lines[0].endswith("seed 7, 3 nodes, demo profile")
    assert any("3 nodes serve reads and writes" in line for line in lines)
    assert "acknowledged answers that were checked are readable" in lines[-1]
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
async def test_pending_events_are_printed_before_the_audit(monkeypatch) -> None:
    monkeypatch.setattr(plain, "PERIOD_S", 3_600)  # Every event is still pending at the end.
    lines: list[str] = []
    assert await plain.run_text_demo(DemoOptions(nodes=3, seed=7), lines.append, 1) == 0
    assert any("Healthy" in line or line.split()[1] != "--" for line in lines)
    assert "  audit: " in lines[-1]


@pytest.mark.slow
def test_the_commands_that_a_piped_demo_prints_work(tmp_path: Path) -> None:
    program = tmp_path / "masterless"
    program.write_text(f'#!/bin/sh\nexec {shlex.join(COMMAND)} "$@"\n')
    program.chmod(0o755)
    environment = {**os.environ, "TMPDIR": str(tmp_path), "MASTERLESS_PROG": str(program)}

    def run_printed(pattern: str) -> str:
        (command,) = re.findall(pattern, printed)
        return subprocess.check_output(["sh", "-c", command], text=True, env=environment)

    with subprocess.Popen(
        [program, "--nodes", "3"], stdout=subprocess.PIPE, text=True, env=environment
    ) as demo:
        try:
            assert demo.stdout is not None
            printed = ""
            while "Healthy" not in printed or " status " not in printed:
                line = demo.stdout.readline()
                assert line, printed
                printed += line
            assert len(set(re.findall(r"127\.0\.0\.1:\d+", printed))) == 3
            assert "n3" in run_printed(r"\S+ status \S+")
            scripted = run_printed(r"\S+ demo --plain --inject .*")
            assert re.search(r"n4.*Suspect.*Rejoin.*none still open", scripted, re.DOTALL)
            assert demo.poll() is None
            run_printed(r"kill \d+")
            demo.communicate(timeout=60)
        finally:
            demo.kill()
    assert demo.returncode == 0


@pytest.mark.slow
def test_ctrl_c_ends_a_plain_demo_silently(tmp_path: Path) -> None:
    with subprocess.Popen(
        [*COMMAND, "demo", "--plain", "--nodes", "3"],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env={**os.environ, "TMPDIR": str(tmp_path)},
    ) as process:
        assert process.stdout is not None
        assert any(line.split()[2] == "Healthy:" for line in process.stdout)
        process.send_signal(signal.SIGINT)
        _, errors = process.communicate(timeout=30)
    assert process.returncode == 130
    assert errors == ""
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "status", "report"),
    [
        ("--nodes 4 --inject 1 kill n2", 0, "Re-replicate.*none still open.*are readable"),
        ("--nodes 3 --inject 0 kill n2 --for 4", 0, "1 of 1 incident still open.*are readable"),
        ("--nodes 1 --inject 2 wipe n1 --inject 3 start n1 --for 6", 1, "are unreadable"),
    ],
)
def test_a_scripted_demo_ends_with_its_stages_and_an_audit(
    arguments: str, status: int, report: str, tmp_path: Path
) -> None:
    ran = subprocess.run(
        [*COMMAND, "demo", *arguments.split()],
        capture_output=True,
        text=True,
        timeout=200,
        check=False,
        env={**os.environ, "TMPDIR": str(tmp_path)},
    )
    assert ran.returncode == status, ran.stderr
    assert re.search(report, ran.stdout.partition("\n\n")[2], re.DOTALL), ran.stdout
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
def test_demo_and_a_timed_inspect_open_with_the_ownership(tmp_path: Path) -> None:
    environment = {**os.environ, "TMPDIR": str(tmp_path)}
    command = [*COMMAND, "demo", "--nodes", "3", "--for", "60"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment) as demo:
        try:
            assert demo.stdout is not None
            address = next(line.split()[-1] for line in demo.stdout if " status " in line)
            assert any("█" * 64 in line for line in demo.stdout)
            inspect = [*COMMAND, "inspect", address, "--for", "0.1"]
            lines = subprocess.check_output(inspect, text=True, timeout=60).splitlines()
        finally:
            demo.terminate()
            demo.communicate(timeout=60)
    assert all(map(LINE.fullmatch, lines))
    assert sum("█" * 64 in line and len(line) <= 100 for line in lines) == 3
