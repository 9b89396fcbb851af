"""Fault injection test (drill) for Redis Cluster and Valkey: three masters with one
replica each.
"""

from __future__ import annotations

import shutil
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache
from typing import Final

from tests.bench.drills.faults import Fault
from tests.bench.drills.rig import RigError, in_parallel, until
from tests.bench.drills.system import BeyondRepairError, Request, Switch, System

PORT: Final = 6379
TAGS: Final = ("b", "c", "a")
"""One hash tag for the slot range of each master."""
_VALUE: Final = "x" * 5_000
"""A value that is larger than a disk block, so that a full disk rejects the first write."""
_CONFIGURATION: Final = """\
bind {host}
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


@cache
def _program(suffix: str, directory: str | None = None) -> str | None:
    names = (f"valkey-{suffix}", f"redis-{suffix}")
    return next(filter(None, (shutil.which(name, path=directory) for name in names)), None)


class Drill(System):
    node_count = 6
    detection_s = 6.0
    recovery_s = 60.0
    settings = (
        "redis-cli -c sends GET and SET to the master of each range, without WAIT. "
        "cluster-node-timeout is 2 s, and repl-timeout is 4 s."
    )

    @classmethod
    def is_installed(cls) -> bool:
        return bool(_program("server") and _program("cli"))

    def version(self) -> str:
        info = self._info(1)
        if "valkey_version" in info:
            return f"Valkey {info['valkey_version']}"
        return f"Redis {info['redis_version']}"

    def create(self) -> None:
        for node in self.rig.nodes:
            self.start(node)
        addresses = [f"{self.rig.host(node)}:{PORT}" for node in self.rig.nodes]
        options = ("--cluster-replicas", "1", "--cluster-yes")
        self.rig.run([self._path("cli"), "--cluster", "create", *addresses, *options])
        until(self.is_whole, "the replicas")
        self._batch(1, [f"SET {{{tag}}}{n} {n}" for tag in TAGS for n in range(100)])

    def start(self, node: int) -> None:
        file = self.rig.home(node) / "redis.conf"
        file.write_text(_CONFIGURATION.format(host=self.rig.host(node), disk=self.rig.disk(node)))
        self.rig.spawn(node, [self._path("server"), file])
        until(lambda: self._say(node, "PING") == "PONG", f"n{node} to start", 30)

    def address(self, nodes: Sequence[int]) -> str:
        return "redis://" + ",".join(f"{self.rig.host(node)}:{PORT}" for node in nodes)

    def name(self, node: int) -> str:
        return self.rig.host(node)

    def requests(self, node: int) -> list[Request]:
        def send(operation: str) -> Request:
            """Send one command to each master's slot range. All commands share one client process,
            to save CPU time.
            """
            command, expected = ("GET {%s}7", "7")
            if operation == "write":
                command, expected = f"SET {{%s}}through-{node} {_VALUE}", "OK"
            commands = [command % tag for tag in TAGS]
            try:
                try:
                    output = self._batch(node, commands, timeout_s=3)
                except RigError:  # On a busy machine, the client itself can be slow.
                    output = self._batch(node, commands, timeout_s=9)
            except RigError as error:
                return Request(operation, "all ranges", str(error).rpartition(": ")[2])
            replies = [line for line in output.splitlines() if not line.startswith("-> Redirected")]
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
            lines = self._batch(
                node, ["CLUSTER NODES", "INFO replication", "CLUSTER INFO"]
            ).splitlines()
            table = [line.split() for line in lines if "@" in line]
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
        self._say(node, "CLUSTER", "MEET", self.rig.host(member), str(PORT))
        until(lambda: self._say(node, "CLUSTER", "REPLICATE", master), f"n{node} to join", 30)
        until(lambda: any(r[3] == master for r in self._table(member)), f"n{node}'s role", 30)

    def _path(self, suffix: str) -> str:
        path = _program(suffix, self.server)
        if path is None:
            raise RigError(f"{self.server} contains no redis-{suffix} or valkey-{suffix}")
        return path

    def _say(self, node: int, *words: str) -> str:
        command = [self._path("cli"), "-e", "-h", self.rig.host(node), *words]
        return self.rig.run(command, timeout_s=20).strip()

    def _batch(self, node: int, commands: Sequence[str], timeout_s: float = 20) -> str:
        """Send commands through a node, following redirections, and return all replies."""
        client = [self._path("cli"), "-c", "-h", self.rig.host(node)]
        return self.rig.run(client, stdin="\n".join(commands) + "\n", timeout_s=timeout_s)

    def _info(self, node: int) -> dict[str, str]:
        fields = (line.partition(":") for line in self._say(node, "INFO").splitlines())
        return {name: value for name, _, value in fields}

    def _table(self, node: int) -> list[list[str]]:
        return [line.split() for line in self._say(node, "CLUSTER", "NODES").splitlines()]
