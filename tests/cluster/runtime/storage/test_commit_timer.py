"""Tests the samples of a disk's commit time."""

from pathlib import Path

import pytest

from cluster.protocol.effects import PutMeta
from cluster.runtime.storage.commit_timer import BLOCKED_US, CommitTimer
from cluster.runtime.storage.store import Store


def test_hung_commit_is_sampled_but_an_idle_disk_is_not(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cluster.runtime.clock.now", iter([100, 400, 900]).__next__)
    timer = CommitTimer()
    timer.start()
    assert timer.take_sample_us() == 300
    timer.stop()
    assert [timer.take_sample_us(), timer.take_sample_us()] == [800, 0]


def test_work_before_the_flush_counts_only_while_it_is_blocked(monkeypatch) -> None:
    now = 1
    monkeypatch.setattr("cluster.runtime.clock.now", lambda: now)
    timer = CommitTimer()
    timer.begin_transaction()
    now += BLOCKED_US - 1
    assert timer.take_sample_us() == 0
    now += 1
    assert timer.take_sample_us() == BLOCKED_US
    timer.stop()
    assert timer.take_sample_us() == 0


def test_store_times_its_commits(tmp_path: Path) -> None:
    def ignore(*_: object) -> None:
        pass

    store = Store(tmp_path, "n1", "test", 8)
    store.start(ignore, ignore, ignore, ignore)
    store.persist(1, (PutMeta("name", b"value"),))
    store.close()
    assert store.commit_timer.take_sample_us() > 0
    assert store.commit_timer.take_sample_us() == 0
