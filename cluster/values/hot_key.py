"""The command that points the demo's clients at one key, and its grammar.

The clients only read that key, so they never overwrite the user's value.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from cluster.values.fault_amounts import NOTHING
from cluster.values.key_names import format_key, quote, unquote

HOT: Final = "hot"
ORDINARY_EVERY: Final = 10
"""One in this many of the clients' turns keeps its usual key, so that the quiz continues."""
READS_PER_TURN: Final = 4
"""Reads of the hot key in each other turn. With fewer, the rooms' checkpoints would cause as much work."""
NO_CLIENTS: Final = "This cluster has no clients that could read a hot key."


class HotKey(Struct, frozen=True, tag=HOT):
    key: str = ""
    """The key that the clients read. An empty key ends the hot key."""

    @property
    def text(self) -> str:
        """The command as a user would type it."""
        if not self.key:
            return f"{HOT} {NOTHING}"
        return f'{HOT} "{NOTHING}"' if self.key == NOTHING else f"{HOT} {quote(self.key)}"

    @property
    def summary(self) -> str:
        """The result of the command, as a sentence."""
        if not self.key:
            return "The clients use their usual keys."
        key = format_key(self.key.encode())
        return f"Most requests now read {key}. To end that, use :{HOT} {NOTHING}."


def parse_hot_key(argument: str) -> HotKey:
    """Parse what follows the word `hot`: a key, or `nothing`."""
    return HotKey("" if argument == NOTHING else unquote(argument))
