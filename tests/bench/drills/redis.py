"""Fault injection test (drill) for Redis Cluster and Valkey: three masters with one
replica each.
"""

from __future__ import annotations

import shutil
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache
from typing import Final

from tests.bench.drills.faults import LAGS, MOVES, Fault, targets
from tests.bench.drills.journals.connection import Connection
from tests.bench.drills.journals.redis import RedisConnection
from tests.bench.drills.redis_client import RedisClient
from tests.bench.drills.rig import RigError, in_parallel, until
from tests.bench.drills.system import BeyondRepairError, DataStore, Request, Switch
from tests.bench.drills.tls import CA, CERTIFICATE, KEY

PORT: Final = 6379
TAGS: Final = ("b", "c", "a")
"""One hash tag for the slot range of each master."""
_VALUE: Final = "x" * 5_000
"""A value that is larger than a disk block, so that a full disk rejects the first write."""
_CONFIGURATION: Final = """\
bind {host}
port {port}
protected-mode no
dir {disk}
save ""
appendonly yes
appendfsync everysec
cluster-enabled yes
cluster-node-timeout 2000
repl-ping-replica-period 1
repl-timeout 4
repl-diskless-sync-delay 0
"""
_TLS_CONFIGURATION: Final = f"""\
port 0
tls-port {{port}}
tls-cluster yes
tls-replication yes
tls-ca-cert-file {CA}
tls-cert-file {CERTIFICATE}
tls-key-file {KEY}
"""
_SHARDS: Final = ((1, 2, range(5461)), (3, 6, range(5461, 10923)), (5, 4, range(10923, 16384)))
"""The first master, the replica and the slots of each shard. If nodes share hosts, one host has both
copies of the first shard.
"""


@cache
def _program(directory: str | None = None) -> str | None:
    names = ("valkey-server", "redis-server")
    return next(filter(None, (shutil.which(name, path=directory) for name in names)), None)


class Drill(DataStore):
    node_count = 6
    detection_s = 6.0
    recovery_s = 60.0
    journals = TAGS
    replication_window_s = 5.0
    settings = (
        "redis-py sends GET and SET to the master of each range, without WAIT. "
        "cluster-node-timeout is 2 s, and repl-timeout is 4 s, or 60 s while a replica lags."
    )
    _client: RedisClient

    @classmethod
    def is_installed(cls) -> bool:
        return bool(_program())

    def version(self) -> str:
        info = self._info(1)
        if "valkey_version" in info:
            return f"Valkey {info['valkey_version']}"
        return f"Redis {info['redis_version']}"

    def create(self) -> None:
        self._client = RedisClient(uses_tls=self.rig.layout.uses_tls)
        in_parallel(self.start, self.rig.nodes)
        for node in self.rig.nodes:
            self._say(node, "CLUSTER", "SET-CONFIG-EPOCH", str(node))
        for master, _, slots in _SHARDS:
            self._say(master, "CLUSTER", "ADDSLOTS", *map(str, slots))
        for node in self.rig.nodes[1:]:
            self._meet(node, 1)
        for master, replica, _ in _SHARDS:
            self._replicate(replica, self._say(master, "CLUSTER", "MYID"))
        until(self.is_whole, "the replicas")
        for tag in TAGS:
            commands = [("SET", f"{{{tag}}}{number}", number) for number in range(100)]
            self._client.send(self.rig.endpoint(1, PORT), *commands)

    def start(self, node: int) -> None:
        file = self.rig.home(node) / "redis.conf"
        template = _CONFIGURATION + (_TLS_CONFIGURATION if self.rig.layout.uses_tls else "")
        host, port = self.rig.host(node), self.rig.port(node, PORT)
        file.write_text(template.format(host=host, port=port, disk=self.rig.disk(node)))
        self.rig.spawn(node, [self._path(), file])
        until(lambda: self._say(node, "PING") == "PONG", f"n{node} to start", 30)

    def address(self, nodes: Sequence[int]) -> str:
        endpoints = ",".join(self.rig.endpoint(node, PORT) for node in nodes)
        if self.rig.layout.uses_tls:
            files = f"ssl_ca_certs={CA}&ssl_certfile={CERTIFICATE}&ssl_keyfile={KEY}"
            return f"rediss://{endpoints}?{files}"
        return f"redis://{endpoints}"

    def name(self, node: int) -> str:
        if self.rig.layout.shares_hosts:
            return self.rig.endpoint(node, PORT).replace(":", "-")
        return self.rig.host(node)

    def connect(self, node: int, journal: str, label: str) -> Connection:
        return RedisConnection(self._client, self.rig.endpoint(node, PORT), f"{{{journal}}}journal")

    def discard_journals(self) -> None:
        for tag in TAGS:
            self._say(1, "DEL", f"{{{tag}}}journal")

    def replica_and_partner(self, candidates: Sequence[int]) -> tuple[int, int]:
        replicas = [node for node in candidates if self._info(node)["role"] == "slave"]
        pairs = [(node, self._master_of(node)) for node in replicas]
        # The traffic within a host can't be throttled.
        return min(pairs, key=lambda pair: self.rig.host(pair[0]) == self.rig.host(pair[1]))

    def stall(self, node: int) -> None:
        master = self._master_of(node)
        self._set_replication_timeout(60)
        self.rig.drop(node, [master], f"tcp sport {self.rig.port(master, PORT)}")

    def slow_down(self, node: int) -> None:
        master = self._master_of(node)
        self._set_replication_timeout(60)
        self.rig.throttle(node, [master], self.rig.port(master, PORT))

    def requests(self, node: int) -> list[Request]:
        def send(operation: str) -> Request:
            try:
                if operation == "read":
                    expected, replies = "7", [self._say(node, "GET", f"{{{tag}}}7") for tag in TAGS]
                else:
                    keys = [f"{{{tag}}}through-{node}" for tag in TAGS]
                    expected, replies = "OK", [self._say(node, "SET", key, _VALUE) for key in keys]
            except RigError as failure:
                return Request(operation, "all ranges", str(failure))
            error = "" if replies == [expected] * len(TAGS) else f"the replies are {replies}"
            return Request(operation, "all ranges", error)

        return list(in_parallel(send, ("read", "write")).values())

    def switches(self) -> Mapping[str, Switch]:
        def setting(name: str, on: str, off: str) -> Switch:
            return Switch(
                lambda node: self._say(node, "CONFIG", "SET", name, on),
                lambda node: self._say(node, "CONFIG", "SET", name, off),
            )

        return {
            "maxmemory": setting("maxmemory", "1", "0"),
            "min-replicas": setting("min-replicas-to-write", "2", "0"),
            "no-failover": setting("cluster-replica-no-failover", "yes", "no"),
            "client-pause": Switch(
                lambda node: self._say(node, "CLIENT", "PAUSE", "600000", "WRITE"),
                lambda node: self._say(node, "CLIENT", "UNPAUSE"),
            ),
        }

    def is_whole(self) -> bool:
        for node in self.rig.nodes:
            lines = self._say(node, "INFO", "replication").splitlines()
            lines += self._say(node, "CLUSTER", "INFO").splitlines()
            table = self._table(node)
            flags = sorted(row[2].removeprefix("myself,") for row in table)
            if flags != ["master"] * 3 + ["slave"] * 3 or any(r[7] != "connected" for r in table):
                return False
            is_linked = "master_link_status:up" in lines or "connected_slaves:1" in lines
            if not is_linked or "cluster_state:ok" not in lines:
                return False
        return True

    def repair(self, faults: Sequence[Fault]) -> None:
        for node in {f.nodes[0] for f in faults if f.kind == "full-disk"} & {*self.rig.running()}:
            self._rewrite_log(node)
        super().repair(faults)
        if targets(faults, *LAGS):
            self._set_replication_timeout(4)
        for node in targets(faults, *MOVES):
            until(lambda n=node: self._follows_current_address(n), f"n{node}'s master", 60)
        emptied = [fault.nodes[0] for fault in faults if fault.kind == "empty-disk"]
        if not emptied:
            return
        members = [node for node in self.rig.nodes if node not in emptied]
        known = {self._say(node, "CLUSTER", "MYID") for node in members}
        former = {row[0] for row in self._table(members[0])} - known

        def are_replaced() -> bool:
            return not any(r[8:] for n in members for r in self._table(n) if r[0] in former)

        try:
            until(are_replaced, "a failover", 15)
        except RigError:
            raise BeyondRepairError("no replica replaced a master that lost its disk") from None
        for node in members:
            for identity in former:
                # Redis 7.2 and later propagate CLUSTER FORGET, so this node might already have
                # forgotten the ID.
                with suppress(RigError):
                    self._say(node, "CLUSTER", "FORGET", identity)
        for node in emptied:
            self._add_replica(node, members[0])

    def _follows_current_address(self, node: int) -> bool:
        """Return whether a node is a master or has its master's address, and otherwise correct it.
        A replica keeps the old address if it learns of the new one only through gossip.
        """
        info = self._info(node)
        if info["role"] == "master" or info["master_host"] in map(self.rig.host, self.rig.nodes):
            return True
        self._replicate(node, next(row[3] for row in self._table(node) if "myself" in row[2]))
        return False

    def _rewrite_log(self, node: int) -> None:
        """Rewrite a node's append-only file with BGREWRITEAOF, and wait for the rewrite to finish.
        Redis 7.0 can't always load the old file after a partial write.
        """
        until(lambda: self._say(node, "BGREWRITEAOF"), f"n{node} to start a rewrite", 30)
        done = {"aof_rewrite_in_progress": "0", "aof_rewrite_scheduled": "0"}
        until(lambda: done.items() <= self._info(node).items(), f"n{node}'s rewrite", 30)

    def _add_replica(self, node: int, member: int) -> None:
        """Make an empty node a replica of a master that currently has no replica."""
        table = self._table(member)
        master = next(r[0] for r in table if r[8:] and all(other[3] != r[0] for other in table))
        self._meet(node, member)
        self._replicate(node, master)
        until(lambda: any(r[3] == master for r in self._table(member)), f"n{node}'s role", 30)

    def _meet(self, node: int, member: int) -> None:
        self._say(node, "CLUSTER", "MEET", *self.rig.endpoint(member, PORT).split(":"))

    def _replicate(self, node: int, master_id: str) -> None:
        until(lambda: self._say(node, "CLUSTER", "REPLICATE", master_id), f"n{node} to join", 30)

    def _master_of(self, replica: int) -> int:
        info = self._info(replica)
        nodes = {self.rig.endpoint(node, PORT): node for node in self.rig.nodes}
        if info["role"] != "slave":
            raise RigError(f"n{replica} is no longer a replica")
        return nodes[f"{info['master_host']}:{info['master_port']}"]

    def _set_replication_timeout(self, seconds: int) -> None:
        for node in self.rig.running():
            self._say(node, "CONFIG", "SET", "repl-timeout", str(seconds))

    def _path(self) -> str:
        path = _program(self.server)
        if path is None:
            raise RigError(f"{self.server} contains no redis-server or valkey-server")
        return path

    def _say(self, node: int, *words: str) -> str:
        return str(self._client.send(self.rig.endpoint(node, PORT), words)).strip()

    def _info(self, node: int) -> dict[str, str]:
        fields = (line.partition(":") for line in self._say(node, "INFO").splitlines())
        return {name: value for name, _, value in fields}

    def _table(self, node: int) -> list[list[str]]:
        return [line.split() for line in self._say(node, "CLUSTER", "NODES").splitlines()]
