"""The files that `sim --check` can write."""

from __future__ import annotations

from typing import NamedTuple


class OutputFiles(NamedTuple):
    """Output files of a simulation. None or an empty string disables a file."""

    history: str | None = None
    elle: str | None = None
    shiviz: str | None = None
