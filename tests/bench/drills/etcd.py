"""Fault injection test (drill) for an etcd cluster of three voting members."""

from __future__ import annotations

import json
import shutil
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from time import sleep
from typing import Any, Final

from tests.bench.drills.faults import Fault, targets
from tests.bench.drills.journals.connection import Connection
from tests.bench.drills.journals.etcd import EtcdConnection
from tests.bench.drills.json_client import JsonClient
from tests.bench.drills.rig import Rig, RigError, in_parallel, until
from tests.bench.drills.system import BACKUP_AGE_S, BeyondRepairError, DataStore, Request, Switch
from tests.bench.drills.tls import CA, CERTIFICATE, KEY

_VALUE: Final = "x" * 20_000
"""A value that is large enough to make etcd's database file grow, so that writing it fails on a
full disk.
"""
_TLS_OPTIONS: Final = (
    f"--cert-file={CERTIFICATE}", f"--key-file={KEY}", f"--peer-cert-file={CERTIFICATE}",
    f"--peer-key-file={KEY}", f"--peer-trusted-ca-file={CA}",
)  # fmt: skip


class Drill(DataStore):
    detection_s = 7.0
    recovery_s = 60.0
    journals = ("keyspace",)
    settings = (
        "etcdctl sends a put and a linearizable get to one member at a time, with a timeout of 4 s. "
        "The election timeout is the default of 1 s."
    )

    def __init__(self, rig: Rig, server: str | None) -> None:
        super().__init__(rig, server)
        self._options: dict[int, Sequence[str]] = {}
        """The additional command-line options of each member."""

    @classmethod
    def is_installed(cls) -> bool:
        return bool(shutil.which("etcd") and shutil.which("etcdctl"))

    def version(self) -> str:
        return f"etcd {self._json(1, 'endpoint', 'status')[0]['Status']['version']}"

    def create(self) -> None:
        self._options.clear()
        for node in self.rig.nodes:
            self.start(node)
        until(lambda: self._etcdctl(1, "put", "constant", "7"), "the first write")

    def start(self, node: int) -> None:
        client = self._url(node, 2379)
        command = [
            self._path("etcd"), *self._identity(node), f"--listen-peer-urls={self._peer_url(node)}",
            f"--listen-client-urls={client}", f"--advertise-client-urls={client}",
            "--auto-compaction-mode=revision", "--auto-compaction-retention=100",
            *self._options.get(node, ()),
        ]  # fmt: skip
        if self.rig.layout.uses_tls:
            command += _TLS_OPTIONS
        self.rig.spawn(node, command)

    def address(self, nodes: Sequence[int]) -> str:
        endpoints = ",".join(self.rig.endpoint(node, 2379) for node in nodes)
        if self.rig.layout.uses_tls:
            return f"etcds://{endpoints}?cacert={CA}"
        return f"etcd://{endpoints}"

    def name(self, node: int) -> str:
        return f"n{node}"

    def connect(self, node: int, journal: str, label: str) -> Connection:
        return EtcdConnection(self._http(node), f"journal/{label}")

    def replica_and_partner(self, candidates: Sequence[int]) -> tuple[int, int]:
        replica = next(node for node in candidates if self.rig.with_neighbours([node]) == (node,))
        return replica, next(node for node in candidates if node != replica)

    def stall(self, node: int) -> None:
        self._move_leader(self._remote_peers(node)[0])
        super().stall(node)

    def slow_down(self, node: int) -> None:
        self._move_leader(self._remote_peers(node)[0])
        super().slow_down(node)

    def restore_old_copy(self, node: int) -> None:
        """Restore the whole cluster from snapshots, but give one member an older snapshot. Raft
        doesn't notice that, whereas a member with an old data directory exits or catches up.
        """
        old, new = self.rig.home(node) / "old.db", self.rig.home(node) / "new.db"
        for value, snapshot in (("outdated", old), ("7", new)):
            self._etcdctl(node, "put", "constant", value)
            sleep(BACKUP_AGE_S)
            self._etcdctl(node, "snapshot", "save", str(snapshot))
        program = shutil.which("etcdutl", path=self.server) or self._path("etcdctl")
        for member in self.rig.nodes:
            self.rig.empty_disk(member)
            snapshot = old if member == node else new
            self.rig.run([program, "snapshot", "restore", snapshot, *self._identity(member)])
        for member in self.rig.nodes:
            self.start(member)

    def requests(self, node: int) -> list[Request]:
        def send(operation: str) -> Request:
            is_read = operation == "read"
            words = ("get", "constant") if is_read else ("put", f"through-{node}", _VALUE)
            try:
                reply = self._etcdctl(node, *words).split()
            except RigError as error:
                return Request(operation, "the keyspace", str(error).rpartition("Error: ")[2])
            is_right = reply == (["constant", "7"] if is_read else ["OK"])
            return Request(operation, "the keyspace", "" if is_right else f"the reply is {reply}")

        return list(in_parallel(send, ("read", "write")).values())

    def switches(self) -> Mapping[str, Switch]:
        def restart(node: int, *options: str) -> None:
            self._options[node] = options
            self.start(node)
            until(lambda: self._etcdctl(node, "get", "constant"), f"n{node} to restart", 20)

        return {
            "quota": Switch(lambda node: restart(node, "--quota-backend-bytes=1"), self.rig.kill),
            "move-leader": Switch(self._move_leader, lambda _: None),
        }

    def is_whole(self) -> bool:
        statuses = [each["Status"] for each in self._json(1, "endpoint", "status", "--cluster")]
        return (
            len(statuses) == self.node_count
            and len({status.get("leader") for status in statuses}) == 1
            and not any(status.get("errors") for status in statuses)
        )

    def is_readable(self, node: int) -> bool:
        """Return whether a member serves clients. A starting member first waits for a quorum."""
        with suppress(RigError), closing(self._http(node)) as client:
            client.call("GET", "/version", timeout_s=3)
            return True
        return False

    def repair(self, faults: Sequence[Fault]) -> None:
        self._options.clear()
        emptied = targets(faults, "empty-disk", "restore")
        if len(emptied) > 1:
            raise BeyondRepairError("most members lost their disks")
        members = [node for node in self.rig.nodes if node not in emptied]
        for node in emptied:
            self.rig.empty_disk(node)
        for node in set(members) - set(self.rig.running()):
            self.start(node)
        if any(fault.switch == "quota" for fault in faults):
            until(lambda: self._etcdctl(members[0], "alarm", "disarm") is not None, "a quorum", 60)
        for node in emptied:
            self._replace(node, members[0])

    def _replace(self, node: int, member: int) -> None:
        """Remove a member that has lost its data, and add it again under a new ID."""

        def entry() -> str | None:
            members = self._json(member, "member", "list")["members"]
            return next((f"{m['ID']:x}" for m in members if url in m["peerURLs"]), None)

        def change(*words: str, is_listed: bool) -> None:
            """Retry a membership change until it succeeds. etcd rejects such changes until its
            members have been connected for 5 s.
            """
            until(
                lambda: bool(entry()) == is_listed or self._etcdctl(member, "member", *words),
                f"member {words[0]}",
                60,
            )

        url = self._peer_url(node)
        until(entry, "the member list", 60)
        change("remove", entry() or "", is_listed=False)
        change("add", f"n{node}", f"--peer-urls={url}", is_listed=True)
        self._options[node] = ("--initial-cluster-state=existing",)

        def has_joined() -> bool:
            # The new member exits if a peer hasn't applied the membership change yet.
            if node not in self.rig.running():
                self.start(node)
            return self.is_readable(node)

        until(has_joined, f"n{node} to join", 60)
        del self._options[node]

    def _move_leader(self, node: int) -> None:
        def is_leader() -> bool:
            status = self._json(node, "endpoint", "status")[0]["Status"]
            own = status["header"]["member_id"]
            if status.get("leader") != own:
                self.rig.run([*self._client(self.rig.nodes), "move-leader", f"{own:x}"])
            return status.get("leader") == own

        until(is_leader, f"n{node} to lead", 30)

    def _identity(self, node: int) -> list[str]:
        members = ",".join(f"n{each}={self._peer_url(each)}" for each in self.rig.nodes)
        return [
            f"--name=n{node}",
            f"--data-dir={self.rig.disk(node)}/data",
            f"--initial-advertise-peer-urls={self._peer_url(node)}",
            f"--initial-cluster={members}",
        ]

    def _url(self, node: int, port: int) -> str:
        scheme = "https" if self.rig.layout.uses_tls else "http"
        return f"{scheme}://{self.rig.endpoint(node, port)}"

    def _peer_url(self, node: int) -> str:
        return self._url(node, 2380)

    def _http(self, node: int) -> JsonClient:
        return JsonClient(self.rig.endpoint(node, 2379), uses_tls=self.rig.layout.uses_tls)

    def _client(self, nodes: Sequence[int]) -> list[str]:
        endpoints = ",".join(self._url(node, 2379) for node in nodes)
        command = [self._path("etcdctl"), f"--endpoints={endpoints}", "--command-timeout=4s"]
        if self.rig.layout.uses_tls:
            command.append(f"--cacert={CA}")
        return command

    def _path(self, program: str) -> str:
        path = shutil.which(program, path=self.server)
        if path is None:
            raise RigError(f"{self.server} contains no {program}")
        return path

    def _etcdctl(self, node: int, *words: str) -> str:
        return self.rig.run([*self._client([node]), *words], timeout_s=20)

    def _json(self, node: int, *words: str) -> Any:
        return json.loads(self._etcdctl(node, *words, "--write-out=json"))
