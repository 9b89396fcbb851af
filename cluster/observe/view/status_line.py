"""A message with its severity, and the status line that is made of findings."""

from __future__ import annotations

from typing import Literal, NamedTuple

from msgspec import Struct

from cluster.util.text_width import clip, text_width
from cluster.values.observer.findings import Finding

Tone = Literal["plain", "good", "warn", "bad", "muted"]


class Phrase(NamedTuple):
    """A message and its severity."""

    text: str
    tone: Tone = "plain"


class FindingSpan(NamedTuple):
    """The range of characters that one finding occupies in a status line."""

    start: int
    end: int
    finding: Finding


class StatusLine(Struct, frozen=True):
    """A status message in a long and a short form, with its severity."""

    text: str
    tone: Tone
    short: str = ""
    """The variant for 80 columns."""
    rest: str = ""
    """Further sentences that don't fit in `text`, for output without a width limit."""
    spans: tuple[FindingSpan, ...] = ()
    """The findings in `whole`. Empty if the line is not made of findings."""

    @property
    def full_text(self) -> str:
        return f"{self.text} {self.rest}" if self.rest else self.text

    def text_for_width(self, width: int) -> str:
        """Return the longest version of the message that fits in `width` columns. If none fits,
        the shortest version is truncated with an ellipsis.
        """
        for variant in (self.text, self.short):
            if variant and text_width(variant) <= width:
                return variant
        variant = self.short or self.text
        return clip(variant, max(0, width - 1)).rstrip() + "…"
