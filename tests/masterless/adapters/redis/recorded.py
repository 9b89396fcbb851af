"""Recorded replies of real Redis nodes, and a mock connection that replays them.

A recording has one section for each responding node, which starts with `[PORT]` or `[HOST/PORT]`. A
section contains the node's `CLUSTER NODES` output, followed by optional lines: `info FIELD:VALUE`,
`client` with a line of `CLIENT LIST`, and `state fail`. `NOW` and `NOW-8000` stand for timestamps
in milliseconds. To record a running cluster, run:

    python -m tests.masterless.adapters.redis.recorded 7801 7802 7803 > cases/NAME.txt
"""

from __future__ import annotations

import asyncio
import re
import subprocess
import sys
from collections.abc import Sequence
from errno import ECONNREFUSED
from pathlib import Path

import pytest
from msgspec import Struct, field

from cluster.observe.fold.fold import fold
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.model import ClusterView
from cluster.runtime import clock
from masterless.adapters.redis import adapter as redis
from masterless.adapters.redis import client as redis_node
from masterless.adapters.redis import reachability
from masterless.cli.text.status_report import Status, build_status
from tests.masterless.adapters.redis.servers import CLI
from tests.masterless.adapters.scenario import Observation, Session, reschedule

CASES = Path(__file__).with_name("cases")
START = 1_800_000_000_000_000
KEPT = re.compile(
    r"(aof_base_size|aof_current_size|aof_enabled|aof_last_write_status|availability_zone|blocked_clients|cluster_current_epoch|cluster_state"
    r"|cmdstat_client\|pause|cmdstat_cluster\|(?:addslots\w*|meet|setslot)|cmdstat_flush\w+|cmdstat_info|cmdstat_migrate|cmdstat_ping|connected_clients"
    r"|connected_slaves|db\d+|errorstat_[A-Z]+|loading|master_(?:host|port|link_\w+)|master_sync_\w+|maxmemory"
    r"|evicted_keys|mem_clients_\w+|mem_cluster_slot_\w+|valkey_version"
    r"|maxmemory_policy|mem_not_counted_for_evict|min_slaves_good_slaves|paused_\w+|rdb_changes_since_last_save|rdb_last_bgsave_status|rdb_last_load_keys_loaded|rdb_saves|redis_version"
    r"|rdb_last_load_keys_expired|rdb_\w+_bgsave_time_sec|slave\d+|sync_full|sync_partial_err|master_replid2?|(?:master|slave)_repl_offset"
    r"|role|run_id|second_repl_offset|total_net_input_bytes|total_net_repl_\w+|uptime_in_seconds|used_memory(?:_overhead)?):"
)
"""Matches the `INFO` fields that a recording keeps."""


class Answers(Struct):
    nodes: list[str] = field(default_factory=list[str])
    info: dict[str, str] = field(default_factory=dict[str, str])
    clients: list[str] = field(default_factory=list[str])
    dry_run: str = "OK"
    libraries: list[str] | None = None
    """The names of the function libraries, or None if the user may not list them."""
    cluster_settings: dict[str, str] = field(default_factory=dict[str, str])


def read_case(name: str) -> dict[str, Answers]:
    """Parse a recording, given its name or its text, and return the replies by HOST:PORT."""
    text = name if "\n" in name else (CASES / f"{name}.txt").read_text("utf-8")
    found: dict[str, Answers] = {}
    here = Answers()
    for line in text.splitlines():
        if section := re.fullmatch(r"\[(?:(\S+)/)?(\d+)\]", line):
            here = found[f"{section[1] or '127.0.0.1'}:{section[2]}"] = Answers()
            here.info = {"run_id": section[2], "cluster_state": "ok", "cmdstat_info": "calls=1"}
            here.info["redis_version"] = "7.0.15"
            # By default, a replica was read after further writes, so its key count may differ.
            here.info |= {"master_repl_offset": "0", "slave_repl_offset": "1000"}
        elif line.startswith("info "):
            what, _, value = line[5:].partition(":")
            here.info[what] = value
        elif line.startswith("client "):
            here.clients.append(line[7:])
        elif line.startswith("state "):
            here.info["cluster_state"] = line[6:]
        elif line and not line.startswith("#"):
            here.nodes.append(line)
    return found


class Recorded:
    """A mock cluster that replays recorded responses. The adapter polls it with a fake clock."""

    def __init__(self, patch: pytest.MonkeyPatch, name: str, *seeds: int) -> None:
        self.at = START
        self.observations: list[Observation] = []
        self.play(name)
        self.view = ClusterView()
        self._differ = PollDiffer(1)

        self.failing: dict[int, Exception] = {}
        """The exception that requests raise, by port, for nodes that accept connections but fail.
        """

        self.paused: set[int] = set()
        """Failing nodes that time out on polls but still respond to their peers."""
        self._stuck: dict[int, int] = {}

        self.wanted = "1"
        """The value of the setting `min-replicas-to-write` on every node."""

        self.settings: dict[str, str] = {}
        """The other settings that `CONFIG GET` may read on every node."""

        self.shards: list[object] = []
        """The reply of every node to `CLUSTER SHARDS`."""

        async def answer(
            server: redis_node.RedisServer, asked: list[tuple[str, ...]]
        ) -> list[object]:
            error = self.failing.get(int(server.address.rpartition(":")[2]))
            server._endpoint.connected |= error is not None or server.address in self.answers
            if error is not None:
                raise error
            return [self._answer(server.address, " ".join(words)) for words in asked]

        self.write_paused: set[int] = set()
        """Ports of nodes whose writes are paused. The adapter's probe for paused writes blocks on
        these nodes until `pause_ended` is set.
        """
        self.pause_ended = asyncio.Event()
        self.probes: list[str] = []
        """The destination address of each command that the adapter has sent to detect paused
        writes.
        """
        self.probe_reply: object = 0

        async def probe(server: redis_node.RedisServer, _command: tuple[str, ...]) -> object:
            self.probes.append(server.address)
            if int(server.address.rpartition(":")[2]) in self.write_paused:
                await self.pause_ended.wait()
            return self.probe_reply

        async def refuses(address: str) -> bool:
            return address not in self.answers

        patch.setattr(redis_node.RedisServer, "_execute", answer)
        patch.setattr(redis_node.RedisServer, "_execute_on_own_connection", probe)
        patch.setattr(reachability, "_refuses_connections", refuses)
        patch.setattr(clock, "now", lambda: self.at)
        # Request `INFO` in every poll, because this interval runs on the real clock.
        patch.setattr(redis_node, "INFO_INTERVAL_S", 0)
        ports = seeds or tuple(int(place.rpartition(":")[2]) for place in self.answers)[:1]
        self.adapter = redis.open_engine("redis", ",".join(f"127.0.0.1:{p}" for p in ports), None)

    def play(self, name: str) -> None:
        """Make the nodes respond from the recording `name`."""
        self.answers = read_case(name)

    def _answer(self, address: str, asked: str) -> object:
        if address not in self.answers:
            raise ConnectionRefusedError(ECONNREFUSED, address)
        node = self.answers[address]
        match asked:
            case "CLUSTER NODES":
                return "\n".join(map(self._moments, node.nodes))
            case "INFO" | "CLUSTER INFO" | "INFO replication":
                return "\r\n".join(f"{name}:{value}" for name, value in node.info.items())
            case "CLUSTER SHARDS":
                return self.shards or ""
            case "CONFIG GET min-replicas-to-write":
                return ["min-replicas-to-write", self.wanted]
            case "CONFIG GET cluster-*":
                return [word for pair in node.cluster_settings.items() for word in pair]
            case "FUNCTION LIST" if node.libraries is not None:
                return [["library_name", name, "engine", "LUA"] for name in node.libraries]
            case "CLIENT LIST TYPE normal" | "CLIENT LIST TYPE replica":
                return "\n".join(node.clients)
            case _ if (name := asked.removeprefix("CONFIG GET ")) in self.settings:
                return [name, self.settings[name]]
            case _ if asked.startswith("ACL DRYRUN"):
                return node.dry_run
            case _:
                return ""

    async def look(self, seconds: float = 0.1) -> Status:
        """Poll ten times per second for the given time, and return the status."""
        for _ in range(max(1, round(seconds * 10))):
            self.at += 100_000
            stuck = {
                port for port, reason in self.failing.items() if isinstance(reason, TimeoutError)
            }
            self._stuck = {p: self._stuck.get(p, self.at) for p in stuck - self.paused}
            self._poll = await self.adapter.look(100_000)
            self.view = fold(self.view, self._differ.diff(self._poll))
            self.unsettled = self._poll.unsettled
        result = build_status(self.view, self.at)
        self.observations.append(Observation(result, self.view, self._poll, self.adapter.failure))
        return result

    def _moments(self, line: str) -> str:
        port = re.search(r":(\d+)@", line)
        at = self._stuck.get(int(port[1]), self.at) if port else self.at

        def moment(found: re.Match[str]) -> str:
            return str(at // 1_000 - int(found[1] or 0))

        return re.sub(r"NOW(?:-(\d+))?", moment, line)


def play(session: Session, case: str, *seeds: int) -> Recorded:
    """Create a mock cluster that replays the recording `case`, and that adds the results of its
    polls to the session.
    """
    # These delays run on the real clock, which would make the result depend on the machine's speed.
    reschedule(session.patch, redis.RedisAdapter, retry_s=0)
    session.patch.setattr(reachability, "LATE_S", 3_600)
    cluster = Recorded(session.patch, case, *seeds)
    cluster.observations = session.observations
    return cluster


def record(ports: Sequence[str]) -> str:
    """Record the replies of the Redis nodes that listen on these local ports."""
    lines: list[str] = []

    def say(port: str, *words: str) -> list[str]:
        assert CLI is not None
        done = subprocess.run([CLI, "-p", port, *words], capture_output=True, text=True, timeout=9)
        return done.stdout.splitlines()

    for port in ports:
        now = clock.now() // 1_000
        output = say(port, "CLUSTER", "NODES")
        if not output:
            continue
        lines.append(f"[{port}]")
        for line in output:
            words = line.split()
            words[4:6] = [f"NOW-{max(0, now - int(w))}" if int(w) else "0" for w in words[4:6]]
            lines.append(" ".join(words))
        info = [
            *say(port, "INFO"),
            *say(port, "INFO", "commandstats"),
            *say(port, "CLUSTER", "INFO"),
        ]
        lines += [f"info {line.strip()}" for line in info if KEPT.match(line)]
        if "blocked_clients:0" not in info:
            lines += [f"client {line}" for line in say(port, "CLIENT", "LIST", "TYPE", "normal")]
    return "\n".join(lines) + "\n"


def others_answer(cluster: Recorded, *ports: int) -> None:
    """Give the mock nodes on `ports` a copy of the first node's replies, adjusted so that each node
    reports its own address.
    """
    first = next(iter(cluster.answers.values()))
    text = "\n".join(first.nodes).replace("myself,", "")
    for port in ports:
        lines = re.sub(rf"(:{port}@\d+ )", r"\1myself,", text).splitlines()
        info = {**first.info, "run_id": str(port)}
        cluster.answers[f"127.0.0.1:{port}"] = Answers(lines, info)


if __name__ == "__main__":
    sys.stdout.write(record(sys.argv[1:]))
