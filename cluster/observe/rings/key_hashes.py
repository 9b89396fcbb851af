"""The hash functions with which external systems place keys on their rings.

A recording stores only the name of a ring's function, so a name must never change its meaning.
"""

from __future__ import annotations

import zlib
from collections.abc import Callable
from typing import Final, NamedTuple

from cluster.observe.rings.murmur3 import cassandra_token, invalid_key_reason, lacks_cql_type_prefix
from cluster.observe.rings.phash2 import libring_position
from cluster.util.errors import ErrorText


class KeyHash(NamedTuple):
    """A function that maps a key to a position on a ring."""

    label: str
    """Display name of the function, such as "CRC-32"."""
    position: Callable[[bytes], int]
    """Returns the position of a key, given as the UTF-8 encoding of the text that the user typed."""
    rejects: Callable[[bytes], str] = lambda _key: ""
    """Returns a clause that says why the system rejects a key, or an empty string if it doesn't."""
    assumes_text: Callable[[bytes], bool] = lambda _key: False
    """Returns whether a key is hashed as text although the system also has other key types."""


def couchdb_partitioned_hash(document_id: bytes) -> int:
    """Return the position of a document in a partitioned CouchDB database."""
    is_design = document_id.startswith(b"_design/")
    return zlib.crc32(document_id if is_design else document_id.partition(b":")[0])


def document_id_error(document_id: bytes) -> ErrorText:
    """Return the reason why CouchDB rejects a document id, or an empty string if it is valid."""
    if not document_id:
        return "a document id can't be empty"
    prefix, _, name = document_id.partition(b"/")
    if document_id.startswith(b"_") and not (prefix in (b"_design", b"_local") and name):
        return "only _design/NAME and _local/NAME can start with an underscore"
    return ""


def partitioned_doc_id_error(document_id: bytes) -> ErrorText:
    """Return the reason why a partitioned CouchDB database rejects a document id, or an empty string
    if it is valid.
    """
    partition, _, name = document_id.partition(b":")
    if document_id.startswith(b"_") or (partition and name):
        return document_id_error(document_id)
    return "a document id in a partitioned database has the form PARTITION:ID"


KEY_HASHES: Final[dict[str, KeyHash]] = {
    "crc32": KeyHash("CRC-32", zlib.crc32),
    "crc32-partition": KeyHash(
        "CRC-32 of the partition", couchdb_partitioned_hash, partitioned_doc_id_error
    ),
    "murmur3": KeyHash("Murmur3", cassandra_token, invalid_key_reason, lacks_cql_type_prefix),
    "phash2": KeyHash("erlang:phash2", libring_position),
}
"""The known functions, by the name that `RingLayout.hash_function` contains."""
