"""Glossary entries for the Ring screen and the cluster picture."""

from __future__ import annotations

from typing import Final

from tui.screens.glossary.entry import E
from tui.screens.glossary.figures import (
    replicas_now,
)

ENTRIES: Final = (
    E(("bands",), "A partition's place on the circle has a band for each owner, in that node's colour.",
      replicas_now, screens=("home", "ring")),
    E(("moving now", "nothing", "nothing is moving", "every copy"),
      "Copies, hints and rooms that are on their way from one node to another.", screens=("ring",)),
)  # fmt: skip
