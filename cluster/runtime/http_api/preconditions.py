"""The conditional request headers of RFC 9110, section 13.

Only keys have entity tags. No resource has a modification date or supports ranges, so
`If-Modified-Since` and `If-Range` never apply.
"""

from __future__ import annotations

import re
from email.utils import parsedate
from typing import Final

from msgspec import Struct

CONDITION_HEADERS: Final = frozenset({"if-match", "if-none-match", "if-unmodified-since"})

_TAG: Final = re.compile(r'(W/)?"([!#-~]*)"')
_TAG_LIST: Final = re.compile(rf"[ \t,]*(?:{_TAG.pattern}[ \t]*(?:,[ \t,]*|\Z))*")


class EntityTags(Struct, frozen=True):
    """The value of an `If-Match` or `If-None-Match` header. Tags are stored without quotes."""

    wildcard: bool = False
    strong: tuple[str, ...] = ()
    weak: tuple[str, ...] = ()


class RequestPreconditions(Struct, frozen=True):
    """The conditions of one request. A header that is missing is None."""

    if_match: EntityTags | None = None
    if_none_match: EntityTags | None = None
    dated: bool = False
    """Whether `If-Unmodified-Since` applies: it contains a date, and `If-Match` doesn't override
    it.
    """


def parse_conditions(headers: dict[str, str]) -> RequestPreconditions:
    """Parse the conditional headers of a request. Raise ValueError if one is malformed."""
    if_match = _parse_etags(headers.get("if-match"), "If-Match")
    if_none_match = _parse_etags(headers.get("if-none-match"), "If-None-Match")
    dated = if_match is None and parsedate(headers.get("if-unmodified-since", "")) is not None
    return RequestPreconditions(if_match, if_none_match, dated)


def _parse_etags(value: str | None, header_name: str) -> EntityTags | None:
    if value is None:
        return None
    if value.strip() == "*":
        return EntityTags(wildcard=True)
    if not _TAG_LIST.fullmatch(value):
        raise ValueError(f"{header_name} must be * or a list of ETags, each in double quotes")
    tags = _TAG.findall(value)
    return EntityTags(
        strong=tuple(tag for weak, tag in tags if not weak),
        weak=tuple(tag for weak, tag in tags if weak),
    )
