"""The check of a node's options against its store, for a data directory without an identity file.

A node with the wrong number of partitions finds none of its keys, and a new identity file would make
that number binding. The store has this evidence:

- A record's partition is a function of its key and of the number of partitions.
- The saved state lists partitions, so it gives a minimum for their number.
- A record that this node has written contains the node's name.
- The saved member list has every member of the ring except this node.
- A node that has never saved a state has had no peer, so it is the author of all values.

The store doesn't contain the name of the cluster.

A store without keys might prove nothing about the other options either.
"""

from __future__ import annotations

from collections import Counter
from pathlib import Path
from typing import Final, NamedTuple

import lmdb

from cluster.node.node import SAVED_STATE, SavedState, decode_saved_state
from cluster.protocol.records.versions import node_of_actor
from cluster.protocol.store.ring import partition_of
from cluster.runtime.options import PARTITIONS_MAX
from cluster.runtime.storage.data_file import (
    classify_lmdb_error,
    open_lmdb_and_tables,
    try_verify_file,
)
from cluster.runtime.storage.datadir import DATA_FILE, IDENTITY_FILE, NodeIdentity, StoreError
from cluster.runtime.storage.layout import decode_record, meta_key, strip_checksum

_PARTITION_COUNTS: Final = tuple(1 << power for power in range(PARTITIONS_MAX.bit_length()))
_NO_STATE: Final = SavedState(records=(), ring=(), complete=())


class _Evidence(NamedTuple):
    records_by_count: Counter[int]
    """For each number of partitions, the number of records that a node would find."""
    writer_names: set[str]
    """The names under which this node has written records."""
    state: SavedState


def verify_options_against_store(path: Path, expected: NodeIdentity) -> None:
    """Raise `StoreError` if the store in a locked directory contradicts the name or the partitions."""
    if not try_verify_file(path, f"{IDENTITY_FILE} is missing"):
        return
    evidence = _read_evidence(path)
    _check_name(path, expected.name, evidence)
    _check_partitions(path, expected.partitions, evidence)


def _read_evidence(path: Path) -> _Evidence:
    records_by_count: Counter[int] = Counter()
    writer_names: set[str] = set()
    authors: set[str] = set()
    env, records, _, meta = open_lmdb_and_tables(path)
    try:
        with env, env.begin() as txn:
            for db_key, stored in txn.cursor(records):
                row = decode_record(stored)
                if row is None:
                    continue
                partition = int.from_bytes(db_key[:2], "big")
                for count in _PARTITION_COUNTS:
                    if partition_of(row.key, count) == partition:
                        records_by_count[count] += 1
                if row.record.local_actor:
                    writer_names.add(node_of_actor(row.record.local_actor))
                authors.update(node_of_actor(each.actor) for each in row.record.versions.siblings)
            stored_state = txn.get(meta_key(SAVED_STATE), db=meta)
    except lmdb.Error as error:
        raise classify_lmdb_error(path, error) from None
    if stored_state is None:
        return _Evidence(records_by_count, writer_names or authors, _NO_STATE)
    blob = strip_checksum(stored_state)
    state = decode_saved_state(blob) if blob else None
    return _Evidence(records_by_count, writer_names, state or _NO_STATE)


def _check_name(path: Path, name: str, evidence: _Evidence) -> None:
    state = evidence.state
    peers = {record.name for record in state.records}
    own_names = set(evidence.writer_names)
    # Under `single`, the ring has only the master, which an empty follower might not have met.
    if len(state.ring) > 1 or evidence.records_by_count:
        own_names.update(member for member in state.ring if member not in peers)
    if name in own_names or not (own_names or name in peers):
        return
    if len(own_names) == 1:
        (owner,) = own_names
        problem = f"belongs to node {owner}, not {name}. To serve its data, use --name {owner}"
    else:
        problem = f"doesn't belong to node {name}. To serve its data, use its earlier --name"
    alternative = f"If {name} is a different node, give it its own --data directory."
    raise StoreError(f"{_subject(path)} {problem}. {alternative}", kind="other-node")


def _check_partitions(path: Path, partitions: int, evidence: _Evidence) -> None:
    counts = _possible_counts(evidence)
    if partitions in counts:
        return
    if len(counts) == 1:
        found, option = str(counts[0]), f"--partitions {counts[0]}"
    else:
        found, option = f"between {counts[0]} and {counts[-1]}", "the cluster's --partitions"
    raise StoreError(
        f"{_subject(path)} was created with {found} partitions, not {partitions}. Use {option}, "
        "because the number can't be changed for existing data.",
        kind="other-partitions",
    )


def _possible_counts(evidence: _Evidence) -> list[int]:
    """Return the numbers of partitions that fit the most records, in ascending order.

    No number fits all records if an earlier release has run the directory with a wrong one. The saved
    state can be from that run, so it only narrows the choice.
    """
    found = evidence.records_by_count
    most = max(found.values(), default=0)
    counts = [count for count in _PARTITION_COUNTS if found[count] == most]
    listed = set(evidence.state.complete)
    for _, held in evidence.state.holders:
        listed.update(held)
    highest = max(listed, default=0)
    return [count for count in counts if count > highest] or counts


def _subject(path: Path) -> str:
    return f"{path / IDENTITY_FILE} is missing, but {DATA_FILE} shows that the directory"
