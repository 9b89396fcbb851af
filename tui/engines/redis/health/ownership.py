"""Detects Redis nodes that disagree about the owner of a slot, or that have forgotten it. Running
`redis-cli --cluster fix` on a node that lacks an owner reassigns the slots, and their real master
then deletes its keys.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from cluster.findings import Finding
from tui.engines.findings import CandidateFinding
from tui.engines.redis.health.advice import (
    Step,
    best_replica,
    refusal_finding,
    reported_keys,
    with_steps,
)
from tui.engines.redis.replies import SlotRange
from tui.engines.redis.slots import (
    FEW_KEYS,
    LASTS_US,
    PollResult,
    RedisNodeAnswers,
    is_one_slot,
    owners_of,
    ranges_of,
    slots_and_verb,
    slots_text,
)
from tui.view.format import joined


def lacking_slots(case: PollResult, answer: RedisNodeAnswers) -> list[int]:
    """Return the hash slots that this node considers unassigned, although other nodes know their
    owner.
    """
    if answer.id in case.slots.compared:
        return case.slots.lacking.get(answer.id, [])
    own = owners_of(answer.known)
    return [slot for slot, owner in enumerate(case.slots.owner) if owner and not own[slot]]


def check_incomplete_tables(case: PollResult) -> Iterator[CandidateFinding]:
    """Report masters that have forgotten another master or their own slots."""
    unaware: dict[tuple[str, ...], list[str]] = {}
    for answer in case.answers.values():
        leads = case.slots.of(answer.id)
        lacking = lacking_slots(case, answer) if leads and not answer.own.master else []
        if own := [slot for slot in lacking if case.slots.owner[slot] == answer.id]:
            yield CandidateFinding(_without_own_slots(case, answer, ranges_of(own)), LASTS_US // 2)
            yield from _emptied(case, answer)
        elif lacking:
            owners = tuple(sorted({case.slots.owner[slot] for slot in lacking}))
            unaware.setdefault(owners, []).append(answer.id)
    for owners, ids in unaware.items():
        yield CandidateFinding(_unaware(case, owners, ids), LASTS_US // 2)


def _emptied(case: PollResult, answer: RedisNodeAnswers) -> Iterator[CandidateFinding]:
    """Report data loss if a master was reset while other masters have keys. Redis resets only an
    empty master, so its keys must be gone.
    """
    key_counts = [
        reported_keys(case, id_) or 0 for id_ in (answer.id, best_replica(case, answer.id))
    ]
    others = max((reported_keys(case, m.id) or 0 for m in case.masters), default=0)
    if len(answer.known) == 1 and not any(key_counts) and others >= FEW_KEYS:
        impact = f"{slots_and_verb(case.slots.of(answer.id), 'holds', 'hold')} no keys"
        cause = f"{case.name(answer.id)} was flushed and reset"
        nodes = (case.name(answer.id),)
        finding = Finding(
            "data-lost", impact, cause, nodes, subcode="emptied-and-reset", ongoing=True
        )
        yield CandidateFinding(finding, LASTS_US // 2)


def _unaware(case: PollResult, owners: Iterable[str], ids: list[str]) -> Finding:
    """Build the finding for masters that reject queries because they don't know other masters."""
    names, others = case.named(ids), case.named(owners)
    one = len(names) == 1
    if all(case.answers[id_].refuses_all for id_ in ids):
        impact = f"{joined(names)} {'rejects' if one else 'reject'} all queries (CLUSTERDOWN)"
    else:
        slots = slots_text(sorted(item for id_ in owners for item in case.slots.of(id_)))
        impact = f"{joined(names)} {'rejects' if one else 'reject'} queries for {slots}"
    cause = f"{'it does' if one else 'they do'} not know {joined(others)}"
    subcode, step, outlook = "unknown-dead-master", "", ""
    if all(len(case.answers[id_].known) == 1 for id_ in ids):
        cause = f"{'it knows' if one else 'they know'} no other node"
        subcode, step = "isolated-master", f"run {_meet(case, owners)} there"
    elif not any(case.dead(id_) for id_ in owners):
        subcode, step = (
            "forgotten-master",
            f"wait a minute, or run {_meet(case, owners)} there",
        )
        outlook = f"{joined(names)} will rediscover {joined(others)} in a minute"
    return Finding(
        "queries-refused",
        impact,
        cause,
        tuple(names),
        outlook=outlook,
        next_step=step,
        short_step=_meet(case, owners) if step else "",
        subcode=subcode,
    )


def _meet(case: PollResult, ids: Iterable[str]) -> str:
    """Return a `CLUSTER MEET` command for the first node in `ids`, in name order, that has a known
    address.

    One command is enough, because the remaining nodes are discovered through gossip.
    """
    lines = [case.lines[id_] for id_ in sorted(ids, key=case.name) if id_ in case.lines]
    addresses = (f"{line.ip} {line.port}" for line in lines if line.ip and line.port)
    return f"CLUSTER MEET {next(addresses, 'IP PORT')}"


def _add_slots(slots: list[SlotRange]) -> str:
    """Return the command that assigns slots to the node that runs it."""
    if is_one_slot(slots):
        return f"CLUSTER ADDSLOTS {slots[0][0]}"
    return f"CLUSTER ADDSLOTSRANGE {' '.join(f'{first} {last}' for first, last in slots)}"


def _without_own_slots(
    case: PollResult, answer: RedisNodeAnswers, slots: list[SlotRange]
) -> Finding:
    """Build a finding for a master that has forgotten some of its own hash slots. Other nodes still
    redirect clients to it for those slots.
    """
    name = case.name(answer.id)
    impact = f"{slots_and_verb(slots, 'cannot')} be read or written"
    owns = f"{name} does not know that it owns {'it' if is_one_slot(slots) else 'them'}"
    if answer.refuses_all and answer.own.slots:
        impact = f"{name} rejects all queries (CLUSTERDOWN)"
        owns = f"it does not know that it owns {slots_text(slots)}"
    add_slots = f"{_add_slots(slots)} there"
    if len(answer.known) > 1:
        return Finding(
            "queries-refused",
            impact,
            owns,
            (name,),
            next_step=add_slots,
            subcode="own-slots-missing",
        )
    cause = short = f"{name} was reset"
    subcode = "reset"
    heir = best_replica(case, answer.id)
    key_count = reported_keys(case, heir) if heir in case.answers else 0
    if not reported_keys(case, answer.id) and not key_count:
        cause += " and its keys are lost"
        subcode = "reset-empty"
    if heir in case.answers:
        kept = f", which still has {key_count:,}" if key_count else ""
        step = Step("takeover", f"TAKEOVER on {case.name(heir)}{kept}")
        outlook = f"No recovery until you promote {case.name(heir)} (TAKEOVER)"
    else:
        meet = _meet(case, (m.id for m in case.masters if m.id != answer.id))
        step = Step("meet", f"{meet} there, then {add_slots}")
        outlook = f"No recovery until you reassign the slots to {name}"
    return with_steps(
        replace(
            refusal_finding(subcode, cause, short), impact=impact, nodes=(name,), outlook=outlook
        ),
        [step],
    )


def check_two_clusters(case: PollResult) -> Iterator[CandidateFinding]:
    """Report that the polled nodes form two separate clusters. Clients then get different data from
    different nodes.
    """
    others = case.named(a.id for a in case.strangers if a.own.slots)
    if others and case.masters:
        one, other = min(case.named(master.id for master in case.masters)), others[0]
        impact = f"{one} and {other} have different data (two clusters)"
        finding = Finding(
            "owners-disagree", impact, "they are not connected", (one, other),
            next_step="point clients at only one cluster", subcode="two-clusters",
        )  # fmt: skip
        yield CandidateFinding(finding, LASTS_US)


def check_disputed_slots(case: PollResult) -> Iterator[CandidateFinding]:
    """Report hash slots whose owner the nodes disagree about. The disagreement must last longer
    than a normal change takes to propagate.
    """
    for (owner, other), slots in case.slots.bounced.items():
        names = case.name(owner), case.name(other)
        impact = f"{slots_and_verb(ranges_of(slots), 'cannot')} be read or written"
        short = f"{names[0]} redirects clients to {names[1]}"
        cause = f"{short}, which redirects them back"
        finding = Finding(
            "owners-disagree", impact, cause, names, short_cause=short, subcode="redirect-loop"
        )
        yield CandidateFinding(finding, LASTS_US, slots[0])
    for owners, slots in case.slots.doubled.items():
        names = tuple(map(case.name, owners))
        count_text = "two" if len(owners) == 2 else str(len(owners))
        impact = f"{slots_and_verb(ranges_of(slots), 'has', 'have')} {count_text} masters"
        cause = f"{joined(names)} {'both' if len(owners) == 2 else 'all'} accept writes"
        finding = Finding("owners-disagree", impact, cause, names, subcode="several-masters")
        yield CandidateFinding(finding, LASTS_US, slots[0])
