"""Formats Erlang terms as an Elixir developer would write them."""

from __future__ import annotations

import json
import re
from typing import Final
from zlib import crc32

from masterless.adapters.erlang.dist.terms import Atom, Improper, Map, Pid, Term, encode_term

NAME_MAX: Final = 80
"""Maximum length of a formatted name, in characters."""
_ALIAS: Final = re.compile(r"Elixir((\.[A-Z]\w*)+)", re.ASCII)
_PLAIN_ATOM: Final = re.compile(r"[A-Za-z_][\w@]*[?!]?", re.ASCII)


def format_name(term: Term) -> str:
    """Format an Erlang term for use as a name.

    A name longer than `NAME_MAX` is truncated and ends with a checksum, so that different names
    remain distinct.
    """
    text = format_literal(term)
    if len(text) <= NAME_MAX:
        return text
    return f"{text[: NAME_MAX - 9]}…{crc32(text.encode()):08x}"


def format_literal(term: Term) -> str:
    """Format a term in Elixir syntax. A term that has no literal is represented by a checksum."""
    match term:
        case Atom():
            return _format_atom(term)
        case bytes():
            return _format_binary(term)
        case int() | float():
            return repr(term)
        case tuple():
            return f"{{{', '.join(map(format_literal, term))}}}"
        case list():
            if term and all(isinstance(code, int) and 31 < code < 127 for code in term):
                return f"~c{_quote(''.join(chr(code) for code in term if isinstance(code, int)))}"
            return f"[{', '.join(map(format_literal, term))}]"
        case Improper():
            return f"[{', '.join(map(format_literal, term.items))} | {format_literal(term.tail)}]"
        case Map():
            pairs = (
                f"{format_literal(key)} => {format_literal(value)}" for key, value in term.pairs
            )
            return f"%{{{', '.join(sorted(pairs))}}}"
        case _:
            return f"#{type(term).__name__}<{crc32(encode_term(term)):08x}>"


def _format_atom(atom: str) -> str:
    if alias := _ALIAS.fullmatch(atom):
        return alias[1][1:]
    if atom in ("nil", "true", "false"):
        return str(atom)
    return f":{atom}" if _PLAIN_ATOM.fullmatch(atom) else f":{_quote(atom)}"


def _format_binary(data: bytes) -> str:
    try:
        return _quote(data.decode())
    except UnicodeDecodeError:
        return f"<<{', '.join(map(str, data))}>>"


def _quote(text: str) -> str:
    return escape_unprintable(json.dumps(text, ensure_ascii=False).replace("#{", "\\#{"))


def escape_unprintable(text: str) -> str:
    """Write the characters that could control a terminal as Elixir escapes."""
    if text.isprintable():
        return text
    return "".join(c if c.isprintable() else f"\\u{{{ord(c):X}}}" for c in text)


def format_pid(process: Pid) -> str:
    """Format a pid as it appears on its own node."""
    return f"<0.{process.id}.{process.serial}>"
