"""`Recording`: reads a .rec file."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Self

from cluster.client.arguments import check_path, check_type
from cluster.facts.envelope import Fact
from cluster.observe.recording import reader
from masterless.api.status import Status


class Recording:
    """A `.rec` file written by the `record` command or the dashboard. Times are in seconds from the
    start of the recording.
    """

    def __init__(self, path: str | os.PathLike[str]) -> None:
        """Open the file. Raises OSError, or ValueError if the file is not a recording."""
        check_path("path", path)
        self.path = Path(path)
        """The path of the file."""
        self._closed = False
        try:
            self._file = reader.Recording(self.path)
        except reader.NotARecordingError as error:
            raise ValueError(str(error)) from None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"Recording({str(self.path)!r})"

    def close(self) -> None:
        self._closed = True
        self._file.close()

    def _check_open(self) -> None:
        if self._closed:
            raise ValueError("the recording is closed")

    @property
    def duration(self) -> float:
        """The length of the recording in seconds, up to its last event."""
        return (self._file.end_us - self._file.begin_us) / 1e6

    @property
    def damage(self) -> str:
        """A description of the unreadable parts found so far, or an empty string if there are none."""
        return self._file.error

    def facts(self) -> Iterator[Fact]:
        """Yield the facts in the order in which they were recorded."""
        for position in range(self._file.first + 1, self._file.count + 1):
            self._check_open()
            yield self._file.fact_and_time_us(position)[0]

    def status(self, at: float | None = None) -> Status:
        """Return the health of the cluster at a time (default: the end)."""
        self._check_open()
        at_us = self._file.end_us
        if at is not None:
            check_type("at", at, int | float, "a number of seconds")
            if not 0 <= at <= self.duration:
                raise ValueError(f"{at} is outside the recording, which lasts {self.duration} s")
            at_us = self._file.begin_us + round(at * 1e6)
        return Status(self._file.view_at(at_us), at_us)
