"""A mock CouchDB cluster on loopback. Its responses are based on those of CouchDB 3.3.1."""

from __future__ import annotations

import asyncio
import json
import ssl
from base64 import b64encode
from collections.abc import AsyncGenerator, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from time import monotonic
from typing import Any, Final
from urllib.parse import unquote

import pytest
from aiohttp import web

from cluster.values.members import NodeId
from tests.support.loopback import free_port

RECORDED: Final = json.loads(Path(__file__).with_name("replies.json").read_text("utf-8"))
PASSWORD: Final = "for-tests"
C1, C2, C3, C4, C5 = (NodeId(f"c{n}@127.0.0.{10 + n}") for n in range(1, 6))
Document = dict[str, Any]


def shard_map(name: str, by_range: Mapping[str, Sequence[str]], **fields: object) -> Document:
    """Build a shard map document for the database `name` with the owners in `by_range`. A map
    recorded from real CouchDB is the template.
    """
    nodes = {node for owners in by_range.values() for node in owners}
    by_node = {
        node: [r for r, owners in by_range.items() if node in owners] for node in sorted(nodes)
    }
    sections = {"_id": name, "changelog": [], "by_range": by_range, "by_node": by_node}
    return RECORDED["shard_map"] | sections | fields


@dataclass
class FakeNode:
    name: NodeId
    members: set[NodeId]
    connected: set[NodeId]
    status: str = "ok"
    maps_uuid: str = "first"
    changes: list[Document] = field(default_factory=list[Document])
    """The change feed of the `_dbs` database. An entry's sequence number is its index plus 1."""
    documents: dict[str, int | None] = field(default_factory=dict[str, int | None])
    """The document count by shard range, where it isn't the default of 7. None means that the shard
    file is missing.
    """
    disk: str = ""
    """A suffix for the UUIDs of the shard files. Another value means that the files were replaced."""
    checkpoint: int = 7
    """The update sequence up to which this node's replicas have received their peers' changes."""
    page_size_max: int = 1_000
    """The largest number of shard maps that the node can return before the request times out."""
    version: str = "3.3.1"
    config: dict[str, dict[str, str]] = field(default_factory=dict[str, dict[str, str]])
    """The sections of the configuration that differ from those of the other nodes."""
    splits: list[Document] = field(default_factory=list[Document])
    responses: dict[str, tuple[int, object]] = field(default_factory=dict[str, tuple[int, object]])
    """Response overrides as (status, body). An override applies to each request path that contains
    its dictionary key. A body of bytes replaces the whole HTTP response.
    """
    logins_hang: bool = False
    is_disk_full: bool = False
    packets: int = 0
    """Number of packets that this node has sent to each peer, excluding those that polling causes.
    """
    connected_after: dict[NodeId, int] = field(default_factory=dict[NodeId, int])
    """Number of packets that the node had sent when its current connection to a peer was opened."""
    timeouts: int | None = 0
    """None until the node first collects its statistics."""
    started_at: float = 0.0
    """Start time of the node on the monotonic clock."""
    requests: list[str] = field(default_factory=list[str])
    anonymous_requests: int = 0
    running: asyncio.Event = field(default_factory=asyncio.Event)
    runner: web.ServerRunner | None = None

    def socket_counters(self, peer: NodeId) -> dict[str, int]:
        sent = self.packets + 4 * len(self.requests)  # A login sends 4 packets to peers.
        sent -= self.connected_after.get(peer, 0)
        return {"send_cnt": sent, "send_oct": 100 * sent, "send_pend": 0}

    def reconnect(self, peer: NodeId) -> None:
        """Replace the connection to a peer, so quickly that no poll sees the gap."""
        self.connected_after[peer] = self.packets + 4 * len(self.requests)


class FakeCluster:
    """A mock cluster of four nodes. Its database `quiz` has eight shards with three
    replicas each.
    """

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self.port, self._tls = free_port(), tls
        names = (C1, C2, C3, C4)
        self.nodes = {name: FakeNode(name, {*names}, {*names}) for name in names}
        self.put(RECORDED["shard_map"])

    def address(self, *names: NodeId, user: str = "admin") -> str:
        hosts = ",".join(f"{name.partition('@')[2]}:{self.port}" for name in names or [C1])
        return f"couchdb{'s' if self._tls else ''}://{user}{'@' * bool(user)}{hosts}"

    def put(self, document: Document, names: Iterable[NodeId] = ()) -> None:
        """Store a shard map on the given nodes, or else on all nodes."""
        for name in names or self.nodes:
            self.nodes[name].changes.append(document)

    def split(self, *side: NodeId) -> None:
        for node in self.nodes.values():
            node.connected = {n for n in node.connected if (n in side) == (node.name in side)}

    async def start(self, name: NodeId) -> None:
        node = self.nodes[name]

        async def handle(request: web.BaseRequest) -> web.Response:
            node.requests.append(f"{request.method} {request.raw_path}")
            node.anonymous_requests += "Authorization" not in request.headers
            await node.running.wait()
            if node.logins_hang and "Authorization" in request.headers:
                await asyncio.Event().wait()
            if "since" in request.query and int(request.query["limit"]) > node.page_size_max:
                await asyncio.Event().wait()
            status, body = self._respond(node, request)
            if isinstance(body, bytes):
                request.transport.write(body)
                request.transport.close()
                return web.Response()
            return web.json_response(body, status=status)

        node.running.set()
        node.runner = web.ServerRunner(web.Server(handle, access_log=None), shutdown_timeout=0.01)
        await node.runner.setup()
        await web.TCPSite(
            node.runner, name.partition("@")[2], self.port, ssl_context=self._tls
        ).start()
        up = {name for name, each in self.nodes.items() if each.runner}
        for each in self.nodes.values():
            each.connected = {*up}

    async def kill(self, *names: NodeId, noticed: bool = True) -> None:
        for name in names:
            node = self.nodes[name]
            runner, node.runner = node.runner, None
            node.running.set()
            if runner is not None:
                await runner.cleanup()
            for other in self.nodes.values() if noticed else ():
                other.connected.discard(name)

    async def replace(self, old: NodeId, new: NodeId) -> None:
        """Replace the member `old` with `new` in the `_nodes` database, without changing any shard
        map.
        """
        await self.kill(old)
        former = self.nodes.pop(old)
        self.nodes[new] = FakeNode(new, set(), set(), changes=[*former.changes])
        for node in self.nodes.values():
            node.members = {*self.nodes}
        await self.start(new)

    def _respond(self, node: FakeNode, request: web.BaseRequest) -> tuple[int, object]:
        path = request.raw_path.partition("?")[0]
        logins = {
            f"Basic {b64encode(f'{user}:{PASSWORD}'.encode()).decode()}": user
            for user in ("admin", "reader")
        }
        user = logins.get(request.headers.get("Authorization", ""))
        if user is None and "Authorization" in request.headers:
            return 401, {"error": "unauthorized", "reason": "Name or password is incorrect."}
        for part, response in node.responses.items():
            if part in path:
                return response
        if path == "/":
            return 200, RECORDED["welcome"] | {"version": node.version}
        if path == "/_up":
            return 200 if node.status == "ok" else 404, {"status": node.status}
        if user != "admin":
            return 401, {"error": "unauthorized", "reason": "You are not a server admin."}
        if path == "/_membership":
            return 200, {"all_nodes": sorted(node.connected), "cluster_nodes": sorted(node.members)}
        return self._respond_locally(node, request, path)

    def _respond_locally(
        self, node: FakeNode, request: web.BaseRequest, path: str
    ) -> tuple[int, object]:
        match path.removeprefix("/_node/_local").split("/")[1:]:
            case []:
                return 200, {"name": node.name}
            case ["_system"]:
                peers = {peer: node.socket_counters(peer) for peer in node.connected - {node.name}}
                uptime = int(monotonic() - node.started_at)
                return 200, RECORDED["system"] | {"distribution": peers, "uptime": uptime}
            case ["_stats", "fabric", "worker", "timeouts"]:
                if node.timeouts is None:
                    return 200, None
                return 200, {"value": node.timeouts, "type": "counter"}
            case ["_config", section]:
                return 200, ({"chttpd_auth": {"secret": "shared"}} | node.config).get(section, {})
            case ["_dbs", "_local_docs"]:
                return 200, {"rows": [{"doc": job} for job in node.splits]}
            case ["_dbs"]:
                state = {"uuid": node.maps_uuid, "update_seq": len(node.changes)}
                return 200, RECORDED["copy"] | state
            case ["_dbs", "_changes"]:
                since, limit = int(request.query["since"]), int(request.query["limit"])
                results = [
                    {"seq": seq, "id": doc["_id"], "deleted": "_deleted" in doc, "doc": doc}
                    for seq, doc in enumerate(node.changes[since : since + limit], since + 1)
                ]
                return 200, {"results": results}
            case [shard, *rest]:
                return self._respond_for_copy(node, unquote(shard).split("/")[1], rest)
            case _:
                raise AssertionError(path)

    def _respond_for_copy(self, node: FakeNode, name: str, rest: list[str]) -> tuple[int, object]:
        documents = node.documents.get(name, 7)
        if documents is None:
            return 404, {"error": "not_found", "reason": "Database does not exist."}
        if rest == ["_changes"]:
            return 200, {"results": [{"seq": 7, "id": "ada"}]}
        if rest == ["_local_docs"]:
            entry = {"source_seq": node.checkpoint, "target_uuid": node.name + node.disk}
            sources = (peer.name + peer.disk for peer in self.nodes.values())
            histories = ({uuid: [entry | {"source_uuid": uuid}]} for uuid in sources)
            return 200, {"rows": [{"doc": {"history": history}} for history in histories]}
        # `update_seq` also counts changes to `_security`, so it can be higher than the sequence
        # number of the last document change.
        uuid = node.name + node.disk
        info = RECORDED["copy"] | {"uuid": uuid, "doc_count": documents, "update_seq": 8}
        return 200, info | ({"sizes": {"file": 40_960}} if node.is_disk_full else {})


@asynccontextmanager
async def fake_cluster(tls: ssl.SSLContext | None = None) -> AsyncGenerator[FakeCluster]:
    cluster = FakeCluster(tls)
    try:
        try:
            for name in cluster.nodes:
                await cluster.start(name)
        except OSError as error:
            pytest.skip(f"cannot listen on 127.0.0.11 and the following addresses: {error}")
        yield cluster
    finally:
        await cluster.kill(*cluster.nodes)
