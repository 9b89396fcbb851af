"""Describes clusters that have a master: which node leads, and which writes were lost or rejected.

`master_health_findings` returns the verdict's statements, most severe first: several masters, no master, an
unreachable master, discarded writes and a long queue. All numbers come from node reports and from
the workload's results.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.config import ArchitectureName
from cluster.values.findings import Finding
from cluster.values.members import MemberState, NodeId
from tui.status.health.incidents import split_sides_text
from tui.status.health.statements import drop_none, info_finding
from tui.status.state.agreement import MemberViews, NodeGroups, is_live, split_sides
from tui.status.state.coverage import is_serving, most_common_ring
from tui.status.state.masters import (
    architecture_of,
    followers,
    last_ended_master_term,
    leaders,
    leading_since,
)
from tui.view.format import (
    Tone,
    counted,
    duration,
    join_spaced,
    joined,
    singular_or_plural,
    with_verb,
)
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
    membership: MemberViews
    kind: ArchitectureName
    live: tuple[NodeId, ...]
    masters: tuple[NodeId, ...]


def master_health_findings(
    view: ClusterView, now: int, membership: MemberViews
) -> tuple[Tone, list[Finding]] | None:
    """Return the severity and the status messages about the cluster's masters.

    Return None if the cluster is masterless or there is nothing to report.
    """
    kind = architecture_of(view)
    if kind == "masterless":
        return None
    context = _MasterContext(view, now, membership, kind, membership.observers, leaders(view, now))
    if len(context.masters) > 1:
        return "bad", [_several_masters_finding(context), _followers_finding(context)]
    split = split_sides(view, now)
    discarded = _discarded_write_findings(context)
    has_fixed_master = kind in ("single", "primary")
    if not context.masters and not view.court.terms and not has_fixed_master and not split:
        alive = f"{counted(len(context.live), 'node is', 'nodes are')} alive"
        text, short = f"{alive}, but no master is elected yet", "No master is elected yet"
        return "plain", [info_finding("master-missing", text, short, subcode="not-elected-yet")]
    if not context.masters:
        causes = _netsplit_findings(context, split) if split else []
        if has_fixed_master or not split:  # No side of a split can replace a fixed master.
            causes = [*_missing_master_findings(context), *causes[-1:]]
        return "bad", [*discarded, *causes]
    if split:
        return "bad", [*discarded, *_netsplit_findings(context, split)]
    if discarded:
        return "bad" if kind == "failover" else "warn", [*discarded, _leader_finding(context)]
    names = [n for n in context.live if n not in context.masters and not view.nodes[n].rule.master]
    if names:
        short = f"{with_verb(names, 'has', 'have')} no master"
        text = f"{short} and {singular_or_plural(names, 'rejects', 'reject')} all requests"
        missing = info_finding(
            "master-missing", text, short, subcode="unknown-to-some", nodes=names
        )
        return "warn", [missing, _leader_finding(context)]
    return _master_change_findings(context) or _master_backlog_findings(context)


def agreed_master_finding(view: ClusterView, now: int, membership: MemberViews) -> Finding | None:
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
        text = f"{len(live)} nodes agree on {master_label}"
        short = f"{len(live)} nodes follow master {master}"
        return info_finding("master-agreed", text, short, subcode="all", nodes=[master])
    text = f"{following} of {len(live)} nodes follow {master_label}"
    return info_finding("master-agreed", text, subcode="some", nodes=[master])


def replica_layout_finding(view: ClusterView, now: int, membership: MemberViews) -> Finding | None:
    """Return a message that says where the data is stored, worded for the cluster's architecture."""
    ring = most_common_ring(view.nodes, now)
    if ring is None:
        return None
    up = [m for m in ring.members if m in view.nodes and is_serving(view.nodes[m], membership)]
    n, k = len(ring.members), len(up)
    match architecture_of(view):
        case "masterless":
            return None
        case "single":
            holder = ring.members[0]
            where = holder if k else f"{holder}'s disk"
            text = f"All data is stored only on {where}"
            return info_finding("replica-layout", text, subcode="single", nodes=[holder])
        case "primary":
            gone = [m for m in ring.members if m not in up]
            if not gone:
                text = f"Keys are spread over {counted(n, 'worker')} without replication"
                return info_finding("replica-layout", text, subcode="primary")
            lost = {ring.members.index(m) for m in gone}
            count = sum(1 for owners in ring.owners if owners and owners[0] in lost)
            text = f"{count} of {ring.partitions} partitions were stored only on {joined(gone)}"
            short = f"{count} partitions are unavailable"
            return info_finding(
                "replicas-reduced", text, short, subcode="only-copy-lost", nodes=gone
            )
        case "failover":
            text = f"{k} of {n} replicas are up; replication is asynchronous"
            return info_finding(
                "replica-layout", text, "Replication is asynchronous", subcode="failover"
            )
        case "majority":
            quorum = max((view.nodes[m].write_quorum for m in up), default=0)
            short = f"{k} of {n} replicas are up"
            text = f"{short}; the quorum is {quorum}"
            return info_finding("replica-layout", text, short, subcode="majority")


# --- several masters -----------------------------------------------------------------------------


def _several_masters_finding(context: _MasterContext) -> Finding:
    view, masters = context.view, context.masters
    since = [leading_since(view, name) for name in masters]
    age = f" for {duration(context.now - max(since))}" if all(since) else ""
    count_text = "Two" if len(masters) == 2 else f"{len(masters)}"
    if context.kind == "majority":
        top = max(masters, key=lambda name: view.nodes[name].rule.term)
        term = view.nodes[top].rule.term
        text = (
            f"{joined(masters)} have claimed to be master{age}; only {top} (term {term}) can commit"
        )
        short = f"{count_text} nodes claim to be master; only {top} can commit"
        return info_finding("several-masters", text, short, subcode="one-commits", nodes=masters)
    quantifier = "both" if len(masters) == 2 else "all"
    text = f"{count_text} masters{age}: {joined(masters)} {quantifier} accept writes"
    short = f"{joined(masters)} {quantifier} act as master and accept writes"
    return info_finding("several-masters", text, short, subcode="all-write", nodes=masters)


def _followers_finding(context: _MasterContext) -> Finding:
    parts: list[str] = []
    for master in context.masters:
        led = followers(context.view, context.now, master)
        clause = f"{with_verb(led, 'follows', 'follow')} {master}"
        parts.append(clause if led else f"{master} has no followers")
    return info_finding("followers", "; ".join(parts))


# --- missing or unreachable master ----------------------------------------------------------------


def _netsplit_findings(context: _MasterContext, groups: NodeGroups) -> list[Finding]:
    """Describe a split cluster: which side has the master, and how the other sides handle requests."""
    view, now = context.view, context.now
    since = min((i.began for i in view.incidents if not i.ended), default=0)
    age = f" for {duration(now - since)}" if since else ""
    sides_text = " | ".join(join_spaced(group, 8) for group in groups)
    split = info_finding(
        "split-sides",
        f"Split{age}: {sides_text}",
        split_sides_text(groups),
        nodes=[name for group in groups for name in group],
    )
    leaderless = [g for g in groups if not any(n in context.masters for n in g)]
    with_master = [g for g in groups if g not in leaderless]
    statements: list[Finding] = []
    total = len(view.nodes)
    for group in leaderless:
        group_label = f"{joined(group, 8)} ({len(group)} of {total})"
        verb, rejects = ("has", "rejects") if len(group) == 1 else ("have", "reject")
        if context.kind in ("single", "primary"):
            text = f"{group_label} cannot reach {_configured_master(context)} and {rejects} all requests"
            subcode = "master-unreachable"
        elif context.kind == "majority" and len(group) < _quorum_size(context):
            text = f"{group_label} {verb} no quorum and {rejects} requests"
            subcode = "no-majority"
        else:
            text = f"{group_label} {verb} no master yet"
            subcode = "no-master"
        short = f"{joined(group, 8)} {rejects} all requests"
        statements.append(info_finding("split-service", text, short, subcode=subcode, nodes=group))
    for group in with_master:
        master = next(n for n in group if n in context.masters)
        term = view.nodes[master].rule.term
        led = [n for n in group if n != master]
        text = f"{master} leads {joined(led, 8)}" if led else f"{master} has no followers"
        text += f" (term {term})" if term else ""
        statements.append(info_finding("master-leads", text, nodes=[master, *led]))
    return drop_none(*statements, _write_success_finding(context, since), split)


def _missing_master_findings(context: _MasterContext) -> list[Finding]:
    """Describe a cluster in which no live node acts as master."""
    view, now = context.view, context.now
    alive = f"{counted(len(context.live), 'node is', 'nodes are')} alive"
    last = last_ended_master_term(view)
    since = last.ended if last is not None else 0
    write_results = _write_success_finding(context, since)
    if context.kind in ("single", "primary"):
        master = _configured_master(context)
        reason = _master_absence_reason(context, master)
        short = f"{master} {reason}, and no other node can be master"
        text = f"{short}. {write_results.impact}; {alive}" if write_results else f"{short}; {alive}"
        return [
            info_finding("master-missing", text, short, subcode="irreplaceable", nodes=[master])
        ]
    age = f" for {duration(now - since)}" if since else ""
    quorum = _quorum_size(context)
    if context.kind == "majority" and len(context.live) < quorum:
        cause = f"{alive}, and {quorum} are needed"
        text = f"No quorum{age}: {cause}. All requests are rejected"
        return [info_finding("master-missing", text, f"No quorum: {cause}", subcode="no-majority")]
    cause, nodes = "no node was elected", ()
    if last is not None:
        cause, nodes = f"{last.node} {_master_absence_reason(context, last.node)}", (last.node,)
    recovery = "an election is pending" if context.kind == "majority" else "failover is pending"
    text, short = f"No master{age}: {cause}, and {recovery}", f"No master: {cause}"
    missing = info_finding("master-missing", text, short, subcode="electing", nodes=nodes)
    return drop_none(missing, write_results)


def _configured_master(context: _MasterContext) -> NodeId:
    masters = (n.rule.master for n in context.view.nodes.values() if n.rule.master)
    return next(masters, NodeId("the master"))


def _master_absence_reason(context: _MasterContext, name: NodeId) -> str:
    """Return a phrase that explains why a former master no longer leads, such as "is paused"."""
    node = context.view.nodes.get(name)
    if node is None:
        return "is unknown"
    if node.process == "gone":
        return "is dead"
    if node.process == "paused":
        return "is paused"
    if is_live(node, context.now):
        return "stepped down"
    state = context.membership.majority_state(name)
    return "is dead" if state in (MemberState.DEAD, MemberState.REMOVED) else "is silent"


def _quorum_size(context: _MasterContext) -> int:
    return max((n.write_quorum for n in context.view.nodes.values()), default=0)


def _write_success_finding(context: _MasterContext, since_us: int) -> Finding | None:
    """Return a status message that says how many recent writes succeeded. Only measurements that
    began after `since_us` count.
    """
    after = max(since_us, context.now - WRITE_RESULTS_US)
    tallies = [tally for tally in context.view.court.operation_counts if tally.began >= after]
    tried = sum(tally.tried for tally in tallies)
    if tried < MIN_WRITE_RESULTS:
        return None
    done = sum(tally.succeeded for tally in tallies)
    text = f"{done} of the last {tried} writes succeeded"
    return info_finding("client-answers", text)


# --- a single master ------------------------------------------------------------------------------


def _discarded_write_findings(context: _MasterContext) -> list[Finding]:
    recent = [d for d in context.view.court.discards if context.now - d.at < RECENT_CHANGE_US]
    # An elected master acknowledges only committed writes, and never discards those.
    noun = "acknowledged write" if context.kind == "failover" else "uncommitted write"
    subcode = "acknowledged" if context.kind == "failover" else "unproven"
    statements: list[Finding] = []
    for master in dict.fromkeys(discard.master for discard in recent):
        discards = [discard for discard in recent if discard.master == master]
        names = list(dict.fromkeys(d.node for d in discards))
        short = f"{joined(names)} discarded {counted(sum(d.count for d in discards), noun)}"
        text, nodes = f"{short} to follow {master}", [*names, master]
        statements.append(
            info_finding("writes-discarded", text, short, subcode=subcode, nodes=nodes)
        )
    return statements


def _leader_finding(context: _MasterContext) -> Finding:
    master = context.masters[0]
    term = context.view.nodes[master].rule.term
    count = len(followers(context.view, context.now, master))
    text = f"{master} leads {counted(count, 'follower')}"
    text += f" (term {term})" if term else ""
    return info_finding("master-leads", text, nodes=[master])


def _master_change_findings(context: _MasterContext) -> tuple[Tone, list[Finding]] | None:
    """Describe a recent change of master, including how long the cluster had no master. Return None
    if the master has not changed recently, or if the cluster has recovered since the change.
    """
    master = context.masters[0]
    began, last = leading_since(context.view, master), last_ended_master_term(context.view)
    if last is None or not began or context.now - began > RECENT_CHANGE_US or last.node == master:
        return None
    if last.ended - last.began < FOUNDING_US:
        return None
    incidents = context.view.incidents
    if incidents and all(i.ended for i in incidents) and max(i.ended for i in incidents) > began:
        return None
    term = context.view.nodes[master].rule.term
    gap = began - last.ended
    text = f"{master} became master {duration(context.now - began)} ago (term {term})"
    since = (
        f"{duration(gap)} after {last.node}" if gap > 0 else f"while {last.node} was still master"
    )
    between = [t for t in context.view.court.operation_counts if last.ended < t.at <= began]
    failed = sum(t.tried - t.succeeded for t in between)
    cost = f"; {counted(failed, 'write')} failed meanwhile" if failed else ""
    following = 1 + len(followers(context.view, context.now, master))
    followers_text = f"{following} of {len(context.live)} nodes follow it"
    short, nodes = f"{master} is the new master", [master, last.node]
    change = info_finding("master-changed", text, short, detail=f"{since}{cost}", nodes=nodes)
    return "warn", [change, info_finding("followers", followers_text, subcode="count")]


def _master_backlog_findings(context: _MasterContext) -> tuple[Tone, list[Finding]] | None:
    """Describe a long request queue on the master, or return None if the queue is short."""
    master = context.masters[0]
    queue = context.view.nodes[master].queue
    if queue < QUEUE_LONG:
        return None
    text = f"{counted(queue, 'request is', 'requests are')} queued on {master}"
    return "warn", [info_finding("master-queue", text, nodes=[master]), _leader_finding(context)]
