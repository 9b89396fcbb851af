"""The names under which facts report keys.

A fact's `key` is a short, lossy label (`format_key`), which every release reports and compares.
Unless that label is certainly the key itself, the fact also has a `KeyName`. Read both fields
through `reported_name`, `key_label` and `is_about_key`.
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Final, Protocol

from msgspec import Struct

NAME_CHARACTERS_MAX: Final = 100
SHORT_CHARACTERS_MAX: Final = 40
_NOT_TEXT: Final = re.compile(r"[\x00-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")
"""Control characters, bidirectional controls, and the surrogates of invalid UTF-8."""
QUOTED: Final = re.compile(r"""("(?:[^"\\]|\\.)*"|'[^']*')(?: +|$)""")
"""A quoted argument of a command, with the spaces that follow it."""


class KeyName(Struct, frozen=True, array_like=True, gc=False):
    """The first `NAME_CHARACTERS_MAX` characters of a key."""

    text: str
    """The characters themselves, or their escaped form if the key is binary."""
    is_cut: bool = False
    is_binary: bool = False
    """Whether the characters include a control character or invalid UTF-8."""
    is_lossy: bool = False
    """Whether only the key's short label is known, as in a converted recording. `text` is then that
    label, and the other flags are set if they might apply.
    """

    @property
    def label(self) -> str:
        """The name for display, which differs for any two keys that aren't cut."""
        text = self.text if self.is_binary or self.is_lossy else escape_key(self.text)
        return f"{text}…" if self.is_cut else text


class KeyReport(Protocol):
    """A fact or a trace that concerns one key."""

    @property
    def key(self) -> str: ...

    @property
    def key_name(self) -> KeyName | None: ...


def escape_key(text: str) -> str:
    r"""Write a backslash as `\\`, a byte as `\xff`, and an invisible character as `\u200d`."""
    if text.isprintable():
        return text.replace("\\", "\\\\")
    return "".join(map(_escape_character, text))


def escape_stored_key(key: str | bytes) -> str:
    """Escape a key of a `KeyList`, which is `bytes` if it isn't valid UTF-8."""
    return escape_key(key if isinstance(key, str) else key.decode("utf-8", "surrogateescape"))


def is_text(text: str) -> bool:
    """Return whether prompts and links accept the text. It can have special spaces and joiners."""
    return _NOT_TEXT.search(text) is None


def unquote(text: str) -> str:
    """Remove the quotes around a whole argument. Any other text is taken literally."""
    match = QUOTED.fullmatch(text)
    if match is None:
        return text
    inner = match[1][1:-1]
    return re.sub(r'\\(["\\])', r"\1", inner) if text[0] == '"' else inner


def quote(key: str) -> str:
    """Return a key as the argument of a command, in quotes unless it is one plain word."""
    if re.fullmatch(r"[^\s\"']+", key):
        return key
    return '"{}"'.format(re.sub(r'(["\\])', r"\\\1", key))


def _escape_character(character: str) -> str:
    if character.isprintable() and character != "\\":
        return character
    code = ord(character)
    if 0xDC80 <= code <= 0xDCFF:
        return f"\\x{code - 0xDC00:02x}"
    if 0x80 <= code <= 0xFF:  # `ascii` would write this character like a byte.
        return f"\\u{code:04x}"
    return ascii(character)[1:-1]


@lru_cache(maxsize=4_096)
def format_key(key: bytes, limit: int = SHORT_CHARACTERS_MAX) -> str:
    """Format a key for display, with at most `limit` characters and no control characters."""
    text = key[: 4 * (limit + 1)].decode("utf-8", "replace")  # A character has up to 4 bytes.
    if not text.isprintable():
        text = "".join(c if c.isprintable() else "·" for c in text)
    return text if len(text) <= limit else text[: limit - 1] + "…"


def name_of_key(key: bytes) -> KeyName:
    decoded = key[: 4 * (NAME_CHARACTERS_MAX + 1)].decode("utf-8", "surrogateescape")
    text, is_cut = decoded[:NAME_CHARACTERS_MAX], len(decoded) > NAME_CHARACTERS_MAX
    if _NOT_TEXT.search(text):
        return KeyName(escape_key(text), is_cut, is_binary=True)
    return KeyName(text, is_cut)


@lru_cache(maxsize=4_096)
def name_to_report(key: bytes) -> KeyName | None:
    """Return a fact's `key_name`. A short ASCII key needs none, which keeps most facts small."""
    if key.isascii() and b"\\" not in key and format_key(key) == key.decode():
        return None
    return name_of_key(key)


def reported_name(report: KeyReport) -> KeyName:
    """Return the name of a report's key. A report has no `key_name` if its label is the key."""
    return report.key_name or KeyName(report.key)


def key_label(report: KeyReport) -> str:
    """Return a report's key for display. Never hash the result, which can be cut or escaped."""
    return report.key if report.key_name is None else report.key_name.label


def is_about_key(report: KeyReport, key: str) -> bool:
    """Return whether a report concerns a key, as far as the reported part of its name shows."""
    encoded = key.encode(errors="replace")
    if report.key_name is None or report.key_name.is_lossy:
        return report.key == format_key(encoded)
    return report.key_name == name_to_report(encoded)
