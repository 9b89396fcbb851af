"""Tests of which operations on a data directory count as evidence of a file copy."""

from __future__ import annotations

import os
import shutil
import time
from contextlib import closing
from pathlib import Path
from queue import SimpleQueue

import pytest

from cluster.protocol.effects import PutMeta
from cluster.runtime.storage import copy_stamp
from cluster.runtime.storage.copy_stamp import Provenance
from cluster.runtime.storage.datadir import DATA_FILE, STAMP_FILE
from cluster.runtime.storage.store import Store
from cluster.runtime.system import birth_time_ns

CLOCK_TICK_S = 0.02
"""Time after which a new file has a later birth time, in seconds."""


def run_node(path: Path, *, commits: int = 1, detects_copies: bool = True) -> Provenance:
    """Start a store, make some commits, and return what its stamp has shown."""
    callbacks = SimpleQueue()
    store = Store(path, "n1", "test", 4, is_temporary=True, detects_copies=detects_copies)
    with closing(store):
        store.start(lambda run: run(), callbacks.put, lambda _token: None, lambda *_: None)
        for token in range(1, commits + 1):
            store.persist(token, (PutMeta("note", b"text"),))
            callbacks.get(timeout=60)()
    time.sleep(CLOCK_TICK_S)
    return store.provenance


@pytest.fixture
def data(tmp_path: Path) -> Path:
    if birth_time_ns(tmp_path) is None:
        pytest.skip("the file system reports no birth times")
    assert run_node(tmp_path / "data") == "unknown"
    return tmp_path / "data"


@pytest.fixture
def backup(data: Path) -> Path:
    """Return a copy of `data`, whose node has run again since."""
    copy = shutil.copytree(data, data.with_name("backup"))
    assert run_node(data) == "original"
    return copy


def test_birth_time_is_the_time_of_creation(data: Path) -> None:
    assert birth_time_ns(data / DATA_FILE) == pytest.approx(time.time_ns(), abs=600e9)
    assert birth_time_ns(data / "missing") is None


def test_copy_counts_for_one_start(backup: Path) -> None:
    assert [run_node(backup), run_node(backup)] == ["copy", "original"]


def test_backup_that_overwrites_the_files_in_place_is_a_copy(data: Path, backup: Path) -> None:
    shutil.copytree(backup, data, dirs_exist_ok=True)
    assert run_node(data) == "copy"


def test_data_file_that_is_overwritten_in_place_is_a_copy(data: Path, backup: Path) -> None:
    shutil.copyfile(backup / DATA_FILE, data / DATA_FILE)
    assert run_node(data) == "copy"


def test_data_file_from_the_same_start_is_a_copy(data: Path) -> None:
    shutil.copyfile(data / DATA_FILE, data / "saved")
    (data / "saved").replace(data / DATA_FILE)
    assert run_node(data) == "copy"


def test_crash_before_the_first_commit_keeps_the_evidence(backup: Path) -> None:
    assert run_node(backup, commits=0) == "copy"
    assert run_node(backup) == "copy"


def test_rejected_first_commit_keeps_the_evidence(
    backup: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    errors = iter(["the file is missing"])
    with monkeypatch.context() as patch:
        target = "cluster.runtime.storage.health.DiskHealth.missing_file_error"
        patch.setattr(target, lambda _health: next(errors, ""))
        assert run_node(backup, commits=2) == "copy"
    assert run_node(backup) == "copy"


def test_rename_and_new_permissions_keep_an_original(data: Path) -> None:
    renamed = data.rename(data.with_name("renamed"))
    for file in renamed.iterdir():
        file.chmod(0o600)
        os.chown(file, os.getuid(), os.getgid())
        file.touch()
    assert run_node(renamed) == "original"


def test_run_of_a_release_without_stamps_keeps_an_original(data: Path) -> None:
    run_node(data, detects_copies=False)
    assert run_node(data) == "original"


def test_missing_stamp_is_no_evidence(backup: Path) -> None:
    (backup / STAMP_FILE).unlink()
    assert run_node(backup) == "unknown"


@pytest.mark.parametrize("content", [b"", b"{", b"[1]", b"\xff"])
def test_damaged_stamp_is_no_evidence(backup: Path, content: bytes) -> None:
    (backup / STAMP_FILE).write_bytes(content)
    assert run_node(backup) == "unknown"


def test_unknown_birth_time_is_no_evidence(data: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(copy_stamp, "birth_time_ns", lambda _file: None)
        assert run_node(data) == "unknown"
    assert run_node(data) == "unknown"


def test_new_data_file_is_no_copy_even_after_a_crash(data: Path) -> None:
    (data / DATA_FILE).rename(data / "data.mdb.damaged")
    assert run_node(data, commits=0) == "unknown"
    assert run_node(data) == "unknown"
