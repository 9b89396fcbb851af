"""One plain sentence about how an architecture did in a comparison.

The sentence answers two questions: did clients get answers during the fault, and did the answers hold?
The `compare` command prints the complete result, including the check of linearizability.
"""

from __future__ import annotations

from typing import Final

from cluster.config import MS
from cluster.experiments.compare.results import (
    HANDOVER_OVERLAP_US,
    ArchitectureResult,
    Comparison,
    ScheduleName,
    format_duration,
    format_success_rate,
)
from cluster.util.grammar import counted, joined
from tui.draw.frame import StyledVariants

_ALMOST_ALL: Final = 0.99
"""The share of successful reads and of successful writes from which an architecture counts as available."""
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
    is_available = _is_available(result)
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
    return "A read can fail on a side without the key. Its client writes anyway."


def _is_available(result: ArchitectureResult) -> bool:
    shares = result.reads_during.success_rate, result.writes_during.success_rate
    return all(share is not None and share >= _ALMOST_ALL for share in shares)


def _served_texts(result: ArchitectureResult, event: str) -> list[str]:
    """Return wordings of the shares of successful reads and writes, longest first."""
    reads = format_success_rate(result.reads_during, 0)
    writes = format_success_rate(result.writes_during, 0)
    both = f"Served {reads} of reads and {writes} of writes"
    return [f"{both} during the {event}", both, f"Reads {reads}, writes {writes}"]


def _loss_texts(result: ArchitectureResult, event: str) -> list[str]:
    """Describe the lost writes beside the availability, because a design can trade one for the other."""
    writes = counted(result.measures.lost_count, "saved write")
    causes = [""]
    if result.measures.dual_master_us >= HANDOVER_OVERLAP_US:
        causes = [" with two masters", ""]
    starts = ["Lost"]
    if result.during.attempted_count:
        starts = [f"{text}, but lost" for text in _served_texts(result, event)]
    return [f"{start} {writes}{cause}." for cause in causes for start in starts]


def _availability_texts(result: ArchitectureResult, event: str) -> tuple[str, ...]:
    if not result.during.attempted_count:
        return (f"Received no requests during the {event}",)
    if not result.during.ok:
        return (f"Stopped serving during the {event}",)
    outage = outage_text(result)
    if outage and result.asked and not result.writer_count:
        return (
            f"Had a total outage of {outage} in which no write succeeded",
            f"Stopped serving for {outage}",
        )
    if _is_available(result) and outage:
        return (
            f"Kept serving except for a total outage of {outage}",
            f"Had a total outage of {outage}",
        )
    if _is_available(result):
        return (f"Kept serving during the {event}", "Kept serving")
    texts = _served_texts(result, event)
    short = texts[-1]
    if unserved := [counts.node for counts in result.asked if counts.tried and not counts.ok]:
        texts = [*(f"{text} (none through {joined(unserved)})" for text in texts), *texts]
    if outage:
        shortest = f"{short} (total outage {outage})"
        return (*(f"{text}, with a total outage of {outage}" for text in texts), shortest, short)
    return tuple(texts)
