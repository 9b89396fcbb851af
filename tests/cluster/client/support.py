"""Shared helpers for the tests of the public API."""

from __future__ import annotations

import asyncio
import os
import re
import socket
import subprocess
import sys
import warnings
from collections.abc import AsyncGenerator, Generator
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from typing import Any

import masterless
from tests.support.loopback import TcpServer

ROOT = Path(__file__).parents[3]
ENVIRONMENT = {**os.environ, "PYTHONPATH": str(ROOT)}


def examples(page: Path = ROOT / "docs/applications/python.md") -> list[str]:
    """Return the Python code blocks of a page of the manual."""
    return re.findall(r"```python\n(.*?)```", page.read_text("utf-8"), re.DOTALL)


def warning_options() -> list[str]:
    """Return Python options that make warnings errors. Deprecations are errors only if they are
    errors in the current test, as they are in CI.
    """
    try:
        with warnings.catch_warnings(record=True):
            warnings.warn("a probe of the current filters", DeprecationWarning, stacklevel=1)
    except DeprecationWarning:
        return ["-Werror"]
    ignored = ("DeprecationWarning", "PendingDeprecationWarning", "FutureWarning")
    return ["-Werror", *(f"-Wignore::{category}" for category in ignored)]


def run_python(*arguments: str | Path, stdin: str = "") -> subprocess.CompletedProcess[str]:
    command = [sys.executable, *warning_options(), *arguments]
    return subprocess.run(
        command, input=stdin, capture_output=True, text=True, env=ENVIRONMENT, check=False
    )


@contextmanager
def refusing_address() -> Generator[str]:
    """Provide a loopback address that is reserved but refuses connections."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{reserved.getsockname()[1]}"


@asynccontextmanager
async def raw_server(response: bytes = b"") -> AsyncGenerator[tuple[str, list[bytes]]]:
    """Run a server that sends `response` and disconnects. Yield its address and the list of the
    requests that it has received.
    """
    requests: list[bytes] = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        requests.append(head := await reader.readuntil(b"\r\n\r\n"))
        if length := re.search(rb"(?i)content-length: (\d+)", head):
            await reader.readexactly(int(length[1]))
        writer.write(response)

    async with TcpServer(serve) as server:
        yield server.address, requests


class ThreadedClient:
    """An adapter that gives the synchronous `Client` the interface of `AsyncClient`, so that one
    test can cover both clients.
    """

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self.client = masterless.Client(*args, **kwargs)

    async def __aenter__(self) -> ThreadedClient:
        return self

    async def __aexit__(self, *_exception: object) -> None:
        self.client.close()

    def __getattr__(self, name: str) -> Any:
        return lambda *args, **kwargs: asyncio.to_thread(
            getattr(self.client, name), *args, **kwargs
        )
