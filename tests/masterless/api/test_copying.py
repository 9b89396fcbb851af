"""Tests that a program can pickle and copy the results of the public API."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

import masterless

ROOT = Path(__file__).parents[3]
PROGRAM = Path(__file__).with_name("copying_program.py")
RECORDINGS = [
    ROOT / "tests/cluster/observe/recording/killed-n3.rec",
    ROOT / "tests/tui/export/elixir.rec",
]
NOT_RESULTS = {
    "AsyncClient", "AsyncSubscription", "Client", "JsonRoom", "Keyring", "LocalCluster", "Recording",
    "RoomContext", "Simulation", "Subscription", "UnknownMessageError", "inspect",
}  # fmt: skip


@pytest.mark.slow
@pytest.mark.real
def test_every_result_type_survives_pickle_and_deepcopy() -> None:
    done = subprocess.run(
        [sys.executable, "-", *RECORDINGS],
        input=PROGRAM.read_text("utf-8"),
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    assert set(masterless.__all__) - NOT_RESULTS <= set(done.stdout.split())
