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
        return "The history might be incomplete", "Might be incomplete"
    since = clock(trouble.complete_since)
    if trouble.is_external:
        complete = f"Complete since {since}"
        return f"{complete}, because this system retains no history", complete, f"Since {since}"
    limits: list[str] = []
    for name, at in trouble.shorter_memories.items():
        limits.append(
            f"{name} remembers only since {clock(at)}" if at else f"{name} could not be read"
        )
    if trouble.without_snapshots:
        nodes = with_verb(trouble.without_snapshots, "retains", "retain")
        limits.append(f"earlier alarms are unknown, because {nodes} no snapshots")
    if not limits:
        return f"Complete since {since}", f"Since {since}"
    names = list(dict.fromkeys([*trouble.shorter_memories, *trouble.without_snapshots]))
    return (
        f"Complete since {since}, but {', and '.join(limits)}",
        f"Complete since {since}, but {with_verb(names, 'remembers', 'remember')} less",
        f"Since {since}, less for {counted(len(names), 'node')}",
    )
