"""Wraps help text to the width of the terminal."""

from __future__ import annotations

import argparse
import re
from typing import Final

_TEXT_WIDTH_MAX: Final = 79
_COLUMN_WIDTH_MIN: Final = 20
"""Minimum width of a column of descriptions. With less space, they go below their names."""
COMMAND_GROUPS: Final = {
    "start here": ("demo", "learn", "talk", "inspect", "mix", "sim", "help"),
    "check a running cluster": ("status", "members", "ring", "incidents", "record", "replay"),
    "run and operate a cluster": (
        "up",
        "node",
        "plan",
        "drain",
        "transfers",
        "forget",
        "commits",
        "fault",
    ),
    "work with data": ("kv", "room", "rooms", "flow"),
    "run experiments": ("compare", "pair", "overlay", "maelstrom"),
}
"""The commands of each job, in the order of `--help`. All other commands follow in a last group."""


def _terminal_width() -> int:
    from shutil import get_terminal_size

    return max(_COLUMN_WIDTH_MIN, get_terminal_size().columns - 1)


def wrap_to_terminal(text: str, indent: str = "") -> str:
    """Wrap a paragraph to the width of the terminal, up to a maximum of 79 columns."""
    from textwrap import fill

    width = min(_terminal_width(), _TEXT_WIDTH_MAX)
    return fill(
        text, width, initial_indent=indent, subsequent_indent=indent, break_on_hyphens=False
    )


def format_entry(name: str, description: str, name_width: int) -> str:
    """Format a name and its description as a row of a two-column list."""
    column = 2 + name_width
    if _terminal_width() - column < _COLUMN_WIDTH_MIN:
        return f"  {name}\n{wrap_to_terminal(description, ' ' * 6)}"
    return f"  {name:<{name_width}}{wrap_to_terminal(description, ' ' * column).lstrip()}"


class ExamplesFormatter(argparse.HelpFormatter):
    """A help formatter that wraps paragraphs and formats indented lines as a two-column list of
    examples.
    """

    def _fill_text(self, text: str, width: int, indent: str) -> str:  # noqa: ARG002
        blocks: list[str] = []
        for block in text.strip().split("\n\n"):
            heading, *examples = block.split("\n  ")
            rows = [re.split(r" {2,}", example, maxsplit=1) for example in examples]
            name_width = max((len(row[0]) + 2 for row in rows), default=0)
            entries = [format_entry(name, description, name_width) for name, description in rows]
            blocks.append("\n".join([wrap_to_terminal(" ".join(heading.split())), *entries]))
        return "\n\n".join(blocks)


class OverviewFormatter(ExamplesFormatter):
    """The formatter of the top-level `--help`, which lists the commands by job."""

    def _format_action(self, action: argparse.Action) -> str:
        if not isinstance(action, argparse._SubParsersAction):
            return super()._format_action(action)
        summaries = {each.dest: each.help or "" for each in action._choices_actions}
        name_width = max(map(len, summaries), default=0) + 4
        blocks: list[str] = []
        for job, names in (*COMMAND_GROUPS.items(), ("other", tuple(summaries))):
            entries = [
                format_entry(f"  {name}", summaries.pop(name), name_width)
                for name in names
                if name in summaries
            ]
            if entries:
                blocks.append("\n".join((f"  {job}:", *entries, "")))
        return "\n".join(blocks)
