"""Formats durations, numbers and sizes consistently for screens, web pages and slides."""

from __future__ import annotations

from typing import Final

LATENCY_MIN_US: Final = 50
"""The shortest time in microseconds that `latency` doesn't round to zero."""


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
