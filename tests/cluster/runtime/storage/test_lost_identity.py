"""Tests of a start with a store whose `node.json` is missing."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.node.node import SAVED_STATE, SavedState
from cluster.protocol.effects import DiskWrite, PutMeta, PutRecord
from cluster.protocol.records.versions import Record, Sibling, Versions, actor_id_for_write
from cluster.protocol.store.ring import partition_of
from cluster.runtime.storage.commit_count import read_commit_count
from cluster.runtime.storage.datadir import StoreError
from cluster.runtime.storage.store import Store
from cluster.values.members import Address, MemberRecord, MemberState, NodeId
from tests.cluster.runtime.failures import raises_kind

KEYS = [b"k%d" % number for number in range(20)]


def put(key: bytes, *, partitions: int = 64, author: str = "n1", own_name: str = "") -> PutRecord:
    """Return a replica of a write. With `own_name`, this node has also written the key earlier."""
    actor = f"{author}.1.0"
    versions = Versions({actor: 1}, (Sibling(actor, 1, b"v", "text/plain", 5),))
    own_actor = actor_id_for_write(None, own_name, 1, 1) if own_name else ""
    return PutRecord(partition_of(key, partitions), key, Record(versions, own_actor))


def saved_state(*, peers: str = "", ring: str = "", complete: tuple[int, ...] = ()) -> PutMeta:
    address = Address("127.0.0.1:1")
    records = tuple(
        MemberRecord(NodeId(name), 1, 0, MemberState.ALIVE, address, address)
        for name in peers.split()
    )
    state = SavedState(records, tuple(map(NodeId, ring.split())), complete)
    return PutMeta(SAVED_STATE, state.to_bytes())


def lose_identity(path: Path, *writes: DiskWrite) -> None:
    store = Store(path, "n1", "test", 64, is_temporary=True)
    store.start(lambda _: None, lambda _: None, lambda _: None, lambda *_: None)
    store.persist(1, writes)
    store.close()
    (path / "node.json").unlink()


@pytest.mark.parametrize("wrong", [32, 128, 1])
def test_a_wrong_count_is_rejected_and_the_right_one_then_serves_the_keys(tmp_path, wrong) -> None:
    lose_identity(tmp_path, *map(put, KEYS))
    commits = read_commit_count(str(tmp_path))
    with raises_kind(StoreError, "other-partitions", "--partitions 64"):
        Store(tmp_path, "n1", "test", wrong)
    assert not (tmp_path / "node.json").exists()
    assert read_commit_count(str(tmp_path)) == commits
    store = Store(tmp_path, "n1", "test", 64)
    assert all(store.load(partition_of(key, 64), key) for key in KEYS)
    store.close()


def test_writes_under_an_earlier_wrong_count_do_not_block_the_right_one(tmp_path) -> None:
    lose_identity(
        tmp_path, *map(put, KEYS), put(b"late", partitions=128), saved_state(complete=(127,))
    )
    Store(tmp_path, "n1", "test", 64).close()


def test_the_saved_partitions_decide_if_the_keys_fit_several_counts(tmp_path) -> None:
    keys = (b"k%d" % number for number in range(10_000))
    key = next(key for key in keys if partition_of(key, 128) == 1)
    lose_identity(tmp_path, put(key), saved_state(complete=(0, 40)))
    with raises_kind(StoreError, "other-partitions", "--partitions 64"):
        Store(tmp_path, "n1", "test", 32)


def test_a_store_without_keys_names_no_count_that_it_cannot_prove(tmp_path) -> None:
    lose_identity(tmp_path, saved_state(complete=(20,)))
    with pytest.raises(StoreError) as raised:
        Store(tmp_path, "n1", "test", 16)
    assert raised.value.kind == "other-partitions"
    assert "--partitions 32" not in str(raised.value)
    Store(tmp_path, "n1", "test", 64).close()


@pytest.mark.parametrize(
    ("writes", "wrong", "is_named"),
    [
        ([put(b"k", own_name="n1.example")], "n2", True),
        ([saved_state(peers="n2 n3", ring="n1.example n2 n3")], "n11", True),
        ([put(b"k"), saved_state(ring="n1.example")], "n11", True),
        ([put(b"k", author="n1.example")], "n11", True),
        ([put(b"k", author="n2"), saved_state(peers="n2 n3", ring="n2 n3")], "n2", False),
    ],
    ids=["own write", "ring", "only member", "lone master", "drained"],
)
def test_a_wrong_name_is_rejected(tmp_path, writes, wrong, is_named) -> None:
    lose_identity(tmp_path, *writes)
    with pytest.raises(StoreError) as raised:
        Store(tmp_path, wrong, "test", 64)
    assert raised.value.kind == "other-node"
    assert ("--name n1.example" in str(raised.value)) == is_named
    assert not (tmp_path / "node.json").exists()
    Store(tmp_path, "n1.example", "test", 64).close()


def test_a_follower_of_a_single_master_is_not_mistaken_for_that_master(tmp_path) -> None:
    lose_identity(tmp_path, saved_state(ring="n1"))
    Store(tmp_path, "n2", "test", 64).close()


def test_a_damaged_store_is_rejected_before_it_is_read(tmp_path) -> None:
    lose_identity(tmp_path, *map(put, KEYS))
    (tmp_path / "data.mdb").write_bytes(b"junk" * 4_096)
    with raises_kind(StoreError, "store-damaged"):
        Store(tmp_path, "n1", "test", 64)
    assert not (tmp_path / "node.json").exists()
