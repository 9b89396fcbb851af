"""Health checks for an etcd cluster, which decide whether clients are served and explain why not.

`EtcdHealthChecker` takes the responses of one poll and returns findings, most severe first. A condition
that a healthy cluster also shows briefly, such as an election, is reported only if it persists.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial
from typing import Final

from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.observe.polling.checks import SETTLE_US, check_versions
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import (
    CandidateFinding,
    FindingDebouncer,
    IsUnsettled,
    without_second_cause,
)
from cluster.util.grammar import counted, with_verb
from cluster.util.quantities import duration
from cluster.values.observer.findings import Finding
from masterless.adapters.etcd.health.alarms import check_alarms, check_quota, check_status_errors
from masterless.adapters.etcd.health.availability import (
    check_auth_timeouts,
    check_cut_off_from_leader,
    check_disks,
    check_hung_members,
    check_peer_links,
    check_quorum,
    check_read_latency,
)
from masterless.adapters.etcd.health.links import INTERMITTENT, LinkTracker
from masterless.adapters.etcd.health.membership import (
    check_cluster_ids,
    check_past_leader_changes,
    check_rejected_members,
    check_unknown_addresses,
    check_unstarted_members,
)
from masterless.adapters.etcd.health.poll_result import ELECTION_US, PollResult, join_with_or
from masterless.adapters.etcd.health.replication import LogTracker
from masterless.adapters.etcd.health.settings import check_settings
from masterless.adapters.etcd.replies import RELEASES
from masterless.adapters.replication import REPLICATION_WINDOW_US

NEWS_US: Final = 15_000_000
"""How long a leader change is reported."""
LATE_US: Final = REPLICATION_WINDOW_US
"""A member is behind if it hasn't applied entries that were committed this long ago."""
PAIR: Final = 2
"""A cluster of this size can't tolerate any failure, just like a single member."""
_LINK_SYMPTOMS: Final = (
    "cut-off", "no-link", "no-inbound-link", "depends-on-member", "slow-reads", "log-behind",
)  # fmt: skip
"""The subcodes that name arbitrary members while all links are unreliable."""
_DELAYS: Final = ("slow-reads", "log-behind")
"""The subcodes of the symptoms whose cause is only a guess."""
_CAUSES_OF_DELAYS: Final = ("slow-disk", "cut-off", "no-link", "no-inbound-link")


class EtcdHealthChecker:
    """The health checks for an etcd cluster. The checker compares successive polls to see which
    problems persist.
    """

    def __init__(self) -> None:
        self._findings = FindingDebouncer()
        self._last_leader: tuple[int, int, int] = (0, 0, 0)
        """The last leader, its term, and the time at which it was last seen."""
        self._change: Finding | None = None
        self._failed_leader = 0
        """The ID of the leader that the last change replaced, or 0 once it follows a leader again."""
        self._leaderless_at: dict[int, TimeUs] = {}
        """The last time at which each responding member had no leader."""
        self.links = LinkTracker()
        self.log = LogTracker()

    def check(self, poll: PollResult) -> tuple[tuple[Finding, ...], IsUnsettled]:
        """Run the health checks on one poll, and return the problems found and a flag. The flag is
        true if another problem is still too recent to report.
        """
        self._track_leader(poll)
        self.links.update(poll)
        self.log.update(poll)
        checks = (
            check_quorum, check_hung_members, self.links.check, check_alarms, check_status_errors, check_cluster_ids,
            check_rejected_members, check_cut_off_from_leader, check_auth_timeouts, check_disks,
            partial(check_read_latency, leaderless_at=self._leaderless_at),
            self._check_apply_lag, self._check_fault_tolerance, check_peer_links, check_unknown_addresses, check_quota,
            _check_versions, check_settings, check_unstarted_members, check_past_leader_changes,
        )  # fmt: skip
        candidates = [item for check in checks for item in check(poll)]
        if self.links.are_all_unreliable:
            candidates = list(_without_culprits(candidates, poll))
        findings, unsettled = self._findings.update(candidates, poll.at)
        findings = _without_second_causes(findings, poll)
        change = self._recent_leader_change(poll.at) if poll.leader else None
        if change is not None and not any(item.subcode == "leader-replaced" for item in findings):
            findings = (*findings, change)
        return findings, unsettled

    @property
    def unconfirmed_findings(self) -> tuple[Finding, ...]:
        """The problems that are too recent to report. A few slow reads don't count as a problem."""
        return tuple(f for f in self._findings.pending if f.subcode != "slow-reads")

    def _track_leader(self, poll: PollResult) -> None:
        """Track the leader, and record each leader change with the time that it took."""
        leader = poll.leader
        self._leaderless_at = {
            id_: self._leaderless_at.get(id_, 0) if leader and member.status.leader else poll.at
            for id_, member in poll.answers.items()
        }
        if not leader:
            return
        term = max(member.status.raft_term for member in poll.answers.values())
        old, old_term, seen = self._last_leader
        if old and (old, old_term) != (leader, term):
            name = poll.names[leader]
            without = f"after at most {duration(poll.at - seen)} without one"
            impact = f"{name} is leader{' again' if old == leader else ''}, {without}"
            subcode = "reelected" if old == leader else "new-leader"
            self._change = Finding(
                "leader-changed", impact, "", (name,), poll.at, alarm=False, subcode=subcode
            )
            self._failed_leader = old
        if self._failed_leader in poll.answers.keys() - poll.partitioned:
            self._failed_leader = 0
        own = poll.answers.get(leader)
        last = seen if (old, leader in poll.hung) == (leader, True) else poll.at
        self._last_leader = leader, term, own.responded_at if own is not None else last

    def _recent_leader_change(self, now: TimeUs) -> Finding | None:
        """Return the last leader change, if it is recent."""
        change = self._change
        return change if change is not None and now - change.since < NEWS_US else None

    def _check_fault_tolerance(self, poll: PollResult) -> Iterator[CandidateFinding]:
        """Report that the cluster serves clients but wouldn't survive another failure."""
        needed, available = poll.critical_voters(), set(poll.voters) - poll.down - poll.partitioned
        if not poll.leader or not needed:
            return
        gone = set(poll.voters) - available
        lasts = ELECTION_US if poll.partitioned else 0
        if len(needed) < len(available):
            names = poll.names_of(needed)
            impact = f"A failure of {join_with_or(names)} would stop all writes"
            cause = "too few of the other members are connected to each other"
            finding = Finding("no-spare", impact, cause, tuple(names), subcode="depends-on-member")
            yield CandidateFinding(finding, SETTLE_US)
        elif gone:
            impact = "One more failure would stop all writes"
            names = tuple(poll.names_of(poll.down | poll.partitioned))
            steps, short_step = poll.restart_advice()
            finding = Finding(
                "no-spare", impact, poll.outage_text, names,
                short_step=short_step, subcode="member-down",
            ).with_steps(steps)  # fmt: skip
            if (
                poll.down <= poll.hung and not poll.partitioned
            ):  # `check_hung_members` reports the cause.
                finding = replace(finding, cause="", subcode="member-hung")
            elif self._failed_leader and (change := self._recent_leader_change(poll.at)):
                cause = f"{poll.outage_text}; {change.impact}"
                finding = replace(
                    finding, cause=cause, short_cause=poll.outage_text, subcode="leader-replaced"
                )
            yield CandidateFinding(finding, lasts)
        elif len(poll.voters) == PAIR and not poll.hung:
            finding = Finding(
                "no-spare", "One failure would stop all writes", f"there are only {PAIR} members",
                alarm=False, next_step="add a third member", subcode="two-members",
            )  # fmt: skip
            yield CandidateFinding(finding)

    def _check_apply_lag(self, poll: PollResult) -> Iterator[CandidateFinding]:
        """Report members that lag behind in applying the Raft log."""
        late = [id_ for id_, replica in self.log.replicas.items() if replica.state == "behind"]
        if not late:
            return
        names = poll.names_of(late)
        committed = max(member.status.raft_index for member in poll.answers.values())
        applied = min(poll.answers[id_].status.raft_applied_index for id_ in late)
        entries = counted(committed - applied, "entry", "entries")
        finding = Finding(
            "copies-missing",
            f"{with_verb(names, 'is', 'are')} {entries} behind",
            f"entries committed {duration(LATE_US)} ago are not applied there yet",
            tuple(names),
            next_step="check the disk and the network there",
            subcode="log-behind",
        )
        yield CandidateFinding(finding)


def _without_culprits(
    candidates: Iterable[CandidateFinding], poll: PollResult
) -> Iterator[CandidateFinding]:
    """Omit the findings that an unreliable network explains, and make it the cause of an election."""
    for candidate in candidates:
        finding = candidate.finding
        is_about_cut_off_members = finding.code == "no-spare" and not poll.down
        if finding.subcode in _LINK_SYMPTOMS or is_about_cut_off_members:
            continue
        if finding.subcode == "no-leader" and not poll.down:
            cause = f"{INTERMITTENT}, and have no leader now"
            finding = replace(finding, cause=cause, short_cause=INTERMITTENT)
        yield candidate._replace(finding=finding)


def _without_second_causes(findings: tuple[Finding, ...], poll: PollResult) -> tuple[Finding, ...]:
    """Remove the guessed cause of each delay that the state of its members explains."""
    explained = {name for f in findings if f.subcode in _CAUSES_OF_DELAYS for name in f.nodes}
    if poll.names.get(poll.leader) in explained:
        explained.update(poll.names.values())  # Every request passes through the leader.
    return tuple(
        without_second_cause(f, explained) if f.subcode in _DELAYS else f for f in findings
    )


def _check_versions(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report members that run different versions, or an untested one."""
    versions = {poll.names[id_]: member.status.version for id_, member in poll.answers.items()}
    yield from check_versions(versions)
    yield from map(CandidateFinding, RELEASES.check_untested(versions.values()))


DIAGNOSES: Final = (
    Diagnosis(
        "no-spare",
        ("member-down",),
        "at-risk",
        "A member is down, and one more failure would stop all writes.",
    ),
    Diagnosis(
        "no-spare",
        ("leader-replaced",),
        "at-risk",
        "The leader failed and was replaced, and one more failure would stop all writes.",
    ),
    Diagnosis(
        "no-spare",
        ("depends-on-member",),
        "at-risk",
        "The quorum depends on one member, because too few of the other members are connected "
        "to each other.",
    ),
    Diagnosis(
        "no-spare",
        ("two-members",),
        "none",
        "The cluster has too few members to tolerate a failure.",
    ),
    Diagnosis(
        "copies-missing",
        ("log-behind",),
        "at-risk",
        "A member has not applied entries that were committed some time ago.",
    ),
    Diagnosis(
        "leader-changed",
        ("new-leader", "reelected"),
        "none",
        "An election has chosen another leader, or the same leader again.",
    ),
)
