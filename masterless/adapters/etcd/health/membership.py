"""Detects etcd members that belong to another cluster, are unknown or have never started.

A member gets another cluster ID if it starts empty with another `--initial-cluster` or
`--initial-cluster-token`.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from cluster.config import SECOND
from cluster.observe.polling.checks import SETTLE_US
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding, unknown_address_finding
from cluster.util.grammar import joined, singular_or_plural, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.etcd.client import EtcdMember
from masterless.adapters.etcd.health.poll_result import ELECTION_US, PollResult
from masterless.adapters.etcd.replies import LEADER_CHANGES_FIGURE, STARTED_FIGURE, MemberId

LEADER_CHANGES_MIN: Final = 4
USUAL_TERM_US: Final = 86_400 * SECOND
"""Leader changes are mentioned only if a leader has lasted less than this on average."""


def check_rejected_members(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report members that their peers reject because the members were started as part of a new
    cluster.
    """
    for name in poll.names_of(poll.mismatched):
        steps = [
            f"back up the data directory of {name}",
            f"remove {name} from the cluster",
            f"add {name} again",
            f"start {name} empty with --initial-cluster-state existing",
        ]
        finding = Finding(
            "member-away", f"{name} cannot join the cluster", "it has a different cluster ID", (name,),
            short_step="back it up, and replace it", subcode="cluster-id-mismatch",
        ).with_steps(steps)  # fmt: skip
        yield CandidateFinding(finding)


def check_cluster_ids(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report members that belong to a different cluster. Clients then get different data from
    different members.

    This happens if one member is restored from a snapshot or started with `--force-new-cluster`
    while its peers keep running.
    """
    separate = _members_with_another_leader_and_list(poll)
    here = [m for m in poll.answers.values() if m.status.leader and m not in separate]
    outsiders = [*poll.foreign, *separate]
    names = {m: _self_reported_name(m) for m in (*here, *outsiders)}
    if len({*names.values()}) < len(names):
        names = {m: NodeId(m.address) for m in names}
    with_leader = sorted(names[m] for m in outsiders if m.status.leader)
    idle = sorted(names[m] for m in outsiders if not m.status.leader)
    rest = sorted(names[m] for m in here) or poll.names_of(poll.answers)
    if with_leader and here:
        impact = f"{with_verb(with_leader, 'has', 'have')} different data from {joined(rest)} (two clusters)"
        steps = [
            "back up both",
            "choose the cluster to keep",
            "add the other cluster's members to it",
        ]
        finding = Finding(
            "data-diverges", impact, "", (*with_leader, *rest), short_step="back up both clusters",
            subcode="two-clusters",
        ).with_steps(steps)  # fmt: skip
        # Some members might not know a newly added member yet.
        yield CandidateFinding(finding, 0 if poll.foreign else ELECTION_US)
    if idle:
        impact = f"{with_verb(idle, 'rejects', 'reject')} all writes and linearizable reads"
        subject = singular_or_plural(idle, "it belongs", "they belong")
        cause = f"{subject} to a different cluster from {joined(rest)}"
        finding = Finding("queries-refused", impact, cause, (*idle, *rest), subcode="other-cluster")
        yield CandidateFinding(finding, ELECTION_US)


def _members_with_another_leader_and_list(poll: PollResult) -> list[EtcdMember]:
    """Return the servers that disagree with the inspected members on both the leader and the members.

    `--force-new-cluster` keeps the cluster ID. An election changes only the leader, and a change of
    membership changes only the list.
    """
    servers = [m for m in (*poll.answers.values(), *poll.unlisted) if m.status.leader and m.members]
    leaders = {m.status.leader for m in servers if _listed_ids(m) == poll.listed.keys()}
    return [m for m in servers if leaders and m.status.leader not in leaders]


def _listed_ids(member: EtcdMember) -> set[MemberId]:
    return {entry.id for entry in member.members}


def _self_reported_name(member: EtcdMember) -> NodeId:
    """Return the name that a member reports for itself."""
    name = next((item.name for item in member.members if item.id == member.id), "")
    return NodeId(name or member.address)


def check_unknown_addresses(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report addresses that the user listed but that don't respond or match any known member.

    A voter that has never started has no client address in the list, so one of them might be its own.
    """
    unstarted = [id_ for id_ in poll.down.intersection(poll.voters) if not poll.listed[id_].name]
    if len(poll.missing) <= len(unstarted):
        return
    cause = short = ""
    if len(poll.listed) == 1:
        (name,) = poll.names_of(poll.listed)
        short = f"{name} knows no other members"
        cause = f"{short}, so it is a single-member cluster"
    finding = unknown_address_finding("etcd member", poll.missing, cause)
    yield CandidateFinding(replace(finding, short_cause=short), SETTLE_US)


def check_past_leader_changes(poll: PollResult) -> Iterator[CandidateFinding]:
    """Mention many leader changes since a member started. The counter doesn't show when they
    happened, so this is never an alarm.
    """
    member = max(poll.answers.values(), key=_leader_change_count)
    changes, started_s = _leader_change_count(member), member.metrics.figures.get(STARTED_FIGURE)
    if changes < LEADER_CHANGES_MIN or not started_s:
        return
    started_at = round(started_s * SECOND)
    if poll.at - started_at < changes * USUAL_TERM_US:
        name = poll.names[member.id]
        impact = f"{name} has seen {changes:,} leader changes since it started"
        finding = Finding(
            "leader-changed", impact, nodes=(name,), since=started_at, alarm=False, subcode="since-start",
            next_step="look up the times of the elections in its log",
        )  # fmt: skip
        yield CandidateFinding(finding)


def _leader_change_count(member: EtcdMember) -> int:
    """Return the number of leader changes that a member has seen. etcd also counts the first leader."""
    return int(member.metrics.figures.get(LEADER_CHANGES_FIGURE, 1)) - 1


def check_unstarted_members(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report members that were added but never started. Other checks cover a voter if the cluster
    has no leader or can't afford another failure.
    """
    for id_, member in poll.listed.items():
        if member.name:
            continue
        name = poll.names[id_]
        impact = f"{name} was added but has not started"
        steps = poll.new_member_advice(id_) if poll.leader else []
        if member.learner:
            yield CandidateFinding(
                Finding("not-started", impact, alarm=False, subcode="learner").with_steps(steps)
            )
        elif poll.leader and id_ in poll.down and not poll.critical_voters():
            finding = Finding(
                "member-away", impact, "it already counts toward the quorum", (name,),
                short_step=f"start {name}, or remove it", subcode="unstarted-voter",
            ).with_steps(steps)  # fmt: skip
            yield CandidateFinding(finding)


DIAGNOSES: Final = (
    Diagnosis(
        "queries-refused",
        ("other-cluster",),
        "affected",
        "A member belongs to a different cluster, and rejects writes.",
    ),
    Diagnosis(
        "leader-changed",
        ("since-start",),
        "none",
        "A member has seen many leader changes since it started. They might be long ago.",
    ),
    Diagnosis("not-started", ("learner",), "none", "A learner was added, but has not started."),
    Diagnosis("member-away", ("unstarted-voter",), "at-risk", "An added voter has not started."),
    Diagnosis(
        "member-away",
        ("cluster-id-mismatch",),
        "affected",
        "A member can't join, because it has a different cluster ID.",
    ),
    Diagnosis(
        "data-diverges",
        ("two-clusters",),
        "affected",
        "The members form two clusters with different data.",
    ),
)
