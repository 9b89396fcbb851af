"""Turns the nodes' facts into the reports of an episode, and adds up the similar ones."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final, get_args

from msgspec.structs import replace

from cluster.analysis.incidents.model import Incident
from cluster.facts.envelope import Fact
from cluster.facts.node import (
    DrainEnded,
    HintsDelivered,
    MasterChosen,
    MemberChanged,
    MessageReceived,
    MetricsReported,
    PartitionFilled,
    ProbeMissed,
    SuspicionRefuted,
    TermBegan,
    TermEnded,
    TransferFinished,
    TreeCompared,
    WritesDiscarded,
)
from cluster.observe.fold.episodes.scope import Scope
from cluster.observe.view.episodes.model import (
    EARLY_RETURN_US,
    REPORTS_PER_KIND_MAX,
    Episode,
    Report,
    ReportKind,
)
from cluster.observe.view.model import informant
from cluster.values.members import NOBODY, MemberState, NodeId

_MembershipPayload = ProbeMissed | MemberChanged | SuspicionRefuted | DrainEnded
_DataPayload = TransferFinished | PartitionFilled | TreeCompared | MetricsReported
_MasterPayload = MasterChosen | TermBegan | TermEnded | WritesDiscarded
REPORTED_KINDS: Final = frozenset(get_args(_MembershipPayload | _DataPayload | _MasterPayload))
"""The payload types that can become a report."""
MASTER_PAGE: Final = "surveypage"
"""The kind of message in which a master sends its data to a follower."""

_STATE_KINDS: Final[dict[MemberState, ReportKind]] = {
    MemberState.ALIVE: "alive",
    MemberState.SUSPECT: "suspect",
    MemberState.DEAD: "dead",
    MemberState.REMOVED: "removed",
    MemberState.LEFT: "left",
}
_ONE_PER_NODE: Final = frozenset({"missed probe", *_STATE_KINDS.values()})
"""The kinds of which only each node's first fact is kept. Other kinds are kept for each peer."""
_ADDED_UP: Final = frozenset({"hints delivered", "transferred", "filled", "repaired", "discarded"})
_ONE_PER_TERM: Final = frozenset({"chosen", "vote", "term began", "follows"})


def reports_from(fact: Fact, scope: Scope, followed_master: NodeId) -> list[Report]:
    """Return the reports that a fact adds to an episode. Its node follows `followed_master`. The
    only messages that may be passed are those of the kind `MASTER_PAGE`.
    """
    payload = fact.payload
    found: Iterable[Report] = ()
    if isinstance(payload, _DataPayload):
        found = _data_reports(fact, payload, scope)
    elif isinstance(payload, _MembershipPayload):
        found = _membership_reports(fact, payload, scope)
    elif isinstance(payload, _MasterPayload):
        found = _master_reports(fact, payload)
    elif isinstance(payload, MessageReceived) and payload.sender == followed_master:
        found = [Report("copied master", fact.node, fact.at, payload.sender)]
    return [
        replace(each, is_after_return=_is_after_return(each, scope), last_at=each.at)
        for each in found
    ]


def _is_after_return(report: Report, scope: Scope) -> bool:
    # Under packet loss, nodes refute suspicions all the time, so such news doesn't show the heal.
    shows_return = report.kind == "alive" and scope.id.kind != "network"
    return scope.is_after_return(report.at + (EARLY_RETURN_US if shows_return else 0))


def with_early_reports_moved(episode: Episode, scope: Scope) -> Episode:
    """Assign to the return the news of it that was reported before the return itself."""
    early = [
        each
        for each in episode.reports_of("alive", after_return=False)
        if _is_after_return(each, scope)
    ]
    others = tuple(each for each in episode.reports if each not in early)
    moved = (replace(each, is_after_return=True) for each in early)
    return with_reports(replace(episode, reports=others), moved)


def _membership_reports(fact: Fact, payload: _MembershipPayload, scope: Scope) -> Iterator[Report]:
    node, at = fact.node, fact.at
    match payload:
        case ProbeMissed(target=target):
            if scope.concerns(node, target):
                yield Report("missed probe", node, at, target, helpers=payload.asked)
        case MemberChanged(record=record):
            if payload.via != "boot" and scope.concerns(node, record.name):
                teller = informant(node, payload.reporter)
                yield Report(_STATE_KINDS[record.state], node, at, teller, record.name)
        case SuspicionRefuted():
            if scope.id.subject in (node, NOBODY):
                yield Report("refuted", node, at)
        case DrainEnded():
            if node == scope.id.subject and payload.outcome == "drained":
                yield Report("drained", node, at)


def _data_reports(fact: Fact, payload: _DataPayload, scope: Scope) -> Iterator[Report]:
    node, at = fact.node, fact.at
    match payload:
        case MetricsReported():
            yield from _comparisons(fact, payload, scope)
        case TransferFinished():
            if receives_partitions(scope, fact):
                yield Report("transferred", node, at, payload.source, count=1)
        case PartitionFilled():
            if receives_partitions(scope, fact):
                yield Report("filled", node, at, count=1)
        case TreeCompared(peer=peer, keys_repaired=count):
            is_in_time = scope.is_after_return(at) and not scope.has_ended("trees clean", at)
            if count and is_in_time and scope.connects(node, peer):
                yield Report("repaired", *_pair(node, peer, at), count=count)


def counted_hints(fact: Fact, scope: Scope, before: Incident | None) -> list[Report]:
    """Return a report of the hints that a fact has added to the total of its incident."""
    if not isinstance(fact.payload, HintsDelivered) or scope.incident is None or before is None:
        return []
    count = scope.incident.stage("returned").count - before.stage("returned").count
    if not count:
        return []
    report = Report("hints delivered", fact.node, fact.at, fact.payload.target, count=count)
    return [replace(report, is_after_return=scope.is_after_return(fact.at), last_at=fact.at)]


def receives_partitions(scope: Scope, fact: Fact) -> bool:
    """Return whether a fact about a partition that its node received belongs to an episode."""
    if scope.incident is None:
        return (fact.node == scope.id.subject) == (scope.id.kind == "join")
    is_receiver = not scope.returned_at or scope.id.subject in (fact.node, NOBODY)
    return is_receiver and scope.moves_data(fact.at)


def _comparisons(fact: Fact, metrics_report: MetricsReported, scope: Scope) -> Iterator[Report]:
    """Yield the comparisons in a periodic report, because those that find nothing have no fact."""
    if scope.incident is None or not scope.returned_at:
        return
    stage = scope.incident.stage("trees clean")
    if not stage.began or 0 < stage.ended < fact.at:
        return
    for each in metrics_report.trees:
        if each.shared and each.at > stage.began and scope.connects(fact.node, each.peer):
            yield Report("compared", *_pair(fact.node, each.peer, each.at), count=each.shared)


def _pair(one: NodeId, other: NodeId, at: int) -> tuple[NodeId, int, NodeId]:
    """Return the first fields of a report that either node can make."""
    return min(one, other), at, max(one, other)


def _master_reports(fact: Fact, payload: _MasterPayload) -> Iterator[Report]:
    node, at = fact.node, fact.at
    match payload:
        case MasterChosen(master=master, term=term) if master == node:
            yield Report("chosen", node, at, count=term)
            for voter in payload.voters:
                if voter != node:
                    yield Report("vote", node, at, voter, count=term)
        case MasterChosen(master=master, term=term):
            yield Report("follows" if master else "lost master", node, at, master, count=term)
        case TermBegan():
            yield Report("term began", node, at, count=payload.term)
        case TermEnded():
            yield Report("term ended", node, at, count=payload.term)
        case WritesDiscarded():
            yield Report("discarded", node, at, payload.master, count=payload.count)


def with_reports(episode: Episode, new_reports: Iterable[Report]) -> Episode:
    """Return an episode with further reports, or the same episode if they add nothing."""
    reports = episode.reports
    for report in new_reports:
        reports = _with_report(reports, report)
    return episode if reports is episode.reports else replace(episode, reports=reports)


def _with_report(reports: tuple[Report, ...], new: Report) -> tuple[Report, ...]:
    same_kind = [
        (index, each)
        for index, each in enumerate(reports)
        if each.kind == new.kind and each.is_after_return == new.is_after_return
    ]
    for index, old in same_kind:
        if _are_similar(old, new):
            merged = _merge(old, new)
            return reports if merged is old else (*reports[:index], merged, *reports[index + 1 :])
    if len(same_kind) < REPORTS_PER_KIND_MAX or new.kind in _ONE_PER_NODE or not new.peer:
        return (*reports, new)
    if new.kind in _ADDED_UP:
        return _with_report(reports, replace(new, peer=NOBODY))
    return reports


def _are_similar(old: Report, new: Report) -> bool:
    if old.node != new.node:
        return False
    if new.kind in _ONE_PER_TERM and old.count != new.count:
        return False
    return new.kind in _ONE_PER_NODE or old.peer == new.peer


def _merge(old: Report, new: Report) -> Report:
    if new.kind in _ADDED_UP:
        return replace(old, count=old.count + new.count, last_at=max(old.last_at, new.at))
    if new.kind == "alive" and not new.is_after_return and new.at - old.at > EARLY_RETURN_US:
        return new  # The later report might be the first news of the return.
    if new.kind == "hints stored" and new.count > old.count:
        return replace(old, count=new.count, last_at=new.at)
    return old
