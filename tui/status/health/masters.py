"""Describes clusters that have a master: which node leads, and which writes were lost or rejected.

`master_clauses` returns the verdict's statements, most severe first: several masters, no master, an
unreachable master, discarded writes and a long queue. All numbers come from node reports and from
the workload's results.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.analysis.masters import DiscardedWrites
from cluster.config import ArchitectureName
from cluster.values.findings import Finding
from cluster.values.members import MemberState, NodeId
from tui.status.health.incidents import split_sides_text
from tui.status.health.statements import present, statement
from tui.status.state.agreement import Agreement, is_live, sides
from tui.status.state.coverage import common_ring, serves
from tui.status.state.masters import (
    architecture_of,
    followers,
    last_mastership,
    leaders,
    leading_since,
)
from tui.view.format import Tone, counted, duration, joined, listed, singular_or_plural, with_verb
from tui.view.model import ClusterView

FOUNDING_US: Final = 1_000_000
"""Minimum duration of a term as master, in microseconds. Shorter terms belong to founding nodes
that had not connected yet, and are ignored.
"""
RECENT_CHANGE_US: Final = 15_000_000
"""Microseconds for which the verdict mentions a new master or discarded writes."""
WRITE_RESULTS_US: Final = 5_000_000
"""Length in microseconds of the period over which the verdict counts successful writes."""
MIN_WRITE_RESULTS: Final = 5
QUEUE_LONG: Final = 8
"""Minimum length of the master's request queue that the verdict mentions."""


class _MasterContext(NamedTuple):
    view: ClusterView
    now: int
    membership: Agreement
    kind: ArchitectureName
    live: tuple[NodeId, ...]
    masters: tuple[NodeId, ...]


def master_clauses(
    view: ClusterView, now: int, membership: Agreement
) -> tuple[Tone, list[Finding]] | None:
    """Return the severity and the status messages about the cluster's masters.

    Return None if the cluster is masterless or there is nothing to report.
    """
    kind = architecture_of(view)
    if kind == "masterless":
        return None
    situation = _MasterContext(
        view, now, membership, kind, membership.observers, leaders(view, now)
    )
    if len(situation.masters) > 1:
        return "bad", [_describe_several_masters(situation), _describe_followers(situation)]
    split = sides(view, now)
    discarded = _describe_discarded_writes(situation)
    has_fixed_master = kind in ("single", "primary")
    if not situation.masters and not view.court.terms and not has_fixed_master and not split:
        not_elected = statement(
            "master-missing",
            f"{counted(len(situation.live), 'node is', 'nodes are')} alive, but no master is elected yet",
            "No master is elected yet",
            subcode="not-elected-yet",
        )
        return "plain", [not_elected]
    if not situation.masters:
        causes = _describe_split(situation, split) if split else []
        if has_fixed_master or not split:  # No side of a split can replace a fixed master.
            causes = [*_describe_missing_master(situation), *causes[-1:]]
        return "bad", [*discarded, *causes]
    if split:
        return "bad", [*discarded, *_describe_split(situation, split)]
    if discarded:
        return "bad" if kind == "failover" else "warn", [*discarded, _describe_leader(situation)]
    without_master = [
        n for n in situation.live if n not in situation.masters and not view.nodes[n].rule.master
    ]
    if without_master:
        short = f"{with_verb(without_master, 'has', 'have')} no master"
        text = f"{short} and {singular_or_plural(without_master, 'rejects', 'reject')} all requests"
        return "warn", [
            statement(
                "master-missing",
                text,
                short,
                subcode="unknown-to-some",
                nodes=without_master,
            ),
            _describe_leader(situation),
        ]
    return _describe_master_change(situation) or _describe_master_backlog(situation)


def describe_master_agreement(view: ClusterView, now: int, membership: Agreement) -> Finding | None:
    """Return a message that says how many nodes follow the master.

    Return None unless there are several live nodes and exactly one master.
    """
    live, masters = membership.observers, leaders(view, now)
    if len(masters) != 1 or len(live) == 1:
        return None
    master = masters[0]
    following = 1 + len(followers(view, now, master))
    term = view.nodes[master].rule.term
    master_label = f"master {master}" + (f" (term {term})" if term else "")
    if following == len(live):
        return statement(
            "master-agreed",
            f"{len(live)} nodes agree on {master_label}",
            f"{len(live)} nodes follow master {master}",
            subcode="all",
            nodes=[master],
        )
    text = f"{following} of {len(live)} nodes follow {master_label}"
    return statement("master-agreed", text, subcode="some", nodes=[master])


def describe_replica_layout(view: ClusterView, now: int, membership: Agreement) -> Finding | None:
    """Return a message that says where the data is stored, worded for the cluster's architecture."""
    ring = common_ring(view.nodes, now)
    if ring is None:
        return None
    up = [m for m in ring.members if m in view.nodes and serves(view.nodes[m], membership)]
    n, k = len(ring.members), len(up)
    match architecture_of(view):
        case "masterless":
            return None
        case "single":
            holder = ring.members[0]
            where = holder if k else f"{holder}'s disk"
            text = f"All data is stored only on {where}"
            return statement("replica-layout", text, subcode="single", nodes=[holder])
        case "primary":
            gone = [m for m in ring.members if m not in up]
            if not gone:
                text = f"Keys are spread over {counted(n, 'worker')} without replication"
                return statement("replica-layout", text, subcode="primary")
            lost = {ring.members.index(m) for m in gone}
            count = sum(1 for owners in ring.owners if owners and owners[0] in lost)
            lost_text = (
                f"{count} of {ring.partitions} partitions were stored only on {joined(gone)}"
            )
            return statement(
                "replicas-reduced",
                lost_text,
                f"{count} partitions are unavailable",
                subcode="only-copy-lost",
                nodes=gone,
            )
        case "failover":
            text = f"{k} of {n} replicas are up; replication is asynchronous"
            return statement(
                "replica-layout", text, "Replication is asynchronous", subcode="failover"
            )
        case "majority":
            quorum = max((view.nodes[m].write_quorum for m in up), default=0)
            text = f"{k} of {n} replicas are up; the quorum is {quorum}"
            return statement(
                "replica-layout", text, f"{k} of {n} replicas are up", subcode="majority"
            )


# --- several masters -----------------------------------------------------------------------------


def _describe_several_masters(situation: _MasterContext) -> Finding:
    view, masters = situation.view, situation.masters
    since = [leading_since(view, name) for name in masters]
    age = f" for {duration(situation.now - max(since))}" if all(since) else ""
    count_text = "Two" if len(masters) == 2 else f"{len(masters)}"
    if situation.kind == "majority":
        top = max(masters, key=lambda name: view.nodes[name].rule.term)
        term = view.nodes[top].rule.term
        text = (
            f"{joined(masters)} have claimed to be master{age}; only {top} (term {term}) can commit"
        )
        return statement(
            "several-masters",
            text,
            f"{count_text} nodes claim to be master; only {top} can commit",
            subcode="one-commits",
            nodes=masters,
        )
    quantifier = "both" if len(masters) == 2 else "all"
    text = f"{count_text} masters{age}: {joined(masters)} {quantifier} accept writes"
    return statement(
        "several-masters",
        text,
        f"{joined(masters)} {quantifier} act as master and accept writes",
        subcode="all-write",
        nodes=masters,
    )


def _describe_followers(situation: _MasterContext) -> Finding:
    parts: list[str] = []
    for master in situation.masters:
        led = followers(situation.view, situation.now, master)
        clause = f"{with_verb(led, 'follows', 'follow')} {master}"
        parts.append(clause if led else f"{master} has no followers")
    return statement("followers", "; ".join(parts))


# --- missing or unreachable master ----------------------------------------------------------------


def _describe_split(situation: _MasterContext, groups: Sequence[Sequence[NodeId]]) -> list[Finding]:
    """Describe a split cluster: which side has the master, and how the other sides handle requests."""
    view, now = situation.view, situation.now
    since = min((i.began for i in view.incidents if not i.ended), default=0)
    age = f" for {duration(now - since)}" if since else ""
    sides_text = " | ".join(listed(list(group), 8) for group in groups)
    split = statement(
        "split-sides",
        f"Split{age}: {sides_text}",
        split_sides_text(groups),
        nodes=[name for group in groups for name in group],
    )
    leaderless = [g for g in groups if not any(n in situation.masters for n in g)]
    with_master = [g for g in groups if g not in leaderless]
    statements: list[Finding] = []
    total = len(view.nodes)
    for group in leaderless:
        group_label = f"{joined(list(group), 8)} ({len(group)} of {total})"
        verb = "has" if len(group) == 1 else "have"
        if situation.kind in ("single", "primary"):
            description = f"{group_label} cannot reach {_configured_master(situation)} and {singular_or_plural(group, 'rejects', 'reject')} all requests"
            subcode = "master-unreachable"
        elif situation.kind == "majority" and len(group) < _quorum_size(situation):
            description = f"{group_label} {verb} no quorum and {singular_or_plural(group, 'rejects', 'reject')} requests"
            subcode = "no-majority"
        else:
            description = f"{group_label} {verb} no master yet"
            subcode = "no-master"
        statements.append(
            statement(
                "split-service",
                description,
                f"{joined(list(group), 8)} {singular_or_plural(group, 'rejects', 'reject')} all requests",
                subcode=subcode,
                nodes=group,
            )
        )
    for group in with_master:
        master = next(n for n in group if n in situation.masters)
        term = view.nodes[master].rule.term
        led = [n for n in group if n != master]
        text = f"{master} leads {joined(led, 8)}" if led else f"{master} has no followers"
        text += f" (term {term})" if term else ""
        statements.append(statement("master-leads", text, nodes=[master, *led]))
    return present(*statements, _describe_write_results(situation, since), split)


def _describe_missing_master(situation: _MasterContext) -> list[Finding]:
    """Describe a cluster in which no live node acts as master."""
    view, now = situation.view, situation.now
    alive = f"{counted(len(situation.live), 'node')} {'is' if len(situation.live) == 1 else 'are'} alive"
    last = last_mastership(view)
    since = last.ended if last is not None else 0
    if situation.kind in ("single", "primary"):
        master = _configured_master(situation)
        reason = _master_absence_reason(situation, master)
        write_results = _describe_write_results(situation, since)
        text = f"{master} {reason}, and no other node can be master"
        text = f"{text}. {write_results.impact}; {alive}" if write_results else f"{text}; {alive}"
        return [
            statement(
                "master-missing",
                text,
                f"{master} {reason}, and no other node can be master",
                subcode="irreplaceable",
                nodes=[master],
            )
        ]
    age = f" for {duration(now - since)}" if since else ""
    cause = (
        f"{last.node} {_master_absence_reason(situation, last.node)}"
        if last is not None
        else "no node was elected"
    )
    quorum = _quorum_size(situation)
    if situation.kind == "majority" and len(situation.live) < quorum:
        text = f"No quorum{age}: {alive}, and {quorum} are needed. All requests are rejected"
        return [
            statement(
                "master-missing",
                text,
                f"No quorum: {alive}, and {quorum} are needed",
                subcode="no-majority",
            )
        ]
    recovery = "an election is pending" if situation.kind == "majority" else "failover is pending"
    text = f"No master{age}: {cause}, and {recovery}"
    return present(
        statement(
            "master-missing",
            text,
            f"No master: {cause}",
            subcode="electing",
            nodes=[last.node] if last is not None else [],
        ),
        _describe_write_results(situation, since),
    )


def _configured_master(situation: _MasterContext) -> NodeId:
    masters = (n.rule.master for n in situation.view.nodes.values() if n.rule.master)
    return next(masters, NodeId("the master"))


def _master_absence_reason(situation: _MasterContext, name: NodeId) -> str:
    """Return a phrase that explains why a former master no longer leads, such as "is paused"."""
    node = situation.view.nodes.get(name)
    if node is None:
        return "is unknown"
    if node.process == "gone":
        return "is dead"
    if node.process == "paused":
        return "is paused"
    if is_live(node, situation.now):
        return "stepped down"
    state = situation.membership.state(name)
    return "is dead" if state in (MemberState.DEAD, MemberState.REMOVED) else "is silent"


def _quorum_size(situation: _MasterContext) -> int:
    return max((n.write_quorum for n in situation.view.nodes.values()), default=0)


def _describe_write_results(situation: _MasterContext, since: int) -> Finding | None:
    """Return a status message that says how many recent writes succeeded. Only measurements that
    began after `since` count.
    """
    after = max(since, situation.now - WRITE_RESULTS_US)
    tallies = [tally for tally in situation.view.court.operation_counts if tally.began >= after]
    tried = sum(tally.tried for tally in tallies)
    if tried < MIN_WRITE_RESULTS:
        return None
    done = sum(tally.succeeded for tally in tallies)
    text = f"{done} of the last {tried} writes succeeded"
    return statement("client-answers", text)


# --- a single master ------------------------------------------------------------------------------


def _describe_discarded_writes(situation: _MasterContext) -> list[Finding]:
    recent = [d for d in situation.view.court.discards if situation.now - d.at < RECENT_CHANGE_US]
    if not recent:
        return []
    by_master: dict[NodeId, list[DiscardedWrites]] = {}
    for discard in recent:
        by_master.setdefault(discard.master, []).append(discard)
    statements: list[Finding] = []
    for master, discards in by_master.items():
        names = list(dict.fromkeys(d.node for d in discards))
        count = sum(d.count for d in discards)
        # An elected master acknowledges only committed writes, and never discards those.
        writes = counted(
            count, "acknowledged write" if situation.kind == "failover" else "uncommitted write"
        )
        nodes_text = joined(names)
        text = f"{nodes_text} discarded {writes} to follow {master}"
        statements.append(
            statement(
                "writes-discarded",
                text,
                f"{nodes_text} discarded {writes}",
                subcode="acknowledged" if situation.kind == "failover" else "unproven",
                nodes=[*names, master],
            )
        )
    return statements


def _describe_leader(situation: _MasterContext) -> Finding:
    master = situation.masters[0]
    term = situation.view.nodes[master].rule.term
    count = len(followers(situation.view, situation.now, master))
    text = f"{master} leads {counted(count, 'follower')}"
    text += f" (term {term})" if term else ""
    return statement("master-leads", text, nodes=[master])


def _describe_master_change(situation: _MasterContext) -> tuple[Tone, list[Finding]] | None:
    """Describe a recent change of master, including how long the cluster had no master. Return None
    if the master has not changed recently, or if the cluster has recovered since the change.
    """
    master = situation.masters[0]
    began, last = leading_since(situation.view, master), last_mastership(situation.view)
    if last is None or not began or situation.now - began > RECENT_CHANGE_US or last.node == master:
        return None
    if last.ended - last.began < FOUNDING_US:
        return None
    incidents = situation.view.incidents
    if incidents and all(i.ended for i in incidents) and max(i.ended for i in incidents) > began:
        return None
    term = situation.view.nodes[master].rule.term
    gap = began - last.ended
    text = f"{master} became master {duration(situation.now - began)} ago (term {term})"
    since = (
        f"{duration(gap)} after {last.node}" if gap > 0 else f"while {last.node} was still master"
    )
    between = [t for t in situation.view.court.operation_counts if last.ended < t.at <= began]
    failed = sum(t.tried - t.succeeded for t in between)
    cost = f"; {counted(failed, 'write')} failed meanwhile" if failed else ""
    following = 1 + len(followers(situation.view, situation.now, master))
    followers_text = f"{following} of {len(situation.live)} nodes follow it"
    return "warn", [
        statement(
            "master-changed",
            text,
            f"{master} is the new master",
            detail=f"{since}{cost}",
            nodes=[master, last.node],
        ),
        statement("followers", followers_text, subcode="count"),
    ]


def _describe_master_backlog(situation: _MasterContext) -> tuple[Tone, list[Finding]] | None:
    """Describe a long request queue on the master, or return None if the queue is short."""
    queues = {n: situation.view.nodes[n].queue for n in situation.masters}
    master, queue = max(queues.items(), key=lambda item: item[1])
    if queue < QUEUE_LONG:
        return None
    text = f"{counted(queue, 'request is', 'requests are')} queued on {master}"
    return "warn", [statement("master-queue", text, nodes=[master]), _describe_leader(situation)]
