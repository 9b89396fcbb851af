"""Tests of the disk store: durability, write failures, ownership and corruption."""

from __future__ import annotations

import asyncio
import errno
import os
import resource
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random

import lmdb
import pytest

from cluster.protocol.effects import (
    DiskWrite,
    DropAll,
    DropHint,
    DropRecord,
    PutHint,
    PutMeta,
    PutRecord,
)
from cluster.protocol.records.versions import Record, Sibling, Versions, scan_position
from cluster.protocol.store.ring import partition_of
from cluster.runtime import clock
from cluster.runtime.storage.datadir import StoreError, can_file_grow, describe_lock_conflict
from cluster.runtime.storage.health import FILE_DAMAGED, DiskHealth
from cluster.runtime.storage.reserve import RESERVE_BYTES
from cluster.runtime.storage.store import CallLater, Store, WriteBatch
from cluster.values.members import NodeId
from tests.cluster.runtime.failures import raises_kind
from tests.cluster.runtime.soon import soon

N2 = NodeId("n2")


def record(value: bytes) -> Record:
    return Record(Versions({"n1.1.1": 1}, (Sibling("n1.1.1", 1, value, "text/plain", 5),)))


def put(key: bytes, value: bytes = b"v", partition: int = 3) -> PutRecord:
    return PutRecord(partition, key, record(value))


class Disk:
    """A test wrapper around the LMDB store that records which writes were persisted and which
    failed.
    """

    def __init__(self, path: Path) -> None:
        self.path = path
        self.store = Store(path, "n1", "test", 64)
        self.persisted: list[int] = []
        self.refused: list[tuple[int, str]] = []
        self.corruptions: list[tuple[str, int, int]] = []

    def start(self, later: CallLater | None = None) -> None:
        wake = asyncio.get_running_loop().call_soon_threadsafe
        self.store.start(
            lambda run: run(),
            wake,
            self.persisted.append,
            lambda t, why: self.refused.append((t, why)),
            lambda kind, partition, count: self.corruptions.append((kind, partition, count)),
            later,
        )

    async def write(self, token: int, *writes: DiskWrite) -> None:
        """Persist writes, and wait until they are durable."""
        self.store.persist(token, writes)
        await soon(lambda: token in self.persisted, f"token {token}")

    def reopen(self) -> None:
        self.store.close()
        self.store = Store(self.path, "n1", "test", 64)


@contextmanager
def limit_file_size(disk: Disk) -> Iterator[None]:
    """Limit the file size to slightly more than the store's current size."""
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    size = (disk.path / "data.mdb").stat().st_size
    resource.setrlimit(resource.RLIMIT_FSIZE, (size + 4_096, hard))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Disk]:
    made = Disk(tmp_path / "n1")
    yield made
    made.store.close()


async def test_write_is_readable_immediately_and_durable_later(disk: Disk) -> None:
    disk.start()
    disk.store.persist(1, (put(b"k"), PutMeta("memory", b"blob")))
    assert disk.store.load(3, b"k") == record(b"v")
    assert disk.store.meta("memory") == b"blob"
    assert disk.store.keys(3) == 1
    assert disk.persisted == []
    await soon(lambda: disk.persisted == [1])
    assert disk.store.load(3, b"k") == record(b"v")
    disk.reopen()
    assert disk.store.load(3, b"k") == record(b"v")
    assert disk.store.meta("memory") == b"blob"
    assert disk.store.keys(3) == 1


async def test_the_reported_size_includes_the_reserve_after_the_first_commit(
    disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("cluster.runtime.storage.usage.INTERVAL_S", 3600)
    disk.start()
    meter = disk.store.usage
    await soon(lambda: meter.latest is not None)
    assert meter.latest.data_bytes < RESERVE_BYTES
    disk.store.persist(1, (put(b"k"),))
    await soon(lambda: meter.latest.data_bytes > RESERVE_BYTES)


async def test_writes_queued_during_a_commit_share_the_next_commit(disk: Disk) -> None:
    disk.start()
    for token in range(1, 101):
        disk.store.persist(token, (put(b"k%d" % token),))
    await soon(lambda: disk.persisted and disk.persisted[-1] == 100)
    assert disk.persisted == [1, 100]


async def test_commit_after_a_large_batch_is_delayed_to_gather_more_writes(disk: Disk) -> None:
    waiting: list[tuple[float, Callable[[], None]]] = []
    disk.start(later=lambda after_s, run: waiting.append((after_s, run)))
    for token in range(1, 6):
        disk.store.persist(token, (put(b"k%d" % token),))
    await soon(lambda: disk.persisted == [1, 5] and waiting)
    for token in range(6, 9):
        disk.store.persist(token, (put(b"k%d" % token),))
    ((after_s, commit),) = waiting
    assert after_s > 0
    assert disk.persisted == [1, 5]
    commit()
    await soon(lambda: disk.persisted == [1, 5, 8])
    # The store delays a commit only after a large batch, and the last batch had just three writes.
    await disk.write(9)
    assert len(waiting) == 1


async def test_read_returns_the_last_write_with_or_without_the_cache(
    disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("cluster.runtime.storage.store.CACHE_RECORDS_MAX", 2)
    monkeypatch.setattr("cluster.runtime.storage.store.CACHE_VALUE_BYTES_MAX", 5)
    disk.start()
    for token, value in enumerate((b"short", b"a long one", b"last"), 1):
        await disk.write(token, *(put(b"%d" % number, value) for number in range(5)))
        for _ in range(2):
            assert [disk.store.load(3, b"%d" % n) for n in range(5)] == [record(value)] * 5
    assert disk.store.keys(3) == 5


async def test_token_without_writes_waits_for_earlier_tokens(disk: Disk) -> None:
    disk.start()
    disk.store.persist(1, (put(b"k"),))
    disk.store.persist(2, ())
    await soon(lambda: disk.persisted == [1, 2])
    await disk.write(3)


async def test_the_last_write_of_a_key_wins_within_and_across_commits(disk: Disk) -> None:
    disk.start()
    disk.store.persist(1, (put(b"k", b"1"), put(b"gone", b"1")))
    disk.store.persist(2, (put(b"k", b"2"), DropRecord(3, b"gone")))
    disk.store.persist(3, (DropRecord(3, b"k"), put(b"k", b"3")))
    assert disk.store.load(3, b"gone") is None
    await soon(lambda: 3 in disk.persisted)
    assert disk.store.load(3, b"k") == record(b"3")
    assert disk.store.load(3, b"gone") is None
    assert disk.store.keys(3) == 1
    disk.reopen()
    assert disk.store.load(3, b"k") == record(b"3")
    assert disk.store.load(3, b"gone") is None
    assert disk.store.keys(3) == 1


async def test_drop_all_keeps_only_later_writes(disk: Disk) -> None:
    disk.start()
    await disk.write(1, put(b"old"), PutHint(N2, 3, b"old", 7), PutMeta("left", b"drained"))
    disk.reopen()
    disk.start()
    disk.store.persist(2, (DropAll(), PutMeta("left", b"")))
    assert disk.store.keys(3) == 0
    assert disk.store.load(3, b"old") is None
    await disk.write(3, put(b"new"))
    disk.reopen()
    assert disk.store.keys(3) == 1
    assert [key for key, _ in disk.store.scan(3, b"", 1 << 20)] == [b"new"]
    assert list(disk.store.hints()) == []
    assert disk.store.meta("left") == b""


async def test_hints_are_read_back_at_boot(disk: Disk) -> None:
    disk.start()
    long = b"k" * 1_024
    await disk.write(
        1, PutHint(N2, 3, b"a", 10), PutHint(N2, 3, long, 11), PutHint(N2, 4, b"c", 12)
    )
    await disk.write(2, DropHint(N2, 3, b"a"))
    disk.reopen()
    assert sorted(disk.store.hints()) == [(N2, 3, long, 11), (N2, 4, b"c", 12)]


@pytest.mark.parametrize("committed", [True, False])
async def test_a_scan_visits_every_key_once_whatever_its_length(
    disk: Disk, committed: bool
) -> None:
    rng = Random(7)
    keys = {rng.randbytes(rng.choice((1, 20, 511, 512, 1_024))) for _ in range(120)}
    half = sorted(keys)[:60]
    disk.start()
    await disk.write(1, *(put(key, key) for key in half), put(b"other", partition=4))
    dropped = half[5]
    disk.store.persist(2, (*(put(key, key) for key in keys), DropRecord(3, dropped)))
    if committed:
        await soon(lambda: 2 in disk.persisted)
    seen: list[bytes] = []
    after = b""
    while page := disk.store.scan(3, after, 2_000):
        assert all(found == record(key) for key, found in page)
        seen += [key for key, _ in page]
        after = page[-1][0]
    assert sorted(seen) == sorted(keys - {dropped})
    assert disk.store.keys(3) == len(keys) - 1


async def test_scan_terminates_with_a_stored_empty_key(disk: Disk) -> None:
    disk.start()
    await disk.write(1, put(b""), put(b"a"), put(b"b"))
    seen: list[bytes] = []
    after = b""
    while page := disk.store.scan(3, after, 1):
        seen += [key for key, _ in page]
        after = page[-1][0]
        assert len(seen) < 9
    assert sorted(seen) == [b"a", b"b"]


async def test_scan_returns_at_least_one_record_for_any_page_size(disk: Disk) -> None:
    disk.start()
    await disk.write(1, put(b"a", b"x" * 500_000))
    assert len(disk.store.scan(3, b"", 1)) == 1
    assert disk.store.scan(5, b"", 1) == []


async def test_failed_write_is_rolled_back_and_later_writes_succeed(
    disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk.start()
    await disk.write(1, put(b"k", b"old"))
    real = Store._write

    def full(_store: Store, _batch: WriteBatch) -> None:
        raise lmdb.DiskError("No space left on device")

    monkeypatch.setattr(Store, "_write", full)
    disk.store.persist(2, (put(b"k", b"new"), put(b"fresh"), PutMeta("m", b"x")))
    # This write depends on the previous write, which will fail.
    disk.store.persist(3, (DropRecord(3, b"k"),))
    assert disk.store.keys(3) == 1
    await soon(lambda: len(disk.refused) == 2)
    assert [token for token, _ in disk.refused] == [2, 3]
    assert "No space left" in disk.refused[0][1]
    assert disk.store.load(3, b"k") == record(b"old")
    assert disk.store.load(3, b"fresh") is None
    assert disk.store.meta("m") is None
    assert disk.store.keys(3) == 1
    monkeypatch.setattr(Store, "_write", real)
    await disk.write(4, put(b"k", b"newer"))
    assert disk.store.load(3, b"k") == record(b"newer")
    assert disk.persisted == [1, 4]


async def test_full_disk_rejects_writes_and_recovers(disk: Disk) -> None:
    disk.start()
    await disk.write(1, put(b"k", b"old"))
    with limit_file_size(disk):
        disk.store.persist(2, (put(b"big", b"x" * 900_000),))
        await soon(lambda: disk.refused)
    assert disk.store.load(3, b"big") is None
    await disk.write(3, put(b"k", b"new"))
    disk.reopen()
    assert disk.store.load(3, b"k") == record(b"new")


async def test_close_drops_the_writes_behind_a_failed_commit(disk: Disk) -> None:
    disk.start()
    await disk.write(1, put(b"k"))
    with limit_file_size(disk):
        disk.store.persist(2, (put(b"big", b"x" * 900_000),))
        disk.store.persist(3, (PutMeta("progress", b"has big"),))
        disk.reopen()
    assert disk.store.meta("progress") is None


async def test_disk_stays_full_until_it_has_space_even_if_small_writes_succeed(
    disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk.start()
    real, space = Store._write, [False]

    def full(_store: Store, _batch: WriteBatch) -> None:
        raise OSError(5, "Input/output error")

    monkeypatch.setattr(DiskHealth, "_has_space", lambda _health: space[0])
    assert disk.store.last_error == "", "no write has failed yet"
    monkeypatch.setattr(Store, "_write", full)
    disk.store.persist(1, (put(b"k"),))
    await soon(lambda: disk.refused)
    monkeypatch.setattr(Store, "_write", real)
    await disk.write(2, put(b"k"))
    assert disk.store.last_error == disk.refused[0][1]
    assert disk.path.name in disk.store.last_error
    assert "Input/output error" not in disk.store.last_error
    assert disk.store.health.last_error_cause == "the disk is full"
    space[0] = True
    assert disk.store.last_error == ""


async def test_writes_are_rejected_while_the_directory_is_missing(
    disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk.start()
    await disk.write(1, put(b"k", b"old"))
    monkeypatch.setattr("cluster.runtime.storage.health.FILE_CHECK_INTERVAL_US", -1)
    away = disk.path.with_name("away")
    disk.path.rename(away)
    assert str(disk.path) in disk.store.last_error
    assert disk.store.health.last_error_cause == "the data directory is gone"
    disk.store.persist(2, (put(b"k", b"new"),))
    await soon(lambda: disk.refused)
    assert disk.refused == [(2, disk.store.last_error)]
    disk.path.mkdir()
    (disk.path / "data.mdb").write_bytes(b"another file")
    assert disk.store.last_error, "a different data file is at the path"
    (disk.path / "data.mdb").unlink()
    disk.path.rmdir()
    away.rename(disk.path)
    assert disk.store.last_error == ""
    await disk.write(3, put(b"k", b"newer"))
    disk.reopen()
    assert disk.store.load(3, b"k") == record(b"newer")


async def test_failed_disk_is_probed_again_without_new_writes(
    disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk.start()
    await disk.write(1, put(b"k", b"old"))
    with limit_file_size(disk):
        disk.store.persist(2, (put(b"big", b"x" * 900_000),))
        await soon(lambda: disk.refused)
        assert not can_file_grow(disk.path / "data.mdb", 900_000)
        assert disk.store.last_error.endswith(f": {disk.store.health.last_error_cause}")
    monkeypatch.setattr("cluster.runtime.storage.health.PROBE_US", -1)
    await soon(lambda: not disk.store.last_error)
    await soon(lambda: not (disk.path / "probe").exists())


async def test_disk_error_clears_after_an_equally_large_write_or_a_quiet_period(
    disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk.start()
    await disk.write(1, put(b"k", b"old"))

    async def refuse(token: int) -> None:
        with limit_file_size(disk):
            disk.store.persist(token, (put(b"b%02d" % token, b"x" * 900_000),))
            await soon(lambda: any(lost == token for lost, _ in disk.refused))

    await refuse(2)
    await disk.write(3, put(b"k", b"new"))
    assert disk.store.last_error == disk.refused[0][1] != ""
    await disk.write(4, put(b"big", b"x" * 900_000))
    assert disk.store.last_error == ""
    await refuse(5)
    monkeypatch.setattr("cluster.runtime.storage.health.WRITE_ERROR_EXPIRY_US", -1)
    await disk.write(6, put(b"k", b"newer"))
    assert disk.store.last_error == ""


async def test_full_lmdb_map_grows_transparently(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("cluster.runtime.storage.data_file.MAP_BYTES", 262_144)
    disk = Disk(tmp_path / "n1")
    disk.start()
    for token in range(1, 6):
        disk.store.persist(token, (put(b"k%d" % token, b"x" * 300_000),))
        assert disk.store.load(3, b"k1") == record(b"x" * 300_000)
    await soon(lambda: 5 in disk.persisted)
    assert disk.refused == []
    disk.reopen()
    assert disk.store.keys(3) == 5
    disk.store.close()


@pytest.mark.slow
def test_what_was_reported_durable_survives_kill_9(tmp_path: Path) -> None:
    program = f"""
import asyncio, os, signal
from pathlib import Path
from tests.cluster.runtime.storage.test_store import Disk, put
async def main():
    disk = Disk(Path({str(tmp_path / "n1")!r}))
    disk.start()
    for token in range(1, 40):
        await disk.write(token, put(b"k%d" % token))
    os.kill(os.getpid(), signal.SIGKILL)
asyncio.run(main())
"""
    done = subprocess.run([sys.executable, "-c", program], check=False)
    assert done.returncode == -9
    store = Store(tmp_path / "n1", "n1", "test", 64)
    assert store.keys(3) == 39
    store.close()


# --- Directory ownership ---------------------------------------------------------------------------


async def test_commit_count_is_monotonic(
    disk: Disk,
) -> None:
    disk.start()
    counts = [disk.store.commit_count]
    for token in range(1, 30):
        disk.store.persist(token, (put(b"%d" % token),))
        counts.append(disk.store.commit_count)
        await soon(lambda token=token: token in disk.persisted, f"token {token}")
        counts.append(disk.store.commit_count)
    assert counts == sorted(counts)
    assert counts[-1] == counts[0] + 29
    disk.reopen()
    assert disk.store.commit_count == counts[-1], (
        "the count distinguishes a restart from a stale copy"
    )


def test_stale_directory_is_rejected_until_it_is_explicitly_accepted(
    tmp_path: Path,
) -> None:
    store = Store(tmp_path, "n1", "test", 64)
    store.mark_as_outdated_copy()
    store.close()
    with raises_kind(StoreError, "older-copy", "n1", "--data"):
        Store(tmp_path, "n1", "test", 64)
    (tmp_path / "older-copy").unlink()
    Store(tmp_path, "n1", "test", 64).close()


def test_epochs_rise_from_boot_to_boot(tmp_path: Path) -> None:
    epochs: list[int] = []
    for _ in range(3):
        store = Store(tmp_path, "n1", "test", 64)
        epochs.append(store.epoch)
        store.close()
    assert epochs == sorted(set(epochs))


def test_raised_epoch_persists_across_a_restart(tmp_path: Path) -> None:
    store = Store(tmp_path, "n1", "test", 64)
    later = store.epoch + 30 * 86_400_000
    store.record_used_boot_epoch(later)
    store.close()
    again = Store(tmp_path, "n1", "test", 64)
    assert again.epoch == later + 1
    again.close()


def test_node_wiped_and_restarted_within_a_second_gets_a_higher_epoch(
    tmp_path: Path,
) -> None:
    before = clock.wall_ms()
    store = Store(tmp_path / "lost", "n1", "test", 64)
    store.close()
    while clock.wall_ms() == store.epoch:
        pass  # Wait for the next millisecond. A real process takes longer than that to start.
    again = Store(tmp_path / "new", "n1", "test", 64)
    again.close()
    assert before <= store.epoch < again.epoch < before + 60_000


def test_the_epoch_is_on_disk_before_it_is_used(tmp_path: Path) -> None:
    store = Store(tmp_path, "n1", "test", 64)
    assert f'"epoch":{store.epoch}'.encode() in (tmp_path / "node.json").read_bytes()
    store.close()


@pytest.mark.parametrize(
    ("name", "cluster", "partitions", "kind", "datum"),
    [
        ("n2", "test", 64, "other-node", "n1,"),
        ("n1", "other", 64, "other-cluster", "test,"),
        ("n1", "test", 128, "other-partitions", "--partitions 64"),
    ],
)
def test_directory_with_a_different_identity_is_rejected(
    tmp_path: Path, name: str, cluster: str, partitions: int, kind: str, datum: str
) -> None:
    Store(tmp_path, "n1", "test", 64).close()
    with raises_kind(StoreError, kind, datum):
        Store(tmp_path, name, cluster, partitions)
    Store(tmp_path, "n1", "test", 64).close()


def test_directory_in_use_is_rejected_with_the_pid_of_its_owner(tmp_path: Path) -> None:
    store = Store(tmp_path, "n1", "test", 64)
    with raises_kind(StoreError, "directory-in-use", os.getpid()):
        Store(tmp_path, "n1", "test", 64)
    assert f" {os.getpid()}." in describe_lock_conflict(tmp_path)
    store.close()
    assert describe_lock_conflict(tmp_path) == describe_lock_conflict(tmp_path / "new") == ""


def test_path_that_is_not_a_directory_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("x")
    with raises_kind(StoreError, "not-a-directory"):
        Store(tmp_path / "file", "n1", "test", 64)
    with raises_kind(StoreError, "not-a-directory"):
        Store(tmp_path / "file" / "n1", "n1", "test", 64)


async def test_corrupt_identity_file_is_rejected_until_it_is_renamed(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    disk.start()
    partition = partition_of(b"k", 64)
    await disk.write(1, put(b"k", partition=partition))
    disk.store.close()
    (tmp_path / "node.json").write_text("{")
    with raises_kind(StoreError, "identity-damaged"):
        Store(tmp_path, "n1", "test", 64)
    (tmp_path / "node.json").rename(tmp_path / "node.json.damaged")
    store = Store(tmp_path, "n1", "test", 64)
    assert store.keys(partition) == 1
    store.close()


def test_corrupt_store_is_rejected(tmp_path: Path) -> None:
    Store(tmp_path, "n1", "test", 64).close()
    (tmp_path / "data.mdb").write_bytes(b"junk" * 4_096)
    with raises_kind(StoreError, "store-damaged"):
        Store(tmp_path, "n1", "test", 64)


def test_store_that_was_truncated_to_nothing_is_rejected_until_it_is_renamed(
    tmp_path: Path,
) -> None:
    Store(tmp_path, "n1", "test", 64).close()
    file = tmp_path / "data.mdb"
    file.write_bytes(b"")
    for _ in range(2):
        with raises_kind(StoreError, "store-damaged"):
            Store(tmp_path, "n1", "test", 64)
    file.rename(tmp_path / "data.mdb.damaged")
    Store(tmp_path, "n1", "test", 64).close()


def test_full_disk_during_the_first_start_leaves_no_damaged_store(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def create_empty_file(*_arguments: object, **_options: object) -> None:
        (tmp_path / "data.mdb").touch()
        raise lmdb.DiskError(os.strerror(errno.ENOSPC))

    with monkeypatch.context() as patch:
        patch.setattr(lmdb, "Environment", create_empty_file)
        with raises_kind(StoreError, "disk-full"):
            Store(tmp_path, "n1", "test", 64)
    Store(tmp_path, "n1", "test", 64).close()


def filled(path: Path) -> bytes:
    """Return the content of a store file that has a few thousand records."""
    Store(path, "n1", "test", 64).close()
    env = lmdb.Environment(str(path), max_dbs=3, map_size=2**26)
    database = env.open_db(b"records")
    with env.begin(write=True) as txn:
        for number in range(3_000):
            txn.put(number.to_bytes(18, "big"), bytes(200), db=database)
    env.close()
    return (path / "data.mdb").read_bytes()


@pytest.mark.parametrize("part", [0.1, 0.5, 0.9])
def test_truncated_store_is_rejected_without_a_crash(tmp_path: Path, part: float) -> None:
    whole = filled(tmp_path)
    (tmp_path / "data.mdb").write_bytes(whole[: int(len(whole) * part)])
    with raises_kind(StoreError, "store-damaged"):
        Store(tmp_path, "n1", "test", 64)


@pytest.mark.parametrize("seed", range(8))
def test_randomly_corrupted_store_opens_or_is_rejected(tmp_path: Path, seed: int) -> None:
    whole = bytearray(filled(tmp_path))
    rng = Random(seed)
    for _ in range(300):
        whole[rng.randrange(8_192, len(whole))] = rng.randrange(256)
    (tmp_path / "data.mdb").write_bytes(whole)
    try:
        Store(tmp_path, "n1", "test", 64).close()
    except StoreError as error:
        assert error.kind == "store-damaged"  # noqa: PT017


def damage(path: Path, table: bytes, value: bytes) -> int:
    """Change one byte in every row of a table that contains `value`, and return the number of rows."""
    env = lmdb.Environment(str(path), max_dbs=3)
    database = env.open_db(table)
    with env.begin(write=True) as txn:
        rows = [(k, v) for k, v in txn.cursor(database) if value in v]
        for key, row in rows:
            at = row.index(value)
            changed = row[:at] + bytes([row[at] ^ 1]) + row[at + 1 :]
            txn.put(key, changed, db=database)
    env.close()
    return len(rows)


async def test_corrupt_record_reads_as_absent_is_reported_once_and_can_be_rewritten(
    disk: Disk,
) -> None:
    disk.start()
    await disk.write(1, put(b"a", b"whole"), put(b"b", b"flipped"), put(b"c", b"whole"))
    disk.store.close()
    assert damage(disk.path, b"records", b"flipped") == 1
    disk.store = Store(disk.path, "n1", "test", 64)
    disk.start()
    assert disk.store.load(3, b"b") is None
    assert {key for key, _ in disk.store.scan(3, b"", 10_000)} == {b"a", b"c"}
    assert disk.corruptions == [("record", 3, 1)]
    assert disk.store.last_corrupt_positions() == (scan_position(b"b"),)
    await disk.write(2, put(b"b", b"healed"))
    assert disk.store.load(3, b"b") == record(b"healed")
    assert disk.store.keys(3) == 3
    assert len(disk.store.scan(3, b"", 10_000)) == 3


async def test_corrupt_pages_yield_no_hints_or_metadata_and_reject_writes(disk: Disk) -> None:
    disk.start()
    rows = (put(b"%d" % number) for number in range(500))
    await disk.write(1, *rows, PutHint(N2, 3, b"a", 5), PutMeta("m", b"x"))
    file = disk.path / "data.mdb"
    with file.open("r+b") as pages:
        pages.seek(2 * 4_096)
        pages.write(bytes(file.stat().st_size - 2 * 4_096))
    assert list(disk.store.hints()) == []
    assert disk.store.meta("m") == b""
    assert disk.store.scan(3, b"", 10_000) == []
    assert disk.corruptions[-1] == ("record", 3, 1)
    assert disk.store.last_corrupt_positions() == ()
    disk.store.persist(2, (put(b"1", b"new"), put(b"2", b"new")))
    await soon(lambda: [token for token, _ in disk.refused] == [2])


async def test_write_to_a_damaged_page_names_the_damage(disk: Disk) -> None:
    disk.start()
    await disk.write(1, *(put(b"%d" % number, b"value %d." % number) for number in range(500)))
    file, page_bytes = disk.path / "data.mdb", resource.getpagesize()
    offset = file.read_bytes().index(b"value 250.") // page_bytes * page_bytes
    with file.open("r+b") as pages:
        pages.seek(offset)
        pages.write(bytes(page_bytes))
    disk.store.persist(2, (put(b"250", b"new"),))
    await soon(lambda: [token for token, _ in disk.refused] == [2])
    assert disk.store.health.last_error_cause == FILE_DAMAGED


async def test_cached_record_is_reread_after_corruption_is_detected(disk: Disk) -> None:
    disk.start()
    await disk.write(1, put(b"a", b"whole"), put(b"b", b"flipped"))
    file = disk.path / "data.mdb"
    at = file.read_bytes().index(b"flipped")
    with file.open("r+b") as pages:
        pages.seek(at)
        pages.write(b"F")
    assert disk.store.load(3, b"b") == record(b"flipped")
    assert [key for key, _ in disk.store.scan(3, b"", 10_000)] == [b"a"]
    assert disk.store.load(3, b"b") is None, "a cached record would prevent the repair"


async def test_corrupt_page_loses_only_its_own_records(
    disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        "cluster.runtime.storage.store.CACHE_VALUE_BYTES_MAX", -1
    )  # Disable the cache.
    disk.start()
    await disk.write(1, *(put(b"%d" % number, b"value %d." % number) for number in range(500)))
    file = disk.path / "data.mdb"
    page = file.read_bytes().index(b"value 7.") // 4_096
    with file.open("r+b") as pages:
        pages.seek(page * 4_096)
        pages.write(bytes(4_096))
    held = [number for number in range(500) if disk.store.load(3, b"%d" % number) is not None]
    assert 7 not in held
    assert len(held) > 400


async def test_corrupt_hints_and_metadata_are_skipped(disk: Disk) -> None:
    disk.start()
    n2 = NodeId("n2")
    await disk.write(1, PutHint(n2, 3, b"whole", 5), PutHint(n2, 3, b"flipped", 6))
    await disk.write(2, PutMeta("memory", b"remembered"))
    disk.store.close()
    assert damage(disk.path, b"hints", b"flipped") == 1
    assert damage(disk.path, b"meta", b"remembered") == 1
    disk.store = Store(disk.path, "n1", "test", 64)
    disk.start()
    assert list(disk.store.hints()) == [(n2, 3, b"whole", 5)]
    assert disk.corruptions == [("hint", -1, 1)]
    assert disk.store.meta("memory") == b""
    assert disk.store.meta("other") is None


def test_directory_with_an_older_format_is_rejected(tmp_path: Path) -> None:
    Store(tmp_path, "n1", "test", 64).close()
    identity = tmp_path / "node.json"
    identity.write_bytes(identity.read_bytes().replace(b'"format":2', b'"format":1'))
    with raises_kind(StoreError, "other-format", " 1,", " 2."):
        Store(tmp_path, "n1", "test", 64)


async def test_leaves_of_a_partition_concatenate_to_its_scan(disk: Disk) -> None:
    disk.start()
    keys = [b"k%d" % i for i in range(200)]
    await disk.write(1, *(put(key) for key in keys[:150]))
    disk.store.persist(2, tuple(put(key) for key in keys[150:]))
    whole = [key for key, _ in disk.store.scan(3, b"", 1 << 20)]
    assert whole == sorted(keys, key=scan_position)
    leaves = [[key for key, _ in disk.store.leaf(3, leaf, 8, b"", 1 << 20)] for leaf in range(8)]
    assert [key for leaf in leaves for key in leaf] == whole
    first = leaves[5][0]
    assert [key for key, _ in disk.store.leaf(3, 5, 8, first, 1)] == [leaves[5][1]]
    assert disk.store.leaf(3, 5, 8, leaves[5][-1], 1) == []


@pytest.mark.parametrize("zero_filled", [False, True])
def test_store_that_lacks_used_pages_is_rejected_and_left_unchanged(
    tmp_path: Path, zero_filled: bool
) -> None:
    Store(tmp_path, "n1", "test", 64).close()
    rng = Random(1)
    with lmdb.Environment(str(tmp_path), max_dbs=3, sync=False) as env:
        records = env.open_db(b"records")
        # Small commits reuse free pages, so the root page isn't at the end of the file.
        for _ in range(400):
            with env.begin(write=True) as txn:
                txn.put(rng.randbytes(18), b"v" * 200, db=records)
    file = tmp_path / "data.mdb"
    whole = file.read_bytes()
    for tenths in range(1, 8):
        damaged = whole[: len(whole) * tenths // 10].ljust(len(whole) * zero_filled, b"\0")
        file.write_bytes(damaged)
        with raises_kind(StoreError, "store-damaged"):
            Store(tmp_path, "n1", "test", 64)
        assert file.read_bytes() == damaged


def test_intact_store_whose_last_page_is_zeros_opens(tmp_path: Path) -> None:
    Store(tmp_path, "n1", "test", 64).close()
    with lmdb.Environment(str(tmp_path), max_dbs=3, sync=False) as env:
        meta = env.open_db(b"meta")
        for size in (*[10] * 10, 500_000):
            with env.begin(write=True) as txn:
                txn.put(b"blob", bytes(size), db=meta)
    assert not any((tmp_path / "data.mdb").read_bytes()[-16_384:])
    Store(tmp_path, "n1", "test", 64).close()
