"""Tests of the demo with real processes in a real terminal (tmux)."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from cluster.lab.fork_server import can_fork
from cluster.observe.sources.own_clusters import running_clusters

VERDICT = 1
ROOT = Path(__file__).resolve().parents[3]

pytestmark = [
    pytest.mark.real,
    pytest.mark.skipif(shutil.which("tmux") is None, reason="tmux is not installed"),
]
COLOURS = re.compile(r"(?:^|;)(?:3[0-8]|4[0-8]|9[0-7]|10[0-7])(?:;|$)")


class Terminal:
    """A program that runs in its own tmux server."""

    def __init__(self, socket: Path, width: int, height: int, environ: dict[str, str]) -> None:
        self.socket = socket
        stale = {"COLUMNS": "70", "LINES": "20"}
        settings = [f"{name}={value}" for name, value in (stale | environ).items()]
        program = [sys.executable, str(ROOT / "masterless/__main__.py"), "demo", "--seed", "7"]
        self._tmux(
            "-f", "/dev/null", "new-session", "-d", "-x", str(width), "-y", str(height),
            "env", "-u", "NO_COLOR", "-u", "TMUX", "TERM=tmux-256color", *settings, *program,
        )  # fmt: skip
        self._tmux("set", "-g", "remain-on-exit", "on", check=False)

    def _tmux(self, *args: str, check: bool = True) -> str:
        command = ["tmux", "-S", str(self.socket), *args]
        return subprocess.run(command, check=check, capture_output=True, text=True).stdout

    def text(self) -> str:
        """Return the visible text."""
        return self._tmux("capture-pane", "-p", check=False)

    def colours(self) -> list[str]:
        """Return the colour codes on the screen (SGR 30 to 48, 90 to 107)."""
        captured = self._tmux("capture-pane", "-e", "-p", check=False)
        codes = re.findall(r"\x1b\[([0-9;]*)m", captured)
        return [code for code in codes if COLOURS.search(code)]

    def reversed_text(self) -> str:
        """Return the characters that are shown in reverse video (SGR 7)."""
        parts = re.split(r"\x1b\[([0-9;]*)m", self._tmux("capture-pane", "-e", "-p", check=False))
        text, reverse = "", False
        for codes, run in zip(parts[1::2], parts[2::2], strict=True):
            for code in codes.split(";"):
                reverse = code == "7" or (reverse and code not in ("", "0", "27"))
            text += run if reverse else ""
        return text

    def press(self, *keys: str) -> None:
        """Send key presses, given as tmux key names."""
        self._tmux("send-keys", *keys)

    def resize(self, width: int, height: int) -> None:
        """Resize the terminal."""
        self._tmux("resize-window", "-x", str(width), "-y", str(height))

    def see(self, what: str, *, line: int | None = None, within: float = 60.0) -> str:
        """Wait until the text `what` appears on the screen. If `line` is given, search only that
        line.
        """
        deadline = time.monotonic() + within
        while True:
            text = self.text()
            lines = text.splitlines()
            if what in text if line is None else what in "".join(lines[line : line + 1]):
                return text
            if time.monotonic() > deadline:
                raise AssertionError(f"{what} never came; the terminal shows:\n{text}")
            time.sleep(0.02)

    def see_agreement(self) -> None:
        """Wait until the status indicator shows that all nodes agree."""
        self.see("HEALTHY", line=VERDICT)

    def processes(self) -> list[str]:
        """Return the node processes that this demo started and that are still running."""
        panes = self._tmux("list-panes", "-F", "#{pane_pid}", check=False).split()
        if not panes:
            return []
        found = subprocess.run(["pgrep", "-P", panes[0]], capture_output=True, text=True)
        return found.stdout.split()

    def pid(self) -> int:
        """Return the process ID of the program."""
        return int(self._tmux("list-panes", "-F", "#{pane_pid}"))

    def taken(self) -> bool:
        """Return whether the alternate screen or mouse reporting is enabled."""
        asked = "#{alternate_on}#{mouse_any_flag}"
        return "1" in self._tmux("list-panes", "-F", asked, check=False)

    def ended(self) -> bool:
        """Return whether the program has exited."""
        return self._tmux("list-panes", "-F", "#{pane_dead}", check=False).strip() in ("1", "")

    def close(self) -> None:
        """Stop the tmux server and its programs."""
        self._tmux("kill-server", check=False)


def runs(pid: int) -> bool:
    """Return whether a process with this ID exists."""
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    return True


def assert_nodes_are_independent(children: list[str]) -> None:
    """Check that each node process has its own command line and Unix session, and has no open file
    descriptor for the terminal.
    """
    lines = {pid: Path(f"/proc/{pid}/cmdline").read_text().rstrip("\0") for pid in children}
    pattern = re.compile(r"-m cluster --exit-on-eof --name (n\d) --data ")
    names = {pid: found[1] for pid, line in lines.items() if (found := pattern.search(line))}
    assert sorted(names.values()) == ["n1", "n2", "n3", "n4", "n5"]
    for pid in names:
        assert os.getsid(int(pid)) == int(pid)
        assert "/dev/pts/" not in subprocess.getoutput(f"ls -l /proc/{pid}/fd")


@pytest.fixture
def terminals(tmp_path: Path) -> Iterator[Callable[..., Terminal]]:
    opened: list[Terminal] = []

    def make(width: int, height: int, **environ: str) -> Terminal:
        # Some systems limit a socket's path to 104 bytes, which tmp_path can exceed.
        socket = Path(f"/tmp/mlt-{os.getpid()}-{len(opened)}")
        opened.append(Terminal(socket, width, height, environ))
        return opened[-1]

    yield make
    for terminal in opened:
        terminal.close()
        terminal.socket.unlink(missing_ok=True)


@pytest.mark.slow
@pytest.mark.smoke
def test_kill_shortcut_stops_a_node_and_the_verdict_reports_it(
    terminals: Callable[..., Terminal],
) -> None:
    terminal = terminals(120, 36, COLORTERM="truecolor")
    terminal.see_agreement()
    terminal.press("2")
    terminal.see("Ownership")
    assert terminal.colours(), "so that the test without colour can fail"
    terminal.press("Down")  # The first selection is the first replica of the followed key.
    terminal.see("▸n4")
    terminal.press("k")
    terminal.see("n4", line=VERDICT)
    terminal.see("✕n4")
    terminal.press("1")
    terminal.see("✕ n4 killed")
    terminal.press("u")
    terminal.see("5 of 5 alive")
    terminal.see("n4", line=VERDICT)
    terminal.resize(80, 24)
    terminal.see("q quit", line=23)
    nodes = terminal.processes()
    assert len(nodes) >= 5
    if can_fork():
        assert_nodes_are_independent(nodes)
    asked = time.monotonic()
    terminal.press("q")
    while not terminal.ended():
        assert time.monotonic() - asked < 30
        time.sleep(0.02)
    assert not [pid for pid in nodes if runs(int(pid))]


@pytest.mark.slow
def test_demo_runs_without_colour(terminals: Callable[..., Terminal]) -> None:
    terminal = terminals(80, 24, NO_COLOR="1")
    terminal.see_agreement()
    terminal.press("2")
    terminal.see("Ownership")
    assert "n3" in terminal.reversed_text(), "without colour, a replica is in reverse video"
    for key in ("1", "3", "4", "5", "2"):
        terminal.press(key)
        assert terminal.colours() == []
    terminal.press("q")
    deadline = time.monotonic() + 30
    while not terminal.ended():
        assert time.monotonic() < deadline
        time.sleep(0.02)


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_terminal_is_restored_after_a_signal(
    terminals: Callable[..., Terminal], number: signal.Signals
) -> None:
    terminal = terminals(80, 24)
    terminal.see_agreement()
    assert terminal.taken()
    os.kill(terminal.pid(), number)
    deadline = time.monotonic() + 20
    while not terminal.ended():
        assert time.monotonic() < deadline
        time.sleep(0.02)
    assert not terminal.taken()


@pytest.mark.slow
def test_reset_replaces_the_nodes_and_ends_a_recording(terminals, tmp_path):
    terminal = terminals(120, 36, XDG_STATE_HOME=os.environ["XDG_STATE_HOME"])
    terminal.see_agreement()
    (old,) = running_clusters()
    path = tmp_path / "demo.rec"
    command = [
        sys.executable,
        ROOT / "masterless/__main__.py",
        "record",
        old.nodes[0].http_address,
        path,
    ]
    recorder = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    try:
        deadline = time.monotonic() + 60
        while not path.exists() or path.stat().st_size < 20_000:
            assert time.monotonic() < deadline
            time.sleep(0.05)
        terminal.press(":reset majority 3", "Enter")
        _, errors = recorder.communicate(timeout=60)
    finally:
        recorder.kill()
        recorder.wait()
    assert (recorder.returncode, "the demo stopped this cluster" in errors) == (0, True)
    terminal.see("3 of 3 alive")
    terminal.see("follower")
    assert not any(runs(node.pid) for node in old.nodes)
