"""The notation of the row "sees", in which a node names the peers that it doesn't consider alive."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.values.members import MemberState
from tui.view.format import counted

ALL_ALIVE: Final = ("all alive", "all up")
_ABBREVIATIONS: Final = {
    MemberState.ALIVE: "up",
    MemberState.SUSPECT: "susp.",
    MemberState.REMOVED: "dead",
}
NAMED_MAX: Final = 4


def sees_texts(state: MemberState, count: int, names: Sequence[str] = ()) -> tuple[str, ...]:
    """Return "n4,n5 dead", "2 nodes dead" and "dead ×2", for `count` peers that have the same state.

    A bare number would look like a name, and a count of live peers would imply that the rest aren't.
    """
    words = tuple(dict.fromkeys((state.label, _ABBREVIATIONS.get(state, state.label))))
    named = [f"{','.join(names)} {word}" for word in words] if 0 < len(names) <= NAMED_MAX else []
    if state is MemberState.ALIVE:
        return *named, *words
    nodes = f"{counted(count, 'node')} {words[0]}"
    return *named, nodes, *(f"{word}{gap}×{count}" for word in words for gap in (" ", ""))
