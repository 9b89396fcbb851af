"""Tests that the manual of each external system lists every problem that its adapter reports."""

import re
from pathlib import Path

import pytest

TUI = Path(__file__).parents[3] / "tui"


@pytest.mark.wording
@pytest.mark.parametrize("system", ["redis", "etcd", "erlang"])
def test_manual_lists_each_finding(system):
    """Extract the impact messages from the source of the health checks, and check that the manual
    contains the longest literal phrase of each message.
    """
    pages = (TUI.parent / "docs/inspect").glob(f"{system}*.md")
    page = " ".join(path.read_text("utf-8") for path in pages)
    page = " ".join(page.lower().split())
    folder = TUI / "engines" / system
    files = (*folder.glob("health*.py"), *folder.glob("health/*.py"))
    source = "".join(path.read_text("utf-8") for path in files)
    impacts = re.findall(r'\b(?:what|impact) = f?"([^"]*)"', source)
    phrases = [max(re.split(r"\{[^}]*\}|[;(:,`]", each), key=len).strip() for each in impacts]
    assert phrases
    assert [phrase for phrase in phrases if phrase.lower() not in page] == []
