"""The only kind of failure after which CI runs a test again."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from subprocess import Popen
from time import monotonic, sleep

from tests.support.loopback import HOST


class SetupError(Exception):
    """A server, a browser or a download that a test needs failed, for example because a port was
    taken. The failure says nothing about masterless.
    """


@contextmanager
def setting_up(subject: str) -> Iterator[None]:
    """Raise any failure of the block as a `SetupError`. The block must not check masterless."""
    try:
        yield
    except SetupError:
        raise
    except Exception as error:
        raise SetupError(f"cannot set up {subject}: {error!r}") from error


def wait_until_listening(
    server: Popen[bytes], port: int, *, log: Path, host: str = HOST, within_s: float = 60.0
) -> None:
    """Wait until a server accepts connections. If it exits first, or the time runs out, raise a
    `SetupError` with the end of its log.
    """
    deadline = monotonic() + within_s
    while server.poll() is None and monotonic() < deadline:
        with suppress(OSError), socket.create_connection((host, port), timeout=1):
            return
        sleep(0.02)
    raise SetupError(f"no server listens on {host}:{port}\n{log.read_text()[-3_000:]}")
