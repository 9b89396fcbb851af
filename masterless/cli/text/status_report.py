"""The document that `status --json` prints. Scripts depend on its field names."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.incidents.model import Incident, one_incident_per_node
from cluster.observe.details.node_figures import NodeFigures, known_address, node_figures
from cluster.observe.health.advice import operator_advice
from cluster.observe.health.findings import assess_health
from cluster.observe.health.next_steps import full_finding_text
from cluster.observe.health.problems.clients import Outcome
from cluster.observe.health.problems.connectivity.agreement import ring_digests
from cluster.observe.health.problems.evidence import shortfall_text
from cluster.observe.health.problems.nodes.instability import check_stability
from cluster.observe.health.problems.requests import describe_disk_failure
from cluster.observe.health.restarts import failure_notes, predict_stop_impact, stop_caveats
from cluster.observe.health.verdict import verdict
from cluster.observe.state.assessment import assess
from cluster.observe.state.data.coverage import (
    most_common_ring,
    refuses_writes,
    replicas_per_member,
)
from cluster.observe.state.data.placement import (
    members_without_partitions,
    owned_partitions,
    partitions_by_node,
    role_according_to_peers,
    slot_share,
)
from cluster.observe.state.incident_accounts import with_operator_advice
from cluster.observe.state.masters import architecture_of, claims_to_lead, leaders
from cluster.observe.state.nodes.agreement import MemberViews, member_agreement
from cluster.observe.state.nodes.diagnoses import Diagnosis
from cluster.observe.state.nodes.hosts import node_locations, nodes_at
from cluster.observe.state.nodes.node_states import NOT_READY, NodeState, node_state
from cluster.observe.state.nodes.pods import terminating_nodes
from cluster.observe.state.requirements import fault_tolerance, unmet_requirements
from cluster.observe.state.system import engine_info, reports_metric, traits_of, unready_nodes
from cluster.observe.view.model import ClusterView, NodeView
from cluster.observe.view.node_labels import abbreviate_names
from cluster.util.grammar import joined
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Evidence, RequirementKind
from cluster.values.observer.findings import Finding, Severity
from cluster.values.observer.observed import NodeRecovery, SkippedCheck
from cluster.values.snapshot import ProcessRow, RingTable, RunningApplication
from masterless.cli.errors import CommandError
from masterless.cli.text.observed_report import (
    GroupStatus,
    LinkStatus,
    NamedProcessStatus,
    NamedRingStatus,
    RecoveryStatus,
    SkippedCheckStatus,
    group_status,
    link_statuses,
    process_statuses,
    recovery_status,
    ring_status,
)

_LABEL_WIDTH_MAX: Final = 24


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
    """Whether the node is paused or hung: its peers have marked it as dead, and it accepts
    connections but doesn't respond.
    """
    other_secret: bool = False
    """Whether the node is unreachable because its cluster secret differs from that of its peers."""
    refusal: str = ""
    """The reason that the node's disk rejects writes, with advice. Empty if writes succeed."""
    label: str = ""
    """The state as the text output and the dashboard show it. Its wording can change."""
    slot_share: float | None = None
    """Fraction of the hash slots whose master is the node. None if the system has no slots."""
    diagnosis: Diagnosis = ""
    """The condition of a masterless node, or an empty string if it has none."""
    requests: Outcome = "unknown"
    """Whether all requests through a masterless node succeed, or some fail. It is always unknown for
    a node that wasn't read.
    """
    data_bytes: int | None = None
    """Size of a masterless node's data file. None if the node doesn't report it."""
    disk_free_bytes: int | None = None
    """Free space on the disk of that node's data file. None if the node doesn't report it."""
    version: str | None = None
    uptime_s: float | None = None
    restarts: int | None = None
    """Number of earlier starts with the node's data directory."""

    @property
    def figures(self) -> NodeFigures:
        return NodeFigures(
            address=known_address(self.window, self.address),
            version=self.version,
            uptime_us=None if self.uptime_s is None else round(self.uptime_s * 1e6),
            restarts=self.restarts,
            data_bytes=self.data_bytes,
            free_bytes=self.disk_free_bytes,
        )


class RingStatus(Struct, frozen=True):
    """The hash ring that most nodes use."""

    partitions: int
    n: int
    digest: str
    slots: int = 0
    """Number of hash slots, for an external system whose slots are grouped into partitions for
    display.
    """
    members_without_partitions: list[NodeId] = []
    """The members of the ring that own no partition. That is not a fault."""


class Reason(Struct, frozen=True):
    """One diagnosis of the cluster's health in `status --json`. The entries in `Status.reasons`
    need an operator's action.
    """

    word: str
    """Stable reason code from `cluster.observe.health.order` or `UNANSWERED`. Informational findings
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
    steps: list[str] = []
    """The actions in `next_step`, in the order in which to take them."""


REPLICA_STATE: Final = "replica state"
"""The entry of `NodeStatus.says` that exists only while the node can't serve current data."""


class FailureStatus(Struct, frozen=True):
    """One thing that would fail if the nodes of `--without` stopped."""

    kind: RequirementKind
    subject: str
    needed: int
    remaining: list[NodeId]
    """The usable nodes that would remain. For a ring, each range needs `needed` owners among them."""
    ranges: int | None
    fraction: float | None
    already: bool
    """Whether the subject has too few nodes even now."""
    text: str
    notes: list[str] = []


class PredictionStatus(Struct, frozen=True):
    """The result of `status --without`."""

    nodes: list[NodeId]
    """The nodes that are assumed to stop."""
    outcome: Literal["safe", "fails", "unknown"]
    """"safe" if nothing would fail, "fails" if something would or data could be lost, or "unknown"
    without evidence.
    """
    failures: list[FailureStatus]
    """The things that would fail. The list is uncertain if the outcome is "unknown"."""
    failovers: list[str]
    """Descriptions of the things that would be interrupted until another node has taken over."""
    unverified: list[SkippedCheckStatus]
    """The reasons why the outcome is unknown."""
    warnings: list[str] = []
    """The risks and assumptions that don't change the outcome."""
    data_risks: list[str] = []
    """The ways in which the stop can lose data. If there is one, the outcome isn't "safe"."""


class AddressStatus(Struct, frozen=True):
    """The reason why one address couldn't be read."""

    address: str
    word: str
    """Stable reason code from `UNANSWERED`."""
    text: str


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
    """Whether the cluster is verified and needs no operator action. An injected fault counts only
    through its effects.
    """
    nodes: list[NodeStatus]
    incidents: list[Incident]
    ring: RingStatus | None
    reasons: list[Reason] = []
    """The findings that need an operator's action, with the most severe first."""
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
    verified: bool = False
    """Whether nodes were read, and `unverified` is empty."""
    unverified: list[SkippedCheckStatus] = []
    """The skipped checks, and everything else that a healthy verdict needs but wasn't verified."""
    single_points_of_failure: list[NodeId] = []
    operations: list[str] = []
    """The operations in progress."""
    without: PredictionStatus | None = None
    addresses: list[AddressStatus] = []
    """The result for each address, if no node could be read."""
    assumptions: list[str] = []
    """The things that the verdict assumes, because the system can't show them."""
    state_names: dict[str, str] = {}
    """An external system's own names for the states in `seen_by`, such as PFAIL for "suspect"."""
    advice: list[str] = []
    """The steps that an operator can take for the nodes of a masterless cluster."""
    waiting_for: str = ""
    """The part of the recovery that hadn't ended at the time limit of `--wait`. If there is one,
    `fine` is false.
    """


def build_status(view: ClusterView, now: int) -> Status:
    """Build the output of `status --json` from a cluster view."""
    membership = member_agreement(view, now)
    table = most_common_ring(view.nodes, now)
    owned = owned_partitions(view, table, membership) if table is not None else {}
    total = sum(replicas_per_member(table).values()) if table is not None else 0
    total += table.owners.count(()) if table is not None and table.slots else 0  # Unassigned slots.
    for name in leaders(view, now) if table is not None and table.slots else ():
        if name not in owned and (own := view.nodes[name].ring):  # It hasn't met the other masters.
            owned = owned | {name: partitions_by_node(own).get(name, frozenset())}
    shares = {name: _replica_share(view, len(owned.get(name, ())), total) for name in view.nodes}
    nodes = [_node_status(view, n, membership, now, shares[n.name]) for n in view.nodes.values()]
    assessment = assess_health(view, now)
    if secret := assessment.find_alarm("secrets-differ"):
        nodes = [replace(node, other_secret=node.name in secret.nodes) for node in nodes]
    alerts, observed, engine = assessment.alarms, view.observed, engine_info(view)
    tolerance = fault_tolerance(assessment.evidence)
    return Status(
        verdict=verdict(view, now).full_text,
        architecture=architecture_of(view) if engine_info(view) is None else None,
        agree=membership.all_agree
        and len(membership.observers) > 0
        and not _is_ownership_disputed(view, membership, alerts),
        fine=assessment.outcome == "fine",
        nodes=nodes,
        incidents=[
            with_operator_advice(view, incident)
            for incident in one_incident_per_node(view.incidents)
        ],
        ring=None if table is None else _ring_table_status(table),
        reasons=[_finding_to_reason(view, alarm) for alarm in alerts],
        notices=[_finding_to_reason(view, each) for each in assessment.findings if not each.alarm],
        skipped_checks=_skipped_check_statuses(observed.skipped_checks),
        groups=list(map(group_status, observed.groups)),
        rings=[ring_status(view, now, each) for each in observed.rings],
        ring_count=observed.ring_total,
        traffic=link_statuses(view),
        hint_unit=engine.hint_unit if engine is not None else "hints",
        named_processes=process_statuses(view, now),
        named_process_count=observed.process_total,
        recoveries=[
            recovery_status(r if alerts else _without_operator_stages(r))
            for r in observed.recoveries
        ],
        verified=assessment.is_verified,
        unverified=_skipped_check_statuses(assessment.unverified),
        single_points_of_failure=list(tolerance.single_points),
        operations=list(tolerance.operations),
        assumptions=[
            c.text for c in assessment.evidence.caveats if c.kind == "assumption" and not c.nodes
        ],
        state_names=dict(traits_of(view.nodes).state_names),
        advice=operator_advice(view, now),
    )


def _skipped_check_statuses(checks: Iterable[SkippedCheck]) -> list[SkippedCheckStatus]:
    return [SkippedCheckStatus(c.subject, c.reason, list(c.nodes)) for c in checks]


def _without_operator_stages(recovery: NodeRecovery) -> NodeRecovery:
    """Remove the stages that ask an operator to bring the node back. Only an alarm justifies them."""
    stages = (s for s in recovery.stages if s.state != "manual" or s.after_return or s.total)
    return replace(recovery, stages=tuple(stages))


def _find_nodes(view: ClusterView, evidence: Evidence, query: str) -> list[NodeId]:
    """Return the members on this host, or the member with this name, address or short name. Raises
    ValueError if there is none, or a short name is ambiguous. The short names include the
    dashboard's labels of any width.
    """
    members = list(dict.fromkeys((*view.nodes, *evidence.members)))
    if query in members:
        return [NodeId(query)]
    if on_host := nodes_at(node_locations(view, evidence), query):
        return on_host
    labels = [abbreviate_names(members, width) for width in range(2, _LABEL_WIDTH_MAX)]
    found = [n.name for n in view.nodes.values() if query and query in (n.gossip, n.window)]
    found = found or [n for n in members if query in (*n.split("@"), n.partition(".")[0])]
    found = found or [n for n in members if any(each.get(n) == query for each in labels)]
    if not found:
        raise ValueError(f"no node or host is named {query!r}. The nodes are {', '.join(members)}.")
    if len(found) > 1:
        raise ValueError(f"{query!r} matches {joined(found)}. Specify the full name.")
    return found


def predict_outage(view: ClusterView, now: int, stopped_nodes: Iterable[str]) -> PredictionStatus:
    """Build the result of `status --without` for nodes that are given by name, address or host.

    Raises ValueError if a node is unknown, or if the system has no requirements.
    """
    evidence = assess_health(view, now).evidence
    if not evidence.service:
        raise ValueError(
            "cannot predict the effect of a failure for this system, because the effect depends on "
            "the application. masterless, Redis, etcd, Cassandra, CouchDB and RabbitMQ are supported."
        )
    found = (name for query in stopped_nodes for name in _find_nodes(view, evidence, query))
    stopped = list(dict.fromkeys(found))
    outcome, failures, failovers, doubts = predict_stop_impact(view, now, stopped)
    unmet = [each.requirement for each in unmet_requirements(evidence)]
    leaving = {*stopped, *terminating_nodes(view)}
    rows: list[FailureStatus] = []
    for failure in failures:
        need, ranges, fraction = failure
        remaining = [name for name in need.usable_nodes if name not in leaving]
        if set(need.blockers).difference(stopped):
            remaining = []
        rows.append(
            FailureStatus(
                need.kind,
                need.subject,
                need.needed,
                remaining,
                ranges,
                fraction,
                need in unmet,
                shortfall_text(failure),
                failure_notes(need),
            )
        )
    caveats = stop_caveats(evidence, stopped)
    data_risks = [caveat.text for caveat in caveats if caveat.can_lose_data]
    if data_risks and outcome == "safe":
        outcome = "fails"
    warnings = [caveat.text for caveat in caveats if not caveat.can_lose_data]
    warnings.extend(
        f"{unstable.impact}, so this result might not last"
        for unstable in check_stability(assess(view, now))
        if not unstable.nodes or not set(unstable.nodes).issubset(stopped)
    )
    return PredictionStatus(
        stopped, outcome, rows, failovers, _skipped_check_statuses(doubts), warnings, data_risks
    )


def _finding_to_reason(view: ClusterView, finding: Finding) -> Reason:
    running = unready_nodes(view)
    return Reason(
        word=finding.code,
        text=full_finding_text(view, finding),
        nodes=list(finding.nodes),
        severity=finding.severity,
        subcode=finding.subcode,
        impact=finding.impact,
        cause=finding.cause,
        next_step=finding.next_step,
        outlook=finding.outlook,
        must_start=[name for name in finding.must_start if name not in running],
        since=finding.since,
        steps=list(finding.steps),
    )


UNANSWERED: Final = {
    "connection-refused": "no process is listening at the address",
    "hangs": "the connection was accepted but no response arrived, so the process is paused or hung",
    "no-node": "the server at the address is not a masterless node",
    "route-failed": "the route of --via failed, so the state of the nodes is unknown",
    "no-answer": "no node could be queried for another reason, which the text gives",
}
"""Reason codes that `status` reports when it exits with status 3. Scripts depend on these codes."""


def unreachable_status(error: CommandError) -> Status:
    """Build the output of `status --json` for the case that no node could be queried."""
    reasons = [Reason(_unreachable_reason_code(error.kind), str(error), [], impact=str(error))]
    expired = [
        str(e) for e in error.by_address.values() if e.failure and e.failure.kind == "expired"
    ]
    reasons += [Reason("certificate-expired", text, [], impact=text) for text in expired]
    return Status(
        verdict=str(error),
        architecture=None,
        agree=False,
        fine=False,
        nodes=[],
        incidents=[],
        ring=None,
        reasons=reasons,
        addresses=[
            AddressStatus(address, _unreachable_reason_code(each.kind), str(each))
            for address, each in error.by_address.items()
        ],
    )


def _unreachable_reason_code(error_kind: str) -> str:
    return error_kind if error_kind in UNANSWERED else "no-answer"


def _is_ownership_disputed(
    view: ClusterView, membership: MemberViews, alerts: Sequence[Finding]
) -> bool:
    """Return whether the nodes persistently disagree about who owns the partitions. A brief
    disagreement while a change propagates doesn't count.
    """
    disputed = any(alarm.code in ("owners-disagree", "views-differ") for alarm in alerts)
    observed = (*view.observed.rings, *view.observed.groups)
    differs = any(len(each.opinions) > 1 for each in observed)
    return disputed and (differs or len(ring_digests(view, membership)) > 1)


def _process_status(row: ProcessRow) -> ProcessStatus:
    return ProcessStatus(
        row.process,
        row.name,
        row.initial_call,
        row.now,
        row.queue,
        row.memory,
        row.reductions,
        round(row.consumed_per_s, 1) if row.consumed_per_s >= 0 else None,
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


def _ring_table_status(table: RingTable) -> RingStatus:
    idle = members_without_partitions(table)
    return RingStatus(table.partitions, table.replicas, table.digest, table.slots, idle)


def _replica_share(view: ClusterView, owned_count: int, total_count: int) -> float | None:
    """Return the fraction of all partition replicas that a node owns. Return None for an external
    system that has no partitions.
    """
    return owned_count / total_count if total_count else 0.0 if engine_info(view) is None else None


def _node_status(
    view: ClusterView,
    node: NodeView,
    membership: MemberViews,
    now: int,
    replica_share: float | None,
) -> NodeStatus:
    nodes = view.nodes
    state = node_state(view, node.name, now)
    beliefs = {o: nodes[o].beliefs.get(node.name) for o in membership.observers if o != node.name}
    reporting = node.name in membership.observers
    is_native = engine_info(view) is None
    has_master_info = is_native or any(n.rule.leads for n in nodes.values())
    details = dict(node.extras) if reporting else role_according_to_peers(view, node.name, now)
    ring = node.ring if reporting else most_common_ring(nodes, now)
    known = [node, *(belief for belief in beliefs.values() if belief is not None)]
    figures = node_figures(node, now)
    return NodeStatus(
        name=node.name,
        state=state.word,
        incarnation=max(each.incarnation for each in known) if is_native else None,
        epoch=max(each.epoch for each in known) if is_native else None,
        share=replica_share,
        keys=node.keys if reporting and reports_metric(view, "keys") else None,
        hints=node.hint_count if reporting and reports_metric(view, "hints") else None,
        filling=node.filling if reporting else None,
        faults=list(node.faults) if reporting else None,
        reporting=reporting,
        window=node.window,
        seen_by={
            observer: "unknown" if belief is None else belief.state.label
            for observer, belief in beliefs.items()
        },
        rule=RuleStatus(node.rule.master, node.rule.term, claims_to_lead(node))
        if reporting and has_master_info
        else None,
        queue=node.queue if reporting else None,
        clock_ahead_s=round(node.clock_ahead_us / 1e6, 1) if reporting and is_native else None,
        says=_node_details(details, state),
        processes=list(map(_process_status, node.processes)) if reporting else [],
        address=node.gossip,
        tags=node.tags,
        applications=list(map(_application_status, node.applications)) if reporting else [],
        cut_off=state.cut_off,
        refusal=describe_disk_failure(node) if refuses_writes(node, now) else "",
        stuck=state.hung,
        label=state.label,
        diagnosis=state.diagnosis,
        requests=assess_health(view, now).effect.outcomes.get(node.name, "unknown"),
        data_bytes=figures.data_bytes,
        disk_free_bytes=figures.free_bytes,
        version=figures.version,
        uptime_s=None if figures.uptime_us is None else round(figures.uptime_us / 1e6, 1),
        restarts=figures.restarts,
        slot_share=slot_share(ring, node.name) if ring is not None and ring.slots else None,
    )


def _node_details(details: dict[str, str], state: NodeState) -> dict[str, str]:
    if state.unready:
        details[REPLICA_STATE] = NOT_READY
    elif replica := state.replica:
        details[REPLICA_STATE] = replica.label
    return details
