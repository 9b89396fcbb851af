"""Tests that the reference explains each subcode that the source of a check or an adapter names."""

from __future__ import annotations

import re
from pathlib import Path

from tests.docs.status_page import render_subcodes

TUI = Path(__file__).parents[2] / "tui"
SUBCODE = re.compile(r'\bsubcode(?:=| = |, \w+ = )"([a-z][a-z-]+)"')
ERROR_MODULES = ("failures.py", "client.py")
"""The modules of adapters whose subcodes belong to connection errors instead of findings."""


def test_every_subcode_is_explained() -> None:
    adapters = (path for path in (TUI / "engines").rglob("*.py") if path.name not in ERROR_MODULES)
    named: set[str] = set()
    for path in (*adapters, *(TUI / "status").rglob("*.py")):
        named.update(SUBCODE.findall(path.read_text("utf-8")))
    page = render_subcodes().replace("`rabbitmq-no-", "`no-")  # The source adds this prefix later.
    assert len(named) > 200
    assert {subcode for subcode in named if f"`{subcode}`" not in page} == set()
