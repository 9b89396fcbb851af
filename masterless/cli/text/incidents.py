"""Text and JSON output of `incidents`.

The list of past trouble is derived from the nodes' history (`GET /record`) or from a recording, by the
same code as the dashboard's. The JSON field names are a stable interface, but the text may change.

Nodes don't know when a peer was killed or paused, so an incident starts at the last message
received from that peer. A dashboard that injected the fault shows the exact time instead.

The nodes can't observe why a process stopped, or the timeouts and refused connections of clients. They
miss a restart that no peer has suspected. A new node that is killed before it has saved a key or its
member list looks like a node that has lost its disk.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from typing import Literal

from msgspec import Struct, convert
from msgspec.structs import replace

from cluster.analysis.incidents.model import (
    Incident,
    IncidentStage,
    MilestoneName,
    SplitSides,
    StageName,
    one_incident_per_node,
)
from cluster.facts.envelope import FactId
from cluster.facts.node import SnapshotTaken
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import discard_findings
from cluster.observe.health.secrets import find_secret_mismatch
from cluster.observe.health.statements import sorted_nodes
from cluster.observe.recording.alarm_log import Impact
from cluster.observe.recording.cluster_restart import ClusterRestart
from cluster.observe.recording.failed_requests import FailureRun
from cluster.observe.recording.history import RecordedHistory, observed_stages
from cluster.observe.recording.trouble_rows import trouble_list
from cluster.observe.sources.history import history_start
from cluster.observe.sources.history_reader import HistoryReader
from cluster.observe.state.incident_accounts import NOT_MEASURED, IncidentAccount, account_of
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.state.system import engine_info
from cluster.observe.view.episodes.model import EpisodeId, episode_id_of
from cluster.observe.view.model import ClusterView
from cluster.observe.view.trouble import TroubleKind, TroubleList
from cluster.observe.wording.incident_summary import (
    format_stage_item_count,
    has_partial_figures,
    headline,
    qualify_duration,
)
from cluster.observe.wording.layout import format_table, format_time
from cluster.observe.wording.older_failures import absent_without_incident, older_failure_texts
from cluster.observe.wording.stage_text import DeclaredTitles, describe_stage_blocker, stage_title
from cluster.observe.wording.trouble_list import UNCOUNTED_REQUESTS, coverage_texts
from cluster.util.grammar import counted, joined
from cluster.util.quantities import duration
from cluster.values.members import NodeId
from masterless.cli.cluster_queries import FailureHistory, ViewAndTime
from masterless.cli.text.incident_report import REPEATS_MIN, displayed_stages

State = Literal["pending", "open", "done", "overtaken", "skipped"]
"""State of a recovery stage. `overtaken` means that a later event ended the stage before it
completed.
"""
_DETECTION = ("silent", "suspected", "dead")


class RecoveryStageDocument(Struct, frozen=True):
    """One recovery stage of an incident. Timestamps are microseconds since the Unix epoch, or 0 if
    not yet reached.
    """

    name: StageName
    state: State
    began: int
    ended: int
    took_us: int
    """Duration of the stage in microseconds, or the elapsed time if it is still open."""
    witness: NodeId
    """Name of the node that observed the stage."""
    causes: tuple[FactId, ...]
    """The (node, epoch, sequence number) of each event that started or ended the stage."""
    waiting_on: str
    due: int
    count: int
    missing: int | None = None
    """Number of partitions whose data was missing when the stage ended, or None if not assessed."""


class MilestoneDocument(Struct, frozen=True):
    """A notable moment during a node failure, as it appears in the JSON output. `at` is 0 if that
    moment hasn't occurred.
    """

    name: MilestoneName
    at: int
    witness: NodeId
    causes: tuple[FactId, ...]
    count: int


class AccountDocument(Struct, frozen=True):
    """An incident as the dashboard shows it, with the stages that the cluster's architecture has.
    An election is the stage `promoted`.
    """

    open: bool
    ended: int
    stages: list[RecoveryStageDocument]


class IncidentDocument(Struct, frozen=True):
    """One failure of a node process, with the stages of its recovery."""

    subject: NodeId
    """The failed node. Empty for packet loss or a delay on every link."""
    epoch: int
    fault: str
    open: bool
    summary: str
    began: int
    ended: int
    took_us: int
    false_alarm: bool
    interrupted: bool
    """Whether the node returned and failed again before recovery finished. The second failure is a
    separate incident.
    """
    confirmed: bool
    stages: list[RecoveryStageDocument]
    milestones: list[MilestoneDocument]
    sides: SplitSides = ()
    """The sides of a network split, largest first. The split is listed for each node that it cut
    off from the first side.
    """
    discarded: int = 0
    """Number of keys whose acknowledged writes former masters discarded because of the incident."""
    restarted: bool = False
    """Whether a masterless node returned as a new process."""
    account: AccountDocument | None = None
    might_be_split: bool = False
    """Whether the node's own history, which tells a network split from a failure, is missing."""
    began_earlier: bool = False
    """This field and the next two are those of `Incident`, and say which histories are missing."""
    lacks_witnesses: bool = False
    has_unknown_sides: bool = False
    returned_empty: bool = False
    """Whether a masterless node returned with a new data directory."""
    part_of: int | None = None
    """The index of the unstable period that the text lists in place of the incident."""
    held_stages: tuple[StageName, ...] = ()
    """The stages that had to wait because a demo held their timers."""

    @property
    def removed(self) -> bool:
        return any(each.name == "rebuilt" and each.began for each in self.stages)

    @property
    def wiped(self) -> bool:
        return self.fault == "wipe"


class UnstablePeriodDocument(Struct, frozen=True):
    """A period in which a node, a link or the network kept losing contact."""

    kind: str
    """A subcode of `contact-unstable`."""
    nodes: tuple[NodeId, ...]
    summary: str
    began: int
    ended: int
    """0 if the period isn't over."""
    failed_requests: int


class RowDocument(Struct, frozen=True):
    """One failure of any kind. `TroubleRow` describes the fields."""

    kind: TroubleKind
    began: int
    ended: int
    text: str
    nodes: tuple[NodeId, ...]
    failed_requests: int | None
    began_earlier: bool


class HistoryDocument(Struct, frozen=True):
    """All past trouble. `TroubleList` describes the fields."""

    rows: list[RowDocument] = []
    complete_since: int = 0
    partial_since: int = 0
    shorter_memories: dict[NodeId, int] = {}
    without_snapshots: tuple[NodeId, ...] = ()
    is_external: bool = False
    has_uncounted_requests: bool = False


class IncidentsDocument(Struct, frozen=True):
    """The output of `incidents --json`."""

    at: int
    open: int
    """Number of incidents that are still open."""
    reporting: list[NodeId]
    silent: list[NodeId]
    """Names of the nodes that didn't respond."""
    forgotten: dict[NodeId, int]
    """Number of old events that each node has discarded from its history."""
    incidents: list[IncidentDocument]
    cause: str = ""
    """Reason why running nodes cannot rejoin the cluster, such as a mismatched secret. Empty if
    unknown.
    """
    impacts: list[Impact] = []
    """Every alarm, oldest first."""
    damage: str = ""
    """A description of the part of a recording that couldn't be read."""
    history_begins_at: int = 0
    """Time of the oldest event that the running nodes retain, or 0 for a recording."""
    older_failures: list[NodeId] = []
    """The members that are down, and that failed before `history_begins_at`."""
    loss: str = ""
    """A description of the discarded writes that the nodes report until an operator accepts the loss."""
    active_alarms: list[str] = []
    """The impact of each alarm that is active now, or was at the end of a recording."""
    unstable_periods: list[UnstablePeriodDocument] = []
    """The periods of repeated lost contact. The text lists a period in place of its false alarms
    and brief outages, unless they are open or have lost writes.
    """
    failure_runs: list[FailureRun] = []
    """The runs of other failed requests. A run ends after 30 calm seconds. Invalid requests, a
    single failure and the cluster's start add no run.
    """
    remembered_since: dict[NodeId, int] = {}
    """Time of each running node's oldest event. A node's earlier failed requests are unknown."""
    cluster_restart: ClusterRestart | None = None
    """The restart of all nodes, if the restarted nodes outnumber the absent members that haven't
    been forgotten. A later restart removes the entry, and a rolling restart normally has none.
    """
    history: HistoryDocument | None = None
    """The list that combines the entries above. None for the summary of a demo's script."""


def history_of_running_nodes(
    history: FailureHistory, now: int, present: ViewAndTime | None = None
) -> RecordedHistory:
    """Analyze the nodes' history. `present` is a later view of `status`, which has the last word."""
    reader = HistoryReader(history.facts)
    if present is not None:
        reader.check_present(*present)
    return reader.history(now)


def _history_document(history: RecordedHistory) -> HistoryDocument:
    return convert(trouble_list(history), HistoryDocument, from_attributes=True)


def recorded_incidents_document(history: RecordedHistory, damage: str) -> IncidentsDocument:
    """Build the document for `incidents FILE.rec --json`."""
    now = history.end_us
    documents: list[IncidentDocument] = []
    for incident in _listed_accounts(history):
        document = _incident_document(incident, history.view, now)
        if engine_info(history.view) is not None:
            stages = [
                _stage_document(each, now) for each in observed_stages(history, incident.record)
            ]
            document = replace(document, stages=stages)
        documents.append(replace(document, part_of=history.period_index(incident)))
    return IncidentsDocument(
        at=now,
        open=sum(document.open for document in documents),
        reporting=[name for name, node in history.view.nodes.items() if node.reported_at],
        silent=[],
        forgotten={},
        incidents=documents,
        impacts=history.impacts,
        damage=damage,
        active_alarms=[each.impact for each in history.problems if not each.ended],
        unstable_periods=_period_documents(history),
        failure_runs=history.failure_runs,
        history=_history_document(history),
    )


def build_incidents_document(
    history: FailureHistory, now: int, recorded: RecordedHistory | None = None
) -> IncidentsDocument:
    """Build the document for `incidents --json` from the nodes' event history. `recorded` is the
    result of `history_of_running_nodes`, if the caller has it.
    """
    latest = {f.node: f for f in history.facts if isinstance(f.payload, SnapshotTaken)}
    view = fold(ClusterView(), list(latest.values()))
    secret = find_secret_mismatch(view, member_agreement(view, now), now)
    recorded = recorded or history_of_running_nodes(history, now)
    incidents = _listed_accounts(recorded)
    documents: list[IncidentDocument] = []
    for incident in incidents:
        document = _incident_document(incident, view, now)
        document = replace(document, might_be_split=_might_be_split(incident.record, history))
        documents.append(replace(document, part_of=recorded.period_index(incident)))
    return IncidentsDocument(
        at=now,
        open=sum(1 for incident in documents if incident.open),
        reporting=history.reporting,
        silent=history.silent,
        forgotten=history.forgotten,
        incidents=documents,
        cause=f"{secret.summary}." if secret is not None else "",
        impacts=recorded.impacts,
        history_begins_at=history_start(history.facts),
        older_failures=absent_without_incident(view, now, incidents),
        loss=" ".join(f"{finding.impact}." for finding in discard_findings(view, now)),
        active_alarms=[each.impact for each in recorded.problems if not each.ended],
        unstable_periods=_period_documents(recorded),
        failure_runs=recorded.failure_runs,
        remembered_since={name: _remembered_since(history, name) for name in history.reporting},
        cluster_restart=recorded.cluster_restart,
        history=_history_document(recorded),
    )


def _period_documents(history: RecordedHistory) -> list[UnstablePeriodDocument]:
    return [
        UnstablePeriodDocument(
            kind=each.instability.kind,
            nodes=each.instability.nodes,
            summary=each.title,
            began=each.began,
            ended=each.ended,
            failed_requests=each.failed_requests,
        )
        for each in history.unstable_periods
    ]


def _might_be_split(incident: Incident, history: FailureHistory) -> bool:
    """Return whether a process was silent and returned, and only its peers still remember that."""
    if incident.fault or incident.sides or incident.false_alarm or incident.restarted:
        return False
    if not incident.subject or not incident.stage("back").began:
        return False
    return not 0 < _remembered_since(history, incident.subject) <= incident.began


def _remembered_since(history: FailureHistory, name: NodeId) -> int:
    return history_start(fact for fact in history.facts if fact.node == name)


def _listed_accounts(history: RecordedHistory) -> list[IncidentAccount]:
    incidents = sorted(one_incident_per_node(history.incidents), key=lambda each: each.began)
    return [account_of(history.view, history.end_us, each) for each in incidents]


def _incident_document(account: IncidentAccount, view: ClusterView, now: int) -> IncidentDocument:
    incident = account.record
    stages = [_stage_document(stage, now) for stage in account.stages]
    return IncidentDocument(
        subject=incident.subject,
        epoch=incident.epoch,
        fault=incident.fault,
        open=not incident.ended,
        summary=headline(account, now, node_states(view, now)),
        began=incident.began,
        ended=incident.ended,
        took_us=(incident.ended or max(now, incident.began)) - incident.began,
        false_alarm=incident.false_alarm,
        interrupted=incident.interrupted,
        confirmed=incident.confirmed,
        stages=[_stage_document(stage, now) for stage in incident.stages],
        milestones=[
            MilestoneDocument(m.name, m.at, m.witness, m.causes, m.count)
            for m in incident.milestones
        ],
        sides=incident.sides,
        discarded=incident.discarded,
        restarted=incident.restarted,
        account=AccountDocument(not account.ended, account.ended, stages),
        began_earlier=incident.began_earlier,
        lacks_witnesses=incident.lacks_witnesses,
        held_stages=incident.held_stages,
        has_unknown_sides=incident.has_unknown_sides,
        returned_empty=incident.returned_empty,
    )


def _stage_document(stage: IncidentStage, now: int) -> RecoveryStageDocument:
    return RecoveryStageDocument(
        name=stage.name,
        state=_stage_state(stage),
        began=stage.began,
        ended=stage.ended,
        took_us=(stage.ended or max(now, stage.began)) - stage.began if stage.began else 0,
        witness=stage.witness,
        causes=stage.causes,
        waiting_on=stage.waiting_on,
        due=stage.due,
        count=stage.count,
        missing=stage.missing,
    )


def _stage_state(stage: IncidentStage) -> State:
    if stage.skipped:
        return "skipped"
    if stage.ended:
        return "overtaken" if stage.overtaken else "done"
    return "open" if stage.began else "pending"


# --- Text output ---------------------------------------------------------------------------------


def document_for_text(
    document: IncidentsDocument,
    history: RecordedHistory,
    unobserved: Collection[tuple[EpisodeId, StageName]] = (),
) -> IncidentsDocument:
    """Return the document with the stages that the dashboard shows. The JSON output
    has the same `stages` for every architecture, because scripts look them up by name.

    The `unobserved` stages get no duration.
    """
    incidents = _listed_accounts(history)
    documents: list[IncidentDocument] = []
    for each, incident in zip(document.incidents, incidents, strict=True):
        stages: list[RecoveryStageDocument] = []
        for stage in displayed_stages(history, incident):
            shown = replace(stage, waiting_on=describe_stage_blocker(stage, incident))
            if (episode_id_of(incident), stage.name) in unobserved:
                shown = replace(stage, waiting_on=NOT_MEASURED, skipped=True)
            stages.append(_stage_document(shown, history.end_us))
        documents.append(replace(each, open=not incident.ended, stages=stages))
    still_open = sum(each.open for each in documents)
    return replace(document, open=still_open, incidents=documents)


def incidents_text(
    document: IncidentsDocument, stage_titles: DeclaredTitles = (), *, is_brief: bool = False
) -> list[str]:
    """Format each incident with its stages, then the list of all trouble, and then the limits of that
    list. `stage_titles` has the system's own names for stages. A brief table has the stages in the
    dashboard's order, without milestones and witnesses.
    """
    lines = [document.cause, ""] if document.cause else []
    listed = [i for i in document.incidents if not i.sides or i.subject == i.sides[-1][0]]
    listed = [each for each in listed if each.part_of is None]
    lines += _summary_lines(listed)
    for incident in listed:
        stages = _timeline_rows(incident, stage_titles, is_brief=is_brief)
        lines += [f"{format_time(incident.began)}  {incident.summary}", *stages, ""]
    rows = document.history.rows if document.history else []
    if rows:
        header = ["from", "until", "failed at nodes", "trouble"]
        lines += [*format_table([header, *map(_row_cells, rows)]), ""]
    are_open = [not row.ended for row in rows] or [each.open for each in listed]
    noun = "incident" if all(row.kind == "incident" for row in rows) else "failure"
    if any(are_open):
        lines.append(f"{sum(are_open)} of {counted(len(are_open), noun)} still open.")
    elif are_open:
        lines.append(f"{counted(len(are_open), noun)} recorded, none still open.")
    else:
        lines.append("No incidents recorded.")
    label = "Active alarm" if document.history_begins_at else "Alarm at the end of the recording"
    lines += [f"{label}: {impact}." for impact in dict.fromkeys(document.active_alarms)]
    return lines + missing_history_lines(document)


def _row_cells(row: RowDocument) -> list[str]:
    began = f"{_clock_time(row.began)} or earlier" if row.began_earlier else _clock_time(row.began)
    failed = "-" if row.failed_requests is None else f"{row.failed_requests:,}"
    return [began, _clock_time(row.ended) if row.ended else "still open", failed, row.text]


def _clock_time(time_us: int) -> str:
    return format_time(time_us).partition(".")[0]


def _summary_lines(incidents: Sequence[IncidentDocument]) -> list[str]:
    """Count the listed incidents by their kind and by their node, if there are several."""
    if len(incidents) < REPEATS_MIN:
        return []
    span = duration(max(each.began + each.took_us for each in incidents) - incidents[0].began)
    subjects = Counter("" if each.sides else each.subject for each in incidents).most_common()
    by_node = ", ".join(f"{count} of {name or 'the network'}" for name, count in subjects)
    totals = [counted(n, noun) for noun, n in Counter(map(_failure_noun, incidents)).items()]
    return [f"Summary: {', '.join(totals)} in {span} ({by_node}).", ""]


def _failure_noun(incident: IncidentDocument) -> str:
    if incident.sides:
        return "network split"
    if not incident.subject:
        return "network fault"
    if incident.false_alarm:
        return "unexplained silence" if incident.lacks_witnesses else "false alarm"
    if incident.fault == "stop":
        return "lost disk" if incident.returned_empty else "stop"
    if incident.restarted and not incident.fault:
        return "lost disk" if incident.returned_empty else "restart"
    return "unexplained silence" if incident.might_be_split else "node failure"


def missing_history_lines(document: IncidentsDocument) -> list[str]:
    """Return the sentences about everything that the list of incidents omits."""
    lines = [document.loss] if document.loss else []
    if document.older_failures:
        history_us = document.at - document.history_begins_at
        lines.append(older_failure_texts(document.older_failures, history_us)[0])
    if document.history is not None:
        coverage = convert(replace(document.history, rows=[]), TroubleList, from_attributes=True)
        if coverage.has_uncounted_requests:
            lines.append(UNCOUNTED_REQUESTS)
        lines.append(f"{coverage_texts(coverage, _clock_time)[0]}.")
    listed = [each for each in document.incidents if each.part_of is None]
    if names := sorted_nodes({each.subject for each in listed if each.might_be_split}):
        lines.append(
            f"The earlier events of {joined(names)} are missing, "
            'so "went silent" might have been a network split.'
        )
    if document.damage:
        lines.append(f"Incidents might be missing, because {document.damage}.")
    return lines


def _timeline_rows(
    incident: IncidentDocument, titles: DeclaredTitles, *, is_brief: bool
) -> list[str]:
    """Format the stages and milestones in chronological order, followed by the stages that haven't
    started.
    """
    begun = (s for s in incident.stages if s.began or s.waiting_on == NOT_MEASURED)
    past = [(s.began or incident.began, _stage_row(incident, s, titles)) for s in begun]
    if not is_brief:
        milestones = [(m.at, _milestone_row(incident, m)) for m in incident.milestones if m.at]
        past = sorted(milestones + past, key=lambda row: row[0])
    cells = [
        ["", "stage", "began", "took", "witness", "details"],
        *(row for _, row in past),
        *(_stage_row(incident, s, titles) for s in incident.stages if not s.began and s.state != "skipped"),
    ]  # fmt: skip
    if is_brief:
        cells = [[*times, details] for *times, _witness, details in cells]
    rows = format_table(cells)
    if incident.lacks_witnesses:
        rows.append("  Some nodes' events are missing, so these stages might be incomplete.")
    return rows


def _milestone_row(incident: IncidentDocument, milestone: MilestoneDocument) -> list[str]:
    details = f"{milestone.count} in total" if milestone.count > 1 else ""
    offset = _format_time_offset(incident, milestone.at)
    return ["", f"· {milestone.name}", offset, "", milestone.witness, details]


def _format_time_offset(incident: IncidentDocument, time_us: int) -> str:
    return f"{(time_us - incident.began) / 1e6:+.3f} s" if time_us else ""


def _lacks_suspicion(incident: IncidentDocument) -> bool:
    """Return whether the history shows only the result of the failure's detection."""
    return incident.began_earlier or any(
        s.name == "suspected" and s.state == "done" and not s.took_us for s in incident.stages
    )


def _stage_row(
    incident: IncidentDocument, stage: RecoveryStageDocument, titles: DeclaredTitles
) -> list[str]:
    offset = _format_time_offset(incident, stage.began)
    took = duration(stage.took_us, use_minutes=False) if stage.began else ""
    took = qualify_duration(incident, stage.name, took)
    is_undated = stage.state == "done" and stage.name in _DETECTION and _lacks_suspicion(incident)
    if is_undated or stage.waiting_on == NOT_MEASURED:
        took = NOT_MEASURED
    title = stage_title(stage.name, titles, incident)
    return ["", title, offset, took, stage.witness, _stage_details(incident, stage)]


def _stage_details(incident: IncidentDocument, stage: RecoveryStageDocument) -> str:
    """Describe what a stage has done, or what the stage is waiting for."""
    counts = IncidentStage(stage.name, count=stage.count, missing=stage.missing)
    amount = format_stage_item_count(counts, is_partial=has_partial_figures(incident, stage.name))
    if stage.state in ("open", "pending"):
        waiting = f"waiting for {stage.waiting_on}" if stage.waiting_on else "waiting"
        if amount:
            return f"{amount}, {waiting}"
        return waiting if stage.state == "open" or stage.waiting_on else ""
    parts = [amount]
    if stage.state == "overtaken":
        parts.append("overtaken")
    return ", ".join(part for part in parts if part)
