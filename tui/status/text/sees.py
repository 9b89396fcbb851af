"""The notation of the row "sees", in which a node names the peers that it doesn't consider alive."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.values.members import MemberState

ALL_ALIVE: Final = ("all alive", "all up")
_ABBREVIATIONS: Final = {MemberState.SUSPECT: "susp.", MemberState.REMOVED: "dead"}
NAMED_MAX: Final = 4


def sees_texts(state: MemberState, count: int, names: Sequence[str] = ()) -> tuple[str, ...]:
    """Return "n4,n5 dead" and then "2 dead", for `count` peers that have the same state."""
    subjects = [",".join(names)] if 0 < len(names) <= NAMED_MAX else []
    words = dict.fromkeys((state.label, _ABBREVIATIONS.get(state, state.label)))
    return tuple(f"{subject} {word}" for subject in (*subjects, count) for word in words)
