"""The settings of a `failover` history, and the checks of its final state."""

from __future__ import annotations

from functools import partial
from random import Random

from msgspec.structs import replace

from cluster.config import (
    MS,
    SECOND,
    ArchitectureConfig,
    ArchitectureName,
    Config,
    apply_architecture_quorums,
)
from cluster.node.masters.replication import write_stamp_of
from cluster.protocol.effects import HaltKind
from cluster.protocol.messages import CopyPage, GetRequest, PutRequest, ReadResponse
from cluster.protocol.records.versions import Versions
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.disk import Disk
from cluster.sim.faults import node_names
from cluster.sim.hosts import Host
from cluster.sim.invariants.base import SIM
from cluster.sim.options import SimOptions
from tests.system.procedures.simulated import run_with_json
from tests.system.search.failover.clients import NumberedClients
from tests.system.search.failover.disk_rules import MasterDiskRules
from tests.system.search.failover.lineage import Lineage, is_unreadable
from tests.system.search.failover.loss_rules import LossRules, durable_count
from tests.system.search.failover.master_rules import MasterRules
from tests.system.search.failover.operator import FailoverOperator
from tests.system.search.failover.rejection_rules import RejectionRules
from tests.system.search.failover.takeover_rules import TakeoverRules
from tests.system.search.key_history import KeyHistory
from tests.system.search.masterless.history import draw_config, draw_options
from tests.system.search.nemesis import Nemesis, Plan
from tests.system.search.status import is_other_cluster_reported
from tests.system.search.steps import Step

FAILOVER_AFTER_US = 400 * MS
DURATION_US = 12 * FAILOVER_AFTER_US
COPIED_WITHIN_US = 5 * SECOND
FIXED_MASTER_SHARE = 0.1
STATUS_SHARE = 0.25
"""Share of the histories that run `status` after a loss, and again after a restart of all nodes."""


def create_failover_history(plan: Plan, ignored: frozenset[str]) -> MasterHistory:
    rng = Random(f"{plan.seed}/settings")
    if rng.random() < FIXED_MASTER_SHARE:
        return MasterHistory(plan, ignored, rng.choice(("primary", "primary", "single")), rng)
    return FailoverHistory(plan, ignored, rng)


class MasterHistory(KeyHistory):
    """A history of three or four nodes with a master, in which no rejected write may take effect."""

    clients: NumberedClients
    faults: FailoverOperator

    def __init__(
        self, plan: Plan, ignored: frozenset[str], kind: ArchitectureName, rng: Random
    ) -> None:
        options = replace(
            draw_options(plan.seed, rng),
            nodes=rng.choice((3, 3, 3, 4)),
            duration_us=DURATION_US,
            partitions=rng.choice((1, 2, 4)),
        )
        super().__init__(plan, ignored, options, _draw_config(options, kind, rng))
        names = node_names(options.nodes)
        self.faults = FailoverOperator(self.world, rng.sample(names, rng.choice((1, len(names)))))
        nodes = self.faults.expected
        self.clients = NumberedClients(self.world, nodes, FAILOVER_AFTER_US)
        self._rejections = RejectionRules(self, self.clients)
        probes, weights = {self.clients.request: 0.5}, self.faults.weights()
        self.nemesis = Nemesis(self.world, plan, nodes, weights, probes, FAILOVER_AFTER_US)

    def is_ready(self, cluster: SimulatedCluster) -> bool:
        return cluster.has_converged() and cluster.has_one_master()

    def may_exit(self, name: str, kind: HaltKind) -> bool:
        # Only `single` keeps the identity of a disk that is still empty.
        is_single = self.world.config.architecture.kind == "single"
        is_empty = not self.world.hosts[name].disk.partition_key_pairs()
        return kind == "newer-disk" and is_single and is_empty

    def check_recovery(self, cluster: SimulatedCluster) -> None:
        cluster.run(self.world.config.data.operation_timeout_us)
        self._rejections.check()


class FailoverHistory(MasterHistory):
    """A history in which the nodes must report exactly the writes that they discard."""

    def __init__(self, plan: Plan, ignored: frozenset[str], rng: Random) -> None:
        super().__init__(plan, ignored, "failover", rng)
        self._runs_status = rng.random() < STATUS_SHARE
        if rng.random() < 0.3:
            for name in node_names(self.options.nodes):
                self.world.host(name).disk.sync_us = (MS, rng.choice((2, 20, 100)) * MS)
        self._copied_over: set[tuple[Disk, bytes]] = set()
        """The records that a corrupt page hid while their node copied the partition."""
        self.world.on_input[CopyPage].append(self._on_page)
        self.lineage = Lineage(self.world)
        self.masters = MasterRules(self)
        LossRules(self)
        TakeoverRules(self)
        self._master_disks = MasterDiskRules(self)

    def awaits_operator(self) -> bool:
        """Return whether `status` reports a second cluster, which began on lost disks or consists of
        joiners that reached only each other.
        """
        has_lost_disk = any(map(self.faults.last_wipe_at, self.world.hosts))
        has_joiners = len(self.world.hosts) > self.options.nodes
        nodes = [host.node for host in self.world.hosts.values() if host.node is not None]
        if not any(node.identity.has_data for node in nodes):
            # Two clusters report each other only once one of them has a key.
            for node in nodes:
                self.world.ask(node.name, PutRequest(b"first", b"key"), lambda _response: None)
            self.world.run(self.world.now + 3 * SECOND)
        return (has_lost_disk or has_joiners) and is_other_cluster_reported(self.world)

    # --- corrupt records -----------------------------------------------------------------------

    def _on_page(self, step: Step, page: CopyPage) -> None:
        disk = step.host.disk
        if disk.hides_corrupt_keys and page.last:
            corrupt = disk.corrupt_partition_key_pairs()
            self._copied_over.update((disk, key) for each, key in corrupt if each == page.partition)

    def was_corrupted(self, host: Host, key: bytes) -> bool:
        return any(loss.node == host.name and loss.key == key for loss in self.faults.losses)

    def is_blocked(self, host: Host, key: bytes) -> bool:
        """Return whether a node has a corrupt record that it must not treat as absent."""
        is_corrupt = is_unreadable(host.disk, self.partition(key), key)
        return is_corrupt and not self.has_accepted_corruption(host, key)

    def has_accepted_corruption(self, host: Host, key: bytes) -> bool:
        """Return whether the loss of a corrupt record has been accepted, counted or copied over."""
        if not self.was_corrupted(host, key):
            return False
        if (host.disk, key) in self._copied_over:
            return True
        return host.disk in self.faults.accepting_disks or durable_count(host.disk) > 0

    def has_rewritten_corrupt_record(self, host: Host, key: bytes) -> bool:
        is_rewritten = not is_unreadable(host.disk, self.partition(key), key)
        return self.was_corrupted(host, key) and is_rewritten

    # --- the final state -----------------------------------------------------------------------

    def check_recovery(self, cluster: SimulatedCluster) -> None:
        self.settle(partial(_describe_disagreement, cluster), SIM.agreed_within_us)
        super().check_recovery(cluster)
        self.settle(partial(_describe_disagreement, cluster), SIM.agreed_within_us)
        cluster.run(FAILOVER_AFTER_US)
        self._master_disks.check_reports(self._master(cluster))
        self._unblock_keys(cluster)
        self.settle(partial(self._describe_divergence, cluster), COPIED_WITHIN_US)
        self._check_reports(cluster)
        if self._runs_status and self._reporting_nodes():
            for name in self.faults.expected:
                self.world.kill(name)
            for name in self.faults.expected:
                self.world.start(name, tuple(self.faults.expected))
            self.settle(partial(_describe_disagreement, cluster), SIM.agreed_within_us)
            self._check_reports(cluster)

    def _master(self, cluster: SimulatedCluster) -> Host:
        return self.world.hosts[cluster.running_nodes()[0].policy.rule().master]

    def _unblock_keys(self, cluster: SimulatedCluster) -> None:
        """Read all keys. If any is blocked, `status` must fail until the operator accepts the loss."""
        master = self._master(cluster)
        if not self._find_unreadable_keys(cluster):
            return
        is_lost = master.node is not None and master.node.transfers.losses.status_rows()
        self._check_status("possible-loss" if is_lost else "corrupt-records")
        self.faults.send_acceptance(master.name)
        self.settle(partial(self._find_unreadable_keys, cluster), SECOND)

    def _find_unreadable_keys(self, cluster: SimulatedCluster) -> list[bytes]:
        keys, name = [*self.clients.writes, b"never-written"], self._master(cluster).name
        results = cluster.send_requests((name, GetRequest(key)) for key in keys)
        return [
            key
            for key, result in zip(keys, results, strict=True)
            if not isinstance(result.response, ReadResponse)
        ]

    def _describe_divergence(self, cluster: SimulatedCluster) -> str:
        if problem := _describe_disagreement(cluster):
            return problem
        master = self._master(cluster)
        for key in self.clients.writes:
            partition = self.partition(key)
            if master.disk.is_corrupt(partition, key):
                continue
            kept = master.disk.committed(partition, key)
            for name in self.faults.expected:
                disk = self.world.hosts[name].disk
                own = disk.committed(partition, key)
                if own.siblings == kept.siblings or disk.is_corrupt(partition, key):
                    continue
                # A follower keeps a write with an unknown outcome that the master's disk rejected.
                if not own.siblings or not self._has_master_rejected(master, key, own):
                    return f"{name} and {master.name} have different records of {key.decode()}"
        return ""

    def _has_master_rejected(self, master: Host, key: bytes, versions: Versions) -> bool:
        stamp, kept = write_stamp_of(versions), master.disk.committed(self.partition(key), key)
        is_rejected = self.masters.was_rejected_by_its_master(key, versions)
        return stamp.master == master.name and is_rejected and stamp > write_stamp_of(kept)

    def _reporting_nodes(self) -> list[str]:
        return [name for name in self.faults.expected if durable_count(self.world.hosts[name].disk)]

    def _check_reports(self, cluster: SimulatedCluster) -> None:
        self.settle(partial(self._describe_unreported_count, cluster), SECOND)
        if self._runs_status and self._reporting_nodes():
            self._check_status("earlier")

    def _describe_unreported_count(self, cluster: SimulatedCluster) -> str:
        for node in cluster.running_nodes():
            reported = node.policy.discarded_writes()
            stored = durable_count(self.world.hosts[node.name].disk)
            if reported != stored:
                return f"{node.name} reports {reported} keys with discarded writes, not {stored}"
        return ""

    def _check_status(self, subcode: str) -> None:
        """Check that `status --strict` fails, and reports this subcode."""
        address = self.world.hosts[self.faults.expected[-1]].http_address
        exit_status, report = run_with_json(self.world, "status", address, "--strict")
        subcodes = {each["subcode"] for each in (*report["reasons"], *report["notices"])}
        self.require(
            exit_status == 1 and subcode in subcodes,
            "loss-not-reported",
            f"`status --strict` exits with {exit_status} and {sorted(subcodes)}, without {subcode}",
        )


def _describe_disagreement(cluster: SimulatedCluster) -> str:
    if not cluster.membership_and_ring_agree():
        return "the nodes disagree on the membership"
    rules = [node.policy.rule() for node in cluster.running_nodes()]
    if not cluster.has_one_master() or not all(rule.master for rule in rules):
        return "the nodes don't follow one master"
    return ""


def _draw_config(options: SimOptions, kind: ArchitectureName, rng: Random) -> Config:
    config = draw_config(options, rng)
    architecture = ArchitectureConfig(
        kind,
        tuple(node_names(options.nodes)),
        herald_period_us=FAILOVER_AFTER_US // 5,
        failover_after_us=FAILOVER_AFTER_US,
        survey_bytes=rng.choice((262_144, 1)),
        survey_timeout_us=FAILOVER_AFTER_US // 2,
    )
    # `Operator` holds links for less than the grace period.
    reap = replace(config.reap, tombstone_grace_us=30 * SECOND)
    return apply_architecture_quorums(replace(config, architecture=architecture, reap=reap))
