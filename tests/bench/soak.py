"""Runs real nodes under load and continuous faults, and counts lost acknowledged writes.

    python -m tests.bench.soak [--for 60] [--seed 1] [--nodes 5] [--profile demo] [--loopback]

Without `--loopback`, the run needs root, `ip` and `nft`. Each node runs on its own host (a network
namespace) with a small disk (a tmpfs). The seed determines the faults, which affect all hosts
concurrently. A process is killed or paused, its clock jumps by minutes to weeks, or its disk fills
up. In addition, the kernel drops the packets between two groups of hosts.

The clients (values, deletions, counters and sets) and the invariants are those of the simulator. At
the end, the benchmark heals all faults, reads every key from every node, and prints one JSON line
with the operations and the losses.

With `--loopback`, the nodes share a secret and run on loopback under a light load, without root.
Their connections are reset, and they are killed and partitioned (`tests.bench.loopback_cluster`).
The run also fails if a node exits unexpectedly.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import signal
import sys
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack
from itertools import count
from pathlib import Path
from random import Random
from shutil import which
from tempfile import TemporaryDirectory
from time import monotonic
from typing import Final, Literal, get_args

from msgspec.structs import replace

from cluster.analysis.history import RunHistory
from cluster.analysis.measures import compute_run_metrics
from cluster.config import DEMO, SECOND
from cluster.experiments.compare.real import SLACK_S, RealNodesAdapter
from cluster.experiments.compare.schedules import CLIENT_TIMEOUT_US
from cluster.protocol.effects import Response
from cluster.protocol.messages import GetRequest, ReadResponse, WriteResponse
from cluster.protocol.records.versions import Versions
from cluster.runtime.encryption import Keyring
from cluster.runtime.http_api.client import KeyRequest, PeerClient
from cluster.sim.clients.keys import KeyOperation, MixedWorkloadClients, live_values
from cluster.sim.faults import TimedFault
from cluster.sim.invariants.base import InvariantBrokenError, InvariantContext
from cluster.sim.invariants.durability import WriteSurvivalInvariant
from cluster.sim.invariants.responses import ResponseInvariant
from cluster.sim.invariants.typed_values import CrdtValueInvariant
from cluster.sim.options import options_from_seed
from cluster.sim.schedules import STEP_US
from cluster.sim.simulator import RandomStreams, World
from cluster.values.members import Address, NodeId
from tests.bench.loopback_cluster import LoopbackCluster
from tests.bench.supervised_cluster import SupervisedCluster
from tests.system.real.hosts import HostedCluster, Hosts, run, until_whole

HostFault = Literal["kill", "pause", "skew", "full disk"]
HOST_GAP_S: Final = 25.0
"""Mean time in seconds between two faults on one host. About one or two of five hosts have a fault
at any time.
"""
HOST_LASTS_S: Final = (0.1, 20.0)
"""Range of fault durations in seconds. Some faults outlast the demo profile's eviction timeout (8
s), so the node leaves the ring.
"""
SPLIT_GAP_S: Final = 15.0
SPLIT_LASTS_S: Final = (0.2, 30.0)

DISK_BYTES: Final = 256 << 20
CLIENTS: Final = 24
LOOPBACK_CLIENTS: Final = 6
LOOPBACK_KILL_GAP_S: Final = 50.0
"""Mean time in seconds between two kills of one node. A restart is the most expensive part of the run."""
THINK_US: Final = SECOND // 5
KEYS_PER_S: Final = 1.0
"""Number of distinct keys to use for each second that the run lasts. Each key is then changed about
100 times.
"""
TOLD_EVERY_S: Final = 60.0
WHOLE_WITHIN_S: Final = 300.0
SETTLED_WITHIN_S: Final = 300.0
"""Seconds to wait for hinted handoff and partition transfers to finish. Like `WHOLE_WITHIN_S`, this
timeout is generous, because it only has to stop a run that hangs.
"""
READS: Final = 60
"""Maximum number of attempts to read a key that is still unavailable, at one attempt per second."""
AT_ONCE: Final = 16


def draw_faults(
    seed: int, hosts: int, lasting_s: float, kinds: tuple[HostFault, ...], host_gap_s: float
) -> list[list[TimedFault]]:
    """Return a random fault schedule for each host, followed by the schedule of partitions. Faults
    in one schedule don't overlap.
    """
    streams = RandomStreams(seed)
    numbers = count(1)

    def drawn(
        rng: Random, gap_s: float, lasts_s: tuple[float, float], one: Callable[[], TimedFault]
    ) -> list[TimedFault]:
        found: list[TimedFault] = []
        at = rng.expovariate(1 / gap_s)
        while at < lasting_s:
            # Short faults are more frequent than long ones, as in the simulator.
            lasts = lasts_s[0] + (lasts_s[1] - lasts_s[0]) * rng.random() ** 2
            times = {"at": int(at * SECOND), "lasts": int(lasts * SECOND)}
            found.append(replace(one(), number=next(numbers), **times))
            at += lasts + rng.expovariate(1 / gap_s)
        return found

    def of_host(rng: Random, name: str) -> TimedFault:
        kind: HostFault = rng.choice(kinds)
        least, most = STEP_US
        step = int(least * (most / least) ** rng.random()) * rng.choice((-1, 1))
        return TimedFault(0, kind, 0, 0, name, (), step if kind == "skew" else 0)

    def split(rng: Random) -> TimedFault:
        side = sorted(rng.sample(range(1, hosts + 1), rng.randint(1, hosts // 2)))
        first, *others = (f"n{number}" for number in side)
        return TimedFault(0, "partition", 0, 0, first, tuple(others))

    found: list[list[TimedFault]] = []
    for name in (f"n{number}" for number in range(1, hosts + 1)):
        rng = streams.stream(name)
        found.append(
            drawn(rng, host_gap_s, HOST_LASTS_S, lambda rng=rng, name=name: of_host(rng, name))
        )
    rng = streams.stream("partitions")
    return [*found, drawn(rng, SPLIT_GAP_S, SPLIT_LASTS_S, lambda: split(rng))]


class FaultyCluster(HostedCluster, SupervisedCluster):
    """A cluster with one node per host, and with fault injection. A node that exits unexpectedly is
    restarted.
    """

    def __init__(self, hosts: Hosts, data: Path, profile: str) -> None:
        super().__init__(hosts, data, profile)
        self._data_path = data

    def log(self, name: str) -> Path:
        return self._data_path / f"{self.names.index(name)}.log"

    def address(self, name: str) -> Address:
        return Address(f"{self.hosts.addresses[self.names.index(name)]}:7400")

    def _date(self, host: int) -> Path:
        return self._data_path / f"{host}.date"

    def _ballast(self, host: int) -> Path:
        return self._data_path / str(host) / "ballast"

    def program(self, host: int) -> tuple[str, ...]:
        return (sys.executable, "-m", "tests.system.real.wrong_clock", str(self._date(host)))

    def boot(self, name: str) -> None:
        host = self.names.index(name)
        others = [a for a in self.hosts.addresses if a != self.hosts.addresses[host]]
        self._running[name] = self.start(host, "--join", *(f"{a}:7400" for a in others))

    def start_all(self) -> None:
        for host, name in enumerate(self.names):
            self._date(host).write_text("0")
            self.boot(name)

    def begin(self, fault: TimedFault) -> None:
        name = fault.subject
        host = self.names.index(name)
        match fault.kind:
            case "kill":
                self.stop(name)
            case "pause":
                self._running[name].send_signal(signal.SIGSTOP)
            case "skew":
                self._set_date(name, fault.amount // SECOND)
            case "full disk":
                _fill(self._ballast(host))
            case _:
                side = {self.names.index(each) for each in (name, *fault.peers)}
                others = tuple(h for h in range(len(self.names)) if h not in side)
                self.hosts.partition(tuple(side), others)

    def end(self, fault: TimedFault) -> None:
        name = fault.subject
        match fault.kind:
            case "kill":
                self.boot(name)
            case "pause":
                self._running[name].send_signal(signal.SIGCONT)
            case "skew":
                self._set_date(name, 0)
            case "full disk":
                self._ballast(self.names.index(name)).unlink(missing_ok=True)
            case _:
                self.hosts.heal()

    def _set_date(self, name: str, ahead_s: int) -> None:
        """Change a host's clock. A running node uses a monotonic clock, so the change takes effect
        at its next start.
        """
        self._date(self.names.index(name)).write_text(str(ahead_s))
        self.stop(name)
        self.boot(name)


def _fill(path: Path) -> None:
    """Fill all free space on a host's disk."""
    with path.open("wb", buffering=0) as file:
        for size in (1 << 20, 1 << 12):
            try:
                while file.write(bytes(size)) == size:
                    pass
            except OSError:
                pass  # The disk has no space for a block of this size.


class HostNodes(RealNodesAdapter):
    """An adapter that lets the simulator's clients use the real nodes."""

    def __init__(self, cluster: SupervisedCluster, seed: int, keyring: Keyring | None) -> None:
        super().__init__("")
        self.random = RandomStreams(seed)
        self._cluster = cluster
        timeout_s = CLIENT_TIMEOUT_US / SECOND + SLACK_S
        self._clients = {
            name: PeerClient(cluster.address(name), timeout_s=timeout_s, ring=keyring)
            for name in cluster.names
        }

    def takes(self, name: str) -> bool:
        return self._cluster.running(name)

    def address(self, name: str) -> Address:
        return self._cluster.address(name)

    async def call(self, name: str, request: KeyRequest) -> Response:
        return await self._clients[name].call(request)

    async def close(self) -> None:
        await super().close()
        for client in self._clients.values():
            await client.close()


class NoDiskLost:
    """An implementation of `cluster.sim.invariants.base.Injected` that reports no destroyed disks,
    so the invariants permit no data loss.
    """

    def corrupted_since(self, since: int, key: bytes) -> bool:
        return False

    def lost_since(self, node: NodeId, since: int, key: bytes) -> bool:
        return False

    def clean_kills(self, settled_us: int, within_us: int) -> list[tuple[int, TimedFault]]:
        return []


class Judges:
    """A consistency checker for the history of client operations. It reuses the simulator's
    invariant checks, and records a message for each violation.
    """

    def __init__(self, clients: MixedWorkloadClients) -> None:
        self._log = clients.history
        # An empty simulation is enough, because these invariants don't access the nodes.
        idle = World(0, DEMO)
        judged = InvariantContext(idle, clients.history, NoDiskLost(), DEMO.data.write_quorum)
        self._answers = ResponseInvariant(judged)
        self._typed = CrdtValueInvariant(judged)
        self._survival = WriteSurvivalInvariant(judged)
        self.broken: set[str] = set()
        clients.listeners.append(self)

    def wrote(self, op: KeyOperation, response: WriteResponse) -> None:
        pass

    def was_told(self, op: KeyOperation, response: ReadResponse) -> None:
        self._note(lambda: self._answers.was_told(op, response))
        self._note(lambda: self._typed.was_told(op, response))

    def check_key(self, key: str, versions: Versions, where: str) -> None:
        for invariant in (self._answers, self._typed, self._survival):
            self._note(lambda each=invariant: each.check_key(key, versions, where))

    def _note(self, check: Callable[[], None]) -> None:
        try:
            check()
        except InvariantBrokenError as error:
            self.broken.add(f"{error.check}: {error.message}")


async def suffer(
    cluster: SupervisedCluster, faults: list[TimedFault], began: float, done: Counter[str]
) -> None:
    """Inject and heal the faults of one schedule in order."""
    for fault in faults:
        await asyncio.sleep(began + fault.at / SECOND - monotonic())
        print(fault.format_line(), flush=True)
        cluster.begin(fault)
        done[fault.kind] += 1
        try:
            await asyncio.sleep(fault.duration_us / SECOND)
        finally:
            cluster.end(fault)


async def read_all(
    nodes: HostNodes, names: list[str], keys: list[str], judges: Judges
) -> dict[str, tuple[str, ...]]:
    """Read every key from every node. A key that no node returns is reported as missing."""
    final: dict[str, tuple[str, ...]] = {}
    wanted = iter([(key, name) for key in keys for name in names])

    async def reader() -> None:
        for key, name in wanted:
            for _ in range(READS):
                answer = await nodes.call(name, GetRequest(key.encode()))
                if isinstance(answer, ReadResponse):
                    judges.check_key(key, answer.versions, f"the last read at {name}")
                    final[key] = live_values(answer.versions)
                    break
                await asyncio.sleep(1)

    await asyncio.gather(*(reader() for _ in range(AT_ONCE)))
    return final


async def play(cluster: SupervisedCluster, seed: int, lasting_s: float) -> bool:
    """Run the workload and the faults, and then verify the data. Return whether all checks passed."""
    loopback = cluster if isinstance(cluster, LoopbackCluster) else None
    options = replace(
        options_from_seed(seed, "hell", int(lasting_s * SECOND), len(cluster.names), rooms=0),
        clients=LOOPBACK_CLIENTS if loopback else CLIENTS,
        think_us=THINK_US,
        keys=max(50, int(lasting_s * KEYS_PER_S)),
        counters=max(10, int(lasting_s * KEYS_PER_S / 20)),
        sets=max(10, int(lasting_s * KEYS_PER_S / 5)),
    )
    nodes = HostNodes(cluster, seed, loopback.keyring if loopback else None)
    clients = MixedWorkloadClients(nodes, options, cluster.names)
    judges = Judges(clients)
    done: Counter[str] = Counter()
    async with cluster, asyncio.TaskGroup() as background:
        supervising = background.create_task(cluster.supervise())
        await until_whole(cluster, WHOLE_WITHIN_S)
        clients.start()
        began = monotonic()
        if loopback:
            loopback.resetting = True
            streams = draw_faults(
                seed, len(cluster.names), lasting_s, ("kill",), LOOPBACK_KILL_GAP_S
            )
        else:
            streams = draw_faults(
                seed, len(cluster.names), lasting_s, get_args(HostFault), HOST_GAP_S
            )
        async with asyncio.TaskGroup() as hurting:
            for faults in streams:
                hurting.create_task(suffer(cluster, faults, began, done))
            while (left := began + lasting_s - monotonic()) > 0:
                await asyncio.sleep(min(left, TOLD_EVERY_S))
                print(
                    f"{monotonic() - began:6.0f} s: {clients.history.counts_by_outcome()}",
                    flush=True,
                )
        clients.stop()
        if loopback:
            loopback.resetting = False
        whole_s = await until_whole(cluster, WHOLE_WITHIN_S)
        settled_by = monotonic() + SETTLED_WITHIN_S
        while clients.unanswered or not await cluster.settled():
            assert monotonic() < settled_by, "hints or partition transfers are still pending"
            await asyncio.sleep(0.5)
        keys = list(clients.history.changes)
        final = await read_all(nodes, cluster.names, keys, judges)
        supervising.cancel()
        await nodes.close()
    cluster.stop_all()
    done.update(cluster.figures())
    intact = print_summary(clients, judges, final, cluster.ended, done, whole_s)
    return intact and not (loopback and cluster.ended)


def print_summary(
    clients: MixedWorkloadClients,
    judges: Judges,
    final: dict[str, tuple[str, ...]],
    ended: list[str],
    done: Counter[str],
    whole_s: float,
) -> bool:
    log = clients.history
    plain = tuple(op for op in log.operations.values() if not log.crdt_updates(op.key))
    registers = compute_run_metrics(RunHistory(plain, final=final, siblings=True))
    updates = sum(
        op.outcome == "ok" for key in log.changes for op in log.crdt_updates(key) if op.is_mutation
    )
    unread = len(log.changes) - len(final)
    for sentence in sorted(judges.broken):
        print(sentence)
    for sentence in ended:
        print(f"exited unexpectedly: {sentence}")
    figures = {
        "faults": dict(done),
        "operations": log.counts_by_outcome(),
        "acknowledged_writes": registers.acknowledged + updates,
        "lost": registers.lost_count,
        "broken_promises": len(judges.broken),
        "keys": len(log.changes),
        "keys_unread": unread,
        "ended_by_themselves": len(ended),
        "longest_outage_s": round(registers.longest_outage.duration_us / SECOND, 2),
        "whole_after_s": round(whole_s, 1),
    }
    print(json.dumps(figures), flush=True)
    return not (registers.lost_count or judges.broken or unread)


def start_on_hosts(args: argparse.Namespace, data: Path, ending: ExitStack) -> SupervisedCluster:
    """Start each node in a network namespace, and move this thread to the namespace of their bridge."""
    hosts = ending.enter_context(Hosts(args.nodes))
    for host in range(args.nodes):
        disk = data / str(host)
        disk.mkdir()
        run("mount", "-t", "tmpfs", "-o", f"size={DISK_BYTES}", "soak", str(disk))
        ending.callback(run, "umount", "--lazy", str(disk))
    cluster = FaultyCluster(hosts, data, args.profile)
    ending.callback(cluster.stop_all)
    cluster.start_all()
    hosts.enter_hub()
    return cluster


def start_on_loopback(args: argparse.Namespace, data: Path, ending: ExitStack) -> SupervisedCluster:
    cluster = LoopbackCluster(
        args.nodes, data, args.profile, RandomStreams(args.seed).stream("resets")
    )
    ending.callback(cluster.stop_all)
    for name in cluster.names:
        cluster.boot(name)
    return cluster


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else "")
    parser.add_argument("--for", type=float, default=60.0, metavar="SECONDS", dest="lasting_s")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--nodes", type=int, default=5)
    parser.add_argument("--profile", choices=("demo", "lan"), default="demo")
    parser.add_argument(
        "--loopback",
        action="store_true",
        help="Run on loopback with a secret, connection resets, kills and partitions",
    )
    args = parser.parse_args()
    if not args.loopback and (os.geteuid() != 0 or not which("ip") or not which("nft")):
        parser.error("this needs root, ip (iproute2) and nft (nftables)")
    # Treat SIGTERM like Ctrl-C, so that the cleanup code runs.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print(f"seed {args.seed}, {args.nodes} nodes, {args.lasting_s:g} s", flush=True)
    with ExitStack() as ending:
        data = Path(ending.enter_context(TemporaryDirectory(prefix="soak-")))
        start = start_on_loopback if args.loopback else start_on_hosts
        cluster = start(args, data, ending)
        return 0 if asyncio.run(play(cluster, args.seed, args.lasting_s)) else 1


if __name__ == "__main__":
    raise SystemExit(main())
