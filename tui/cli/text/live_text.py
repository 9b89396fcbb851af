"""Text output for a running cluster: `inspect --plain`, `demo --plain` and `record`.

These commands build the same cluster view as the dashboard, but print lines of text that suit
pipes, log files and screen readers.
"""

from __future__ import annotations

import asyncio
import select
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from cluster.facts import Fact
from cluster.lab.cluster import ONE_COPY, replicas_for
from cluster.lab.demo import Demo, DemoOptions, Stopping, stop_requests
from cluster.runtime.node_log import LineFile
from tui.cli.errors import EXIT_FAILURE, EXIT_OK, CommandError
from tui.cli.output import say, warn
from tui.cli.text.status_text import PlainLog, clock
from tui.engines.registry import without_secrets
from tui.fold.fold import fold
from tui.recording.writer import Recorder
from tui.sources.live import LiveSource, now_us
from tui.sources.polled import ForeignSource, open_source
from tui.terminal import can_draw
from tui.view.format import counted, elapsed, size
from tui.view.model import ClusterView

PERIOD_S: Final = 0.25
INTERRUPTED: Final = 130

Say = Callable[[str], None]


async def follow(address: str, say: Say) -> int:
    """Print a cluster's events until Ctrl-C, for `inspect --plain`."""
    source = open_source(address)
    source.start()
    with stop_requests() as stopping:
        try:
            await _print_events(source, [], say, stopping)
        finally:
            await source.close()
    return INTERRUPTED if stopping.interrupted else 0


async def follow_demo(options: DemoOptions, say: Say, lasting_s: float | None) -> int:
    """Run the demo and print its events until Ctrl-C or for `lasting_s` seconds.

    After a timed run, read back every acknowledged write and return 1 if any is missing. May raise
    `LabError`.
    """
    source = LiveSource()
    lab_facts: list[Fact] = []

    def on_fact(fact: Fact) -> None:
        source.notice(fact)
        lab_facts.append(fact)

    kind = options.architecture
    count = counted(options.nodes, "node")
    summary = f"seed {options.seed}, {count}, {options.profile} profile"
    if replicas_for(options.nodes) == 1:
        summary += f", {ONE_COPY}"
    say(f"{clock(now_us())}  --  {summary}" + (f", {kind}" if kind != "masterless" else ""))
    demo = Demo(options, on_fact)
    source.start()
    with stop_requests() as stopping:
        endless = lasting_s is None
        printing = asyncio.create_task(
            _print_events(source, lab_facts, say, stopping, endless=endless)
        )
        starting = asyncio.create_task(demo.start())
        stopped = asyncio.create_task(stopping.wait())
        try:
            first = asyncio.FIRST_COMPLETED
            await asyncio.wait((starting, stopped, printing), return_when=first)
            if starting.done():
                starting.result()
                await asyncio.wait((stopped, printing), timeout=lasting_s, return_when=first)
            if printing.done():
                printing.result()  # This raises if the output pipe was closed.
            if stopping.is_set():
                return INTERRUPTED if stopping.interrupted else 0
            await demo.workload.pause()
            audit = await demo.audit()
            say(f"{clock(now_us())}  --  audit: {audit}")
            return 1 if audit.unreadable else 0
        finally:
            stopping.set()
            await demo.stop()
            await source.close()
            await asyncio.gather(printing, starting, stopped, return_exceptions=True)


class LogFile:
    """Writes the output of `--plain` to the `--log` file while the dashboard is running."""

    def __init__(self, file: str) -> None:
        """Open the log file. Raises `OSError` if it isn't writable."""
        self.write = LineFile(file).write
        self._lines = PlainLog(self.write)
        self._last = 0

    def observe(self, view: ClusterView) -> None:
        if now_us() - self._last >= PERIOD_S * 1e6:
            self._last = now_us()
            self._lines.show(view, max(self._last, view.at))


def nobody_reads() -> bool:
    """Return whether the reader of standard output has closed the pipe, without writing to it."""
    if not hasattr(select, "poll"):
        return False
    try:
        poll = select.poll()
        poll.register(sys.stdout.fileno(), select.POLLERR)
        return any(event & select.POLLERR for _, event in poll.poll(0))
    except (OSError, ValueError):  # Standard output has no file descriptor.
        return False


async def _print_events(
    source: LiveSource | ForeignSource,
    lab_facts: list[Fact],
    say: Say,
    stopping: Stopping,
    *,
    endless: bool = True,
) -> None:
    """Print new cluster events four times per second, until a stop is requested. If `endless` is
    true, a closed output pipe raises `BrokenPipeError`.
    """
    view = ClusterView()
    plain = PlainLog(say)
    while not stopping.is_set():
        try:
            async with asyncio.timeout(PERIOD_S):
                await stopping.wait()
        except TimeoutError:
            pass
        if endless and nobody_reads():
            raise BrokenPipeError
        batch: Sequence[Fact] = [*lab_facts, *source.drain()]
        lab_facts.clear()
        view = fold(view, batch)
        plain.show(view, max(now_us(), view.at))


RECORD_PERIOD_S: Final = 0.1
SAID_EVERY: Final = 10
"""Number of polling periods between progress updates."""
LINE_S: Final = 30
"""Seconds between progress lines when standard error is not a terminal."""

LOST: Final = ("removed", "replaced")
"""States of a recording file in which its data can no longer be read."""


async def record_cluster(address: str, path: Path, lasting_s: float | None, prog: str) -> int:
    """Record a cluster until Ctrl-C or for `lasting_s` seconds, and finalise the file.

    Raises `OSError` if the file can't be created, and `CommandError` if a later write fails.
    """
    source = open_source(address)
    recorders: list[Recorder] = []
    try:
        return await _record(source, path, lasting_s, (without_secrets(address), prog), recorders)
    except BrokenPipeError:
        raise  # The output pipe was closed, but the recording is complete.
    except OSError as error:
        if not recorders:
            raise  # The file could not be created.
        raise disk_refused(path, recorders[0], error, prog) from None


def _remove_empty_recording(path: Path, recorder: Recorder) -> None:
    if recorder.file_fate == "":  # Otherwise the name belongs to another file now.
        path.unlink(missing_ok=True)


def cannot_create(path: Path, error: OSError) -> CommandError:
    """Return the error to raise when the file for a recording can't be created."""
    advice = "Choose a file in a directory that exists and is writable."
    return CommandError(f"{path}: {error.strerror or error}. {advice}", EXIT_FAILURE)


def disk_refused(path: Path, recorder: Recorder, error: OSError, prog: str) -> CommandError:
    """Return the error for a failed write to a recording, and delete the file if it is empty."""
    reason = error.strerror or error
    if not recorder.written:
        _remove_empty_recording(path, recorder)
        advice = "Free some disk space, or record to another disk."
        return CommandError(
            f"cannot write to {path}: {reason}. Nothing was recorded. {advice}", EXIT_FAILURE
        )
    advice = (
        f"The {recorder.written:,} events written so far are intact. To view them, run: {prog} "
        f"replay {path}"
    )
    return CommandError(f"cannot write to {path}: {reason}. {advice}", EXIT_FAILURE)


async def _record(
    source: LiveSource | ForeignSource,
    path: Path,
    lasting_s: float | None,
    names: tuple[str, str],
    recorders: list[Recorder],
) -> int:
    address, prog = names
    started_at = now_us()
    is_terminal = can_draw(sys.stderr)
    with Recorder(path, address, started_at) as recorder, stop_requests() as stopping:
        recorders.append(recorder)
        source.start()
        polls = 0
        try:
            while not stopping.is_set():
                try:
                    async with asyncio.timeout(RECORD_PERIOD_S):
                        await stopping.wait()
                except TimeoutError:
                    pass
                recorder.observe(source.drain(), now_us())
                polls += 1
                if polls % SAID_EVERY == 0 and recorder.file_fate in LOST:
                    break  # The file is gone, so further writes would be lost.
                if is_terminal and polls % SAID_EVERY == 0:
                    print(f"\r{progress(recorder, now_us())}\x1b[K", end="", file=sys.stderr)
                    sys.stderr.flush()
                elif not is_terminal and polls % (LINE_S * 10) == 0:
                    warn(progress(recorder, now_us()))
                if lasting_s is not None and now_us() - started_at >= lasting_s * 1e6:
                    break
        finally:
            await source.close()
            recorder.observe(source.drain(), now_us())
    if is_terminal:
        print(file=sys.stderr)
    if recorder.file_fate in LOST:
        raise CommandError(f"{path} was {_describe_loss(recorder)}", EXIT_FAILURE)
    if not recorder.view.nodes:
        _remove_empty_recording(path, recorder)
        raise CommandError(
            f"nothing was recorded, because no node at {address} sent its state; check the cluster with `{prog} status`",
            EXIT_FAILURE,
        )
    say(f"{path}: {progress(recorder, now_us())}")
    if recorder.file_fate == "moved":
        say(
            f"The recording is complete, but its file was moved. To view the recording, run: {prog} replay NEW_PATH"
        )
    else:
        say(f"To view the recording, run: {prog} replay {path}")
    return EXIT_OK


def _describe_loss(recorder: Recorder) -> str:
    if recorder.file_fate == "removed":
        return (
            "deleted during the recording, so the recorded events are lost. Record to a new file."
        )
    message = (
        f"replaced by another file during the recording, so the {recorder.facts:,} recorded "
        "events are lost"
    )
    return f"{message}, except for any that the replacement contains. Record to a new file."


def progress(recorder: Recorder, now: int) -> str:
    """Format the duration, event count and size of a recording."""
    bytes_per_event = recorder.bytes_written / max(1, recorder.facts)
    nodes = len(recorder.view.nodes)
    return (
        f"{elapsed((now - recorder.began) // 1_000_000)}  {recorder.facts:,} events from "
        f"{counted(nodes, 'node')}, {size(recorder.bytes_written)}, {bytes_per_event:.0f} bytes per "
        "event"
    )
