"""Formats durations, numbers and names, the same on every screen, page and slide."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final, Literal, NamedTuple

from msgspec import Struct

from cluster.findings import Finding
from cluster.membership.members import NodeId
from cluster.snapshot import RingTable
from tui.view.model import LAB, OBSERVER

Tone = Literal["plain", "good", "warn", "bad", "muted"]


class Phrase(NamedTuple):
    """A sentence and how serious it is."""

    text: str
    tone: Tone = "plain"


class Span(NamedTuple):
    """The characters of a status line that show one finding."""

    start: int
    end: int
    finding: Finding


class StatusLine(Struct, frozen=True):
    """A sentence in two lengths, and its tone."""

    text: str
    tone: Tone
    short: str = ""
    """The same for 80 columns."""
    rest: str = ""
    """Sentences that found no room in `text`, for output without a width."""
    spans: tuple[Span, ...] = ()
    """The findings in `whole`. Empty if the line is not made of findings."""
    short_spans: tuple[Span, ...] = ()
    """The findings in `short`."""
    kind: str = ""
    """Identifies the statement of a line that is not made of findings."""

    @property
    def whole(self) -> str:
        return f"{self.text} {self.rest}" if self.rest else self.text

    def within(self, width: int) -> str:
        """The longest variant that fits, cut with an ellipsis if none does."""
        for said in (self.text, self.short):
            if said and len(said) <= width:
                return said
        said = self.short or self.text
        return said[: max(0, width - 1)].rstrip() + "…"

    def spans_within(self, width: int) -> tuple[Span, ...]:
        """The findings in the variant that `within` chooses. The last ones can lie past its end."""
        return self.spans if len(self.text) <= width or not self.short else self.short_spans


# --- durations: from microseconds, but `elapsed` --------------------------------------------------------------


def duration(us: int, *, minutes: bool = True) -> str:
    """3 ms, 0.34 s, 3.2 s, 3 min 20 s, 5 h, 30 days; without `minutes` in seconds however long (200 s)."""
    us = max(0, us)
    if us < 9_500:  # "0.00 s" would say that there was nothing
        return f"{(us + 500) // 1_000} ms" if us >= 500 or not us else "<1 ms"
    if us < 995_000:
        return f"{us / 1e6:.2f} s"
    if us < 59_950_000 or (not minutes and us < 99_950_000):
        return f"{us / 1e6:.1f} s"
    if not minutes:
        return f"{us / 1e6:.0f} s"
    whole, rest = divmod(us // 1_000_000, 60)
    if whole < 120:
        return f"{whole} min {rest} s" if rest else f"{whole} min"
    return f"{whole / 60:.0f} h" if whole < 48 * 60 else f"{whole / 1_440:.0f} days"


def latency(us: int) -> str:
    """A duration of milliseconds, more exactly: 0.4 ms, 12 ms, 500 ms, then as `duration`."""
    if us >= 1_000_000:
        return duration(us)
    return f"{us / 1000:.1f} ms" if us < 9_950 else f"{us / 1000:.0f} ms"


def age(us: int) -> str:
    """For narrow columns, at most five characters: 0.4s, 42s, 12m, 3h."""
    us = max(0, us)
    if us < 9_950_000:
        return f"{us / 1e6:.1f}s"
    if us < 99_500_000:
        return f"{us / 1e6:.0f}s"
    if us < 5_970_000_000:
        return f"{us / 60e6:.0f}m"
    return f"{us / 3600e6:.0f}h"


def elapsed(seconds: int) -> str:
    """A duration in minutes and seconds: 0:42, 3:07, 1:02:33."""
    minutes, seconds = divmod(seconds, 60)
    hours, minutes = divmod(minutes, 60)
    return f"{hours}:{minutes:02}:{seconds:02}" if hours else f"{minutes}:{seconds:02}"


def steady(us: int) -> str:
    """A duration that counts up before one's eyes, without digits that race: 0.4 s, 42 s, 3:07."""
    if us >= 60_000_000:
        return elapsed(us // 1_000_000)
    return f"{max(0, us) / 1e6:.1f} s" if us < 10_000_000 else f"{us // 1_000_000} s"


# --- numbers ---------------------------------------------------------------------------------------


def number(value: float) -> str:
    """Thousands apart, at most two decimals, no zeros at the end: 1,204.5."""
    return f"{value:,.2f}".rstrip("0").rstrip(".")


def short_number(value: float) -> str:
    """At most five characters: 0, 3.6, 242, 1,204, 38k."""
    if value <= 0:
        return "0"
    if value < 9.95:
        return f"{value:.1f}"
    if value < 9_999.5:
        return f"{value:,.0f}"
    return f"{value / 1e3:,.0f}k" if value < 999_500 else f"{value / 1e6:,.1f}M"


def size(count: float) -> str:
    """Bytes: 412 B, 4.1 kB, 38 kB, 1.2 MB."""
    if count < 999.5:
        return f"{count:.0f} B"
    if count < 999_500:
        return f"{count / 1e3:.1f} kB" if count < 9_950 else f"{count / 1e3:.0f} kB"
    return f"{count / 1e6:,.1f} MB"


def counted(count: int, one: str, many: str = "") -> str:
    """A number and its noun: "1 hint", "1,204 hints", "2 copies"."""
    return f"{count:,} {one if count == 1 else many or one + 's'}"


def share_of_keys(ring: RingTable, partitions: int) -> str:
    """So many of its partitions, in places that its users know: "12 of 64 partitions", "67% of the slots"."""
    if not ring.slots:
        return f"{partitions} of {ring.partitions} partitions"
    if partitions == ring.partitions:
        return "all slots"
    percent = partitions * 100 // ring.partitions
    return f"{max(percent, 1) if partitions else 0}% of the slots"


# --- names -----------------------------------------------------------------------------------------

NAME: Final = re.compile(r"[\w.@-]*\w")
"""A word of a sentence that may be a node's name."""


def listed(names: tuple[NodeId, ...] | list[NodeId], most: int = 5) -> str:
    """Names in a sentence; more than `most` are counted."""
    return " ".join(names) if len(names) <= most else f"{len(names)} nodes"


def joined(names: tuple[NodeId, ...] | list[NodeId], most: int = 5) -> str:
    """Names as a sentence's subject: "n3 and n4"; more than `most` are counted."""
    if len(names) < 2 or len(names) > most:
        return listed(names, most)
    return f"{', '.join(names[:-1])} and {names[-1]}"


def speaker(name: NodeId) -> str:
    """Return the source of a log line: a node's name, or "cluster" if no node reported the event."""
    return "cluster" if name in (LAB, OBSERVER) else name


def short_names(names: Iterable[str], room: int) -> dict[str, str]:
    """Names of the form NAME@HOST, HOST:PORT or HOST.DOMAIN cut to what tells them apart; empty if none does."""
    known = list(names)
    cuts = (
        known,
        [name.partition("@")[0] for name in known],
        [name if name[:1].isdigit() else name.partition(".")[0] for name in known],
        [name.rpartition("@")[2] for name in known],
        [name.rpartition(":")[2] for name in known],
        [name.partition("@")[0][-room:] for name in known],
    )
    for shorter in cuts:
        if max(map(len, shorter), default=0) <= room and len({*shorter}) == len(known):
            return dict(zip(known, shorter, strict=True))
    return {}
