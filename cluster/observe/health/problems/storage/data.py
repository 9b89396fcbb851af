"""Checks whether data is lost, and whether clients can read and write every key."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain
from typing import Final

from msgspec.structs import replace

from cluster.observe.health.absences import start_or_reconnect
from cluster.observe.health.advice_step import AdviceStep, Case
from cluster.observe.health.problems.clients import client_effect
from cluster.observe.health.problems.nodes.absent_nodes import absence_advice, keeper_advice
from cluster.observe.health.rule import Rule, family
from cluster.observe.health.statements import diagnosed_finding, info_finding, sorted_nodes
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.data.client_writes import write_findings
from cluster.observe.state.data.losses import (
    awaited_with_data,
    has_forgotten,
    permanent_losses,
    write_audit_ran_before_recovery,
)
from cluster.observe.state.nodes.liveness import announced_stops
from cluster.observe.state.nodes.service import is_waiting_to_join
from cluster.observe.state.observed import ring_availability, ring_title
from cluster.observe.state.system import traits_of
from cluster.observe.view.followed_key import includes
from cluster.observe.wording.commands import (
    accept_loss_command,
)
from cluster.util.grammar import counted, joined, singular_or_plural, with_verb
from cluster.util.percentages import format_percent
from cluster.util.printable import truncate_label
from cluster.util.quantities import duration
from cluster.values.key_names import escape_key
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.replicas import ReplicaJson
from cluster.values.snapshot import RingTable

COPYING_US: Final = 5_000_000
"""Microseconds that a node has after its start or a ring change to receive its partitions before an
alarm is raised.
"""


_RESTORE_STEPS: Final = (
    "if you find the old data, stop all nodes",  # A running peer would reject an old disk as outdated.
    "once all nodes are stopped, restart them with that data, which discards the writes on the new disks",
)


def check_write_audit(assessment: Assessment) -> Iterator[Finding]:
    """Report the acknowledged writes that the workload couldn't read back."""
    view = assessment.view
    if view.load is None or view.load.unreadable <= 0:
        return
    if assessment.lost_writes:
        writes = f"{assessment.lost_writes:,} of {view.load.audited:,} sampled writes"
        state = "are lost"
        if assessment.unreachable:  # An absent node might still have them.
            state = "cannot be read"
        yield Finding(
            "data-lost",
            f"{assessment.lost_writes:,} acknowledged writes {state}",
            subcode="audit-failed",
            summary=f"{writes} {state}, although they were acknowledged",
            short=f"{writes} {state}",
        )
    if assessment.unconfirmed_writes:
        share = f"{assessment.unconfirmed_writes:,} of {view.load.audited:,}"
        age = duration(assessment.now - view.audited_at)
        yield info_finding(
            "audit-early",
            f"{share} sampled writes were unreadable {age} ago",
            f"{share} writes were unreadable {age} ago",
            detail="before the recovery finished" if write_audit_ran_before_recovery(view) else "",
        )


def check_own_writes(assessment: Assessment) -> Iterator[Finding]:
    """Report the user's acknowledged writes that no disk has any more."""
    lost = assessment.lost_own_writes
    if not lost:
        return
    keys = list(dict.fromkeys(truncate_label(escape_key(write.key)) for write in lost))
    target = keys[0] if len(keys) == 1 else counted(len(keys), "key")
    if all(write.is_delete for write in lost):
        impact = f"Your {singular_or_plural(lost, 'delete', 'deletes')} of {target} {singular_or_plural(lost, 'is', 'are')} lost"
        next_step = f"delete {', '.join(keys)} again"
        cause = "a deleted value has outlived every tombstone"
        if all(write.is_undone for write in lost):
            cause = "a concurrent update has restored the value"
        yield diagnosed_finding(
            "data-lost", impact, cause, subcode="own-writes", next_step=next_step
        )
        return
    impact = f"Your write to {target} is lost"
    if len(lost) > 1:
        impact = f"{len(lost)} of your writes to {target} are lost"
    cause = f"no disk has {singular_or_plural(lost, 'it', 'them')} any more"
    next_step = f"write {', '.join(keys)} again"
    if any(write.is_partial for write in lost):
        next_step = f"delete {', '.join(keys)}, and write the whole value again"
    yield diagnosed_finding("data-lost", impact, cause, subcode="own-writes", next_step=next_step)


def check_last_write_wins(assessment: Assessment) -> Iterator[Finding]:
    """Report that the followed key, or one that the user wrote, has a write that no read returns."""
    followed = assessment.view.followed
    records = [copy.held for copy in followed.copies.values() if copy.held is not None]
    own = assessment.view.clients.own_writes
    keys = [each.key for each in own if each.is_discarded and each.fate == "stored"]
    if any(each.discarded and not _is_superseded(each, records) for each in records):
        keys.append(followed.key)
    if keys:
        key = truncate_label(escape_key(keys[-1]))
        yield info_finding("lww-discarded", f"Last-write-wins discarded a write to {key}")


def _is_superseded(record: ReplicaJson, records: list[ReplicaJson]) -> bool:
    others = (each.context for each in records if each.context != record.context)
    return any(includes(context, record.context) for context in others)


def check_corrupt_key(assessment: Assessment) -> Iterator[Finding]:
    """Report the followed key if every node has been read, and all of its records are corrupt."""
    followed = assessment.view.followed
    records = [copy.held for copy in followed.copies.values() if copy.held is not None]
    if not any(each.corrupt for each in records) or any(each.siblings for each in records):
        return
    is_reported = any(write.key == followed.key for write in assessment.lost_own_writes)
    if is_reported or assessment.view.nodes.keys() - {each.node for each in records}:
        return
    key = truncate_label(escape_key(followed.key))
    yield diagnosed_finding(
        "data-lost",
        f"The key {key} is lost",
        "every record of it is corrupt",
        subcode="corrupt-key",
        next_step=f"write {key} again",
    )


def check_new_disks(assessment: Assessment) -> Iterator[Finding]:
    names = assessment.wiped
    if not names:
        return
    impact = "Keys might be lost"
    yield Finding(
        "data-lost",
        impact,
        lost_data_text(names, len(names)),
        names,
        subcode="new-disks",
        summary=f"{impact}: {lost_data_text(names)}",
        short=f"{impact}: {joined(names)} lost {singular_or_plural(names, 'its', 'their')} data",
    )


def check_new_cluster(assessment: Assessment) -> Iterator[Finding]:
    """Report the nodes that lost their disks and formed a cluster without the other members."""
    if assessment.is_external or assessment.membership.all_agree:
        return
    live = assessment.live_nodes
    emptied: set[NodeId] = set()
    survivors: set[NodeId] = set()
    for node in live:
        if len(node.beliefs) >= len(assessment.view.nodes) - 1:
            continue  # The node knows every member.
        for peer in live:
            if has_forgotten(node, peer):
                emptied.add(node.name)
                survivors.add(peer.name)
    names, others = sorted_nodes(emptied), sorted_nodes(survivors)
    if len(names) < 2:
        return
    impact = f"Earlier writes are missing on {joined(names)}"
    cause = f"they restarted empty and formed a cluster without {joined(others)}"
    steps = [f"keep the data of {joined(others)}"]
    if assessment.architecture in ("masterless", "primary"):
        body = f'{{"command": "join", "address": "{assessment.view.nodes[others[0]].gossip}"}}'
        steps.append(f"to merge the clusters, send `{body}` to POST /command on {names[0]}")
    yield diagnosed_finding(
        "data-lost", impact, cause, nodes=names, subcode="new-cluster"
    ).with_steps(steps)


def check_emptied_nodes(assessment: Assessment) -> Iterator[Finding]:
    """Report the nodes that were seen to lose their data, and that behave as a new cluster."""
    if assessment.has_lost_every_disk:
        impact, cause = "All earlier writes are lost", "the cluster restarted without its data"
        steps = ["find the original data or a backup", *_RESTORE_STEPS]
        yield diagnosed_finding("data-lost", impact, cause, subcode="all-disks").with_steps(steps)
        return
    for side in assessment.sides:
        if side.is_emptied and side.service == "writes":
            impact = f"Earlier writes are missing on {joined(side.nodes)}"
            cause = "reads use disks that started empty"
            yield diagnosed_finding(
                "data-lost",
                impact,
                cause,
                nodes=side.nodes,
                subcode="empty-side",
                next_step="back up the data directories that weren't replaced",
            )


def lost_data_text(names: tuple[NodeId, ...], max_names: int = 5) -> str:
    """Describe nodes that lost their data, without a final period."""
    directories = singular_or_plural(names, "an empty data directory", "empty data directories")
    return f"{joined(names, max_names)} restarted with {directories}"


def check_client_writes(assessment: Assessment) -> list[Finding]:
    return write_findings(assessment.view)


def check_lost_partitions(assessment: Assessment) -> Iterator[Finding]:
    """Report the recorded losses that no known disk can end. A certain loss includes the possible ones,
    because they have the same remedy.
    """
    if not assessment.lost_partitions:
        return
    reports = list(permanent_losses(assessment.view, assessment.live_nodes))
    awaited = {name for report in reports for name in awaited_with_data(assessment.view, report)}
    holders = set(chain.from_iterable(report.holders for report in reports))
    names = sorted_nodes(holders - awaited or holders)
    old_disks = f"the old {singular_or_plural(names, 'disk', 'disks')} of {joined(names)}"
    certain = len(assessment.certainly_lost)
    possible = len(assessment.lost_partitions) - certain
    if certain:
        subcode, cause = "replicas-lost", f"only {old_disks} had them"
        impact = f"Earlier writes to {counted(certain, 'partition')} are lost"
        if possible:
            cause += f", and some writes to {possible} more might be lost too"
    else:
        subcode, cause = "possible-loss", f"{old_disks} might have had their only copies"
        impact = f"Some writes to {counted(possible, 'partition')} might be lost"
    finding = diagnosed_finding("data-lost", impact, cause, nodes=names, subcode=subcode)
    yield _with_steps_after_loss(assessment, finding, old_disks)


def _with_steps_after_loss(assessment: Assessment, finding: Finding, old_disks: str) -> Finding:
    if assessment.architecture != "failover":
        look = f"look for {old_disks}"
        steps = [f"{look}, starting with the mounts and the --data option", *_RESTORE_STEPS]
        return replace(finding, short_step=look).with_steps([*steps, _give_up_step(assessment)])
    # A node with an old disk could become master, and discard every write since its failure.
    steps = [
        "have the clients repeat their writes from just before the failover",
        f"to clear this alert, run {accept_loss_command(assessment)}",
    ]
    if down := sorted_nodes(assessment.down):
        verb = start_or_reconnect(assessment.view, assessment.now, down)
        steps.insert(0, f"{verb} {joined(down)}")
    return replace(finding, short_step=steps[0]).with_steps(steps)


def _give_up_step(assessment: Assessment) -> str:
    return f"to give up the earlier writes instead, run {accept_loss_command(assessment)}"


def check_stranded_partitions(assessment: Assessment) -> Iterator[Finding]:
    """Report the partitions whose earlier data is only on nodes outside the ring. A partition that
    another side of a split still holds is reported with the split.
    """
    view = assessment.view
    partitions: set[int] = set()
    names: list[NodeId] = []
    for name in sorted_nodes(assessment.stranded):
        missing = assessment.stranded[name] & assessment.unreachable
        if name not in assessment.membership.observers:
            missing |= assessment.stranded[name] - assessment.started_empty
        if missing:
            partitions |= missing
            names.append(name)
    if not partitions:
        return
    impact = f"Earlier writes to {counted(len(partitions), 'partition')} may be missing"
    # A node that owned a partition only briefly counts too, so the other copies can be complete.
    cause = f"they might be only on {joined(names)}"
    finding = diagnosed_finding(
        "too-few-owners",
        impact,
        cause,
        nodes=tuple(names),
        subcode="owners-removed",
        short=client_effect(assessment).short,
    )
    if set(names).issubset(assessment.keepers):
        yield finding  # `keeper_advice` has the steps for these nodes.
        return
    steps = [
        f"{start_or_reconnect(view, assessment.now, names)} {joined(names)} with the original data"
    ]
    if not announced_stops(view).issuperset(names):
        steps.append(_give_up_step(assessment))
    yield replace(finding, short_step=steps[0]).with_steps(steps)


def check_keepers(assessment: Assessment) -> Iterator[Finding]:
    """Report the absent members that might have the only copies of keys."""
    names = assessment.keepers
    if not names:
        return
    impact, wait = "Earlier writes may be missing", ""
    if waiting := [node.name for node in assessment.live_nodes if is_waiting_to_join(node)]:
        wait = f", so {with_verb(waiting, 'waits', 'wait')} to join"
    yield Finding(
        "too-few-owners",
        impact,
        f"they might be only on {joined(names, len(names))}{wait}",
        names,
        subcode="holders-stopped",
        summary=f"{impact}: they might be only on {joined(names)}{wait}",
        short=f"Keys might be only on {joined(names)}",
        must_start=names,
    )


def check_availability(assessment: Assessment) -> list[Finding]:
    """Report the keys that no side can serve, because too few nodes respond."""
    return [*_check_ring(assessment), *_check_named_rings(assessment)]


def _check_ring(assessment: Assessment) -> list[Finding]:
    nodes, ring = assessment.view.nodes, assessment.ring
    if all(nodes[name].ringless for name in assessment.membership.observers):
        return []  # A cluster without a ring needs no owners.
    if ring is None:
        return [Finding("too-few-owners", "No node reports a ring", subcode="owners-unknown")]
    quorum = max(assessment.read_quorum, assessment.write_quorum)
    if assessment.is_external and not traits_of(nodes).checks_quorum:
        return _too_few_replicas(assessment, ring, max(quorum, 1))
    if not quorum:
        return []
    if ring.led or assessment.architecture != "masterless":
        return _too_few_replicas(assessment, ring, quorum)
    return _too_few_nodes(assessment) or _unreadable_partitions(assessment, ring)


def _too_few_replicas(assessment: Assessment, ring: RingTable, quorum: int) -> list[Finding]:
    """Check a cluster in which no fallback node replaces an owner."""
    count = sum(assessment.replica_counts[:quorum])
    if assessment.architecture == "primary" and assessment.masters:
        count = len(assessment.unreadable)  # A worker is useless on a side without the master.
    count -= len(assessment.started_empty & assessment.unreachable)
    if not count:
        return []
    has_one_replica = assessment.has_fixed_master
    share = f"About {format_percent(count / ring.partitions)} of keys"
    if count == ring.partitions and has_one_replica:
        impact = "No key has a reachable replica"
    elif count == ring.partitions:
        impact = "No key has enough replicas for a quorum"
    elif has_one_replica:
        impact = f"{share} have no reachable replica"
    else:
        impact = f"{share} have too few replicas for a quorum"
    effect = client_effect(assessment)
    return [
        Finding("too-few-owners", impact + effect.scope, subcode="below-quorum", short=effect.short)
    ]


def _too_few_nodes(assessment: Assessment) -> list[Finding]:
    """Check that one side has enough nodes for a sloppy quorum. A drained node doesn't count."""
    reads, writes = assessment.read_quorum, assessment.write_quorum
    drained = assessment.nodes_with("drained")
    reachable = max((len({*side.nodes} - {*drained}) for side in assessment.sides), default=0)
    if reachable >= max(reads, writes):
        return []
    subcode = "keys-refused"
    if reachable >= min(reads, writes):
        subcode = "reads-refused" if reachable < reads else "writes-refused"
    cause = (
        f"the quorum is {max(reads, writes)} nodes, and {counted(reachable, 'is', 'are')} reachable"
    )
    if drained:
        cause += " and not drained"
    effect = client_effect(assessment)
    impact = effect.text or "There is no quorum"
    return [Finding("too-few-owners", impact, cause, subcode=subcode, short=effect.short)]


def _unreadable_partitions(assessment: Assessment, ring: RingTable) -> list[Finding]:
    if any(side.is_new_cluster for side in assessment.sides):
        return []  # `check_emptied_nodes` reports that these reads miss the earlier writes.
    unreadable = assessment.unreadable - (assessment.started_empty & assessment.unreachable)
    transferring, overdue = _transferring_and_overdue_partitions(assessment)
    lasting = assessment.unreachable | overdue
    if assessment.is_split:
        lasting |= unreadable - transferring
    unreadable &= lasting
    if not unreadable:
        return []
    owners = {ring.members[index] for each in unreadable for index in ring.owners[each]}
    awaited = [name for name in assessment.down if name in owners]
    waiting = f"their transfers wait for {joined(awaited)} to return" if awaited else ""
    if unreadable <= assessment.unreachable:
        subcode, cause = "owners-down", "no replica is available"
        if waiting and unreadable <= transferring:
            cause = waiting
    elif assessment.is_split:
        subcode, cause = "owners-down", "no side has a read quorum for them"
    elif assessment.refusing:
        subcode, cause = "owners-cannot-copy", ""  # The alarm about the disks reports the cause.
    else:
        subcode, cause = "owners-copying", waiting or "too many replicas are being transferred"
    effect = client_effect(assessment)
    impact = effect.text or "Some keys have no read quorum"
    short = effect.short or impact
    summary = ": ".join(filter(None, (impact, cause)))
    return [Finding("too-few-owners", impact, cause, subcode=subcode, short=short, summary=summary)]


def _transferring_and_overdue_partitions(assessment: Assessment) -> tuple[set[int], set[int]]:
    """Return the partitions that a node is receiving, and those of them that are taking too long."""
    transferring: set[int] = set()
    overdue: set[int] = set()
    for node in assessment.live_nodes:
        transferring.update(node.filling_partitions)
        began = max(node.started_at, node.ring_changed_at)
        if began < assessment.now - COPYING_US or node.name in assessment.refusing:
            overdue.update(node.filling_partitions)
    return transferring, overdue


def _check_named_rings(assessment: Assessment) -> Iterator[Finding]:
    """Report the worst named ring of an external system if one of its ranges has no quorum."""
    view, now = assessment.view, assessment.now
    if not view.observed.rings or traits_of(view.nodes).checks_quorum:
        return
    states = [(ring, ring_availability(view, now, ring.layout)) for ring in view.observed.rings]
    ring, state = max(states, key=lambda pair: pair[1].critical.fraction)
    if not state.critical.ranges:
        return
    missing = "quorum" if ring.layout.quorum else f"live {ring.layout.terms.replica}"
    impact = f"{format_percent(state.critical.fraction)} of {ring_title(ring)} has no {missing}"
    nodes = sorted_nodes(state.down)
    yield Finding("too-few-owners", impact, nodes=nodes, subcode="below-quorum", rings=ring.names)


def empty_disk_advice(case: Case) -> Iterator[AdviceStep]:
    assessment, emptied = case.assessment, sorted_nodes(case.emptied)
    if not (emptied and case.allows_usual_repairs and assessment.architecture == "masterless"):
        return
    if any(each.subcode in ("replicas-lost", "possible-loss", "all-disks") for each in case.alarms):
        return  # That alarm has the steps.
    yield AdviceStep(
        f"Check the mounts and the --data option of {joined(emptied)} for the old data."
    )
    parts = [
        "If the old disks were only unmounted, stop all nodes.",
        "Once all nodes are stopped, mount the old disks.",
        "Once the old disks are mounted, restart all nodes. Data that exists only on the new disks "
        "will be lost.",
    ]
    yield AdviceStep.of_parts(parts, is_destructive=True)
    has_other_remedy = ("new-cluster", "holders-stopped")
    if not any(alarm.subcode in has_other_remedy for alarm in case.alarms):
        text = (
            f"If the old disks are lost, run {accept_loss_command(assessment)} to clear this alert."
        )
        yield AdviceStep(text, is_destructive=True)


# Absent nodes might still have the data, so their return comes first.
_EMPTY_DISK_ADVICE: Final = (keeper_advice, absence_advice, empty_disk_advice)

_unread_writes = family(
    check_client_writes,
    "critical",
    explains=Symptom.ALL_WELL | Symptom.RECOVERED,
)
_emptied = family(
    check_emptied_nodes,
    "critical",
    explains=Symptom.REPLICA_COUNT | Symptom.RATES | Symptom.RECOVERED,
    advice=_EMPTY_DISK_ADVICE,
)
_outage = family(
    check_availability,
    "critical",
    explains=Symptom.REPLICA_COUNT
    | Symptom.SERVED
    | Symptom.READS_IMPAIRED
    | Symptom.FAILING_REQUESTS,
    state="UNAVAILABLE",
    part="effect",
    kinds=Symptom.UNREADY,
)

RULES: Final = (
    _unread_writes(
        "data-lost/writes-lost",
        "The workload of `mix` can't find some acknowledged writes on any node.",
        state="DATA LOSS",
        needs_reports=False,
    ),
    _emptied(
        "data-lost/all-disks",
        "Every node that stored data has lost it. Only a dashboard or `--watch` that saw the "
        "earlier data can report this.",
        replaces=("too-few-owners",),
        has_last_resort=True,
        state="DATA LOSS",
    ),
    Rule(
        "data-lost/audit-failed",
        check_write_audit,
        "critical",
        "The demo's workload can't read some acknowledged writes.",
        explains=Symptom.ALL_WELL,
        state="DATA LOSS",
        needs_reports=False,
    ),
    Rule(
        "data-lost/replicas-lost",
        check_lost_partitions,
        "critical",
        "Some partitions lack earlier writes, and the disks that had their data were replaced or "
        "forgotten.",
        explains=Symptom.REPLICA_COUNT | Symptom.RATES,
        replaces=("data-lost/new-disks",),
        state="DATA LOSS",
        has_last_resort=True,
        advice=_EMPTY_DISK_ADVICE,
    ),
    Rule(
        "data-lost/own-writes",
        check_own_writes,
        "critical",
        "No disk has an acknowledged write that the user made in a demo, a simulation or a talk.",
        explains=Symptom.ALL_WELL | Symptom.RECOVERED,
        state="DATA LOSS",
        needs_reports=False,
    ),
    Rule(
        "lww-discarded",
        check_last_write_wins,
        "info",
        "The key that a dashboard follows is a last-write-wins register, which has discarded one of "
        "two concurrent writes. That is the rule of this type, so it is no alarm.",
        explains=Symptom.ALL_WELL | Symptom.RECOVERED,
        shown="always",
        dashboard="news",
        qualifies_service=True,
    ),
    Rule(
        "data-lost/corrupt-key",
        check_corrupt_key,
        "critical",
        "Every record of the key that a dashboard follows is corrupt.",
        explains=Symptom.ALL_WELL | Symptom.RECOVERED,
        replaces=("replicas-reduced/corrupt-record",),
        state="DATA LOSS",
    ),
    Rule(
        "data-lost/new-cluster",
        check_new_cluster,
        "critical",
        "Some nodes restarted with empty data directories, and formed a new cluster without the "
        "members that still have data.",
        explains=Symptom.SEPARATION | Symptom.CLIENT_EFFECT,
        replaces=("data-lost/empty-side",),
        state="DATA AT RISK",
        advice=_EMPTY_DISK_ADVICE,
    ),
    _emptied(
        "data-lost/empty-side",
        "Some nodes were seen to restart with empty data directories. They accept writes, but "
        "can't reach any node that has the earlier data.",
        state="DATA AT RISK",
    ),
    Rule(
        "data-lost/possible-loss",
        check_lost_partitions,
        "critical",
        "The nodes have recorded that disks which were replaced might have had the only copies of "
        "some writes. Requests for missing keys fail until the disks return or you accept the loss.",
        explains=Symptom.REPLICA_COUNT | Symptom.RATES,
        replaces=("data-lost/new-disks",),
        state="DATA AT RISK",
        has_last_resort=True,
        advice=_EMPTY_DISK_ADVICE,
    ),
    Rule(
        "data-lost/new-disks",
        check_new_disks,
        "critical",
        "So many nodes restarted with empty data directories that acknowledged writes might be "
        "lost.",
        explains=Symptom.REPLICA_COUNT | Symptom.RATES,
        state="DATA AT RISK",
        advice=_EMPTY_DISK_ADVICE,
    ),
    _unread_writes(
        "data-diverges/writes-missing",
        "The workload of `mix` finds some acknowledged writes on only some nodes.",
    ),
    _unread_writes(
        "queries-refused/writes-unreadable",
        "The workload of `mix` gets errors when it reads some acknowledged writes.",
    ),
    Rule(
        "too-few-owners/holders-stopped",
        check_keepers,
        "critical",
        "Absent members might have the only copies of keys, because the running nodes are empty, "
        "or because an absent member stopped or left before its drain had ended.",
        explains=Symptom.STARTUP | Symptom.REPLICA_COUNT | Symptom.SERVED,
        replaces=("too-few-owners/owners-removed", "views-differ/rings-differ"),
        state="DATA AT RISK",
        advice=(keeper_advice,),
    ),
    _outage(
        "too-few-owners/keys-refused",
        "Fewer nodes can reach each other than a read or a write needs.",
    ),
    _outage("too-few-owners/reads-refused", "Fewer nodes can reach each other than a read needs."),
    _outage(
        "too-few-owners/writes-refused", "Fewer nodes can reach each other than a write needs."
    ),
    _outage(
        "too-few-owners/below-quorum",
        "Some keys have fewer reachable replicas than a request needs, and no fallback node can "
        "replace them.",
        explains=Symptom.REPLICA_COUNT | Symptom.SERVED | Symptom.READS_IMPAIRED,
        kinds=Symptom.UNREADY | Symptom.NO_MAJORITY,
    ),
    _outage(
        "too-few-owners/owners-down",
        "No node that can serve a read has the data of some partitions.",
    ),
    _outage(
        "too-few-owners/owners-cannot-copy",
        "Some partitions can't be read, because the disks of their new owners reject the "
        "transferred data.",
        kinds=Symptom.NONE,
    ),
    _outage(
        "too-few-owners/owners-copying",
        "Some partitions can't be read, because too many of their owners are still receiving them.",
    ),
    _outage("too-few-owners/owners-unknown", "No node reports a ring."),
    Rule(
        "too-few-owners/owners-removed",
        check_stranded_partitions,
        "critical",
        "Some partitions might lack earlier writes, because the nodes that can have them are absent "
        "and outside the ring.",
        explains=Symptom.REPLICA_COUNT | Symptom.SERVED,
        replaces=("client-effect/reads-incomplete",),
        has_last_resort=True,
        state="UNAVAILABLE",
        part="effect",
    ),
    Rule(
        "audit-early",
        check_write_audit,
        "info",
        "The demo couldn't read some acknowledged writes in an earlier check.",
        tone="warn",
        screen="recovery",
        part="effect",
        explains=Symptom.SERVED,
    ),
)
