"""Checks the architectures with a master: which node leads, and which writes were discarded."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from functools import partial
from typing import Final

from cluster.observe.health.absences import absence_predicate
from cluster.observe.health.problems.clients import client_effect
from cluster.observe.health.problems.storage.discards import discard_advice
from cluster.observe.health.problems.voters import blocked_election_finding
from cluster.observe.health.rule import Rule, family
from cluster.observe.health.statements import info_finding, sorted_nodes
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.masters import (
    fixed_master,
    followers,
    last_ended_master_term,
    leaders,
    leading_since,
)
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.state.nodes.node_states import node_state
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.commands import accept_loss_command
from cluster.util.grammar import counted, joined, with_verb
from cluster.util.quantities import duration
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding

FOUNDING_US: Final = 1_000_000
"""Minimum duration of a term as master, in microseconds. Shorter terms belong to founding nodes
that had not connected yet, and are ignored.
"""
RECENT_CHANGE_US: Final = 15_000_000
"""Microseconds for which the verdict mentions a new master or discarded writes."""
QUEUE_LONG: Final = 8
"""Minimum length of the master's request queue that the verdict mentions."""


def check_master(assessment: Assessment) -> Iterator[Finding]:
    """Check that exactly one node acts as master, and that all live nodes follow it."""
    view, masters = assessment.view, assessment.masters
    if assessment.architecture == "masterless":
        return
    if assessment.has_agreed_master:
        if not assessment.is_split:
            yield from _agreed_master_findings(assessment, masters[0])
        return

    blocked = blocked_election_finding(assessment)
    impact = "Not all nodes follow one master"
    yield blocked or Finding("no-master", impact, nodes=masters, subcode="not-followed")
    if len(masters) > 1:
        yield _several_masters_finding(assessment)
        yield _followers_finding(assessment)
    elif masters:
        yield from _partly_followed_findings(assessment, masters[0])
    elif assessment.has_fixed_master:
        yield _irreplaceable_master_finding(assessment)
    elif view.masters.terms or not blocked:
        yield from _vacancy_findings(assessment)


def term_suffix(view: ClusterView, master: NodeId) -> str:
    """Return " (term 2)", or an empty string in an architecture without terms."""
    term = view.nodes[master].rule.term
    return f" (term {term})" if term else ""


# --- one master ----------------------------------------------------------------------------------


def _agreed_master_findings(assessment: Assessment, master: NodeId) -> Iterator[Finding]:
    view = assessment.view
    yield from _master_change_findings(assessment, master)
    queue = view.nodes[master].queue
    if queue >= QUEUE_LONG:
        text = f"{counted(queue, 'request is', 'requests are')} queued on {master}"
        yield info_finding("master-queue", text, nodes=[master])
    if assessment.is_calm:
        yield from _agreement_findings(assessment, master)


def _agreement_findings(assessment: Assessment, master: NodeId) -> Iterator[Finding]:
    """Say how many nodes agree on the master, if that master was read and isn't the only live node."""
    view, now, live = assessment.view, assessment.now, assessment.membership.observers
    if master not in leaders(view, now) or len(live) == 1:
        return
    agreeing = 1 + len(followers(view, now, master))
    share, subcode = f"{agreeing} of {len(live)}", "some"
    if agreeing == len(live):
        share, subcode = str(agreeing), "all"
    short = f"{share} nodes agree on master {master}"
    yield info_finding(
        "master-agreed", short + term_suffix(view, master), short, subcode=subcode, nodes=[master]
    )


def _master_change_findings(assessment: Assessment, master: NodeId) -> Iterator[Finding]:
    """Describe a recent change of master, unless the cluster has recovered since."""
    view = assessment.view
    began, last = leading_since(view, master), last_ended_master_term(view)
    if last is None or not began or assessment.now - began > RECENT_CHANGE_US:
        return
    if last.node == master or last.ended - last.began < FOUNDING_US:
        return
    accounts = incident_accounts(view, assessment.now)
    if assessment.is_calm and any(incident.ended > began for incident in accounts):
        return
    detail = f"while {last.node} was still master"
    if began > last.ended:
        detail = f"{duration(began - last.ended)} after {last.node}"
    failed = 0
    for counts in view.masters.operation_counts:
        if last.ended < counts.at <= began:
            failed += counts.tried - counts.succeeded
    if failed:
        detail += f"; {counted(failed, 'request')} failed meanwhile"
    text = (
        f"{master} became master {duration(assessment.now - began)} ago{term_suffix(view, master)}"
    )
    short = f"{master} is the new master"
    yield info_finding("master-changed", text, short, detail=detail, nodes=[master, last.node])
    if count := len(followers(view, assessment.now, master)):
        yield info_finding(
            "followers",
            f"{counted(count, 'node follows', 'nodes follow')} {master}",
            subcode="count",
        )


def _partly_followed_findings(assessment: Assessment, master: NodeId) -> Iterator[Finding]:
    names = [
        node.name for node in assessment.live_nodes if node.name != master and not node.rule.master
    ]
    if names:
        text = short = f"{with_verb(names, 'has', 'have')} no master"
        if (effect := client_effect(assessment)).nodes:
            text, short = f"{effect.short}: {text}", effect.short
        yield info_finding("master-missing", text, short, subcode="unknown-to-some", nodes=names)
    if not assessment.is_split:
        yield from _agreement_findings(assessment, master)


# --- several masters -----------------------------------------------------------------------------


def _several_masters_finding(assessment: Assessment) -> Finding:
    view, masters = assessment.view, assessment.masters
    since = [leading_since(view, name) for name in masters]
    age = ""
    # A term that only the latest poll has found can have begun at any earlier time.
    latest_polls = {view.nodes[name].snapshot_at for name in masters}
    if all(since) and max(since) not in latest_polls:
        age = f" for {duration(assessment.now - max(since))}"
    count, quantifier = str(len(masters)), "all"
    if len(masters) == 2:
        count, quantifier = "Two", "both"
    if assessment.architecture == "majority":
        top = max(masters, key=lambda name: view.nodes[name].rule.term)
        text = f"{joined(masters)} have claimed to be master{age}; only {top}{term_suffix(view, top)} can commit"
        short = f"Of {len(masters)} masters, only {top} can commit"
        return info_finding("several-masters", text, short, subcode="one-commits", nodes=masters)
    text = f"{count} masters{age}: {joined(masters)} {quantifier} accept writes"
    short = f"{count} masters accept writes"
    effect = client_effect(assessment)
    if not set(masters).issubset(effect.writing):
        text = f"{count} masters{age}: {joined(masters)}"
        short = f"There are {count.lower()} masters"
        if effect.short:
            text, short = f"{text}. {effect.short}", f"{short}. {effect.short}"
    return info_finding("several-masters", text, short, subcode="all-write", nodes=masters)


def _followers_finding(assessment: Assessment) -> Finding:
    parts: list[str] = []
    for master in assessment.masters:
        if led := followers(assessment.view, assessment.now, master):
            parts.append(f"{with_verb(led, 'follows', 'follow')} {master}")
        else:
            parts.append(f"{master} has no followers")
    return info_finding("followers", "; ".join(parts))


# --- no master -----------------------------------------------------------------------------------


def _irreplaceable_master_finding(assessment: Assessment) -> Finding:
    master = fixed_master(assessment.view) or NodeId("the master")
    reason = _absence_reason(assessment, master)
    text = f"{master} {reason}, and no other node can be master"
    short = f"{master}, the only master, {reason}"
    return info_finding("master-missing", text, short, subcode="irreplaceable", nodes=[master])


def _vacancy_findings(assessment: Assessment) -> Iterator[Finding]:
    """Describe a cluster without a master, in which another node can take over."""
    view = assessment.view
    count = len(assessment.membership.observers) + len(assessment.nodes_with("unread"))
    alive = f"{counted(count, 'node is', 'nodes are')} alive"
    if not view.masters.terms and not assessment.down and not assessment.is_split:
        text, short = f"{alive}, but no master is elected yet", "No master is elected yet"
        yield info_finding("master-missing", text, short, subcode="not-elected-yet")
        return
    age, cause = "", "no node was elected"
    nodes: list[NodeId] = []
    if last := last_ended_master_term(view):
        age = f" for {duration(assessment.now - last.ended)}"
        # A fault of every link can depose any master.
        if not (view.incident_log.network_fault and last.node in assessment.membership.observers):
            cause, nodes = f"{last.node} {_absence_reason(assessment, last.node)}", [last.node]
    if count < assessment.write_quorum:
        cause = f"{alive}, and {assessment.write_quorum} are needed"
        fails = client_effect(assessment).short
        text, short = f"{fails} without a quorum{age}: {cause}", f"{fails}: no quorum"
        yield info_finding("master-missing", text, short, subcode="no-majority")
        return
    text = f"No master{age}: {cause}"
    if assessment.architecture == "failover":
        text += ", and failover is pending"
    elif any(side.service == "no-master" for side in assessment.sides):
        text += ", and an election is pending"
    short = f"No master: {cause}" if nodes else "No master"
    yield info_finding("master-missing", text, short, subcode="electing", nodes=nodes)


def _absence_reason(assessment: Assessment, name: NodeId) -> str:
    """Return a phrase that explains why a former master no longer leads, such as "is paused"."""
    node = assessment.view.nodes.get(name)
    if node is None:
        return "is unknown"
    if is_live(node, assessment.now):
        return (
            "has a full disk" if name in assessment.refusing and node.disk_full else "stepped down"
        )
    state = node_state(assessment.view, name, assessment.now)
    # A removal is only a consequence.
    label = "down" if state.headline in ("alive", "removed") else state.label
    return absence_predicate(assessment.view, assessment.now, name, label)


# --- writes --------------------------------------------------------------------------------------


def check_discarded_writes(assessment: Assessment) -> Iterator[Finding]:
    """Report the writes that nodes have recently discarded to follow another master."""
    writes, subcode = "uncommitted writes", "unproven"
    if assessment.discarded_writes:
        writes, subcode = "acknowledged writes", "acknowledged"
    by_master: dict[NodeId, Counter[NodeId]] = {}
    if not _has_just_discarded(assessment):
        return
    # The count covers a whole incident, like the one on the Recovery tab.
    accounts = incident_accounts(assessment.view, assessment.now)
    starts = [incident.began for incident in accounts if incident.discarded]
    since = max(starts, default=assessment.now - RECENT_CHANGE_US)
    for discard in assessment.view.masters.discards:
        if discard.at >= since:
            by_master.setdefault(discard.master, Counter())[discard.node] += discard.count
    for master, counts in by_master.items():
        short = f"{joined(list(counts))} discarded {writes} to {counted(counts.total(), 'key')}"
        text = f"{short} in order to follow {master}"
        yield info_finding(
            "writes-discarded", text, short, subcode=subcode, nodes=[*counts, master]
        )


def _has_just_discarded(assessment: Assessment) -> bool:
    discards = assessment.view.masters.discards
    return bool(discards) and assessment.now - discards[-1].at < RECENT_CHANGE_US


def check_earlier_discards(assessment: Assessment) -> Iterator[Finding]:
    """Report the discarded writes that nodes have recorded, until an operator accepts the loss."""
    nodes = [node for node in assessment.live_nodes if node.discarded_writes]
    if not nodes or _has_just_discarded(assessment):
        return
    names = sorted_nodes(node.name for node in nodes)
    count = max(node.discarded_writes for node in nodes)  # Several nodes can have had each key.
    short = f"{joined(names)} discarded writes to at least {counted(count, 'key')}"
    impact = f"{short} in order to follow a master with other data"
    step = f"and will report that until you run {accept_loss_command(assessment)}"
    yield Finding(
        "writes-discarded",
        impact,
        nodes=names,
        short=short,
        subcode="earlier",
        summary=f"{impact}, {step}",
    )


_blocked_election = family(
    check_master,
    "critical",
    explains=Symptom.REPLICA_COUNT,
    replaces=("too-few-owners/below-quorum", "master-missing/electing"),
    state="UNAVAILABLE",
)
_notice = family(check_master, "info")
_unsettled = partial(_notice, kinds=Symptom.UNREADY, screen="members")
_vacancy = partial(_unsettled, state="UNAVAILABLE")

RULES: Final = (
    Rule(
        "writes-discarded",
        check_discarded_writes,
        "critical",
        "Nodes have discarded acknowledged writes in order to follow a master that lacks them.",
        explains=Symptom.ALL_WELL,
        subcodes={"acknowledged": "The writes were discarded in the last few seconds."},
        state="DATA LOSS",
        screen="events",
        outlasts_wait=True,
        advice=(discard_advice,),
        advised_as="writes-discarded/earlier",
    ),
    _blocked_election(
        "no-master/founders-not-started",
        "A new `majority` cluster is waiting for founders before it holds its first election.",
    ),
    _blocked_election(
        "no-master/voters-down",
        "A `majority` cluster has no master, because too few founders are reachable.",
        kinds=Symptom.NO_MAJORITY,
    ),
    _blocked_election(
        "no-master/voters-lost-data",
        "A `majority` cluster has no master, because most founders have empty or damaged data "
        "directories.",
    ),
    Rule(
        "no-master/not-followed",
        check_master,
        "critical",
        "The live nodes don't all follow the same master.",
        kinds=Symptom.NO_MASTER,
    ),
    _unsettled(
        "several-masters/all-write",
        "Each master accepts writes, and all but one will discard them.",
        explains=Symptom.NO_MASTER | Symptom.SERVED,
        replaces=("master-leads", "client-answers"),
        state="SPLIT BRAIN",
        part="effect",
        shortest="There are several masters",
        advice=(discard_advice,),
    ),
    _unsettled(
        "several-masters",
        "More than one node claims to be the master.",
        explains=Symptom.NO_MASTER,
        state="DEGRADED",
        tone="bad",
        subcodes={
            "one-commits": "Only the master with the latest term can commit writes.",
        },
        part="effect",
    ),
    _unsettled(
        "followers", "The finding reports which nodes follow each master.", shown="after-subject"
    ),
    _vacancy(
        "master-missing/irreplaceable",
        "The fixed master of a `single` or `primary` cluster is down.",
        explains=Symptom.ABSENCE | Symptom.FAILURE | Symptom.NO_MASTER | Symptom.NO_MAJORITY,
        replaces=("nodes-agree/node-left", "split-service"),
        part="cause",
    ),
    _vacancy(
        "master-missing/no-majority",
        "Fewer nodes are running than an election needs.",
        explains=Symptom.NO_MASTER | Symptom.NO_MAJORITY | Symptom.CLIENT_EFFECT,
        replaces=("split-service",),
        part="effect",
    ),
    _vacancy(
        "master-missing/electing",
        "The master has failed or stepped down, and no successor is chosen yet.",
        explains=Symptom.LOST_CONTACT | Symptom.NO_MASTER,
        replaces=("nodes-agree/node-left",),
        part="cause",
    ),
    _unsettled(
        "master-missing",
        "The cluster currently has no master.",
        explains=Symptom.NO_MASTER,
        replaces=("client-effect/some-nodes-fail",),
        state="DEGRADED",
        subcodes={
            "unknown-to-some": "A master exists, but some nodes don't know it.",
        },
        part="effect",
    ),
    Rule(
        "writes-discarded/unproven",
        check_discarded_writes,
        "info",
        "A former `majority` master discarded writes that it had not acknowledged.",
        tone="warn",
    ),
    _notice(
        "master-changed",
        "A different node has become the master.",
        explains=Symptom.DISAGREEMENT | Symptom.MASTER_AGREED,
        tone="warn",
        screen="members",
    ),
    _unsettled("followers/count", "The finding gives the number of the new master's followers."),
    _unsettled(
        "master-missing/not-elected-yet",
        "No node is down, and no master has been observed yet.",
        explains=Symptom.NO_MASTER | Symptom.CLIENT_EFFECT,
        replaces=("few-answered",),
        state="STARTING",
    ),
    Rule(
        "writes-discarded/earlier",
        check_earlier_discards,
        "critical",
        "A node has discarded writes to follow a master that lacked them. The nodes "
        "report this until an operator accepts the loss.",
        explains=Symptom.ALL_WELL,
        state="DATA LOSS",
        outlasts_wait=True,
        advice=(discard_advice,),
    ),
    _notice("master-queue", "Many requests are queued on the master.", tone="warn"),
    _notice(
        "master-agreed",
        "The finding reports how many nodes follow the same master.",
        screen="members",
        subcodes={
            "all": "All live nodes agree on the master.",
            "some": "Only some live nodes agree on the master.",
        },
        kinds=Symptom.MASTER_AGREED,
    ),
)
