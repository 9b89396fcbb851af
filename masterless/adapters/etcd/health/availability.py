"""Detects etcd members that fail or delay requests, or that their peers can't reach."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from cluster.client.network.routing import silence_causes
from cluster.config import TimeUs
from cluster.observe.polling.checks import SETTLE_US, lost_quorum_finding
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.errors import UNRESPONSIVE
from cluster.observe.polling.findings import CandidateFinding
from cluster.util.grammar import joined, singular_or_plural, with_verb
from cluster.util.quantities import duration
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.etcd.client import SLOW_S
from masterless.adapters.etcd.health.poll_result import (
    ELECTION_US,
    IF_STARTED_AS_NEW,
    PollResult,
    hang_causes,
    join_with_or,
)
from masterless.adapters.etcd.replies import MemberId

SLOW_US: Final = 3_000_000
"""How long reads must be slow before that is reported."""
NEVER_US: Final = 2**60
"""A duration that is never reached. It marks a condition that only causes another poll."""
BANDS_S: Final = (5, 2, 1, SLOW_S)
"""Read latency is reported in these bands, so that the message doesn't change with each read."""


REFUSED_ALL: Final = "All writes and linearizable reads fail"
CHECK_PEER_URLS: Final = (
    "check the members' logs, peer URLs and certificates, and any firewall or slow link"
)
"""The next step if running members aren't connected, which doesn't show the cause."""


def check_quorum(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report that the cluster has lost its quorum or has no leader.

    Learners don't count towards the quorum. After a power failure, the first member might not
    respond to clients until it has a quorum, but `GET /members` on its peer port lists the other
    members.
    """
    names = tuple(poll.names_of(poll.down))
    down = poll.names_of(poll.down.intersection(poll.voters))
    if finding := lost_quorum_finding(REFUSED_ALL, len(poll.voters), down):
        restore, must_start = poll.quorum_advice()
        steps = [*restore]
        if steps and any(not poll.listed[id_].name for id_ in poll.down.intersection(poll.voters)):
            steps[-1] += "; a member that has never started needs --initial-cluster-state existing"
            steps += IF_STARTED_AS_NEW
        if hung := poll.names_of(poll.down.intersection(poll.voters, poll.hung)):
            steps.append(f"if resuming doesn't help, check the peer certificate of {joined(hung)}")
        finding = replace(
            finding.with_steps(steps),
            cause=finding.cause if restore else f"{finding.cause}; {poll.outage_text}",
            nodes=names,
            must_start=must_start,
            short="All writes fail",
            first_step=" and ".join(restore) if len(steps) > 1 else "",
            short_step=" and ".join(poll.quorum_advice(with_addresses=False)[0]),
        )
        yield CandidateFinding(_with_unidentified_servers(finding, poll))
    elif not poll.leader:
        short = poll.outage_text or "all members are up"
        cause = f"{short}, and no leader has been elected yet"
        finding = Finding(
            "queries-refused", REFUSED_ALL, cause, names, short_cause=short, subcode="no-leader"
        )
        stopped_voters = poll.down.intersection(poll.voters) - poll.hung - poll.replaced
        if stopped := poll.names_of(stopped_voters):
            finding = replace(finding, next_step=f"if this lasts, start {join_with_or(stopped)}")
        elif not poll.down:
            step = f"if this lasts, {CHECK_PEER_URLS}"
            finding = replace(finding, next_step=step, short_step="read the members' logs")
        yield CandidateFinding(finding, ELECTION_US, report_at_once=True)


def _with_unidentified_servers(finding: Finding, poll: PollResult) -> Finding:
    """Add that members which seem to be down might be running at new addresses. Such a member can't
    identify itself, because it serves no client until it has a quorum.
    """
    if not (poll.unidentified and poll.down - poll.hung and finding.next_step):
        return finding
    addresses = [NodeId(address) for address in poll.unidentified]
    silent = with_verb(addresses, UNRESPONSIVE, "accept connections but do not respond")
    restore = "if a member's address has changed, restore the old one"
    first, *rest = finding.steps
    return replace(
        finding.with_steps([restore, f"if no address has changed, {first}", *rest]),
        cause=f"{finding.cause}; {silent}, like a member that has restarted at a new address",
        short_step="check for changed addresses",
    )


def check_peer_links(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report members that respond but that their peers can't connect to.

    Replication continues over the member's outgoing connections, but a snapshot needs a new
    incoming connection.
    """
    responding = poll.answers.keys() - poll.partitioned
    for id_ in responding:
        lost = [other for other in responding - {id_} if poll.is_connected(other, id_) is False]
        near = [other for other in lost if poll.can_communicate(id_, other)]
        name = poll.names[id_]
        if near:
            impact = f"{joined(poll.names_of(near))} cannot connect to {name}"
            check = f"check {name}'s log, --listen-peer-urls, peer certificate and firewalls"
            finding = Finding(
                "links-missing", impact, "", (name,),
                next_step=f"{check}; {name} might be unable to rejoin after a restart", short_step=check,
                subcode="no-inbound-link",
            )  # fmt: skip
            yield CandidateFinding(finding, SETTLE_US)
        for other in lost:
            if other not in near and id_ < other:
                names = tuple(poll.names_of((id_, other)))
                finding = Finding(
                    "links-missing", f"{joined(names)} are not connected", "", names,
                    next_step=CHECK_PEER_URLS, subcode="no-link",
                )  # fmt: skip
                yield CandidateFinding(finding, SETTLE_US)


def check_hung_members(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report hung members. All requests hang if the leader or too many members are affected.

    A member that is out of file descriptors keeps its connections to its peers, and can still lead.
    A linearizable read through another member shows that.
    """
    if not poll.hung:
        return
    names = poll.names_of(poll.hung)
    left = set(poll.voters) - poll.down - poll.hung
    one = len(names) == 1
    cause = with_verb(names, UNRESPONSIVE, "accept connections but do not respond")
    resume = f"resume {'it' if one else 'them'} if paused (kill -CONT)"
    steps = [resume]
    is_serving = any(member.has_just_served_read(poll.at) for member in poll.answers.values())
    if is_serving or (len(left) >= poll.quorum_size and poll.leader not in poll.hung):
        rest = poll.names_of(poll.answers)
        impact = f"Requests to {joined(names)} hang"
        short = f"{'it' if one else 'they'} might be {hang_causes()}"
        # A member that has started serves no client until it has reached its peers.
        if poll.hung & poll.down:
            causes = silence_causes("paused, out of resources or unable to join")
            short = f"{'it' if one else 'they'} might be {causes}"
            steps.append(f"if {'it is' if one else 'they are'} not paused, {CHECK_PEER_URLS}")
        cause = f"{short}; {with_verb(rest, 'still responds', 'still respond')}"
        due = f"If paused, {joined(names)} will respond again once resumed (kill -CONT)"
        finding = Finding(
            "member-away",
            impact,
            cause,
            tuple(names),
            outlook=due,
            short_cause=short,
            short_step="kill -CONT if paused",
            subcode="member-hung",
        ).with_steps(steps)
        if poll.hung.isdisjoint(poll.voters):
            learners = singular_or_plural(names, "The learner", "The learners")
            impact = f"{learners} {with_verb(names, 'does', 'do')} not respond"
            finding = replace(finding, impact=impact, subcode="learner-hung")
        yield CandidateFinding(finding, SETTLE_US, report_at_once=True)
    # Otherwise, `check_quorum` reports the outage.
    elif len(set(poll.voters) - poll.down) >= poll.quorum_size:
        impact = "All writes and linearizable reads hang"
        finding = Finding(
            "queries-refused",
            impact,
            cause,
            tuple(names),
            subcode="majority-hung",
        ).with_steps(steps)
        if len(left) >= poll.quorum_size:
            short = f"the leader {joined(names)} does not respond"
            finding = replace(
                finding,
                cause=f"{short}; the other members are electing a new leader",
                short_cause=short,
                outlook="The other members will elect a new leader within seconds",
                subcode="leader-hung",
            )
        yield CandidateFinding(finding, ELECTION_US, report_at_once=True)


def check_read_latency(
    poll: PollResult, leaderless_at: Mapping[MemberId, TimeUs] | None = None
) -> Iterator[CandidateFinding]:
    """Report members on which linearizable reads are slow although there is a quorum.

    `leaderless_at` has the last time at which each member lacked a leader, which explains the slow
    reads until then.
    """
    slowness = {id_: m.read_slowness(poll.at) for id_, m in poll.answers.items() if m.status.leader}
    slow = {id_: longest for id_, (lasts, longest) in slowness.items() if lasts}
    if not poll.leader or not slow:
        return
    names = tuple(poll.names_of(slow))
    over = next((band for band in BANDS_S if max(slow.values()) >= band * 1e6), SLOW_S)
    where = f" on {joined(names)}" if len(slow) < len(poll.answers) else ""
    impact = f"Writes and linearizable reads are slow{where}"
    short = f"they take over {over:g} s"
    cause = f"{short} because of slow hosts, disks or network"
    leaderless_at = leaderless_at or {}
    lasts = max(min(slowness[id_][0], poll.at - leaderless_at.get(id_, 0)) for id_ in slow)
    finding = Finding(
        "answers-slow", impact, cause, names, since=poll.at - lasts,
        next_step=f"check the load of {joined(names)}", short_cause=short, subcode="slow-reads",
    )  # fmt: skip
    yield CandidateFinding(finding, 0 if lasts >= SLOW_US else NEVER_US)


def check_disks(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report members with slow disks. Reads can stay fast, because they don't wait for the disk."""
    slow = {
        id_: latency_us
        for id_, member in poll.answers.items()
        if (latency_us := next((disk.slow_us for disk in member.disks if disk.slow_us), 0))
    }
    if not slow:
        return
    names = tuple(poll.names_of(slow))
    fast_voters = set(poll.voters) - poll.down - slow.keys()
    affects_all = poll.leader in slow or len(fast_voters) < poll.quorum_size
    impact = "Writes are slow" if affects_all else f"Writes through {join_with_or(names)} are slow"
    short = with_verb(names, "has a slow disk", "have slow disks")
    rounded_us = int(float(f"{max(slow.values()):.1g}"))
    finding = Finding(
        "answers-slow", impact, f"{short} (about {duration(rounded_us)} per sync)", names,
        short_cause=short, subcode="slow-disk",
    ).with_steps(["reduce other disk load", "alternatively, use faster disks"])  # fmt: skip
    yield CandidateFinding(finding)


def check_auth_timeouts(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report members on which authenticated requests time out.

    A member accepts a token only after it has applied the log entry that created the token.
    """
    if names := tuple(poll.names_of(poll.blocked)):
        finding = Finding(
            "queries-refused", f"Authenticated requests to {joined(names)} time out",
            "the log is applied too slowly there", names,
            next_step="check the disk and the network", subcode="token-pending",
        )  # fmt: skip
        yield CandidateFinding(finding)


def check_cut_off_from_leader(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report members that respond but don't know the leader that their peers follow."""
    for id_, member in poll.answers.items():
        if poll.leader and not member.status.leader:
            name = poll.names[id_]
            impact = f"{name} rejects all writes and linearizable reads"
            peers = [other for other in poll.voters if poll.can_communicate(id_, other)]
            has_quorum = len({id_, *peers}.intersection(poll.voters)) >= poll.quorum_size
            short = "it knows no leader" if has_quorum else "it cannot reach a quorum"
            cause = f"{short}, and the other members follow {poll.names[poll.leader]}"
            finding = Finding(
                "queries-refused", impact, cause, (name,),
                next_step=CHECK_PEER_URLS, short_cause=short, subcode="cut-off",
            )  # fmt: skip
            yield CandidateFinding(finding, ELECTION_US)


DIAGNOSES: Final = (
    Diagnosis("queries-refused", ("no-leader",), "affected", "The members have no leader."),
    Diagnosis(
        "queries-refused",
        ("leader-hung",),
        "affected",
        "The leader doesn't respond, and the other members are electing a new one.",
    ),
    Diagnosis(
        "queries-refused",
        ("majority-hung",),
        "affected",
        "So many members are unresponsive that the remaining members have no quorum.",
    ),
    Diagnosis(
        "queries-refused",
        ("cut-off",),
        "affected",
        "A running member is cut off from the quorum.",
    ),
    Diagnosis(
        "queries-refused",
        ("token-pending",),
        "affected",
        "Authenticated requests time out, because a member applies the log too slowly.",
    ),
    Diagnosis("links-missing", ("no-link",), "at-risk", "Two members are not connected."),
    Diagnosis(
        "links-missing",
        ("no-inbound-link",),
        "at-risk",
        "The other members can't connect to a member, although it can connect to them.",
    ),
    Diagnosis(
        "no-spare",
        ("member-hung",),
        "at-risk",
        "A member is unresponsive, and one more failure would stop all writes.",
    ),
    Diagnosis(
        "answers-slow", ("slow-reads",), "affected", "Writes and linearizable reads are slow."
    ),
    Diagnosis(
        "answers-slow", ("slow-disk",), "affected", "A member's disk is slow to synchronize."
    ),
    Diagnosis(
        "member-away",
        ("learner-hung",),
        "at-risk",
        "A learner accepts connections but doesn't respond. The voting members aren't affected.",
    ),
)
