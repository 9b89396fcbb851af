"""Small clusters of the systems that tests/bench/drills doesn't cover, and a Redis cluster of any
size.
"""

from __future__ import annotations

import shutil
import sys
from collections.abc import Mapping, Sequence
from importlib import import_module
from typing import ClassVar, Final
from urllib.request import Request as HttpRequest
from urllib.request import urlopen

from cluster.facts.envelope import decode_fact
from cluster.runtime.http_api.http_client import MESSAGE_PACK
from cluster.values.members import MemberState
from tests.bench.drills.rig import ROOT, WORK, until
from tests.bench.drills.system import Request, Switch, System

COOKIE: Final = WORK / "cookie"


class MembershipOnly(System):
    """A cluster that is tested only for its membership, without client reads or writes."""

    program: ClassVar[str]
    disk_mb = 64
    settings = ""

    @classmethod
    def is_installed(cls) -> bool:
        return shutil.which(cls.program) is not None

    def version(self) -> str:
        return self.program

    def create(self) -> None:
        for node in self.rig.nodes:
            self.start(node)

    def name(self, node: int) -> str:
        return f"n{node}"

    def requests(self, node: int) -> list[Request]:
        return []

    def switches(self) -> Mapping[str, Switch]:
        return {}


class Serf(MembershipOnly):
    program, detection_s = "serf", 8.0

    def start(self, node: int) -> None:
        peers = [f"-retry-join={self.rig.host(n)}" for n in self.rig.nodes if n != node]
        options = (f"-node=n{node}", f"-bind={self.rig.host(node)}", "-rpc-addr=0.0.0.0:7373")
        self.rig.spawn(node, ["serf", "agent", *options, *peers, "-retry-interval=1s"])

    def address(self, nodes: Sequence[int]) -> str:
        return "serf://" + ",".join(f"{self.rig.host(node)}:7373" for node in nodes)

    def is_whole(self) -> bool:
        commands = (["serf", "members", "-status=alive"] for _ in self.rig.nodes)
        lists = (self.rig.run(c, on=n) for c, n in zip(commands, self.rig.nodes, strict=True))
        return all(len(text.splitlines()) == len(self.rig.nodes) for text in lists)


class Erlang(MembershipOnly):
    """Nodes that are named after their IP addresses, and that keep connecting to their peers."""

    program, detection_s = "erl", 7.0
    status_options = ("--cookie-file", str(COOKIE))
    lonely: tuple[int, ...] = ()
    """The nodes that connect to no other node."""

    def name(self, node: int) -> str:
        return f"shop@{self.rig.host(node)}"

    def start(self, node: int) -> None:
        COOKIE.write_text("drill")
        peers = [n for n in self.rig.nodes if not {n, node} & {*self.lonely}]
        names = ",".join(f"'{self.name(n)}'" for n in peers)
        loop = (
            f"spawn(fun L() -> [net_adm:ping(N) || N <- [{names}]], "
            'file:write_file("peers", integer_to_list(length(nodes()))), timer:sleep(500), L() end)'
        )
        (self.rig.home(node) / "peers").unlink(missing_ok=True)
        options = ("-noinput", "+S", "1:1", "+sbwt", "none", "-setcookie", "drill")
        kernel = ("-kernel", "net_ticktime", "4", "-kernel", "prevent_overlapping_partitions", "false")  # fmt: skip
        command = ["erl", *options, *kernel, "-name", self.name(node), "-eval", loop]
        self.rig.spawn(node, command, {"HOME": str(self.rig.home(node))})

    def address(self, nodes: Sequence[int]) -> str:
        return "erlang://" + ",".join(map(self.name, nodes))

    def is_whole(self) -> bool:
        peers = len(self.rig.nodes) - len(self.lonely) - 1
        return all(
            (self.rig.home(node) / "peers").read_text() == str(0 if node in self.lonely else peers)
            for node in self.rig.nodes
        )


class Masterless(MembershipOnly):
    program, detection_s = sys.executable, 8.0

    def start(self, node: int) -> None:
        host = self.rig.host(node)
        options = ("--name", f"n{node}", "--gossip", "0.0.0.0:7400", "--advertise", f"{host}:7400")
        seeds = ["--join", *(f"{self.rig.host(n)}:7400" for n in self.rig.nodes if n != node)]
        storage = ("--http", "0.0.0.0:7500", "--data", self.rig.disk(node), "--public")
        self.rig.spawn(node, [sys.executable, ROOT / "masterless/__main__.py", "node", *options, *storage, *seeds])  # fmt: skip

    def address(self, nodes: Sequence[int]) -> str:
        return f"{self.rig.host(nodes[0])}:7500"

    def is_whole(self) -> bool:
        for node in self.rig.nodes:
            url = f"http://{self.rig.host(node)}:7500/snapshot"
            with urlopen(HttpRequest(url, headers={"Accept": MESSAGE_PACK}), timeout=5) as response:
                members = decode_fact(response.read()).payload.members
            if [m.record.state for m in members] != [MemberState.ALIVE] * len(self.rig.nodes):
                return False
        return True


class RedisMasters(MembershipOnly):
    """Redis masters without replicas, which also listen on loopback and start within a second."""

    program, detection_s = "redis-server", 3.0
    node_timeout_ms = 1_500
    joined: int | None = None
    """The number of nodes that join the cluster, or None if all nodes join."""

    def start(self, node: int) -> None:
        options = (
            "--cluster-enabled",
            "yes",
            "--cluster-node-timeout",
            str(self.node_timeout_ms),
            "--save",
            "",
        )
        self.rig.spawn(node, ["redis-server", "--protected-mode", "no", "--dir", self.rig.disk(node), *options])  # fmt: skip
        until(lambda: self.rig.listens(node, 6379), f"n{node} to start", 30)

    def create(self) -> None:
        super().create()
        addresses = [f"{self.rig.host(node)}:6379" for node in self.rig.nodes[: self.joined]]
        self.rig.run(["redis-cli", "--cluster", "create", *addresses, "--cluster-yes"])

    def address(self, nodes: Sequence[int]) -> str:
        return "redis://" + ",".join(f"{self.rig.host(node)}:6379" for node in nodes)

    def is_whole(self) -> bool:
        hosts = map(self.rig.host, self.rig.nodes[: self.joined])
        states = (self.rig.run(["redis-cli", "-h", host, "cluster", "info"]) for host in hosts)
        return all("cluster_state:ok" in state and "fail:0" in state for state in states)


SYSTEMS: Final = ("redis", "etcd", "cassandra", "couchdb", "rabbitmq", "serf", "erlang", "masterless")  # fmt: skip


def system_named(name: str) -> type[System]:
    own = {"serf": Serf, "erlang": Erlang, "masterless": Masterless, "redis-masters": RedisMasters}
    return own.get(name) or import_module(f"tests.bench.drills.{name}").Drill
