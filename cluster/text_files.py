"""Decoding of user-written text files, and reading of secret files.

A text file may be in UTF-8, UTF-16, UTF-32 or Windows-1252, with or without a byte order mark. A
file that appears to use another code page is rejected. Unicode spaces are converted to plain
spaces, because cues and claims are split into words. Use `&nbsp;` to keep words together.

A secret file has one secret per line. Empty lines and lines that start with `#` are ignored. The
file is reloaded when it changes, so secrets can be rotated while nodes are running.
"""

from __future__ import annotations

import codecs
import re
from pathlib import Path
from typing import Final, Literal

from cluster.errors import ClassifiedError
from cluster.input_limits import SECRET_FILE_BYTES_MAX, read_file

BYTE_ORDER_MARKS: Final = (
    (codecs.BOM_UTF8, "utf-8-sig"),
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
"""Byte order marks and their encodings. UTF-32 is checked before UTF-16, whose mark is a prefix of
it.
"""
WESTERN_CODE_PAGE: Final = "cp1252"
"""The Windows code page for Western Europe and the Americas."""
_NON_WESTERN_TEXT: Final = re.compile(r"[^\W\d_a-zA-Z]{3}")
"""Pattern for three consecutive non-ASCII letters, which indicate a non-Western code page."""
_BLANKS: Final = {
    **dict.fromkeys(map(ord, "\xa0\u2007\u202f"), " "),  # These are non-breaking spaces.
    **dict.fromkeys(map(ord, "\xad\u200b\u2060\ufeff"), None),  # These are zero-width characters.
    **dict.fromkeys(map(ord, "\u2028\u2029"), "\n"),
}


class UnknownTextError(ValueError):
    """The encoding of a file can't be determined from its content."""


def _detect_encoding(data: bytes) -> str:
    """Return the encoding that the first bytes indicate, or an empty string if they indicate none."""
    marked = next((name for mark, name in BYTE_ORDER_MARKS if data.startswith(mark)), "")
    if not marked and b"\0" in data[:2]:
        return "utf-16-be" if data[:1] == b"\0" else "utf-16-le"
    return marked


def has_encoding_mark(data: bytes) -> bool:
    """Return whether the first bytes of a file indicate its encoding."""
    return _detect_encoding(data) != ""


def decode_text(data: bytes) -> str:
    """Decode the bytes of a text file and normalize its line endings.

    Raise `UnknownTextError` if the encoding can't be determined, and `UnicodeError` if the bytes
    are invalid in that encoding.
    """
    encoding = _detect_encoding(data)
    text = _decode(data, encoding) if encoding else _decode_without_bom(data)
    return text.replace("\r\n", "\n").replace("\r", "\n")


def _decode(data: bytes, encoding: str) -> str:
    """Decode bytes, ignoring an incomplete character at the end."""
    return codecs.getincrementaldecoder(encoding)().decode(data)


def _decode_without_bom(data: bytes) -> str:
    try:
        return _decode(data, "utf-8")
    except UnicodeDecodeError:
        pass
    try:
        text = data.decode(WESTERN_CODE_PAGE)
    except UnicodeDecodeError:
        text = ""
    if not text or _NON_WESTERN_TEXT.search(text):
        raise UnknownTextError("the text encoding is not recognized; save the file as UTF-8")
    return text


def normalize_spaces(text: str) -> str:
    """Replace Unicode spaces and line separators with ASCII ones, and remove zero-width characters."""
    return text.translate(_BLANKS)


# --- secrets -----------------------------------------------------------------------------------------


SecretErrorKind = Literal[
    "bad-certificate", "bad-token", "bad-token-list", "file-not-text", "file-unreadable",
    "no-secret", "no-token", "secret-too-short", "token-too-short", "too-many-secrets",
]  # fmt: skip


class SecretError(ClassifiedError[SecretErrorKind], ValueError):
    """A file with secrets, tokens or certificates is unusable. The message explains how to fix it."""


class SecretFile:
    """A file with one secret per line, which can be checked for changes."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._stamp = self._read_mtime_size_inode()

    def lines(self) -> list[bytes]:
        return [line for _, line in self.numbered_lines()]

    def numbered_lines(self) -> list[tuple[int, bytes]]:
        """Return each line that has a secret, with its line number."""
        try:
            data = read_file(self.path, SECRET_FILE_BYTES_MAX)
            # In a file without a byte order mark, a secret may contain arbitrary bytes.
            if has_encoding_mark(data):
                data = decode_text(data).encode()
        except OSError as error:
            raise SecretError(
                f"{self.path} cannot be read ({error.strerror}).", kind="file-unreadable"
            ) from None
        except (UnicodeError, UnknownTextError):
            raise SecretError(
                f"{self.path} is not a valid text file. Save it as UTF-8.", kind="file-not-text"
            ) from None
        stripped = (line.strip() for line in data.splitlines())
        numbered = enumerate(stripped, start=1)
        return [(number, line) for number, line in numbered if line and not line.startswith(b"#")]

    def poll_for_change(self) -> bool:
        """Return whether the file was modified or replaced since the previous call."""
        before, self._stamp = self._stamp, self._read_mtime_size_inode()
        return self._stamp != before

    def _read_mtime_size_inode(self) -> tuple[int, int, int]:
        try:
            status = self.path.stat()
        except OSError:
            return (0, 0, 0)
        return (status.st_mtime_ns, status.st_size, status.st_ino)
