"""The `restarts` schedule: whole-cluster restarts in which any subset of the disks is wiped.

The other schedules lose fewer disks than a write quorum, and expect one cluster at the end. This
schedule has neither premise, so it has its own trial. All nodes stop, some lose their disks, and
they start in a random order, with writes and further restarts in between. The seed selects one of
the five architectures, and whether the nodes list all peers or only n1 as their seeds.

Every write goes to a new key. The disks decide which acknowledged writes survived the wipes. At the
end, each running node must return every surviving write. A node may lack a write only if a one-shot
poll of that node's cluster reports a loss, or if the node never received a packet from a node with
that write. A node may reject the read if a disk still has the write.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from functools import partial
from random import Random
from typing import Final

from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import SnapshotTaken
from cluster.protocol.effects import DropRecord, Persist, Response
from cluster.protocol.inputs import SnapshotQuery
from cluster.protocol.messages import GetRequest, Packet, PutRequest, WriteResponse
from cluster.protocol.store.ring import partition_of
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.disk import Disk
from cluster.sim.faults import TimedFault, node_names
from cluster.sim.hosts import Host
from cluster.sim.invariants.base import InvariantBrokenError
from cluster.sim.options import SimOptions
from cluster.sim.simulator import World
from cluster.values.faults import LastingFault

FIRST_OUTAGE_US: Final = (2 * SECOND, 3 * SECOND)
"""Range of the time of the first outage."""
START_GAPS_US: Final = (10 * MS, 300 * MS, 2 * SECOND, 5 * SECOND)
"""The possible times between the starts of two nodes. The longer ones allow a node to take over."""
FURTHER_RESTARTS_MAX: Final = 3
WRITE_PERIOD_US: Final = 250 * MS
SETTLE_US: Final = 25 * SECOND
"""Time between the last start of a node and the check."""
VALUE: Final = "v"

LossCheck = Callable[[list[Fact]], bool]
"""A function that returns whether the snapshots of one poll report missing data."""


def generate_restart_faults(options: SimOptions, rng: Random) -> list[TimedFault]:
    """Generate outages of all nodes, each with its wipes and its further restarts."""
    names = node_names(options.nodes)
    episodes: list[TimedFault] = []
    at = rng.randint(*FIRST_OUTAGE_US)
    while at < options.duration_us:
        wiped = rng.sample(names, rng.randint(0, options.nodes))
        down_us = 100 * MS
        for name in rng.sample(names, options.nodes):
            kind: LastingFault = "wipe" if name in wiped else "kill"
            episodes.append(TimedFault(0, kind, at, down_us, name))
            down_us += rng.choice(START_GAPS_US)
        for _ in range(rng.randint(0, FURTHER_RESTARTS_MAX)):
            restart_at = at + rng.randrange(down_us)
            gap_us = rng.choice(START_GAPS_US)
            episodes.append(TimedFault(0, "kill", restart_at, gap_us, rng.choice(names)))
        at += down_us + rng.randint(2 * SECOND, 10 * SECOND)
    return episodes


def snapshots_report_loss(snapshots: list[Fact]) -> bool:
    """Return whether a snapshot has evidence of missing data, which `status` would print."""
    for fact in snapshots:
        node = fact.payload
        if not isinstance(node, SnapshotTaken):
            continue
        if node.lost_partitions or node.unproven or node.other_clusters or node.discarded_writes:
            return True
    return False


class RestartTrial:
    """One simulation of the `restarts` schedule."""

    def __init__(
        self,
        options: SimOptions,
        episodes: tuple[TimedFault, ...],
        reports_loss: LossCheck = snapshots_report_loss,
    ) -> None:
        self._options = options
        self._episodes = episodes
        self._reports_loss = reports_loss
        self.world = World(options.seed, options.config(), options.conditions)
        self._names = node_names(options.nodes)
        self._cluster = SimulatedCluster(self.world, self._names)
        self._rng = self.world.random.stream("restarts")
        self._lists_all_seeds = self._rng.random() < 0.5
        self._active_faults = Counter[str]()
        self._is_writing = True
        self._keys_written = 0
        self._acknowledged: list[bytes] = []
        self._deleted_by: dict[bytes, Disk] = {}
        """The disk on which a node last deleted each key, unless a wipe removed a later replica."""
        self._contacts: set[tuple[Disk, Disk]] = set()
        """The pairs of (receiver, sender) between whose nodes a packet has been delivered."""
        self.writes = Counter[str]()
        """Number of writes, by outcome."""
        self.results = Counter[str]()
        """Number of final reads of surviving writes, by result."""
        self.world.persist_watchers.append(self._on_persist)
        self.world.packet_watchers.append(self._on_packet)

    def run(self, on_second: Callable[[], None] = lambda: None) -> None:
        """Run the schedule, and raise `InvariantBrokenError` if a loss isn't reported."""
        world = self.world
        for name in self._names:
            self._start_if_stopped(name)
        if not world.run_until(self._has_formed, SETTLE_US):
            raise InvariantBrokenError("formed", "the nodes did not form a cluster", "not-formed")
        end = world.now + self._options.duration_us
        for episode in self._episodes:
            world.after(episode.at, partial(self._begin_fault, episode))
            end = max(end, world.now + episode.ends_at_us)
        self._write_next_key()
        while world.now < end:
            world.run(min(end, world.now + SECOND))
            on_second()
        self._is_writing = False
        world.run(world.now + SETTLE_US)
        for node in self._cluster.running_nodes():
            self._check_surviving_writes(world.hosts[node.name])

    def _has_formed(self) -> bool:
        return self._cluster.has_converged() and self._cluster.has_one_master()

    # --- faults and writes ---------------------------------------------------------------------

    def _begin_fault(self, episode: TimedFault) -> None:
        name = episode.subject
        self._active_faults[name] += 1
        self.world.kill(name)
        if episode.kind == "wipe":
            for _, key in self.world.host(name).disk.partition_key_pairs():
                self._deleted_by.pop(key, None)
            self.world.wipe_disk(name)
        self.world.after(episode.duration_us, partial(self._end_fault, name))

    def _end_fault(self, name: str) -> None:
        self._active_faults[name] -= 1
        if not self._active_faults[name]:
            self._start_if_stopped(name)

    def _start_if_stopped(self, name: str) -> None:
        if self.world.host(name).node is None:
            listed = self._names if self._lists_all_seeds else self._names[:1]
            self.world.start(name, tuple(seed for seed in listed if seed != name))

    def _write_next_key(self) -> None:
        if not self._is_writing:
            return
        self.world.after(WRITE_PERIOD_US, self._write_next_key)
        running = self._cluster.running_nodes()
        if running:
            self._keys_written += 1
            key = b"key%d" % self._keys_written
            request = PutRequest(key, VALUE.encode())
            self.world.ask(self._rng.choice(running).name, request, partial(self._on_written, key))

    def _on_written(self, key: bytes, response: Response | None) -> None:
        if isinstance(response, WriteResponse) and response.outcome == "ok":
            self._acknowledged.append(key)
            self.writes["ok"] += 1
        else:
            self.writes["failed"] += 1

    # --- the check -----------------------------------------------------------------------------

    def _on_persist(self, host: Host, persist: Persist) -> None:
        for write in persist.writes:
            if isinstance(write, DropRecord):
                self._deleted_by[write.key] = host.disk

    def _on_packet(self, host: Host, packet: Packet) -> None:
        sender = self.world.hosts[packet.sender]
        if sender.disk.epoch == packet.epoch:
            self._contacts.add((host.disk, sender.disk))

    def _hosts_that_store(self, key: bytes) -> list[Host]:
        partition = partition_of(key, self._options.partitions)
        return [host for host in self.world.hosts.values() if host.disk.record(partition, key)]

    def _hosts_that_deleted(self, key: bytes) -> list[Host]:
        return [
            host for host in self.world.hosts.values() if host.disk is self._deleted_by.get(key)
        ]

    def _check_surviving_writes(self, reader: Host) -> None:
        is_reported = self._reports_loss(self.poll(reader))
        reads = ((reader.name, GetRequest(key)) for key in self._acknowledged)
        for key, read in zip(self._acknowledged, self._cluster.send_requests(reads), strict=True):
            stored_on = self._hosts_that_store(key)
            survived_on = stored_on or self._hosts_that_deleted(key)
            met = [host for host in survived_on if (reader.disk, host.disk) in self._contacts]
            if not survived_on:
                continue
            if read.values == (VALUE,):
                self.results["kept"] += 1
            elif is_reported:
                self.results["reported"] += 1
            elif read.values is None and stored_on:
                self.results["unavailable"] += 1
            elif not met:
                self.results["never met"] += 1
            else:
                raise InvariantBrokenError(
                    "restarts",
                    f"the acknowledged write of {key.decode()} survived on the disk of "
                    f"{met[0].name}, but {reader.name} doesn't return it and reports no loss",
                    "write-lost",
                )

    def poll(self, host: Host) -> list[Fact]:
        """Return the snapshots that a one-shot `status` collects: those of a node, and of the
        running nodes at the addresses of its members.
        """
        members = self._cluster.node(host.name).members.records
        queries = [(name, SnapshotQuery()) for name in members if self.world.hosts[name].running]
        responses = [each.response for each in self._cluster.send_requests(queries)]
        return [response for response in responses if isinstance(response, Fact)]
