"""`kv delete` without `--context` deletes the current value."""

from __future__ import annotations

from argparse import Namespace

import pytest

from masterless import Simulation
from tui.cli import kv


def test_delete_without_a_context_removes_the_value(monkeypatch: pytest.MonkeyPatch) -> None:
    simulation = Simulation(3)
    simulation.client().put("k", b"v")
    monkeypatch.setattr(kv, "connect", lambda _address: simulation.client())
    kv._send(Namespace(verb="delete", key="k", at="n1", context=""))
    assert simulation.client().request("GET", "/kv/k", accept=(200, 404)).status == 404
