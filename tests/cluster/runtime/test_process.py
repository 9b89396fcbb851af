"""Tests of the node process: start-up errors, signals and shutdown."""

from __future__ import annotations

import asyncio
import gc
import json
import os
import re
import signal
import socket
import subprocess
import sys
from collections.abc import Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from time import monotonic, sleep
from typing import Any

import pytest
from msgspec.structs import replace

from cluster.__main__ import run_node
from cluster.runtime.node_log import configure_logging
from cluster.runtime.option_checks import warn_if_unauthenticated
from cluster.runtime.options import NodeOptions
from cluster.runtime.process import NodeFailure, run
from tests.cluster.runtime.failures import INVALID_OPTIONS
from tests.compat.support import Node
from tests.support.loopback import free_address

ENDS_S = 5.0


@pytest.fixture(autouse=True)
def _restore_process_state(monkeypatch: pytest.MonkeyPatch) -> Generator[None]:
    """Restore the process state that `run_node` changes, because other tests run afterward."""
    monkeypatch.setenv("SSL_CERT_FILE", "")
    monkeypatch.setenv("SSL_CERT_DIR", "")
    yield
    gc.enable()


def command(path: Path, *more: str) -> list[str]:
    return [sys.executable, "-m", "cluster", "--name", "n1", "--data", str(path / "n1"), *more]


@contextmanager
def node(path: Path, *more: str) -> Generator[tuple[subprocess.Popen[bytes], dict[str, Any]]]:
    with subprocess.Popen(
        command(path, *more), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE
    ) as process:
        try:
            assert process.stdout is not None
            yield process, json.loads(process.stdout.readline())
        finally:
            process.kill()


def start_failure(
    options: NodeOptions, status: int, capsys: pytest.CaptureFixture[str]
) -> NodeFailure:
    """Start a node, check that it exits with `status` and prints one line to standard error, and
    return the failure.
    """
    assert run_node(options, json_errors=True) == status
    output = capsys.readouterr()
    failure = NodeFailure(**json.loads(output.out))
    assert output.err == f"masterless: {failure.detail}\n"
    assert "\n" not in failure.detail
    return failure


@pytest.mark.parametrize(("options", "code", "datum"), INVALID_OPTIONS)
def test_invalid_option_prints_one_line_and_exits_with_2(
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    options: dict[str, Any],
    code: str,
    datum: str,
) -> None:
    valid = NodeOptions(name="n1", data=str(tmp_path / "n1"))
    failure = start_failure(replace(valid, **options), 2, capsys)
    assert failure.error == code
    assert datum in failure.detail
    assert not (tmp_path / "n1").exists()


def test_standard_output_stays_empty_without_json_errors(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run_node(NodeOptions("a b", str(tmp_path))) == 2
    output = capsys.readouterr()
    assert (output.out, output.err.count("\n")) == ("", 1)


@pytest.mark.parametrize("taken", ["gossip", "http"])
def test_port_in_use_prints_one_line_and_exits_with_1(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], taken: str
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as other:
        address = f"127.0.0.1:{other.getsockname()[1]}"
        fine = NodeOptions(name="n1", data=str(tmp_path / "n1"))
        failure = start_failure(replace(fine, **{taken: address}), 1, capsys)
    assert failure.error == "address-in-use"
    assert address in failure.detail


def test_non_local_address_prints_one_line_and_exits_with_1(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    options = NodeOptions("n1", str(tmp_path / "n1"), gossip="192.0.2.1:0", public=True)
    assert start_failure(options, 1, capsys).error == "foreign-address"


def test_data_path_that_is_a_file_prints_one_line_and_exits_with_1(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "n1").write_text("x")
    options = NodeOptions("n1", str(tmp_path / "n1"))
    assert start_failure(options, 1, capsys).error == "not-a-directory"


@pytest.mark.slow
@pytest.mark.parametrize("arguments", [[], ["--name", "n1"], ["--name", "n1", "--bogus"]])
def test_missing_arguments_print_one_line_and_exit_with_2(arguments: list[str]) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "cluster", *arguments], capture_output=True, check=False
    )
    assert done.returncode == 2
    assert done.stderr.count(b"\n") == 1


@pytest.mark.slow
@pytest.mark.real
def test_second_process_in_a_directory_is_rejected_with_the_pid_of_the_owner(
    tmp_path: Path,
) -> None:
    with node(tmp_path) as (first, _):
        done = subprocess.run(command(tmp_path, "--json-errors"), capture_output=True, check=False)
        assert done.returncode == 1
        assert json.loads(done.stdout)["error"] == "directory-in-use"
        assert f" {first.pid}." in done.stderr.decode()


@pytest.mark.slow
@pytest.mark.real
def test_sigterm_exits_with_0_and_frees_the_ports(tmp_path: Path) -> None:
    ports = ["--gossip", free_address(), "--http", free_address()]
    with node(tmp_path, *ports) as (process, ready):
        assert ready["pid"] == process.pid
        process.send_signal(signal.SIGTERM)
        assert process.wait(ENDS_S) == 0
        assert process.stderr is not None
        assert process.stderr.read() == b""
    with node(tmp_path, *ports) as (process, again):
        assert {k: again[k] for k in ("gossip", "window")} == {
            k: ready[k] for k in ("gossip", "window")
        }
        process.send_signal(signal.SIGINT)
        process.send_signal(signal.SIGTERM)
        assert process.wait(ENDS_S) in (0, 128 + signal.SIGTERM, 128 + signal.SIGINT)


@pytest.fixture(scope="module")
def guarded_run(tmp_path_factory: pytest.TempPathFactory) -> tuple[int, dict[str, Any], list[str]]:
    """Run a node with `--exit-on-eof`, and close its standard input. Return its exit status, the
    JSON that it printed at startup, and its log.
    """
    path = tmp_path_factory.mktemp("guarded")
    log = path / "n1.log"
    with node(path, "--exit-on-eof", "--log", str(log)) as (process, ready):
        assert process.stdin is not None
        process.stdin.close()
        status = process.wait(ENDS_S)
    return status, ready, log.read_text().splitlines()


@pytest.mark.slow
@pytest.mark.real
def test_guarded_node_exits_when_stdin_closes(
    guarded_run: tuple[int, dict[str, Any], list[str]],
) -> None:
    status, ready, (began, _) = guarded_run
    assert status == 0
    assert f" {ready['pid']} " in began
    assert ready["window"] in began


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.real
def test_wording_of_the_first_and_last_log_lines(
    guarded_run: tuple[int, dict[str, Any], list[str]],
) -> None:
    _, ready, (began, ended) = guarded_run
    assert f"started with PID {ready['pid']}" in began
    assert ended.endswith("n1  stopped: standard input was closed")


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells children of a death")
def test_a_guarded_node_that_is_stopped_still_dies_with_its_parent(tmp_path: Path) -> None:
    program = f"""
import os, signal, subprocess, sys
process = subprocess.Popen({command(tmp_path, "--exit-on-eof")!r},
                           stdin=subprocess.PIPE, stdout=subprocess.PIPE)
process.stdout.readline()
os.kill(process.pid, signal.SIGSTOP)
print(process.pid, flush=True)
os.kill(os.getpid(), signal.SIGKILL)
"""
    done = subprocess.run([sys.executable, "-c", program], stdout=subprocess.PIPE, check=False)
    orphan = int(done.stdout)
    deadline = monotonic() + ENDS_S
    while _is_running(orphan):
        assert monotonic() < deadline
        sleep(0.01)


@pytest.mark.slow
@pytest.mark.real
def test_a_guarded_node_outlives_the_thread_that_started_it(tmp_path: Path) -> None:
    with ExitStack() as cleanup:
        with ThreadPoolExecutor(1) as thread:
            starting = thread.submit(cleanup.enter_context, node(tmp_path, "--exit-on-eof"))
            process, ready = starting.result()
        assert Node(process.pid, ready["gossip"], ready["window"]).get("/healthz")[0] == 200
        assert process.stdin is not None
        process.stdin.close()
        assert process.wait(60) == 0


def _is_running(pid: int) -> bool:
    try:
        state = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    except FileNotFoundError:
        return False
    return state != "Z" and os.path.exists(f"/proc/{pid}")


@pytest.mark.parametrize(
    ("options", "says"),
    [
        ({}, []),
        ({"gossip": "192.0.2.1:1", "secret_file": "s"}, []),
        ({"gossip": "192.0.2.1:1"}, ["--secret-file", "192.0.2.1:1"]),
        (
            {"gossip": "192.0.2.1:1", "http": "192.0.2.1:2"},
            ["--secret-file", "--token-file", "192.0.2.1:1", "192.0.2.1:2"],
        ),
    ],
)
def test_exposed_node_warns_once_about_missing_authentication(
    capsys: pytest.CaptureFixture[str], options: dict[str, Any], says: list[str]
) -> None:
    with configure_logging("n1", None):
        warn_if_unauthenticated(replace(NodeOptions(name="n1", data="d", public=True), **options))
    stderr = capsys.readouterr().err
    assert sorted(re.findall(r"--[\w-]+|[\d.]+:\d+", stderr)) == sorted(says)
    assert stderr.count("\n") == bool(says)


def test_ctrl_c_during_event_loop_creation_prevents_the_start() -> None:
    began: list[bool] = []

    async def program() -> None:
        began.append(True)

    def interrupted() -> asyncio.AbstractEventLoop:
        signal.raise_signal(signal.SIGINT)
        return asyncio.new_event_loop()

    handler = signal.getsignal(signal.SIGINT)
    with pytest.raises(KeyboardInterrupt):
        run(program(), interrupted)
    assert not began
    assert signal.getsignal(signal.SIGINT) is handler
    run(program())
    assert began


def test_run_does_not_format_the_result() -> None:
    formatted: list[object] = []

    class Result:
        def __repr__(self) -> str:
            formatted.append(self)
            return "result"

    async def main() -> Result:
        return Result()

    assert isinstance(run(main()), Result)
    assert not formatted


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.parametrize("kind", ["pipe", "socket"])
def test_log_on_standard_error_has_each_line_once(tmp_path: Path, kind: str) -> None:
    def count_lines(datum: str, *options: str) -> int:
        ends = os.pipe() if kind == "pipe" else [end.detach() for end in socket.socketpair()]
        with open(ends[0], encoding="utf-8") as log:
            with open(ends[1], "wb") as stderr:
                words = command(tmp_path, "--log", "/dev/stderr", "--exit-on-eof", *options)
                subprocess.run(words, input=b"", stderr=stderr, check=False)
            return sum(datum in line for line in log)

    tokens = tmp_path / "tokens"
    tokens.touch(0o600)
    tokens.write_text("admin a token with spaces causes a warning 0123456789\n")
    assert count_lines(str(tokens), "--token-file", str(tokens)) == 1
    assert count_lines(str(tmp_path / "n1"), "--no-tokens") == 1, "the start is logged"
    assert count_lines("elsewhere", "--cluster", "elsewhere") == 1, "the failure is reported"


SILENT_DNS = """
import threading
from cluster.__main__ import main
from cluster.runtime.network import names
names.SLOW_LOOKUP_S = 0
names.resolve_all = lambda address: threading.Event().wait(60) or ()
main()
"""


@pytest.mark.slow
@pytest.mark.real
def test_node_that_waits_for_dns_logs_that_and_refuses_connections(tmp_path: Path) -> None:
    gossip, http = free_address(), free_address()
    words = command(tmp_path, "--gossip", gossip, "--http", http, "--join", "seed.invalid:7400")
    words[1:3] = ["-c", SILENT_DNS]
    with subprocess.Popen(words, stderr=subprocess.PIPE) as process:
        try:
            assert process.stderr is not None
            assert process.stderr.readline()
            for address in (gossip, http):
                host, port = address.split(":")
                with pytest.raises((ConnectionRefusedError, TimeoutError)):
                    socket.create_connection((host, int(port)), timeout=1).close()
            assert process.poll() is None
        finally:
            process.kill()


BUSY_PROGRAM = """
import runpy, sys, threading

def block(event, arguments):
    if event == "import" and arguments[0] == "{module}":
        print("blocked", file=sys.stderr, flush=True)
        threading.Event().wait(60)

sys.addaudithook(block)
runpy.run_module("{program}", run_name="__main__")
"""
"""A program that hangs when it first imports a module."""


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.parametrize(
    "start",
    [
        ("-c", BUSY_PROGRAM.format(program="masterless", module="cluster"), "node"),
        ("-c", BUSY_PROGRAM.format(program="cluster", module="cluster.node.node")),
        ("-c", SILENT_DNS),
    ],
    ids=["first import", "last imports", "DNS"],
)
def test_sigterm_during_startup_exits_with_0(tmp_path: Path, start: tuple[str, ...]) -> None:
    words = command(tmp_path, "--join", "seed.invalid:7400")
    words[1:3] = start
    with subprocess.Popen(words, stderr=subprocess.PIPE) as process:
        try:
            assert process.stderr is not None
            assert process.stderr.readline()
            process.terminate()
            assert process.wait(ENDS_S) == 0
        finally:
            process.kill()


@pytest.mark.slow
@pytest.mark.real
def test_up_prints_each_log_line_of_its_nodes_once(tmp_path: Path) -> None:
    program = [sys.executable, "-m", "masterless", "up", "2", "--json", "--data", tmp_path]
    program += ["--log", "/dev/stderr", "--exit-on-eof"]
    pipe = subprocess.PIPE
    with subprocess.Popen(program, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as up:
        assert up.stdout is not None
        assert up.stdout.readline()
        _, log = up.communicate()
    assert [log.count(str(tmp_path / name)) for name in ("n1", "n2")] == [1, 1]

    identity = tmp_path / "n1" / "node.json"
    identity.write_text("damaged")
    with subprocess.Popen(program, stdin=pipe, stderr=pipe, text=True) as up:
        assert up.stderr is not None
        assert up.stderr.read().count(str(identity)) == 1
