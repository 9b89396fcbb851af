"""Old functions of the deck parser, and old interfaces of the web pages of the talk."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from difflib import get_close_matches

from markdown_it.tree import SyntaxTreeNode

from talk.deck.grammar.tokens import DeckSource
from talk.deck.markdown import parse_content
from talk.deck.model import Block

viewer_count = property(lambda site: len(site.pages))


def instead(word: str, known: Iterable[str], *, most: int = 40) -> str:
    """Return a hint for a misspelled keyword.

    The hint suggests the most similar known keyword. If none is similar, the hint lists all known
    keywords, provided that there are at most `most`.
    """
    names = list(known)
    if near := get_close_matches(word, names, n=1, cutoff=0.6):
        return f"did you mean {near[0]}?"
    return "talk --words lists them" if len(names) > most else f"write one of: {', '.join(names)}"


class HallViewer:
    """An audience connection, with the version of the last frame that it received."""

    def __init__(self) -> None:
        self.seen = 0
        self.fresh = asyncio.Event()


class NotesViewer:
    """Holds the latest text for one viewer of the speaker notes, and limits its request rate."""

    def __init__(self, told: str) -> None:
        self._text = told
        self._changed = asyncio.Event()
        self._requests: list[float] = []
        if told:
            self._changed.set()

    def tell(self, text: str) -> None:
        self._text = text
        self._changed.set()

    async def latest(self) -> str:
        await self._changed.wait()
        self._changed.clear()
        return self._text

    def hurries(self, now_s: float) -> bool:
        self._requests = [*(at for at in self._requests if now_s - at < 1.0), now_s]
        return len(self._requests) > 20


def parse_blocks(source: DeckSource, node: SyntaxTreeNode, depth: int = 0) -> list[Block]:
    """Convert a Markdown node to blocks, without the comments that it contains."""
    return [item for item in parse_content(source, node, depth) if isinstance(item, Block)]
