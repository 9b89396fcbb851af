"""Checks the arguments of the public API, so that an error names the argument and precedes any I/O.

A wrong type raises TypeError, and a wrong value raises ValueError. Nodes check their own limits, such
as the length of a key.
"""

from __future__ import annotations

import os
from collections.abc import Collection
from types import UnionType
from typing import Final

SECONDS_MAX: Final = 2_000_000
"""Maximum timeout in seconds, about 23 days. `poll` takes its timeout as a 32-bit number of
milliseconds.
"""


def check_type(
    argument_name: str, value: object, expected: type | UnionType, type_label: str
) -> None:
    if not isinstance(value, expected) or isinstance(value, bool):
        raise TypeError(f"{argument_name} must be {type_label}, not {type(value).__name__}")


def check_path(name: str, value: object) -> None:
    if not isinstance(value, (str, os.PathLike)):
        raise TypeError(f"{name} must be a path, not {type(value).__name__}")


def check_choice(name: str, value: object, choices: Collection[str]) -> None:
    if value not in choices:
        raise ValueError(f"{name} must be one of {', '.join(choices)}, not {value!r}")


def check_seconds(
    name: str, value: float, *, allow_zero: bool = True, maximum: float = SECONDS_MAX
) -> None:
    check_type(name, value, int | float, "a number of seconds")
    if not (value >= 0 if allow_zero else value > 0):  # NaN fails both comparisons.
        lowest = "at least" if allow_zero else "greater than"
        raise ValueError(f"{name} must be {lowest} 0 seconds, not {value}")
    if value > maximum:
        raise ValueError(f"{name} must be at most {maximum:,} seconds, not {value}")


def check_header(name: str, value: str) -> None:
    """Check that a value is valid in an HTTP header. The error message omits the value, because it
    might be a secret.
    """
    check_type(name, value, str, "str")
    if not (value.isascii() and value.isprintable()):
        raise ValueError(f"{name} must be printable ASCII, without line breaks")


def check_client_options(token: str, timeout: float, retry_for: float) -> None:
    if token:
        check_header("token", token)
    check_seconds("timeout", timeout, allow_zero=False)
    check_seconds("retry_for", retry_for, maximum=float("inf"))
