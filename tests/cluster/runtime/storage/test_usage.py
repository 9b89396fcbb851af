"""Tests of the measurement of a data directory."""

from __future__ import annotations

import os
import shutil
import threading
from pathlib import Path

import pytest

from cluster.runtime.storage import usage
from cluster.runtime.storage.datadir import DATA_FILE
from cluster.runtime.storage.usage import UsageMeter
from tests.cluster.runtime.soon import soon


async def test_meter_follows_the_file_from_another_thread(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    threads: set[threading.Thread] = set()
    statvfs = os.statvfs

    def record_thread(path: Path) -> os.statvfs_result:
        threads.add(threading.current_thread())
        return statvfs(path)

    async def wait_for_size(size: int | None) -> None:
        await soon(lambda: (meter.latest and meter.latest.data_bytes) == size)

    free_bytes = shutil.disk_usage(tmp_path).free
    monkeypatch.setattr(usage, "INTERVAL_S", 0.01)
    monkeypatch.setattr(os, "statvfs", record_thread)
    meter = UsageMeter(tmp_path, lambda: 0)
    meter.start()
    try:
        for size in (100, 5_000):
            (tmp_path / DATA_FILE).write_bytes(bytes(size))
            await wait_for_size(size)
        assert meter.latest.free_bytes == pytest.approx(free_bytes, rel=0.5)
        (tmp_path / DATA_FILE).unlink()
        await wait_for_size(None)
    finally:
        meter.stop()
    (thread,) = threads
    assert thread is not threading.current_thread()
    thread.join(30)
    assert not thread.is_alive()
