"""Formats a share as a percentage, for every screen, report and finding."""

from __future__ import annotations

from math import isclose


def format_percent(fraction: float, digits: int = 0) -> str:
    """Format a fraction as a percentage with `digits` decimal places.

    Readers take 0% and 100% to mean "none" and "all", so no other value is rounded to them. Without
    decimal places, 0.996 becomes "99%", and 0.004 becomes "<1%".
    """
    percent, step = 100 * fraction, 10**-digits
    if 0 < percent < step:
        return f"<{step:g}%"
    # A sum of shares can miss 1 by a rounding error.
    if fraction < 1 and not isclose(fraction, 1, rel_tol=1e-12):
        percent = min(percent, 100 - step)
    return f"{percent:.{digits}f}%"
