"""Fault injection test (drill) for CouchDB: four nodes, and a database with four shard ranges and
three replicas of each range.
"""

from __future__ import annotations

import json
import shutil
from base64 import b64encode
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException
from itertools import combinations, count
from pathlib import Path
from random import Random
from typing import Any, ClassVar, Final
from urllib.parse import quote
from zlib import crc32

from tests.bench.drills.faults import Fault
from tests.bench.drills.rig import RigError, in_parallel, until
from tests.bench.drills.system import Json, Request, Switch, System

PORT: Final = 5984
PASSWORD: Final = "for-drills"
RANGES: Final = 4
LOCAL: Final = "/_node/_local"
_HEADERS: Final = {
    "Authorization": f"Basic {b64encode(f'admin:{PASSWORD}'.encode()).decode()}",
    "Content-Type": "application/json",
}
_VALUE: Final = Random(1).randbytes(5_000).hex()
"""A value that exceeds a disk block after compression, so that a full disk rejects the first write."""
_VM_ARGS: Final = """\
-name {name}
-setcookie {password}
-start_epmd false
-kernel net_ticktime 8
-kernel net_setuptime 3
-kernel prevent_overlapping_partitions false
-kernel error_logger silent
+S 1:1 +SDio 4 +sbwt none +sbwtdcpu none +sbwtdio none
+Bd -noinput
"""
_SETTINGS: Final = """\
[couchdb]
database_dir = {disk}
view_index_dir = {disk}
[cluster]
reconnect_interval_sec = 2
[mem3]
sync_delay = 1000
[chttpd]
bind_address = {host}
[smoosh]
state_dir = {disk}
[log]
level = warning
[admins]
admin = {password}
"""


def _document_id(prefix: str, index: int) -> str:
    """Return a document ID that hashes to the shard range with the given index."""
    ids = (f"{prefix}-{number}" for number in count())
    return next(id_ for id_ in ids if crc32(id_.encode()) * RANGES >> 32 == index)


class Drill(System):
    node_count = 4
    detection_s = 3.0
    settings = (
        "Plain HTTP reads and writes a document in each range with r=2 and w=2, and 202 counts as a "
        "failure. net_ticktime is 8 s, net_setuptime 3 s, reconnect_interval_sec 2 s and sync_delay 1 s."
    )
    status_environment: ClassVar[Mapping[str, str]] = {"COUCHDB_PASSWORD": PASSWORD}
    _writes = count()

    @classmethod
    def is_installed(cls) -> bool:
        return bool(shutil.which("couchdb"))

    def version(self) -> str:
        return f"CouchDB {self._call(1, 'GET', '/')['version']}"

    def create(self) -> None:
        in_parallel(self.start, self.rig.nodes)
        for node in self.rig.nodes[1:]:
            self._call(1, "PUT", f"{LOCAL}/_nodes/{self.name(node)}", {})
        until(self._are_all_connected, "the nodes to connect")
        for database in ("_users", "_replicator", f"ledger?q={RANGES}&n=3"):
            self._call(1, "PUT", f"/{database}")
        ids = [_document_id(f"item{n}", index) for n in range(25) for index in range(RANGES)]
        self._call(1, "POST", "/ledger/_bulk_docs?w=3", {"docs": [{"_id": id_} for id_ in ids]})

    def start(self, node: int) -> None:
        program = shutil.which("couchdb", path=self.server)
        if program is None:
            raise RigError(f"{self.server} contains no couchdb")
        root, home = Path(program).resolve().parents[1], self.rig.home(node)
        values = {"host": self.rig.host(node), "disk": self.rig.disk(node), "password": PASSWORD}
        (home / "vm.args").write_text(_VM_ARGS.format(name=self.name(node), **values))
        (home / "local.ini").write_text(_SETTINGS.format(**values))
        environment = {
            "HOME": str(home),
            "ERL_CRASH_DUMP": "/dev/null",
            "COUCHDB_ARGS_FILE": str(home / "vm.args"),
            "COUCHDB_INI_FILES": f"{root}/etc/default.ini {home}/local.ini",
        }
        self.rig.run([next(root.glob("erts-*/bin/epmd")), "-daemon"], on=node)
        self.rig.spawn(node, [root / "bin/couchdb"], environment)
        until(lambda: self._call(node, "GET", "/_membership"), f"n{node} to start")

    def address(self, nodes: Sequence[int]) -> str:
        return "couchdb://admin@" + ",".join(map(self.rig.host, nodes))

    def name(self, node: int) -> str:
        return f"c{node}@{self.rig.host(node)}"

    def requests(self, node: int) -> list[Request]:
        def send(request: Request) -> Request:
            index = int(request.subject)
            try:
                if request.operation == "read":
                    self._call(node, "GET", f"/ledger/{_document_id('item7', index)}?r=2")
                else:
                    id_ = _document_id(f"write{next(self._writes)}", index)
                    self._call(node, "PUT", f"/ledger/{id_}?w=2", {"value": _VALUE})
            except RigError as error:
                return request._replace(error=str(error))
            return request

        planned = [Request(kind, str(n)) for kind in ("read", "write") for n in range(RANGES)]
        return list(in_parallel(send, planned).values())

    def switches(self) -> Mapping[str, Switch]:
        def mode(value: str) -> Switch:
            path = f"{LOCAL}/_config/couchdb/maintenance_mode"
            return Switch(
                lambda node: self._call(node, "PUT", path, value),
                lambda node: self._call(node, "PUT", path, "false"),
            )

        return {"maintenance": mode("true"), "nolb": mode("nolb")}

    def await_detection(self, faults: Sequence[Fault]) -> None:
        def is_cut(first: int, second: int) -> bool:
            return any(
                {first, second} == {*fault.nodes}
                if fault.kind == "link"
                else fault.kind == "split" and (first in fault.nodes) != (second in fault.nodes)
                for fault in faults
            )

        def has_noticed(node: int) -> bool:
            reachable = {self.name(n) for n in self.rig.running() if not is_cut(node, n)}
            return {*self._call(node, "GET", "/_membership")["all_nodes"]} <= reachable

        until(lambda: all(map(has_noticed, self.rig.running())), "the links to close", 60)

    def is_whole(self) -> bool:
        if not self._are_all_connected():
            # Before CouchDB 3.3, a node reconnects to a peer only when it receives a request for
            # that peer, so send such requests.
            for node, peer in combinations(self.rig.nodes, 2):
                with suppress(RigError):
                    self._call(node, "GET", f"/_node/{self.name(peer)}/_system")
            return False
        for database in ("_users", "_replicator", "ledger"):
            maps = [self._call(n, "GET", f"{LOCAL}/_dbs/{database}") for n in self.rig.nodes]
            file = database + bytes(maps[0]["shard_suffix"]).decode()
            for name, owners in maps[0]["by_range"].items():
                path = quote(f"shards/{name}/{file}", safe="")
                with suppress(RigError):
                    copies = [self._call(1, "GET", f"/_node/{n}/{path}") for n in owners]
                    if len({copy["doc_count"] for copy in copies}) == 1:
                        continue
                # Trigger the shard synchronization manually. CouchDB abandons its automatic
                # synchronization if a node connects before it has finished starting.
                with suppress(RigError):  # `_call` treats the normal response, 202, as an error.
                    self._call(1, "POST", f"/{database}/_sync_shards", {})
                return False
        return True

    def blamed(self, reason: Json) -> list[str]:
        return reason["nodes"]

    def _are_all_connected(self) -> bool:
        lists = (self._call(node, "GET", "/_membership").values() for node in self.rig.nodes)
        return all(len(names) == self.node_count for each in lists for names in each)

    def _call(self, node: int, method: str, path: str, body: object = None) -> Any:
        """Send a request, and return the decoded response. Raises RigError unless it succeeds."""
        content = None if body is None else json.dumps(body)
        try:
            with closing(HTTPConnection(self.rig.host(node), PORT, timeout=10)) as connection:
                connection.request(method, path, content, _HEADERS)
                response = connection.getresponse()
                text = response.read().decode()
        except (OSError, HTTPException) as error:
            raise RigError(f"{method} {path}: {error!r}") from None
        if response.status not in (200, 201):
            raise RigError(f"{method} {path}: HTTP {response.status} {text[:200].strip()}")
        return json.loads(text)
