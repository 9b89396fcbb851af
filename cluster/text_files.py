"""Reads text files as people save them: with a byte order mark, in UTF-16, in a Western code page.

Blanks that look like a space become one, because a cue or a claim is read word by word; who wants words to stay together
writes `&nbsp;`. A code page is never guessed where it could be another: then the file is refused.

A file of secrets has one a line, without empty lines and those that begin with #. It is read again when it changes, so
that secrets can be replaced while nodes run.
"""

from __future__ import annotations

import codecs
import re
from pathlib import Path
from typing import Final, Literal

from cluster.errors import ClassifiedError
from cluster.input_limits import SECRET_FILE_BYTES_MAX, read_file

MARKS: Final = (
    (codecs.BOM_UTF8, "utf-8-sig"),
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
"""What a file may begin with; that of UTF-32 begins like that of UTF-16."""
WESTERN: Final = "cp1252"
"""The code page of Windows in Western Europe and the Americas."""
_FOREIGN: Final = re.compile(r"[^\W\d_a-zA-Z]{3}")
"""Three letters beyond ASCII in a row, as no Western language has them."""
_BLANKS: Final = {
    **dict.fromkeys(map(ord, "\xa0\u2007\u202f"), " "),  # do not break
    **dict.fromkeys(map(ord, "\xad\u200b\u2060\ufeff"), None),  # have no width
    **dict.fromkeys(map(ord, "\u2028\u2029"), "\n"),
}


class UnknownTextError(ValueError):
    """The encoding of a file cannot be known from its bytes."""


def _told_encoding(data: bytes) -> str:
    """The encoding that its first bytes tell; empty if they tell none."""
    marked = next((name for mark, name in MARKS if data.startswith(mark)), "")
    if not marked and b"\0" in data[:2]:
        return "utf-16-be" if data[:1] == b"\0" else "utf-16-le"
    return marked


def is_marked(data: bytes) -> bool:
    """Whether a file tells by its first bytes how its text is encoded."""
    return _told_encoding(data) != ""


def decoded(data: bytes) -> str:
    """The text of a file, its lines ended by newlines. Raises UnicodeError or UnknownTextError."""
    encoding = _told_encoding(data)
    text = _text(data, encoding) if encoding else _unmarked(data)
    return text.replace("\r\n", "\n").replace("\r", "\n")


def _text(data: bytes, encoding: str) -> str:
    """The bytes as text, without a letter that is cut off at their end."""
    return codecs.getincrementaldecoder(encoding)().decode(data)


def _unmarked(data: bytes) -> str:
    try:
        return _text(data, "utf-8")
    except UnicodeDecodeError:
        pass
    try:
        text = data.decode(WESTERN)
    except UnicodeDecodeError:
        text = ""
    if not text or _FOREIGN.search(text):
        raise UnknownTextError("letters of an unknown code page: save it as UTF-8")
    return text


def plain_blanks(text: str) -> str:
    """The same text with spaces that are spaces."""
    return text.translate(_BLANKS)


# --- secrets -----------------------------------------------------------------------------------------


SecretErrorKind = Literal[
    "bad-certificate", "bad-token", "bad-token-list", "file-not-text", "file-unreadable",
    "no-secret", "no-token", "secret-too-short", "token-too-short", "too-many-secrets",
]  # fmt: skip


class SecretError(ClassifiedError[SecretErrorKind], ValueError):
    """The file cannot be used. One sentence that says what to do."""


class SecretFile:
    def __init__(self, path: Path) -> None:
        self.path = path
        self._stamp = self._look()

    def lines(self) -> list[bytes]:
        try:
            data = read_file(self.path, SECRET_FILE_BYTES_MAX)
            if is_marked(data):  # else a secret may be any bytes
                data = decoded(data).encode()
        except OSError as error:
            raise SecretError(
                f"{self.path} cannot be read ({error.strerror}).", kind="file-unreadable"
            ) from None
        except (UnicodeError, UnknownTextError):
            raise SecretError(
                f"{self.path} is no text; save it as UTF-8.", kind="file-not-text"
            ) from None
        found = (line.strip() for line in data.splitlines())
        return [line for line in found if line and not line.startswith(b"#")]

    def changed(self) -> bool:
        """Whether it is another file than at the last call."""
        before, self._stamp = self._stamp, self._look()
        return self._stamp != before

    def _look(self) -> tuple[int, int, int]:
        try:
            found = self.path.stat()
        except OSError:
            return (0, 0, 0)
        return (found.st_mtime_ns, found.st_size, found.st_ino)
