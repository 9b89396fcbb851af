"""Tests of the emulated screen, and of the terminal that searches it."""

from __future__ import annotations

import sys

import pytest

from tests.support.terminal_screen import ENTER_SCREEN, Screen
from tests.tui.fullscreen.support import open_terminal

REPAINT = f"{ENTER_SCREEN}\x1b[2;1H漢 is slowing\x1b[0;1m\x1b[2;8Hh\x1b[2;14H the talk"


def test_text_is_whole_after_a_partial_repaint_that_arrives_byte_by_byte() -> None:
    screen = Screen()
    for byte in REPAINT.encode():
        screen.write(bytes([byte]))
    assert screen.text() == "\n漢 is showing the talk"


@pytest.mark.real
def test_terminal_sees_a_repainted_text_even_if_the_next_frame_erases_it() -> None:
    output = f"{REPAINT}\x1b[2;7Hending ".encode()
    program = f"import os; os.write(1, {output!r})"
    with open_terminal(sys.executable, "-c", program) as terminal:
        terminal.see("is showing the talk")
        terminal.see("is ending")
        assert not terminal.has_shown("is showing the talk")
