"""Controls what Ctrl-C and termination signals do during each phase of a command.

Before there is anything to clean up, and afterwards, Ctrl-C terminates the process at once.
`masterless.py` sets that up first, because a traceback from the middle of an import is of no use.
`raise_on_interrupt` makes Ctrl-C raise `KeyboardInterrupt` while the command runs, and
`end_on_interrupt` reverts that. A signal that the parent process set to ignored stays ignored.
"""

from __future__ import annotations

import enum
import os
import signal
import typing
from types import FrameType
from typing import Final

_OURS: Final = signal.getsignal(signal.SIGINT) is signal.SIG_DFL
"""Python itself never leaves it so: the command did."""
_NOT_IN: Final = ("<frozen importlib._bootstrap>", enum.__file__, typing.__file__)
"""Source files in which Ctrl-C is held back: in an import it could leave a class of msgspec's half made, which crashes
Python. And msgspec asks a type for its attributes, and takes any exception there for a no."""
AGAIN_S: Final = 0.01


def raise_on_interrupt() -> None:
    """From here on Ctrl-C is a `KeyboardInterrupt`, a moment later where it would do harm or be lost."""
    if _OURS:
        signal.signal(signal.SIGALRM, _as_interrupt)
        signal.signal(signal.SIGINT, _interrupt)


def end_on_interrupt() -> None:
    """From here on Ctrl-C ends the program: there is nothing left to clean up."""
    if _OURS:
        signal.signal(signal.SIGINT, signal.SIG_DFL)


def end_politely() -> None:
    """SIGTERM and a closed terminal end as Ctrl-C does: there are processes to stop."""
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is signal.SIG_DFL:
            signal.signal(number, _as_interrupt)


def _interrupt(_number: int, frame: FrameType | None) -> None:
    while frame is not None:
        if frame.f_code.co_filename in _NOT_IN:
            signal.setitimer(signal.ITIMER_REAL, AGAIN_S)
            return
        frame = frame.f_back
    raise KeyboardInterrupt


def _as_interrupt(_number: int, _frame: FrameType | None) -> None:
    os.kill(os.getpid(), signal.SIGINT)
