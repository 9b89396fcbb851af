"""Tests of LMDB's lock file on a real Btrfs, which only root can mount."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import lmdb
import pytest

from tests.cluster.runtime.storage.volumes import mounted

pytestmark = [pytest.mark.slow, pytest.mark.real]

OPEN_STORE = """
import os, pathlib, sys
from cluster.runtime.storage.store import Store
store = Store(pathlib.Path(sys.argv[1]), "n1", "test", 1)
"""
READ_ON_FULL_DISK = """
os.chdir(sys.argv[1])
for _ in range(5):
    os.system("dd if=/dev/zero bs=4k >> other-program; sync -f .")
    store.meta("state")
"""


@pytest.fixture
def btrfs(tmp_path: Path) -> Iterator[Path]:
    if os.geteuid() or not shutil.which("mkfs.btrfs"):
        pytest.skip("mounting Btrfs needs root and mkfs.btrfs")
    script = (
        'truncate -s 128M image && mkfs.btrfs -q image >&2 && mount -o loop image "$0" && rm image'
    )
    yield from mounted(tmp_path, script)


@pytest.mark.parametrize("is_upgrade", [False, True])
def test_store_reads_on_a_full_btrfs(btrfs: Path, is_upgrade: bool) -> None:
    if is_upgrade:
        lmdb.open(str(btrfs)).close()
    subprocess.run([sys.executable, "-c", OPEN_STORE + READ_ON_FULL_DISK, btrfs], check=True)


def test_start_keeps_the_lock_of_a_running_backup(btrfs: Path) -> None:
    with lmdb.open(str(btrfs)) as backup, backup.begin():
        subprocess.run([sys.executable, "-c", OPEN_STORE, btrfs], check=True)
        assert str(os.getpid()) in backup.readers().split()
