"""Tests that each promise in docs/reference/guarantees.md has a check in `guarantee_checks.toml`."""

from __future__ import annotations

import ast
import re
import tomllib
from pathlib import Path
from typing import get_args

import pytest

from cluster.config import ArchitectureName
from tests.system.search.rule_names import rules_in
from tui.help.manual_pages import heading_anchor

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs/reference/guarantees.md").read_text("utf-8")
SECTIONS = {heading_anchor(text.partition("\n")[0]): text for text in re.split(r"\n#+ ", PAGE)}
CHECKS = tomllib.loads(Path(__file__).with_name("guarantee_checks.toml").read_text("utf-8"))
NO_PROMISE = re.compile(r"No\b|Has no rooms")
"""The start of a cell in the table of promises whose architecture doesn't make the promise."""


def checks_in(path: Path) -> set[str]:
    """Return the names of the tests, invariants and search rules in a file."""
    tree = ast.parse(path.read_text("utf-8"))
    definitions = (ast.FunctionDef, ast.AsyncFunctionDef)
    tests = {node.name for node in tree.body if isinstance(node, definitions)}
    invariants = set(re.findall(r'(?m)^    name = "(\w+)"$', path.read_text("utf-8")))
    return tests | invariants | rules_in(path)


def promises() -> set[tuple[str, str]]:
    """Return the section's anchor and the architecture for each promise in the page's table."""
    header, _, *rows = re.findall(r"(?m)^\| ?(.+?) ?\|$", SECTIONS["promises"])
    architectures = re.findall(r"`(\w+)`", header)
    assert set(architectures) == set(get_args(ArchitectureName))
    found = set()
    for row in rows:
        promise, *answers = row.split(" | ")
        (anchor,) = re.findall(r"\(#([\w-]+)\)", promise)
        for architecture, answer in zip(architectures, answers, strict=True):
            if not NO_PROMISE.match(answer):
                found.add((anchor, architecture))
    return found


@pytest.mark.slow
def test_every_named_check_exists() -> None:
    named = {
        tuple(check.split("::"))
        for entries in CHECKS.values()
        for entry in entries
        for check in entry["checks"]
    }
    assert named
    assert [(path, name) for path, name in named if name not in checks_in(ROOT / path)] == []


def test_every_promise_has_a_check_for_each_architecture_that_makes_it() -> None:
    checked = {
        (anchor, architecture)
        for anchor, entries in CHECKS.items()
        for entry in entries
        for architecture in entry["architectures"]
        if entry["checks"]
    }
    promised = promises()
    assert promised
    assert promised - checked == set()


def test_every_check_belongs_to_a_section_of_the_page() -> None:
    assert CHECKS.keys() - SECTIONS.keys() == set()
