"""Generates docs/reference/glossary.md from the terms that `help TERM` defines."""

from __future__ import annotations

from collections.abc import Iterator

from tests.docs.markdown import page
from tui.help.terms import TERMS, Term

INTRODUCTION = """
This page defines the terms that the manual and the dashboard use. The linked pages explain how masterless
applies them. `./demo.sh help TERM`, and `:explain TERM` in the dashboard, summarize that too.
"""


def render() -> str:
    terms = sorted(TERMS, key=lambda term: term.name.lower())
    return page("Glossary", INTRODUCTION, *(block for term in terms for block in _entry(term)))


def _entry(term: Term) -> Iterator[str]:
    yield f"## {term.name}"
    if page_name := term.page:
        yield f"{term.definition} See [{page_name}](../{page_name}.md)."
    else:
        yield f"{term.definition} {term.application}".strip()
