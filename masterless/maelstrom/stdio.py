"""The entry point of a Maelstrom node process.

A single thread runs a `select` loop. Standard output carries only protocol messages. Diagnostics go
to standard error, which Maelstrom saves in a file for each node.
"""

from __future__ import annotations

import os
import select
import sys
from random import Random
from typing import Final

from cluster.runtime.clock import now
from cluster.util.errors import ExitStatus
from masterless.maelstrom.adapter import MaelstromAdapter, Workload

LINE_BYTES_MAX: Final = 32 * 1_048_576
"""Maximum length of an input line in bytes. A longer line makes the process exit."""


CHUNK_BYTES: Final = 1_048_576


def log_error(text: str) -> None:
    print(text, file=sys.stderr, flush=True)  # noqa: T201


def serve(workload: Workload, *, flush_ms: int, follow_topology: bool) -> ExitStatus:
    """Run a Maelstrom node until standard input is closed, and return the exit status."""
    adapter = MaelstromAdapter(
        workload,
        Random(os.urandom(16)),
        pid=os.getpid(),
        flush_ms=flush_ms,
        follow_topology=follow_topology,
        log_error=log_error,
    )
    source, buffer = sys.stdin.fileno(), bytearray()
    while not adapter.halt_reason:
        due = adapter.next_deadline_us()
        timeout = None if due is None else max(0, due - now()) / 1e6
        ready, _, _ = select.select([source], [], [], timeout)
        output: list[bytes] = []
        if ready:
            chunk = os.read(source, CHUNK_BYTES)
            if not chunk:
                return 0
            buffer += chunk
            *lines, rest = buffer.split(b"\n")
            buffer = bytearray(rest)
            if len(buffer) > LINE_BYTES_MAX:
                log_error(
                    f"an input line exceeds {LINE_BYTES_MAX} bytes. This command expects "
                    "Maelstrom's protocol on standard input."
                )
                return 1
            for line in lines:
                if line.strip():
                    output += adapter.handle_line(bytes(line), now())
        output += adapter.run_timers_and_get_output(now())
        if output:
            _write(b"".join(output))
    log_error(f"the node stopped: {adapter.halt_reason}")
    return 1


def _write(data: bytes) -> None:
    view = memoryview(data)
    while view:
        view = view[os.write(sys.stdout.fileno(), view) :]
