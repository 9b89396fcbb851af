"""Tests of command start-up: interrupts, package conflicts and progress messages."""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from threading import Event, Thread

import pytest

from masterless import PACKAGES

pytestmark = [pytest.mark.real]

ROOT = Path(__file__).parents[3]
COMMAND = [sys.executable, str(ROOT / "masterless/__main__.py")]
DELAYS_S = [step / 100 for step in range(31)]
WORDS = ("--help", "status", "inspect")
HOLDS_BACK = subprocess.run(
    ["env", "--block-signal=INT", "true"], stderr=subprocess.DEVNULL, check=False
)


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """Return a checkout whose environment is already installed and uses the current interpreter."""
    for name in PACKAGES:
        (tmp_path / name).symlink_to(ROOT / name)
    shutil.copy(ROOT / "demo.sh", tmp_path)
    shutil.copy(ROOT / "requirements.lock", tmp_path)
    python = tmp_path / ".venv" / "bin" / "python"
    python.parent.mkdir(parents=True)
    python.write_text(f'#!/bin/sh\nexec "{sys.executable}" "$@"\n', encoding="utf-8")
    python.chmod(0o755)
    shutil.copy(ROOT / "requirements.lock", tmp_path / ".venv" / "masterless-run.lock")
    return tmp_path


def interrupted(command: list[str], delay_s: float) -> tuple[int, bytes]:
    """Interrupt a command, and return its exit status and standard error."""
    with subprocess.Popen(
        command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, start_new_session=True
    ) as process:
        time.sleep(delay_s)
        os.killpg(process.pid, signal.SIGINT)  # A terminal signals the whole process group.
        return process.wait(), process.communicate(timeout=60)[1]


@pytest.mark.slow
@pytest.mark.skipif(HOLDS_BACK.returncode != 0, reason="env of this system holds no signal back")
@pytest.mark.parametrize("word", WORDS)
def test_interrupt_during_startup_exits_silently(checkout: Path, word: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as deaf, ThreadPoolExecutor(2) as pool:
        where = [] if word == "--help" else [f"127.0.0.1:{deaf.getsockname()[1]}"]
        command = [str(checkout / "demo.sh"), word, *where]
        ends = pool.map(partial(interrupted, command), DELAYS_S)
        fine = (130, -signal.SIGINT, 0) if word == "--help" else (130, -signal.SIGINT)
        assert [(code, output) for code, output in ends if code not in fine or output] == []


@pytest.mark.slow
@pytest.mark.smoke
def test_ignored_sigint_stays_ignored(checkout: Path) -> None:
    ran = subprocess.run(
        ["sh", "-c", 'trap "" INT; kill -INT $$; exec "$0" --version', str(checkout / "demo.sh")],
        capture_output=True,
        timeout=60,
        check=False,
    )
    assert (ran.returncode, ran.stderr) == (0, b"")


def started(*places: Path) -> subprocess.CompletedProcess[str]:
    """Start the program like an installed command, with these directories first on Python's path."""
    return subprocess.run(
        [sys.executable, "-P", "-c", "import masterless; masterless.main()", "replay", "no file"],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
        env={**os.environ, "PYTHONPATH": os.pathsep.join(map(str, places))},
    )


@pytest.mark.slow
def test_package_with_the_same_name_on_the_path_is_ignored(tmp_path: Path) -> None:
    (tmp_path / "cluster.py").write_text("raise SystemExit('theirs')\n", encoding="utf-8")
    assert "theirs" not in started(tmp_path, ROOT).stderr
    assert started(tmp_path, ROOT).stderr == started(ROOT).stderr


@pytest.mark.slow
def test_error_names_a_package_that_overwrote_masterless_files(tmp_path: Path) -> None:
    for name in ("tui", "talk", "masterless"):
        (tmp_path / name).symlink_to(ROOT / name)
    theirs = tmp_path / "other-1.0.dist-info"
    for folder in (theirs, tmp_path / "cluster"):
        folder.mkdir()
    (tmp_path / "cluster" / "__init__.py").touch()
    (theirs / "METADATA").write_text("Name: other\nVersion: 1.0\n", encoding="utf-8")
    (theirs / "top_level.txt").write_text("cluster\n", encoding="utf-8")
    ran = started(tmp_path)
    assert ran.returncode == 1
    (output,) = ran.stderr.splitlines()
    assert "other " in output
    assert str(tmp_path) in output
    assert "uv tool install" in output


def asked(make: Callable[[str], list[str]], answer: bytes) -> str:
    """Run a command against a fake server, and return the command's stderr. The server sends
    `answer` and disconnects. If `answer` is empty, the server never responds.
    """
    over = Event()

    def serve() -> None:
        with listening.accept()[0] as line:
            if not answer:
                over.wait(60)
            line.recv(65_536)
            line.sendall(answer)

    with socket.create_server(("127.0.0.1", 0)) as listening:
        thread = Thread(target=serve, daemon=True)
        thread.start()
        words = make(f"127.0.0.1:{listening.getsockname()[1]}")
        ran = subprocess.run(
            [*COMMAND, *words], capture_output=True, text=True, timeout=60, check=False
        )
        over.set()
        thread.join(60)
    assert ran.returncode == 3
    return ran.stderr


@pytest.mark.slow
@pytest.mark.parametrize("word", ["inspect", "record"])
def test_wait_longer_than_a_second_prints_the_address(word: str, tmp_path: Path) -> None:
    file = [str(tmp_path / "a.rec")] if word == "record" else ["--plain"]
    where: list[str] = []

    def words(http_address: str) -> list[str]:
        where.append(http_address)
        return [word, http_address, *file]

    first, *rest = asked(words, b"").splitlines()
    assert where[0] in first
    assert len(rest) == 1


@pytest.mark.slow
@pytest.mark.smoke
def test_fast_response_prints_no_progress_message() -> None:
    output = asked(lambda http_address: ["inspect", http_address, "--plain"], b"nonsense\r\n\r\n")
    assert len(output.splitlines()) == 1
