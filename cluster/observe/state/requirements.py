"""Evaluates what depends on which nodes, and derives those requirements for a masterless cluster.

An adapter states the requirements of an external system in its evidence. For masterless nodes, they
follow from the ring, the quorums, the elections and the rooms that the nodes report.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator
from functools import lru_cache, partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.rings.ring_ranges import degraded_ranges
from cluster.observe.state.assessment import Assessment, assess
from cluster.observe.state.data.coverage import has_left, is_serving
from cluster.observe.state.data.losses import loss_reports
from cluster.observe.state.nodes.agreement import MemberViews
from cluster.observe.state.nodes.diagnoses import FAILED_DISK
from cluster.observe.state.nodes.keepers import drained_members, possible_holders
from cluster.observe.state.nodes.pods import with_terminations
from cluster.observe.state.nodes.service import drain_of
from cluster.observe.state.system import engine_info
from cluster.observe.view.model import ClusterView, NodeView
from cluster.protocol.store.access import Partitions
from cluster.protocol.store.ring import partition_of
from cluster.util.grammar import counted, joined
from cluster.util.memo import IdentityCache
from cluster.values.members import NOBODY, NodeId, natural_sort_key
from cluster.values.observer.evidence import (
    Caveat,
    Evidence,
    Replica,
    ReplicaCondition,
    Requirement,
)
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import RingLayout, RingTerms
from cluster.values.rooms import room_key
from cluster.values.snapshot import RingTable

_LAYOUTS: Final = IdentityCache[tuple[RingLayout, RingLayout]](8)
_EXCLUSIVE: Final = IdentityCache[Counter[tuple[NodeId, ...]]](4)
_VOLATILE: Final = IdentityCache[Counter[NodeId]](4)


class UnmetRequirement(NamedTuple):
    """A requirement that has too few nodes."""

    requirement: Requirement
    ranges: int | None = None
    """Number of affected ranges. This field and `fraction` are None unless there is a ring."""
    fraction: float | None = None


def unmet_requirements(
    evidence: Evidence, stopped: Collection[NodeId] = ()
) -> list[UnmetRequirement]:
    """Return the requirements that aren't met if the `stopped` nodes are down."""
    found: list[UnmetRequirement] = []
    for each in evidence.requirements:
        usable = {*each.usable_nodes}.difference(stopped)
        if {*each.blockers}.difference(stopped):
            found.append(UnmetRequirement(each))
        elif each.ring is None:
            found += [UnmetRequirement(each)] if len(usable) < each.needed else []
        else:
            ranges = degraded_ranges(each.ring, frozenset(each.ring.members) - usable, each.needed)
            found += [UnmetRequirement(each, ranges.total, ranges.share)] if ranges.total else []
    return found


def replicas_in_state(evidence: Evidence, state: ReplicaCondition) -> list[Replica]:
    """Return one replica in this state for each node, preferably one that isn't recovering."""
    found: dict[NodeId, Replica] = {}
    for requirement in evidence.requirements:
        for each in requirement.replicas:
            if each.state == state and (each.node not in found or found[each.node].is_recovering):
                found[each.node] = each
    return list(found.values())


_OUTDATED: Final = IdentityCache[dict[NodeId, Replica]](4)


def outdated_replicas(view: ClusterView) -> dict[NodeId, Replica]:
    """Return the worst replica of each external node whose data is behind or diverged. The result
    is cached, so don't modify it.
    """
    evidence = view.observed.evidence
    if evidence is None:
        return {}
    findings = view.adapter_findings
    return _OUTDATED.get_for_all(
        (evidence, findings), None, lambda: _find_outdated_replicas(evidence, findings)
    )


def _find_outdated_replicas(
    evidence: Evidence, findings: Collection[Finding]
) -> dict[NodeId, Replica]:
    # A replica that an alarm names, such as one whose sync keeps restarting, isn't catching up.
    troubled = {name for finding in findings if finding.alarm for name in finding.nodes}
    outdated = (*replicas_in_state(evidence, "behind"), *replicas_in_state(evidence, "diverged"))
    return {
        each.node: replace(each, is_recovering=False) if each.node in troubled else each
        for each in outdated
    }


def needed_unknown_replicas(evidence: Evidence, stopped: Collection[NodeId]) -> list[Replica]:
    """Return the replicas that are needed without the `stopped` nodes, but might not be usable."""
    needed: list[Replica] = []
    for requirement in evidence.requirements:
        remaining = {*requirement.usable_nodes}.difference(stopped)
        unknown = [r for r in requirement.replicas if r.state != "current" and r.node in remaining]
        alone = Evidence(evidence.members, (requirement,))
        if unknown and unmet_requirements(alone, [*stopped, *(each.node for each in unknown)]):
            needed += unknown
    return needed


class FaultTolerance(NamedTuple):
    """How many failures a cluster tolerates, apart from its operations in progress."""

    unmet: tuple[UnmetRequirement, ...]
    single_points: tuple[NodeId, ...]
    """The nodes whose failure alone would break a requirement."""
    fragile: tuple[str, ...]
    """The subjects of those requirements."""
    operations: tuple[str, ...]
    """The subjects of the operations in progress."""


@lru_cache(maxsize=8)
def fault_tolerance(evidence: Evidence) -> FaultTolerance:
    """Return the requirements that aren't met, and those that one failure would break."""
    critical: set[NodeId] = set()
    fragile: dict[str, None] = {}
    for each in evidence.requirements:
        if each.kind == "operation":
            continue
        usable, ring = {*each.usable_nodes}, each.ring
        groups = [usable]
        if ring is not None:
            indexes = {index for index, name in enumerate(ring.members) if name in usable}
            tight = (o for o in map(indexes.intersection, ring.owners) if len(o) == each.needed)
            groups = [{ring.members[index] for index in owners} for owners in tight]
        for group in groups:
            if group and len(group) == each.needed:
                critical |= group
                fragile[each.subject] = None
    return FaultTolerance(
        tuple(
            each for each in unmet_requirements(evidence) if each.requirement.kind != "operation"
        ),
        tuple(sorted(critical, key=natural_sort_key)),
        tuple(fragile),
        tuple(each.subject for each in evidence.requirements if each.kind == "operation"),
    )


def health_evidence(view: ClusterView, now: int) -> Evidence:
    """Return the evidence about a cluster. It has no members if nothing was verified."""
    if engine_info(view) is not None:
        return with_terminations(view, view.observed.evidence or Evidence(()))
    assessment = assess(view, now)
    membership, ring = assessment.membership, assessment.ring
    if ring is None or not membership.observers:
        return Evidence(())
    members = [node for node in view.nodes.values() if not has_left(node, membership)]
    up = [node for node in members if is_serving(node, membership)]
    requirements = (
        *_storage_requirements(assessment, ring, up),
        *_room_requirements(view, membership),
        *_room_majority_requirements(view, ring, up),
        *_drain_and_transfer_requirements(up),
    )
    locations = view.observed.evidence.locations if view.observed.evidence else ()
    names = tuple(node.name for node in members)
    caveats = tuple(_stop_risks(assessment))
    evidence = Evidence(names, requirements, caveats=caveats, locations=locations)
    return with_terminations(view, evidence)


def _stop_risks(assessment: Assessment) -> Iterator[Caveat]:
    """Yield the ways in which a stop can lose data, although other nodes can take over."""
    if assessment.architecture == "failover" and assessment.masters:
        text = (
            "A `failover` master acknowledges a write before its followers have it, so the next "
            "master can lack the last writes. Stop the clients that write before you stop the master"
        )
        yield Caveat("stop-risk", text, tuple(assessment.masters))


def _storage_requirements(
    assessment: Assessment, ring: RingTable, up: list[NodeView]
) -> Iterator[Requirement]:
    """Yield the requirements of reads and writes, by the rules of `cluster.protocol.store` and
    `cluster.node.masters`.
    """
    names, master = tuple(node.name for node in up), assessment.masters[:1]
    unusable = assessment.nodes_with(*FAILED_DISK, "drained")
    writable = [node for node in up if node.name not in unusable]
    owners = tuple(node.name for node in writable if node.name in ring.members)
    filling = tuple((node.name, node.filling_partitions) for node in up if node.filling_partitions)
    empty = assessment.doubted
    complete, moving = _LAYOUTS.get(
        ring, (filling, empty), lambda: _synced_and_in_transfer_layouts(ring, dict(filling), empty)
    )
    leader = master[0] if master else NOBODY
    match assessment.architecture:
        case "masterless":
            reads, writes = assessment.read_quorum, assessment.write_quorum
            yield Requirement("quorum", "the write quorum", owners, writes)
            readers = tuple(name for name in names if name in ring.members)
            yield Requirement("quorum", "the read quorum", readers, reads)
            yield Requirement("data", "reads of stored keys", names, 1, complete)
            # These owners overlap every write quorum, so they can prove that a key doesn't exist.
            witnesses = ring.replicas - min(writes, ring.replicas) + 1
            yield Requirement("data", "reads of absent keys", names, witnesses, complete)
            yield Requirement("data", "reads of partitions in transfer", names, reads, moving)
            yield from _drained_holder_requirements(up, writes)
        case "single":
            yield Requirement("data", "all reads and writes", master)
        case "primary":
            yield Requirement("quorum", "all reads and writes", master)
            yield Requirement("data", "keys without a replica", owners, 1, complete)
        case "failover":
            yield Requirement("data", "all reads and writes", owners, leader=leader)
        case "majority":
            founders = max(
                (n.voting.founders for n in up if n.voting), key=len, default=ring.members
            )
            voters = (n.name for n in writable if _can_vote_on_all_keys(n))
            usable, needed = tuple(n for n in voters if n in founders), len(founders) // 2 + 1
            yield Requirement("quorum", "the majority of voters", usable, needed, leader=leader)


def _drained_holder_requirements(up: list[NodeView], write_quorum: int) -> Iterator[Requirement]:
    """Yield a requirement if a drained member counts as a possible holder. No ring shows that W
    absent holders could hide a write.
    """
    holders = possible_holders(up)
    if holders.isdisjoint(drained_members(up)):
        return
    running = tuple(node.name for node in up if node.name in holders)
    subject = "lists of keys, and reads of absent keys after a restart"
    note = "A drained node of version 0.16 still counts as a member that might have keys"
    needed = len(holders) - write_quorum + 1
    yield Requirement("data", subject, running, needed, notes=(note,))


def _can_vote_on_all_keys(node: NodeView) -> bool:
    return node.voting is None or (node.voting.role == "voter" and not node.voting.corrupt_records)


def _synced_and_in_transfer_layouts(
    ring: RingTable, receiving: dict[NodeId, tuple[int, ...]], started_empty: Partitions
) -> tuple[RingLayout, RingLayout]:
    """Return the owners that have all of a partition's data: for every partition, and for the
    partitions in transfer. In the second layout, all members count for any other partition.
    """
    incoming = [started_empty.union(receiving.get(name, ())) for name in ring.members]
    complete = [tuple(o for o in row if p not in incoming[o]) for p, row in enumerate(ring.owners)]
    everyone = tuple(range(len(ring.members)))
    moving = [row if row != ring.owners[p] else everyone for p, row in enumerate(complete)]
    ends, terms = tuple(range(ring.partitions)), RingTerms(range="partition")

    def layout(owners: list[tuple[int, ...]]) -> RingLayout:
        return RingLayout(ring.members, ends, tuple(owners), 0, ring.partitions - 1, terms=terms)

    return layout(complete), layout(moving) if receiving else RingLayout((), (), ())


def _room_requirements(view: ClusterView, membership: MemberViews) -> Iterator[Requirement]:
    """Yield a requirement for the rooms of each node. Only a checkpoint survives the node."""
    volatile = _VOLATILE.get(view.rooms.by_name, None, lambda: _count_in_memory_rooms(view))
    for name in membership.observers:
        if count := volatile[name]:
            subject = f"the state of {counted(count, 'room')} without checkpoints on {name}"
            note = "A crash would lose that state, but SIGTERM hands it over to a running node"
            yield Requirement("data", subject, (name,), notes=(note,))
        if view.rooms.instance_counts.get(name, 0) > count:
            yield Requirement("data", f"the rooms on {name}", membership.observers, leader=name)


def _room_majority_requirements(
    view: ClusterView, ring: RingTable, up: list[NodeView]
) -> Iterator[Requirement]:
    """Yield a requirement for each set of replicas of the rooms without `merge`."""
    codes = (node.room_code for node in up if node.room_code is not None)
    kinds = frozenset(kind for code in codes for kind in code.exclusive_kinds)
    if not kinds:
        return
    count_rooms = partial(_count_rooms_by_owners, view, ring, kinds)
    running = {node.name for node in up}
    for owners, count in _EXCLUSIVE.get(view.rooms.by_name, (ring, kinds), count_rooms).items():
        subject = (
            f"{counted(count, 'room')} without `merge`, stored on {joined(owners, len(owners))}"
        )
        usable = tuple(name for name in owners if name in running)
        yield Requirement("data", subject, usable, len(owners) // 2 + 1)


def _count_rooms_by_owners(
    view: ClusterView, ring: RingTable, kinds: frozenset[str]
) -> Counter[tuple[NodeId, ...]]:
    counts = Counter[tuple[NodeId, ...]]()
    for room in view.rooms.by_name.values():
        if room.behaviour in kinds:
            row = ring.owners[partition_of(room_key(room.name), ring.partitions)]
            counts[tuple(ring.members[index] for index in sorted(row))] += 1
    return counts


def _count_in_memory_rooms(view: ClusterView) -> Counter[NodeId]:
    rooms = (room for room in view.rooms.by_name.values() if room.keep in ("memory", "heir"))
    return Counter(instance.node for room in rooms for instance in room.instances)


def _drain_and_transfer_requirements(live_nodes: list[NodeView]) -> Iterator[Requirement]:
    """Yield the drains and transfers in progress. A transfer doesn't need a particular source."""
    for report in dict.fromkeys(loss_reports(live_nodes, "returning")):
        sources = tuple(node.name for node in live_nodes if node.name in report.holders)
        subject = f"the return of {counted(len(report.partitions), 'partition')}"
        yield Requirement("operation", subject, sources, len(sources))
    for node in live_nodes:
        if (drain := drain_of(node)) and not drain.done:
            yield Requirement("operation", f"the drain of {node.name}", (node.name,))
        if node.voting is not None and node.voting.corrupt_records:
            yield Requirement("operation", f"the repair of records on {node.name}", (node.name,))
        if node.filling:
            subject = f"the transfer of {counted(node.filling, 'partition')} to {node.name}"
            yield Requirement("operation", subject, (node.name,))
