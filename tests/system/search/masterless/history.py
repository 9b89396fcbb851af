"""The settings of a `masterless` history, and the limits of its guarantees."""

from __future__ import annotations

from random import Random

from msgspec.structs import replace

from cluster.config import MS, SECOND, Config
from cluster.protocol.effects import HaltKind, Reply
from cluster.protocol.membership.identity import FOUNDER
from cluster.protocol.messages import ReadResponse, WriteResponse
from cluster.sim.clients.keys import KeyOperation
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.faults import node_names
from cluster.sim.invariants.durability import UniqueDotInvariant
from cluster.sim.invariants.nodes import (
    FactConsistencyInvariant,
    IncidentInvariant,
    QueueLimitInvariant,
)
from cluster.sim.invariants.registry import INVARIANTS
from cluster.sim.invariants.responses import ResponseInvariant
from cluster.sim.options import SimOptions, options_from_seed
from tests.system.search.key_history import KeyHistory, ListCheck
from tests.system.search.masterless.clients import DeletingClients
from tests.system.search.masterless.copy_rules import CopyRules
from tests.system.search.masterless.disk_faults import DiskOperator
from tests.system.search.masterless.disks import DiskChecks
from tests.system.search.masterless.drain_rules import DrainRules
from tests.system.search.masterless.drains import DrainOperator
from tests.system.search.masterless.loss_rules import LossRules
from tests.system.search.masterless.member_rules import MemberRules
from tests.system.search.masterless.operator import Operator
from tests.system.search.masterless.reaping_rules import ReapingRules, has_agreed_to_reap
from tests.system.search.masterless.replica_rules import ReplicaRules
from tests.system.search.masterless.transfer_rules import TransferRules
from tests.system.search.masterless.update_rules import UpdateRules
from tests.system.search.nemesis import Nemesis, Plan
from tests.system.search.status import is_other_cluster_reported
from tests.system.search.steps import Step

UNIT_US = 400 * MS
DURATION_US = 6 * SECOND
OPERATOR_WEIGHTS = {Operator: 6, DrainOperator: 1, DiskOperator: 2}
UNCONDITIONAL_INVARIANTS = (QueueLimitInvariant, FactConsistencyInvariant, UniqueDotInvariant)
"""The invariants that hold however much data the operator has destroyed."""


class _Responses(ResponseInvariant):
    """The checks of responses, for a grace period of tombstones that is shorter than a request.

    A node that has agreed to reap a tombstone acknowledges it without storing it again. That also
    applies to the retry of a write that the tombstone has deleted.
    """

    def wrote(self, op: KeyOperation, response: WriteResponse) -> None:
        hosts = (self.world.hosts[name] for name in response.replicas)
        if any(has_agreed_to_reap(host, op.key.encode(), response.context) for host in hosts):
            return
        grace_us = self.world.config.reap.tombstone_grace_us
        if op.kind != "delete" or self.world.now - op.invoked < grace_us:
            super().wrote(op, response)


class MasterlessHistory(KeyHistory):
    """A history of three to five nodes, with short timers so that data moves and is discarded often."""

    clients: DeletingClients
    faults: Operator

    def __init__(
        self, plan: Plan, ignored: frozenset[str], operator: type[Operator] | None = None
    ) -> None:
        """`operator` has the faults. By default, it depends on the seed."""
        rng = Random(f"{plan.seed}/settings")
        options = draw_options(plan.seed, rng)
        super().__init__(plan, ignored, options, draw_config(options, rng))
        victims = [rng.choice(node_names(options.nodes))]
        operator = operator or _draw_operator(plan.seed)
        self.faults = operator(self.world, victims, is_reckless=rng.random() < 0.1)
        self.faults.on_data_loss = self._on_data_loss
        nodes = self.faults.expected
        self.clients = DeletingClients(self.world, options, nodes)
        self.faults.write_new_key = self.clients.write_new_key
        self.faults.read_missing_key = self.clients.read_missing_key
        omitted = (IncidentInvariant, ResponseInvariant)
        self.add_invariants((_Responses, *(each for each in INVARIANTS if each not in omitted)))
        self.has_guarantees = True
        """Whether the faults so far permit no loss of an acknowledged write."""
        self.is_silence_allowed = False
        """Whether the faults so far permit such a loss without a report."""
        self.disks = DiskChecks(self)
        self.transfers = TransferRules(self)
        ReplicaRules(self)
        ReapingRules(self)
        MemberRules(self)
        DrainRules(self)
        self._losses = LossRules(self)
        self._updates = UpdateRules(self)
        self.faults.on_backup += [self.transfers.on_backup, CopyRules(self).on_backup]
        self.clients.on_start = self._updates.start
        self.world.on_effect[Reply].append(self._on_reply)
        probes = {self.clients.request: 0.1, self.list_keys: 0.02}
        self.nemesis = Nemesis(self.world, plan, nodes, self.faults.weights(), probes, UNIT_US)

    def is_ready(self, cluster: SimulatedCluster) -> bool:
        return cluster.has_converged()

    def may_exit(self, name: str, kind: HaltKind) -> bool:
        host = self.world.hosts[name]
        if kind in ("older-copy", "newer-disk") and host.disk in self.faults.older_copies:
            return True
        if kind == "newer-disk":  # Only `single` keeps the identity of a disk that is still empty.
            is_single = host.node.config.architecture.kind == "single"
            return is_single and not host.disk.partition_key_pairs()
        if kind == "options-changed":  # Two mistakes in a row have named different masters.
            return host.node.config.architecture.kind == "single"
        return kind == "forgotten" and name in self.faults.forgotten

    def awaits_operator(self) -> bool:
        """Return whether `status` reports two clusters, of which one is empty, began on lost disks, or
        consists of joiners that reached only each other. "n4 is in a different cluster" in
        docs/operations/rescue.md has the repairs.
        """
        nodes = [host.node for host in self.world.hosts.values() if host.node is not None]
        clusters = {node._out.identity for node in nodes if node.identity.has_data}
        founded = {identity for identity in clusters if identity.startswith(FOUNDER)}
        return (len(founded) < 2 or not self.has_guarantees) and is_other_cluster_reported(
            self.world
        )

    def check_recovery(self, cluster: SimulatedCluster) -> None:
        super().check_recovery(cluster)
        self._losses.check_final_state()

    def begin_list(self) -> ListCheck:
        return self.disks.begin_list()

    def has_wrong_options(self, step: Step) -> bool:
        return step.host.node.config.architecture.kind != "masterless"

    # --- the limits of the guarantees ----------------------------------------------------------

    def _on_data_loss(self) -> None:
        lost = {loss.node for loss in self.faults.losses}
        causes = {loss.cause for loss in self.faults.losses}
        is_exceeded = len(lost) >= self.options.write_quorum or self._has_drained_only_to(lost)
        if is_exceeded or "rollback" in causes:
            self.end_guarantees()
            self.is_silence_allowed |= not causes.isdisjoint(("forget", "rollback"))

    def _has_drained_only_to(self, names: set[str]) -> bool:
        """Return whether a draining node has a ring with no other members than these."""
        return any(
            node.drain.progress() is not None and names.issuperset(node.placement.ring.members)
            for name, host in self.world.hosts.items()
            if (node := host.node) is not None and name not in names
        )

    def _on_reply(self, step: Step, reply: Reply) -> None:
        """Handle a node with wrong options that serves, which the manual allows while it is alone."""
        is_served = isinstance(reply.response, ReadResponse | WriteResponse)
        if is_served and self.has_wrong_options(step):
            self.end_guarantees()
            self.is_silence_allowed = True

    def end_guarantees(self) -> None:
        """Stop the checks of the data. The cluster must still converge."""
        self.has_guarantees = False
        for invariant in list(self.invariants):
            if not isinstance(invariant, UNCONDITIONAL_INVARIANTS):
                self.invariants.remove(invariant)
                self.clients.listeners.remove(invariant)
                if invariant.on_persist in self.world.persist_watchers:
                    self.world.persist_watchers.remove(invariant.on_persist)


def _draw_operator(seed: int) -> type[Operator]:
    rng = Random(f"{seed}/operator")
    return rng.choices(list(OPERATOR_WEIGHTS), list(OPERATOR_WEIGHTS.values()))[0]


def draw_options(seed: int, rng: Random) -> SimOptions:
    nodes = rng.choice((3, 4, 4, 4, 5))
    return replace(
        options_from_seed(seed, "calm", DURATION_US, nodes, rooms=0),
        replicas=3,
        read_quorum=2,
        write_quorum=2,
        partitions=rng.choice((2, 2, 4)),
        evict_after_us=rng.choice((300, 1_000, 30_000)) * MS,
        hints_max=rng.choice((20_000, 20_000, 20_000, 1)),
        hint_batch=rng.choice((1, 64)),
        page_bytes=rng.choice((1, 262_144)),
        clients=2,
        keys=rng.choice((1, 2, 4)),
        counters=1,
        sets=2,
        think_us=rng.choice((150, 400, 1_000)) * MS,
    )


def draw_config(options: SimOptions, rng: Random) -> Config:
    config = options.config()
    membership = replace(
        config.membership,
        gossip_period_us=200 * MS,
        suspicion_min_us=600 * MS,
        suspicion_max_us=900 * MS,
        crash_suspicion_us=300 * MS,
    )
    data = replace(
        config.data,
        # Two nodes at their limit can reject each other's hints until those expire.
        hint_window_us=rng.choice((600 if options.hints_max > 1 else 10, 10, 1)) * SECOND,
        operation_timeout_us=SECOND,
    )
    reap = replace(
        config.reap,
        tombstone_grace_us=rng.choice((400, 400, 1_000, 30_000)) * MS,
        period_us=150 * MS,
        round_timeout_us=SECOND,
    )
    repair = replace(
        config.repair,
        tree_leaves=4,
        page_bytes=rng.choice((1, 65_536)),
        exchange_period_us=rng.choice((500, 2_000)) * MS,
        rebuild_period_us=5 * SECOND,
    )
    return replace(config, membership=membership, data=data, reap=reap, repair=repair)
