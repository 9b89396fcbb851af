"""The keys and values in the LMDB tables.

LMDB limits keys to 511 bytes, but a masterless key can have 1,024. Each record is therefore stored
under its partition and the hash of its key, and the value contains the full key. Scans run in hash
order, which is sufficient because the last key of a page determines where the next page starts.

LMDB has no checksums, so every value is prefixed with one. A value with a wrong checksum is treated
as absent.
"""

from __future__ import annotations

from hashlib import blake2b
from typing import Final
from zlib import crc32

import msgspec
from msgspec import Struct

from cluster.protocol.records.versions import POSITION_BYTES, Record, scan_position
from cluster.util.undecodable import UNDECODABLE
from cluster.values.members import NodeId

Table = dict[bytes, bytes | None]
"""Pending writes to one table, by database key. A value of None deletes the key."""


class StoredRecord(Struct, frozen=True, array_like=True, gc=False):
    key: bytes
    record: Record

    @property
    def is_tombstone(self) -> bool:
        return all(sibling.value is None for sibling in self.record.versions.siblings)


class StoredHint(Struct, frozen=True, array_like=True):
    target: NodeId
    partition: int
    key: bytes
    at: int


FORMAT: Final = 2
"""Current version of the storage format. Format 1 had no checksums."""
CHECKSUM_BYTES: Final = 4

encode = msgspec.msgpack.Encoder().encode
decode_row = msgspec.msgpack.Decoder(StoredRecord).decode
decode_hint = msgspec.msgpack.Decoder(StoredHint).decode


def add_checksum(blob: bytes) -> bytes:
    return crc32(blob).to_bytes(CHECKSUM_BYTES, "big") + blob


def strip_checksum(stored: bytes) -> bytes | None:
    """Verify and remove the checksum of a stored value. Return None if the checksum is wrong."""
    blob = stored[CHECKSUM_BYTES:]
    return blob if stored[:CHECKSUM_BYTES] == crc32(blob).to_bytes(CHECKSUM_BYTES, "big") else None


def decode_record(stored: bytes) -> StoredRecord | None:
    """Decode a stored record, or return None if it is corrupt."""
    blob = strip_checksum(stored)
    try:
        return None if blob is None else decode_row(blob)
    except UNDECODABLE:
        return None


def read_hint(stored: bytes) -> StoredHint | None:
    """Decode a stored hint, or return None if it is corrupt."""
    blob = strip_checksum(stored)
    try:
        return None if blob is None else decode_hint(blob)
    except UNDECODABLE:
        return None


def record_key(partition: int, key: bytes) -> bytes:
    return partition.to_bytes(2, "big") + scan_position(key)


def hint_key(target: str, partition: int, key: bytes) -> bytes:
    owner = target.encode()
    encoded = len(owner).to_bytes(2, "big") + owner + partition.to_bytes(2, "big") + key
    return blake2b(encoded, digest_size=POSITION_BYTES).digest()


def meta_key(name: str) -> bytes:
    return blake2b(name.encode(), digest_size=POSITION_BYTES).digest()
