"""The commit count of a data directory omits the starts that no peer has admitted."""

from __future__ import annotations

import json
from contextlib import closing
from pathlib import Path
from queue import SimpleQueue

import pytest

from cluster.protocol.effects import PutMeta
from cluster.runtime.storage import commit_count
from cluster.runtime.storage.commit_count import read_commit_count
from cluster.runtime.storage.store import Store


def run_node(path: Path, *counted: bool, newer_epoch: int = 0) -> list[int]:
    """Start a store, and make one commit for each flag. Return the count at the start and after
    each commit.
    """
    callbacks = SimpleQueue()
    with closing(Store(path, "n1", "test", 4, is_temporary=True)) as store:
        store.start(lambda run: run(), callbacks.put, lambda _token: None, lambda *_: None)
        counts = [store.commit_count]
        for token, is_counted in enumerate(counted, 1):
            store.persist(token, (PutMeta("note", b"text"),), is_counted=is_counted)
            callbacks.get(timeout=60)()
            assert store.synced_commits in (0, store.commit_count)
            counts.append(store.commit_count)
        if newer_epoch:
            store.record_used_boot_epoch(newer_epoch)
    assert read_commit_count(str(path)) == counts[-1]
    return counts


def test_starts_without_an_admission_never_count(tmp_path: Path) -> None:
    count = run_node(tmp_path, True)[-1]
    assert run_node(tmp_path, False, False) == [count] * 3
    assert run_node(tmp_path, False, newer_epoch=2**50) == [count] * 2
    assert run_node(tmp_path, True) == [count, count + 1]
    assert run_node(tmp_path, False) == [count + 1] * 2


def test_admission_counts_the_earlier_commits_of_its_start(tmp_path: Path) -> None:
    count = run_node(tmp_path, True)[-1]
    assert run_node(tmp_path, False, False, True) == [count, count, count, count + 3]
    assert run_node(tmp_path) == [count + 3]


def test_count_does_not_fall_below_what_an_earlier_release_has_reported(tmp_path: Path) -> None:
    count = run_node(tmp_path, False, False)[-1]
    file = tmp_path / "node.json"
    identity = json.loads(file.read_bytes())
    known = ("name", "cluster", "partitions", "epoch", "format", "last_epoch")
    file.write_text(json.dumps({field: identity[field] for field in known}))
    assert run_node(tmp_path) == [count + 2]


def test_new_data_file_starts_a_new_count(tmp_path: Path) -> None:
    first = run_node(tmp_path, True)
    run_node(tmp_path, *[False] * 5)
    run_node(tmp_path, True)
    (tmp_path / "data.mdb").unlink()
    assert run_node(tmp_path, True) == first


def test_count_stays_fixed_while_its_release_cannot_be_saved(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A restart would otherwise show a lower count than the peers know."""

    def fail(*_arguments: object) -> None:
        raise OSError

    count = run_node(tmp_path, False)[-1]
    monkeypatch.setattr(commit_count, "write_identity", fail)
    assert run_node(tmp_path, True) == [count, count]
