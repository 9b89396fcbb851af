"""Tests that each promise in docs/reference/guarantees.md names checks that exist."""

from __future__ import annotations

import ast
import re
from pathlib import Path
from typing import get_args

import pytest

from cluster.config import ArchitectureName
from tests.system.search.rule_names import rules_in
from tui.help.manual_pages import heading_anchor

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs/reference/guarantees.md").read_text("utf-8")


def checks_in(path: Path) -> set[str]:
    """Return the names of the tests, invariants and search rules in a file."""
    tree = ast.parse(path.read_text("utf-8"))
    definitions = (ast.FunctionDef, ast.AsyncFunctionDef)
    tests = {node.name for node in tree.body if isinstance(node, definitions)}
    invariants = set(re.findall(r'(?m)^    name = "(\w+)"$', path.read_text("utf-8")))
    return tests | invariants | rules_in(path)


@pytest.mark.slow
def test_every_named_check_exists() -> None:
    named = set(re.findall(r"\[`([\w-]+)`\]\(\.\./\.\./(\S+\.py)\)", PAGE))
    assert named
    assert [(name, path) for name, path in named if name not in checks_in(ROOT / path)] == []


def test_every_promise_lists_a_check_or_its_absence_for_each_architecture() -> None:
    sections = {heading_anchor(text.partition("\n")[0]): text for text in PAGE.split("\n## ")}
    anchors = re.findall(r"(?m)^\| \[.+\]\(#([\w-]+)\)", sections["promises"])
    assert anchors
    for anchor in anchors:
        checks = sections[anchor].partition("**Checks**")[2].partition("\n### ")[0]
        labels = " ".join(re.findall(r"(?m)^- ([^:]+):", checks))
        assert set(re.findall(r"`(\w+)`", labels)) == set(get_args(ArchitectureName)), anchor
