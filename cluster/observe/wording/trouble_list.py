"""Sentences about the limits of a list of past trouble."""

from __future__ import annotations

from collections.abc import Callable

from cluster.observe.view.format import counted, with_verb
from cluster.observe.view.trouble import TroubleList


def coverage_texts(trouble: TroubleList, clock: Callable[[int], str]) -> tuple[str, ...]:
    """Say since when a list is complete, and which nodes remember less. Return several wordings,
    longest first. `clock` formats a time.
    """
    if trouble.is_reading:
        return "The history is still being read", "Reading the history"
    if not trouble.complete_since:
        return "The history is unknown", "History unknown"
    since, memories = clock(trouble.complete_since), trouble.shorter_memories
    if not memories:
        return f"Complete since {since}", f"Since {since}"
    limits = [
        f"{name} remembers only since {clock(at)}" if at else f"{name} could not be read"
        for name, at in memories.items()
    ]
    return (
        f"Complete since {since}, but {', and '.join(limits)}",
        f"Complete since {since}, but {with_verb(list(memories), 'remembers', 'remember')} less",
        f"Since {since}, less for {counted(len(memories), 'node')}",
    )
