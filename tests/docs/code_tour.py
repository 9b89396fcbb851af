"""Generates docs/guide/read-the-code.md from `code_tour.txt` and the source code.

In the template, a line `@ FILE NAME TEST_FILE TEST` stands for the source of one function and a link
to the test of its rule. A function or a test that no longer exists fails the generation.
The tests are copied to a page of their own, because the site and the package have no test files.
"""

from __future__ import annotations

import ast
import re
import textwrap
from pathlib import Path

from tests.docs.markdown import fenced, page

ROOT = Path(__file__).parents[2]
TEMPLATE = Path(__file__).with_suffix(".txt")
EXCERPT = re.compile(r"(?m)^@ (.+)$")


def render() -> str:
    text = EXCERPT.sub(_excerpt, TEMPLATE.read_text("utf-8"))
    return page("Read the code", text)


def render_tests() -> str:
    sections = {}
    for line in EXCERPT.findall(TEMPLATE.read_text("utf-8")):
        _, _, path, test = line.split()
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


def _excerpt(line: re.Match[str]) -> str:
    path, name, test_path, test = line[1].split()
    return (
        f"{fenced(source_of(path, name), 'python')}\n\n"
        f"- Source: `{name}` in [`{path}`](../../{path})\n"
        f"- Test: [`{test}`](../reference/rule-tests.md#{test}) in `{test_path}`"
    )
