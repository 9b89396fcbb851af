"""The kinds of files that commands write, so that no command destroys a file that it didn't write.

An output can replace an earlier output of its own kind, an empty file or a device. The content decides
the kind, because a mistyped option can give any name.
"""

from __future__ import annotations

import errno
import re
from pathlib import Path
from typing import Final, NamedTuple

HEAD_BYTES: Final = 1_048_576
"""Number of bytes at the start of a file that have to show its kind."""


class OutputKind(NamedTuple):
    name: str
    """A noun phrase that completes "the file is not ...", such as "an exported image"."""
    signature: bytes
    """A pattern that every file of this kind has, including those of earlier releases."""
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
    "an exported animation", rb'\A\{"version": 2, "width": \d+, "height": \d+, "timestamp": \d+\}\n'
)
NOTEBOOK: Final = OutputKind(
    "an exported notebook", rb"\nEach claim was measured when this notebook was written: "
)
JUNIT_REPORT: Final = OutputKind("a JUnit report", rb"\A<\?xml [^>]*>\s*<testsuites ")
HISTORY: Final = OutputKind("a history of operations", rb'\A\{.*"type": "invoke", "f": ')
ELLE_HISTORY: Final = OutputKind("a history for elle-cli", rb'\A\[\s*\{"type":"invoke",')
SHIVIZ_LOG: Final = OutputKind("a ShiViz log", rb"\A\(\?<host>")
EXPERIMENT_RESULTS: Final = OutputKind("a file of experiment results", rb'\A\{"[a-z-]+":\{"name":')
LOG_FILE: Final = OutputKind(
    "a log", rb"(?m)^(?:[\d-]{10} )?\d\d:\d\d:\d\d\.\d{3}  ", own_suffix=".log"
)

_EXPORTS: Final = {".svg": IMAGE, ".cast": CAST, ".livemd": NOTEBOOK}


def export_kind(path: Path) -> OutputKind:
    """Return the kind of file that `--export` writes to a path."""
    return _EXPORTS.get(path.suffix.lower(), PAGE)


def check_replaceable(path: Path, kind: OutputKind) -> None:
    """Raise `OSError` if a regular file has other content than an output of this kind."""
    if not path.is_file() or (kind.own_suffix and path.suffix == kind.own_suffix):
        return
    with path.open("rb") as file:
        head = file.read(HEAD_BYTES)
    if head and not re.search(kind.signature, head):
        reason = f"the existing file is not {kind.name}. Choose another name, or delete the file"
        raise FileExistsError(errno.EEXIST, reason, str(path))
