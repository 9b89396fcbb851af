"""Tests that each way to run a talk can start real BEAM nodes, instead of replaying them."""

from __future__ import annotations

from unittest.mock import Mock

import pytest

import masterless
from cluster.util.program import Activity
from masterless.cli.launcher import DemoLauncher

pytestmark = [pytest.mark.slow, pytest.mark.long]


@pytest.mark.parametrize("command", ["talk", "talk --check --real --slide 1", "demo", "learn"])
def test_command_passes_the_erlang_adapter_to_the_slides(
    command: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def open_talk(launcher: DemoLauncher, _first: Activity = Activity.DEMO) -> object:
        assert launcher.teaching is not None
        return launcher.teaching.run_talk(launcher.appearance)

    controller = Mock(side_effect=KeyboardInterrupt)  # Exit before any node starts.
    monkeypatch.setattr("talk.slideshow.performance.BeamSlideController", controller)
    monkeypatch.setattr(DemoLauncher, "run", open_talk)
    monkeypatch.setattr("tui.terminal.is_ansi_terminal", lambda: True)
    monkeypatch.setattr("masterless.cli.commands.learn.is_ansi_terminal", lambda: True)
    monkeypatch.setattr("masterless.cli.commands.run.is_ansi_terminal", lambda: True)
    monkeypatch.setattr("cluster.lab.processes.new_fork_server", Mock())
    masterless.main(command.split())
    assert controller.call_args.kwargs["load_adapter"] is masterless.load_beam_adapter
