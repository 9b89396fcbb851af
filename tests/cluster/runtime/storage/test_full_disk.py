"""Tests of a store and a node on a small file system that is really full."""

from __future__ import annotations

import errno
import json
import os
import subprocess
import sys
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from queue import SimpleQueue

import pytest
from msgspec.structs import replace

from cluster.client.errors import ClientError
from cluster.protocol.effects import DiskWrite, PutMeta, PutRecord
from cluster.protocol.records.versions import Record, Sibling, Versions
from cluster.runtime import clock
from cluster.runtime.storage import datadir, health, reserve
from cluster.runtime.storage.crash_trace import has_crashed
from cluster.runtime.storage.datadir import CRASH_TRACE_FILE
from cluster.runtime.storage.store import Store
from masterless import Client
from tests.cluster.runtime.failures import raises_kind
from tests.cluster.runtime.soon import soon

pytestmark = [pytest.mark.slow, pytest.mark.real]


class BlockingStore:
    """A store whose writes return whether they were committed."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._callbacks = SimpleQueue[Callable[[], None]]()
        self._results: list[bool] = []
        self._open()

    def _open(self) -> None:
        self.store = Store(self.path, "n1", "test", 1)
        self.store.start(
            self._callbacks.put,
            self._callbacks.put,
            lambda _token: self._results.append(True),
            lambda _token, _reason: self._results.append(False),
        )

    def restart(self) -> None:
        self.store.close()
        self._open()

    def commit(self, *writes: DiskWrite) -> bool:
        self.store.persist(1, writes)
        while not self._results:
            self._callbacks.get(timeout=60)()
        return self._results.pop()

    def write(self, keys: Iterable[int], value: bytes | None) -> bool:
        record = Record(Versions({"a": 1}, (Sibling("a", 1, value, "", 1),)))
        return self.commit(*(PutRecord(0, b"%d" % key, record) for key in keys))

    def fill(self, value: bytes | None, first: int = 0) -> range:
        """Write until not even one key fits, and return the keys."""
        end = first
        for step in (20, 1):
            while self.write(range(end, end + step), value):
                end += step
        return range(first, end)

    def delete(self, keys: range, group: int = 20) -> None:
        for index in range(0, len(keys), group):
            assert self.write(keys[index : index + group], None)


@pytest.fixture
def disk(volume: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[BlockingStore]:
    monkeypatch.setattr(health, "PROBE_US", 0)
    made = BlockingStore(volume / "n1")
    yield made
    made.store.close()


def take_free_space(volume: Path) -> None:
    with suppress(OSError), open(volume / "other-program", "ab", buffering=0) as file:
        while True:
            file.write(bytes(65_536))


def fail_with(number: int) -> Callable[..., int]:
    def fail(*_arguments: object) -> int:
        raise OSError(number, os.strerror(number))

    return fail


@pytest.mark.parametrize(("size", "group"), [(500_000, 1), (5_000, 1), (5_000, 20), (1_000, 20)])
def test_deletes_clear_a_full_disk_repeatedly(disk: BlockingStore, size: int, group: int) -> None:
    for _ in range(4):
        keys = disk.fill(bytes(size))
        small_keys = disk.fill(bytes(1_500), first=10**6)
        disk.restart()
        assert disk.store.health.is_full
        assert disk.store.load(0, b"0").versions.siblings[0].value == bytes(size)
        assert disk.commit(PutMeta("state", bytes(5_000)))
        disk.delete(keys, group)
        disk.delete(small_keys)
        assert not disk.store.last_error


def test_directory_without_a_reserve_gains_one_from_deletes(
    disk: BlockingStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(reserve, "RESERVE_BYTES", 0)
        keys = disk.fill(bytes(5_000))
    disk.restart()
    disk.delete(keys, group=1)
    assert not disk.store.last_error
    disk.delete(disk.fill(bytes(5_000)), group=100)


def test_reserve_survives_another_program(disk: BlockingStore, volume: Path) -> None:
    assert disk.write(range(400), bytes(5_000))
    take_free_space(volume)
    disk.restart()
    assert disk.store.last_error
    disk.delete(range(400), group=100)
    assert not disk.store.last_error


def test_new_tombstones_leave_room_for_deletes(disk: BlockingStore) -> None:
    keys = disk.fill(bytes(5_000))
    assert len(disk.fill(None, first=10**6)) > 1_000
    disk.delete(keys, group=50)


def test_pages_of_the_latest_delete_are_reusable_at_once(disk: BlockingStore) -> None:
    assert disk.write(disk.fill(bytes(500_000)), None)
    assert disk.write(range(6), bytes(500_000))


def test_scattered_pages_count_only_after_writes_have_stopped_failing(
    disk: BlockingStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk.delete(disk.fill(bytes(50_000))[::2])
    monkeypatch.setattr(health, "PROBE_US", 10**9)
    assert not disk.write([0], bytes(1_500_000))
    assert disk.store.last_error
    later = clock.now() + health.PROBE_US
    monkeypatch.setattr(clock, "now", lambda: later)
    assert not disk.store.last_error


@pytest.mark.parametrize("number", [errno.EDQUOT, errno.EIO])
def test_deletes_clear_a_quota_but_not_a_broken_disk(
    disk: BlockingStore, monkeypatch: pytest.MonkeyPatch, number: int
) -> None:
    assert disk.write(range(4), bytes(500_000))
    with monkeypatch.context() as patch:
        patch.setattr(health, "PROBE_US", 10**9)
        patch.setattr(os, "write", fail_with(number))
        assert not disk.write([4], bytes(500_000))
        assert disk.store.last_error
        disk.delete(range(4))
        assert bool(disk.store.last_error) == (number == errno.EIO)


@pytest.mark.parametrize("epoch", [1, 10**15], ids=["shorter", "longer"])
def test_identity_is_whole_after_each_write(
    volume: Path, monkeypatch: pytest.MonkeyPatch, epoch: int
) -> None:
    old = datadir.NodeIdentity("n1", "test", 1, epoch=10**6)
    new, file = replace(old, epoch=epoch), volume / datadir.IDENTITY_FILE
    datadir.write_identity(volume, old)
    take_free_space(volume)
    pwrite = os.pwrite

    def write_and_check(descriptor: int, data: bytes, offset: int) -> int:
        size = file.stat().st_size
        written = pwrite(descriptor, data, offset)
        assert datadir.read_identity(volume) in (old, new)
        assert json.loads(file.read_bytes()[:size]), "a power failure can lose the new size"
        return written

    monkeypatch.setattr(os, "pwrite", write_and_check)
    datadir.write_identity(volume, new)
    assert datadir.read_identity(volume) == new


def test_restarts_are_counted_on_a_full_disk(volume: Path, disk: BlockingStore) -> None:
    identity = replace(disk.store.identity, restarts=9)  # The next number is longer.
    datadir.write_identity(disk.path, identity)
    take_free_space(volume)
    disk.restart()
    disk.restart()
    assert disk.store.identity.restarts == 11


def test_start_is_refused_if_overwriting_needs_space(
    disk: BlockingStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    keys = disk.fill(bytes(500_000))
    with monkeypatch.context() as copy_on_write, raises_kind(datadir.StoreError, "disk-full"):
        copy_on_write.setattr(os, "write", fail_with(errno.ENOSPC))
        copy_on_write.setattr(os, "pwrite", fail_with(errno.ENOSPC))
        disk.restart()
    disk.restart()
    assert disk.store.keys(0) == len(keys)


def test_first_start_without_space_leaves_a_usable_directory(volume: Path) -> None:
    take_free_space(volume)
    other = volume / "other-program"
    os.truncate(other, other.stat().st_size - 4 * 4_096)  # LMDB could write half of its header.
    with raises_kind(datadir.StoreError, "disk-full"):
        Store(volume / "n1", "n1", "test", 1)
    other.unlink()
    Store(volume / "n1", "n1", "test", 1).close()


def test_disk_that_only_reports_no_space_is_not_full(
    disk: BlockingStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "statvfs", lambda _path: os.statvfs_result([0] * 10))
    disk.restart()
    assert not disk.store.last_error


@contextmanager
def node_until_killed(path: Path) -> Generator[Client]:
    options = ["--name", "n1", "--data", path, "--replicas", "1", "--profile", "lan"]
    addresses = ["--gossip", "127.0.0.1:0", "--http", "127.0.0.1:0"]
    command = [sys.executable, "-m", "cluster", *options, *addresses]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout is not None
            address = json.loads(process.stdout.readline())["window"]
            with Client(address, timeout=60, retry_for=0) as client:
                yield client
        finally:
            process.kill()


def is_ready(client: Client) -> bool:
    return json.loads(client.request("GET", "/healthz").body)["ready"]


@pytest.mark.parametrize("trace", [b"", b"Fatal Python error"], ids=["killed", "crashed"])
async def test_full_node_restarts_and_is_ready_after_deletes(volume: Path, trace: bytes) -> None:
    path, value, count = volume / "n1", bytes(500_000), 0
    with node_until_killed(path) as client, suppress(ClientError):
        while True:
            client.put(f"k{count}", value)
            count += 1
    file = path / CRASH_TRACE_FILE
    file.write_bytes(file.read_bytes() + trace)
    with node_until_killed(path) as client:
        assert not is_ready(client)
        assert not has_crashed(path)
        for number in range(count):
            assert client.get(f"k{number}").value == value
            client.delete(f"k{number}")
        await soon(lambda: is_ready(client))
        client.put("again", value)
