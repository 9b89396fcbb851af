"""Reports how many replicas hold the data, and which transfers are running."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from functools import partial
from typing import Final

from cluster.analysis.incidents.wait_text import format_transfer_count
from cluster.observe.health.rule import Rule, family
from cluster.observe.health.statements import info_finding, sorted_nodes
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.data.coverage import (
    ReplicaShortfall,
    has_left,
    masters_without_replica,
    replica_shortfall,
)
from cluster.observe.state.data.placement import partitions_by_node
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.state.nodes.diagnoses import FAILED_DISK, had_slowed_disk
from cluster.observe.state.nodes.service import is_waiting_to_join
from cluster.observe.state.system import is_inspected, nodes_not_replicating
from cluster.observe.view.model import NodeView
from cluster.observe.view.ring_shares import format_ring_share
from cluster.util.grammar import capitalized, counted, joined, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.snapshot import RingTable

_NUMBER_WORDS: Final = {2: "two", 3: "three", 4: "four", 5: "five"}


def check_damaged_records(assessment: Assessment) -> Iterator[Finding]:
    """Report the corrupt records that the observer knows, even if their nodes haven't noticed them."""
    names = sorted_nodes(
        each.node
        for each in assessment.view.damaged_records
        if not each.repaired_at and each.node in assessment.membership.observers
    )
    if names:
        text = with_verb(names, "has a corrupt record", "have corrupt records")
        yield info_finding("replicas-reduced", text, subcode="corrupt-record", nodes=names)


def check_replicas(assessment: Assessment) -> list[Finding]:
    view, ring = assessment.view, assessment.ring
    if ring is None:
        return []
    if assessment.architecture != "masterless":
        return [_replica_layout_finding(assessment, ring)]
    if assessment.is_split:
        # The replicas on another side still exist, so a count would suggest a loss.
        if not assessment.health.divided:
            return []
        text = f"The split divides {format_ring_share(ring, assessment.health.divided)}"
        return [info_finding("replicas-reduced", text, subcode="divided")]
    shortfall = replica_shortfall(ring, assessment.replicas, assessment.health.wanted)
    if view.observed.skipped_checks and (shortfall is None or assessment.is_calm):
        return []  # The count would be a guess.
    # A failed disk has a finding of its own.
    backlogged = sorted_nodes(
        assessment.missing_writes.difference(assessment.nodes_with(*FAILED_DISK))
    )
    if shortfall is None and backlogged:
        text = f"{with_verb(backlogged, 'is', 'are')} missing recent writes"
        if all(_confirms_late(assessment, name) for name in backlogged):
            text = f"Hints are waiting for {joined(backlogged)}"
        return [info_finding("replicas-reduced", text, subcode="hint-backlog", nodes=backlogged)]
    if shortfall is None and (names := sorted_nodes(assessment.unrepaired)):
        text = f"Some replicas on {joined(names)} may lack writes"
        short = "Some replicas may lack writes"
        return [info_finding("replicas-available", text, short, subcode="unrepaired", nodes=names)]
    if shortfall is None:
        return [_full_replication_finding(ring)]
    if shortfall.have and _receiving_nodes(assessment) and not _absent_owners(assessment, ring):
        return []  # The replicas are missing only because they are moving.
    return [_shortfall_finding(assessment, ring, shortfall)]


def _confirms_late(assessment: Assessment, name: NodeId) -> bool:
    """Return whether a slow disk explains the hints for a node, which can then have every write."""
    is_slow = assessment.diagnoses[name] == "slow-disk"
    return is_slow or had_slowed_disk(assessment.view, name, assessment.now)


def check_empty_cluster(assessment: Assessment) -> Iterator[Finding]:
    """Report a cluster without keys, which looks healthy even if its nodes use the wrong disks."""
    if assessment.is_external or not is_inspected(assessment.view):
        return
    for node in assessment.view.nodes.values():
        # A leave under a master can keep the data in the node's directory.
        if assessment.architecture == "masterless" and has_left(node, assessment.membership):
            continue
        if (
            not is_live(node, assessment.now)
            or node.keys
            or node.hint_count
            or is_waiting_to_join(node)
        ):
            return
    yield info_finding("cluster-empty", "The cluster is empty: it stores no keys")


def check_transfers(assessment: Assessment) -> list[Finding]:
    """Report the running and cancelled transfers that aren't part of the recovery from a failure."""
    nodes = _receiving_nodes(assessment)
    if not nodes:
        return []
    names = [node.name for node in nodes]
    if any(node.ring is not None and node.ring.slots for node in nodes):
        text = f"{with_verb(names, 'is', 'are')} still syncing"
        return [info_finding("partitions-copying", text, subcode="running", nodes=names)]
    running, cancelled = Counter[NodeId](), Counter[NodeId]()
    for node in nodes:
        for row in node.transfers.values():
            if row.state == "cancelled":
                cancelled[node.name] += 1
        if node.filling > cancelled[node.name]:
            running[node.name] = node.filling - cancelled[node.name]
    texts: list[str] = []
    shorts: list[str] = []
    subcode = "running"
    if running:
        amount = format_transfer_count(running.total(), len(running))
        verb = "is" if running.total() == 1 else "are"
        texts.append(f"{with_verb(list(running), 'is', 'are')} still receiving {amount}")
        shorts.append(f"{amount} {verb} being transferred")
    if cancelled:
        subcode, amount = "cancelled", counted(cancelled.total(), "transfer")
        verb = "was" if cancelled.total() == 1 else "were"
        texts.append(f"{amount} to {joined(list(cancelled))} {verb} cancelled (see `resume`)")
        shorts.append(f"{amount} {verb} cancelled")
    text, short = "; ".join(texts), "; ".join(shorts)
    return [info_finding("partitions-copying", text, short, subcode=subcode, nodes=names)]


def check_returning_data(assessment: Assessment) -> Iterator[Finding]:
    if assessment.returning:
        text = f"Earlier writes to {counted(len(assessment.returning), 'partition')} are being copied back"
        yield info_finding("partitions-copying", text, subcode="returning")


def _receiving_nodes(assessment: Assessment) -> list[NodeView]:
    if not assessment.is_calm:
        return []
    stalled = nodes_not_replicating(assessment.view)
    return [node for node in assessment.live_nodes if node.filling and node.name not in stalled]


def _absent_owners(assessment: Assessment, ring: RingTable) -> list[NodeId]:
    return [name for name in ring.members if assessment.side_of(name) is None]


def _shortfall_finding(
    assessment: Assessment, ring: RingTable, shortfall: ReplicaShortfall
) -> Finding:
    count, have, wanted = shortfall
    noun = "node" if ring.led else "replica"  # "Replica" would exclude a partition's master.
    share = capitalized(format_ring_share(ring, count))
    has, lacks = "have", "lack"
    if count == 1 and not ring.slots:
        has, lacks = "has", "lacks"
    if not have:
        return info_finding(
            "replicas-reduced", f"{share} {lacks} a reachable {noun}", subcode="none-left"
        )
    remaining = f"{have} of {wanted} {noun}s"
    if assessment.has_too_few_owners and have == ring.replicas:
        subcode, text = "owner-removed", f"Every key has only {remaining}"
    elif have < wanted - 1:
        subcode, text = "several-missing", f"{share} {has} {remaining} left"
    elif count == ring.partitions:
        subcode, text = "one-missing", f"Every key still has {remaining}"
    else:
        subcode, text = "one-missing", f"{share} {has} {remaining}"
    short = ""
    if not assessment.is_external:
        short = f"{'All' if count == ring.partitions else 'Some'} keys have {remaining}"
    return info_finding("replicas-reduced", text, short, subcode=subcode)


def _full_replication_finding(ring: RingTable) -> Finding:
    """Return the status message for a ring whose replicas are all available."""
    sizes = sorted({len(owners) for owners in ring.owners}) if ring.led else [ring.replicas]
    if sizes == [1]:
        return info_finding(
            "replicas-available", "Every key is stored on a single node", subcode="one-owner"
        )
    if alone := masters_without_replica(ring):
        short = f"{with_verb(alone, 'has', 'have')} no replica"
        text = f"Every key has a master; {short}"
        return info_finding("replicas-available", text, short, subcode="no-replica", nodes=alone)
    most = sizes[-1]
    if ring.led:
        count = f"{sizes[0]} to {most}" if len(sizes) > 1 else most
        return info_finding("replicas-available", f"Every key is replicated on {count} nodes")
    short = f"Every key has {_NUMBER_WORDS.get(most, most)} replicas"
    return info_finding("replicas-available", f"Every key has {most} of {most} replicas", short)


def _replica_layout_finding(assessment: Assessment, ring: RingTable) -> Finding:
    """State where an architecture with a master stores its data."""
    absent = _absent_owners(assessment, ring)
    if assessment.architecture == "single":
        text = f"All data is stored only on {ring.members[0]}"
        if absent:
            text += "'s disk"
        return info_finding("replica-layout", text, subcode="single", nodes=ring.members)
    if assessment.architecture == "primary":
        return _worker_layout_finding(assessment, ring, absent)
    total = len({*ring.members, *assessment.down})
    up = f"{len(ring.members) - len(absent)} of {total} replicas are up"
    if assessment.architecture == "failover":
        text = f"{up}; replication is asynchronous"
        return info_finding(
            "replica-layout", text, "Replication is asynchronous", subcode="failover"
        )
    text = f"{up}; the quorum is {assessment.write_quorum}"
    return info_finding("replica-layout", text, up, subcode="majority")


def _worker_layout_finding(
    assessment: Assessment, ring: RingTable, absent: list[NodeId]
) -> Finding:
    if not absent:
        text = f"Keys are spread over {counted(len(ring.members), 'worker')} without replication"
        return info_finding("replica-layout", text, subcode="primary")
    count = sum(len(partitions_by_node(ring)[name]) for name in absent)
    text = f"{count} of {ring.partitions} partitions were stored only on {joined(absent)}"
    short = f"{len(assessment.unreachable)} partitions are unavailable"
    return info_finding("replicas-reduced", text, short, subcode="only-copy-lost", nodes=absent)


_count = family(check_replicas, "info", kinds=Symptom.REPLICA_COUNT, screen="ring")
_small_shortfall = partial(_count, tone="warn", allows_service=True, dashboard="short")

RULES: Final = (
    Rule(
        "partitions-copying/returning",
        check_returning_data,
        "info",
        "Nodes have returned with the data that some partitions lacked, and the owners are "
        "copying it.",
        explains=Symptom.REPLICA_COUNT,
        state="RECOVERING",
        shown="always",
        kinds=Symptom.UNREADY,
    ),
    Rule(
        "partitions-copying",
        check_transfers,
        "info",
        "Partition transfers are running or have been cancelled.",
        is_fleeting=True,
        tone="warn",
        allows_service=True,
        dashboard="news",
        screen="ring",
        subcodes={
            "running": "The transfers are running.",
            "cancelled": "An operator has cancelled some transfers.",
        },
        kinds=Symptom.UNREADY,
    ),
    _small_shortfall("replicas-reduced/one-missing", "Some partitions lack one replica."),
    _small_shortfall(
        "replicas-reduced/owner-removed",
        "Failed nodes were removed from the ring, and too few nodes remain to rebuild their replicas.",
        shown="always",
    ),
    _small_shortfall(
        "replicas-reduced/hint-backlog",
        "Every replica is up, but some have a lasting backlog of hints.",
        is_fleeting=True,
    ),
    _count(
        "replicas-reduced",
        "Some keys have fewer reachable replicas than the replication factor, or the factor "
        "exceeds the number of nodes.",
        tone="bad",
        dashboard="short",
        subcodes={
            "several-missing": "Some partitions lack more than one replica.",
            "none-left": "Some partitions have no reachable replica.",
            "only-copy-lost": "A worker of a `primary` cluster is down, and no other node has its keys.",
        },
    ),
    Rule(
        "replicas-reduced/corrupt-record",
        check_damaged_records,
        "info",
        "The listed nodes have a corrupt record that isn't repaired yet. A dashboard knows this only "
        "for its followed key and for its own `corrupt` commands.",
        explains=Symptom.REPLICA_COUNT | Symptom.ALL_WELL,
        replaces=("replicas-available",),
        state="DEGRADED",
        shown="always",
        allows_service=True,
    ),
    _count(
        "replicas-reduced/divided",
        "A split divides the replicas of some partitions.",
        tone="bad",
        is_fleeting=True,
    ),
    _count(
        "replicas-available/unrepaired",
        "Every replica is up, but those on the listed nodes may lack writes until they are repaired. "
        "The evidence is an outdated replica of the followed key, or a possible loss of hints. The check "
        "reads no other key, and misses hints that were never reported or were lost before it connected. "
        "It also can't see a coordinator's crash during a write, a restored backup, or a write that only "
        "a fallback node or a former owner has.",
        shown="always",
        dashboard="news",
        qualifies_service=True,
        kinds=Symptom.REPLICA_COUNT | Symptom.ALL_AVAILABLE,
    ),
    Rule(
        "cluster-empty",
        check_empty_cluster,
        "info",
        "Every member is running, and none stores a key. That is normal for a new cluster.",
        shown="always",
        dashboard="omitted",
    ),
    _count(
        "replicas-available",
        "Every key that the running nodes know is available. The finding gives the number of replicas.",
        dashboard="short",
        subcodes={
            "one-owner": "Each key is stored on only one node.",
            "no-replica": "The listed masters have no replica.",
        },
        kinds=Symptom.REPLICA_COUNT | Symptom.ALL_AVAILABLE,
    ),
    _count(
        "replica-layout",
        "The finding describes where an architecture with a master stores its data.",
        dashboard="short",
        subcodes={
            "single": "The master stores all data.",
            "primary": "Each key is stored on one worker.",
            "failover": "Every node stores all data, and replication is asynchronous.",
            "majority": "Every node stores all data, and a majority must confirm each write.",
        },
    ),
)
