"""Glossary entries for the Keys screen."""

from __future__ import annotations

from typing import Final

from tui.names import ScreenName
from tui.screens.glossary.entry import E

_KEY: Final[tuple[ScreenName, ...]] = ("key",)

ENTRIES: Final = (
    E(("lives at", "answering"), "The nodes that own this key's partition, and which of them answered.",
      screens=_KEY),
    E(("where",), "The node that was asked. Each row is its own answer.", screens=_KEY),
    E(("holds", "newest"), "Whether this copy has everything that the others know of the key.", screens=_KEY),
    E(("behind",), "This copy lacks a newer version. A read or a comparison of copies will bring it.",
      screens=_KEY),
    E(("apart", "forked", "fork"),
      "Two clients wrote at once and neither saw the other. Both values are kept until somebody merges them.",
      screens=_KEY),
    E(("version vector",),
      "Counts the writes each node has taken for this key. It shows which version is newer, without clocks.",
      screens=_KEY),
    E(("value",), "What is stored; several values are a fork.", screens=_KEY),
    E(("history", "replaced", "replaced at"),
      "What was written where, as far as it is still known.", screens=_KEY),
    E(("if you read it now", "as configured"),
      "What a client that reads the key now would get.", screens=_KEY),
    E(("R",), "How many owners must answer a read.", screens=_KEY),
    E(("used lately",), "Keys that clients read or wrote a moment ago. Only some operations are traced.",
      screens=_KEY),
    E(("record of room",), "A room stores its state under a key like any other.", screens=_KEY),
)  # fmt: skip
