"""Reads the commands that the guide prints, so that its pictures run the same commands."""

from __future__ import annotations

import re
import shlex
from pathlib import Path
from typing import Final

DOCS: Final = Path(__file__).parents[2] / "docs"


def shell_commands(text: str) -> list[list[str]]:
    """Return the arguments of each `./demo.sh` line in the code blocks of a text."""
    lines = re.findall(r"(?m)^(?:\$ )?\./demo\.sh(.*)", text.replace("\\\n", " "))
    return [shlex.split(line, comments=True) for line in lines]


def typed_commands(text: str) -> list[str]:
    """Return the dashboard commands that a text tells the reader to enter, without their colons."""
    return re.findall(r"(?i)(?:enter|type)\s+`:([^`]+)`", text)


def text_above(page: str, picture: str) -> str:
    """Return the part of a page that precedes a picture. `page` is relative to docs/."""
    text = (DOCS / page).read_text("utf-8")
    return text[: text.index(f"images/{picture}.svg")]


def command_above(page: str, picture: str) -> list[str]:
    """Return the arguments of the last shell command before a picture."""
    return shell_commands(text_above(page, picture))[-1]


def option_value(arguments: list[str], option: str) -> str:
    return arguments[arguments.index(option) + 1]
