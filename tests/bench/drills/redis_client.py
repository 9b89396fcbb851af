"""The Redis client of the drills. It reuses its connections, because a burst of TLS handshakes can
delay a busy server for longer than the shortened node timeout.
"""

from __future__ import annotations

from typing import Any

import redis
from redis.exceptions import MovedError, RedisError, ResponseError

from tests.bench.drills.journals.connection import TIMEOUT_S
from tests.bench.drills.rig import RigError
from tests.bench.drills.tls import CA, CERTIFICATE, KEY

Words = tuple[object, ...]


class RedisClient:
    def __init__(self, *, uses_tls: bool) -> None:
        self._pools: dict[str, Any] = {}
        self._options: dict[str, Any] = {"protocol": 2, "decode_responses": True}
        self._options |= {"socket_timeout": TIMEOUT_S, "socket_connect_timeout": TIMEOUT_S}
        if uses_tls:
            self._options["connection_class"] = redis.SSLConnection
            self._options |= {"ssl_ca_certs": CA, "ssl_certfile": CERTIFICATE, "ssl_keyfile": KEY}

    def send(self, endpoint: str, *commands: Words) -> Any:
        """Send commands for one slot, following redirections, and return the last reply."""
        for _ in range(3):
            replies = self.exchange(endpoint, *commands)
            error = next((reply for reply in replies if isinstance(reply, ResponseError)), None)
            if error is None:
                return replies[-1]
            if not isinstance(error, MovedError):
                raise RigError(str(error))
            endpoint = f"{error.host}:{error.port}"
        raise RigError("too many redirections")

    def exchange(self, endpoint: str, *commands: Words) -> list[Any]:
        """Send commands to one node, and return its replies, including the errors."""
        if endpoint not in self._pools:
            host, port = endpoint.split(":")
            self._pools[endpoint] = redis.ConnectionPool(host=host, port=int(port), **self._options)
        pool, connection = self._pools[endpoint], None
        try:
            connection = pool.get_connection()
            connection.send_packed_command(connection.pack_commands(commands))
            return [_read_reply(connection) for _ in commands]
        except (RedisError, OSError) as error:
            if connection is not None:
                connection.disconnect()
            raise RigError(f"{endpoint}: {error}") from None
        finally:
            if connection is not None:
                pool.release(connection)


def _read_reply(connection: Any) -> Any:
    try:
        return connection.read_response()
    except ResponseError as error:
        return error
