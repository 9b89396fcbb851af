"""The files in docs/examples/ that an operator copies."""

from __future__ import annotations

from pathlib import Path
from typing import Final

EXAMPLES: Final = Path(__file__).parents[2] / "docs/examples"
OPERATOR_FILES: Final = sorted(
    path.relative_to(EXAMPLES).as_posix()
    for folder in ("deploy", "monitoring")
    for path in (EXAMPLES / folder).iterdir()
)


def read_example(name: str) -> str:
    """Return the text of a file, given its path under docs/examples/."""
    return (EXAMPLES / name).read_text("utf-8")
