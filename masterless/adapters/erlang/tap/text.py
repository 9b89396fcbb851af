"""Formats the content of a message as one printable line of Elixir, with or without its values."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from masterless.adapters.erlang.dist.terms import (
    Atom,
    Bits,
    ErlangRecord,
    ErlangRef,
    Improper,
    Map,
    Opaque,
    Pid,
    Port,
    Term,
)
from masterless.adapters.erlang.elixir.remote import get_map_value
from masterless.adapters.erlang.elixir.syntax import (
    NAME_MAX,
    escape_unprintable,
    format_literal,
    format_pid,
)
from masterless.adapters.erlang.tap.prefix import ELIDED, LongBinary

TEXT_MAX: Final = 240
"""Maximum length of a message's content, in characters."""
STRING_BYTES_MAX: Final = 120
ITEMS_MAX: Final = 12
MORE: Final = "..."
_DATE: Final = "{year:04}-{month:02}-{day:02}"
_TIME: Final = "{hour:02}:{minute:02}:{second:02}{fraction}"
_NOTATIONS: Final = {
    "Elixir.Range": "{first}..{last}//{step}",
    "Elixir.Date": f"~D[{_DATE}]",
    "Elixir.Time": f"~T[{_TIME}]",
    "Elixir.NaiveDateTime": f"~N[{_DATE} {_TIME}]",
    "Elixir.DateTime": f"~U[{_DATE} {_TIME}Z]",
}


def printable(text: str, max_length: int = TEXT_MAX) -> str:
    """Shorten text, and write the characters that could control a terminal as Elixir escapes."""
    text = escape_unprintable(text)
    return text if len(text) <= max_length else f"{text[: max_length - 1]}…"


def tag_and_outline(term: Term) -> tuple[str, str]:
    """Return a term's tag, and the term with `_` in place of everything else.

    The tag of a tuple is that of its first element that isn't a pid or a reference.
    """
    tag = ""
    if isinstance(term, Atom) and term not in ("true", "false", "nil"):
        tag = printable(format_literal(term), NAME_MAX)
    elif isinstance(struct := get_map_value(term, "__struct__"), Atom):
        tag = printable(f"%{format_literal(struct)}{{}}", NAME_MAX)
    elif isinstance(term, tuple):
        parts = ["_"] * len(term)
        for index, element in enumerate(term):
            if not isinstance(element, Pid | ErlangRef):
                tag, parts[index] = tag_and_outline(element)
                break
        return tag, f"{{{join_items(parts)}}}"
    return tag, tag or "_"


def format_function(module: Atom, function: Atom) -> str:
    name = f"{format_literal(module)}.{format_literal(function).removeprefix(':')}"
    return printable(name, NAME_MAX)


def format_value(term: Term) -> str:
    """Format a term as `inspect/1` does, but shorten long collections and binaries."""
    match term:
        case Atom() | int():
            return format_literal(term)
        case float():
            return _format_float(term)
        case bytes():
            return _format_binary(term)
        case tuple():
            return f"{{{format_values(term)}}}"
        case list():
            return _format_list(term)
        case Improper() if term.tail is ELIDED:
            return f"[{format_values((*term.items, ELIDED))}]"
        case Improper():
            return f"[{format_values(term.items)} | {format_value(term.tail)}]"
        case Map():
            return _format_map(term)
        case ErlangRecord():
            fields = _format_pairs(list(zip(term.fields, term.values, strict=True)))
            return f"#{format_function(term.module, term.name)}<{fields}>"
        case Pid() | ErlangRef() | Port() | Bits() | Opaque():
            return _format_without_literal(term)


def _format_without_literal(term: Pid | ErlangRef | Port | Bits | Opaque) -> str:
    match term:
        case Pid():
            return f"#PID{format_pid(term)}"
        case ErlangRef():
            return f"#Reference<0.{'.'.join(map(str, reversed(term.words)))}>"
        case Port():
            return f"#Port<0.{term.id}>"
        case Bits():
            return f"<<_::{8 * (len(term.data) - 1) + term.last}>>"
        case LongBinary():
            return f"<<_::binary-{term.size}>>"
        case Opaque():
            return MORE if term is ELIDED else f"#Function<{MORE}>"


def format_values(terms: Iterable[Term]) -> str:
    return join_items(map(format_value, terms))


def join_items(items: Iterable[str]) -> str:
    shown: list[str] = []
    for item in items:
        if item == MORE or len(shown) == ITEMS_MAX:
            return ", ".join([*shown, MORE])
        shown.append(item)
    return ", ".join(shown)


def _format_float(number: float) -> str:
    digits, _, exponent = repr(number).partition("e")
    return f"{float(digits)}e{int(exponent)}" if exponent else digits


def _format_binary(data: bytes) -> str:
    start = data[:STRING_BYTES_MAX].decode(errors="ignore").encode()
    is_whole = start == data
    is_text = is_whole or (data.startswith(start) and len(start) > STRING_BYTES_MAX - 4)
    if not is_text or min(start, default=32) < 7:
        return f"<<{format_values(data)}>>"
    return format_literal(start) if is_whole else f"{format_literal(start)} <> {MORE}"


def _format_list(items: list[Term]) -> str:
    if all(isinstance(code, int) and 31 < code < 127 for code in items[:TEXT_MAX]):
        return format_literal(items[:TEXT_MAX])
    pairs = [(item[0], item[1]) for item in items if isinstance(item, tuple) and len(item) == 2]
    if len(pairs) == len(items) and _has_keyword_keys(pairs):
        return f"[{_format_pairs(pairs)}]"
    return f"[{format_values(items)}]"


def _format_map(term: Map) -> str:
    struct = get_map_value(term, "__struct__")
    if not isinstance(struct, Atom):
        return f"%{{{_format_pairs(term.pairs)}}}"
    if text := _format_standard_struct(struct, term):
        return text
    fields = [pair for pair in term.pairs if pair[0] not in ("__struct__", "__exception__")]
    return f"%{format_literal(struct)}{{{_format_pairs(fields)}}}"


def _format_standard_struct(struct: Atom, term: Map) -> str:
    """Return the notation of a set, a range, a date or a time. It is empty for other structs."""
    fields = {key: value for key, value in term.pairs if isinstance(key, Atom)}
    members = get_map_value(term, "map")
    if struct == "Elixir.MapSet" and isinstance(members, Map):
        return f"MapSet.new([{format_values(key for key, _ in members.pairs)}])"
    notation = _NOTATIONS.get(struct, "")
    if struct == "Elixir.DateTime" and get_map_value(term, "time_zone") != b"Etc/UTC":
        return ""
    if get_map_value(term, "calendar") not in (None, "Elixir.Calendar.ISO"):
        return ""
    numbers = {str(key): value for key, value in fields.items() if isinstance(value, int)}
    match get_map_value(term, "microsecond"):
        case (int() as microseconds, int() as digits) if digits > 0:
            fraction = f".{microseconds:06}"[: digits + 1]
        case _:
            fraction = ""
    try:
        return notation.format_map({**numbers, "fraction": fraction}).removesuffix("//1")
    except (KeyError, ValueError):
        return ""  # A field wasn't decoded.


def _has_keyword_keys(pairs: Sequence[tuple[Term, Term]]) -> bool:
    keys = (key for key, _ in pairs if key is not ELIDED)
    return all(isinstance(key, Atom) and not key.startswith("Elixir.") for key in keys)


def _format_pairs(pairs: Sequence[tuple[Term, Term]]) -> str:
    is_keyword = _has_keyword_keys(pairs)

    def format_pair(key: Term, value: Term) -> str:
        if key is ELIDED:
            return MORE
        if is_keyword:
            return f"{format_literal(key).removeprefix(':')}: {format_value(value)}"
        return f"{format_value(key)} => {format_value(value)}"

    return join_items(format_pair(key, value) for key, value in pairs)
