"""Generates docs/guide/read-the-code.md from `code_tour.txt` and the source code.

In the template, a line `@ FILE NAME` stands for the source of one function. The indented lines below
it have the pytest IDs of the tests of its rules. A function or a test that no longer exists fails
the generation. The tests are copied to a page of their own, because the site and the package have
no test files.
"""

from __future__ import annotations

import ast
import re
import textwrap
from pathlib import Path
from typing import NamedTuple

from tests.docs.markdown import fenced, page

ROOT = Path(__file__).parents[2]
TEMPLATE = Path(__file__).with_suffix(".txt")
EXCERPT = re.compile(r"(?m)^@ (.+(?:\n  .+)+)$")


class Excerpt(NamedTuple):
    """A function on the page, and the pytest IDs of its tests."""

    path: str
    name: str
    tests: list[str]

    @classmethod
    def parse(cls, text: str) -> Excerpt:
        path, name, *tests = text.split()
        return cls(path, name, tests)


def excerpts() -> list[Excerpt]:
    return [Excerpt.parse(text) for text in EXCERPT.findall(TEMPLATE.read_text("utf-8"))]


def render() -> str:
    text = EXCERPT.sub(_render_excerpt, TEMPLATE.read_text("utf-8"))
    return page("Read the code", text)


def render_tests() -> str:
    sections = {}
    for excerpt in excerpts():
        for test_id in excerpt.tests:
            path, test = test_id.split("::")
            source = fenced(source_of(path, test), "python")
            sections[test] = f"## `{test}`\n\nFrom [`{path}`](../../{path}):\n\n{source}"
    introduction = (
        "These tests check the functions in [Read the code](../guide/read-the-code.md). "
        "Their helpers and parameters are in the repository."
    )
    return page("Tests of the core's rules", introduction, *sections.values())


def source_of(path: str, dotted_name: str) -> str:
    """Return the source of a function, a class or a method, such as `Node.handle`."""
    text = (ROOT / path).read_text("utf-8")
    node = ast.parse(text)
    for name in dotted_name.split("."):
        definitions = {each.name: each for each in node.body if hasattr(each, "name")}
        if name not in definitions:
            raise LookupError(f"{path} doesn't define {dotted_name}")
        node = definitions[name]
    return textwrap.dedent("\n".join(text.split("\n")[node.lineno - 1 : node.end_lineno]))


def _render_excerpt(match: re.Match[str]) -> str:
    path, name, tests = Excerpt.parse(match[1])
    first_test = tests[0].split("::")[1]
    command = " \\\n  ".join((".venv/bin/python -m pytest -m 'not sweep'", *tests))
    return (
        f"{fenced(source_of(path, name), 'python')}\n\n"
        f"`{name}` is in [`{path}`](../../{path}). "
        f"Run [its tests](../reference/rule-tests.md#{first_test}):\n\n"
        f"{fenced(command, 'sh')}"
    )
