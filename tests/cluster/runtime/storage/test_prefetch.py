"""Tests that a node doesn't read its data file page by page after a reboot."""

from __future__ import annotations

import os
import resource
import sys
from pathlib import Path

import pytest

from cluster.runtime.storage.data_file import open_lmdb_and_tables

PAGES = 1_000


@pytest.mark.skipif(sys.platform != "linux", reason="NOT TESTED: only Linux can evict a file")
def test_scan_of_an_uncached_file_does_not_wait_for_each_page(tmp_path: Path) -> None:
    env, records, _, _ = open_lmdb_and_tables(tmp_path)
    with env, env.begin(records, write=True) as txn:
        for number in range(PAGES * 4):
            txn.put(number.to_bytes(4, "big"), bytes(900))
    with (tmp_path / "data.mdb").open("rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    faults_before = resource.getrusage(resource.RUSAGE_SELF).ru_majflt
    env, records, _, _ = open_lmdb_and_tables(tmp_path)
    with env, env.begin(records) as txn:
        assert len(list(txn.cursor().iternext(values=False))) == PAGES * 4
    assert resource.getrusage(resource.RUSAGE_SELF).ru_majflt - faults_before < PAGES / 10
