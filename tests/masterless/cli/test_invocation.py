"""Tests that commands without a reachable cluster fail quickly, with a one-line error and the
correct exit status.
"""

from __future__ import annotations

import socket
import subprocess
import sys
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from io import RawIOBase
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

import masterless
from cluster.client.network import transport
from masterless.cli import http_requests
from masterless.cli.errors import CommandError
from masterless.cli.http_requests import send_request

ROOT = Path(__file__).parents[3]
NOBODY = "127.0.0.1:1"


def run(*words: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, str(ROOT / "masterless/__main__.py"), *words]
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)


@pytest.mark.slow
@pytest.mark.parametrize("words", [["--version"], ["--help"], ["demo", "--help"], ["kv", "--help"]])
def test_help_and_version_import_nothing_heavy(words: list[str]) -> None:
    code = (
        "import sys\n"
        f"sys.path.insert(0, {str(ROOT)!r})\n"
        "import masterless\n"
        "try:\n"
        f"    masterless.main({words!r})\n"
        "except SystemExit as end:\n"
        "    assert not end.code, end.code\n"
        "heavy = {'asyncio', 'msgspec', 'textual', 'aiohttp', 'cluster.config', 'cluster.observe.view.model'} & set(sys.modules)\n"
        "assert not heavy, heavy\n"
    )
    ran = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False)
    assert ran.returncode == 0, ran.stderr


INTERRUPTED_WHILE_MSGSPEC_ASKS = """\
import enum, os, signal, sys, time
signal.signal(signal.SIGINT, signal.SIG_DFL)
from masterless.cli import interrupts
import msgspec
interrupts.raise_on_interrupt()

class Colour(enum.Enum):
    RED = "red"

def interrupt(frame, event, arg):
    if frame.f_code.co_filename == enum.__file__:
        sys.settrace(None)
        os.kill(os.getpid(), signal.SIGINT)

try:
    sys.settrace(interrupt)
    msgspec.json.Decoder(Colour)
    assert sys.gettrace() is None
    for _ in range(1_000):  # A signal that arrives just before a sleep doesn't interrupt it.
        time.sleep(0.02)
except KeyboardInterrupt:
    print("interrupted")
"""


@pytest.mark.slow
def test_ctrl_c_is_not_lost_during_type_inspection() -> None:
    """msgspec could swallow a KeyboardInterrupt, because it treats any exception during type
    inspection as a missing attribute.
    """
    command = [sys.executable, "-c", INTERRUPTED_WHILE_MSGSPEC_ASKS]
    ran = subprocess.run(command, capture_output=True, text=True, timeout=15, check=False, cwd=ROOT)
    assert ran.stdout == "interrupted\n", ran.stderr


@pytest.mark.slow
def test_version_matches_the_package() -> None:
    assert 'version = {attr = "cluster.version.VERSION"}' in (ROOT / "pyproject.toml").read_text()
    assert run("--version").stdout == f"masterless {masterless.VERSION}\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    "words",
    [
        ["nonsense"],
        ["talk", "--slide", "first"],
        ["demo", "--nodes", "0"],
        ["demo", "--nodes", "31"],
        ["demo", "--for", "-1"],
        ["up", "many"],
        ["status"],
        ["status", "ftp://127.0.0.1:7373"],
        ["status", "127.0.0.1:99999"],
        ["kv", "get", "k"],
        ["kv", "put", "k", "--at", NOBODY],
        ["fault", "kill", "--at", NOBODY],
        ["fault", "loss", "n2", "--fraction", "nan", "--at", NOBODY],
        ["fault", "delay", "n2", "--ms", "-5", "--at", NOBODY],
        ["transfers", NOBODY, "cancel", "-3"],
        ["sim", "--check", "--seed", str(2**64)],
        ["maelstrom", "broadcast", "--flush", "-1"],
        ["demo", "--host", "127.0.0.1"],
        ["inspect", NOBODY, "--host", "127.0.0.1"],
        ["sim", "--host", "127.0.0.1"],
        ["sim", "--check", "--serve", "0"],
        ["node", "--name", "n1"],
        ["node", "--name", "../x", "--data", "/tmp"],
    ],
)
def test_usage_error_prints_one_line_and_exits_with_2(words: list[str]) -> None:
    ran = run(*words)
    assert ran.returncode == 2
    assert ran.stdout == ""
    assert ran.stderr.startswith("masterless")
    assert len(ran.stderr.splitlines()) == 1


@pytest.mark.parametrize(
    ("words", "taken"),
    [
        ("kv put --at 1 -- -x 1", {"key": "-x", "value": "1"}),
        ("kv put --at 1 k -- --", {"key": "k", "value": "--"}),
        ("kv get --at 1 -- --help", {"key": "--help"}),
        ("kv get --at 1 -- --", {"key": "--"}),
        ("kv get --at 1 -- -- -x", {"key": "-x"}),
        ("kv update --at 1 --type set --add a b -- -k", {"key": "-k", "add": ["a", "b"]}),
        ("forget --at 1 -- -n n2", {"nodes": ["-n", "n2"]}),
        ("room 1 friday cast -- -1", {"message": "-1"}),
        ("replay -- -x.rec", {"file": Path("-x.rec")}),
    ],
)
def test_arguments_after_double_dash_are_not_options(words: str, taken: dict[str, object]) -> None:
    called = words.split()
    found = vars(masterless.parser(called, "masterless").parse_args(called))
    assert found | taken == found


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["kv", "put", "k", "-", "--at", NOBODY], "standard input is closed"),
        (["room", NOBODY, "r1", "call", "-"], "standard input is closed"),
        (["overlay"], "requires an interactive terminal"),
    ],
)
def test_closed_stdin_gives_a_one_line_error(words: list[str], message: str) -> None:
    """Cron and some service managers start commands with standard input closed."""
    closed = [
        "sh",
        "-c",
        'exec "$@" <&-',
        "sh",
        sys.executable,
        str(ROOT / "masterless/__main__.py"),
    ]
    ran = subprocess.run([*closed, *words], capture_output=True, text=True, timeout=60, check=False)
    assert (ran.returncode, ran.stderr.count("\n")) == (2, 1), ran.stderr
    assert message in ran.stderr


def test_options_without_a_command_go_to_demo(capsys: pytest.CaptureFixture[str]) -> None:
    """`demo` is the default command."""
    with pytest.raises(SystemExit):
        masterless.main(["--nodes", "31"])
    assert "masterless demo: argument --nodes: " in capsys.readouterr().err
    with pytest.raises(SystemExit, match="0"):
        masterless.main(["--help"])
    assert "COMMAND" in capsys.readouterr().out


@pytest.mark.slow
@pytest.mark.parametrize(
    "words",
    [
        ["inspect", NOBODY],
        ["status", NOBODY],
        ["members", NOBODY, "--json"],
        ["ring", NOBODY],
        ["transfers", NOBODY],
        ["incidents", NOBODY],
        ["kv", "get", "k", "--at", NOBODY],
        ["fault", "heal", "--at", NOBODY],
    ],
)
def test_unreachable_address_prints_one_line_and_exits_with_3(words: list[str]) -> None:
    ran = run(*words)
    assert ran.returncode == 3
    assert ran.stdout == ""
    assert ran.stderr.startswith("masterless: ")
    assert NOBODY in ran.stderr
    assert len(ran.stderr.splitlines()) == 1


def test_write_without_a_response_has_an_unknown_outcome() -> None:
    """The fake server accepts the write but never responds, like a node that SIGSTOP has paused.
    Such a node could still apply the write later.
    """

    def error_message(method: str, at: str) -> str:
        with pytest.raises(CommandError) as refused:
            send_request(at, method, "/kv/k", b"v", timeout_s=0.1)
        assert refused.value.code == (4 if refused.value.kind == "outcome-unknown" else 3)
        assert at in str(refused.value)
        return refused.value.kind

    with socket.create_server(("127.0.0.1", 0)) as stopped:
        at = f"127.0.0.1:{stopped.getsockname()[1]}"
        assert error_message("PUT", at) == "outcome-unknown"
        assert error_message("GET", at) == "hangs"
    assert error_message("PUT", NOBODY) == "connection-refused"


@pytest.mark.parametrize("begun", [b"HTTP/1.1 200 OK\r\nX: ", b"HTTP/1.1 200 OK\r\n\r\n{"])
def test_trickling_response_times_out(begun: bytes) -> None:
    def trickle() -> None:
        with server.accept()[0] as client, suppress(OSError):
            client.recv(1_000)
            client.sendall(begun)
            while not given_up.wait(0.02):
                client.sendall(b" ")

    given_up = threading.Event()
    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=trickle, daemon=True).start()
        watchdog = threading.Timer(10, given_up.set)
        watchdog.start()
        with pytest.raises(CommandError) as failure:
            send_request(f"127.0.0.1:{server.getsockname()[1]}", "GET", "/snapshot", timeout_s=0.2)
        assert failure.value.kind == "hangs"
        assert not given_up.is_set()
        given_up.set()
        watchdog.cancel()


@pytest.mark.parametrize(("size", "lasts_s"), [(50_000, 20), (1, 5)])
def test_response_is_read_while_it_arrives_fast_enough(
    monkeypatch: pytest.MonkeyPatch, size: int, lasts_s: int
) -> None:
    """The fake server sends its response slowly, in 20 parts that are one second apart."""
    clock = [0.0]

    class Parts(RawIOBase):
        def readinto(self, buffer: Any) -> int:
            if clock[0] == 20:
                return 0
            clock[0] += 1
            buffer[:size] = bytes(size)
            return size

    sock = SimpleNamespace(makefile=lambda *_, **__: Parts(), settimeout=lambda _: None)
    monkeypatch.setattr(transport, "monotonic", lambda: clock[0])
    answer = transport.DeadlineReader(cast("socket.socket", sock), 5.0)
    with suppress(TimeoutError):
        while answer.read(size):
            pass
    assert clock[0] == pytest.approx(lasts_s, abs=1)


@pytest.mark.slow
@pytest.mark.parametrize("limit", ["ANSWER_WITHIN_S", "ANSWER_BYTES_MAX"])
@pytest.mark.parametrize("part", [b" " * 65_536, b"HTTP/1.1 100 Continue\r\n\r\n" * 1_000])
def test_endless_response_hits_the_time_or_size_limit(
    monkeypatch: pytest.MonkeyPatch, limit: str, part: bytes
) -> None:
    monkeypatch.setattr(transport, limit, 0.2 if limit == "ANSWER_WITHIN_S" else 500_000)

    def stream() -> None:
        with server.accept()[0] as client, suppress(OSError):
            client.settimeout(10)
            client.recv(1_000)
            if part.isspace():
                client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            while True:
                client.sendall(part)

    with socket.create_server(("127.0.0.1", 0)) as server:
        streaming = threading.Thread(target=stream, daemon=True)
        streaming.start()
        with pytest.raises(CommandError) as refused:
            send_request(f"127.0.0.1:{server.getsockname()[1]}", "GET", "/snapshot")
        streaming.join(10)
    assert (refused.value.code, refused.value.kind) == (3, "no-answer")


class NotANode(BaseHTTPRequestHandler):
    """A web server that is not a masterless node."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"<html>hello</html>")

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002
        pass


@pytest.mark.slow
@pytest.mark.parametrize("word", ["status", "ring", "incidents"])
def test_unrelated_server_prints_one_line_and_exits_with_3(word: str) -> None:
    with HTTPServer(("127.0.0.1", 0), NotANode) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        ran = run(word, f"127.0.0.1:{server.server_port}")
        server.shutdown()
    assert ran.returncode == 3
    assert f"127.0.0.1:{server.server_port}" in ran.stderr
    assert len(ran.stderr.splitlines()) == 1


@pytest.mark.slow
@pytest.mark.parametrize("text", ["a b:80", "a..b:80", "x\ny:80", "a" * 300 + ":80", "h:0", "h:x"])
def test_malformed_address_is_a_usage_error(text: str) -> None:
    for words in (["status", text], ["kv", "get", "k", "--at", text], ["inspect", text]):
        done = subprocess.run(
            [sys.executable, str(ROOT / "masterless/__main__.py"), *words],
            capture_output=True,
            text=True,
            timeout=30,
            check=False,
        )
        assert done.returncode == 2
        assert "Traceback" not in done.stderr
        assert "HOST:PORT" in done.stderr


@pytest.mark.slow
def test_slow_command_prints_the_awaited_address_on_a_terminal(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(http_requests, "is_ansi_terminal", lambda _stream: True)
    monkeypatch.setattr(http_requests, "SHORT_TIMEOUT_S", 0.01)
    with socket.create_server(("127.0.0.1", 0)) as deaf:
        where = f"127.0.0.1:{deaf.getsockname()[1]}"
        with http_requests.print_notice_if_slow(where), pytest.raises(CommandError):
            send_request(where, "GET", "/rooms", timeout_s=0.3)
        assert capsys.readouterr().err.count(where) == 1
        with pytest.raises(CommandError):
            send_request(where, "GET", "/rooms", timeout_s=0.3)
        assert capsys.readouterr().err.count(where) == 1
