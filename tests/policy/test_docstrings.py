"""Tests that the docstrings of the source name only exceptions that exist."""

from __future__ import annotations

import builtins
import re
from pathlib import Path

import pytest

from masterless import PACKAGES

ROOT = Path(__file__).parents[2]
DOCSTRING = re.compile(r'""".*?"""', re.DOTALL)
EXCEPTION = re.compile(r"\b[A-Z]\w+(?:Error|Exception)\b")


@pytest.mark.slow
def test_docstrings_name_only_exceptions_that_the_code_has() -> None:
    paths = [path for name in PACKAGES for path in (ROOT / name).rglob("*.py")]
    known = set(dir(builtins))
    named: dict[str, Path] = {}
    for path in (*paths, ROOT / "masterless/__main__.py"):
        source = path.read_text("utf-8")
        known.update(EXCEPTION.findall(DOCSTRING.sub("", source)))
        named |= dict.fromkeys(EXCEPTION.findall(" ".join(DOCSTRING.findall(source))), path)
    assert not {name: path for name, path in named.items() if name not in known}
