"""Tests that the last words of `status --wait` agree with its exit status."""

from __future__ import annotations

import pytest

import masterless
from cluster.config import LAN
from tests.tui.truth.late_observer import LateObserver, Schedule
from tui.cli.commands import inspection


@pytest.mark.wording
@pytest.mark.parametrize("options", [(), ("--json",)])
def test_a_successful_wait_is_ready_while_anti_entropy_runs(options, monkeypatch, capsys) -> None:
    cluster = LateObserver(Schedule((15, ("kill", "n2"), 3, ("start", "n2"), 3), 3, config=LAN))
    monkeypatch.setattr(inspection, "cluster_view", lambda _at: (cluster.status(), cluster.now))
    monkeypatch.setattr(inspection, "wait_a_second", lambda: None)
    assert masterless.main(["status", "127.0.0.1:9", *options]) == 0
    assert "Recovering: " in capsys.readouterr().out
    assert masterless.main(["status", "127.0.0.1:9", "--wait", "5", *options]) == 0
    assert "Ready: " in capsys.readouterr().out
