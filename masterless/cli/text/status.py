"""Text output of `status`. The text is meant for people, and can change."""

from __future__ import annotations

import re
from collections.abc import Container, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.details.detail_labels import VERSION_LABEL, display_label
from cluster.observe.details.node_figures import figure_columns, fitting_columns
from cluster.observe.health.advice import advice_steps, printed_advice
from cluster.observe.health.advice_step import step_sentence
from cluster.observe.health.findings import assess_health
from cluster.observe.health.order import rule_for
from cluster.observe.health.problems.storage.replication import REPLICA_ALARMS
from cluster.observe.health.restarts import serves_despite_failures
from cluster.observe.health.verdict import finding_age_text, verdict
from cluster.observe.polling.grouping import group_pairs
from cluster.observe.state.observed import skipped_text
from cluster.observe.view.model import ClusterView
from cluster.observe.view.status_line import FindingSpan, StatusLine
from cluster.observe.wording.finding_text import as_listed, describe_finding, uncapitalize
from cluster.observe.wording.layout import (
    format_table,
    format_table_to_fit,
    format_time,
    wrap_lines,
)
from cluster.observe.wording.small_rings import no_partitions_text
from cluster.util.grammar import counted, joined
from cluster.util.percentages import format_percent
from cluster.util.text_width import text_width
from cluster.values.members import STOPPED
from cluster.values.observer.findings import STILL_SERVING_PREFIX, Finding
from cluster.values.observer.observed import SkippedCheck
from masterless.cli.text.observed_report import (
    format_duplicate_processes,
    format_group_summary,
    format_link_backlogs,
    format_recoveries,
    format_ring_summary,
    truncate_lines,
)
from masterless.cli.text.status_report import REPLICA_STATE, NodeStatus, Reason, RuleStatus, Status

NUMBERS = re.compile(r"\d+(\.\d+)?")


DETAILS_MAX: Final = 3
"""Maximum number of tags, and of system-specific metrics, to show for a node of an external system.
"""


HARMLESS_DETAILS: Final = frozenset({"nodes-agree/node-started"})
"""The rules of the notices that a headline omits, unless it has nothing else."""


class Statement(NamedTuple):
    """A sentence of the verdict, and the steps to print below it."""

    finding: Finding
    text: str
    steps: Sequence[str] = ()


def status_text(report: Status, width: int | None = None, summary: Sequence[str] = ()) -> list[str]:
    """Format a status report as human-readable lines. If `width` is given, fit the lines into that
    many columns. The lines in `summary`, which come from `summary_lines`, replace the verdict.
    """
    summary = summary or [report.verdict]
    lines = wrap_lines([*_format_outage_prediction(report), *summary], width)
    if report.nodes:
        lines += wrap_lines(_advice_lines(report, " ".join(summary)), width)
        lines += table_lines(report, width)
    return lines


def table_lines(report: Status, width: int | None = None) -> list[str]:
    """Return the table of nodes, and the lines that follow it."""
    notes = [*_footer_lines(report), *_external_system_lines(report)]
    rows = _with_figures(_node_rows(report), report.nodes, width)
    return [*format_table_to_fit(rows, width), *wrap_lines(notes, width)]


def step_line(sentences: str) -> str:
    """Format one step. Every system's advice has this form."""
    return f"- {sentences}"


def finding_step_lines(steps: Iterable[str], node_names: Container[str]) -> list[str]:
    """Format the steps of a finding, which aren't sentences yet."""
    return [step_line(step_sentence(step, node_names)) for step in steps]


def with_applicable_advice(report: Status, view: ClusterView, now: int) -> Status:
    """Prepare a report for `status_text`, by replacing its advice with all steps to print."""
    steps = printed_advice(view, now, advice_steps(view, now), report.verdict)
    return replace(report, advice=[action for step in steps for action in step.actions])


def _advice_lines(report: Status, already_printed: str) -> list[str]:
    """Return the lines that follow the verdict: the causes and the steps that it lacks."""
    names = {node.name for node in report.nodes}
    if report.architecture is not None:
        return [step_line(step) for step in report.advice]
    printed = already_printed.casefold()
    lines: list[str] = []
    for reason in report.reasons:
        if any(part.casefold() not in printed for part in (reason.cause, *reason.steps)):
            lines += _reason_lines(reason, names)
    for notice in report.notices:
        parts = (notice.impact, *notice.steps)
        if notice.steps and any(part.casefold() not in printed for part in parts):
            lines += _reason_lines(notice, names)
    return lines


def _format_outage_prediction(report: Status) -> list[str]:
    """Return the answer to `--without`, which precedes the cluster's current status."""
    prediction = report.without
    if prediction is None:
        return []
    names = joined(prediction.nodes, len(prediction.nodes))
    heading = {
        "safe": f"Safe: nothing would fail without {names}.",
        "fails": f"Unsafe: without {names}, the following would fail.",
        "unknown": f"Unverified: the effect of stopping {names} can't be predicted.",
    }[prediction.outcome]
    if prediction.outcome == "fails" and not prediction.failures:
        heading = f"Unsafe: stopping {names} can lose data."
    lines = [
        f"{skipped_text(SkippedCheck(c.subject, c.reason, tuple(c.nodes)))}."
        for c in prediction.unverified
    ]
    for each in prediction.failures:
        label = (
            "Fails already" if each.already else "Might fail" if prediction.unverified else "Fails"
        )
        needs = f"each range needs {counted(each.needed, 'owner')}"
        if each.ranges is None:
            needs = f"that requires {counted(each.needed, 'node')}, and {len(each.remaining) or 'none'} would remain"
        lines.append(f"{label}: {each.text}; {needs}.")
    lines += dict.fromkeys(f"{note}." for each in prediction.failures for note in each.notes)
    lines += [f"A failover would briefly interrupt {each}." for each in prediction.failovers]
    lines += [f"{text}." for text in prediction.data_risks]
    risks = {notice.impact for notice in report.notices if notice.word == "caveat"}
    lines += [f"Warning: {text}." for text in prediction.warnings if text in risks]
    if prediction.outcome == "safe":
        lines += [f"{text}." for text in prediction.warnings if text not in risks]
    return [heading, *(f"  {line}" for line in lines), ""]


def summary_lines(view: ClusterView, now: int, line: StatusLine | None = None) -> list[str]:
    """Return the verdict as lines of text. If an external system needs an operator, each finding
    has its own line with its full cause, and its steps follow that line.
    """
    line = line or verdict(view, now)
    statements = verdict_statements(view, now, line)
    if not _detailed_findings(view, now, line):
        return [" ".join(statement.text for statement in statements)]
    return [text for statement in statements for text in (statement.text, *statement.steps)]


def verdict_statements(
    view: ClusterView, now: int, line: StatusLine, omitted: Container[str] = HARMLESS_DETAILS
) -> list[Statement]:
    """Return the sentences of a verdict, with the steps of an external system as separate lines.
    `omitted` names the rules of the notices to leave out.
    """
    health, detailed = assess_health(view, now), _detailed_findings(view, now, line)
    spans = [line.spans[0], *(span for span in line.spans[1:] if not _is_among(span, omitted))]
    if detailed:
        problems = [entry.finding for entry in health.headlines]
        spans.sort(key=lambda span: [*problems, span.finding].index(span.finding))
    statements: list[Statement] = []
    for start, end, finding in spans:
        if finding in detailed and (finding.cause or finding.next_step):
            statements.append(full_statement(view, now, finding))
        else:
            statements.append(Statement(finding, line.full_text[start:end]))
    if serves_despite_failures(view, now):
        text = f"{STILL_SERVING_PREFIX}{uncapitalize(statements[0].text, view.nodes)}"
        statements[0] = statements[0]._replace(text=text)
    return statements


def full_statement(view: ClusterView, now: int, finding: Finding) -> Statement:
    """Describe a finding of an external system with its full cause and its steps."""
    listed = as_listed(finding, assess_health(view, now).alarms).with_steps(())
    problem = describe_finding(listed, finding_age_text(view, now, finding))
    return Statement(finding, f"{problem}.", finding_step_lines(finding.steps, view.nodes))


def _is_among(span: FindingSpan, rule_names: Container[str]) -> bool:
    return rule_for(span.finding.code, span.finding.subcode).name in rule_names


def _detailed_findings(view: ClusterView, now: int, line: StatusLine) -> list[Finding]:
    """Return the findings to print in full, or [] if no external system needs an operator."""
    findings = list(view.adapter_findings)
    findings += [span.finding for span in line.spans if span.finding.subcode in REPLICA_ALARMS]
    needs_action = any(finding.alarm or finding.next_step for finding in findings)
    return findings if needs_action or assess_health(view, now).unverified else []


def _external_system_lines(report: Status) -> list[str]:
    """Return the lines about an external system's rings, groups and named processes."""
    if report.architecture is not None:
        return []
    named_rings = sorted(
        report.rings, key=lambda r: (-r.unavailable, -(r.below_quorum or 0), r.agree)
    )
    count = report.named_process_count
    return [
        *truncate_lines(list(map(format_ring_summary, named_rings)), "ring", "ring"),
        *truncate_lines(list(map(format_group_summary, report.groups)), "group", "members"),
        *([counted(count, "named process", "named processes")] if count else []),
        *truncate_lines(
            format_duplicate_processes(report.named_processes), "duplicate", "status --json"
        ),
        *truncate_lines(
            list(format_link_backlogs(report.traffic, report.hint_unit)), "link", "status --json"
        ),
        *format_recoveries(report.recoveries),
    ]


def _reason_lines(reason: Reason, node_names: Container[str]) -> list[str]:
    """Return a line for the problem, and one for each of its steps."""
    if not reason.steps:
        return [f"{reason.text}."]
    problem = f"{reason.impact}: {reason.cause}" if reason.cause else reason.impact
    return [f"{problem}.", *finding_step_lines(reason.steps, node_names)]


def _footer_lines(report: Status) -> list[str]:
    """Return the lines that follow the table of nodes."""
    lines: list[str] = []
    if report.architecture not in (None, "masterless"):
        lines.append(f"architecture {report.architecture}")
    if report.ring is not None:
        ring = report.ring
        parts = f"{ring.slots:,} slots" if ring.slots else f"{ring.partitions} partitions"
        lines.append(f"ring {ring.digest}: {parts}, {counted(ring.n, 'owner')} each")
        if ring.members_without_partitions:
            lines.append(no_partitions_text(ring.members_without_partitions))
    if report.without is None:
        lines += [f"Warning: {each.text}." for each in report.notices if each.word == "caveat"]
        lines += [f"{text}." for text in report.assumptions if not report.reasons]
    lines += [
        f"active faults on {node.name}: {'; '.join(node.faults)}"
        for node in report.nodes
        if node.faults
    ]
    return lines


def _node_rows(report: Status) -> list[list[str]]:
    """Return the rows of the node table, including the header row."""
    has_master = report.architecture not in (None, "masterless")
    has_slots = any(node.slot_share for node in report.nodes)
    title = "follows" if has_master else "slots" if has_slots else "share"
    rows = [["node", "state", title, "keys", "hints", "seen by"]]
    unchecked = {name for check in report.skipped_checks for name in check.nodes}
    for node in report.nodes:
        fraction = (node.slot_share or None) if has_slots else node.share
        share = None if fraction is None else format_percent(fraction, 0 if has_slots else 1)
        role = _format_master(node.rule) if has_master else share
        keys = None if not node.keys and node.name in unchecked else node.keys
        views = _format_peer_views(node, report.state_names)
        cells = node.name, node.label or node.state, role, keys, node.hints, views
        rows.append(["-" if cell is None else str(cell) for cell in cells])
    if report.architecture is None:  # Omit the columns that an external system doesn't report.
        has_data = [any(row[i] not in ("-", "0.0%") for row in rows[1:]) for i in range(6)]
        columns = [i for i in range(6) if i in (0, 1, 5) or has_data[i]]
        rows = [[row[column] for column in columns] for row in rows]
        rows[0].append("details")
        for row, node in zip(rows[1:], report.nodes, strict=True):
            tags = [f"{key}={value}" for key, value in node.tags.items()]
            metrics = [
                f"{display_label(label)} {value}"
                for label, value in node.says.items()
                if label not in (REPLICA_STATE, VERSION_LABEL)
            ]
            row.append(", ".join([*tags[:DETAILS_MAX], *metrics[:DETAILS_MAX]]))
    return rows


def _with_figures(
    rows: list[list[str]], nodes: Sequence[NodeStatus], width: int | None
) -> list[list[str]]:
    """Insert the columns about the nodes' processes and disks after the state, as far as they fit."""
    columns = figure_columns(node.figures for node in nodes)
    if width is not None:
        used = max(map(text_width, format_table(rows)))
        columns = fitting_columns(columns, width - used)
    cells = [[title, *(text or "-" for text in texts)] for title, texts in columns.items()]
    return [[*row[:2], *(each[y] for each in cells), *row[2:]] for y, row in enumerate(rows)]


def _format_master(master_status: RuleStatus | None) -> str:
    """Format the master that a node follows, or "MASTER" if the node is the master."""
    if master_status is None:
        return "-"
    term = f", term {master_status.term}" if master_status.term else ""
    if master_status.leads:
        return f"MASTER{term}"
    return f"{master_status.master}{term}" if master_status.master else "none"


def diagnosis_fingerprint(report: Status) -> object:
    """Return a value that `--watch` compares to detect a changed diagnosis. The value omits elapsed
    times and counters, which change constantly.
    """
    listed = (*report.reasons, *report.notices)
    diagnoses = [
        (r.word, r.subcode, r.nodes, r.must_start, NUMBERS.sub("N", r.next_step)) for r in listed
    ]
    states = [(node.name, node.state, node.label) for node in report.nodes]
    return sorted(diagnoses), report.agree, report.fine, report.verified, states


class StatusWatch:
    """The state of `status --watch`, which prints the status again whenever the diagnosis changes."""

    def __init__(self) -> None:
        self._last: object = None
        self._blocks = 0

    def has_changed(self, report: Status) -> bool:
        before, self._last = self._last, diagnosis_fingerprint(report)
        return self._last != before

    def format_status(
        self,
        report: Status,
        now: int,
        width: int | None = None,
        summary: Sequence[str] = (),
        height: int | None = None,
    ) -> list[str]:
        """Format one status. If its verdict would scroll off a terminal of `height` rows, the status
        also ends with the verdict, or with the worst finding if `summary` has several lines.
        """
        self._blocks += 1
        separator = [""] if self._blocks > 1 else []
        lines = status_text(report, width, summary)
        if height is not None and len(lines) >= height:  # The cursor needs the last row.
            lines += wrap_lines(summary[:1] or [report.verdict], width)
        return [*separator, format_time(now), *lines]


def _format_peer_views(node: NodeStatus, state_names: Mapping[str, str]) -> str:
    """Summarize which state the other nodes report for a node. For example, "alive by 4" means that
    four peers consider it alive. If the peers disagree, they are listed by name.
    """
    if node.label == STOPPED:  # JSON reports a member that has announced its stop as dead.
        state_names = {**state_names, "dead": STOPPED}
    observers_by_state = group_pairs((state_names.get(s, s), n) for n, s in node.seen_by.items())
    if len(observers_by_state) == 1:
        state, observers = next(iter(observers_by_state.items()))
        return f"{state} by {len(observers)}"
    views = [f"{state} by {' '.join(names)}" for state, names in observers_by_state.items()]
    return ", ".join(views) or "-"
