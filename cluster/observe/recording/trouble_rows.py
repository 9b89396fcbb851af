"""Combines a history into one list, with one row for each failure.

A restart of all nodes, an unstable period and an incident each begin a row. An alarm joins a row if it
begins while that failure is changing, and if it concerns the same nodes or is a common effect of a
failure. A lasting failure therefore hides no later one. Failed requests count for the latest row of
their time. The remaining alarms and runs of failed requests get their own rows.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.incidents.model import Incident
from cluster.config import SECOND
from cluster.observe.health.order import rule_for
from cluster.observe.health.statements import sorted_nodes
from cluster.observe.recording.alarm_log import Impact, notable_impacts
from cluster.observe.recording.failed_requests import (
    RUN_FAILURES_MIN,
    RUN_GAP_US,
    FailureReport,
    grouped_by_calms,
    run_of,
)
from cluster.observe.recording.history import SYMPTOMS, RecordedHistory
from cluster.observe.recording.unstable_periods import UnstablePeriod
from cluster.observe.state.incident_accounts import account_of
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.state.system import engine_info
from cluster.observe.view.trouble import TroubleList, TroubleRow
from cluster.observe.wording.incident_summary import fault_label, timeless_headline
from cluster.util.grammar import capitalized, joined

GAP_US: Final = 3 * SECOND
"""Microseconds between two problems that can still belong to one failure."""
_EFFECTS: Final = (
    *SYMPTOMS,
    "too-few-owners",
    "no-spare",
    "data-lost",
    "writes-discarded",
    "split",
)
"""The codes of the alarms that can name other nodes than the failed one."""
_OWN_FAULTS: Final = ("links-missing", "several-masters")
_OUTAGES: Final = ("NETWORK SPLIT", "UNAVAILABLE", "NO QUORUM")


class _Failure(Struct):
    """A row that is still collecting its alarms and its failed requests."""

    row: TroubleRow
    until: int
    """The end of the row, or of the history if the row is open."""
    alarms: list[Impact] = []
    failed_requests: int = 0

    def is_changing_at(self, at: int) -> bool:
        """Return whether the failure is still being detected, or one of its parts begins or ends."""
        row = self.row
        returned_at = row.incident.returned_at if row.incident else 0
        if row.kind == "unstable" or at <= min(row.began + RUN_GAP_US, returned_at or at):
            return True
        changes = [returned_at, *(t for each in self.alarms for t in (each.began, each.ended))]
        return any(abs(at - change) <= GAP_US for change in changes)

    def distance_us(self, began: int, ended: int) -> int:
        return max(0, self.row.began - ended, began - self.until)


def trouble_list(history: RecordedHistory) -> TroubleList:
    failures = [_Failure(row, row.ended or history.end_us) for row in _rows_of_events(history)]
    _add_alarms(failures, history)
    run_rows = _add_failed_requests(failures, history)
    rows = [*(_finished_row(each, history) for each in failures), *run_rows]
    return replace(
        history.coverage,
        rows=tuple(sorted(rows, key=lambda row: row.began)),
        has_uncounted_requests=engine_info(history.view) is None and _has_absent_node(history),
    )


def _has_absent_node(history: RecordedHistory) -> bool:
    if any(not each.ended and each.code == "member-away" for each in history.problems):
        return True  # Its failure can be older than the history.
    return any(each.subject and not each.sides for each in history.incidents)


def _rows_of_events(history: RecordedHistory) -> list[TroubleRow]:
    rows: list[TroubleRow] = []
    if restart := history.cluster_restart:
        rows.append(
            TroubleRow(
                kind="restart",
                began=restart.first_started_at,
                ended=restart.last_started_at,
                text=f"{restart.summary}. {' '.join(restart.caveats)}".removesuffix("."),
                short=restart.summary,
                nodes=restart.nodes,
                began_earlier=True,
            )
        )
    rows += map(_row_of_period, history.unstable_periods)
    view, now = history.view, history.end_us
    states = node_states(view, now)
    for incident in history.incidents:
        is_restart = restart and incident.began <= restart.last_started_at
        if restart and is_restart and {*incident.subjects} <= {*restart.nodes}:
            continue
        if history.period_index(incident) is not None:
            continue
        is_last_restart = incident.restarted and not incident.ended and not incident.returned_empty
        if is_last_restart and history.is_in_crash_loop(incident.subject, incident.began):
            continue
        account = account_of(view, now, incident)
        label = fault_label(account)
        is_undated = (incident.subject, incident.began) in history.undated
        rows.append(
            TroubleRow(
                kind="incident",
                began=account.began,
                ended=account.ended,
                text=timeless_headline(account, states),
                short=f"{joined(account.subjects)} {label}"
                if account.subjects
                else capitalized(label),
                nodes=account.subjects,
                began_earlier=incident.began_earlier or is_undated,
                incident=incident,
            )
        )
    return rows


def _row_of_period(period: UnstablePeriod) -> TroubleRow:
    return TroubleRow(
        kind="unstable",
        began=period.began,
        ended=period.ended,
        text=period.title,
        nodes=period.instability.nodes,
    )


def _add_alarms(failures: list[_Failure], history: RecordedHistory) -> None:
    """Add each alarm to the failure that it belongs to, or as a new failure."""
    waiting = sorted(failures, key=lambda each: each.row.began, reverse=True)
    current: list[_Failure] = []
    for alarm in notable_impacts(history.problems):
        while waiting and waiting[-1].row.began <= alarm.began + GAP_US:
            current.append(waiting.pop())
        # A loss belongs to the fault that was audited, however long the audit took.
        since = alarm.began - GAP_US if alarm.audit_since is None else alarm.audit_since
        recent = current if alarm.audit_since is None else failures
        related = [each for each in recent if each.distance_us(since, alarm.began + GAP_US) == 0]
        if alarm.audit_since is None:
            current = list(related)
        related = [each for each in related if _can_cause(each, alarm)]
        if related:
            failure = max(related, key=lambda e: (_shares_nodes(e, alarm), e.row.began))
        else:
            row = TroubleRow(
                kind="alarm",
                began=alarm.began,
                ended=alarm.began,
                text="",
                began_earlier=alarm.began_earlier,
            )
            failure = _Failure(row, alarm.began)
            failures.append(failure)
            current.append(failure)
        failure.alarms.append(alarm)
        if failure.row.kind == "alarm":
            failure.row = replace(
                failure.row, nodes=sorted_nodes({*failure.row.nodes, *alarm.nodes})
            )
        failure.until = max(failure.until, alarm.ended or history.end_us)


def _shares_nodes(failure: _Failure, alarm: Impact) -> bool:
    return not set(failure.row.nodes).isdisjoint(alarm.nodes)


def _can_cause(failure: _Failure, alarm: Impact) -> bool:
    row = failure.row
    if alarm.audit_since is not None:
        return True
    if alarm.code == "member-away" and row.nodes:
        is_split = row.incident is not None and bool(row.incident.sides)
        is_brief = 0 < alarm.ended <= alarm.began + GAP_US
        return _shares_nodes(failure, alarm) or is_split or is_brief
    if not (alarm.began_earlier or failure.is_changing_at(alarm.began)):
        return False
    if not alarm.nodes or alarm.code in _EFFECTS:
        return True
    if row.kind == "restart":
        return False  # It names every node.
    is_simultaneous = not alarm.began_earlier and alarm.began <= row.began + GAP_US
    return is_simultaneous or _shares_nodes(failure, alarm)


def _is_outage(alarm: Impact) -> bool:
    return rule_for(alarm.code, alarm.subcode).state in _OUTAGES


def _add_failed_requests(
    failures: Sequence[_Failure], history: RecordedHistory
) -> list[TroubleRow]:
    """Count each failed request for one failure, and return rows for the runs of the others."""
    rows: list[TroubleRow] = []
    for reports in grouped_by_calms(history.failure_reports):
        began, ended = reports[0].began, reports[-1].ended
        causes = [each for each in failures if _explains_requests(each, began, ended)]
        others: list[FailureReport] = []
        for report in reports:
            nearest = min(
                causes,
                key=lambda e: (e.distance_us(report.began, report.ended), -e.row.began),
                default=None,
            )
            if (
                nearest is not None
                and nearest.distance_us(report.began, report.ended) <= RUN_GAP_US
            ):
                nearest.failed_requests += report.failed
                if nearest.row.kind == "alarm" and report.ended < nearest.row.began:
                    nearest.row = replace(nearest.row, began=report.ended)  # An alarm can lag.
            elif any(
                run.began < report.ended <= run.last_failed_at for run in history.failure_runs
            ):
                others.append(report)
        for group in grouped_by_calms(others):
            run = run_of(group, history.end_us)
            if run.failed_requests >= RUN_FAILURES_MIN:
                rows.append(
                    TroubleRow(
                        kind="requests",
                        began=run.began,
                        ended=run.ended,
                        text=f"{run.summary} ({run.code})" if run.code else run.summary,
                        short=run.summary,
                        nodes=run.nodes,
                        failed_requests=run.failed_requests,
                    )
                )
    return rows


def _explains_requests(failure: _Failure, began: int, ended: int) -> bool:
    """Return whether a failure can explain a run. A node that has long been down explains a new run
    only if the checks found an outage.
    """
    if failure.row.kind == "restart" or failure.distance_us(began, ended) > GAP_US:
        return False
    is_late = failure.row.kind == "incident" and began > failure.row.began + RUN_GAP_US
    outages = (each for each in failure.alarms if _is_outage(each))
    return not is_late or any(not 0 < each.ended < began for each in outages)


def _finished_row(failure: _Failure, history: RecordedHistory) -> TroubleRow:
    row, alarms = failure.row, failure.alarms
    if row.kind != "restart" and engine_info(history.view) is None:
        row = replace(row, failed_requests=failure.failed_requests)
    if not all(each.ended for each in alarms):
        row = replace(row, ended=0)
    elif row.ended and row.kind != "unstable":  # Its alarm waits for a relapse.
        row = replace(row, ended=failure.until)
    if row.kind in ("unstable", "restart"):
        row = replace(row, incident=_latest_incident(failure, history))
    if row.kind == "alarm":
        lead = _leading_alarm(alarms, history.end_us)
        row = replace(row, text=_alarm_text(lead), short=lead.short or lead.impact)
        alarms = [each for each in alarms if each.rank < lead.rank]
    # The recovery of a node doesn't show what else went wrong, or why the row is still open.
    is_outlasted = bool(failure.row.ended) and not row.ended
    notable = [each for each in alarms if _is_notable(each) or (is_outlasted and not each.ended)]
    notable = [each for each in notable if not history.repeats_period(each)]
    worst = min(notable, key=lambda each: (bool(each.ended), each.rank), default=None)
    if worst is None:
        return row
    # An unstable period can cover several faults, each of which names its own link or masters.
    others = [e for e in notable if row.kind == "unstable" and e.code in _OWN_FAULTS and e != worst]
    texts = dict.fromkeys(map(_alarm_text, (worst, *others)))
    return replace(row, text=". ".join((row.text, *texts)), short=row.short or row.text)


def _latest_incident(failure: _Failure, history: RecordedHistory) -> Incident | None:
    """Return the latest incident of a row's nodes that began during the row."""
    row = failure.row
    covered = (
        each
        for each in history.incidents
        if row.began - GAP_US <= each.began <= (row.ended or history.end_us)
        and not (row.nodes and set(row.nodes).isdisjoint(each.subjects))
    )
    return max(covered, key=lambda each: each.began, default=None)


def _is_notable(alarm: Impact) -> bool:
    """Return whether an alarm says more than that a node was out of contact."""
    is_active = not alarm.ended and alarm.code != "member-away"
    return is_active or alarm.code not in SYMPTOMS or _is_outage(alarm)


def _leading_alarm(alarms: Sequence[Impact], end_us: int) -> Impact:
    """Return the worst of the alarms that lasted long, and prefer a cause to its effects."""

    def length_us(alarm: Impact) -> int:
        return max(0, (alarm.ended or end_us) - alarm.began)  # The last check follows the end.

    longest_us = max(map(length_us, alarms))
    lasting = (each for each in alarms if 2 * length_us(each) >= longest_us)
    return min(lasting, key=lambda each: (each.code in SYMPTOMS and not each.cause, each.rank))


def _alarm_text(alarm: Impact) -> str:
    return f"{alarm.impact} ({alarm.cause})" if alarm.cause else alarm.impact
