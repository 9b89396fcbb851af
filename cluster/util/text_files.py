"""Reading of the user's text files and secret files.

A text file is UTF-8, with or without a byte order mark. Other encodings are rejected, because a
wrong guess would silently change a password or a path. Lines can end with LF, CRLF or CR.

A secret file has one secret per line. Empty lines and lines that start with `#` are ignored. A
secret may contain any bytes, so the file is not decoded. The file is reloaded when it changes, so
secrets can be rotated while nodes are running.
"""

from __future__ import annotations

import codecs
import errno
import os
from pathlib import Path
from typing import Final, Literal

from cluster.util.errors import ClassifiedError
from cluster.util.input_limits import SECRET_FILE_BYTES_MAX, read_file

_OTHER_MARKS: Final = (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE, codecs.BOM_UTF32_BE)
"""The byte order marks of UTF-16 and UTF-32. That of UTF-32 LE starts with that of UTF-16 LE."""


class NotUtf8Error(OSError):
    """A file is not UTF-8 text. As in any `OSError`, `strerror` is the reason without the file name."""

    def __init__(self, path: str | os.PathLike[str]) -> None:
        super().__init__(errno.EILSEQ, "it is not UTF-8 text; save it as UTF-8", os.fspath(path))

    def __str__(self) -> str:
        return f"{self.filename}: {self.strerror}"


def read_text(path: str | os.PathLike[str], bytes_max: int) -> str:
    """Return the text of a file, with LF line endings. Raise `NotUtf8Error` or another `OSError`."""
    return decode_text(read_file(path, bytes_max), path)


def decode_text(data: bytes, path: str | os.PathLike[str]) -> str:
    """Decode the content of the file at `path`, with LF line endings. Raise `NotUtf8Error`."""
    try:
        text = data.decode("utf-8-sig")
    except UnicodeDecodeError:
        raise NotUtf8Error(path) from None
    if "\0" in text:  # ASCII text in UTF-16 without a mark is also valid UTF-8.
        raise NotUtf8Error(path)
    return text.replace("\r\n", "\n").replace("\r", "\n")


def read_undecoded(path: str | os.PathLike[str], bytes_max: int) -> bytes:
    """Return the bytes of a file with secrets or certificates, without a UTF-8 byte order mark.

    Raise `NotUtf8Error` if the file has the mark of another encoding, or another `OSError`.
    """
    data = read_file(path, bytes_max)
    if data.startswith(_OTHER_MARKS):
        raise NotUtf8Error(path)
    return data.removeprefix(codecs.BOM_UTF8)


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
        self._stamp = self._read_stamp()

    def lines(self) -> list[bytes]:
        return [line for _, line in self.numbered_lines()]

    def numbered_lines(self) -> list[tuple[int, bytes]]:
        """Return each line that has a secret, with its line number."""
        try:
            data = read_undecoded(self.path, SECRET_FILE_BYTES_MAX)
        except NotUtf8Error as error:
            raise SecretError(f"{error}.", kind="file-not-text") from None
        except OSError as error:
            raise SecretError(
                f"{self.path} cannot be read ({error.strerror}).", kind="file-unreadable"
            ) from None
        stripped = (line.strip() for line in data.splitlines())
        numbered = enumerate(stripped, start=1)
        return [(number, line) for number, line in numbered if line and not line.startswith(b"#")]

    def poll_for_change(self) -> bool:
        """Return whether the file was modified or replaced since the previous call."""
        before, self._stamp = self._stamp, self._read_stamp()
        return self._stamp != before

    def _read_stamp(self) -> tuple[int, ...]:
        try:
            status = self.path.stat()
        except OSError:
            return ()
        # `cp -p` can keep the modification time, but not the change time.
        return (status.st_mtime_ns, status.st_ctime_ns, status.st_size, status.st_ino)
