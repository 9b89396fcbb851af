"""Detects Redis nodes that disagree about the owner of a slot, or that have forgotten it. Running
`redis-cli --cluster fix` on a node that lacks an owner reassigns the slots, and their real master
then deletes its keys.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import pairwise
from typing import Final

from msgspec.structs import replace

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.util.grammar import joined, with_verb
from cluster.values.observer.findings import Finding
from masterless.adapters.redis.health.advice import (
    RepairStep,
    attach_recovery_steps,
    best_replica_id,
    key_count_of,
    rejected_queries_finding,
)
from masterless.adapters.redis.replies import SlotRange
from masterless.adapters.redis.slots import (
    FEW_KEYS,
    LASTS_US,
    NodeReplies,
    PollResult,
    format_slots_with_verb,
    is_one_slot,
    owner_id_per_slot,
    ranges_of,
    slots_text,
)


def slots_unknown_to(poll: PollResult, node: NodeReplies) -> list[int]:
    """Return the hash slots that this node considers unassigned, although other nodes know their
    owner.
    """
    if node.id in poll.slots.compared:
        return poll.slots.lacking.get(node.id, [])
    own = owner_id_per_slot(node.known)
    return [slot for slot, owner in enumerate(poll.slots.owner) if owner and not own[slot]]


def check_incomplete_slot_tables(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report masters that have forgotten another master or their own slots."""
    unaware: dict[tuple[str, ...], list[str]] = {}
    for answer in poll.answers.values():
        owned = poll.slots.owned_by(answer.id)
        lacking = slots_unknown_to(poll, answer) if owned and not answer.own_entry.master else []
        if own := [slot for slot in lacking if poll.slots.owner[slot] == answer.id]:
            finding = _forgotten_slots_finding(poll, answer, ranges_of(own))
            yield CandidateFinding(finding, LASTS_US // 2)
            yield from _check_reset_master(poll, answer)
        elif lacking:
            owners = tuple(sorted({poll.slots.owner[slot] for slot in lacking}))
            unaware.setdefault(owners, []).append(answer.id)
    for owners, ids in unaware.items():
        yield CandidateFinding(_unknown_masters_finding(poll, owners, ids), LASTS_US // 2)


def _check_reset_master(poll: PollResult, node: NodeReplies) -> Iterator[CandidateFinding]:
    """Report data loss if a master was reset while other masters have keys. Redis resets only an
    empty master, so its keys must be gone.
    """
    has_keys = key_count_of(poll, node.id) or key_count_of(poll, best_replica_id(poll, node.id))
    others = max((key_count_of(poll, m.id) or 0 for m in poll.masters), default=0)
    if len(node.known) == 1 and not has_keys and others >= FEW_KEYS:
        impact = f"{format_slots_with_verb(poll.slots.owned_by(node.id), 'holds', 'hold')} no keys"
        cause = f"{poll.name_of(node.id)} was flushed and reset"
        nodes = (poll.name_of(node.id),)
        finding = Finding(
            "data-lost", impact, cause, nodes, subcode="emptied-and-reset", ongoing=True
        )
        yield CandidateFinding(finding, LASTS_US // 2)


def _unknown_masters_finding(
    poll: PollResult, unknown_ids: Iterable[str], observer_ids: list[str]
) -> Finding:
    """Build the finding for masters that reject queries because they don't know other masters."""
    names, others = poll.names_of(observer_ids), poll.names_of(unknown_ids)
    one, subject = len(names) == 1, with_verb(names, "rejects", "reject")
    if all(poll.answers[id_].is_cluster_down for id_ in observer_ids):
        impact = f"{subject} all queries (CLUSTERDOWN)"
    else:
        impact = f"{subject} queries for {slots_text(poll.slots_of(unknown_ids))}"
    cause = f"{'it does' if one else 'they do'} not know {joined(others)}"
    meet = _meet_command(poll, unknown_ids)
    subcode, outlook = "unknown-dead-master", ""
    steps: list[str] = []
    if all(len(poll.answers[id_].known) == 1 for id_ in observer_ids):
        cause = f"{'it knows' if one else 'they know'} no other node"
        subcode, steps = "isolated-master", [f"run {meet} there"]
    elif not any(poll.is_dead(id_) for id_ in unknown_ids):
        subcode = "forgotten-master"
        steps = ["wait a minute", f"alternatively, run {meet} on {joined(names)}"]
        outlook = f"{joined(names)} will rediscover {joined(others)} in a minute"
    finding = replace(rejected_queries_finding(subcode, cause), impact=impact, nodes=tuple(names))
    return replace(finding.with_steps(steps), outlook=outlook, short_step=meet if steps else "")


def _meet_command(poll: PollResult, ids: Iterable[str]) -> str:
    """Return a `CLUSTER MEET` command for the first node in `ids`, in name order, that has a known
    address.

    One command is enough, because the remaining nodes are discovered through gossip.
    """
    lines = [poll.lines[id_] for id_ in sorted(ids, key=poll.name_of) if id_ in poll.lines]
    addresses = (f"{line.ip} {line.port}" for line in lines if line.ip and line.port)
    return f"CLUSTER MEET {next(addresses, 'IP PORT')}"


def _add_slots_command(slots: list[SlotRange]) -> str:
    """Return the command that assigns slots to the node that runs it."""
    if is_one_slot(slots):
        return f"CLUSTER ADDSLOTS {slots[0][0]}"
    return f"CLUSTER ADDSLOTSRANGE {' '.join(f'{first} {last}' for first, last in slots)}"


def _forgotten_slots_finding(
    poll: PollResult, node: NodeReplies, slots: list[SlotRange]
) -> Finding:
    """Build a finding for a master that has forgotten some of its own hash slots. Other nodes still
    redirect clients to it for those slots.
    """
    name = poll.name_of(node.id)
    impact = f"{format_slots_with_verb(slots, 'cannot')} be read or written"
    owns = f"{name} does not know that it owns {'it' if is_one_slot(slots) else 'them'}"
    if node.is_cluster_down and node.own_entry.slots:
        impact = f"{name} rejects all queries (CLUSTERDOWN)"
        owns = f"it does not know that it owns {slots_text(slots)}"
    add_slots = f"{_add_slots_command(slots)} there"
    if len(node.known) > 1:
        finding = rejected_queries_finding("own-slots-missing", owns, steps=[add_slots])
        return replace(finding, impact=impact, nodes=(name,))
    cause = short = f"{name} was reset"
    subcode = "reset"
    successor = best_replica_id(poll, node.id)
    key_count = key_count_of(poll, successor) if successor in poll.answers else 0
    if not key_count_of(poll, node.id) and not key_count:
        cause += " and its keys are lost"
        subcode = "reset-empty"
    if successor in poll.answers:
        kept = f", which still has {key_count:,}" if key_count else ""
        steps = [RepairStep("takeover", f"TAKEOVER on {poll.name_of(successor)}{kept}")]
        outlook = f"No recovery until you promote {poll.name_of(successor)} (TAKEOVER)"
    else:
        meet = _meet_command(poll, (m.id for m in poll.masters if m.id != node.id))
        steps = [RepairStep("meet", f"{meet} there"), RepairStep("add-slots", add_slots)]
        outlook = f"No recovery until you reassign the slots to {name}"
    finding = attach_recovery_steps(rejected_queries_finding(subcode, cause, short), steps)
    return replace(finding, impact=impact, nodes=(name,), outlook=outlook)


def unmet_masters(poll: PollResult) -> list[str]:
    """Return the masters that don't know this cluster, if no slot has two owners. The nodes are then
    parts of one cluster, as after a `--cluster create` that couldn't finish.
    """
    if not poll.foreign or not poll.masters:
        return []
    owners = {k.id: k.slots for node in (poll.reference, *poll.foreign) for k in node.known}
    ranges = sorted(each for slots in owners.values() for each in slots)
    if any(first <= last for (_, last), (first, _) in pairwise(ranges)):
        return []
    return [node.id for node in poll.foreign if node.own_entry.slots]


def unmet_masters_finding(poll: PollResult) -> Finding:
    """Build the finding for `unmet_masters`. Redis abandons a `CLUSTER MEET` after the node timeout."""
    names = poll.names_of([*unmet_masters(poll), *(m.id for m in poll.masters)])
    impact = "Queries for the slots of other masters are rejected"
    if all(node.is_cluster_down for node in (*poll.answers.values(), *poll.foreign)):
        impact = "All queries are rejected (CLUSTERDOWN)"
    return Finding(
        "queries-refused",
        impact,
        f"{joined(names)} have slots, but have not all met",
        tuple(names),
        short_cause="the masters have not met",
        short_step="open the bus port, then CLUSTER MEET",
        subcode="masters-unmet",
    ).with_steps(
        [
            "open the cluster bus port (by default, the client port plus 10000) between the nodes",
            "run CLUSTER MEET IP PORT with the address of one master on the other masters",
        ]
    )


def check_two_clusters(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report that the polled nodes form two separate clusters. Clients then get different data from
    different nodes.

    A node can join the other cluster only after `FLUSHALL` and `CLUSTER RESET` have emptied it.
    """
    others = poll.names_of(a.id for a in poll.foreign if a.own_entry.slots)
    if others and poll.masters and not unmet_masters(poll):
        one, other = min(poll.names_of(master.id for master in poll.masters)), others[0]
        impact = f"{one} and {other} have different data (two clusters)"
        finding = Finding(
            "owners-disagree", impact, "they are not connected", (one, other),
            next_step="point clients at only one cluster", subcode="two-clusters",
        )  # fmt: skip
        yield CandidateFinding(finding, LASTS_US)


def check_disputed_slots(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report hash slots whose owner the nodes disagree about. The disagreement must last longer
    than a normal change takes to propagate.
    """
    for (owner, other), slots in poll.slots.redirect_loops.items():
        names = poll.name_of(owner), poll.name_of(other)
        impact = f"{format_slots_with_verb(ranges_of(slots), 'cannot')} be read or written"
        short = f"{names[0]} redirects clients to {names[1]}"
        cause = f"{short}, which redirects them back"
        finding = Finding(
            "owners-disagree", impact, cause, names, short_cause=short, subcode="redirect-loop"
        )
        yield CandidateFinding(finding, LASTS_US, slots[0])
    for owners, slots in poll.slots.contested.items():
        names = tuple(map(poll.name_of, owners))
        count_text = "two" if len(owners) == 2 else str(len(owners))
        impact = f"{format_slots_with_verb(ranges_of(slots), 'has', 'have')} {count_text} masters"
        cause = f"{joined(names)} {'both' if len(owners) == 2 else 'all'} accept writes"
        finding = Finding("owners-disagree", impact, cause, names, subcode="several-masters")
        yield CandidateFinding(finding, LASTS_US, slots[0])


DIAGNOSES: Final = (
    Diagnosis(
        "queries-refused",
        ("masters-unmet",),
        "affected",
        "Masters own different slots but don't know each other, as in an unfinished creation.",
    ),
    Diagnosis(
        "queries-refused",
        ("own-slots-missing",),
        "affected",
        "A master doesn't know that it owns some slots.",
    ),
    Diagnosis(
        "queries-refused",
        ("isolated-master",),
        "affected",
        "A master knows no other node, although its peers still list it.",
    ),
    Diagnosis(
        "queries-refused",
        ("forgotten-master",),
        "affected",
        "Some nodes don't know a running master.",
    ),
    Diagnosis(
        "queries-refused",
        ("unknown-dead-master",),
        "affected",
        "Some nodes don't know a master that is dead.",
    ),
    Diagnosis(
        "queries-refused",
        ("reset-takeover", "reset-meet"),
        "affected",
        "A master was reset, and no longer serves its slots.",
    ),
    Diagnosis(
        "queries-refused",
        ("reset-empty*",),
        "affected",
        "A master was flushed and reset, and its keys are lost.",
    ),
    Diagnosis(
        "data-lost",
        ("emptied-and-reset",),
        "affected",
        "A master was flushed and reset, and its keys are lost.",
    ),
    Diagnosis(
        "owners-disagree",
        ("two-clusters",),
        "affected",
        "The specified nodes belong to different clusters.",
    ),
    Diagnosis(
        "owners-disagree",
        ("redirect-loop",),
        "affected",
        "The nodes redirect clients to each other.",
    ),
    Diagnosis(
        "owners-disagree",
        ("several-masters",),
        "affected",
        "Several masters accept writes for the same slots.",
    ),
)
