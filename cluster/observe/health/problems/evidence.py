"""Compares a cluster with its evidence, to find what is verified, unverified or unmet.

The absence of alarms doesn't make a cluster healthy. It is healthy only if its member list is valid,
every member was read, no check was skipped, and every requirement is met.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Final

from cluster.client.failure_table import has_responded
from cluster.observe.health.rule import Rule, family
from cluster.observe.health.statements import drop_none, info_finding
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import JOIN_US, Assessment
from cluster.observe.state.data.client_writes import read_back_result
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.agreement import MemberViews, is_node_monitored
from cluster.observe.state.nodes.hosts import host_risks, node_locations
from cluster.observe.state.nodes.request_failures import member_failures
from cluster.observe.state.observed import format_count, skipped_text
from cluster.observe.state.requirements import (
    UnmetRequirement,
    fault_tolerance,
    outdated_replicas,
    replicas_in_state,
)
from cluster.observe.state.system import engine_info, traits_of
from cluster.observe.view.model import ClusterView, NodeView
from cluster.observe.view.request_failures import nodes_by_cause
from cluster.observe.wording.finding_text import uncapitalize
from cluster.util.grammar import counted, joined, singular_or_plural, with_verb
from cluster.util.percentages import format_percent
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.evidence import Evidence, Replica
from cluster.values.observer.findings import OUT_OF_REACH, Finding
from cluster.values.observer.observed import SkippedCheck
from cluster.values.observer.request_failures import FailureKind

NAMES_MAX: Final = 2
"""The most single points of failure that the first sentence names."""
_NEW_CONNECTIONS: Final = "new connections"
"""The subject of the skipped check for nodes that report only over an older connection."""
_LASTING_FAILURES: Final[tuple[FailureKind, ...]] = (
    "token-rejected", "token-scope", "wrong-name", "wrong-ip", "untrusted", "wrong-purpose",
    "weak-key", "no-ca-file", "no-tls", "requires-tls", "gossip-port", "old-version", "unlisted",
)  # fmt: skip
"""The causes of failed requests that only another configuration can remove."""


def conclusions(
    assessment: Assessment, evidence: Evidence, *, alarms: Sequence[Finding], is_stable: bool
) -> tuple[list[Finding], tuple[SkippedCheck, ...]]:
    """Return the findings that depend on the results of all checks, and what remains unverified.

    `is_stable` is false if a notice describes a disturbance.
    """
    view, membership = assessment.view, assessment.membership
    findings: list[Finding] = []
    unverified: tuple[SkippedCheck, ...] = ()
    rejected: list[SkippedCheck] = []
    if membership.observers:
        unread = members_without_reports(view, membership, evidence, alarms)
        unread = [name for name in unread if not _is_reconnecting(assessment, name)]
        rejected = _failed_request_checks(assessment, unread)
        unread = [name for name in unread if not any(name in each.nodes for each in rejected)]
        unverified = (*rejected, *unverified_checks(view, evidence, unread))
        if not alarms and not unverified:
            unverified = unknown_replica_checks(replicas_in_state(evidence, "unknown"))
        if assessment.is_external and not alarms and not unread:
            findings = drop_none(unmet_requirement_alarm(evidence))
    read_back = read_back_result(view)
    is_calm = is_stable and not assessment.down
    if alarms or findings:
        findings += map(_skipped_check_finding, (*rejected, *view.observed.skipped_checks))
    elif unverified:
        findings += map(_skipped_check_finding, unverified)
    elif is_calm and read_back is not None and read_back.state == "unverified":
        findings.append(info_finding("check-skipped", read_back.sentence, subcode="writes-unread"))
    elif is_calm and evidence.members and not fault_tolerance(evidence).unmet:
        findings.append(healthy_service_finding(view, membership, evidence))
        findings += drop_none(single_point_of_failure_finding(evidence))
    if not alarms:
        findings += drop_none(shared_host_finding(view, evidence))
    return findings, unverified


def _failed_request_checks(assessment: Assessment, unread: Sequence[NodeId]) -> list[SkippedCheck]:
    """Return one skipped check for each cause of failed requests that has no alarm of its own."""
    view, observers = assessment.view, set(assessment.membership.observers)
    failures = {
        name: failure
        for name, failure in member_failures(view, assessment.membership).items()
        if failure.kind != "expired"
        and not view.nodes[name].http_failure
        and (name in unread or name in observers or has_responded(failure))
    }
    checks: list[SkippedCheck] = []
    for cause, names in nodes_by_cause(failures).items():
        subject = _NEW_CONNECTIONS if observers.issuperset(names) else "health"
        is_lasting = all(failures[name].kind in _LASTING_FAILURES for name in names)
        checks.append(SkippedCheck(subject, cause, tuple(names), is_lasting))
    return checks


def _is_reconnecting(assessment: Assessment, name: NodeId) -> bool:
    """Return whether the demo has just restarted a node. Its peers can report it before it does."""
    if assessment.is_external or assessment.is_calm:
        return False
    return assessment.view.nodes[name].process_since > assessment.now - JOIN_US


def unknown_replica_checks(replicas: Sequence[Replica]) -> tuple[SkippedCheck, ...]:
    """Return one skipped check for each reason why the state of these replicas is unknown."""
    nodes: dict[str, set[NodeId]] = {}
    for replica in replicas:
        nodes.setdefault(replica.reason, set()).add(replica.node)
    return tuple(SkippedCheck("replication", why, tuple(sorted(nodes[why]))) for why in nodes)


def _skipped_check_finding(check: SkippedCheck) -> Finding:
    if check.subject == _NEW_CONNECTIONS:
        short = f"New connections to {joined(check.nodes)} fail"
        return info_finding("check-skipped", f"{short}: {check.reason}", short, nodes=check.nodes)
    short = skipped_text(check, brief=True)
    return info_finding("check-skipped", skipped_text(check), short, nodes=check.nodes)


def members_without_reports(
    view: ClusterView, membership: MemberViews, evidence: Evidence, alarms: Sequence[Finding]
) -> list[NodeId]:
    """Return the members that sent no report, although nothing shows that they have failed."""
    known = {*membership.observers, *evidence.probed}.union(*(alarm.nodes for alarm in alarms))
    alive = (name for name in view.nodes if membership.majority_state(name) is MemberState.ALIVE)
    listed = (name for name in evidence.members if name not in view.nodes)
    return [n for n in (*alive, *listed) if n not in known and is_node_monitored(view, n)]


def unverified_checks(
    view: ClusterView, evidence: Evidence, unpolled: Sequence[NodeId]
) -> tuple[SkippedCheck, ...]:
    """Return everything that a healthy verdict needs, but that wasn't verified."""
    checks = list(view.observed.skipped_checks)
    explained = {name for check in checks for name in check.nodes}
    if names := tuple(name for name in unpolled if name not in explained):
        checks.append(_check_without_report(view, names))
    for notice in view.adapter_findings:
        if notice.code != OUT_OF_REACH or explained.intersection(notice.nodes):
            continue
        if notice.nodes and set(notice.nodes) <= set(unpolled):
            continue
        if notice.subcode == "large-cluster" and evidence.probed:
            continue
        reason = uncapitalize(notice.impact, view.nodes)
        is_sampled = notice.subcode == "large-cluster"
        checks.append(SkippedCheck("the whole cluster", reason, is_lasting=is_sampled))
    if (sample := view.sample) is not None and sample.agreeing < sample.nodes:
        reason = f"only {sample.agreeing:,} of {sample.nodes:,} nodes agree on membership"
        checks.append(SkippedCheck("the nodes outside the sample", reason))
    if not evidence.members and not checks and engine_info(view) is not None:
        checks.append(SkippedCheck("the member list", "no poll has confirmed that it is complete"))
    return tuple(checks)


def _check_without_report(view: ClusterView, names: tuple[NodeId, ...]) -> SkippedCheck:
    errors: set[str] = set()
    has_reported = False
    for name in names:
        node = view.nodes.get(name, NodeView(name))
        errors.add(node.poll_error)
        has_reported |= node.reported_at > 0
    if len(errors) == 1 and errors != {""}:
        return SkippedCheck("health", errors.pop(), names)
    was_never_polled = errors == {""} and not has_reported
    if was_never_polled and traits_of(view.nodes).needs_addresses:
        reason = f"{singular_or_plural(names, 'its address was', 'their addresses were')} not given"
        return SkippedCheck("health", reason, names, is_lasting=True)
    is_sampled = any(notice.subcode == "large-cluster" for notice in view.adapter_findings)
    return SkippedCheck("health", "no report was received", names, was_never_polled and is_sampled)


def shortfall_text(shortfall: UnmetRequirement) -> str:
    """Name the part of a requirement's subject that has too few nodes."""
    requirement, ranges, fraction = shortfall
    if requirement.ring is None or ranges is None or fraction is None:
        return requirement.subject
    extent = format_count(ranges, requirement.ring.terms.range)
    return f"{requirement.subject} ({extent}, {format_percent(fraction)} of the ring)"


def unmet_requirement_alarm(evidence: Evidence) -> Finding | None:
    """Return an alarm if a requirement isn't met. It backs up an adapter's own checks."""
    unmet = fault_tolerance(evidence).unmet
    if not unmet:
        return None
    subjects = format_first_and_n_more([shortfall_text(each) for each in unmet], "requirement")
    impact = f"Too few nodes are usable for {subjects}"
    return Finding("too-few-owners", impact, subcode="requirement-unmet")


def format_first_and_n_more(items: Sequence[str], noun: str = "operation") -> str:
    """Return the first subject, followed by the number of the others, which `noun` names."""
    first, *others = items
    return f"{first} and {counted(len(others), f'other {noun}')}" if others else first


def healthy_service_finding(
    view: ClusterView, membership: MemberViews, evidence: Evidence
) -> Finding:
    """Return the statement that a verified cluster serves its clients, and which nodes can fail."""
    running = {*evidence.members}.intersection(membership.observers).difference(evidence.standby)
    current = running.difference(outdated_replicas(view))
    count = len(current or running) if view.sample is None else view.sample.nodes
    if not evidence.service or not current:
        text = f"{counted(count, 'node is', 'nodes are')} running"
        engine = engine_info(view)
        # Without suspicion, a member list is the list of a node's connections. With it, a member
        # stays alive as long as any peer reaches it, which proves nothing about the other links.
        if count > 1 and engine is not None and not engine.suspects:
            text += " and connected"
        return info_finding("nodes-serve", text, subcode="no-service")
    serve = f"{counted(count, 'node serves', 'nodes serve')} {evidence.service}"
    _, points, _, operations = fault_tolerance(evidence)
    short = ""
    if count == 1:
        rest, subcode = "but no other node can take over", "single-points"
        short = serve
    elif points:
        subject = "each is" if len(points) == count else with_verb(points, "is", "are", NAMES_MAX)
        noun = "a single point" if len(points) in (1, count) else "single points"
        rest, subcode = f"but {subject} {noun} of failure", "single-points"
        short = f"{count:,} nodes are serving, with a single point of failure"
        if architecture_of(view) == "single":
            short = f"{points[0]} serves all requests, and is a single point of failure"
    elif risks := host_risks(evidence, node_locations(view, evidence)):
        rest = f"but host {risks[0].host} is a single point of failure"
        subcode = "operations" if operations else "tolerant"
        short = f"{count:,} nodes are serving, but depend on host {risks[0].host}"
    elif operations:
        rest, subcode = f"during {format_first_and_n_more(operations)}", "operations"
        short = serve
    else:
        rest, subcode = "and any one can fail", "tolerant"
        if engine_info(view) is None and architecture_of(view) == "masterless":
            short = f"{count:,} equal nodes are serving, {rest}"
    return info_finding("nodes-serve", f"{serve}, {rest}", short, subcode=subcode, nodes=points)


def single_point_of_failure_finding(evidence: Evidence) -> Finding | None:
    """Return a statement about what one failure would break, or None if any node can fail."""
    _, points, fragile, _ = fault_tolerance(evidence)
    if not points:
        return None
    who = points[0] if len(points) == 1 else f"any of {joined(points)}"
    who = "any node" if 1 < len(points) == len(evidence.members) else who
    example = "part of the service, such as " if len(fragile) > 1 else ""
    text = f"The failure of {who} would break {example}{fragile[0]}"
    if len(points) == NAMES_MAX < len(evidence.members):  # The first sentence has named them.
        text = f"Either single point of failure can break {example}{fragile[0]}"
    return info_finding(
        "no-failure-margin", text, f"One failure can break {fragile[0]}", nodes=points
    )


def shared_host_finding(view: ClusterView, evidence: Evidence) -> Finding | None:
    """Return a statement about the hosts whose nodes must not fail together, if there are any."""
    risks = host_risks(evidence, node_locations(view, evidence))
    if not risks:
        return None
    host, _, requirement = risks[0]
    text = f"The failure of host {host} would break {requirement.subject}"
    if requirement.needed == 1 and requirement.replicas:
        part = "part of " if requirement.ring else ""
        text = f"Host {host} has every usable copy of {part}{requirement.subject}"
    if others := [NodeId(risk.host) for risk in risks[1:]]:
        text += f", and the cluster also depends on {joined(others)}"
    nodes = [name for risk in risks for name in risk.nodes]
    return info_finding("shared-host", text, nodes=nodes)


_conclusion = family(None, "info")
_skipped = partial(_conclusion, state="UNVERIFIED", shown="always")
_service = partial(
    _conclusion, part="service", shortest="The cluster is serving", kinds=Symptom.PASSING_NEWS
)

RULES: Final = (
    Rule(
        "too-few-owners/requirement-unmet",
        None,
        "critical",
        "A range, queue or quorum of an external system has too few usable nodes.",
        explains=Symptom.REPLICA_COUNT,
        state="UNAVAILABLE",
    ),
    _skipped(
        "check-skipped",
        "A health check couldn't be performed, so the cluster might have a problem that isn't "
        "reported.",
    ),
    _skipped(
        "check-skipped/writes-unread",
        "The workload of `mix` hasn't read its acknowledged writes back since the latest fault.",
        explains=Symptom.ALL_WELL | Symptom.RECOVERED,
    ),
    _service("nodes-serve/tolerant", "Any one node can fail.", dashboard="short"),
    _service(
        "nodes-serve",
        "The cluster is verified and serves its clients. `nodes` lists its single points of "
        "failure.",
        screen="members",
        subcodes={
            "single-points": "The failure of one of the listed nodes would break something.",
            "operations": "A drain, a transfer or another operation is in progress.",
            "no-service": "The nodes are running, but masterless doesn't know what they serve.",
        },
    ),
    _conclusion(
        "no-failure-margin",
        "The failure of any one of the listed nodes would make something fail.",
        screen="ring",
        is_fleeting=True,
    ),
    _conclusion(
        "shared-host",
        "The nodes span several hosts, but the failure of one host would make something fail.",
        shown="always",
        screen="ring",
    ),
)
