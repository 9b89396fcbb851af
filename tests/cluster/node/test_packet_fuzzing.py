"""Fuzz tests of a node with corrupted packets, with and without a cluster secret."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.runtime.encryption import Keyring
from tests.bench.fuzz import Fuzz


@pytest.mark.slow
@pytest.mark.parametrize("sealed", [False, True])
def test_corrupted_packets_never_crash_a_node(sealed: bool, tmp_path: Path) -> None:
    secret = tmp_path / "secret"
    secret.write_text("of more than 24 characters")
    fuzz = Fuzz(1, Keyring(secret) if sealed else None)
    fuzz.play(8_000)
    assert fuzz.said["taken"] > 1_000
