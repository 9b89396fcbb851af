"""Compares the fields of a verdict with real requests and with the simulator. It reads no wording."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from cluster.observe.health.findings import HealthReport, assess_health
from cluster.observe.health.order import rule_for
from cluster.observe.health.verdict import brief_verdict
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId
from cluster.values.snapshot import RECENT_US
from tests.system.truth.drill.cluster import PARTITIONS, SERVED, DrillCluster, Results, Vantage

BANNER_WIDTH: Final = 62
"""Columns beside the badge of an 80-column dashboard."""


class Verdict(NamedTuple):
    """One observer's view, together with what was true at that moment."""

    cluster: DrillCluster
    vantage: Vantage
    view: ClusterView
    now: int
    results: dict[NodeId, Results]
    """The results through each running node, unless they differed before and after the view."""
    holders: list[set[NodeId]]
    """For each partition, the nodes whose disks had its data before the view."""

    @property
    def report(self) -> HealthReport:
        return assess_health(self.view, self.now)

    @property
    def read(self) -> set[NodeId]:
        return set(self.cluster.running) - self.vantage.hidden


def false_claims(verdict: Verdict) -> list[str]:
    checks = (_outcomes, _total_effect, _alarms, _diagnoses, _banner)
    return [error for check in checks for error in check(verdict)]


def _has_just_failed(verdict: Verdict, name: NodeId) -> bool:
    return verdict.cluster.failed_at.get(name, 0) > verdict.now - RECENT_US // 2


def _outcomes(verdict: Verdict) -> Iterator[str]:
    effect = verdict.report.effect
    if unread := {*effect.outcomes, *effect.nodes, *effect.writing} - verdict.read:
        yield f"requests through the unread {sorted(unread)} are judged"
    for name, results in verdict.results.items():
        outcome = effect.outcomes.get(name)
        if outcome == "served" and results != SERVED:
            yield f"{name} is called served"
        if outcome == "failing" and results == SERVED and not _has_just_failed(verdict, name):
            yield f"{name} is called failing"
        if name in effect.nodes and any(results):
            yield f"all requests through {name} are said to fail"
        if name in effect.writing and results.writes < PARTITIONS:
            yield f"writes through {name} are said to succeed"


def _total_effect(verdict: Verdict) -> Iterator[str]:
    """An effect without a scope is a claim about every running node, whether read or not."""
    effect = verdict.report.effect
    for name, results in verdict.results.items():
        if effect.scope and name not in effect.outcomes:
            continue
        is_true = {
            "served": results == SERVED,
            "none-served": not any(results),
            "writes-fail": not results.writes,
        }
        if not is_true.get(effect.kind, True):
            yield f"the effect is {effect.kind}, but not through {name}"


def _alarms(verdict: Verdict) -> Iterator[str]:
    cluster, report = verdict.cluster, verdict.report
    results = [verdict.results.get(name) for name in verdict.read]
    codes = {finding.code for finding in report.findings}
    if set(results) == {SERVED} and not any(_has_just_failed(verdict, n) for n in verdict.read):
        outages = codes & {"too-few-owners", "writes-refused", "master-missing"}
        if outages or report.state == "UNAVAILABLE":
            yield f"an outage is reported: {report.state} {sorted(outages)}"
    if "failing" in report.effect.outcomes.values() and not report.alarms:
        yield "requests fail, but the exit status is 0"
    is_faulty = bool(cluster.side or cluster.stopped_at)
    if is_faulty and not report.alarms:
        yield "a member is absent, but the exit status is 0"
    if report.state == "HEALTHY" and (vantage := verdict.vantage).hidden:
        yield f"the badge is HEALTHY, although {sorted(vantage.hidden)} weren't read"
    if not cluster.side and codes & {"split", "split-sides", "links-cut"}:
        yield "a network fault is invented"
    if "several-masters" in codes and sum(map(cluster.leads, cluster.running)) < 2:
        yield "a second master is invented"


def _possible_diagnoses(verdict: Verdict, name: NodeId) -> set[str]:
    cluster, host = verdict.cluster, verdict.cluster.world.host(name)
    if name in verdict.vantage.hidden:
        if host.running and cluster.side_of(name) & verdict.read:
            return {"unread"}
        return {"refused" if verdict.vantage.is_rejected else "silent"}
    if not host.running:
        return {"no-reply" if host.paused else "silent" if host.silent else "refused"}
    if host.disk.full:
        return {"disk-error"}
    possible = {"drained"} if cluster.is_drained(name) else {""}
    if name in cluster.wiped:
        possible.add("returned-empty")
    if cluster.is_hung(name) and host.commit_began_at:
        is_certain = host.commit_began_at < verdict.now - RECENT_US // 2
        return {"disk-hung"} if is_certain else {"disk-hung", *possible}
    return possible


def _diagnoses(verdict: Verdict) -> Iterator[str]:
    alarmed = {name for alarm in verdict.report.alarms for name in alarm.nodes}
    for name, state in node_states(verdict.view, verdict.now).items():
        if state.diagnosis not in (possible := _possible_diagnoses(verdict, name)):
            yield f"{name} is {state.diagnosis!r} instead of {sorted(possible)}"
        if state.diagnosis == "disk-hung" and name not in alarmed:
            yield f"the hung disk of {name} is no alarm"
    for finding in verdict.report.findings:
        if finding.code in ("node-failed", "node-dead") and verdict.read.issuperset(finding.nodes):
            yield f"{finding.nodes} report, but are called failed"


def _banner(verdict: Verdict) -> Iterator[str]:
    report = verdict.report
    first = brief_verdict(verdict.view, verdict.now, BANNER_WIDTH).spans[0].finding
    if rule_for(first.code, first.subcode).state == "RECOVERING" != report.state:
        yield f"the badge is {report.state}, but {first.code} leads"


def unknown_nodes(verdict: Verdict) -> list[NodeId]:
    outcomes = verdict.report.effect.outcomes
    return sorted(name for name in verdict.read if outcomes.get(name, "unknown") == "unknown")


def is_settled(verdict: Verdict, name: NodeId) -> bool:
    """Return whether the nodes that were read determine the results of requests through `name`."""
    cluster = verdict.cluster
    if name not in verdict.results:
        return False
    peers = cluster.side_of(name).intersection(cluster.running)
    read, holders = peers & verdict.read, verdict.holders
    if peers == read:
        # No report says whether a partition that started empty had any keys.
        return verdict.results[name].writes < PARTITIONS or all(read & each for each in holders)
    if verdict.results[name] != SERVED:
        return False
    storing, data = set(filter(cluster.can_store, read)), cluster.world.config.data
    if cluster.architecture == "masterless":
        node = cluster.world.host(name).node
        assert node is not None
        # No read uses the leftover copy of a former owner.
        replicas = map(storing.intersection, holders, node.placement.ring.owners)
        has_replicas = all(len(each) >= data.read_quorum for each in replicas)
        return has_replicas and len(storing) >= data.write_quorum
    needed = len(cluster.world.hosts) // 2 + 1 if cluster.architecture == "majority" else 1
    return any(map(cluster.leads, storing)) and len(storing) >= needed
