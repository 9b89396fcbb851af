"""Health checks for the voters of a `majority` cluster.

A live founder of an earlier release doesn't report its role, and counts as a voter.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Final, NamedTuple

from cluster.config import SECOND
from cluster.observe.health.absences import start_or_reconnect
from cluster.observe.health.rule import Rule, family
from cluster.observe.health.statements import SHORT_NAMES_MAX, build_alarm, drop_none, sorted_nodes
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.data.coverage import has_left, is_serving
from cluster.observe.state.nodes.agreement import MemberViews
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.commands import accept_loss_command, any_address, own_command
from cluster.util.grammar import counted, joined, singular_or_plural, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.findings import AlarmCode, Finding
from cluster.values.snapshot import VotingState

STARTUP_US: Final = 5 * SECOND
"""Microseconds that founders have to start and to copy the master's data before an alarm is raised.
"""
_IF_STARTED: Final = "if already started, check --join and the network"


class _Electorate(NamedTuple):
    """The founding members that most live nodes report, grouped by whether they can vote."""

    reports: dict[NodeId, VotingState]
    founders: tuple[NodeId, ...]
    absent: tuple[NodeId, ...]
    """Founders that neither report nor are reached by their peers."""
    departed: tuple[NodeId, ...]
    """The absent founders that have left. They remain voters, because the founders can't change."""
    voteless: tuple[NodeId, ...]
    """Live founders that must copy a master before they vote."""

    @property
    def majority_size(self) -> int:
        return len(self.founders) // 2 + 1

    @property
    def voter_count(self) -> int:
        return len(self.founders) - len(self.absent) - len(self.voteless)

    @property
    def tally(self) -> str:
        return f"{self.voter_count} of {len(self.founders)} founders can vote"

    @property
    def risk_alarm_code(self) -> AlarmCode:
        """The alarm code for a cluster that still serves requests although one of its founding
        members can't vote.
        """
        return "no-spare" if self.voter_count <= self.majority_size else "copies-missing"


def _classify_voters(view: ClusterView, membership: MemberViews) -> _Electorate | None:
    """Group the cluster's founding members by whether they can vote in elections.

    Return None if no node reports the founding members, or if the dashboard watches only a sample
    of the nodes.
    """
    reports = {name: state for name in membership.observers if (state := view.nodes[name].voting)}
    if not reports or view.sample is not None:
        return None
    founders = Counter(state.founders for state in reports.values()).most_common(1)[0][0]
    unread = (name for name in founders if name not in membership.observers)
    absent = sorted_nodes(
        n for n in unread if n not in view.nodes or not is_serving(view.nodes[n], membership)
    )
    voteless = sorted_nodes(n for n in founders if n in reports and not reports[n].can_vote)
    departed = tuple(n for n in absent if n in view.nodes and has_left(view.nodes[n], membership))
    return _Electorate(reports, founders, absent, departed, voteless)


def _is_starting(view: ClusterView, names: tuple[NodeId, ...], now: int) -> bool:
    return all(view.nodes[name].started_at > now - STARTUP_US for name in names)


def check_voters(assessment: Assessment) -> list[Finding]:
    """Check the cluster's founding members, which elect the master. Return alarms if nodes disagree
    about who they are, or if some of them can't vote.
    """
    view, membership, now = assessment.view, assessment.membership, assessment.now
    electorate = _classify_voters(view, membership)
    if electorate is None:
        return []
    alarms = drop_none(_voter_list_mismatch_alarm(electorate))
    if assessment.masters and not _is_starting(view, membership.observers, now):
        alarms += drop_none(
            _missing_voter_alarm(view, electorate), _cannot_vote_alarm(view, electorate, now)
        )
    return alarms


def check_departed_voters(assessment: Assessment) -> Iterator[Finding]:
    """Report the founders that have left, because each counts as a failed voter."""
    electorate = _classify_voters(assessment.view, assessment.membership)
    if electorate is None or not electorate.departed or not assessment.masters:
        return
    names = electorate.departed
    short = f"{_founders_with_verb(names, 'has', 'have')} left"
    yield Finding("founder-left", f"{short}, so only {electorate.tally}", nodes=names, short=short)


def check_corrupt_records(assessment: Assessment) -> Iterator[Finding]:
    """Report the keys that the master can't serve, because a corrupt record might be the latest."""
    for name in assessment.masters:
        node = assessment.view.nodes[name]
        if keys := node.blocked_keys:
            cause = f"the master, {name}, can't read its copy"
            steps = [
                f"stop {name} until a follower has taken over",
                f"if no follower has the data, run {accept_loss_command(assessment)} instead",
            ]
            yield _corrupt_records_alarm(name, keys, cause, f"stop {name}").with_steps(steps)
        if node.voting is not None and (keys := node.voting.blocked_keys):
            cause = "too few running voters have an intact record"
            steps = [
                "start or reconnect the other voters",
                f"to give up the corrupt records instead, run {accept_loss_command(assessment)}",
            ]
            yield _corrupt_records_alarm(name, keys, cause, "start all voters").with_steps(steps)


def _corrupt_records_alarm(master: NodeId, keys: int, cause: str, short_step: str) -> Finding:
    impact = f"{counted(keys, 'key has', 'keys have')} corrupt records"
    return build_alarm(
        "queries-refused",
        "corrupt-records",
        [master],
        impact=impact,
        cause=cause,
        short_text=impact,
        short_step=short_step,
    )


def departed_voters(view: ClusterView, membership: MemberViews) -> tuple[NodeId, ...]:
    """Return the founders of a `majority` cluster that have left."""
    electorate = _classify_voters(view, membership)
    return () if electorate is None else electorate.departed


def reason_to_wait_for_voters(view: ClusterView, membership: MemberViews) -> str:
    """Describe the founding members that a rolling restart must wait for, or return an empty
    string. They must be able to vote again before another node is stopped.
    """
    electorate = _classify_voters(view, membership)
    if electorate is None:
        return ""
    has_spare = electorate.voter_count > electorate.majority_size
    if electorate.absent and not has_spare:
        return f"{_founders_with_verb(electorate.absent, 'is', 'are')} not in the cluster."
    if electorate.voteless:
        return f"{with_verb(electorate.voteless, 'has', 'have')} no vote yet."
    return ""


def blocked_election_finding(assessment: Assessment) -> Finding | None:
    """Return the reason why no election can succeed. Return None if an election can succeed or a
    master already exists.
    """
    view, now, live = assessment.view, assessment.now, assessment.membership.observers
    electorate = _classify_voters(view, assessment.membership)
    if electorate is None or assessment.masters or _is_starting(view, live, now):
        return None
    states = electorate.reports.values()
    # Nodes of earlier releases don't report whether the cluster has served.
    is_new = len(states) == len(live) and not any(s.established for s in states)
    if is_new:
        required = {name for state in states for name in state.required}
        missing = sorted_nodes(required.intersection(electorate.absent))
        return _unstarted_voters_alarm(missing) if missing else None
    if electorate.voter_count >= electorate.majority_size:
        return None
    if electorate.absent:
        return _voters_down_alarm(electorate, start_or_reconnect(view, now, electorate.absent))
    lost = sorted_nodes(n for n in electorate.voteless if electorate.reports[n].role != "restored")
    # With all founders running, an election fails only if a majority has no vote and some aren't restored.
    can_elect = len(electorate.voteless) < electorate.majority_size or not lost
    if can_elect or _is_starting(view, lost, now):
        return None
    is_damaged = any(electorate.reports[name].role == "damaged" for name in lost)
    return _voter_data_loss_alarm(lost, is_damaged=is_damaged)


def _unstarted_voters_alarm(names: tuple[NodeId, ...]) -> Finding:
    return build_alarm(
        "no-master",
        "founders-not-started",
        names,
        impact="No master is elected",
        cause=f"a new cluster needs {joined(names)} for its first election",
        short_text=f"The first election is waiting for {joined(names, SHORT_NAMES_MAX)}",
        short_step=f"start {singular_or_plural(names, 'that founder', 'those founders')}",
        must_start=names,
    ).with_steps([f"start {joined(names)}", _IF_STARTED])


def _voters_down_alarm(electorate: _Electorate, verb: str) -> Finding:
    names, count = electorate.absent, f"{electorate.tally} here"
    return build_alarm(
        "no-master",
        "voters-down",
        names,
        impact="The reachable nodes cannot elect a master",
        cause=f"{count}, and an election needs {electorate.majority_size}",
        next_step=f"{verb} {joined(names)} with the original data",
        short_text=f"No master is reachable, and {count}",
        short_step=f"{verb} {joined(names, SHORT_NAMES_MAX)}",
        must_start=names,
    )


def _voter_data_loss_alarm(names: tuple[NodeId, ...], *, is_damaged: bool) -> Finding:
    steps = [
        f"restart {joined(names)} with the original data",
        "if that data is gone, restart with --restored to accept that acknowledged writes might be lost",
    ]
    short_step = "restart with the old disks, or see --restored"
    if is_damaged:  # A damaged directory would lose its vote again after `--restored`.
        steps = ["keep the data directories", 'follow "Replace damaged voters" in the manual']
        short_step = "keep the data directories"
    return build_alarm(
        "no-master",
        "voters-lost-data",
        names,
        impact="No master can be elected",
        cause=f"{with_verb(names, 'has', 'have')} empty or damaged data and cannot vote",
        short_text=f"There is no master, because {joined(names, SHORT_NAMES_MAX)} lost data",
        short_step=short_step,
    ).with_steps(steps)


def _voter_list_mismatch_alarm(electorate: _Electorate) -> Finding | None:
    reports, founders = electorate.reports, electorate.founders
    agreed = {name: state for name, state in reports.items() if state.founders == founders}
    rejected = (name for state in agreed.values() for name in state.conflicts)
    names = sorted_nodes((*rejected, *(reports.keys() - agreed.keys())))
    if not names:
        return None
    return build_alarm(
        "views-differ",
        "founders-differ",
        names,
        impact=f"{joined(names)} cannot take part in the cluster",
        cause=f"--founders or --architecture differs from that of {joined(sorted_nodes(agreed))}",
        next_step="restart the misconfigured nodes with the cluster's options; "
        f"{next(iter(agreed))} has --architecture majority --founders {','.join(founders)}",
        short_text=f"{with_verb(names, 'has', 'have', SHORT_NAMES_MAX)} different --founders",
        short_step="give all nodes the same list and architecture",
    )


def _missing_voter_alarm(view: ClusterView, electorate: _Electorate) -> Finding | None:
    """Return an alarm if a founding member is missing from the cluster's member list. Members that
    are listed but down, and founders that are in another cluster, are covered by other checks.
    """
    explained = set(view.nodes)
    for node in view.nodes.values():
        explained.update(other.name for other in node.other_clusters if other.has_same_members)
    names = tuple(name for name in electorate.absent if name not in explained)
    if not names:
        return None
    return build_alarm(
        electorate.risk_alarm_code,
        "founder-missing",
        names,
        impact=f"Only {electorate.tally}",
        cause=f"{with_verb(names, 'is', 'are')} listed in --founders but not in the cluster",
        short_text=f"{_founders_with_verb(names, 'has', 'have')} not joined",
        short_step=f"start {singular_or_plural(names, 'it', 'them')} before you stop another node",
        link_screen="members",
        must_start=names,
    ).with_steps([f"start {joined(names)}", _IF_STARTED])


def _cannot_vote_alarm(view: ClusterView, electorate: _Electorate, now: int) -> Finding | None:
    names = tuple(
        name
        for name in electorate.voteless
        if electorate.reports[name].role == "damaged" or not _is_starting(view, (name,), now)
    )
    if not names:
        return None
    command = own_command("status", any_address(view, now), "--wait", "60")
    return build_alarm(
        electorate.risk_alarm_code,
        "founder-without-vote",
        names,
        impact=f"Only {electorate.tally}",
        cause=f"{joined(names)} must copy the master's data before voting",
        next_step=f"keep all founders running until {command} exits with 0",
        short_text=f"{with_verb(names, 'has', 'have', SHORT_NAMES_MAX)} no vote yet",
        short_step="don't stop another node until the copy is complete",
        link_screen="members",
    )


def _founders_with_verb(names: tuple[NodeId, ...], singular: str, plural: str) -> str:
    """Return the start of a sentence, such as "Founder n3 has"."""
    noun = singular_or_plural(names, "Founder", "Founders")
    return f"{noun} {with_verb(names, singular, plural, SHORT_NAMES_MAX)}"


_voter_risk = family(check_voters, "warning")

RULES: Final = (
    Rule(
        "queries-refused/corrupt-records",
        check_corrupt_records,
        "critical",
        "A master rejects requests for some keys, because its own record is corrupt (`failover`), "
        "or because too few voters have an intact record (`majority`).",
        explains=Symptom.REPLICA_COUNT,
        state="DATA AT RISK",
        has_last_resort=True,
    ),
    _voter_risk(
        "copies-missing/founder-missing",
        "A node that is listed in `--founders` has not joined the cluster.",
    ),
    _voter_risk(
        "copies-missing/founder-without-vote",
        "A founder must finish copying the master's data before it can vote.",
    ),
    _voter_risk(
        "no-spare/founder-missing",
        "A node that is listed in `--founders` has not joined, and the cluster needs all other "
        "voters.",
    ),
    _voter_risk(
        "no-spare/founder-without-vote",
        "A founder can't vote until it has copied the master's data, and the cluster needs all "
        "other voters.",
    ),
    Rule(
        "founder-left",
        check_departed_voters,
        "warning",
        "A founder of a `majority` cluster has left. It counts as a failed voter until you start it "
        "again.",
        replaces=("nodes-agree/node-left", "replica-layout/majority"),
        tone="warn",
        screen="members",
        part="cause",
    ),
    _voter_risk(
        "views-differ/founders-differ",
        "A node was started with different founders or a different architecture.",
    ),
)
