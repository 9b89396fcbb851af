"""A journal under one key prefix of etcd."""

from __future__ import annotations

from base64 import b64decode, b64encode

from tests.bench.drills.journals.connection import READ_TIMEOUT_S, TIMEOUT_S, Connection, Values
from tests.bench.drills.json_client import JsonClient


class EtcdConnection(Connection):
    def __init__(self, client: JsonClient, prefix: str) -> None:
        self._client, self._prefix = client, prefix

    def write(self, values: Values, padding: str) -> None:
        pairs = {f"{self._prefix}/{number}": value for number, value in values.items()}
        pairs["padding"] = padding
        puts = [{"request_put": {"key": _encode(k), "value": _encode(v)}} for k, v in pairs.items()]
        self._client.call("POST", "/v3/kv/txn", {"success": puts}, timeout_s=TIMEOUT_S)

    def read(self) -> Values:
        return self._range(is_local=False)

    def read_replica(self) -> Values:
        return self._range(is_local=True)

    def close(self) -> None:
        self._client.close()

    def _range(self, *, is_local: bool) -> Values:
        first, end = _encode(f"{self._prefix}/"), _encode(f"{self._prefix}0")
        request = {"key": first, "range_end": end, "serializable": is_local}
        # A member that is waiting for a quorum at start-up accepts connections, but never responds.
        self._client.call("GET", "/version", timeout_s=TIMEOUT_S)
        reply = self._client.call("POST", "/v3/kv/range", request, timeout_s=READ_TIMEOUT_S)
        return {
            int(b64decode(pair["key"]).rpartition(b"/")[2]): b64decode(pair["value"]).decode()
            for pair in reply.get("kvs", ())
        }


def _encode(text: str) -> str:
    return b64encode(text.encode()).decode()
