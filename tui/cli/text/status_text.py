"""Text and JSON output of `status`, `members`, `ring` and `--plain`, computed from a cluster view.

Scripts depend on the field names of the JSON output. The text is meant for people and can change.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from time import localtime, strftime
from typing import Any, Final, Literal

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.incident_stages import Incident
from cluster.api.http_client import HANGS
from cluster.findings import Finding, Severity
from cluster.membership.members import NodeId
from cluster.snapshot import ProcessRow, RunningApplication
from tui.cli.errors import CommandError
from tui.cli.text.observed_report import (
    GroupStatus,
    LinkStatus,
    NamedProcessStatus,
    NamedRingStatus,
    RecoveryStatus,
    SkippedCheckStatus,
    backlog_lines,
    duplicate_lines,
    group_line,
    group_status,
    limited,
    link_statuses,
    process_statuses,
    recovery_lines,
    recovery_status,
    ring_line,
    ring_status,
)
from tui.cli.text.text_layout import fitted_table, table, wrapped
from tui.status.health.alarms import alarms, reason_text
from tui.status.health.causes import CAUSES
from tui.status.health.checks import member_state_text, rings
from tui.status.health.findings import findings
from tui.status.health.masters import architecture_of
from tui.status.health.secrets import find_secret_mismatch
from tui.status.health.verdict import age_text, verdict
from tui.status.state.agreement import Agreement, agreement
from tui.status.state.coverage import (
    NodeState,
    common_ring,
    refuses_writes,
    replicas_per_member,
    state_of,
)
from tui.status.state.observed import group_agreement_text, group_nodes, group_state
from tui.status.state.system import engine_info, reports
from tui.status.text.event_log import disk_cause
from tui.status.text.external_systems import with_advice
from tui.status.text.finding_text import describe
from tui.view.format import counted, joined, source_label
from tui.view.model import ClusterView, EventLine, NodeView

NUMBERS_PERIOD_US = 5_000_000
NUMBERS = re.compile(r"\d+(\.\d+)?")


class PlainLog:
    """The output of `--plain`: the events of the dashboard's log, and the verdict (the one-line
    health summary).

    The verdict is printed whenever its wording changes. If only its numbers change, it is printed
    at most once every `NUMBERS_PERIOD_US`.
    """

    def __init__(self, say: Callable[[str], None]) -> None:
        self._say = say
        self._shown: frozenset[EventLine] = frozenset()
        self._template = ""
        self._verdict = ""
        self._verdict_at = 0

    def show(self, view: ClusterView, now: int) -> None:
        """Print the events that are new since the previous call, and the verdict if it has changed."""
        for event in view.events:
            if event not in self._shown:
                self._say(f"{clock(event.at)}  {source_label(event.node)}  {event.text}")
        self._shown = frozenset(view.events)
        text = verdict(view, now).whole
        template = NUMBERS.sub("N", text)
        if template != self._template or (
            text != self._verdict and now >= self._verdict_at + NUMBERS_PERIOD_US
        ):
            self._template = template
            self._verdict = text
            self._verdict_at = now
            self._say(f"{clock(now)}  --  {text}")


def clock(at: int) -> str:
    """Format a timestamp in microseconds as the local time of day, with milliseconds."""
    return strftime("%H:%M:%S", localtime(at // 1_000_000)) + f".{at // 1_000 % 1_000:03d}"


_ALWAYS_LISTED: Final = ("owns-nothing", "uneven-ownership")
"""Codes of the notices that `status` prints even if they have no next step."""
DETAILS_MAX: Final = 3
"""Maximum number of tags, and of system-specific metrics, to show for a node of an external system.
"""


class RuleStatus(Struct, frozen=True):
    """The current master according to one node, as reported in `status --json`."""

    master: str
    """Name of the master. Empty if the node knows of no master or the architecture has none."""
    term: int
    leads: bool
    """Whether the node itself is acting as master."""


class ProcessStatus(Struct, frozen=True):
    """A process on an Erlang node."""

    process: str
    name: str
    """Registered name of the process, or an empty string if it is not registered."""
    initial_call: str
    current_function: str
    messages: int
    """Number of messages in the process's mailbox."""
    memory: int
    """Memory that the process uses, in bytes."""
    reductions_per_s: int
    messages_taken_per_s: float | None = None
    """Rate at which the process consumes messages. It is measured only for long mailboxes."""


class SupervisedStatus(Struct, frozen=True):
    """A process in the supervision tree of an Erlang application."""

    process: str
    name: str
    """Registered name of the process, or an empty string if it is not registered."""
    module: str
    """Callback module of the process."""
    type: Literal["supervisor", "worker"]
    supervisor: str
    """The process's supervisor, or an empty string for the root of the tree."""
    children: int | None
    """Number of children of a supervisor, including any that are not listed. None if the supervisor
    did not respond.
    """
    messages: int
    """Number of messages in the process's mailbox."""
    restarts_seen: int
    """Number of times that the process was replaced by one with the same name since monitoring
    began.
    """


class ApplicationStatus(Struct, frozen=True):
    """An OTP application that is running on an Erlang node."""

    name: str
    version: str
    processes: list[SupervisedStatus]
    """The supervision tree, with each process listed after its supervisor. Empty for a library
    application.
    """


class NodeStatus(Struct, frozen=True):
    """The status of one node, combining its own report with the views of its peers."""

    name: str
    state: str
    incarnation: int | None
    """The node's incarnation number. This field and `epoch` are None for an external system."""
    epoch: int | None
    share: float | None
    """Fraction of all partition replicas that the node owns, from 0 to 1. None if there is no ring.
    """
    keys: int | None
    """Number of keys that the node stores. The node itself reports this field, `hints`, `filling`
    and `faults`, so they are None if it is not reporting.
    """
    hints: int | None
    """Number of hints (writes for unavailable nodes) that the node stores."""
    filling: int | None
    """Number of partitions that the node is still receiving and cannot yet serve reads for."""
    faults: list[str] | None
    """Descriptions of the network faults that are active on the node."""
    reporting: bool
    """Whether the node's own status was received."""
    window: str
    """Address of the node's HTTP API."""
    seen_by: dict[str, str]
    """The node's membership state according to each other reporting node."""
    rule: RuleStatus | None
    """The node's view of the current master. Its fields are empty in a masterless cluster. None if
    the node is not reporting.
    """
    queue: int | None
    """Number of requests queued at the node, in an architecture where one node handles all
    requests.
    """
    clock_ahead_s: float | None = None
    """Seconds by which the node's clock is ahead of the local clock. The value is negative if the
    node's clock is behind, and 0 if the difference is negligible.
    """
    says: dict[str, str] = {}
    """Metrics that are specific to an external system, formatted for display in that system's
    terms.
    """
    processes: list[ProcessStatus] = []
    """The busiest processes, if this is an Erlang node."""
    address: str = ""
    """Address at which other nodes connect to the node."""
    tags: dict[str, str] = {}
    """Tags that the node advertises to its peers. Only Serf has tags."""
    applications: list[ApplicationStatus] = []
    """Applications that are running on an Erlang node, with the most recently started first."""
    cut_off: bool = False
    """Whether the node is running but unreachable from its peers. `state` is then the peers' view.
    """
    stuck: bool = False
    """Whether the node is paused or hung: its peers have marked it as dead, and its HTTP API
    accepts connections but doesn't respond.
    """
    other_secret: bool = False
    """Whether the node is unreachable because its cluster secret differs from that of its peers."""
    refusal: str = ""
    """The reason that the node's disk rejects writes, with advice. Empty if writes succeed."""


class RingStatus(Struct, frozen=True):
    """The hash ring that most nodes use."""

    partitions: int
    n: int
    digest: str
    slots: int = 0
    """Number of hash slots, for an external system whose slots are grouped into partitions for
    display.
    """


class Reason(Struct, frozen=True):
    """One diagnosis of the cluster's health in `status --json`. The entries in `Status.reasons`
    need an operator's action.
    """

    word: str
    """Stable reason code from `tui.status.health.alarms.WORDS` or `UNANSWERED`. Informational findings
    have their own codes.
    """
    text: str
    nodes: list[NodeId]
    severity: Severity = "critical"
    subcode: str = ""
    """Identifies the diagnosis among those that share `word`."""
    impact: str = ""
    cause: str = ""
    next_step: str = ""
    outlook: str = ""
    """The next event if no operator acts."""
    must_start: list[NodeId] = []
    since: int = 0
    """Start time in microseconds since 1970, or 0 if it is unknown."""


class Status(Struct, frozen=True):
    """The output of `status --json`."""

    verdict: str
    architecture: str | None
    """Architecture of the cluster, or None for an external system."""
    agree: bool
    """Whether all nodes agree on membership and partition ownership, ignoring changes that are
    still propagating. If this is false, `fine` is also false.
    """
    fine: bool
    """Whether the cluster currently needs no operator action. An injected fault counts only through
    its effects.
    """
    nodes: list[NodeStatus]
    incidents: list[Incident]
    ring: RingStatus | None
    reasons: list[Reason] = []
    """The findings that make `fine` false, with the most severe first."""
    notices: list[Reason] = []
    """The informational findings."""
    skipped_checks: list[SkippedCheckStatus] = []
    """The checks that couldn't be performed. This and the following fields are empty for a
    masterless cluster.
    """
    groups: list[GroupStatus] = []
    rings: list[NamedRingStatus] = []
    ring_count: int = 0
    """Number of named rings, including those that `rings` leaves out."""
    traffic: list[LinkStatus] = []
    hint_unit: str = "hints"
    named_processes: list[NamedProcessStatus] = []
    named_process_count: int = 0
    """Number of named processes, including those that `named_processes` leaves out."""
    recoveries: list[RecoveryStatus] = []


def status(view: ClusterView, now: int) -> Status:
    """Build the output of `status --json` from a cluster view."""
    membership = agreement(view, now)
    table = common_ring(view.nodes, now)
    replica_counts = replicas_per_member(table) if table is not None else {}
    total = sum(replica_counts.values())
    nodes = [
        _node_status(
            view,
            node,
            membership,
            now,
            _replica_share(view, replica_counts.get(node.name, 0), total),
        )
        for node in view.nodes.values()
    ]
    if secret := find_secret_mismatch(view, membership, now):
        nodes = [replace(node, other_secret=node.name in secret.nodes) for node in nodes]
    alerts, observed, engine = alarms(view, now), view.observed, engine_info(view)
    return Status(
        verdict=verdict(view, now).whole,
        architecture=architecture_of(view) if engine_info(view) is None else None,
        agree=membership.all
        and len(membership.observers) > 0
        and not _tables_disputed(view, membership, alerts),
        fine=not alerts,
        nodes=nodes,
        incidents=[with_advice(view, incident) for incident in view.incidents],
        ring=None
        if table is None
        else RingStatus(table.partitions, table.replicas, table.digest, table.slots),
        reasons=[_to_reason(view, alarm) for alarm in alerts],
        notices=[_to_reason(view, finding) for finding in findings(view, now) if not finding.alarm],
        skipped_checks=[
            SkippedCheckStatus(c.subject, c.reason, list(c.nodes)) for c in observed.skipped_checks
        ],
        groups=list(map(group_status, observed.groups)),
        rings=[ring_status(view, now, each) for each in observed.rings],
        ring_count=observed.ring_total,
        traffic=link_statuses(view),
        hint_unit=engine.hint_unit if engine is not None else "hints",
        named_processes=process_statuses(view, now),
        named_process_count=observed.process_total,
        recoveries=list(map(recovery_status, observed.recoveries)),
    )


def _to_reason(view: ClusterView, finding: Finding) -> Reason:
    return Reason(
        word=finding.code,
        text=reason_text(view, finding),
        nodes=list(finding.nodes),
        severity=finding.severity,
        subcode=finding.subcode,
        impact=finding.impact,
        cause=finding.cause,
        next_step=finding.next_step,
        outlook=finding.outlook,
        must_start=list(finding.must_start),
        since=finding.since,
    )


UNANSWERED: Final = {
    "connection-refused": "no process is listening at the address",
    "hangs": "the connection was accepted but no response arrived, so the process is paused or hung",
    "no-node": "the server at the address is not a masterless node",
    "no-answer": "no node could be queried for another reason, which the text gives",
}
"""Reason codes that `status` reports when it exits with status 3. Scripts depend on these codes."""


def unreachable_status(error: CommandError) -> Status:
    """Build the output of `status --json` for the case that no node could be queried."""
    code = error.kind if error.kind in UNANSWERED else "no-answer"
    return Status(
        verdict=str(error),
        architecture=None,
        agree=False,
        fine=False,
        nodes=[],
        incidents=[],
        ring=None,
        reasons=[Reason(code, str(error), [], impact=str(error))],
    )


def _tables_disputed(view: ClusterView, membership: Agreement, alerts: Sequence[Finding]) -> bool:
    """Return whether the nodes persistently disagree about who owns the partitions. A brief
    disagreement while a change propagates doesn't count.
    """
    disputed = any(alarm.code in ("owners-disagree", "views-differ") for alarm in alerts)
    observed = (*view.observed.rings, *view.observed.groups)
    differs = any(len(each.opinions) > 1 for each in observed)
    return disputed and (differs or len(rings(view, membership)) > 1)


def _process_status(row: ProcessRow) -> ProcessStatus:
    return ProcessStatus(
        row.process,
        row.name,
        row.begun,
        row.now,
        row.queue,
        row.memory,
        row.reductions,
        round(row.taken, 1) if row.taken >= 0 else None,
    )


def _application_status(running: RunningApplication) -> ApplicationStatus:
    path: list[str] = []
    rows: list[SupervisedStatus] = []
    for row in running.processes:
        del path[row.depth :]
        rows.append(
            SupervisedStatus(
                process=row.process,
                name=row.name,
                module=row.module,
                type="supervisor" if row.supervises else "worker",
                supervisor=path[-1] if path else "",
                children=row.children if row.children >= 0 else None,
                messages=row.queue,
                restarts_seen=row.restarts,
            )
        )
        path.append(row.process)
    return ApplicationStatus(running.name, running.version, rows)


def _replica_share(view: ClusterView, owned: int, total: int) -> float | None:
    """Return the fraction of all partition replicas that a node owns. Return None for an external
    system that has no partitions.
    """
    return owned / total if total else 0.0 if engine_info(view) is None else None


def _node_status(
    view: ClusterView, node: NodeView, membership: Agreement, now: int, share: float | None
) -> NodeStatus:
    nodes = view.nodes
    state: NodeState = state_of(node, membership, now)
    beliefs = {o: nodes[o].beliefs.get(node.name) for o in membership.observers if o != node.name}
    reporting = node.name in membership.observers
    is_native = engine_info(view) is None
    has_master_info = is_native or any(n.rule.leads for n in nodes.values())
    known = [belief for belief in beliefs.values() if belief is not None]
    return NodeStatus(
        name=node.name,
        state=state.word,
        incarnation=max([node.incarnation, *(belief.incarnation for belief in known)])
        if is_native
        else None,
        epoch=max([node.epoch, *(belief.epoch for belief in known)]) if is_native else None,
        share=share,
        keys=node.keys if reporting and reports(view, "keys") else None,
        hints=sum(depth.count for depth in node.hints)
        if reporting and reports(view, "hints")
        else None,
        filling=node.filling if reporting else None,
        faults=list(node.faults) if reporting else None,
        reporting=reporting,
        window=node.window,
        seen_by={
            observer: "unknown" if belief is None else belief.state.word
            for observer, belief in beliefs.items()
        },
        rule=RuleStatus(node.rule.master, node.rule.term, node.rule.leads)
        if reporting and has_master_info
        else None,
        queue=node.queue if reporting else None,
        clock_ahead_s=round(node.clock_ahead_us / 1e6, 1) if reporting and is_native else None,
        says=dict(node.extras) if reporting else {},
        processes=list(map(_process_status, node.processes)) if reporting else [],
        address=node.gossip,
        tags=node.tags,
        applications=list(map(_application_status, node.applications)) if reporting else [],
        cut_off=state.cut_off,
        refusal=_describe_disk_failure(node) if refuses_writes(node, now) else "",
        stuck=is_native and state.word in ("dead", "removed") and node.window_fails == HANGS,
    )


def _describe_disk_failure(node: NodeView) -> str:
    cause = disk_cause(node.refusal)
    return node.refusal if node.refusal.startswith(cause) else cause


def to_json(value: Any) -> str:
    return msgspec.json.encode(value).decode()


def status_text(said: Status, width: int | None = None, summary: Sequence[str] = ()) -> list[str]:
    """Format a status report as human-readable lines. If `width` is given, fit the lines into that
    many columns. The lines in `summary`, which come from `summary_lines`, replace the verdict.
    """
    summary = summary or [said.verdict]
    lines = wrapped(summary, width)
    if said.nodes:
        lines += fitted_table(_node_rows(said), width)
        lines += wrapped([*_notes(said), *_external_notes(said, " ".join(summary))], width)
    return lines


def summary_lines(view: ClusterView, now: int) -> list[str]:
    """Return the verdict as lines of text. If an external system needs an operator, each finding
    has its own line, with its full cause and its next step.
    """
    line = verdict(view, now)
    if not any(finding.alarm or finding.next_step for finding in view.troubles):
        return [line.whole]
    lines: list[str] = []
    for span in line.spans:
        finding = span.finding
        if finding not in view.troubles or not (finding.cause or finding.next_step):
            lines.append(line.whole[span.start : span.end])
            continue
        problem = describe(replace(finding, next_step=""), age_text(view, now, finding))
        lines += [
            f"{problem}.",
            *([f"  Next step: {finding.next_step}."] if finding.next_step else ()),
        ]
    return lines


def _external_notes(report: Status, printed: str) -> list[str]:
    """Return the lines about an external system's rings, groups and named processes, followed by the
    findings whose details are missing from the text that is already `printed`.
    """
    if report.architecture is not None:
        return []
    named_rings = sorted(
        report.rings, key=lambda r: (-r.unavailable, -(r.below_quorum or 0), r.agree)
    )
    count = report.named_process_count
    return [
        *limited(list(map(ring_line, named_rings)), "ring", "ring"),
        *limited(list(map(group_line, report.groups)), "group", "members"),
        *([counted(count, "named process", "named processes")] if count else []),
        *limited(duplicate_lines(report.named_processes), "duplicate", "status --json"),
        *limited(list(backlog_lines(report.traffic, report.hint_unit)), "link", "status --json"),
        *recovery_lines(report.recoveries),
        *(
            f"{reason.text}."
            for reason in report.reasons
            if reason.subcode not in CAUSES
            and any(part not in printed for part in (reason.cause, reason.next_step))
        ),
        *(
            f"{notice.text}."
            for notice in report.notices
            if (notice.next_step or notice.word in _ALWAYS_LISTED)
            and any(part not in printed for part in (notice.impact, notice.next_step))
        ),
    ]


def _notes(said: Status) -> list[str]:
    """Return the lines that follow the table of nodes."""
    lines: list[str] = []
    if said.architecture not in (None, "masterless"):
        lines.append(f"architecture {said.architecture}")
    if said.ring is not None:
        ring = said.ring
        slots = f" of {ring.slots // ring.partitions} slots" if ring.slots else ""
        lines.append(
            f"ring {ring.digest}: {ring.partitions} partitions{slots}, {counted(ring.n, 'owner')} each"
        )
    lines += [f"{node.name}: {node.refusal}." for node in said.nodes if node.refusal]
    lines += [f"{reason.text}." for reason in said.reasons if reason.subcode in CAUSES]
    if any(node.other_secret for node in said.nodes):
        lines.append(
            "The secret is in the file given by `--secret-file`. A node reloads the file "
            "when it changes."
        )
    if said.architecture == "masterless":
        lines += _recovery_advice(said)
    if said.architecture is not None and len(said.nodes) == 1 and not said.fine:
        lines.append(
            f"If {said.nodes[0].name} should have joined other nodes, check --join, "
            "and that their gossip ports are open for both TCP and UDP."
        )
    lines += [
        f"active faults on {node.name}: {'; '.join(node.faults)}"
        for node in said.nodes
        if node.faults
    ]
    return lines


def _node_rows(report: Status) -> list[list[str]]:
    """Return the rows of the node table, including the header row."""
    has_master = report.architecture not in (None, "masterless")
    rows = [
        ["node", "state", "inc", "follows" if has_master else "share", "keys", "hints", "seen by"]
    ]
    rows += [
        [
            node.name,
            "cut off" if node.cut_off else node.state,
            "-" if node.incarnation is None else str(node.incarnation),
            _format_master(node.rule)
            if has_master
            else "-"
            if node.share is None
            else f"{100 * node.share:.1f}%",
            "-" if node.keys is None else str(node.keys),
            "-" if node.hints is None else str(node.hints),
            _format_peer_views(node),
        ]
        for node in report.nodes
    ]
    if report.architecture is None:  # Omit the columns that an external system doesn't report.
        columns = [
            column
            for column in range(7)
            if column < 2 or column == 6 or _column_has_data(rows, column)
        ]
        rows = [[row[column] for column in columns] for row in rows]
        rows[0].append("details")
        for row, node in zip(rows[1:], report.nodes, strict=True):
            tags = [f"{key}={value}" for key, value in node.tags.items()]
            metrics = [f"{label} {value}" for label, value in node.says.items()]
            row.append(", ".join([*tags[:DETAILS_MAX], *metrics[:DETAILS_MAX]]))
    return rows


def _recovery_advice(report: Status) -> list[str]:
    """Return advice on restoring the unavailable nodes of a masterless cluster, or on removing them
    permanently.
    """
    lines: list[str] = []
    misconfigured = [node.name for node in report.nodes if node.other_secret]
    misconfigured += [
        name
        for reason in report.reasons
        if reason.subcode == "udp-blocked"
        for name in reason.nodes
    ]
    partitioned = [
        NodeId(node.name)
        for node in report.nodes
        if node.cut_off and node.name not in misconfigured
    ]
    if partitioned:
        step = (
            f"restore the network, and {'it' if len(partitioned) == 1 else 'they'} will rejoin "
            "automatically"
        )
        lines.append(f"{member_state_text('cut-off', partitioned)}: {step}.")
    emptied = {NodeId(n) for r in report.reasons if r.word == "data-lost" for n in r.nodes}
    if emptied:
        lines += [
            "If the old disks were only unmounted, stop all nodes with kill -9 (SIGTERM "
            "would move their keys to other nodes),",
            "mount the disks, and restart all nodes. Data that exists only on the new "
            "disks will be lost.",
            "If the old disks are lost, run `drain` and then `drain --undo` on each of "
            "these nodes in turn to clear this alert.",
        ]
    down = [node.name for node in report.nodes if node.state in ("dead", "removed")]
    stuck = [NodeId(node.name) for node in report.nodes if node.stuck]
    if stuck:
        verb, processes = ("is", "its process") if len(stuck) == 1 else ("are", "their processes")
        lines.append(
            f"{joined(stuck, len(stuck))} {verb} paused or hung: run kill -CONT on {processes}."
        )
    lost = [NodeId(name) for name in down if name not in (*partitioned, *stuck, *misconfigured)]
    if lost:
        names, pronoun = joined(lost, len(lost)), "it" if len(lost) == 1 else "them"
        how = "restart the service, or press Ctrl-C and run the same `up N --data DIR` again"
        if not emptied.issuperset(lost):
            lines.append(
                f"To bring {names} back, restart {pronoun} with the same data directory ({how})."
            )
        lines.append(
            f"If {names} will never return, use `forget` to remove {pronoun} from the cluster."
        )
    return lines


def _column_has_data(rows: list[list[str]], column: int) -> bool:
    return any(row[column] not in ("-", "0.0%") for row in rows[1:])


def _format_master(rule: RuleStatus | None) -> str:
    """Format the master that a node follows, or "MASTER" if the node is the master."""
    if rule is None:
        return "-"
    term = f", term {rule.term}" if rule.term else ""
    if rule.leads:
        return f"MASTER{term}"
    return f"{rule.master}{term}" if rule.master else "none"


def diagnosis_key(said: Status) -> object:
    """Return a value that `--watch` compares to detect a changed diagnosis. The value omits elapsed
    times and counters, which change constantly.
    """
    listed = (*said.reasons, *said.notices)
    diagnoses = [
        (r.word, r.subcode, r.nodes, r.must_start, NUMBERS.sub("N", r.next_step)) for r in listed
    ]
    return diagnoses, said.agree, said.fine, [(node.name, node.state) for node in said.nodes]


class StatusWatch:
    """The state of `status --watch`, which prints the status again whenever the diagnosis changes."""

    def __init__(self) -> None:
        self._last: object = None
        self._blocks = 0

    def has_changed(self, said: Status) -> bool:
        before, self._last = self._last, diagnosis_key(said)
        return self._last != before

    def block(
        self, said: Status, now: int, width: int | None = None, summary: Sequence[str] = ()
    ) -> list[str]:
        self._blocks += 1
        return [*([""] if self._blocks > 1 else []), clock(now), *status_text(said, width, summary)]


def _format_peer_views(node: NodeStatus) -> str:
    """Summarize which state the other nodes report for a node. For example, "alive by 4" means that
    four peers consider it alive. If the peers disagree, they are listed by name.
    """
    observers_by_state: dict[str, list[str]] = {}
    for observer, state in node.seen_by.items():
        observers_by_state.setdefault(state, []).append(observer)
    if len(observers_by_state) == 1:
        state, observers = next(iter(observers_by_state.items()))
        return f"{state} by {len(observers)}"
    return (
        ", ".join(
            f"{state} by {' '.join(observers)}" for state, observers in observers_by_state.items()
        )
        or "-"
    )


def members(view: ClusterView, now: int) -> dict[str, dict[str, str]]:
    """Return the state that each node reports for each member. For example, `result["n1"]["n2"]` is
    the state of n2 according to n1.
    """
    membership = agreement(view, now)
    return {
        observer: {
            subject: belief.state.word for subject, belief in view.nodes[observer].beliefs.items()
        }
        for observer in membership.observers
    }


def members_text(matrix: dict[str, dict[str, str]], names: Sequence[str]) -> list[str]:
    """Format the membership states as a table. Each row shows the states that one node reports for
    the other nodes.
    """
    rows = [["", *names]]
    for observer, row in matrix.items():
        cells = ["·" if name == observer else row.get(name, "unknown") for name in names]
        rows.append([observer, *cells])
    return table(rows)


def groups_text(view: ClusterView) -> list[str]:
    """Format the membership of each group as a table with one row for each reporting node. An
    asterisk marks an entry that differs from the most commonly reported membership.
    """
    lines: list[str] = []
    for group in view.observed.groups:
        names, common = group_nodes(group), group.opinions[0]
        held = {name: opinion for opinion in group.opinions for name in opinion.observers}
        rows = [["", *names]]
        for observer in (name for name in names if name in held):
            pairs = ((group_state(held[observer], n), group_state(common, n)) for n in names)
            rows.append([observer, *(own + "*" * (own != usual) for own, usual in pairs)])
        lines += ["", f"{group.kind} {group.name}: {group_agreement_text(group)}", *table(rows)]
    return lines


def ring(view: ClusterView, now: int) -> dict[str, Any]:
    current_ring = common_ring(view.nodes, now)
    if current_ring is None:
        return {"partitions": 0, "n": 0, "digest": "", "members": [], "owners": []}
    return {
        "partitions": current_ring.partitions,
        "n": current_ring.replicas,
        "digest": current_ring.digest,
        "members": list(current_ring.members),
        "owners": [
            [current_ring.members[index] for index in owners] for owners in current_ring.owners
        ],
    }


def ring_text(found: dict[str, Any]) -> list[str]:
    return [
        f"ring {found['digest']}: {found['partitions']} partitions, "
        f"{counted(found['n'], 'owner')} each",
        *(f"{number:>5}  {' '.join(owners)}" for number, owners in enumerate(found["owners"])),
    ]
