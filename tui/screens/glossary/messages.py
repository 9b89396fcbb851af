"""Glossary entries for the Messages screen."""

from __future__ import annotations

from typing import Final

from tui.names import ScreenName
from tui.screens.glossary.entry import E

_FLOW: Final[tuple[ScreenName, ...]] = ("flow",)

ENTRIES: Final = (
    E(("coordinates",),
      "It takes the client's request and asks the owners for it. Any node can.", screens=_FLOW),
    E(("in view",), "The messages of this story that are drawn.", screens=_FLOW),
    E(("not drawn",),
      "Other messages of the same time, which have nothing to do with this story.", screens=_FLOW),
    E(("traced", "not followed"), "Only some messages are followed one by one: all would be too many.", screens=_FLOW),
    E(("chosen",), "The step that the arrows chose.", screens=_FLOW),
    E(("because",), "What made the chosen step happen.", screens=_FLOW),
    E(("led to",), "What the chosen step made happen.", screens=_FLOW),
    E(("shapes", "sent", "arrived", "client told"),
      "What the marks in the picture stand for.", screens=_FLOW),
    E(("lost", "inferred"),
      "Nobody reported that the message arrived, so it was probably lost.", screens=_FLOW),
    E(("took no part",), "These nodes sent and received nothing in this story, so they have no line.", screens=_FLOW),
    E(("cut",), "Time in which nothing happened is left out.", screens=_FLOW),
)  # fmt: skip
