"""Tests that the cleanup process removes registered processes and directories, and nothing else."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from cluster.lab.processes import CleanupProcess

SLEEPER = [sys.executable, "-I", "-S", "-c", "import signal; signal.pause()"]
DYING_LAB = """
import os, signal, sys
from pathlib import Path
from cluster.lab.processes import CleanupProcess

cleanup = CleanupProcess()
cleanup.register_directory(Path(sys.argv[1]))
cleanup.register(int(sys.argv[2]))
print(cleanup.pid, flush=True)
os.kill(os.getpid(), signal.SIGKILL)
"""


def wait_dead(process: subprocess.Popen[bytes]) -> int:
    return process.wait(timeout=20)


def close_and_reap(cleanup: CleanupProcess, process: subprocess.Popen[bytes]) -> int:
    """Close `cleanup` while reaping `process`. The cleanup process would otherwise keep waiting for
    the zombie to disappear.
    """
    with ThreadPoolExecutor(1) as pool:
        status = pool.submit(wait_dead, process)
        cleanup.close()
        return status.result()


@pytest.mark.slow
def test_registered_processes_and_directories_are_gone_after_the_lab_is_killed(
    tmp_path: Path,
) -> None:
    directory = tmp_path / "data with a space"
    (directory / "n1").mkdir(parents=True)
    (directory / "n1" / "data.mdb").write_bytes(b"x" * 100)
    with subprocess.Popen(SLEEPER) as sleeper:
        lab = subprocess.run(
            [sys.executable, "-c", DYING_LAB, str(directory), str(sleeper.pid)],
            capture_output=True,
            timeout=30,
            check=False,
            env={**os.environ, "PYTHONPATH": str(Path(__file__).parents[3])},
        )
        if lab.returncode != -signal.SIGKILL:
            sleeper.kill()  # Otherwise, the context manager would wait forever.
            raise AssertionError(lab.stderr.decode())
        assert wait_dead(sleeper) == -signal.SIGKILL
    wait_gone(directory)


def test_a_stopped_process_is_killed_too() -> None:
    with subprocess.Popen(SLEEPER) as sleeper:
        os.kill(sleeper.pid, signal.SIGSTOP)
        cleanup = CleanupProcess()
        cleanup.register(sleeper.pid)
        assert close_and_reap(cleanup, sleeper) == -signal.SIGKILL


@pytest.mark.slow
def test_unregistered_process_is_not_killed() -> None:
    with subprocess.Popen(SLEEPER) as sleeper:
        cleanup = CleanupProcess()
        cleanup.register(sleeper.pid)
        cleanup.unregister(sleeper.pid)
        cleanup.close()  # `close` returns after the cleanup process has exited.
        assert sleeper.poll() is None
        sleeper.kill()


@pytest.mark.slow
def test_ctrl_c_and_hangup_do_not_end_the_cleanup() -> None:
    with subprocess.Popen(SLEEPER) as sleeper:
        cleanup = CleanupProcess()
        cleanup.register(sleeper.pid)
        assert os.getsid(cleanup.pid) != os.getsid(0)
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            os.kill(cleanup.pid, number)
        assert close_and_reap(cleanup, sleeper) == -signal.SIGKILL


def test_close_removes_directories_if_the_cleanup_process_was_killed(tmp_path: Path) -> None:
    cleanup = CleanupProcess()
    cleanup.register_directory(tmp_path / "data")
    (tmp_path / "data" / "n1").mkdir(parents=True)
    os.kill(cleanup.pid, signal.SIGKILL)
    cleanup.close()
    assert not list(tmp_path.iterdir())


def wait_gone(path: Path) -> None:
    """Poll until the directory is removed, which happens after the last process exits."""
    import time

    deadline = time.monotonic() + 20
    while path.exists():
        assert time.monotonic() < deadline, f"{path} was left behind"
        time.sleep(0.01)
