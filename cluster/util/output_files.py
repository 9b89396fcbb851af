"""The kinds of files that commands write, so that no command destroys a file that it didn't write.

An output can replace an unchanged earlier output of its own kind, an empty file or a device. The content
decides the kind, because a mistyped option can give any name. Each output ends with a checksum of its
content, so the evidence stays with a file that is moved or committed.
"""

from __future__ import annotations

import errno
import re
import zlib
from pathlib import Path
from typing import Final, Literal, NamedTuple

HEAD_BYTES: Final = 1_048_576
"""Number of bytes at the start of a file that have to show its kind."""


class OutputKind(NamedTuple):
    name: str
    """A noun phrase that completes "the file is not ...", such as "an exported image"."""
    signature: bytes
    """A pattern that every file of this kind has, including those of earlier releases."""
    checksum: Literal["comment", "whitespace", "none"] = "comment"
    """The form of the checksum. A format without comments has it as trailing whitespace, which its
    parsers ignore. A file that is only appended to has no checksum.
    """
    own_suffix: str = ""
    """A suffix that proves the kind whatever the content, for a file that is only appended to."""


PAGE: Final = OutputKind(
    "an exported page",
    rb"\A<!doctype html>\n(?:.*\n){0,6}<meta http-equiv=\"Content-Security-Policy\" "
    rb"content=\"default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'",
)
IMAGE: Final = OutputKind(
    "an exported image",
    rb'\A<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 [\d.]+ [\d.]+" role="img">',
)
CAST: Final = OutputKind(
    "an exported animation",
    rb'\A\{"version": 2, "width": \d+, "height": \d+, "timestamp": \d+\}\n',
    checksum="whitespace",
)
NOTEBOOK: Final = OutputKind(
    "an exported notebook", rb"\nEach claim was measured when this notebook was written: "
)
JUNIT_REPORT: Final = OutputKind("a JUnit report", rb"\A<\?xml [^>]*>\s*<testsuites ")
HISTORY: Final = OutputKind(
    "a history of operations", rb'\A\{.*"type": "invoke", "f": ', checksum="whitespace"
)
ELLE_HISTORY: Final = OutputKind(
    "a history for elle-cli", rb'\A\[\s*\{"type":"invoke",', checksum="whitespace"
)
SHIVIZ_LOG: Final = OutputKind("a ShiViz log", rb"\A\(\?<host>", checksum="whitespace")
EXPERIMENT_RESULTS: Final = OutputKind(
    "a file of experiment results", rb'\A\{"[a-z-]+":\{"name":', checksum="whitespace"
)
LOG_FILE: Final = OutputKind(
    "a log", rb"(?m)^(?:[\d-]{10} )?\d\d:\d\d:\d\d\.\d{3}  ", checksum="none", own_suffix=".log"
)

_EXPORTS: Final = {".svg": IMAGE, ".cast": CAST, ".livemd": NOTEBOOK}


def export_kind(path: Path) -> OutputKind:
    """Return the kind of file that `--export` writes to a path."""
    return _EXPORTS.get(path.suffix.lower(), PAGE)


def with_checksum(text: str, kind: OutputKind) -> str:
    """Return the content of an output file, which lets a later output replace the file."""
    if not text:
        return text
    body = text.removesuffix("\n")
    return body + _checksum_ending(body.encode("utf-8", "replace"), kind)


def _checksum_ending(body: bytes, kind: OutputKind) -> str:
    """Return the text that follows the body of an output. Its length depends only on the kind."""
    checksum = zlib.crc32(body)
    match kind.checksum:
        case "comment":
            return f"\n\n<!-- masterless checksum: {checksum:08x} -->\n"
        case "whitespace":
            return f"{checksum:032b}\n".replace("0", " ").replace("1", "\t")
        case "none":
            return "\n"


def _is_unchanged(content: bytes, kind: OutputKind) -> bool:
    body = content[: -len(_checksum_ending(b"", kind))]
    return content.endswith(_checksum_ending(body, kind).encode())


def check_replaceable(path: Path, kind: OutputKind) -> None:
    """Raise `OSError` if a regular file has other content than an unchanged output of this kind."""
    if not path.is_file() or (kind.own_suffix and path.suffix == kind.own_suffix):
        return
    with path.open("rb") as file:
        head = file.read(HEAD_BYTES)
    if not head:
        return
    if not re.search(kind.signature, head):
        problem = f"the existing file is not {kind.name}"
    elif kind.checksum != "none" and not _is_unchanged(path.read_bytes(), kind):
        problem = "the existing file has been edited, or an earlier release wrote it"
    else:
        return
    reason = f"{problem}. Choose another name, or delete the file"
    raise FileExistsError(errno.EEXIST, reason, str(path))
