"""Commands exit with an error, not a traceback, when a server sends an invalid response."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Generator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest

pytestmark = pytest.mark.real
PROGRAM = Path(__file__).parents[3] / "masterless/__main__.py"


@contextmanager
def serving(body: bytes, length: int = 0) -> Generator[str]:
    """Respond to every request with `body`, and yield the address."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            head = f"HTTP/1.0 200 OK\r\nContent-Length: {length or len(body)}\r\n\r\n"
            self.wfile.write(head.encode() + body)

        do_DELETE = do_GET  # noqa: N815

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()


def exit_status(*arguments: str) -> int:
    command = [sys.executable, str(PROGRAM), *arguments]
    result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=50)
    assert "Traceback" not in result.stderr
    return result.returncode


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.parametrize("command", ["inspect {} --plain", "kv delete a --json --at {}"])
def test_deeply_nested_json_is_not_from_a_node(command: str) -> None:
    with serving(b"[" * 50_000) as address:
        assert exit_status(*command.format(address).split()) == 3


@pytest.mark.slow
@pytest.mark.smoke
def test_huge_content_length_is_not_allocated() -> None:
    with serving(b"x", length=2**62) as address:
        assert exit_status("kv", "get", "a", "--at", address) == 3


@pytest.mark.slow
def test_record_fails_and_leaves_no_file_if_no_facts_arrive(tmp_path: Path) -> None:
    file = tmp_path / "empty.rec"
    with serving(b'{"name": "n1", "epoch": 1}') as address:
        assert exit_status("record", address, str(file), "--for", "1") == 1
    assert not file.exists()
