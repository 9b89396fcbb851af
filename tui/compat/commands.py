"""The command modules of release 04459d9, in the order of its help. Each has a function `add`."""

from __future__ import annotations

from importlib import import_module
from typing import Final

_PATHS: Final = (
    "tui.command.run", "talk.command.talking", "tui.command.look", "tui.command.recorded.words",
    "tui.command.places", "tui.command.keys", "tui.command.rooms", "tui.command.hosted.flow",
    "tui.command.faults", "tui.command.worlds.sim", "tui.command.worlds.compare",
    "tui.command.worlds.pairs", "talk.live.command", "tui.command.maelstrom",
)  # fmt: skip
MODULES: Final = tuple(map(import_module, _PATHS))
