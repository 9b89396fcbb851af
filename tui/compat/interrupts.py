"""The old ways to handle Ctrl-C and other signals."""

import asyncio
import signal
from collections.abc import Callable

from tui.cli import interrupts


def hand_over() -> None:
    if signal.getsignal(signal.SIGINT) is interrupts._on_sigint:
        signal.signal(signal.SIGINT, signal.default_int_handler)


def exit_on_signal(exit_app: Callable[[], None]) -> None:
    loop = asyncio.get_running_loop()
    loop.add_signal_handler(signal.SIGTERM, exit_app)
    if signal.getsignal(signal.SIGHUP) is signal.SIG_DFL:
        loop.add_signal_handler(signal.SIGHUP, exit_app)


def ignore_ctrl_z() -> None:
    signal.signal(signal.SIGTSTP, signal.SIG_IGN)
