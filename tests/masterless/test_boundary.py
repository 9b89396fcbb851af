"""Tests that the three uses of the product load no add-on, not even by name or in a child process."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.tui.fullscreen.support import ROOT, open_terminal

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.smoke]

COMMAND = (sys.executable, str(ROOT / "masterless/__main__.py"))
IMPORT_LOGGER = """
import os, sys

class ImportLogger:
    def find_spec(self, name, path, target=None):
        if name.startswith(("masterless", "cluster.node.node", "tui.dashboard", "talk.slideshow")):
            with open(os.environ["IMPORT_LOG"], "a") as log:
                log.write(name + "\\n")

class Finders(list):
    def insert(self, index, finder):  # The logger must precede the project's own import hook.
        super().insert(max(index, 1), finder)

sys.meta_path = Finders([ImportLogger(), *sys.meta_path])
"""
"""A `sitecustomize` module, which every Python process of the test runs."""


@pytest.fixture
def import_log(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    (tmp_path / "sitecustomize.py").write_text(IMPORT_LOGGER)
    monkeypatch.setenv("PYTHONPATH", f"{tmp_path}{os.pathsep}{ROOT}")
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setenv("IMPORT_LOG", str(tmp_path / "imports"))
    return tmp_path / "imports"


def run(*arguments: str) -> int:
    return subprocess.run([*COMMAND, *arguments], capture_output=True, check=False).returncode


def open_and_quit(*arguments: str, keys: bytes) -> None:
    with open_terminal(*COMMAND, *arguments) as terminal:
        terminal.see_whole_screen()
        terminal.type(keys + b"qq")
        assert terminal.exit_status() == 0


def test_tour_status_inspect_and_the_recorded_talk_load_no_addon(import_log: Path) -> None:
    assert run("demo", "--tour") == 0
    with subprocess.Popen([*COMMAND, "up", "3", "--json"], stdout=subprocess.PIPE) as cluster:
        try:
            assert cluster.stdout is not None
            address = json.loads(cluster.stdout.readline())["window"]
            assert run("status", address, "--wait", "60") == 0
            open_and_quit("inspect", keys=b"2345678901")
        finally:
            cluster.terminate()
    open_and_quit("talk", "--recorded", keys=b"")
    assert run("talk", "--recorded", "--check") == 0

    imported = set(import_log.read_text().split())
    assert {
        "cluster.node.node",
        "tui.dashboard.app",
        "talk.slideshow.backends.recorded",
    } <= imported
    addons = tuple(f"masterless.{name}" for name in ("adapters", "mix", "site", "maelstrom"))
    assert {name for name in imported if name.startswith(addons)} == set()


def test_log_shows_an_adapter_that_is_loaded_by_name(import_log: Path) -> None:
    assert run("status", "redis://") == 2
    assert "masterless.adapters.redis.adapter" in import_log.read_text().split()
