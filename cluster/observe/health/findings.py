"""Applies the health checks to the assessment of a view.

The exit status, `--json`, the badge and the verdict all come from the resulting `HealthReport`:

1. Every check runs once, and the adapter's findings are added.
2. Each finding gets the severity of its rule.
3. `conclusions` compares the findings with the evidence that a healthy verdict needs.
4. The findings that others supersede leave the verdict. The rest determine the badge and the
   effect on clients.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, Literal, NamedTuple, get_args

from msgspec import Struct
from msgspec.structs import replace

from cluster.observe.health.order import RANKS, RULES, rank_of, rule_for
from cluster.observe.health.problems.clients import UNKNOWN_EFFECT, ClientEffect, client_effect
from cluster.observe.health.problems.evidence import conclusions
from cluster.observe.health.problems.nodes.absent_nodes import (
    check_member_states,
    member_state_alarm,
)
from cluster.observe.health.problems.nodes.instability import are_restarts_injected
from cluster.observe.health.rule import ClusterState, Rule
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment, assess
from cluster.observe.state.data.coverage import nodes_failing_operations
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.nodes.stability import might_relapse, recently_heard, unstable_nodes
from cluster.observe.state.requirements import health_evidence
from cluster.observe.state.system import is_locally_managed, traits_of
from cluster.observe.view.model import ClusterView
from cluster.observe.view.status_line import Tone
from cluster.util.memo import IdentityCache, cached
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Evidence
from cluster.values.observer.findings import BOOTING, OUT_OF_REACH, Finding, Severity
from cluster.values.observer.observed import SkippedCheck

HealthOutcome = Literal["fine", "problem", "unverified"]
"""The result of the health checks, which the exit status of `status` reports."""

_STATES: Final[tuple[ClusterState, ...]] = get_args(ClusterState)
_TONES: Final[tuple[Tone, ...]] = ("good", "plain", "warn", "bad")
_TONE_OF_SEVERITY: Final[dict[Severity, Tone]] = {
    "info": "good",
    "warning": "warn",
    "critical": "bad",
}
_TONE_OF_NOTICE: Final[dict[ClusterState, Tone]] = {
    "NO DATA": "plain",
    "STARTING": "plain",
    "SPLIT BRAIN": "bad",
    "NETWORK SPLIT": "bad",
    "UNAVAILABLE": "bad",
}
"""The tone of a notice that sets the badge. Any other state is a warning."""
_FAILED_REQUESTS: Final = ("queries-refused/operations-fail",)
_CHECKS: Final = tuple(dict.fromkeys(rule.check for rule in RULES if rule.check))
_CHECKS_WITHOUT_REPORTS: Final = tuple(
    dict.fromkeys(rule.check for rule in RULES if rule.check and not rule.needs_reports)
)


class Entry(NamedTuple):
    """A finding, with the rule that applies to it."""

    finding: Finding
    rule: Rule
    is_reported: bool = False
    """Whether the finding comes from the adapter of an external system."""

    @property
    def tone(self) -> Tone:
        if self.rule.severity == "info" and self.rule.state is not None:
            return self.rule.tone or _TONE_OF_NOTICE.get(self.rule.state, "warn")
        return self.rule.tone or _TONE_OF_SEVERITY[self.finding.severity]

    @property
    def kinds(self) -> Symptom:
        return rule_for(self.finding.code, self.finding.subcode).kinds_of(self.finding.subcode)

    def is_among(self, names: tuple[str, ...]) -> bool:
        """Return whether `names` has the finding's code or its "code/subcode"."""
        return self.finding.code in names or f"{self.finding.code}/{self.finding.subcode}" in names

    @property
    def is_good_news(self) -> bool:
        return self.rule.state == "RECOVERING"

    @property
    def is_lasting_notice(self) -> bool:
        """Whether the finding is a notice that stands for the alarms that come and go during it."""
        return bool(self.rule.absorbs) and not self.finding.alarm

    @property
    def is_fault(self) -> bool:
        """Whether the finding is a present problem, rather than its effect or a recovery."""
        has_badge = self.finding.alarm or self.rule.state is not None
        return has_badge and not self.is_good_news and self.rule.part != "effect"


class HealthReport(Struct, frozen=True, kw_only=True):
    """The results of all health checks."""

    findings: tuple[Finding, ...]
    """All findings: first the alarms, the worst first, and then the notices."""
    entries: tuple[Entry, ...]
    """The findings that compete for the verdict, in reading order."""
    checked: tuple[Entry, ...]
    """The results of all checks in the order of their ranks, including the superseded ones."""
    headlines: tuple[Entry, ...]
    """For each alarm, the entry that represents it: its own, or one that supersedes it."""
    problems: tuple[Finding, ...]
    """The alarms that text lists, which omits the state of a node that an adapter explains."""
    state: ClusterState
    effect: ClientEffect
    """The present effect on clients. Marks, captions and totals must not contradict it."""
    tone: Tone
    evidence: Evidence
    unverified: tuple[SkippedCheck, ...]
    """Everything that a healthy verdict needs, but that wasn't verified."""

    @property
    def alarms(self) -> tuple[Finding, ...]:
        """The findings that need an operator's action, the worst first."""
        return tuple(finding for finding in self.findings if finding.alarm)

    @property
    def is_verified(self) -> bool:
        """Whether nodes were read, and nothing that a healthy verdict needs is missing."""
        return bool(self.evidence.members) and not self.unverified

    @property
    def outcome(self) -> HealthOutcome:
        """The overall result. A found problem takes precedence over missing evidence."""
        if self.alarms:
            return "problem"
        return "fine" if self.is_verified else "unverified"

    def find_alarm(self, subcode: str) -> Finding | None:
        """Return the worst alarm with this subcode, or None if there is none."""
        for alarm in self.alarms:
            if alarm.subcode == subcode:
                return alarm
        return None


_REPORTS: Final = IdentityCache[HealthReport](8)


def assess_health(
    view: ClusterView, now: int, omitted: frozenset[str] = frozenset()
) -> HealthReport:
    """Return the results of the health checks at time `now`, without the findings of the rules that
    are named in `omitted`. The results are computed once.
    """
    return _REPORTS.get(view, (now, omitted), lambda: run_health_checks(assess(view, now), omitted))


def health_findings(view: ClusterView, now: int) -> tuple[Finding, ...]:
    """Return all findings about the cluster at time `now`, most important first."""
    return assess_health(view, now).findings


def alarms(view: ClusterView, now: int) -> tuple[Finding, ...]:
    """Return the findings that need an operator's action, the worst first. `status` exits with 1 if
    there is any, and its `--json` lists them as `reasons`.
    """
    return assess_health(view, now).alarms


def cluster_state(view: ClusterView, now: int) -> ClusterState:
    """Return the badge, which is the worst state that a finding of the verdict implies."""
    return assess_health(view, now).state


def run_health_checks(
    assessment: Assessment, omitted: frozenset[str] = frozenset()
) -> HealthReport:
    effect = client_effect(assessment)
    entries = [entry for entry in _collect_entries(assessment) if entry.rule.name not in omitted]
    entries = _apply_warnings(entries, effect)
    entries = [_with_measured_badge(assessment, entry, effect) for entry in entries]
    entries = [_without_deliberate_fault(assessment, entry) for entry in entries]
    evidence = health_evidence(assessment.view, assessment.now)
    concluded, unverified = conclusions(
        assessment,
        evidence,
        alarms=[entry.finding for entry in entries if entry.finding.alarm],
        is_stable=all(entry.tone == "good" or entry.rule.allows_service for entry in entries),
    )
    entries += map(entry_of, concluded)
    entries.sort(key=_reading_position)
    current = _current_entries(entries)
    if not _needs_client_effect(current, effect):
        remaining = [entry for entry in entries if entry.finding.code != "client-effect"]
        if len(remaining) < len(entries):
            entries, current = remaining, _current_entries(remaining)

    alarms = [entry for entry in entries if entry.finding.alarm]
    notices = [entry for entry in current if not entry.finding.alarm]
    current = _with_lasting_cause(assessment, current)
    headlines = [_headline(alarm, entries, current) for alarm in alarms]
    generic = _generic_entries(entries)
    shown = _without_repetitions(entry for entry in current if entry.rule.shown != "if-alone")
    if any(alarm.is_reported for alarm in alarms):
        # An adapter's alarm has its own cause, so the account of the incident only adds details.
        if not is_locally_managed(assessment.view):
            shown = [entry for entry in shown if entry not in generic]
        shown.sort(key=lambda entry: headlines.index(entry) if entry in headlines else len(alarms))
    state = _badge(assessment, current)
    if state == "DEGRADED" and not _has_notable_alarm(assessment, headlines):
        state = "UNVERIFIED" if unverified else "NOTICE"
    if not assessment.is_external:
        shown = _with_faults_before_good_news(shown)
        headlines = [_without_explained_nodes(assessment, entry, shown) for entry in headlines]
        shown = [_without_explained_nodes(assessment, entry, shown) for entry in shown]
    return HealthReport(
        findings=tuple(entry.finding for entry in alarms + notices),
        entries=tuple(shown or current),
        checked=tuple(entries),
        headlines=tuple(headlines),
        problems=tuple(alarm.finding for alarm in alarms if alarm not in generic),
        state=state,
        effect=_final_effect(effect, state, current),
        tone=max((entry.tone for entry in current), key=_TONES.index, default="good"),
        evidence=evidence,
        unverified=unverified,
    )


def _with_measured_badge(assessment: Assessment, entry: Entry, effect: ClientEffect) -> Entry:
    """Lower the badge of an outage to DEGRADED while the nodes count requests that succeed."""
    is_partial = False
    if entry.rule.name == "writes-refused/refusing":
        is_partial = effect.kind == "some-fail"
    elif entry.is_among(_FAILED_REQUESTS):
        counts = (node.recent.key_requests for node in assessment.live_nodes)
        is_partial = any(each.tried and not each.failed for each in counts)
    return entry._replace(rule=replace(entry.rule, state="DEGRADED")) if is_partial else entry


def _without_deliberate_fault(assessment: Assessment, entry: Entry) -> Entry:
    """Remove the badge and the advice from the count of restarts that fault commands have caused."""
    if entry.rule.name == "unstable/restarts" and are_restarts_injected(assessment.view):
        return entry._replace(rule=replace(entry.rule, state=None, advice=()))
    return entry


def _without_repetitions(entries: Iterable[Entry]) -> list[Entry]:
    kept: list[Entry] = []
    for entry in entries:
        if not (entry.rule.shows_only_first and any(each.rule is entry.rule for each in kept)):
            kept.append(entry)
    return kept


def _with_lasting_cause(assessment: Assessment, entries: list[Entry]) -> list[Entry]:
    """Replace the symptoms of an instability with its notice, which leads unless a problem is worse."""
    lasting = [entry for entry in entries if entry.rule.absorbs]
    if not lasting:
        return entries
    unstable = {name for entry in lasting for name in entry.finding.nodes}
    running = recently_heard(assessment.view, assessment.now).difference(assessment.down)
    others: list[Entry] = []
    effects: list[Entry] = []
    for entry in entries:
        if entry.is_among(_FAILED_REQUESTS) and unstable.issuperset(entry.finding.nodes):
            # The other nodes serve their clients, so the cluster isn't unavailable.
            effects.append(entry._replace(rule=replace(entry.rule, state="DEGRADED")))
            continue
        is_symptom = bool(entry.kinds & lasting[0].rule.absorbs)
        is_absence = entry.is_fault and not running.issuperset(entry.finding.nodes)
        if entry not in lasting and (is_absence or not is_symptom):
            others.append(entry)
    worse = [entry for entry in others if _is_worse_than_instability(entry, running | unstable)]
    others = effects + others
    if not worse:
        return lasting + others
    details = [entry._replace(rule=replace(entry.rule, part=None)) for entry in lasting]
    return worse + details + [entry for entry in others if entry not in worse]


def _is_worse_than_instability(entry: Entry, explained: set[NodeId]) -> bool:
    """Return whether a finding is an outage, a loss, or a fault that has another cause."""
    if _STATES.index(entry.rule.state or "DEGRADED") < _STATES.index("DEGRADED"):
        return True
    if entry.finding.alarm and entry.rule.code not in ("member-away", "no-master"):
        return True
    return entry.rule.part == "cause" and not explained.issuperset(entry.finding.nodes)


def _headline(alarm: Entry, entries: Sequence[Entry], current: Sequence[Entry]) -> Entry:
    """Return the entry of the verdict that stands for an alarm."""
    entry = _representative(alarm, entries)
    for each in current:
        if each.finding is entry.finding:
            return each
    return next(each for each in current if each.rule.absorbs)


def _with_faults_before_good_news(entries: list[Entry]) -> list[Entry]:
    first = next((n for n, entry in enumerate(entries) if entry.is_good_news), len(entries))
    return entries[:first] + sorted(entries[first:], key=lambda entry: not entry.is_fault)


def _without_explained_nodes(assessment: Assessment, entry: Entry, shown: Sequence[Entry]) -> Entry:
    """Limit an alarm about the state of members to those whose absence no other entry describes."""
    if entry.rule.check is not check_member_states:
        return entry
    causes = (each.finding for each in shown if each.rule.explains & Symptom.ABSENCE)
    explained = {name for cause in causes for name in cause.nodes}
    names = [name for name in entry.finding.nodes if name not in explained]
    if len(names) in (0, len(entry.finding.nodes)):
        return entry
    alarm = member_state_alarm(assessment, entry.finding.subcode, names)
    return entry._replace(finding=replace(alarm, clients_served=entry.finding.clients_served))


def _generic_entries(entries: Sequence[Entry]) -> list[Entry]:
    """Return the entries that only give the state of nodes that an adapter's alarm explains."""
    explained: set[NodeId] = set()
    for entry in entries:
        if entry.is_reported and entry.finding.alarm:
            explained.update(entry.finding.nodes, entry.finding.must_start, entry.finding.also_down)
    about_nodes = (entry for entry in entries if entry.rule.per_node and entry.finding.nodes)
    return [entry for entry in about_nodes if explained.issuperset(entry.finding.nodes)]


def _final_effect(
    effect: ClientEffect, state: ClusterState, entries: Sequence[Entry]
) -> ClientEffect:
    """Add the outages that the sides don't show, such as an adapter's alarm."""
    if state in ("NO DATA", "STARTING"):
        return UNKNOWN_EFFECT
    if effect.kind not in ("unknown", "unverified", "served", "can-time-out"):
        return effect
    for entry in entries:
        if entry.rule.state in ("UNAVAILABLE", "NO QUORUM"):
            return ClientEffect("some-fail", entry.finding.impact, entry.finding.short)
    return effect


def _current_entries(entries: Sequence[Entry]) -> list[Entry]:
    """Return the entries that no other one supersedes."""
    return [entry for entry in entries if _representative(entry, entries) is entry]


def _needs_client_effect(current: Sequence[Entry], effect: ClientEffect) -> bool:
    """Return whether failing requests, or the effect of a cause, remain to be stated."""
    if not current:
        return False
    if current[0].rule.concerns_data:
        return True
    if current[0].rule.explains_itself:
        return effect.is_impaired
    return effect.fails or any(entry.rule.part == "cause" for entry in current)


@cached()
def _collect_entries(assessment: Assessment) -> Sequence[Entry]:
    """Run every check. The reports that omit different rules share the results."""
    entries: list[Entry] = []
    for finding in assessment.view.adapter_findings:
        if finding.code == "route-needed" and _are_unread_nodes_unstable(assessment):
            continue
        rule = _rule_of_reported(assessment.view, finding)
        entries.append(Entry(finding, rule, is_reported=True))
    checks = _CHECKS if assessment.membership.observers else _CHECKS_WITHOUT_REPORTS
    for check in checks:
        entries += map(entry_of, check(assessment))
    return entries


def _are_unread_nodes_unstable(assessment: Assessment) -> bool:
    """Return whether lost packets explain the missing reports, so that no route would help."""
    unread = assessment.nodes_with("unread")
    return bool(unread) and unstable_nodes(assessment.view, assessment.now).issuperset(unread)


def entry_of(finding: Finding) -> Entry:
    """Return the entry for a finding of a check. Its rule decides whether it is an alarm."""
    rule = rule_for(finding.code, finding.subcode)
    return Entry(replace(finding, alarm=rule.severity != "info"), rule)


def _rule_of_reported(view: ClusterView, finding: Finding) -> Rule:
    """Return the rule for an adapter's finding, adjusted by what the adapter declares."""
    rule, traits = rule_for(finding.code, finding.subcode), traits_of(view.nodes)
    # A rule with a check describes a finding of masterless that has the same subcode.
    if rule.check is not None:
        rule = rule_for(finding.code)
    if not finding.alarm:
        if rule.subcode and rule.severity == "info":
            return rule
        notice = Rule(rule.name, None, "info", rule.description, dashboard=rule.dashboard)
        if finding.code == OUT_OF_REACH and finding.nodes and finding.subcode != BOOTING:
            return replace(notice, shown="if-alone")  # `node-silent` quotes this notice.
        if rule.shown == "always":
            return replace(notice, shown="always")
        return notice
    if finding.subcode in traits.split_subcodes:
        return replace(rule, state="NETWORK SPLIT")
    if finding.subcode in traits.recovering_subcodes:
        return replace(rule, state="RECOVERING")
    return rule


def _apply_warnings(entries: list[Entry], effect: ClientEffect) -> list[Entry]:
    """Mark the warnings as mere risks, unless something shows that requests fail."""
    if effect.fails:
        return entries
    marked: list[Entry] = []
    for entry in entries:
        if entry.rule.severity == "warning":
            marked.append(entry._replace(finding=replace(entry.finding, clients_served=True)))
        elif entry.finding.severity == "critical":
            return entries
        else:
            marked.append(entry)
    return marked


def _reading_position(entry: Entry) -> int:
    """Return the sort key of an entry. An adapter's notices keep their order, and take the position
    of the first rule for such notices.
    """
    if entry.is_reported and not entry.finding.alarm and entry.rule.dashboard != "news":
        return RANKS["leader-changed"]
    return rank_of(entry.finding.code, entry.finding.subcode)


def _representative(entry: Entry, entries: Sequence[Entry]) -> Entry:
    """Return the entry that takes the place of `entry` in the verdict. The rules have no cycles."""
    if entry.is_reported:
        return entry
    unexplained, kinds = set(entry.finding.nodes), entry.kinds
    for other in entries:
        if other.rule.explains is Symptom.NONE and not other.rule.replaces:
            continue  # Most rules supersede nothing, and operations on flags are slow.
        is_replaced = other.rule.replaces and entry.is_among(other.rule.replaces)
        if not (is_replaced or kinds & other.rule.explains):
            continue
        unexplained.difference_update(other.finding.nodes, other.finding.must_start)
        if not (entry.rule.per_node and unexplained):
            return _representative(other, entries)
    return entry


def _badge(assessment: Assessment, entries: Sequence[Entry]) -> ClusterState:
    if entries and entries[0].is_fault and not entries[0].rule.concerns_data:
        # Beside a present failure, the badge of an earlier loss would blame that failure.
        entries = [entry for entry in entries if entry.rule.name != "writes-discarded/earlier"]
    states: list[ClusterState] = []
    for entry in entries:
        if entry.rule.state is not None:
            states.append(entry.rule.state)
        elif entry.finding.alarm:
            states.append("DEGRADED")
    has_returned = any(entry.is_good_news and entry.rule.part == "cause" for entry in entries)
    if has_returned and might_relapse(assessment.view, assessment.now):
        states.append("DEGRADED")
    if states:
        return min(states, key=_STATES.index)
    if any(entry.tone != "good" for entry in entries):
        return "DEGRADED"
    if _has_running_stage(assessment.view, assessment.now):
        return "RECOVERING"
    return "HEALTHY"


def _has_notable_alarm(assessment: Assessment, headlines: Sequence[Entry]) -> bool:
    """Return whether an alarm justifies DEGRADED. The suspicions that come and go during an
    instability would make the badge flicker, so they count only while requests fail.
    """
    if any(not entry.is_lasting_notice for entry in headlines):
        return True
    return bool(headlines and nodes_failing_operations(assessment.view.nodes, assessment.now))


def _has_running_stage(view: ClusterView, now: int) -> bool:
    """Return whether an external system is still recovering, although its members are back."""
    for recovery in view.observed.recoveries:
        if any(stage.state == "running" for stage in recovery.stages):
            return True
    return any(each.record.ended and not each.ended for each in incident_accounts(view, now))


def is_member_state(alarm: Finding) -> bool:
    """Return whether an alarm only gives the state of some absent members."""
    return rule_for(alarm.code, alarm.subcode).check is check_member_states


def discard_findings(view: ClusterView, now: int) -> list[Finding]:
    """Return the alarms about discarded writes that a master had acknowledged."""
    entries = assess_health(view, now).entries
    losses = (entry.finding for entry in entries if entry.rule.state == "DATA LOSS")
    return [finding for finding in losses if finding.code == "writes-discarded"]
