"""Runs the talk's prize on three real BEAM nodes, with the Ra that RabbitMQ contains."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from masterless.cli.commands.talk_project import PROJECT

RA = next(Path("/usr/lib/rabbitmq/lib").glob("*/plugins/ra-*"), None)


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.skipif(
    RA is None or shutil.which("mix") is None,
    reason="NO RA HERE: the prize is not tested (Debian: elixir, rabbitmq-server)",
)
def test_prize_has_one_winner_despite_races_a_netsplit_and_a_lost_reply(tmp_path: Path) -> None:
    data = tmp_path / "data"
    data.mkdir()
    settings = {"ERL_LIBS": RA.parent, "MIX_BUILD_PATH": tmp_path / "build", "TMPDIR": data}
    ran = subprocess.run(
        ["mix", "run", "ecosystem/prize.exs"],
        cwd=PROJECT,
        env={**os.environ, **settings},
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    assert ran.returncode == 0, ran.stdout + ran.stderr
    assert ran.stdout.splitlines()[-7:] == [
        "races with exactly one winner: 50 of 50",
        "you, at the isolated leader: :unknown",
        "ada, at the majority: :you_win",
        "your retry after the heal: :too_late",
        "you, at the paused leader: :unknown",
        "ada, after the pause: :too_late",
        "your retry after the lost reply: :you_win",
    ]
    assert not list(data.glob("prize-*")), "the script must delete Ra's data"
