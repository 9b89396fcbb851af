"""Tests that a command that runs out of a resource fails with advice for that resource."""

from __future__ import annotations

import errno
import os
import socket
import subprocess
import sys
from pathlib import Path
from typing import Never

import pytest

import masterless
from cluster.lab import cluster as lab
from cluster.lab.lab_facts import LabError
from cluster.lab.shortages import erlang_shortage_advice
from cluster.runtime.exhaustion import ADVICE, find_exhaustion
from cluster.runtime.storage.datadir import classify_os_error
from masterless.cli.errors import CommandError
from masterless.cli.failures import report_failure


def os_error(number: int) -> OSError:
    return OSError(number, os.strerror(number))


def run_limited(limit: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    shell = ["sh", "-c", f'ulimit {limit} && exec "$@"', "sh"]
    command = [*shell, sys.executable, f"{masterless.ROOT}/masterless/__main__.py", *arguments]
    return subprocess.run(command, capture_output=True, text=True, timeout=50, check=False)


@pytest.mark.parametrize(
    ("error", "kind"),
    [
        (os_error(errno.EMFILE), "too-many-files"),
        (os_error(errno.EDQUOT), "disk-full"),
        (os_error(errno.EADDRINUSE), "address-in-use"),
        (ExceptionGroup("tasks", [MemoryError()]), "out-of-memory"),
        (ImportError(f"lmdb.so: {os.strerror(errno.EMFILE)}"), "too-many-files"),
    ],
)
def test_shortage_gets_its_advice_even_behind_another_error(
    error: Exception, kind: str, capsys: pytest.CaptureFixture[str]
) -> None:
    wrapper = CommandError("failed", 3)
    wrapper.__context__ = error
    for reported, status in ((error, 1), (wrapper, 3)):
        assert report_failure(reported, "masterless") == status
        assert capsys.readouterr().err.count(ADVICE[kind]) == 1


@pytest.mark.parametrize(
    ("output", "advice"),
    [
        ("Failed to create scheduler thread 0, error = 11", ADVICE["too-many-processes"]),
        ("erts_mmap: Failed to create super carrier of size 1024 MB", ADVICE["out-of-memory"]),
        ("** (CompileError) lib/a.ex:1: undefined function fork/0", None),
    ],
)
def test_erlang_output_is_classified(output: str, advice: str | None, tmp_path: Path) -> None:
    assert erlang_shortage_advice(output, tmp_path) == advice


def test_call_that_would_block_is_no_shortage() -> None:
    assert find_exhaustion(os_error(errno.EAGAIN)) is None


def test_broken_pipe_is_a_failure_unless_it_is_the_output() -> None:
    assert report_failure(os_error(errno.EPIPE), "masterless") == 1


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.real
@pytest.mark.parametrize("is_temporary", [True, False])
def test_full_disk_advice_fits_the_directory(
    is_temporary: bool,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    async def start_on_full_disk(*_: object) -> Never:
        reported = classify_os_error(tmp_path, os_error(errno.ENOSPC))
        raise LabError(str(reported), kind=reported.kind)

    monkeypatch.setattr(lab, "start_node", start_on_full_disk)
    arguments = ["demo", "--plain"] if is_temporary else ["up", "1", "--data", str(tmp_path)]
    assert masterless.main(arguments) == 1
    message = capsys.readouterr().err
    assert "--data" not in message
    assert ("TMPDIR" in message) == is_temporary


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.real
def test_low_soft_limit_on_open_files_is_raised() -> None:
    result = run_limited("-Sn 12", "demo", "--nodes", "2", "--for", "1")
    assert result.returncode == 0, result.stderr


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.real
@pytest.mark.parametrize(
    ("limit", "kind"), [("-n 24", "too-many-files"), ("-v 1000000", "out-of-memory")]
)
def test_hard_limit_gets_its_advice(limit: str, kind: str) -> None:
    if kind == "out-of-memory" and sys.platform != "linux":
        pytest.skip("only Linux limits the address space")
    result = run_limited(limit, "demo", "--nodes", "2", "--for", "20")
    assert result.returncode == 1
    assert result.stderr.count(ADVICE[kind]) == 1
    assert "--data" not in result.stderr


FORK_WITHOUT_PROCESSES = """
import os, resource, subprocess, threading
from cluster.lab.shortages import erlang_shortage_advice
from cluster.runtime.exhaustion import find_exhaustion

if os.getuid() == 0:
    os.setuid(65534)  # The limit doesn't apply to root.
resource.setrlimit(resource.RLIMIT_NPROC, (0, 0))
for start in (lambda: subprocess.run("true"), threading.Thread().start):
    try:
        start()
    except Exception as error:
        print(find_exhaustion(error).kind)
"""


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux counts threads as processes")
def test_process_limit_is_recognised() -> None:
    command = [sys.executable, "-c", FORK_WITHOUT_PROCESSES]
    output = subprocess.check_output(command, cwd=masterless.ROOT, text=True)
    assert output.split() == ["too-many-processes"] * 2


@pytest.mark.real
@pytest.mark.slow
def test_port_in_use_gets_its_advice(capsys: pytest.CaptureFixture[str]) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        assert masterless.main(["sim", "--serve", str(server.getsockname()[1])]) == 1
    assert ADVICE["address-in-use"] in capsys.readouterr().err
