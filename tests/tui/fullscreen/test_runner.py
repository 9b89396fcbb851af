"""Tests of job control, signals, bad input and crashes, with a small program."""

from __future__ import annotations

import os
import re
import shlex
import signal
import sys
from collections.abc import Iterator

import pytest

from masterless import PACKAGES
from tests.support.terminal_screen import ENTER_SCREEN, LEAVE_SCREEN
from tests.tui.fullscreen.program import CLEANED_UP
from tests.tui.fullscreen.support import CTRL_Z, ROOT, Terminal, open_shell, open_terminal

pytestmark = pytest.mark.real
PROGRAM = (sys.executable, "-m", "tests.tui.fullscreen.program")


@pytest.fixture
def terminal() -> Iterator[Terminal]:
    with open_terminal(*PROGRAM) as terminal:
        terminal.see("ready")
        yield terminal


def test_job_with_a_parent_is_redrawn_after_fg_and_after_bg() -> None:
    with open_shell(shlex.join(["sh", "-c", f"{shlex.join(PROGRAM)}; true"])) as shell:
        shell.see_whole_screen()
        shell.type(CTRL_Z)
        assert LEAVE_SCREEN in shell.see("Stopped")
        shell.type(b"fg\n")
        shell.see_whole_screen()
        shell.type(CTRL_Z)
        shell.see("Stopped")
        shell.type(b"bg; sleep 0.3; jobs\n")
        assert ENTER_SCREEN not in shell.see("Running")
        shell.type(b"fg\n")
        shell.see_whole_screen()
        shell.type(b"q")
        shell.see(LEAVE_SCREEN)


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.parametrize("by_key", [True, False])
def test_suspended_job_obeys_kill(by_key: bool) -> None:
    with open_shell(shlex.join(PROGRAM)) as shell:
        shell.see_whole_screen()
        if by_key:
            shell.type(CTRL_Z)
        else:
            os.kill(os.tcgetpgrp(shell.controller.fileno()), signal.SIGSTOP)
        shell.see("Stopped")
        shell.type(b"kill %1\n")
        assert ENTER_SCREEN not in shell.see(f"Exit {CLEANED_UP}")


@pytest.mark.slow
@pytest.mark.smoke
def test_ctrl_z_does_not_freeze_a_program_without_a_shell() -> None:
    with open_terminal(*PROGRAM, job_control=True) as terminal:
        terminal.see_whole_screen()
        terminal.type(CTRL_Z)
        terminal.see_whole_screen()


@pytest.mark.slow
@pytest.mark.smoke
def test_sigcont_redraws_and_sigterm_restores_the_terminal(terminal: Terminal) -> None:
    terminal.process.send_signal(signal.SIGCONT)
    terminal.see_whole_screen()
    assert not terminal.echoes()
    terminal.process.terminate()
    terminal.see(LEAVE_SCREEN)
    assert terminal.exit_status() == CLEANED_UP
    assert terminal.echoes()


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.parametrize("job_control", [True, False])
def test_closed_terminal_makes_the_app_clean_up(job_control: bool) -> None:
    with open_terminal(*PROGRAM, job_control=job_control) as terminal:
        terminal.see("ready")
        terminal.controller.close()
        assert terminal.exit_status() == CLEANED_UP


@pytest.mark.slow
@pytest.mark.smoke
def test_terminal_that_closes_before_the_start_is_noticed() -> None:
    with open_terminal(*PROGRAM) as terminal:
        terminal.controller.close()
        assert terminal.exit_status() == CLEANED_UP


@pytest.mark.slow
def test_sigterm_is_obeyed_while_the_terminal_accepts_no_output(terminal: Terminal) -> None:
    terminal.type(b"f")
    terminal.see("flooding")
    terminal.process.terminate()
    assert terminal.process.wait(30) == CLEANED_UP


@pytest.mark.slow
@pytest.mark.smoke
def test_sigterm_ends_an_app_that_hangs(terminal: Terminal) -> None:
    terminal.type(b"h")
    terminal.see("hanging")
    terminal.process.terminate()
    terminal.see(LEAVE_SCREEN)
    assert terminal.exit_status() == 128 + signal.SIGTERM
    assert terminal.echoes()


@pytest.mark.slow
@pytest.mark.smoke
def test_keys_work_after_invalid_input(terminal: Terminal) -> None:
    terminal.type(bytes(range(128, 256)) + b"\x1b[200~\xfc\x1b[201~\x1b[99999999u\xe9q")
    assert terminal.exit_status() == CLEANED_UP


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.parametrize("key", [b"c", b"t", b"p"], ids=["handler", "task", "panic"])
def test_crash_is_reported_on_the_restored_terminal(terminal: Terminal, key: bytes) -> None:
    terminal.type(key)
    terminal.see(LEAVE_SCREEN)
    terminal.see("LookupError")
    assert terminal.exit_status() == 1


@pytest.mark.slow
@pytest.mark.smoke
def test_only_browser_views_bypass_the_runner() -> None:
    own_app = re.compile(r"^class \w+\(App\b|\.run_async\(|\bapp\.run\(", re.MULTILINE)
    sources = [path for package in PACKAGES for path in (ROOT / package).rglob("*.py")]
    found = {path for path in sources if own_app.search(path.read_text(encoding="utf-8"))}
    assert found - set((ROOT / "tui/fullscreen").iterdir()) == {
        ROOT / "masterless/site/browser.py",
        ROOT / "tui/web/viewer.py",
    }
