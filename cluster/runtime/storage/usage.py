"""Measures the size of a node's data and the free space on its disk."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Final

from cluster.runtime.storage.datadir import DATA_FILE
from cluster.values.snapshot import DiskUsage

INTERVAL_S: Final = 1.0


class UsageMeter:
    """A thread that measures a data directory, because a hung file system would block the event loop."""

    def __init__(self, path: Path, reusable_bytes: Callable[[], int]) -> None:
        self.latest: DiskUsage | None = None
        """The latest measurement, or None if there is none yet or it failed."""
        self._path = path
        self._reusable_bytes = reusable_bytes
        self._stopped = threading.Event()
        self._is_due = threading.Event()

    def start(self) -> None:
        threading.Thread(target=self._measure_until_stopped, name="usage", daemon=True).start()

    def stop(self) -> None:
        self._stopped.set()
        self._is_due.set()

    def measure_if_outgrown(self, file_bytes: int) -> None:
        """Measure without waiting for the interval if the file has more than doubled.

        The first commit adds the reserve, which makes a new file many times larger.
        """
        latest = self.latest
        if latest is None or file_bytes > 2 * latest.data_bytes:
            self._is_due.set()

    def _measure_until_stopped(self) -> None:
        while not self._stopped.is_set():
            self.latest = measure_usage(self._path, self._reusable_bytes)
            self._is_due.wait(INTERVAL_S)
            self._is_due.clear()


def measure_usage(path: Path, reusable_bytes: Callable[[], int]) -> DiskUsage | None:
    """Measure a data directory, or return None if that fails."""
    try:
        file, disk = os.stat(path / DATA_FILE), os.statvfs(path / DATA_FILE)
    except OSError:
        return None  # `DiskHealth` reports a missing file.
    return DiskUsage(
        data_bytes=file.st_size,
        free_bytes=disk.f_bavail * disk.f_frsize,
        reusable_bytes=reusable_bytes(),
        volume_bytes=disk.f_blocks * disk.f_frsize,
    )
