"""Diagnoses queries that a Redis cluster rejects or doesn't answer: the affected slots, and the
replicas that can take over.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from cluster.client.network.routing import silence_causes
from cluster.observe.polling.checks import quorum_size
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.observe.polling.grouping import group_pairs
from cluster.util.grammar import joined, with_verb
from cluster.values.members import MemberState
from cluster.values.observer.findings import Finding
from masterless.adapters.redis.elections import (
    IDLE_LINK_S,
    NODE_TIMEOUT,
    data_age_limit_s,
    data_age_s,
    is_data_too_old,
    is_link_up,
)
from masterless.adapters.redis.health.advice import (
    CHECK_BUS,
    SCRIPT_ENDS,
    RepairStep,
    attach_recovery_steps,
    describe_expected_recovery,
    diagnose_address_reuse,
    hung_nodes_with_data,
    key_count_of,
    recovery_steps,
    rejected_queries_finding,
)
from masterless.adapters.redis.health.ownership import (
    check_incomplete_slot_tables,
    slots_unknown_to,
    unmet_masters,
    unmet_masters_finding,
)
from masterless.adapters.redis.replies import NodeEntry, SlotRange, int_or_zero
from masterless.adapters.redis.slots import (
    BUSY_OUTAGES,
    FULL,
    LASTS_US,
    OUTAGE_STEPS,
    OUTAGE_TEXT,
    SILENT_OUTAGES,
    NodeReplies,
    PollResult,
    format_slots_with_verb,
    is_one_slot,
    slots_text,
)

ELECTED_US: Final = 60_000_000
"""How long after a master's failure a failover is still expected, if the node timeout is unknown."""
ELECTION_TIMEOUTS: Final = 3
"""Node timeouts that cover the detection of a failure and the first election."""
ELECTION_DELAY_US: Final = 5_000_000
"""Additional time for the delay before an election, which doesn't depend on the node timeout."""
UNNOTICED: Final = "-unnoticed"
"""The suffix of the subcode while the peers of a silent master still mark it as alive."""


def _slot_masters(poll: PollResult) -> list[NodeReplies]:
    return [a for a in poll.answers.values() if a.own_entry.slots] or list(poll.answers.values())


def _are_all_queries_rejected(poll: PollResult) -> bool:
    return all(answer.is_cluster_down for answer in _slot_masters(poll))


def _unavailable_masters(poll: PollResult) -> list[NodeEntry]:
    """Return the masters that are marked as dead and whose slots have not been taken over.

    If the cluster is down, also return the stopped, hung and busy masters, unless unassigned slots
    are enough to explain the outage.
    """
    dead = [m for m in poll.masters if poll.is_dead(m.id) and poll.slots.owned_by(m.id)]
    if not _are_all_queries_rejected(poll) or (poll.slots.owned_by("") and not dead):
        return dead
    kinds = (*SILENT_OUTAGES, *BUSY_OUTAGES, "loading")
    silent = {id_ for id_, outage in poll.outages.items() if outage in kinds}
    return [m for m in poll.masters if m in dead or (m.id in silent and poll.slots.owned_by(m.id))]


def _separate_failures(poll: PollResult, master_ids: list[str]) -> list[list[str]]:
    """Return the masters of each finding, in the order in which to repair their shards.

    A master whose address was taken comes first, and one that a replica can replace comes last.
    Keys that exist only in a hung process or on a replica are saved before any master is started.
    """

    def urgency(id_: str) -> int:
        if id_ in poll.displaced:
            return 0
        if _has_successor(poll, id_):
            return 4
        if hung_nodes_with_data(poll, [id_]):
            return 1
        return 2 if any(key_count_of(poll, r.id) != 0 for r in poll.replicas(id_)) else 3

    by_urgency = group_pairs((urgency(id_), id_) for id_ in master_ids)
    return [ids for key in sorted(by_urgency) for ids in poll.separate_shards(by_urgency[key])]


def _has_successor(poll: PollResult, master_id: str) -> bool:
    replicas = poll.replicas(master_id)
    return poll.has_master_quorum() and any(can_take_over(poll, each) for each in replicas)


def _cluster_down_finding(poll: PollResult, masters: list[NodeEntry]) -> Finding:
    """Report that all queries are rejected, because of these masters if there are any."""
    if masters:
        finding = _masters_down_finding(poll, masters, poll.slots_of(m.id for m in masters))
    else:
        finding = _diagnose_cluster_down(poll, poll.slots.owned_by(""))
    since = finding.since
    if since:  # The other masters keep serving for at least one node timeout.
        timeout_us = 1_000 * int_or_zero(poll.reference.info.get(NODE_TIMEOUT, ""))
        since = min(poll.at, since + timeout_us)
    return replace(
        finding,
        impact="All queries are rejected (CLUSTERDOWN)",
        short="All queries fail (CLUSTERDOWN)",
        since=poll.down_since or since,
        subcode=f"cluster-down-{finding.subcode}",
    )


def check_rejected_queries(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report a cluster that is down, slots that aren't served, and masters that are cut off."""
    unowned = poll.slots.owned_by("")
    shards = _separate_failures(poll, [master.id for master in _unavailable_masters(poll)])
    failures = [[poll.lines[id_] for id_ in ids] for ids in shards]
    if unmet_masters(poll) and not failures:
        yield CandidateFinding(unmet_masters_finding(poll))
        return
    if _are_all_queries_rejected(poll):
        for masters in failures or [[]]:
            yield CandidateFinding(_cluster_down_finding(poll, masters))
        return
    if unowned:
        impact = f"{format_slots_with_verb(unowned, 'cannot')} be read or written"
        yield CandidateFinding(
            Finding("queries-refused", impact, "no master owns them", subcode="unowned-slots")
        )
    for masters in failures:
        ranges = poll.slots_of(m.id for m in masters)
        impact = f"{format_slots_with_verb(ranges, 'cannot')} be read or written"
        yield CandidateFinding(replace(_masters_down_finding(poll, masters, []), impact=impact))
    yield from check_incomplete_slot_tables(poll)
    for answer in _slot_masters(poll):
        if answer.is_cluster_down and answer.own_entry.slots and not slots_unknown_to(poll, answer):
            impact = f"{poll.name_of(answer.id)} rejects all queries (CLUSTERDOWN)"
            finding = _diagnose_rejecting_master(poll, answer)
            finding = replace(finding, impact=impact, nodes=(poll.name_of(answer.id),))
            # If the whole cluster was just down, that time counts toward this node's outage too.
            rejecting_us = poll.at - poll.rejecting_since[answer.id]
            yield CandidateFinding(finding, max(0, LASTS_US // 2 - rejecting_us))


def _diagnose_rejecting_master(poll: PollResult, node: NodeReplies) -> Finding:
    """Diagnose why one master rejects queries while other masters serve theirs."""
    masters = [line for line in node.known if line.slots]
    if 2 * sum(m.state is MemberState.ALIVE for m in masters) > len(masters):
        if dead := poll.names_of(m.id for m in masters if m.state is MemberState.DEAD):
            return rejected_queries_finding(
                "marks-master-dead", f"it has marked {joined(dead)} as dead"
            )
        return rejected_queries_finding("rejoin-delay", "it waits a few seconds after rejoining")
    successor = {poll.slots.owner[first] for first, _ in node.own_entry.slots} - {node.id, ""}
    takeover = f", and {joined(poll.names_of(successor))} took over its slots" if successor else ""
    cause = "it cannot reach a majority of masters"
    return rejected_queries_finding("minority-master", f"{cause}{takeover}", cause, CHECK_BUS)


def check_unresponsive_masters(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report masters that have stopped responding. Clients notice this before the other nodes do."""
    unreported = poll.outages.keys() - {m.id for m in _unavailable_masters(poll)}
    group = group_pairs(
        (poll.outages[id_], id_) for id_ in sorted(unreported) if poll.slots.owned_by(id_)
    )
    for id_ in group.pop("max-clients", ()):
        name = poll.name_of(id_)
        finding = rejected_queries_finding(
            "max-clients",
            "existing connections work, but new ones are rejected",
            "existing connections work",
            ["close some connections", "alternatively, raise the limit with CONFIG SET"],
        )
        yield CandidateFinding(
            replace(finding, impact=f"{name} {FULL}", nodes=(name,)), LASTS_US // 2
        )
    failures = [
        (kind, ids) for kind in sorted(group) for ids in _separate_failures(poll, group[kind])
    ]
    for outage, ids in failures:
        names = poll.names_of(ids)
        unnoticed = all(
            id_ in poll.lines and poll.lines[id_].state is MemberState.ALIVE for id_ in ids
        )
        unnoticed = unnoticed and outage in SILENT_OUTAGES
        short = f"{joined(names)} {OUTAGE_TEXT[outage][len(ids) > 1]}"
        cause = short
        if unnoticed and not any(map(poll.is_suspected_by_any_peer, ids)):
            cause = f"{short}, but no peer has detected it yet"
        ranges = poll.slots_of(ids)
        impact = f"{format_slots_with_verb(ranges, 'is', 'are')} not served"
        certain = outage in ("refused", "wrong-address", *BUSY_OUTAGES)
        min_duration_us = 0 if certain else LASTS_US // 2
        silent = [poll.lines[id_] for id_ in ids if outage in SILENT_OUTAGES and id_ in poll.lines]
        orphans = [master for master in silent if not _has_successor(poll, master.id)]
        if orphans and outage == "refused":
            cause = _append_outage_warning(poll, short, orphans)
        start = tuple(poll.names_of(master.id for master in orphans))
        outlook = (
            SCRIPT_ENDS if outage in BUSY_OUTAGES else describe_expected_recovery(poll, orphans)
        )
        if outage == "paused":
            outlook = "Clients resume when the pause or the slow commands end"
            short = f"{with_verb(names, 'responds', 'respond')} only to peers"
        finding = Finding(
            "queries-refused", impact, cause, tuple(names), must_start=start, outlook=outlook,
            next_step=OUTAGE_STEPS.get(outage, ""),
            short_cause=short, subcode=f"master-{outage}",
            also_down=tuple(poll.names_of(_down_replica_ids(poll, orphans))),
        )  # fmt: skip
        finding = attach_recovery_steps(finding, recovery_steps(poll, orphans))
        if unnoticed:
            finding = replace(finding, subcode=f"{finding.subcode}{UNNOTICED}")
        yield CandidateFinding(finding, min_duration_us)


def _append_outage_warning(poll: PollResult, cause: str, lost_masters: list[NodeEntry]) -> str:
    """Extend the cause for stopped masters that no replica can replace. Until their peers mark them
    as failed, only their own slots are affected.
    """
    spread = "so all queries will soon be rejected (CLUSTERDOWN)"
    if not poll.has_master_quorum():
        return f"{cause} and too few masters are left, {spread}"
    replicas = describe_down_nodes(poll, _down_replica_ids(poll, lost_masters))
    causes = ", ".join((cause, *replicas, _describe_missing_failover(poll, lost_masters)))
    return f"{causes}, {spread} unless cluster-require-full-coverage is no"


def _down_replica_ids(poll: PollResult, masters: list[NodeEntry]) -> list[str]:
    """Return the stopped and hung replicas of these masters."""
    replicas = (replica.id for master in masters for replica in poll.replicas(master.id))
    return [r for r in replicas if poll.is_dead(r) or poll.outages.get(r) in SILENT_OUTAGES]


def _diagnose_cluster_down(poll: PollResult, unassigned: list[SlotRange]) -> Finding:
    """Diagnose a cluster that is down although no master has failed."""
    if len(poll.lines) == 1 and not poll.foreign:
        steps = ["join its cluster with CLUSTER MEET", "if it has no cluster, create one"]
        return rejected_queries_finding("single-node", "this node knows no other node", steps=steps)
    if not poll.masters:
        step = "assign the slots with redis-cli --cluster create"
        return rejected_queries_finding("not-created", "no slot has a master yet", steps=[step])
    if unassigned:
        has, them = ("has", "it") if is_one_slot(unassigned) else ("have", "them")
        steps = [
            f"CLUSTER MEET the node that owned {them}",
            "use ADDSLOTS only if that node's data is lost",
        ]
        return rejected_queries_finding(
            "unowned-slots", f"{slots_text(unassigned)} {has} no owner", steps=steps
        )
    reached = sum(m.state is MemberState.ALIVE for m in poll.masters)
    if 2 * reached > len(poll.masters):
        return rejected_queries_finding(
            "rejoin-delay", "the masters wait a few seconds before they serve again"
        )
    if reached < 2:
        cause = "no master can reach another master"
        return rejected_queries_finding("masters-isolated", cause, steps=CHECK_BUS)
    cause = f"only {reached} of {len(poll.masters)} masters can reach each other"
    return rejected_queries_finding("no-majority", cause, steps=CHECK_BUS)


def _masters_down_finding(
    poll: PollResult, unavailable: list[NodeEntry], ranges: list[SlotRange]
) -> Finding:
    """Build a finding for masters that are down. It names the replicas that can take over, or
    recommends an action if none can.
    """
    finding = attach_recovery_steps(*_diagnose_down_masters(poll, unavailable, ranges))
    finding = replace(
        finding,
        nodes=tuple(poll.names_of(m.id for m in unavailable)),
        since=min(poll.last_pong_us(m.id) for m in unavailable),
    )
    if not finding.must_start:
        return finding
    return replace(finding, outlook=describe_expected_recovery(poll, unavailable))


def _diagnose_down_masters(
    poll: PollResult, unavailable: list[NodeEntry], ranges: list[SlotRange]
) -> tuple[Finding, list[RepairStep]]:
    """Explain why masters are down. Return a finding that gives the cause and the nodes to start,
    and a list of recommended actions.
    """
    ids = [master.id for master in unavailable]
    if poll.displaced.issuperset(ids):
        causes, steps = diagnose_address_reuse(poll, unavailable, slots_already_named=not ranges)
        finding = rejected_queries_finding("address-taken", ", ".join(causes), causes[0])
        return replace(finding, must_start=tuple(poll.names_of(ids))), steps
    over = f" {slots_text(ranges)}" if ranges else ""
    # Without a quorum, no replica reaches enough masters, and that has its own diagnosis.
    is_successor = can_take_over if poll.has_master_quorum() else is_electable
    successors = {
        m.id: [r for r in poll.replicas(m.id) if is_successor(poll, r)] for m in unavailable
    }
    orphans = [m for m in unavailable if not successors[m.id]]
    if not poll.has_master_quorum() and len(orphans) < len(unavailable):
        subcode, prospect = "too-few-voters", "too few masters are left to vote"
        prospect += f" on{over}" if over else ""
        orphans = unavailable
    elif orphans:
        subcode, prospect = "no-candidate", _describe_missing_failover(poll, orphans, over)
    else:
        able = poll.names_of(r.id for item in successors.values() for r in item)
        subcode, prospect = "failover-expected", f"{joined(able)} can take over{over}"
        if any(all(_may_be_too_old(poll, r) for r in item) for item in successors.values()):
            prospect = (
                f"{joined(able)} might take over{over} if cluster-replica-validity-factor allows it"
            )
    replicas = _down_replica_ids(poll, orphans)
    causes = (*describe_down_nodes(poll, [*ids, *replicas]), prospect)
    # The short cause includes the replicas if that takes no further clause.
    short = causes[0] if len(causes) == 2 else describe_down_nodes(poll, ids)[0]
    finding = rejected_queries_finding(subcode, ", ".join(causes), short)
    start = tuple(poll.names_of(m.id for m in orphans if not poll.is_up_but_marked_dead(m.id)))
    finding = replace(finding, must_start=start, also_down=tuple(poll.names_of(replicas)))
    return finding, recovery_steps(poll, orphans)


def _describe_missing_failover(poll: PollResult, masters: list[NodeEntry], over: str = "") -> str:
    """Explain why no failover is expected. `over` is a space and the slots, or is empty."""
    replicas = [replica for master in masters for replica in poll.replicas(master.id)]
    infos = {r.id: poll.info_of(r.id) for r in replicas if not reason_not_to_stand(poll, r)}
    # The data of these replicas is too old only until their silent links close.
    stalled = poll.names_of(id_ for id_, i in infos.items() if is_link_up(i) and is_data_too_old(i))
    if stalled and poll.has_master_quorum():
        return f"{joined(stalled)} might take over{over} with outdated data after repl-timeout"
    if any(is_electable(poll, replica) and _is_overdue(poll, replica) for replica in replicas):
        return f"the failover of{over} is overdue" if over else "the failover is overdue"
    return f"no replica can take over{over}"


_DOWN_TEXT: Final[dict[str, str]] = {
    "refused": "down",
    "cut-off": "running but marked as failed",
    "hung": "paused or hung",
    "busy-script": "busy with a script",
    "loading": "loading data from disk",
}


def describe_down_nodes(poll: PollResult, ids: Iterable[str]) -> list[str]:
    """Describe nodes that are down, with one clause for each state."""
    states: dict[str, list[str]] = {state: [] for state in _DOWN_TEXT}
    for id_ in ids:
        outage = "busy-script" if poll.is_busy(id_) else poll.outages.get(id_, "refused")
        outage = "cut-off" if poll.is_up_but_marked_dead(id_) else outage
        states[outage if outage in states else "refused"].append(id_)
    texts = _DOWN_TEXT | {"hung": silence_causes()}
    return [
        f"{with_verb(poll.names_of(group), 'is', 'are')} {texts[state]}"
        for state, group in states.items()
        if group
    ]


def reason_not_to_stand(poll: PollResult, replica: NodeEntry) -> str:
    """Return why a replica starts no election whatever its data is, or an empty string."""
    own = poll.answers[replica.id].own_entry if replica.id in poll.answers else replica
    if poll.is_dead(replica.id) or replica.id in poll.outages:
        return "it is unavailable"
    if "nofailover" in replica.flags | own.flags:
        return "it has cluster-replica-no-failover yes"
    return ""


def is_electable(poll: PollResult, replica: NodeEntry) -> bool:
    """Return whether Redis can elect this replica, which it doesn't if the replica has `nofailover`
    or if its data is too old.
    """
    if reason_not_to_stand(poll, replica):
        return False
    info = poll.info_of(replica.id)
    if is_link_up(info) and replica.master in poll.answers:
        return True  # The master's stop can close a stalled link, which resets the age.
    return not is_data_too_old(info)


def can_take_over(poll: PollResult, replica: NodeEntry) -> bool:
    """Return whether a replica is electable, and reaches enough masters to win the election. Not
    every obstacle is visible, so a replica whose election is overdue doesn't count.
    """
    if not is_electable(poll, replica) or _is_overdue(poll, replica):
        return False
    view = poll.answers[replica.id].known if replica.id in poll.answers else ()
    lost = sum(
        voter.state is not MemberState.ALIVE or poll.is_bus_blocked(replica.id, voter.id)
        for voter in view
        if voter.slots and voter.id != replica.master
    )
    return not lost or len(poll.masters) - 1 - lost >= quorum_size(len(poll.masters))


def _is_overdue(poll: PollResult, replica: NodeEntry) -> bool:
    """Return whether a replica's first election must be over. It can begin when the master has
    failed, the replica is running, and a majority of the masters can vote.
    """
    master, info = poll.lines.get(replica.master), poll.info_of(replica.id)
    if master is None or not master.last_pong_us:
        return False
    if master.id in poll.answers and not poll.is_dead(master.id):
        return False
    failed_us = poll.at + poll.reference.clock_ahead_us - master.last_pong_us
    if poll.outages.get(master.id) == "refused" and not is_link_up(info):
        # If the master's bus was blocked, its last pong came long before its failure.
        failed_us = min(failed_us, data_age_s(info) * 1e6)
    timeout_us = 1_000 * int_or_zero(info.get(NODE_TIMEOUT, ""))
    limit_us = ELECTION_TIMEOUTS * timeout_us + ELECTION_DELAY_US if timeout_us else ELECTED_US
    if failed_us <= limit_us:
        return False
    return poll.at - max(poll.master_quorum_since(), poll.available_since(replica.id)) > limit_us


def _may_be_too_old(poll: PollResult, replica: NodeEntry) -> bool:
    """Return whether a replica lost its master well before the failure, and its limit is unknown."""
    info = poll.info_of(replica.id)
    failed_s = (poll.at + poll.reference.clock_ahead_us - poll.last_pong_us(replica.master)) / 1e6
    return data_age_limit_s(info) is None and data_age_s(info) > failed_s + IDLE_LINK_S


DIAGNOSES: Final = (
    Diagnosis(
        "queries-refused",
        ("failover-expected*",),
        "affected",
        "A master is dead, and a replica can take over.",
    ),
    Diagnosis(
        "queries-refused",
        ("no-candidate*",),
        "affected",
        "A master is dead, and no replica can take over, or the failover is overdue.",
    ),
    Diagnosis(
        "queries-refused",
        ("too-few-voters*",),
        "affected",
        "A master is dead, and too few masters are left to elect a successor.",
    ),
    Diagnosis(
        "queries-refused",
        ("address-taken*",),
        "affected",
        "A new node is running at the address of a dead master.",
    ),
    *(
        Diagnosis("queries-refused", (f"master-{outage}*",), "affected", f"A master {text}.")
        for outage, (text, _) in OUTAGE_TEXT.items()
        if outage != "max-clients"
    ),
    Diagnosis(
        "queries-refused",
        ("max-clients",),
        "affected",
        "A master has reached its limit of clients.",
    ),
    Diagnosis(
        "queries-refused",
        ("minority-master",),
        "affected",
        "A master can't reach a majority of the masters.",
    ),
    Diagnosis(
        "queries-refused",
        ("marks-master-dead",),
        "affected",
        "One master rejects queries, because it has marked another master as dead.",
    ),
    Diagnosis(
        "queries-refused",
        ("rejoin-delay",),
        "affected",
        "A master waits a few seconds after rejoining before it serves queries.",
    ),
    Diagnosis("queries-refused", ("unowned-slots",), "affected", "Some slots have no master."),
    Diagnosis(
        "queries-refused",
        ("cluster-down-*",),
        "affected",
        "The whole cluster rejects queries. The rest of the subcode gives the cause.",
    ),
    Diagnosis(
        "queries-refused",
        ("cluster-down-masters-isolated",),
        "affected",
        "The masters can't reach each other.",
    ),
    Diagnosis(
        "queries-refused",
        ("cluster-down-single-node",),
        "affected",
        "The node knows no other node.",
    ),
    Diagnosis(
        "queries-refused",
        ("cluster-down-not-created",),
        "affected",
        "No slot has a master yet.",
    ),
)
