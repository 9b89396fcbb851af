"""The `record` command, which writes the facts of a running cluster to a file."""

from __future__ import annotations

import asyncio
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

from cluster.lab.demo import listen_for_stop_signals
from cluster.observe.polling.registry import without_secrets
from cluster.observe.recording.writer import Recorder
from cluster.observe.sources.followed_demo import next_phase
from cluster.observe.sources.live import LiveSource, now_us
from cluster.observe.sources.own_clusters import LaunchCommand, own_cluster_of
from cluster.observe.sources.polled import ExternalClusterSource, open_fact_source
from cluster.runtime.tasks import cancel_and_wait
from cluster.util.errors import ExitStatus
from cluster.util.grammar import counted
from cluster.util.quantities import format_bytes, format_stopwatch
from cluster.util.shell_words import quote_path
from masterless.cli.errors import EXIT_FAILURE, EXIT_OK, CommandError
from masterless.cli.output import say, warn
from tui.terminal import is_ansi_terminal

RECORD_PERIOD_S: Final = 0.1
POLLS_PER_UPDATE: Final = 10
"""Number of polling periods between progress updates."""
LINE_S: Final = 30
"""Seconds between progress lines when standard error is not a terminal."""

LOST: Final = ("removed", "replaced")
"""States of a recording file in which its data can no longer be read."""


async def record_cluster(
    address: str, path: Path, duration_s: float | None, prog: str
) -> ExitStatus:
    """Record a cluster until Ctrl-C or for `duration_s` seconds, and finalise the file. The recording
    of a demo or a talk also ends when that command discards its cluster.

    Raises `OSError` if the file can't be created, and `CommandError` if a later write fails.
    """
    source = open_fact_source(address)
    address = without_secrets(address)
    recorder = Recorder(path, address, now_us())
    discarded = asyncio.create_task(_wait_until_discarded(recorder), name="list of clusters")
    try:
        await _record_until_stopped(source, recorder, duration_s, discarded)
        if discarded.done():
            warn(f"The recording has ended, because the {discarded.result()} stopped this cluster.")
        return _print_summary(recorder, path, address, prog)
    except BrokenPipeError:
        raise  # The output pipe was closed, but the recording is complete.
    except OSError as error:
        raise file_write_error(path, recorder, error, prog) from None
    finally:
        await cancel_and_wait(discarded)


async def _wait_until_discarded(recorder: Recorder) -> LaunchCommand:
    """Wait until the user's demo or talk has stopped the recorded nodes for good, and return that
    command. Any other cluster can return at the same addresses, so the wait for it never ends.
    """
    while not any(node.pid for node in recorder.view.nodes.values()):  # noqa: ASYNC110
        await asyncio.sleep(RECORD_PERIOD_S)
    owner = own_cluster_of(recorder.view)
    if owner is None or owner.command == "up":
        return await asyncio.get_running_loop().create_future()
    await next_phase(owner)
    return owner.command


def _remove_empty_recording(path: Path, recorder: Recorder) -> None:
    if recorder.file_status == "":  # Otherwise the name belongs to another file now.
        path.unlink(missing_ok=True)


def file_creation_error(path: Path, error: OSError) -> CommandError:
    """Return the error to raise when the file for a recording can't be created."""
    advice = "Choose a file in a directory that exists and is writable."
    return CommandError(f"{path}: {error.strerror or error}. {advice}", EXIT_FAILURE)


def file_write_error(path: Path, recorder: Recorder, error: OSError, prog: str) -> CommandError:
    """Return the error for a failed write to a recording, and delete the file if it is empty."""
    reason = error.strerror or error
    if not recorder.facts_written:
        _remove_empty_recording(path, recorder)
        return CommandError(
            f"cannot write to {path}: {reason}. Nothing was recorded.", EXIT_FAILURE
        )
    advice = (
        f"The {recorder.facts_written:,} events written so far are intact. To view them, run: {prog} "
        f"replay {quote_path(path)}"
    )
    return CommandError(f"cannot write to {path}: {reason}. {advice}", EXIT_FAILURE)


async def _record_until_stopped(
    source: LiveSource | ExternalClusterSource,
    recorder: Recorder,
    duration_s: float | None,
    discarded: asyncio.Task[LaunchCommand],
) -> None:
    is_terminal = is_ansi_terminal(sys.stderr)
    with recorder, listen_for_stop_signals() as stopping:
        source.start()
        polls = 0
        try:
            while not (stopping.is_set() or discarded.done()):
                with suppress(TimeoutError):
                    async with asyncio.timeout(RECORD_PERIOD_S):
                        await stopping.wait()
                recorder.record_facts(source.drain(), now_us())
                polls += 1
                if polls % POLLS_PER_UPDATE == 0 and recorder.file_status in LOST:
                    break  # The file is gone, so further writes would be lost.
                if is_terminal and polls % POLLS_PER_UPDATE == 0:
                    print(f"\r{format_progress(recorder, now_us())}\x1b[K", end="", file=sys.stderr)
                    sys.stderr.flush()
                elif not is_terminal and polls % (LINE_S * 10) == 0:
                    warn(format_progress(recorder, now_us()))
                if duration_s is not None and now_us() - recorder.began >= duration_s * 1e6:
                    break
        finally:
            await source.close()
            recorder.record_facts(source.drain(), now_us())
    if is_terminal:
        print(file=sys.stderr)


def _print_summary(recorder: Recorder, path: Path, address: str, prog: str) -> ExitStatus:
    if recorder.file_status in LOST:
        raise CommandError(f"{path} was {_describe_lost_recording(recorder)}", EXIT_FAILURE)
    if not recorder.view.nodes:
        _remove_empty_recording(path, recorder)
        raise CommandError(
            f"nothing was recorded, because no node at {address} sent its state; check the cluster with `{prog} status`",
            EXIT_FAILURE,
        )
    say(f"{path}: {format_progress(recorder, now_us())}")
    if recorder.file_status == "moved":
        say(
            f"The recording is complete, but its file was moved. To view the recording, run: {prog} replay NEW_PATH"
        )
    else:
        say(f"To view the recording, run: {prog} replay {quote_path(path)}")
    return EXIT_OK


def _describe_lost_recording(recorder: Recorder) -> str:
    if recorder.file_status == "removed":
        return (
            "deleted during the recording, so the recorded events are lost. Record to a new file."
        )
    message = (
        f"replaced by another file during the recording, so the {recorder.fact_count:,} recorded "
        "events are lost"
    )
    return f"{message}, except for any that the replacement contains. Record to a new file."


def format_progress(recorder: Recorder, now: int) -> str:
    """Format the duration, event count and size of a recording."""
    bytes_per_event = recorder.bytes_written / max(1, recorder.fact_count)
    nodes = len(recorder.view.nodes)
    return (
        f"{format_stopwatch((now - recorder.began) // 1_000_000)}  {recorder.fact_count:,} events from "
        f"{counted(nodes, 'node')}, {format_bytes(recorder.bytes_written)}, {bytes_per_event:.0f} bytes per "
        "event"
    )
