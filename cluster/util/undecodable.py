"""The exceptions that msgspec raises for invalid input, and readable messages for them."""

from __future__ import annotations

import re
from typing import Final, TypeVar

import msgspec

UNDECODABLE: Final = (msgspec.MsgspecError, UnicodeDecodeError, RecursionError, OverflowError)
"""The exceptions that decoding invalid data can raise: msgspec's own error and three built-in ones.
"""

T = TypeVar("T")
_FIELD_PATH: Final = re.compile(r" - at `\$\.?(.*)`$")
_LIMIT: Final = re.compile(r"Expected `\w+` ([<>]=?) (\S+)")
_CHARACTERS: Final = re.compile(
    r"Expected `str` matching regex '\^(\[[^]]+\])?\[([^]]+)\]\{\d*,(\d+)\}.*'"
)
_COMPARISONS: Final = {"<=": "at most", ">=": "at least", "<": "less than", ">": "more than"}


def decode_or_none(blob: bytes | None, value_type: type[T]) -> T | None:
    """Decode stored MessagePack data, or return None if it is missing or corrupt."""
    try:
        return msgspec.msgpack.decode(blob, type=value_type) if blob else None
    except UNDECODABLE:
        return None


def describe_validation_error(error: Exception) -> str:
    """Convert a msgspec validation error into a message that names the field and its allowed
    values.
    """
    message = str(error)
    path_match = _FIELD_PATH.search(message)
    field = path_match[1] if path_match else ""
    if limit := _LIMIT.match(message):
        return f"{field or 'the value'} must be {_COMPARISONS[limit[1]]} {limit[2]}"
    if characters := _CHARACTERS.match(message):
        ranges = " ".join(re.findall(r"\w-\w|.", characters[2]))
        longest = int(characters[3]) + bool(characters[1])
        return (
            f"{field or 'the value'} must have at most {longest} characters from the set {ranges}"
        )
    return message
