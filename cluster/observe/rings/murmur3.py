"""The token that Cassandra's Murmur3Partitioner computes for a partition key.

The token is the first half of the 128-bit MurmurHash3. Cassandra's version differs from the
reference implementation, because it treats the bytes of the last, incomplete block as signed.

A key is text unless it starts with a CQL type hint, as in `(int)42`. A composite key has a type hint
for each component, as in `(text)berlin,(int)42`. Text that starts with a word in parentheses needs
the hint `(text)`.
"""

from __future__ import annotations

import re
import struct
from typing import Final
from uuid import UUID

from cluster.util.errors import ErrorText

LOWEST_TOKEN: Final = -(2**63)
HIGHEST_TOKEN: Final = 2**63 - 1
_MASK: Final = 2**64 - 1
_C1: Final = 0x87C37B91114253D5
_C2: Final = 0x4CF5AD432745937F
_INTEGER_BYTES: Final = {"tinyint": 1, "smallint": 2, "int": 4, "bigint": 8}
_TEXT_TYPES: Final = ("text", "varchar", "ascii")
_TYPES: Final = (*_TEXT_TYPES, *_INTEGER_BYTES, "uuid", "timeuuid", "blob")
_HINT: Final = re.compile(rb"(?:^|, *)\(([A-Za-z]+)\)")
KEY_BYTES_MAX: Final = 65_535
"""Cassandra's limit on the size of a partition key."""


def cassandra_token(key: bytes) -> int:
    """Return the Cassandra token of a key that the user entered. An invalid key is hashed as text,
    so check it with `invalid_key_reason` first.
    """
    try:
        return token(_serialize_key(key))
    except ValueError:
        return token(key)


def lacks_cql_type_prefix(key: bytes) -> bool:
    return _HINT.match(key) is None


def invalid_key_reason(key: bytes) -> ErrorText:
    """Return the reason why `key` is not a valid partition key, or an empty string if it is valid."""
    try:
        _serialize_key(key)
    except ValueError as error:
        return str(error)
    return ""


def _serialize_key(key: bytes) -> bytes:
    """Return a key in Cassandra's binary format. Raises ValueError if the key is invalid."""
    if len(key) > KEY_BYTES_MAX:
        raise ValueError(f"a partition key can be at most {KEY_BYTES_MAX:,} bytes long")
    before, *parts = _HINT.split(key)
    if before and parts:
        raise ValueError("each component of a composite key needs a type hint, such as (text)")
    kinds = [kind.decode().lower() for kind in parts[::2]]
    values = list(map(_serialize_typed_value, kinds, parts[1::2])) or [key]
    if len(values) > 1:
        return b"".join(len(value).to_bytes(2) + value + b"\0" for value in values)
    if not values[0]:
        raise ValueError("a partition key cannot be empty")
    return values[0]


def _serialize_typed_value(cql_type: str, value: bytes) -> bytes:
    if cql_type not in _TYPES:
        raise ValueError(
            f"the type hint ({cql_type}) is not supported; use one of {', '.join(_TYPES)}"
        )
    if cql_type in _TEXT_TYPES:
        return value
    try:
        if cql_type in _INTEGER_BYTES:
            return int(value).to_bytes(_INTEGER_BYTES[cql_type], signed=True)
        text = value.decode().strip()
        return (
            bytes.fromhex(text.lower().removeprefix("0x"))
            if cql_type == "blob"
            else UUID(text).bytes
        )
    except (ValueError, OverflowError):
        raise ValueError(f"the value after ({cql_type}) is not valid for that type") from None


def token(data: bytes) -> int:
    """Return the token of a serialized partition key."""
    if not data:
        return LOWEST_TOKEN
    whole = len(data) // 16 * 16
    h1 = h2 = 0
    for k1, k2 in struct.iter_unpack("<QQ", data[:whole]):
        h1 = ((_rotate_left(h1 ^ _mix_block(k1, _C1, 31, _C2), 27) + h2) * 5 + 0x52DCE729) & _MASK
        h2 = ((_rotate_left(h2 ^ _mix_block(k2, _C2, 33, _C1), 31) + h1) * 5 + 0x38495AB5) & _MASK
    tail = [0, 0]
    for index, (byte,) in enumerate(struct.iter_unpack("b", data[whole:])):
        tail[index // 8] ^= byte << index % 8 * 8
    h1 ^= _mix_block(tail[0], _C1, 31, _C2) ^ len(data)
    h2 ^= _mix_block(tail[1], _C2, 33, _C1) ^ len(data)
    h1 = (h1 + h2) & _MASK
    h2 = (h1 + h2) & _MASK
    unsigned = (_avalanche_mix(h1) + _avalanche_mix(h2)) & _MASK
    signed = unsigned - 2**64 if unsigned > HIGHEST_TOKEN else unsigned
    return HIGHEST_TOKEN if signed == LOWEST_TOKEN else signed


def _rotate_left(value: int, bits: int) -> int:
    return (value << bits | value >> 64 - bits) & _MASK


def _mix_block(value: int, multiplier_1: int, rotation_bits: int, multiplier_2: int) -> int:
    return _rotate_left(value * multiplier_1 & _MASK, rotation_bits) * multiplier_2 & _MASK


def _avalanche_mix(value: int) -> int:
    for factor in (0xFF51AFD7ED558CCD, 0xC4CEB9FE1A85EC53):
        value = (value ^ value >> 33) * factor & _MASK
    return value ^ value >> 33
