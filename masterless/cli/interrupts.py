"""Controls what Ctrl-C and termination signals do during each phase of a command.

Before there is anything to clean up, and afterwards, Ctrl-C terminates the process at once.
`masterless/__init__.py` sets that up first, because a traceback from the middle of an import is of no use.
`raise_on_interrupt` makes Ctrl-C raise `KeyboardInterrupt` while the command runs, and
`exit_on_interrupt` reverts that. A signal that the parent process set to ignored stays ignored.
"""

from __future__ import annotations

import enum
import os
import signal
import typing
from types import FrameType
from typing import Final

_MANAGES_SIGINT: Final = signal.getsignal(signal.SIGINT) is signal.SIG_DFL
"""Whether `masterless/__init__.py` has taken over SIGINT. Python itself never leaves the handler set to
SIG_DFL.
"""
_UNINTERRUPTIBLE_FILES: Final = ("<frozen importlib._bootstrap>", enum.__file__, typing.__file__)
"""Source files in which Ctrl-C is deferred.

Interrupting an import can leave a msgspec class partly initialised, which crashes Python. msgspec
also swallows any exception that is raised while it inspects an enum or a type annotation.
"""
INTERRUPT_RETRY_S: Final = 0.01


def raise_on_interrupt() -> None:
    """Make Ctrl-C raise `KeyboardInterrupt`. If Ctrl-C arrives in code where the exception would be
    unsafe or lost, the exception is raised slightly later.
    """
    if _MANAGES_SIGINT:
        signal.signal(signal.SIGALRM, _send_sigint)
        signal.signal(signal.SIGINT, _on_sigint)


def exit_on_interrupt() -> None:
    """Make Ctrl-C terminate the process immediately. Call this when there is nothing left to clean
    up.
    """
    if _MANAGES_SIGINT:
        signal.signal(signal.SIGINT, signal.SIG_DFL)


def interrupt_on_termination() -> None:
    """Treat SIGTERM and SIGHUP like Ctrl-C, so that the command can stop its child processes."""
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is signal.SIG_DFL:
            signal.signal(number, _send_sigint)


def _on_sigint(_number: int, frame: FrameType | None) -> None:
    while frame is not None:
        if frame.f_code.co_filename in _UNINTERRUPTIBLE_FILES:
            signal.setitimer(signal.ITIMER_REAL, INTERRUPT_RETRY_S)
            return
        frame = frame.f_back
    raise KeyboardInterrupt


def _send_sigint(_number: int, _frame: FrameType | None) -> None:
    os.kill(os.getpid(), signal.SIGINT)
