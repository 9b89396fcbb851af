"""Formats durations, numbers and names consistently for screens, web pages and slides."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence, Sized
from typing import Final, Literal, NamedTuple

from msgspec import Struct

from cluster.observe.view.model import LAB, OBSERVER
from cluster.util.text_width import clip, fitting_suffix, text_width
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.snapshot import RingTable

Tone = Literal["plain", "good", "warn", "bad", "muted"]
LATENCY_MIN_US: Final = 50
"""The shortest time in microseconds that `latency` doesn't round to zero."""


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


# --- Durations ------------------------------------------------------------------------------------------------


def duration(us: int, *, use_minutes: bool = True) -> str:
    """Format microseconds as 3 ms, 0.34 s, 3 min 20 s, 5 h or 30 days. Without `use_minutes`, use
    seconds for long durations too.
    """
    us = max(0, us)
    if us < 9_500:  # "0.00 s" would suggest that no time passed.
        return f"{(us + 500) // 1_000} ms" if us >= 500 or not us else "<1 ms"
    if us < 995_000:
        return f"{us / 1e6:.2f} s"
    if us < 59_950_000 or (not use_minutes and us < 99_950_000):
        return f"{us / 1e6:.1f} s"
    if not use_minutes:
        return f"{us / 1e6:.0f} s"
    total_minutes, rest = divmod(us // 1_000_000, 60)
    if total_minutes < 120:
        return f"{total_minutes} min {rest} s" if rest else f"{total_minutes} min"
    hours = total_minutes / 60
    return f"{hours:.0f} h" if hours < 48 else f"{hours / 24:.0f} days"


def latency(us: int) -> str:
    """Format microseconds with more precision below one second, such as 0.4 ms or 500 ms."""
    if us >= 1_000_000:
        return duration(us)
    return f"{us / 1000:.1f} ms" if us < 9_950 else f"{us / 1000:.0f} ms"


def after_latency(us: int) -> str:
    """Say when something happened, such as "after 0.4 ms" or "at once"."""
    return f"after {latency(us)}" if us >= LATENCY_MIN_US else "at once"


def age(us: int) -> str:
    """Format microseconds in at most five characters, such as 0.4s, 42s, 12m or 3h."""
    us = max(0, us)
    if us < 9_950_000:
        return f"{us / 1e6:.1f}s"
    if us < 99_500_000:
        return f"{us / 1e6:.0f}s"
    if us < 5_970_000_000:
        return f"{us / 60e6:.0f}m"
    return f"{us / 3600e6:.0f}h"


def format_stopwatch(seconds: int) -> str:
    """Format seconds like a stopwatch, such as 0:42, 3:07 or 1:02:33."""
    minutes, seconds = divmod(seconds, 60)
    hours, minutes = divmod(minutes, 60)
    return f"{hours}:{minutes:02}:{seconds:02}" if hours else f"{minutes}:{seconds:02}"


def format_running_time(us: int) -> str:
    """Format a running duration without rapidly changing digits, such as 0.4 s, 42 s or 3:07."""
    if us >= 60_000_000:
        return format_stopwatch(us // 1_000_000)
    return f"{max(0, us) / 1e6:.1f} s" if us < 10_000_000 else f"{us // 1_000_000} s"


# --- Numbers ---------------------------------------------------------------------------------------


def number(value: float) -> str:
    """Format a number with thousands separators and at most two decimals, such as 1,204.5."""
    return f"{value:,.2f}".rstrip("0").rstrip(".")


def short_number(value: float) -> str:
    """Format a number in about five characters, such as 3.6, 242, 1,204 or 38k. An integer has no
    decimal below 10.
    """
    if value <= 0:
        return "0"
    if value < 9.95 and not isinstance(value, int):
        return f"{value:.1f}"
    if value < 9_999.5:
        return f"{value:,.0f}"
    return f"{value / 1e3:,.0f}k" if value < 999_500 else f"{value / 1e6:,.1f}M"


def format_bytes(count: float) -> str:
    """Format a number of bytes, such as 412 B, 4.1 kB or 1.2 MB."""
    if count < 999.5:
        return f"{count:.0f} B"
    if count < 999_500:
        return f"{count / 1e3:.1f} kB" if count < 9_950 else f"{count / 1e3:.0f} kB"
    if count < 999_950_000:
        return f"{count / 1e6:.1f} MB"
    return f"{count / 1e9:,.1f} GB"


def counted(count: int, singular: str, plural: str = "") -> str:
    """Return a count with the singular or plural noun, such as "1 hint" or "1,204 hints"."""
    return f"{count:,} {singular if count == 1 else plural or singular + 's'}"


def format_ring_share(ring: RingTable, partition_count: int) -> str:
    """Describe a portion of the key space, such as "12 of 64 partitions". For a system that uses
    hash slots, the text is like "67% of the slots".
    """
    if not ring.slots:
        return f"{partition_count} of {ring.partitions} partitions"
    if partition_count == ring.partitions:
        return "all slots"
    return f"{percent_of_ring(ring, partition_count)}% of the slots"


def percent_of_ring(ring: RingTable, partition_count: int) -> int:
    """Return the share of some partitions in percent. It is 0 or 100 only if that is exact."""
    return max(partition_count * 100 // ring.partitions, min(partition_count, 1))


def format_partitions(ring: RingTable | None, count: int) -> str:
    """Count partitions, or give their share if they only group the hash slots of another system."""
    if ring is not None and ring.slots:
        return f"{percent_of_ring(ring, count)}% of slots"
    return counted(count, "partition")


# --- Names -----------------------------------------------------------------------------------------

NAME: Final = re.compile(r"[\w.+~-]+@[\w.:+~-]*\w|[\w.@-]*\w")
"""Matches a word that could be a node name. The host in NAME@HOST can be an IPv6 address."""
_NAMED_AFTER_PORT: Final = re.compile(r"(?:[^@]*:|r)(\d{4,5})")
_NUMBER_OR_RANGE: Final = re.compile(r"\d+(?:-\d+)?")
_ELLIPSIS_FROM_WIDTH: Final = 4
"""Width of a label below which initials say more than the two ends of a name."""
_WORD: Final = re.compile(r"\d+|[^\W\d_]+|.")


def join_spaced(names: Sequence[NodeId], max_names: int = 5) -> str:
    """Join names with spaces, or return their count if there are more than `max_names`."""
    return " ".join(names) if len(names) <= max_names else f"{len(names):,} nodes"


def joined(names: Sequence[NodeId], max_names: int = 5) -> str:
    """Join names as in "n3 and n4", or return their count if there are more than `max_names`."""
    if len(names) < 2 or len(names) > max_names:
        return join_spaced(names, max_names)
    return f"{', '.join(names[:-1])} and {names[-1]}"


def log_source_label(name: NodeId) -> str:
    """Return the source of a log line: a node's name, or "cluster" if no node reported the event."""
    return "cluster" if name in (LAB, OBSERVER) else name


def abbreviate_name(name: str, max_width: int, tail_width: int | None = None) -> str:
    """Shorten a name to `max_width` columns by replacing its middle with an ellipsis, so that the
    result can't be mistaken for another name. `tail_width` is the number of final columns to keep.
    """
    if text_width(name) <= max_width:
        return name
    kept = max(0, max_width - 1)
    tail_width = max(0, min(kept, (kept + 1) // 2 if tail_width is None else tail_width))
    return f"{clip(name, kept - tail_width)}…{fitting_suffix(name, tail_width)}"


def _port(name: str) -> str:
    """Return the port in a name such as "host:7001", or "r7001" for Redis. Return any other name
    unchanged.
    """
    named_after_port = _NAMED_AFTER_PORT.fullmatch(name)
    return named_after_port[1] if named_after_port else name


def _last_octets(name: str, count: int) -> str:
    """Return the end of a name's IPv4 address, such as ".11". Return any other name unchanged."""
    octets = name.rpartition("@")[2].split(".")
    is_address = len(octets) == 4 and all(octet.isdigit() for octet in octets)
    return "." + ".".join(octets[-count:]) if is_address else name


def common_prefix_length(sequences: Iterable[Sequence[str]]) -> int:
    """Return the number of leading items that are equal in all sequences."""
    length = 0
    for items in zip(*sequences, strict=False):
        if len(set(items)) > 1:
            break
        length += 1
    return length


def _strip_common_affixes(names: list[str]) -> list[str]:
    """Remove the words and numbers with which all names begin or end, such as "web-" in "web-a1"."""
    words = [_WORD.findall(name) for name in names]
    start = common_prefix_length(words)
    end = common_prefix_length(each[::-1] for each in words)
    rests = ["".join(each[start : len(each) - end]) for each in words]
    if not all(rests) or rests == names:
        return names
    if not any(_NUMBER_OR_RANGE.fullmatch(rest) for rest in rests):
        return rests
    # A bare number would read as a count, as in "0 dead" or "1-17 dead".
    letter = next((character for character in names[0] if character.isalpha()), "#")
    return [letter + rest for rest in rests]


def _last_part(name: str) -> str:
    """Return the random suffix of a name such as a pod's, or the whole name if it ends with a number."""
    suffix = name.rpartition("-")[2]
    return name if suffix.isdigit() or not suffix else suffix


def _initials(name: str) -> str:
    """Return the numbers of a name and the first letters of its words, such as "ew1a" for "eu-west-1a"."""
    words = filter(str.isalnum, _WORD.findall(name))
    initials = "".join(word if word.isdigit() else word[0] for word in words)
    return name if not initials or initials.isdigit() else initials


def abbreviate_names(names: Iterable[str], max_width: int) -> dict[str, str]:
    """Shorten names such as NAME@HOST, HOST:PORT or HOST.DOMAIN to at most `max_width` columns.

    Return a mapping from each full name to its short form. The mapping is empty if the names can't
    be shortened without creating duplicates. Use the short forms only for labels in diagrams and
    narrow tables, never in a command.
    """
    full_names = list(names)
    if all(text_width(name) <= max_width for name in full_names):
        return {name: name for name in full_names}
    domain = "".join(full_names[0].partition(".")[1:])
    if not all(name.endswith(domain) for name in full_names):
        domain = ""
    candidates = [
        [name.partition("@")[0] for name in full_names],
        [name if name[:1].isdigit() else name.partition(".")[0] for name in full_names],
        [name.rpartition("@")[2] for name in full_names],
        [_port(name) for name in full_names],
        *([_last_octets(name, count) for name in full_names] for count in (1, 2)),
        _strip_common_affixes(full_names),
        _strip_common_affixes([name.partition("@")[0] for name in full_names]),
        _abbreviate_families(full_names, max_width),
        [_last_part(name) for name in full_names],
        [
            abbreviate_name(name.partition("@")[0].removesuffix(domain), max_width)
            for name in full_names
        ],
        [abbreviate_name(name, max_width) for name in full_names],
        [abbreviate_name(name, max_width) for name in _strip_common_affixes(full_names)],
        [abbreviate_name(name.partition("@")[0], max_width, max_width - 2) for name in full_names],
        [abbreviate_name(name.partition("@")[0], max_width, 0) for name in full_names],
        [abbreviate_name(name, max_width, max_width - 2) for name in full_names],
        [_initials(name) for name in _strip_common_affixes(full_names)],
    ]
    if max_width < _ELLIPSIS_FROM_WIDTH:
        candidates.sort(key=lambda labels: any("…" in label for label in labels))
    for shorter in candidates:
        if max(map(text_width, shorter)) <= max_width and len({*shorter}) == len(full_names):
            return dict(zip(full_names, shorter, strict=True))
    return {}


def _abbreviate_families(names: list[str], max_width: int) -> list[str]:
    """Shorten the names with the same first word together, so that they keep the part in which they
    differ. Return the names unchanged unless they form several families, of which one has several names.
    """
    families: dict[str, list[str]] = {}
    for name in names:
        families.setdefault(_WORD.findall(name)[0], []).append(name)
    # Labels for NAME@HOST would mix names with hosts.
    if len(families) in (1, len(names)) or any("@" in name for name in names):
        return names
    labels: dict[str, str] = {}
    for family in families.values():
        labels |= abbreviate_names(family, max_width)
    return [labels.get(name, name) for name in names]


def with_labels(text: str, labels: Mapping[str, str]) -> str:
    """Replace each node's name in a text with its label. A name that consists of letters stays,
    because it could be an ordinary word of the text, such as "replica".
    """

    def label(word: re.Match[str]) -> str:
        return word[0] if word[0].isalpha() else labels.get(word[0], word[0])

    return NAME.sub(label, text) if labels else text


def singular_or_plural(names: Sized, singular: str, plural: str) -> str:
    """Return `singular` if there is exactly one name, and `plural` otherwise."""
    return singular if len(names) == 1 else plural


def with_verb(
    names: Sequence[NodeId], singular_verb: str, plural_verb: str, max_names: int = 5
) -> str:
    """Join node names and append the matching verb form, as in "n3 and n4 are". More than `max_names`
    nodes are counted instead of listed.
    """
    return f"{joined(names, max_names)} {singular_or_plural(names, singular_verb, plural_verb)}"


def capitalized(text: str) -> str:
    """Return `text` with an uppercase first letter."""
    return text[:1].upper() + text[1:]
