"""The assessment of a view: where the data is, and which requests each side can serve.

The health checks, the panels and the forecast all read the same `Assessment`, so they can't
contradict each other. It contains no text and no judgement of severity.

A node *owns* a partition if the ring assigns the partition to it. It *holds* the partition only if
it is serving and has the partition's earlier data. An owner isn't a holder while it is receiving the
partition, or after it started the partition empty because no replica was reachable. The exception is
an owner that has merged a complete replica, if its side has no other holder.

Reads and writes are assessed at the default quorums, from the nodes' reports (`access`). An external
system has its own rules, so only its adapter can report an outage.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import Final

from msgspec import Struct

from cluster.analysis.incidents.model import Incident
from cluster.config import ArchitectureName
from cluster.observe.state.access import NO_PARTITIONS, Group, Limit, Service, all_partitions
from cluster.observe.state.data.coverage import (
    Holders,
    failed_nodes,
    most_common_ring,
    partition_holders,
    replica_histogram,
    replicas_on_best_side,
    ring_of_split_side,
    serving_groups,
    wanted_replicas,
)
from cluster.observe.state.data.hint_backlogs import backlogged_nodes, pending_hints
from cluster.observe.state.data.losses import (
    is_every_disk_emptied,
    is_loss_certain,
    nodes_with_lost_data,
    partitions_only_on_failed_nodes,
    permanent_losses,
    reported_empty,
    reported_partitions,
    write_audit_ran_before_recovery,
)
from cluster.observe.state.data.placement import (
    Health,
    RingHealth,
    partitions_by_node,
    write_and_read_quorums,
)
from cluster.observe.state.data.unrepaired import unrepaired_nodes
from cluster.observe.state.masters import acting_masters, architecture_of
from cluster.observe.state.nodes.agreement import MemberViews, member_agreement
from cluster.observe.state.nodes.diagnoses import FAILED_DISK, Diagnosis, diagnose_nodes, slow_nodes
from cluster.observe.state.nodes.keepers import absent_keepers
from cluster.observe.state.nodes.service import accepts_requests
from cluster.observe.state.reachability import can_requests_time_out
from cluster.observe.state.system import engine_info, is_inspected
from cluster.observe.view.model import ClusterView, NodeView
from cluster.observe.view.own_writes import OwnWrite, unrepaired_losses
from cluster.protocol.store.access import Partitions
from cluster.util.memo import IdentityCache, cached
from cluster.values.faults import FAULTS
from cluster.values.members import MemberState, NodeId, natural_sort_key
from cluster.values.snapshot import RingTable

JOIN_US: Final = 3_000_000
"""Microseconds within which a node normally finds its peers."""


class Side(Struct, frozen=True, kw_only=True):
    """Serving nodes that can reach each other. A cluster that isn't split has one side."""

    nodes: tuple[NodeId, ...]
    ring: RingTable | None
    """The ring that most nodes of this side use."""
    master: NodeId | None
    service: Service
    """Whether the side accepts writes, or why it doesn't."""
    holders: Holders
    """For each partition, the nodes of this side that hold its data."""
    readable: Partitions
    """The partitions whose stored keys a client can read through this side."""
    writable: Partitions
    depends_on_unread: bool
    """Whether `readable` or `writable` holds only if an unread node has its data and a working disk."""
    has_fallback: bool
    """Whether a node of this side accepts writes in place of an absent owner."""
    is_impaired: bool
    """Whether requests can time out even for readable and writable partitions."""
    limits: dict[NodeId, Limit]
    """The nodes that serve less than the side, for example because they can't query a peer."""
    is_emptied: bool
    """Whether this side has lost its data."""
    is_new_cluster: bool = False
    """Whether this side answers every read from disks that started empty."""
    blocked_keys: int = 0
    """Number of keys that the master rejects, because a corrupt record might be the latest."""

    def serves_reads(self, partitions: int) -> bool:
        """Return whether every node of the side can read all of the ring's partitions."""
        is_limited = any(each.unreadable for each in self.limits.values())
        return len(self.readable) == partitions and not is_limited

    def serves_writes(self, partitions: int) -> bool:
        """Return whether every node of the side can write all of the ring's partitions."""
        is_limited = any(each.unwritable for each in self.limits.values())
        return len(self.writable) == partitions and not is_limited


class Assessment(Struct, frozen=True, kw_only=True):
    """The condition of a cluster at one time."""

    view: ClusterView
    now: int
    membership: MemberViews
    live_nodes: Sequence[NodeView]
    """The nodes that are running and have reported recently."""
    architecture: ArchitectureName
    is_external: bool
    write_quorum: int
    read_quorum: int
    ring: RingTable | None
    """The ring that most live nodes use."""
    masters: tuple[NodeId, ...]
    """The nodes that act as master, according to themselves or to their followers."""
    diagnoses: dict[NodeId, Diagnosis]
    down: tuple[NodeId, ...]
    """The nodes that their peers have marked as dead or removed, or whose process has exited."""
    refusing: tuple[NodeId, ...]
    """The live nodes whose disks reject writes."""
    missing_writes: frozenset[NodeId]
    """The serving owners of a masterless cluster that reject writes or have a backlog of hints."""
    unrepaired: frozenset[NodeId]
    """The owners of a masterless cluster that have lost hints, or an outdated copy of the followed key."""
    open_incidents: tuple[Incident, ...]
    """The open failures and splits. A fault of every link is not among them."""
    sides: tuple[Side, ...]
    """The sides, in the order of their first nodes. Every panel shows them in this order."""
    replicas: tuple[int, ...]
    """For each partition, the number of holders on the side that has the most."""
    replica_counts: tuple[int, ...]
    """The number of partitions with 0, 1, ... N such holders. Empty if there is no ring."""
    health: RingHealth
    divided: Partitions
    """The partitions that have owners on several sides of a split."""
    hints: dict[NodeId, int]
    """The number of pending hints for each node."""
    unreadable: Partitions
    """The partitions that no side can read."""
    unreachable: Partitions
    """The partitions that have no holder on any side."""
    started_empty: Partitions
    """The partitions whose owners serve requests without having the earlier data."""
    doubted: Partitions
    """The partitions that might lack acknowledged writes, including those in `started_empty`."""
    returning: Partitions
    """The partitions in `doubted` whose data is being copied from a node that has returned."""
    lost_partitions: Partitions
    """The partitions in `doubted` whose missing writes the known disks can't rule out."""
    certainly_lost: Partitions
    """The partitions in `lost_partitions` whose earlier data is on no known disk."""
    stranded: dict[NodeId, Partitions]
    """The partitions in `doubted`, by the absent node that might still have their data."""
    keepers: tuple[NodeId, ...]
    """The absent members that might have the only copies of keys, whatever the ring shows."""
    wiped: tuple[NodeId, ...]
    """The nodes that restarted without data, if so many did that keys might be lost."""
    lost_writes: int
    """Number of acknowledged writes that a successful read of the workload didn't return."""
    unconfirmed_writes: int
    """Number of writes that the audit couldn't confirm, for example because it ran too early."""
    lost_own_writes: tuple[OwnWrite, ...]
    """The user's writes that no disk has, unless the user has written their keys again since."""
    discarded_writes: int
    """Number of keys whose acknowledged writes former masters have discarded."""
    has_lost_every_disk: bool
    """Whether all earlier data is gone, and with it the nodes' knowledge that it existed."""
    has_faulty_links: bool
    """Whether a network fault is injected. Requests can then fail although all nodes are up."""

    @property
    def is_split(self) -> bool:
        return bool(self.membership.network_groups)

    @property
    def is_calm(self) -> bool:
        """Whether no split, failure or recovery is in progress."""
        return not self.open_incidents and not self.is_split

    @property
    def has_fixed_master(self) -> bool:
        return self.architecture in ("single", "primary")

    @property
    def has_agreed_master(self) -> bool:
        """Whether exactly one node acts as master, and all live nodes follow it."""
        if len(self.masters) != 1:
            return False
        return all(node.rule.master == self.masters[0] for node in self.live_nodes)

    @property
    def is_fully_served(self) -> bool:
        """Whether every side can read and write every partition."""
        total = len(self.replicas)
        return self.accepts_every_write and all(side.serves_reads(total) for side in self.sides)

    @property
    def accepts_every_write(self) -> bool:
        """Whether every side accepts writes to every partition."""
        total = len(self.replicas)
        return bool(self.sides) and all(
            side.serves_writes(total) and not side.is_impaired for side in self.sides
        )

    @property
    def most_unreadable(self) -> int:
        """The largest number of partitions whose reads fail on one side. Reads of a partition that
        started empty succeed, although they can miss earlier writes.
        """
        total = len(self.replicas)
        counts = (
            total if side.is_new_cluster else len(side.readable | self.started_empty)
            for side in self.sides
        )
        return total - min(counts, default=0)

    @property
    def limits(self) -> dict[NodeId, Limit]:
        """The nodes that serve less than their sides."""
        return {name: limit for side in self.sides for name, limit in side.limits.items()}

    @property
    def below_quorum(self) -> int:
        """Number of partitions that lack a quorum of holders, or their master, on every side."""
        return self.health.partitions.count(Health.CRITICAL)

    @property
    def has_too_few_owners(self) -> bool:
        """Whether the removal of failed nodes has left the ring with fewer replicas than wanted."""
        return self.ring is not None and self.ring.replicas < self.health.wanted

    @property
    def has_lost_data(self) -> bool:
        """Whether acknowledged writes are lost, or might be lost with an erased disk."""
        return self.is_loss_certain or bool(self.wiped or self.lost_partitions)

    @property
    def is_loss_certain(self) -> bool:
        if self.has_lost_every_disk or self.lost_own_writes:
            return True
        return bool(self.lost_writes or self.discarded_writes or self.certainly_lost)

    @property
    def is_all_data_reachable(self) -> bool:
        """Whether every side can read every partition, and no write is known to be missing."""
        if self.ring is None or not self.sides or self.has_lost_data or self.unconfirmed_writes:
            return False
        if self.keepers or self.doubted:
            return False
        return all(len(side.readable) == self.ring.partitions for side in self.sides)

    @property
    def unjoined(self) -> list[NodeId]:
        """The restarted nodes that are on no side, because they still haven't found a peer."""
        names: list[NodeId] = []
        for node in self.live_nodes:
            if node.started_at >= self.now - JOIN_US or self.side_of(node.name):
                continue
            are_peers_dead = all(each.state >= MemberState.DEAD for each in node.beliefs.values())
            if not node.beliefs or (are_peers_dead and self.write_quorum > 1):
                names.append(node.name)
        return names

    def nodes_with(self, *diagnoses: Diagnosis) -> list[NodeId]:
        return [name for name, each in self.diagnoses.items() if each in diagnoses]

    def side_of(self, name: NodeId) -> Side | None:
        """Return the side of a node, or None if the node isn't serving."""
        for side in self.sides:
            if name in side.nodes:
                return side
        return None


@cached()
def assess(view: ClusterView, now: int) -> Assessment:
    """Return the assessment of a view at time `now`."""
    membership = member_agreement(view, now)
    architecture = architecture_of(view)
    ring = most_common_ring(view.nodes, now)
    write_quorum, read_quorum = write_and_read_quorums(view)
    stranded = partitions_only_on_failed_nodes(view, membership)
    live = [view.nodes[name] for name in membership.observers]
    reported = reported_partitions(live)
    losses = list(permanent_losses(view, live))
    certain_losses = [report for report in losses if is_loss_certain(view, report)]
    # A report applies to the side that makes it, and an inference to every side.
    inferred = NO_PARTITIONS.union(*stranded.values()) - reported
    has_lost_every_disk = is_every_disk_emptied(view)
    if has_lost_every_disk and ring is not None:
        inferred = all_partitions(ring.partitions)

    groups = serving_groups(view.nodes, membership)
    sides = [_assess_side(view, now, nodes, inferred) for nodes in groups]
    sides.sort(key=lambda side: natural_sort_key(side.nodes[0]))

    replicas = replicas_on_best_side(view.nodes, membership, now, inferred)
    wanted = wanted_replicas(view.nodes, ring)
    divided = _divided_partitions(sides)
    unreadable = all_partitions(len(replicas))
    for side in sides:
        unreadable -= side.readable

    lost_writes, unconfirmed_writes = _count_lost_and_unconfirmed_writes(view)
    discarded_writes = 0
    if architecture == "failover":  # An elected master discards only unacknowledged writes.
        discarded_writes = sum(discard.count for discard in view.masters.discards)

    is_external = engine_info(view) is not None
    diagnoses = diagnose_nodes(view, now)
    refusing = tuple(name for name, each in diagnoses.items() if each == "disk-error")
    has_faulty_links = any(FAULTS[f.kind].affects_network for f in view.incident_log.cluster.faults)
    missing_writes: set[NodeId] = set()
    if ring is not None and not is_external:
        missing_writes.update(name for name, each in diagnoses.items() if each in FAILED_DISK)
        slow = slow_nodes(view, now)
        for side in sides:
            missing_writes |= backlogged_nodes(
                view,
                now,
                side.nodes,
                slow=slow,
                is_split=len(sides) > 1,
                has_faulty_links=has_faulty_links,
            )
        missing_writes = {name for name in missing_writes if partitions_by_node(ring).get(name)}

    unrepaired: set[NodeId] = set()
    if ring is not None and ring.replicas > 1 and architecture == "masterless" and not is_external:
        unrepaired = {name for name in unrepaired_nodes(view) if partitions_by_node(ring).get(name)}

    return Assessment(
        view=view,
        now=now,
        membership=membership,
        live_nodes=live,
        architecture=architecture,
        is_external=is_external,
        write_quorum=write_quorum,
        read_quorum=read_quorum,
        ring=ring,
        masters=acting_masters(view, now),
        diagnoses=diagnoses,
        down=failed_nodes(view, membership),
        refusing=refusing,
        missing_writes=frozenset(missing_writes),
        unrepaired=frozenset(unrepaired),
        open_incidents=tuple(each for each in view.incidents if not each.ended and each.subjects),
        sides=tuple(sides),
        replicas=replicas,
        replica_counts=replica_histogram(replicas, wanted),
        health=_rate_ring(ring, replicas, write_quorum, divided, wanted),
        divided=divided,
        hints={name: each.total for name, each in pending_hints(view.nodes.values(), now).items()},
        unreadable=unreadable,
        unreachable=_partitions_without_holder(replicas),
        started_empty=reported_empty(live) | inferred,
        doubted=reported | inferred,
        returning=reported_partitions(live, "returning"),
        lost_partitions=NO_PARTITIONS.union(*(report.partitions for report in losses)),
        certainly_lost=NO_PARTITIONS.union(*(report.partitions for report in certain_losses)),
        stranded=stranded,
        keepers=absent_keepers(live),
        wiped=nodes_with_lost_data(view, now),
        lost_writes=lost_writes,
        unconfirmed_writes=unconfirmed_writes,
        lost_own_writes=unrepaired_losses(view.clients.own_writes),
        discarded_writes=discarded_writes,
        has_lost_every_disk=has_lost_every_disk,
        has_faulty_links=has_faulty_links,
    )


def _count_lost_and_unconfirmed_writes(view: ClusterView) -> tuple[int, int]:
    audit = view.clients.audit
    if audit is not None and not audit.sampled:
        return audit.lost, audit.missing + audit.unreadable
    if view.load is None or view.load.unreadable <= 0:
        return 0, 0
    if write_audit_ran_before_recovery(view):
        return 0, view.load.unreadable
    return view.load.lost, view.load.unanswered


@lru_cache(maxsize=16)
def _partitions_without_holder(replicas: tuple[int, ...]) -> Partitions:
    return frozenset(partition for partition, count in enumerate(replicas) if not count)


# --- one side ------------------------------------------------------------------------------------


def _assess_side(
    view: ClusterView, now: int, nodes: tuple[NodeId, ...], started_empty: Partitions
) -> Side:
    ring = ring_of_split_side(view.nodes, nodes, now)
    master = _master_among(view, now, nodes)
    diagnoses = diagnose_nodes(view, now)
    storing = frozenset(name for name in nodes if diagnoses[name] not in FAILED_DISK)
    if ring is not None and architecture_of(view) == "masterless" and engine_info(view) is None:
        storing = storing.intersection(ring.members)  # A drained node has left the ring.
        storing = storing.intersection(name for name in nodes if accepts_requests(view.nodes[name]))
    unread = frozenset(name for name in nodes if diagnoses[name] == "unread")
    holders = partition_holders(view.nodes, ring, nodes, started_empty) if ring else ()
    group = Group(view, nodes, ring, holders, storing, master)
    service, access = group.service(), group.access()
    # A launcher knows the faults of its nodes, even of those that it doesn't read.
    depends_on_unread = bool(unread) and is_inspected(view) and group.depends_on(unread)
    limits = {name: each for name, each in group.limits(now, access).items() if name not in unread}
    # Other nodes forward writes to a limited node, and one worker delays all requests of `primary`.
    is_limit_shared = architecture_of(view) == "masterless" and any(
        each.unwritable for each in limits.values()
    )
    is_limit_shared |= architecture_of(view) == "primary" and master in limits
    # A `majority` master steps down at its next failed disk write, and requests fail until an election.
    awaits_election = architecture_of(view) == "majority" and master not in (None, *storing)

    is_emptied = all(view.nodes[name].emptied for name in nodes)
    is_new = is_emptied and all(view.nodes[name].beliefs.keys() <= set(nodes) for name in nodes)
    if master is not None and view.nodes[master].emptied and architecture_of(view) != "primary":
        is_emptied = is_new = True  # The master serves every read from its own disk.
        access = access._replace(readable=NO_PARTITIONS)

    return Side(
        nodes=nodes,
        ring=ring,
        master=master,
        service=service,
        holders=holders,
        readable=access.readable,
        writable=access.writable,
        depends_on_unread=depends_on_unread,
        has_fallback=service == "writes" and _has_fallback(view, ring, nodes),
        is_impaired=is_limit_shared
        or awaits_election
        or can_requests_time_out(view, now, nodes, ring),
        limits=limits,
        is_emptied=is_emptied,
        is_new_cluster=is_new and service == "writes",
        blocked_keys=_count_blocked_keys(view, master),
    )


def _has_fallback(view: ClusterView, ring: RingTable | None, nodes: tuple[NodeId, ...]) -> bool:
    """Return whether a partition has an absent owner, and a node of the side that doesn't own it."""
    if ring is None or architecture_of(view) != "masterless" or engine_info(view) is not None:
        return False
    present = {index for index, name in enumerate(ring.members) if name in nodes}
    if len(present) == len(ring.members):
        return False
    return any(set(owners) - present and present - set(owners) for owners in ring.owners)


def _count_blocked_keys(view: ClusterView, master: NodeId | None) -> int:
    node = view.nodes.get(master) if master else None
    if node is None:
        return 0
    return node.voting.blocked_keys if node.voting else node.blocked_keys


def _master_among(view: ClusterView, now: int, nodes: tuple[NodeId, ...]) -> NodeId | None:
    """Return the node that acts as master. If several do, return the one with the latest term."""
    masters = [name for name in acting_masters(view, now) if name in nodes]
    return max(masters, key=lambda name: view.nodes[name].rule.term, default=None)


# --- the health of partitions --------------------------------------------------------------------


def _divided_partitions(sides: list[Side]) -> Partitions:
    """Return the partitions that have owners on several sides, in the ring of any side."""
    if len(sides) < 2:
        return NO_PARTITIONS
    rings = [side.ring for side in sides if side.ring is not None and not side.ring.led]
    seen: set[int] = set()
    divided: set[int] = set()
    for side in sides:
        owned: set[int] = set()
        for ring in rings:
            for name in side.nodes:
                owned |= partitions_by_node(ring).get(name, NO_PARTITIONS)
        divided |= seen & owned
        seen |= owned
    return frozenset(divided)


_HEALTH: Final = IdentityCache[RingHealth](32)


def _rate_ring(
    ring: RingTable | None,
    replicas: tuple[int, ...],
    write_quorum: int,
    divided: Partitions,
    wanted: int,
) -> RingHealth:
    """Rate each partition by its number of holders. A partition that a split divides is never fully
    healthy, even if one side has rebuilt all its replicas.
    """
    if ring is None:
        return RingHealth((), 0, 0, 0)
    quorum = min(ring.replicas, write_quorum or ring.replicas // 2 + 1)
    needed = 1 if ring.led else quorum
    removed = wanted - ring.replicas

    def rate() -> RingHealth:
        ratings: list[Health] = []
        for partition, owners in enumerate(ring.owners):
            if replicas[partition] < needed:
                ratings.append(Health.CRITICAL)
            elif replicas[partition] < len(owners) + removed or partition in divided:
                ratings.append(Health.DEGRADED)
            else:
                ratings.append(Health.FULL)
        return RingHealth(tuple(ratings), quorum, len(divided), wanted)

    return _HEALTH.get(ring, (replicas, quorum, divided, wanted), rate)
