"""Checks that the manual describes the present, and keeps the history of versions in one place."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

DOCS = Path(__file__).parents[2] / "docs"
ALLOWED = ("operations/upgrade.md", "contributing/")
"""The pages that may mention earlier versions. The folder includes compatibility.md."""
_NUMBER = r"0\.\d+(?:\.\d+)?\b(?!\s*(?:s|ms|seconds?)\b|%)"
EARLIER_VERSION = re.compile(
    rf"\b(?:versions?|releases?|before|until|changed\s+in)\s+{_NUMBER}"
    rf"|\b{_NUMBER}\s+(?:and|or)\s+(?:earlier|older)"
    r"|\b(?:earlier|older|previous)\s+releases?\b"
    r"|\b(?:nodes?|peers?|recordings?)\s+of\s+(?:an\s+)?(?:earlier|older)\s+versions?\b",
    re.IGNORECASE,
)


@pytest.mark.slow
def test_only_the_upgrade_and_contributor_pages_mention_earlier_versions() -> None:
    mentions = []
    for page in sorted(DOCS.rglob("*.md")):
        name = page.relative_to(DOCS).as_posix()
        if not name.startswith(ALLOWED):
            mentions += [(name, text) for text in EARLIER_VERSION.findall(page.read_text("utf-8"))]
    assert mentions == []


@pytest.mark.parametrize(
    ("text", "is_history"),
    [
        ("Peers before 0.11 announce no options.", True),
        ("These rules require version\n0.13.", True),
        ("The field is missing in 0.2 and earlier.", True),
        ("None for earlier releases.", True),
        ("How the system behaves (since 0.3).", False),
        ("The node responds before 0.5 seconds have passed.", False),
        ("The replica has an older version of the value.", False),
        ("The verdict is unverified for a release before 3.10.", False),
    ],
)
def test_pattern_distinguishes_history_from_other_text(text: str, is_history: bool) -> None:
    assert bool(EARLIER_VERSION.search(text)) == is_history
