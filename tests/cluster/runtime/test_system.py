"""Tests of resource limits and fsync, with mocks that imitate the system calls of macOS."""

from __future__ import annotations

import errno
import fcntl
import os
import resource
from pathlib import Path

import pytest

from cluster.runtime.storage.datadir import NodeIdentity, verify_owner_and_bump_epoch
from cluster.runtime.system import lower_soft_limit, raise_open_file_limit, sync_to_disk

F_FULLFSYNC = 51


def imitate_full_sync(monkeypatch: pytest.MonkeyPatch, error: int = 0) -> list[str]:
    calls: list[str] = []

    def full_sync(_descriptor: int, command: int) -> None:
        assert command == F_FULLFSYNC
        calls.append("full")
        if error:
            raise OSError(error, os.strerror(error))

    def plain_sync(_descriptor: int) -> None:
        calls.append("plain")

    monkeypatch.setattr(fcntl, "F_FULLFSYNC", F_FULLFSYNC, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", full_sync)
    monkeypatch.setattr(os, "fsync", plain_sync)
    return calls


def test_identity_and_its_directory_are_fully_synced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    calls = imitate_full_sync(monkeypatch)
    verify_owner_and_bump_epoch(tmp_path, NodeIdentity("n1", "test", 64), 1)
    assert calls == ["full", "full"]


def test_file_system_without_full_sync_gets_fsync(monkeypatch: pytest.MonkeyPatch) -> None:
    calls = imitate_full_sync(monkeypatch, errno.ENOTSUP)
    sync_to_disk(0)
    assert calls == ["full", "plain"]


def test_failed_full_sync_is_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    imitate_full_sync(monkeypatch, errno.EIO)
    with pytest.raises(OSError, match=str(errno.EIO)):
        sync_to_disk(0)


def test_rejected_memory_limit_is_ignored(monkeypatch: pytest.MonkeyPatch) -> None:
    attempts: list[int] = []

    def reject(limit: int, _values: tuple[int, int]) -> None:
        attempts.append(limit)
        raise ValueError("current limit exceeds maximum limit")

    monkeypatch.setattr(resource, "setrlimit", reject)
    lower_soft_limit(resource.RLIMIT_AS, 1)
    assert attempts == [resource.RLIMIT_AS]


@pytest.mark.parametrize(
    ("soft", "hard", "expected"),
    [(256, resource.RLIM_INFINITY, [4_096]), (256, 1_000, [1_000]), (65_536, 65_536, [])],
)
def test_open_file_limit_is_raised_and_never_lowered(
    monkeypatch: pytest.MonkeyPatch, soft: int, hard: int, expected: list[int]
) -> None:
    requested: list[int] = []

    def get_limit(_limit: int) -> tuple[int, int]:
        return soft, hard

    def set_limit(_limit: int, values: tuple[int, int]) -> None:
        requested.append(values[0])

    monkeypatch.setattr(resource, "getrlimit", get_limit)
    monkeypatch.setattr(resource, "setrlimit", set_limit)
    raise_open_file_limit()
    assert requested == expected
