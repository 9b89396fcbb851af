"""Collects all findings about a cluster into one list.

The list holds the alarms of `checks` and of the adapter, and the statements that describe the
situation. The exit status, `--json`, the verdict and its click targets all derive from it. This
module also decides which findings the verdict starts with, and `verdict` lays them out.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.node_clocks import clock_skew_or_zero_us
from cluster.values.evidence import Evidence
from cluster.values.findings import BOOTING, OUT_OF_REACH, Finding
from cluster.values.members import MemberState, NodeId
from cluster.values.observed import SkippedCheck
from tui.status.health.causes import CAUSES
from tui.status.health.checks import MEMBER_STATES, nodes_with_minority_ring, run_health_checks
from tui.status.health.evidence import (
    healthy_service_finding,
    members_without_reports,
    single_point_of_failure_finding,
    unmet_requirement_alarm,
    unverified_checks,
)
from tui.status.health.incidents import suspicions_text, write_audit_ran_before_recovery
from tui.status.health.refusals import add_rejected_request_findings, success_rate_if_low
from tui.status.health.rooms import add_room_findings
from tui.status.health.situation import (
    HealthContext,
    absent_nodes_finding,
    cluster_startup_finding,
    main_health_findings,
    replica_shortfall,
)
from tui.status.health.statements import (
    REPLICA_CODES,
    drop_none,
    finding_key,
    info_finding,
    only_says_nodes_agree,
)
from tui.status.state.agreement import MemberViews, member_agreement
from tui.status.state.coverage import failed_nodes, live_replica_histogram
from tui.status.state.masters import architecture_of
from tui.status.state.observed import skipped_text
from tui.status.state.requirements import fault_tolerance, health_evidence
from tui.status.state.system import engine_info
from tui.status.text.event_log import clock_skew_text
from tui.status.text.external_systems import (
    JOIN_DATA,
    diverged_data_findings,
    reconnect_conditions_and_actions,
)
from tui.view.format import Tone, capitalized, counted, duration, joined
from tui.view.memo import IdentityCache
from tui.view.model import ClusterView

LOST_US: Final = 10_000_000
"""Microseconds for which the verdict mentions facts that the dashboard missed."""
_IMPORTANT_NOTICES: Final = (
    "began-empty",
    "owns-nothing",
    "uneven-ownership",
    "route-needed",
    "route-uncertain",
    "setup-incomplete",
)
"""Codes of the notices that the full verdict includes even if the status line has no room."""


class HealthAssessment(Struct, frozen=True):
    """The result of a cluster health check: all problems and notices, and their order in the status
    line.
    """

    findings: tuple[Finding, ...]
    """All findings: first the alarms by descending severity, and then the informational findings.
    """
    tone: Tone
    line: tuple[Finding, ...]
    """The findings that compete for the status line, in reading order."""
    lead: int
    """The number of findings in `line` that precede a reminder of absent nodes."""
    extra: tuple[Finding, ...]
    """Findings that follow the line unless it already covers them."""
    unexplained: tuple[Finding, ...]
    """Findings in `line` that can name an absent node without saying that it is absent."""
    gone: tuple[NodeId, ...]
    """The absent nodes, which every verdict must name."""
    evidence: Evidence = Evidence(())
    unverified: tuple[SkippedCheck, ...] = ()
    """Everything that a healthy verdict needs, but that wasn't verified."""
    cut_off: tuple[NodeId, ...] = ()
    """The nodes in `gone` that still send reports."""

    @property
    def alarms(self) -> tuple[Finding, ...]:
        """The findings that need an operator's action, the worst first."""
        return tuple(finding for finding in self.findings if finding.alarm)

    def find_alarm(self, subcode: str) -> Finding | None:
        """Return the worst alarm with this subcode, or None if there is none."""
        return next((finding for finding in self.alarms if finding.subcode == subcode), None)


class _StatusLineDraft(NamedTuple):
    tone: Tone
    line: list[Finding]
    lead: int

    def with_leading_alarm(self, alarm: Finding, leading_count: int) -> _StatusLineDraft:
        """Return a copy of the draft status line with a more severe alarm at the start. The count
        of available replicas is removed.
        """
        return _StatusLineDraft("bad", [alarm, *_drop_replica_findings(self.line)], leading_count)


_ASSESSMENTS: Final = IdentityCache[HealthAssessment](8)


def health_findings(view: ClusterView, now: int) -> tuple[Finding, ...]:
    """Return all findings about the cluster at time `now`, most important first."""
    return assess_health(view, now).findings


def assess_health(view: ClusterView, now: int) -> HealthAssessment:
    """Assess the cluster's health at time `now`. Return all problems and notices, and their order
    in the status line.
    """
    return _ASSESSMENTS.get(view, now, lambda: _compute_assessment(view, now))


def _compute_assessment(view: ClusterView, now: int) -> HealthAssessment:
    membership = member_agreement(view, now)
    alarms = run_health_checks(
        view, membership, now, requests_fail=success_rate_if_low(view, now) is not None
    )
    evidence = health_evidence(view, now)
    unread = members_without_reports(view, membership, evidence, alarms)
    if not alarms and not unread and engine_info(view) is not None:
        alarms = drop_none(unmet_requirement_alarm(evidence))
    counts = live_replica_histogram(view.nodes, membership, now)
    context = HealthContext(view, now, membership, counts, failed_nodes(view, membership), alarms)
    situation = _add_adapter_findings(context, *main_health_findings(context))
    draft = _add_availability_findings(context, situation) if membership.observers else situation
    tone, line, lead = _add_data_loss_warnings(context, _add_root_cause_alarms(context, draft))
    if view.lost and now - view.lost_at < LOST_US:
        events = counted(view.lost, "event")
        line = [*line, info_finding("facts-missed", f"The dashboard missed {events}")]
    unverified = unverified_checks(view, evidence, unread) if membership.observers else ()
    skipped = [
        info_finding(
            "check-skipped", skipped_text(check), skipped_text(check, brief=True), nodes=check.nodes
        )
        for check in (view.observed.skipped_checks if alarms else unverified)
    ]
    # The first sentence answers whether the cluster is healthy. The summary keeps what it displaces.
    described, displaced = line, list[Finding]()
    if skipped and not alarms:
        # If an adapter skipped a check, the count of replicas would be a guess.
        known = _drop_replica_findings(line) if view.observed.skipped_checks else line
        line = displaced = [*skipped, *known]
    elif skipped:
        line = [*line, *skipped]
    elif not alarms and not context.gone and _is_stable_and_serving(tone, line, evidence):
        line = displaced = drop_none(
            healthy_service_finding(view, membership, evidence),
            *_drop_nodes_agree_findings(line),
            single_point_of_failure_finding(evidence),
        )
    if tone == "good" and (context.gone or alarms or skipped):
        tone = "warn"
    restated = {finding_key(finding): finding for finding in line if finding.alarm}
    context = context._replace(alarms=[restated.get(finding_key(each), each) for each in alarms])
    extra = [each for each in displaced if each.code != "client-rates"]
    extra += [*_extra_findings_for_full_summary(context), *skipped]
    agreed = filter(only_says_nodes_agree, described)
    notices = (each for each in (*line, *agreed, *extra, *view.adapter_findings) if not each.alarm)
    return HealthAssessment(
        findings=(*context.alarms, *dict.fromkeys(notices)),
        tone=tone,
        line=tuple(line),
        lead=lead,
        extra=tuple(extra),
        unexplained=tuple(finding for finding in line if finding not in situation.line),
        gone=context.gone,
        evidence=evidence,
        unverified=unverified,
        cut_off=tuple(name for name in context.gone if name in membership.observers),
    )


def _is_stable_and_serving(severity: Tone, messages: list[Finding], evidence: Evidence) -> bool:
    """Return whether a cluster without alarms is stable and meets all of its requirements."""
    is_stable = severity == "good" or (severity == "warn" and messages[0].code == "nodes-agree")
    return is_stable and bool(evidence.members) and not fault_tolerance(evidence).unmet


def _drop_nodes_agree_findings(messages: list[Finding]) -> list[Finding]:
    """Remove the remark that the nodes agree on membership, which a serving cluster implies."""
    news = (finding for finding in messages if not only_says_nodes_agree(finding))
    return [replace(each, cause="") if each.code == "nodes-agree" else each for each in news]


def _drop_replica_findings(messages: list[Finding]) -> list[Finding]:
    return [finding for finding in messages if finding.code not in REPLICA_CODES]


def _add_adapter_findings(
    context: HealthContext, tone: Tone, messages: list[Finding]
) -> _StatusLineDraft:
    """Add an external system's findings to the status line: alarms at the start, and notices after
    the main message.
    """
    reported = context.view.adapter_findings
    # The statement about silent nodes already covers nodes that are out of reach.
    notices = [
        t
        for t in reported
        if not t.alarm and (t.code != OUT_OF_REACH or not t.nodes or t.subcode == BOOTING)
    ]
    # A message about a recent start must not displace the notice that the data might be lost.
    first = [t for t in notices if t.code == "began-empty" and tone == "good"]
    messages = [*first, *messages[:1], *(t for t in notices if t not in first), *messages[1:]]
    alarms = [finding for finding in reported if finding.alarm]
    if not alarms:
        return _StatusLineDraft(tone, messages, int(architecture_of(context.view) != "masterless"))
    if replica_shortfall(context) is None:
        messages = _drop_replica_findings(messages)
    is_unknown = all(finding.code == "nobody-reports" for finding in alarms)
    # During a split, different views are only a symptom, and follow the statement about the split.
    later = [f for f in alarms if f.code == "views-differ" and context.membership.sides]
    alarms = [finding for finding in alarms if finding not in later]
    messages = [*alarms, *messages[:1], *later, *messages[1:]]
    return _StatusLineDraft("warn" if is_unknown else "bad", messages, max(1, len(alarms)))


def _add_availability_findings(context: HealthContext, draft: _StatusLineDraft) -> _StatusLineDraft:
    """Add the findings about unavailable rooms and rejected requests to the draft status line."""
    view, now = context.view, context.now
    own = [finding for finding in context.alarms if finding not in view.adapter_findings]
    tone, before = add_room_findings(view, now, draft.tone, draft.line)
    tone, line = add_rejected_request_findings(view, now, tone, before, own)
    draft = _StatusLineDraft(tone, line, max(draft.lead, int(line[:1] != before[:1])))
    refused = next((finding for finding in own if finding.code == "too-few-owners"), None)
    if refused is None:
        return draft
    if engine_info(view) is not None:
        is_explained = refused.subcode not in ("below-quorum", "requirement-unmet")
    else:
        is_starting = cluster_startup_finding(context) and not absent_nodes_finding(context)
        is_explained = (
            context.membership.network_groups or len(own) < len(context.alarms) or is_starting
        )
    if is_explained:
        return draft
    return draft.with_leading_alarm(refused, draft.lead + 1)


def _add_root_cause_alarms(context: HealthContext, draft: _StatusLineDraft) -> _StatusLineDraft:
    """Add the alarms that identify a root cause to the draft status line.

    An alarm that doesn't affect clients yet is placed after any more severe problem.
    """
    causes = [finding for finding in context.alarms if finding.subcode in CAUSES]
    if any(each.code == "master-missing" and each.subcode == "no-majority" for each in draft.line):
        causes = [finding for finding in causes if finding.subcode != "voters-down"]
    if not causes:
        return draft
    line = draft.line
    if any(finding.code == "application-stopped" for finding in causes):
        line = [finding for finding in line if finding.code not in ("rooms-well", "rooms-given-up")]
    if any(finding.code == "no-master" for finding in causes):
        line = [finding for finding in line if finding.subcode != "not-elected-yet"]
    if not all(finding.clients_served for finding in causes):
        causes.sort(key=lambda finding: finding.clients_served)
        return _StatusLineDraft("bad", [*causes, *_drop_replica_findings(line)], draft.lead + 1)
    if draft.tone in ("plain", "good"):
        return _StatusLineDraft("warn", [*causes, *line], draft.lead + 1)
    return draft._replace(line=[*line[:1], *causes, *line[1:]])


def _add_data_loss_warnings(context: HealthContext, draft: _StatusLineDraft) -> _StatusLineDraft:
    """Put warnings about data loss at the start of the status line. They cover acknowledged writes
    that are lost or might be lost.
    """
    view, load, lead = context.view, context.view.load, max(draft.lead, 1)
    if lost := context.find_alarm("audit-failed"):
        draft = _StatusLineDraft("bad", [lost, *draft.line], lead)
    elif load is not None and load.unreadable > 0 and write_audit_ran_before_recovery(view):
        share = f"{load.unreadable:,} of {load.audited:,}"
        age = duration(context.now - view.audited_at)
        early = info_finding(
            "audit-early",
            f"{share} sampled writes were unreadable {age} ago",
            f"{share} writes were unreadable {age} ago",
            detail="before hinted handoff finished",
        )
        draft = _StatusLineDraft(
            "bad" if draft.tone == "bad" else "warn", [early, *draft.line], lead
        )
    if disks := context.find_alarm("new-disks"):
        draft = draft.with_leading_alarm(disks, lead)
    return draft


def _extra_findings_for_full_summary(context: HealthContext) -> list[Finding]:
    """Return additional problems to list in the full health summary, so that the summary always
    explains the command's exit status.
    """
    view, membership = context.view, context.membership
    extra = [t for t in view.adapter_findings if t.alarm or t.code in _IMPORTANT_NOTICES]
    if not membership.observers or view.sample is not None:
        return extra
    own = [finding for finding in context.alarms if finding not in view.adapter_findings]
    extra += [
        finding for finding in own if finding.subcode in CAUSES and finding.subcode != "voters-down"
    ]
    if membership.all_agree:
        extra += drop_none(
            _slot_table_mismatch(view, membership), context.find_alarm("rings-differ")
        )
    extra += _split_repair_advice(view, membership)
    extra += _draining_node_notices(view, membership)
    extra += _clock_skew_warnings(view, membership)
    if membership.all_agree:
        extra += [finding for finding in own if finding.code == "too-few-owners"]
    unhealthy = [finding for finding in own if finding.subcode in MEMBER_STATES]
    extra += sorted(unhealthy, key=lambda finding: list(view.nodes).index(finding.nodes[0]))
    accused = [name for name, accusers in membership.suspicions.items() if accusers]
    extra += drop_none(context.find_alarm("http-fails"))
    # The statement about a split already names its sides.
    if accused and not membership.network_groups:
        extra.append(info_finding("accusations", suspicions_text(view, membership), nodes=accused))
    return extra


def _slot_table_mismatch(view: ClusterView, membership: MemberViews) -> Finding | None:
    outdated = nodes_with_minority_ring(view, membership)
    if not outdated or view.adapter_findings or not (ring := view.nodes[outdated[0]].ring):
        return None
    text = f"{joined(outdated)} {'has' if len(outdated) == 1 else 'have'} a different {ring.range_noun} table"
    return info_finding("tables-differ", text, nodes=outdated)


def _split_repair_advice(view: ClusterView, membership: MemberViews) -> list[Finding]:
    """Return the steps that rejoin a split cluster or diverged databases."""
    steps = [
        info_finding("remedy", f"{capitalized(condition)}: {action}", subcode="join-nodes")
        for condition, action in (
            reconnect_conditions_and_actions(view) if membership.sides else ()
        )
    ]
    for finding in diverged_data_findings(view):
        text = f"{capitalized(JOIN_DATA)}: {finding.detail}"
        steps.append(info_finding("remedy", text, subcode="join-data", nodes=finding.nodes))
    return steps


def _draining_node_notices(view: ClusterView, membership: MemberViews) -> list[Finding]:
    """Return a notice for each node that is transferring its partitions to other nodes."""
    statements: list[Finding] = []
    for name in membership.observers:
        drain = view.nodes[name].drain
        if drain is None or drain.done or membership.majority_state(name) is not MemberState.ALIVE:
            continue
        text = f"{name} {'is leaving' if drain.leaving else 'is being drained'}"
        subcode = "leaving" if drain.leaving else "staying"
        detail = drain.waiting_on and f"and is waiting for {drain.waiting_on}"
        statements.append(
            info_finding("node-draining", text, subcode=subcode, nodes=[name], detail=detail)
        )
    return statements


def _clock_skew_warnings(view: ClusterView, membership: MemberViews) -> list[Finding]:
    """Return a warning for each node whose clock is skewed. If most nodes have the same offset,
    warn about the local clock instead.
    """
    ahead = [view.nodes[name].clock_ahead_us for name in membership.observers]
    median = sorted(ahead)[len(ahead) // 2] if ahead else 0
    warnings: list[Finding] = []
    if median:
        text = clock_skew_text("This computer's", -median).text
        warnings.append(info_finding("clock-skew", text, subcode="local"))
    for name, offset in zip(membership.observers, ahead, strict=True):
        if clock_skew_or_zero_us(offset, median):
            text = clock_skew_text(f"{name}'s", offset - median).text
            warnings.append(info_finding("clock-skew", text, subcode="node", nodes=[name]))
    return warnings
