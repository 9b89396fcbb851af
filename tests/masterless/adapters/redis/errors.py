"""A helper that returns the Redis adapter's error for an address that can't be polled."""

from __future__ import annotations

from masterless.adapters.redis.adapter import open_engine
from masterless.adapters.redis.failures import RedisError


async def first_error(address: str) -> RedisError:
    """Poll once, and return the adapter's error."""
    scheme, _, rest = address.partition("://")
    adapter = open_engine(scheme, rest, None)
    try:
        assert not (await adapter.look(100_000)).rows
        assert adapter.failure is not None
        return adapter.failure
    finally:
        await adapter.close()
