"""The old way to let asyncio handle Ctrl-C."""

import signal

from tui.cli import interrupts


def hand_over() -> None:
    if signal.getsignal(signal.SIGINT) is interrupts._on_sigint:
        signal.signal(signal.SIGINT, signal.default_int_handler)
