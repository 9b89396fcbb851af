"""Sentences about the limits of a list of past trouble."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from cluster.observe.view.trouble import TroubleList
from cluster.util.grammar import joined, with_verb

UNCOUNTED_REQUESTS: Final = "Requests that were sent to a stopped node aren't counted."


def coverage_texts(trouble: TroubleList, clock: Callable[[int], str]) -> tuple[str, ...]:
    """Say since when a list is complete, and why it is partial before that. Return several
    wordings, longest first. `clock` formats a time.
    """
    if trouble.is_reading:
        return "The history is still being read", "Reading the history"
    if not (trouble.complete_since or trouble.partial_since):
        return "The history might be incomplete", "Might be incomplete"
    since, reasons = clock(trouble.complete_since or trouble.partial_since), _gap_reasons(trouble)
    complete = f"Complete since {since}"
    if trouble.is_external:
        return f"{complete}, because this system retains no history", complete, f"Since {since}"
    if not reasons:
        return complete, f"Since {since}"
    if not trouble.complete_since:
        partial = f"Partial since {since}"
        return f"{partial}. Trouble can be missing, because {reasons}", partial
    return (
        f"{complete}. Earlier trouble can be missing, because {reasons}",
        f"{complete}, and partial before that",
        f"Partial before {since}",
    )


def _gap_reasons(trouble: TroubleList) -> str:
    reasons: list[str] = []
    if unread := [name for name, since in trouble.shorter_memories.items() if not since]:
        reasons.append(f"{joined(unread)} could not be read")
    if later := [name for name, since in trouble.shorter_memories.items() if since]:
        reasons.append(f"{with_verb(later, 'has lost its', 'have lost their')} earlier events")
    if trouble.without_snapshots:
        reasons.append(f"{with_verb(trouble.without_snapshots, 'retains', 'retain')} no snapshots")
    return ", and ".join(reasons)
