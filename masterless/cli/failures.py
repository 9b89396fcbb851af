"""Turns the exception that ended a command into a message and an exit status."""

from __future__ import annotations

import select
import sys
from contextlib import suppress
from typing import TextIO

from cluster.observe.polling.registry import EngineError
from cluster.runtime.exhaustion import ADVICE, find_exhaustion
from cluster.util.errors import ExitStatus
from masterless.cli.errors import EXIT_FAILURE, EXIT_OK, EXIT_USAGE, CommandError
from masterless.cli.output import redirect_to_devnull, warn


def report_failure(
    error: Exception, prog: str, error_status: ExitStatus = EXIT_FAILURE
) -> ExitStatus:
    """Print an error, and return the exit status. `error_status` replaces status 1, which is a result
    for some commands. If status 1 is free, an unexpected error is raised again.
    """
    shortage = find_exhaustion(error)
    if isinstance(error, CommandError):
        warn(f"{prog}: {error}")
        if shortage is not None:
            warn(ADVICE[shortage.kind])
        return error_status if error.code == EXIT_FAILURE else error.code
    if isinstance(error, EngineError):
        # A credential file can become invalid after the command's first poll has read it.
        warn(f"{prog}: {error}")
        return EXIT_USAGE
    if isinstance(error, BrokenPipeError) and has_reader_left(sys.stdout, sys.stderr):
        # The reader closed the pipe, as `| head` does. Commands whose exit status is a result
        # handle this case themselves, with `ignore_broken_pipe`. Any other broken pipe is a crash.
        redirect_to_devnull(sys.stdout)
        return EXIT_OK
    if shortage is not None:
        warn(f"{prog}: {shortage}")
    elif isinstance(error, OSError):
        path = f"{error.filename}: " if error.filename else ""
        warn(f"{prog}: I/O error: {path}{error.strerror or error}.")
    elif error_status == EXIT_FAILURE:
        raise error
    else:
        sys.excepthook(type(error), error, error.__traceback__)
    try:
        sys.stdout.flush()
    except OSError:
        redirect_to_devnull(sys.stdout)  # Python would report the same error again at exit.
    return error_status


def has_reader_left(*streams: TextIO) -> bool:
    """Return whether one of the streams is a broken pipe, without writing to it. Linux reports that as
    POLLERR. macOS reports POLLHUP, and only if the poll asks for POLLOUT.
    """
    poll = select.poll()
    for stream in streams:
        with suppress(OSError, ValueError):  # The stream has no file descriptor.
            poll.register(stream, select.POLLOUT)
    return any(events & (select.POLLERR | select.POLLHUP) for _, events in poll.poll(0))
