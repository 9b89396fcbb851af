"""The notation of the row "sees", in which a node names the peers that it doesn't consider alive."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from cluster.util.grammar import counted
from cluster.values.members import STOPPED, MemberState

ALL_ALIVE: Final = ("all alive", "all up")
_ABBREVIATIONS: Final = {
    MemberState.ALIVE: "up",
    MemberState.SUSPECT: "susp.",
    MemberState.REMOVED: "dead",
}
_MARKS: Final = {MemberState.SUSPECT: "◐", MemberState.DEAD: "✕", MemberState.REMOVED: "✕"}
NAMED_MAX: Final = 4


def sees_texts(
    state: MemberState, count: int, names: Sequence[str] = (), *, are_stopped: bool = False
) -> tuple[str, ...]:
    """Return "n4,n5 dead", "2 nodes dead", "✕ n4,n5" and "dead: 2", for `count` peers that have the
    same state.

    A leading number would look like a name, and a count of live peers would imply that the rest aren't.
    """
    words = tuple(dict.fromkeys((state.label, _ABBREVIATIONS.get(state, state.label))))
    if are_stopped and state is MemberState.DEAD:
        words = (STOPPED, "down")
    lists = _name_lists(names)
    named = [f"{each} {word}" for word in words for each in lists]
    if state is MemberState.ALIVE:
        return *named, *words
    nodes = f"{counted(count, 'node')} {words[0]}"
    marked = [f"{_MARKS[state]} {each}" for each in lists if state in _MARKS]
    return *named, nodes, *marked, *(f"{word}:{gap}{count}" for word in words for gap in (" ", ""))


def _name_lists(names: Sequence[str]) -> list[str]:
    """Return "n3,n4,n5", and also "n3–n5" if the names are numbered consecutively."""
    if not 0 < len(names) <= NAMED_MAX:
        return []
    lists = [",".join(names)]
    if len(names) > 2 and (first := re.fullmatch(r"(\D+)(\d+)", names[0])):
        consecutive = [f"{first[1]}{int(first[2]) + index}" for index in range(len(names))]
        if consecutive == list(names):
            lists.append(f"{names[0]}–{names[-1]}")
    return lists
