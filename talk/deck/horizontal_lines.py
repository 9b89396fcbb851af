"""Decides whether `---` draws a horizontal line or ends a slide.

presenterm draws a line, unless the option `end_slide_shorthand` is set. A deck for Marp or for
masterless can use `---` and `end_slide` side by side. The line is therefore drawn only in a deck that
ends its slides with `end_slide`, and has no syntax that only masterless reads.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from talk.deck.limits import DeckLimitError, DeckSizeLimits
from talk.deck.markdown import CONTROL_LANGUAGES, FILE, code_block_language, parse_markdown

_COMMAND: Final = re.compile(r"<!--\s*(?:(end_slide)\s*-->|(talk|include) *:([^>]*))")
_CUT_SETTING: Final = re.compile(r"^cut:", re.MULTILINE)


def is_plain_presenterm(text: str, path: str, load: Callable[[str], str] | None) -> bool:
    """Return whether a deck, with the files that it includes, uses `end_slide` and has no `talk:`
    comment and no block of masterless. The parser reports any file that can't be read.
    """
    budget = DeckSizeLimits()
    pending, seen = [(path, text)], {os.path.normpath(path)}
    uses_end_slide = False
    with suppress(DeckLimitError):
        while pending:
            file, content = pending.pop()
            for node in parse_markdown(content, budget).walk(include_self=False):
                if node.type == "fence" and _is_own_block(code_block_language(node), node.content):
                    return False
                if node.type not in ("html_block", "html_inline"):
                    continue
                for end_slide, name, value in _COMMAND.findall(node.content):
                    if name == "talk":
                        return False
                    uses_end_slide |= bool(end_slide)
                    included = _included_path(file, value)
                    if name == "include" and load is not None and included not in seen:
                        seen.add(included)
                        with suppress(OSError):
                            included_text = load(included)
                            budget.count_usage("source", len(included_text))
                            pending.append((included, included_text))
    return uses_end_slide


def _is_own_block(language: str, content: str) -> bool:
    return language in CONTROL_LANGUAGES or (
        language == FILE and bool(_CUT_SETTING.search(content))
    )


def _included_path(including_file: str, argument: str) -> str:
    name = argument.removesuffix("--").strip().strip("'\"")
    return os.path.normpath(os.path.join(os.path.dirname(including_file), name))
