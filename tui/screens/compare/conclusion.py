"""One plain sentence about how an architecture did in a comparison.

The sentence answers two questions: did clients get answers during the fault, and did the answers hold?
The `compare` command prints the complete result, including the check of linearizability.
"""

from __future__ import annotations

from typing import Final

from cluster.analysis.percentages import format_percent
from cluster.experiments.compare.results import (
    HANDOVER_OVERLAP_US,
    ArchitectureResult,
    ScheduleName,
)
from tui.draw.frame import StyledVariants
from tui.view.format import counted, joined

_ALMOST_ALL: Final = 0.99
"""The share of successful requests from which an architecture counts as available."""
_EVENTS: Final[dict[ScheduleName, str]] = {"grow-5-to-6": "join", "churn": "faults"}


def conclusion_of(result: ArchitectureResult, schedule: ScheduleName) -> StyledVariants:
    """Return wordings of the conclusion, longest first, and the colour role of its severity."""
    measures = result.measures
    if measures.lost_count:
        lost = f"Lost {counted(measures.lost_count, 'saved write')}"
        if measures.dual_master_us < HANDOVER_OVERLAP_US:
            return (f"{lost}.",), "bad"
        return (f"{lost} after two nodes acted as master at once.", f"{lost}."), "bad"
    if measures.unread:
        return (f"Could not read back {counted(measures.unread, 'saved write')}.",), "bad"
    if measures.unexplained_count:
        values = counted(measures.unexplained_count, "value")
        return (f"Returned {values} that no client wrote.",), "bad"
    share = result.during.success_rate
    is_available = share is not None and share >= _ALMOST_ALL
    endings = (f", {'and' if is_available else 'but'} lost no saved write.", "; no write lost.")
    if measures.stale_count:
        stale = counted(measures.stale_count, "read")
        endings = (
            f" and lost no saved write, but {stale} returned old data.",
            f"; no write lost, but {counted(measures.stale_count, 'stale read')}.",
        )
    texts = [
        start + ending
        for start in _availability_texts(result, _EVENTS.get(schedule, "fault"))
        for ending in endings
    ]
    return texts, "good" if is_available and not measures.stale_count else "warn"


def _availability_texts(result: ArchitectureResult, event: str) -> tuple[str, ...]:
    share = result.during.success_rate
    if share is None:
        return (f"Received no requests during the {event}",)
    if not result.during.ok:
        return (f"Stopped serving during the {event}",)
    if share >= _ALMOST_ALL:
        return (f"Kept serving during the {event}", "Kept serving")
    percent = format_percent(share, 0)
    texts = (
        f"Served {percent} of the requests during the {event}",
        f"Served {percent} in the {event}",
    )
    if unserved := [counts.node for counts in result.asked if counts.tried and not counts.ok]:
        return (f"{texts[0]} (none through {joined(unserved)})", *texts)
    return texts
