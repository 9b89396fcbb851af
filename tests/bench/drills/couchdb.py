"""Fault injection test (drill) for CouchDB: four nodes, and a database with four shard ranges and
three replicas of each range.
"""

from __future__ import annotations

import shutil
from base64 import b64encode
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from itertools import combinations, count
from pathlib import Path
from random import Random
from typing import Any, ClassVar, Final
from urllib.parse import quote

from tests.bench.drills.faults import Fault, targets
from tests.bench.drills.journals.connection import TIMEOUT_S, Connection
from tests.bench.drills.journals.couchdb import RANGES, CouchConnection, document_id
from tests.bench.drills.json_client import JsonClient
from tests.bench.drills.rig import RigError, in_parallel, until
from tests.bench.drills.system import DataStore, Json, Request, Switch
from tests.bench.drills.tls import CA, CERTIFICATE, KEY

PORT: Final = 5984
TLS_PORT: Final = 6984
PASSWORD: Final = "for-drills"
LOCAL: Final = "/_node/_local"
_HEADERS: Final = {"Authorization": f"Basic {b64encode(f'admin:{PASSWORD}'.encode()).decode()}"}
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
port = {port}
[smoosh]
state_dir = {disk}
[log]
level = warning
[admins]
admin = {password}
"""
_TLS_SETTINGS: Final = f"""\
[ssl]
enable = true
port = {{tls_port}}
cert_file = {CERTIFICATE}
key_file = {KEY}
"""
_FOR_EACH_UPDATER: Final = """
    [begin {ok, Db} = couch_db:open_int(mem3:name(Shard), []), sys:ACTION(couch_db:get_pid(Db)) end
     || Shard <- mem3:local_shards(<<"ledger">>)].
"""
"""An Erlang expression that suspends or resumes the processes that write a node's shard files."""


class Drill(DataStore):
    node_count = 4
    detection_s = 3.0
    journals = ("0", "1", "2", "3")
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
        ids = [document_id(f"item{n}", index) for n in range(25) for index in range(RANGES)]
        self._call(1, "POST", "/ledger/_bulk_docs?w=3", {"docs": [{"_id": id_} for id_ in ids]})

    def start(self, node: int) -> None:
        root, home = self._installation(), self.rig.home(node)
        values = {"host": self.rig.host(node), "disk": self.rig.disk(node), "password": PASSWORD}
        (home / "vm.args").write_text(_VM_ARGS.format(name=self.name(node), **values))
        ports = {"port": self.rig.port(node, PORT), "tls_port": self.rig.port(node, TLS_PORT)}
        settings = _SETTINGS + (_TLS_SETTINGS if self.rig.layout.uses_tls else "")
        (home / "local.ini").write_text(settings.format(**values, **ports))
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
        if self.rig.layout.uses_tls:
            endpoints = ",".join(self.rig.endpoint(node, TLS_PORT) for node in nodes)
            return f"couchdbs://admin@{endpoints}?cacert={CA}"
        return "couchdb://admin@" + ",".join(self.rig.endpoint(node, PORT) for node in nodes)

    def name(self, node: int) -> str:
        """Return a node's Erlang name. The shard maps contain it, so it outlasts a new address."""
        return f"c{node}@{self.rig.possible_addresses(self.rig.machine(node))[0]}"

    def shortest_listing(self, node: int) -> tuple[int, ...]:
        if self.rig.layout.shares_hosts:  # CouchDB doesn't report its members' ports.
            return (node, *(other for other in self.rig.nodes if other != node))
        return (node,)

    def connect(self, node: int, journal: str, label: str) -> Connection:
        return CouchConnection(self._http(node), self.name(node), int(journal), label)

    def replica_and_partner(self, candidates: Sequence[int]) -> tuple[int, int]:
        return candidates[0], candidates[1]

    def stall(self, node: int) -> None:
        """Suspend the writes to a node's shard files, as a hung disk would."""
        self._control_updaters(node, "suspend")

    def repair(self, faults: Sequence[Fault]) -> None:
        super().repair(faults)
        for node in targets(faults, "stall"):
            self._control_updaters(node, "resume")

    def requests(self, node: int) -> list[Request]:
        def send(request: Request) -> Request:
            index = int(request.subject)
            try:
                if request.operation == "read":
                    self._call(node, "GET", f"/ledger/{document_id('item7', index)}?r=2")
                else:
                    id_ = document_id(f"write{next(self._writes)}", index)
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
        def has_noticed(node: int) -> bool:
            reachable = {
                self.name(n) for n in self.rig.running() if not self.rig.is_blocked(node, n)
            }
            return {*self._call(node, "GET", "/_membership")["all_nodes"]} <= reachable

        # Each login reads `_users`, so it can hang behind a slow link. The only other fault of such
        # a round is a kill, which closes the links at once.
        if targets(faults, "slow"):
            return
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

    def is_readable(self, node: int) -> bool:
        """Return whether a login completes. It waits for the nodes that store `_users`."""
        with closing(self._http(node)) as client:
            try:
                client.call("GET", "/_membership", timeout_s=TIMEOUT_S)
            except RigError:
                return False
        return True

    def blamed(self, reason: Json) -> list[str]:
        return reason["nodes"]

    def _are_all_connected(self) -> bool:
        lists = (self._call(node, "GET", "/_membership").values() for node in self.rig.nodes)
        return all(len(names) == self.node_count for each in lists for names in each)

    def _installation(self) -> Path:
        program = shutil.which("couchdb", path=self.server)
        if program is None:
            raise RigError(f"{self.server} contains no couchdb")
        return Path(program).resolve().parents[1]

    def _control_updaters(self, node: int, action: str) -> None:
        program = next(self._installation().glob("erts-*/bin/erl_call"), "erl_call")
        command = [program, "-R", "-name", self.name(node), "-c", PASSWORD, "-e"]
        reply = self.rig.run(command, stdin=_FOR_EACH_UPDATER.replace("ACTION", action))
        if not reply.startswith("{ok,"):
            raise RigError(f"n{node}: {reply[:300]}")

    def _http(self, node: int) -> JsonClient:
        return JsonClient(self.rig.endpoint(node, PORT), _HEADERS)

    def _call(self, node: int, method: str, path: str, body: object = None) -> Any:
        with closing(self._http(node)) as client:
            return client.call(method, path, body, timeout_s=10)
