"""Generates docs/guide/read-the-code.md from `code_tour.txt` and the source code.

In the template, a line `@ FILE NAME TEST_FILE TEST` stands for the source of one function and a link
to the test of its rule. A function or a test that no longer exists fails the generation.
"""

from __future__ import annotations

import ast
import re
import textwrap
from pathlib import Path

from tests.docs.markdown import fenced, page

ROOT = Path(__file__).parents[2]
TEMPLATE = Path(__file__).with_suffix(".txt")


def render() -> str:
    text = re.sub(r"(?m)^@ (.+)$", _excerpt, TEMPLATE.read_text("utf-8"))
    return page("Read the code", text)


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
    source_of(test_path, test)
    return (
        f"{fenced(source_of(path, name), 'python')}\n\n"
        f"- Source: `{name}` in [`{path}`](../../{path})\n"
        f"- Test: `{test}` in [`{test_path}`](../../{test_path})"
    )
