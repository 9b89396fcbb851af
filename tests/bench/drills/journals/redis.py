"""A journal in one hash of Redis Cluster."""

from __future__ import annotations

from tests.bench.drills.journals.connection import Connection, Values
from tests.bench.drills.redis_client import RedisClient


class RedisConnection(Connection):
    def __init__(self, client: RedisClient, endpoint: str, key: str) -> None:
        self._client, self._endpoint, self._key = client, endpoint, key

    def write(self, values: Values, padding: str) -> None:
        fields = [word for item in values.items() for word in item]
        self._client.send(self._endpoint, ("HSET", self._key, -1, padding, *fields))

    def read(self) -> Values:
        return _decode(self._client.send(self._endpoint, ("HGETALL", self._key)))

    def read_replica(self) -> Values | None:
        commands = ("READONLY",), ("HGETALL", self._key), ("READWRITE",)
        _, reply, _ = self._client.exchange(self._endpoint, *commands)
        return _decode(reply) if isinstance(reply, list) else None

    def close(self) -> None:
        """Leave the connections in the client's pools."""


def _decode(reply: list[str]) -> Values:
    return dict(zip(map(int, reply[::2]), reply[1::2], strict=True))
