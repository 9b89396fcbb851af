"""Diagnoses queries that a Redis cluster rejects or doesn't answer: the affected slots, and the
replicas that can take over.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from cluster.findings import Finding
from cluster.membership.members import MemberState
from tui.engines.findings import CandidateFinding
from tui.engines.redis.health.advice import (
    SCRIPT_ENDS,
    Step,
    diagnose_address_reuse,
    recovery_outlook,
    recovery_steps,
    refusal_finding,
    with_steps,
)
from tui.engines.redis.health.ownership import check_incomplete_tables, lacking_slots
from tui.engines.redis.replies import NodesLine, SlotRange
from tui.engines.redis.slots import (
    BUSY_OUTAGES,
    CHECK_ANNOUNCED_PORT,
    FULL,
    LASTS_US,
    OUTAGE_TEXT,
    SILENT_OUTAGES,
    Outage,
    PollResult,
    RedisNodeAnswers,
    is_one_slot,
    slots_and_verb,
    slots_text,
)
from tui.view.format import joined

ELECTED_US: Final = 60_000_000
"""How long after a master's last sign of life a failover is still expected."""
UNNOTICED: Final = "-unnoticed"
"""The suffix of the subcode while the peers of a silent master still mark it as alive."""


def _slot_masters(case: PollResult) -> list[RedisNodeAnswers]:
    return [a for a in case.answers.values() if a.own.slots] or list(case.answers.values())


def _all_refused(case: PollResult) -> bool:
    return all(answer.refuses_all for answer in _slot_masters(case))


def _dead_masters(case: PollResult) -> list[NodesLine]:
    """Return the masters that are marked as dead and whose slots have not been taken over."""
    return [m for m in case.masters if case.dead(m.id) and case.slots.of(m.id)]


def _unavailable_masters(case: PollResult) -> list[NodesLine]:
    """Return the masters that are dead, stopped or hung. Return an empty list if unassigned slots
    are enough to explain the outage.
    """
    dead = _dead_masters(case)
    if case.slots.of("") and not dead:
        return []
    silent = {id_ for id_, outage in case.lost.items() if outage in (*SILENT_OUTAGES, "loading")}
    silent |= {id_ for id_ in case.lost if case.busy(id_)}
    return [m for m in case.masters if m in dead or (m.id in silent and case.slots.of(m.id))]


def refused_queries(case: PollResult) -> Iterator[CandidateFinding]:
    """Report a cluster that is down, slots that aren't served, and masters that are cut off."""
    leading = _slot_masters(case)
    unowned = case.slots.of("")
    dead = _unavailable_masters(case) if _all_refused(case) else _dead_masters(case)
    names = tuple(case.named(m.id for m in dead))
    since = min((case.last_pong_us(m.id) for m in dead), default=0)
    ranges = sorted(item for m in dead for item in case.slots.of(m.id))
    if _all_refused(case):
        impact = "All queries are rejected (CLUSTERDOWN)"
        finding = _no_master(case, dead, ranges) if dead else _diagnose_cluster_down(case, unowned)
        subcode = f"cluster-down-{finding.subcode}"
        yield CandidateFinding(
            replace(finding, impact=impact, nodes=names, since=case.down or since, subcode=subcode)
        )
        return
    if unowned:
        impact = f"{slots_and_verb(unowned, 'cannot')} be read or written"
        yield CandidateFinding(
            Finding("queries-refused", impact, "no master owns them", subcode="unowned-slots")
        )
    if dead:
        impact = f"{slots_and_verb(ranges, 'cannot')} be read or written"
        yield CandidateFinding(
            replace(_no_master(case, dead, []), impact=impact, nodes=names, since=since)
        )
    yield from check_incomplete_tables(case)
    for answer in leading:
        if answer.refuses_all and answer.own.slots and not lacking_slots(case, answer):
            impact = f"{case.name(answer.id)} rejects all queries (CLUSTERDOWN)"
            finding = replace(_cut_off(case, answer), impact=impact, nodes=(case.name(answer.id),))
            # If the whole cluster was just down, that time counts toward this node's outage too.
            yield CandidateFinding(
                finding, max(0, LASTS_US // 2 - case.at + case.refusing[answer.id])
            )


def _cut_off(case: PollResult, answer: RedisNodeAnswers) -> Finding:
    """Diagnose why one master rejects queries while other masters serve theirs."""
    masters = [line for line in answer.known if line.slots]
    if 2 * sum(m.state is MemberState.ALIVE for m in masters) > len(masters):
        if dead := case.named(m.id for m in masters if m.state is MemberState.DEAD):
            return refusal_finding("marks-master-dead", f"it has marked {joined(dead)} as dead")
        return refusal_finding("rejoin-delay", "it waits a few seconds after rejoining")
    heir = {case.slots.owner[first] for first, _ in answer.own.slots} - {answer.id, ""}
    leads = f", and {joined(case.named(heir))} took over its slots" if heir else ""
    cause = "it cannot reach a majority of masters"
    return refusal_finding("minority-master", f"{cause}{leads}", cause)


def unanswered_queries(case: PollResult) -> Iterator[CandidateFinding]:
    """Report masters that have stopped responding. Clients notice this before the other nodes do."""
    group: dict[Outage, list[str]] = {}
    already_reported = (
        {m.id for m in _unavailable_masters(case)}
        if _all_refused(case)
        else {m.id for m in _dead_masters(case)}
    )
    for id_, outage in case.lost.items():
        if case.slots.of(id_) and id_ not in already_reported:
            group.setdefault(outage, []).append(id_)
    for id_ in group.pop("max-clients", ()):
        name = case.name(id_)
        finding = refusal_finding(
            "max-clients",
            "existing connections work, but new ones are rejected",
            "existing connections work",
            "close some, or raise the limit with CONFIG SET",
        )
        yield CandidateFinding(
            replace(finding, impact=f"{name} {FULL}", nodes=(name,)), LASTS_US // 2
        )
    for outage, ids in group.items():
        names = case.named(ids)
        unnoticed = all(
            id_ in case.lines and case.lines[id_].state is MemberState.ALIVE for id_ in ids
        )
        unnoticed = unnoticed and outage in SILENT_OUTAGES
        short = f"{joined(names)} {OUTAGE_TEXT[outage][len(ids) > 1]}"
        cause = f"{short}, but no peer has detected it yet" if unnoticed else short
        ranges = sorted(item for id_ in ids for item in case.slots.of(id_))
        impact = f"{slots_and_verb(ranges, 'is', 'are')} not served"
        certain = outage in ("refused", "wrong-address", *BUSY_OUTAGES)
        lasts = 0 if certain else LASTS_US // 2
        silent = [case.lines[id_] for id_ in ids if outage in SILENT_OUTAGES and id_ in case.lines]
        orphans = [
            m
            for m in silent
            if not _can_elect(case) or not any(_can_lead(case, r) for r in case.replicas(m.id))
        ]
        start = tuple(case.named(master.id for master in orphans))
        outlook = (
            "Clients resume when the pause ends"
            if outage == "paused"
            else recovery_outlook(case, orphans)
        )
        outlook = SCRIPT_ENDS if outage in BUSY_OUTAGES else outlook
        finding = Finding(
            "queries-refused", impact, cause, tuple(names), must_start=start, outlook=outlook,
            next_step=CHECK_ANNOUNCED_PORT if outage == "wrong-address" else "",
            short_cause=short, subcode=f"master-{outage}",
        )  # fmt: skip
        finding = with_steps(finding, recovery_steps(case, orphans))
        if unnoticed:
            finding = replace(finding, subcode=f"{finding.subcode}{UNNOTICED}")
        yield CandidateFinding(finding, lasts)


def _diagnose_cluster_down(case: PollResult, unowned: list[SlotRange]) -> Finding:
    """Diagnose a cluster that is down although no master has failed."""
    if len(case.lines) == 1 and not case.strangers:
        step = "join its cluster with CLUSTER MEET, or create a cluster if it has none"
        return refusal_finding("single-node", "this node knows no other node", next_step=step)
    if not case.masters:
        step = "assign the slots with redis-cli --cluster create"
        return refusal_finding("not-created", "no slot has a master yet", next_step=step)
    if unowned:
        has, them = ("has", "it") if is_one_slot(unowned) else ("have", "them")
        step = f"CLUSTER MEET the node that owned {them} if it is running, otherwise ADDSLOTS"
        return refusal_finding(
            "unowned-slots", f"{slots_text(unowned)} {has} no owner", next_step=step
        )
    reached = sum(m.state is MemberState.ALIVE for m in case.masters)
    if 2 * reached > len(case.masters):
        return refusal_finding(
            "rejoin-delay", "the masters wait a few seconds before they serve again"
        )
    if reached < 2:
        return refusal_finding("masters-isolated", "no master can reach another master")
    return refusal_finding(
        "no-majority", f"only {reached} of {len(case.masters)} masters can reach each other"
    )


def _can_elect(case: PollResult) -> bool:
    """Return whether enough masters remain to elect a replica."""
    silent = {id_ for id_, outage in case.lost.items() if outage in SILENT_OUTAGES}
    voting = sum(not case.dead(m.id) and m.id not in silent for m in case.masters)
    return 2 * voting > len(case.masters)


def _no_master(case: PollResult, away: list[NodesLine], ranges: list[SlotRange]) -> Finding:
    """Build a finding for masters that are down. It names the replicas that can take over, or
    recommends an action if none can.
    """
    finding = with_steps(*_diagnose_masters(case, away, ranges))
    return replace(finding, outlook=recovery_outlook(case, away)) if finding.must_start else finding


def _diagnose_masters(
    case: PollResult, away: list[NodesLine], ranges: list[SlotRange]
) -> tuple[Finding, list[Step]]:
    """Explain why masters are down. Return a finding that gives the cause and the nodes to start,
    and a list of recommended actions.
    """
    if displaced := [m for m in away if m.id in case.displaced]:
        others = [m for m in away if m not in displaced]
        causes, steps = diagnose_address_reuse(case, displaced, only=not (others or ranges))
        start = tuple(case.named(m.id for m in displaced))
        if others:
            rest, more_steps = _diagnose_masters(case, others, [])
            causes.append(rest.cause)
            steps += more_steps
            start += rest.must_start
        return replace(
            refusal_finding("address-taken", ", ".join(causes), causes[0]), must_start=start
        ), steps
    clauses = fallen_clauses(case, [m.id for m in away])
    over = f" {slots_text(ranges)}" if ranges else ""
    heirs = {m.id: [r for r in case.replicas(m.id) if _can_lead(case, r)] for m in away}
    orphans = [m for m in away if not heirs[m.id]]
    if not _can_elect(case) and len(orphans) < len(away):
        subcode, prospect, orphans = "too-few-voters", "too few masters are left to vote", away
    elif orphans:
        subcode, prospect = "no-candidate", f"no replica can take over{over}"
    else:
        able = case.named(r.id for item in heirs.values() for r in item)
        subcode, prospect = "failover-expected", f"{joined(able)} can take over{over}"
    finding = refusal_finding(subcode, ", ".join((*clauses, prospect)), clauses[0])
    start = tuple(case.named(m.id for m in orphans))
    return replace(finding, must_start=start), recovery_steps(case, orphans)


_FALLEN_TEXT: Final[dict[Outage, str]] = {
    "refused": "dead",
    "hung": "paused or hung",
    "busy-script": "busy with a script",
    "loading": "loading data from disk",
}


def fallen_clauses(case: PollResult, ids: Iterable[str]) -> list[str]:
    """Describe nodes that are down, with one clause for each state."""
    states: dict[Outage, list[str]] = {state: [] for state in _FALLEN_TEXT}
    for id_ in ids:
        outage = "busy-script" if case.busy(id_) else case.lost.get(id_, "refused")
        states[outage if outage in states else "refused"].append(id_)
    return [
        f"{joined(case.named(group))} {'is' if len(group) == 1 else 'are'} {_FALLEN_TEXT[state]}"
        for state, group in states.items()
        if group
    ]


def _can_lead(case: PollResult, replica: NodesLine) -> bool:
    """Return whether Redis can elect this replica.

    Redis doesn't elect a replica that has `nofailover` or has never synced, or one that is too far
    behind. That limit is a setting, so a replica that hasn't been elected within `ELECTED_US` is
    assumed to be ineligible.
    """
    if case.dead(replica.id) or replica.id in case.lost or "nofailover" in replica.flags:
        return False
    master = case.lines.get(replica.master)
    if master is not None and 0 < master.heard < case.at - ELECTED_US:
        return False
    info = case.answers[replica.id].info if replica.id in case.answers else {}
    since = info.get("master_link_down_since_seconds", "0")
    return info.get("master_link_status", "up") == "up" or since.isdigit()
