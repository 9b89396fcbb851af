"""The amounts of faults, as users write and read them: percentages, delays and clock offsets."""

from __future__ import annotations

import re
from typing import Final

from cluster.values.faults import HOUR_MS, Fault

NOTHING: Final = "nothing"
"""The amount that ends a fault."""
_PERCENT: Final = re.compile(r"([0-9]{1,9})%?")
_TIME: Final = re.compile(r"([+-]?[0-9]{1,9}(?:\.[0-9]{1,3})?)(ms|s|m|h)")
_UNITS_MS: Final = {"h": HOUR_MS, "m": 60_000, "s": 1_000, "ms": 1}


def parse_amount(row: Fault, text: str) -> int | None:
    """Parse an amount such as `20%`, `2s` or `-1h` into percent or milliseconds. Return 0 for `nothing`,
    and None if the text is invalid for the fault.
    """
    if text == NOTHING or (row.takes == "share" and text == "0"):
        return 0
    if row.takes == "share":
        match = _PERCENT.fullmatch(text)
        amount = int(match[1]) if match else 0
    else:
        match = _TIME.fullmatch(text)
        amount = round(float(match[1]) * _UNITS_MS[match[2]]) if match else 0
    return amount if amount and is_in_range(row, amount) else None


def is_in_range(row: Fault, amount: int) -> bool:
    lowest = -row.amount_max if row.takes == "node and offset" else 0
    return lowest <= amount <= row.amount_max


def format_amount(row: Fault, amount: int) -> str:
    """Return an amount as a user would type it, such as `200ms` or `+1h`."""
    if not amount:
        return NOTHING
    if row.takes == "share":
        return f"{amount}%"
    if row.takes == "node and time":
        return f"{amount}ms"
    unit = next(unit for unit, size in _UNITS_MS.items() if amount % size == 0)
    return f"{amount // _UNITS_MS[unit]:+}{unit}"


def describe_amount(row: Fault, amount: int) -> str:
    """Return an amount for a sentence, such as "1,500 ms" or "+1h"."""
    if row.takes == "node and time":
        return f"{amount:,} ms"
    return format_amount(row, amount)


def describe_setting(row: Fault, amount: int) -> str:
    """Return an entry of a node's list of faults, such as "slow disk (200 ms)"."""
    return f"{row.noun} ({describe_amount(row, amount)})" if amount else row.noun
