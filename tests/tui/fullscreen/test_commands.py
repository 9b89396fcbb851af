"""Tests that every full-screen command has the shared behaviour, and stops its processes."""

from __future__ import annotations

import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from masterless import LocalCluster
from tests.masterless.mix.projects import write_project
from tests.support.terminal_screen import LEAVE_SCREEN
from tests.tui.fullscreen.support import CTRL_Z, Terminal, open_terminal

pytestmark = [pytest.mark.real, pytest.mark.slow]
MASTERLESS = (sys.executable, "masterless/__main__.py")
COMMANDS = (
    "demo --nodes 2",
    "sim",
    "learn 1",
    "talk",
    "presenter",
    "overlay",
    "inspect",
    "mix",
    "replay talk/slides/road.rec",
)


@pytest.fixture
def arguments(command: str, tmp_path: Path) -> Iterator[list[str]]:
    if command == "presenter":
        with open_terminal(*MASTERLESS, "talk", "--recorded", "--notes", "0") as stage:
            yield ["talk", "--notes", "-", *re.findall(r"http://\S+", stage.see("Enter"))]
    elif command == "inspect":
        with LocalCluster(1) as cluster:
            yield ["inspect", cluster.addresses[0]]
    elif command == "mix":
        if shutil.which("mix") is None:
            pytest.skip("Elixir is not installed")
        yield ["mix", str(write_project(tmp_path)), "--nodes", "1"]
    else:
        yield command.split()


def parents_by_pid() -> dict[int, int]:
    rows = subprocess.check_output(["ps", "-A", "-o", "pid=,ppid=,stat="], text=True).splitlines()
    return {int(pid): int(parent) for pid, parent, state in map(str.split, rows) if state[0] != "Z"}


def children_of(terminal: Terminal) -> set[int]:
    return {pid for pid, parent in parents_by_pid().items() if parent == terminal.process.pid}


@pytest.mark.parametrize("command", COMMANDS)
def test_command_survives_input_redraws_and_exits_with_its_terminal(arguments: list[str]) -> None:
    url = arguments.pop() if "--notes" in arguments else ""
    with open_terminal(*MASTERLESS, *arguments, job_control=True) as terminal:
        if url:
            terminal.see("URL")
            terminal.type(f"{url}\n".encode())
        terminal.see_whole_screen()
        terminal.type(b":\xfc\xff" + CTRL_Z)  # The colon opens the dashboard's prompt.
        terminal.see_whole_screen()
        children = children_of(terminal)
        terminal.controller.close()
        assert terminal.exit_status() == 129
        terminal.read_until(lambda: children.isdisjoint(parents_by_pid()))


@pytest.mark.parametrize("ending", ["sigterm", "ctrl-q", "closed without sighup"])
def test_demo_stops_its_nodes_and_removes_their_data(
    ending: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    with open_terminal(*MASTERLESS, "demo", "--nodes", "2") as terminal:
        terminal.read_until(lambda: len(list(tmp_path.glob("*/n?/data.mdb"))) == 2)
        children = children_of(terminal)
        if ending == "closed without sighup":
            terminal.controller.close()
            assert terminal.exit_status() == 129
        else:
            if ending == "sigterm":
                terminal.process.terminate()
            else:
                terminal.type(b"\x11")
            terminal.see(LEAVE_SCREEN)
            assert terminal.exit_status() == 0
        terminal.read_until(lambda: children.isdisjoint(parents_by_pid()))
    assert not list(tmp_path.glob("*/n?"))


def test_talk_obeys_sigterm_while_it_waits_for_enter() -> None:
    with open_terminal(*MASTERLESS, "talk", "--recorded", "--notes", "0") as terminal:
        terminal.see("Enter")
        terminal.process.terminate()
        assert terminal.exit_status() == -signal.SIGTERM


def test_talk_accepts_invalid_input_while_it_waits_for_enter() -> None:
    with open_terminal(*MASTERLESS, "talk", "--recorded", "--notes", "0") as terminal:
        terminal.see("Enter")
        terminal.type(b"\xfc\n")
        terminal.see_whole_screen()
