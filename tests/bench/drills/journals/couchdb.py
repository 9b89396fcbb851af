"""A journal in one shard range of the CouchDB database `ledger`, with one document per value."""

from __future__ import annotations

from itertools import count
from typing import Any, Final
from urllib.parse import quote
from zlib import crc32

from tests.bench.drills.journals.connection import READ_TIMEOUT_S, TIMEOUT_S, Connection, Values
from tests.bench.drills.json_client import JsonClient
from tests.bench.drills.rig import RigError

RANGES: Final = 4
_PAGE_ROWS: Final = 2_000


def document_id(prefix: str, index: int) -> str:
    """Return a document ID that hashes to the shard range with the given index."""
    ids = (f"{prefix}-{number}" for number in count())
    return next(id_ for id_ in ids if crc32(id_.encode()) * RANGES >> 32 == index)


class CouchConnection(Connection):
    def __init__(self, client: JsonClient, node_name: str, index: int, label: str) -> None:
        self._client, self._node_name, self._index = client, node_name, index
        self._prefix = f"journal-{label}-{index}"

    def write(self, values: Values, padding: str) -> None:
        documents = [
            {"_id": document_id(f"{self._prefix}-{n}", self._index), "number": n, "value": value}
            for n, value in values.items()
        ]
        padding_id = document_id(f"padding-{self._prefix}-{min(values)}", self._index)
        body = {"docs": [*documents, {"_id": padding_id, "value": padding}]}
        results = self._client.call("POST", "/ledger/_bulk_docs?w=2", body, timeout_s=TIMEOUT_S)
        if not all(result.get("ok") for result in results):
            raise RigError(str(results)[:200])

    def read(self) -> Values:
        """Merge the reachable replicas, as a quorum read of each document would. The clustered
        `_all_docs` can't be used, because it reads only one replica.
        """
        path, owners = self._shard()
        merged: dict[int, str] = {}
        for owner in set(owners).intersection(self._get("/_membership")["all_nodes"]):
            merged.update(self._read_shard(owner, path))
        return merged

    def read_replica(self) -> Values | None:
        path, owners = self._shard()
        return self._read_shard("_local", path) if self._node_name in owners else None

    def close(self) -> None:
        self._client.close()

    def _shard(self) -> tuple[str, list[str]]:
        """Return the URL path and the owners of the journal's shard."""
        shard_map = self._get("/_node/_local/_dbs/ledger")
        name, owners = sorted(shard_map["by_range"].items())[self._index]
        suffix = bytes(shard_map["shard_suffix"]).decode()
        return quote(f"shards/{name}/ledger{suffix}", safe=""), owners

    def _read_shard(self, node_name: str, path: str) -> Values:
        """Read the journal in pages, because one request would time out after heavy writes."""
        query = f"include_docs=true&limit={_PAGE_ROWS}&endkey=%22{self._prefix}-z%22"
        rows, start = [], f"{self._prefix}-"
        while True:
            page = self._get(f"/_node/{node_name}/{path}/_all_docs?{query}&startkey=%22{start}%22")
            rows += page["rows"]
            if len(page["rows"]) < _PAGE_ROWS:
                break
            start = rows[-1]["id"]
        if any(row["doc"] is None for row in rows):
            raise RigError(f"{node_name} lists documents that it can't read")
        return {row["doc"]["number"]: row["doc"]["value"] for row in rows}

    def _get(self, path: str) -> Any:
        return self._client.call("GET", path, timeout_s=READ_TIMEOUT_S)
