"""Erlang's portable hash function, `erlang:phash2`, for binaries such as Elixir strings.

The runtime hashes a binary with Bob Jenkins's public-domain `lookup2` function. OTP guarantees the
same result on every release and architecture.
"""

from __future__ import annotations

from struct import iter_unpack, unpack
from typing import Final

LIBRING_RANGE: Final = 2**32 - 1
"""Number of positions on a libring ring."""
_MASK: Final = 2**32 - 1
_GOLDEN_RATIO: Final = 0x9E3779B9
_BINARY_SEED: Final = 13 * _GOLDEN_RATIO & _MASK
_BLOCK_BYTES: Final = 12
_SHIFTS: Final = ((13, 8, 13), (12, 16, 5), (3, 10, 15))


def libring_position(key: bytes) -> int:
    """Return the position of a string key on a libring ring."""
    return _hash_binary(key) % LIBRING_RANGE


def _hash_binary(data: bytes) -> int:
    if not data:
        return _BINARY_SEED
    a, b, c = _GOLDEN_RATIO, _GOLDEN_RATIO, _BINARY_SEED
    tail_at = len(data) - len(data) % _BLOCK_BYTES
    for first, second, third in iter_unpack("<3I", data[:tail_at]):
        a, b, c = _jenkins_mix(a + first, b + second, c + third)
    first, second, third = unpack("<3I", data[tail_at:].ljust(_BLOCK_BYTES, b"\0"))
    # The lowest byte of the third word is reserved for the length.
    return _jenkins_mix(a + first, b + second, c + len(data) + (third << 8))[2]


def _jenkins_mix(a: int, b: int, c: int) -> tuple[int, int, int]:
    c &= _MASK
    for right_c, left_a, right_b in _SHIFTS:
        a = ((a - b - c) ^ (c >> right_c)) & _MASK
        b = ((b - c - a) ^ (a << left_a)) & _MASK
        c = ((c - a - b) ^ (b >> right_b)) & _MASK
    return a, b, c
