"""One plain sentence about how an architecture did in a comparison.

The sentence answers two questions: did clients get answers during the fault, and did the answers hold?
The `compare` command prints the complete result, including the check of linearizability.
"""

from __future__ import annotations

from typing import Final

from cluster.analysis.percentages import format_percent
from cluster.config import MS
from cluster.experiments.compare.results import (
    HANDOVER_OVERLAP_US,
    ArchitectureResult,
    Comparison,
    ScheduleName,
    format_duration,
)
from cluster.observe.view.format import counted, joined
from tui.draw.frame import StyledVariants

_ALMOST_ALL: Final = 0.99
"""The share of successful requests from which an architecture counts as available."""
_TOTAL_OUTAGE_MIN_US: Final = 500 * MS
"""The shortest gap in service that counts, in microseconds. Each node receives a request about every
0.2 s, so shorter gaps occur by chance while only some nodes or keys are served.
"""
_EVENTS: Final[dict[ScheduleName, str]] = {"grow-5-to-6": "join", "churn": "faults"}


def outage_text(result: ArchitectureResult) -> str:
    """Return the length of the longest total outage, in which no node served a request. Return an
    empty string if there was none.
    """
    length_us = result.measures.longest_outage.duration_us
    return format_duration(length_us) if length_us >= _TOTAL_OUTAGE_MIN_US else ""


def conclusion_of(result: ArchitectureResult, schedule: ScheduleName) -> StyledVariants:
    """Return wordings of the conclusion, longest first, and the colour role of its severity."""
    measures = result.measures
    event = _EVENTS.get(schedule, "fault")
    if measures.lost_count:
        return _loss_texts(result, event), "bad"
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
    texts = [start + ending for start in _availability_texts(result, event) for ending in endings]
    return texts, "good" if is_available and not measures.stale_count else "warn"


def failed_reads_text(comparison: Comparison) -> str:
    """Return the reason why the masterless cluster failed reads in a split, if it did."""
    rows = (row for row in comparison.rows if row.architecture == "masterless")
    has_failed = any(counts.failed_reads for row in rows for counts in row.asked)
    if comparison.schedule != "split-2-3" or not has_failed:
        return ""
    return "A read can fail on a side without the key. Its client then skips a write."


def _loss_texts(result: ArchitectureResult, event: str) -> list[str]:
    """Describe the lost writes beside the availability, because a design can trade one for the other."""
    writes = counted(result.measures.lost_count, "saved write")
    causes = [""]
    if result.measures.dual_master_us >= HANDOVER_OVERLAP_US:
        causes = [" after two nodes acted as master at once", " with two masters", ""]
    starts = ["Lost"]
    if (share := result.during.success_rate) is not None:
        scopes = f" of the requests during the {event}", f" in the {event}", ""
        starts = [f"Served {format_percent(share, 0)}{scope}, but lost" for scope in scopes]
    return [f"{start} {writes}{cause}." for cause in causes for start in starts]


def _availability_texts(result: ArchitectureResult, event: str) -> tuple[str, ...]:
    share = result.during.success_rate
    if share is None:
        return (f"Received no requests during the {event}",)
    if not result.during.ok:
        return (f"Stopped serving during the {event}",)
    outage = outage_text(result)
    if outage and result.asked and not result.writer_count:
        return (
            f"Had a total outage of {outage} in which no write succeeded",
            f"Stopped serving for {outage}",
        )
    if share >= _ALMOST_ALL and outage:
        return (
            f"Kept serving except for a total outage of {outage}",
            f"Had a total outage of {outage}",
        )
    if share >= _ALMOST_ALL:
        return (f"Kept serving during the {event}", "Kept serving")
    percent = format_percent(share, 0)
    short = f"Served {percent} in the {event}"
    texts = [f"Served {percent} of the requests during the {event}", short, f"Served {percent}"]
    if unserved := [counts.node for counts in result.asked if counts.tried and not counts.ok]:
        texts = [*(f"{text} (none through {joined(unserved)})" for text in texts), *texts]
    if outage:
        shortest = f"Served {percent} (total outage {outage})"
        return (*(f"{text}, with a total outage of {outage}" for text in texts), shortest, short)
    return tuple(texts)
