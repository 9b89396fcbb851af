"""Converts the facts and stored views of old recordings to the current fields.

Old releases reported some information only as text. Only this module and `fold.older_faults` parse such
text, and `cluster.observe.recording.reader.Recording` converts everything that it reads. Folds, checks and
screens therefore read only fields and codes. If a recording lacks the information for a field, the
field stays unknown. The file itself never changes.

A recorder before 0.16 could watch nodes of any earlier release, so the missing fields of a node's
fact decide its conversion. Findings come from the recorder's own adapters, so its release decides
theirs. The phrases here are those of the old releases, and don't follow the current messages.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final, TypeVar

from msgspec.structs import replace

from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import (
    FaultInjected,
    MessageDropped,
    MetricsReported,
    OperationStarted,
    PersistFailed,
    SnapshotTaken,
)
from cluster.facts.observer import ServiceObserved
from cluster.facts.pack import DamagedError, pack_facts, unpack_facts
from cluster.observe.fold.fold import fold
from cluster.observe.recording.timeline import FOLDED_AT_ONCE, FactTimeline
from cluster.observe.state.system import engine_info
from cluster.observe.view.model import ClusterView, Disagreement, NodeView
from cluster.observe.view.trace import Trace, TraceChunk
from cluster.protocol.node_problems import OVERDUE_US
from cluster.values.key_names import KeyName
from cluster.values.members import NOBODY, NodeId
from cluster.values.observer.findings import Finding
from cluster.values.snapshot import EngineInfo, RecentOperations, SystemTraits

if TYPE_CHECKING:
    from cluster.experiments.pairs.model import ExperimentRecord, Metric

Release = tuple[int, int]
"""The major and minor version of a release."""

CURRENT_FORMAT_SINCE: Final[Release] = (0, 16)
"""The first release whose recordings need no conversion."""
FINDING_FIELDS_SINCE: Final[Release] = (0, 2)
"""The first release whose findings have separate fields for their flags, steps and short forms."""
REFOLDED_FACTS_MAX: Final = 60_000
"""Maximum number of earlier facts that are folded to restore the episodes of a stored view."""

_RECORDER: Final = re.compile(r"masterless (\d{1,9})\.(\d{1,9})")
_Report = TypeVar("_Report", SnapshotTaken, MetricsReported)


class Conversion:
    """The conversion for one recording. `recorder` is the `app` of its header, such as
    "masterless 0.9.0". If the header is lost, the recording can be from any release.
    """

    def __init__(self, recorder: str) -> None:
        version = _RECORDER.match(recorder)
        release = (int(version[1]), int(version[2])) if version else (0, 0)
        self.is_needed = release < CURRENT_FORMAT_SINCE
        self._has_text_findings = release < FINDING_FIELDS_SINCE
        self._converters: dict[type, Callable[[Any], Payload]] = {
            SnapshotTaken: _convert_snapshot,
            MetricsReported: _convert_report,
            PersistFailed: _convert_write_failure,
            MessageDropped: _convert_drop,
            FaultInjected: _convert_fault,
            OperationStarted: _convert_operation,
            ServiceObserved: self._convert_observation,
        }

    def convert_facts(self, facts: list[Fact]) -> list[Fact]:
        """Return the facts in the current format."""
        if not self.is_needed:
            return facts
        converted = list(facts)
        for index, fact in enumerate(facts):
            convert = self._converters.get(type(fact.payload))
            if convert is not None and (payload := convert(fact.payload)) is not fact.payload:
                converted[index] = replace(fact, payload=payload)
        return converted

    def convert_view(self, view: ClusterView) -> ClusterView:
        """Return a stored view in the current format, apart from its episodes."""
        if not self.is_needed:
            return view
        trace = Trace(
            chunks=tuple(map(self._convert_trace_chunk, view.trace.chunks)),
            tail=tuple(self.convert_facts(list(view.trace.tail))),
        )
        return replace(
            view,
            nodes={name: _convert_node(node) for name, node in view.nodes.items()},
            adapter_findings=self._convert_findings(view.adapter_findings),
            disagreements=tuple(map(_convert_disagreement, view.disagreements)),
            trace=trace,
        )

    def _convert_observation(self, observed: ServiceObserved) -> ServiceObserved:
        return replace(observed, findings=self._convert_findings(observed.findings))

    def _convert_findings(self, findings: Sequence[Finding]) -> tuple[Finding, ...]:
        if self._has_text_findings:
            findings = tuple(map(_convert_text_finding, findings))
        return tuple(map(_with_current_screen, findings))

    def _convert_trace_chunk(self, chunk: TraceChunk) -> TraceChunk:
        stored = unpack_facts(chunk.blob)
        facts = self.convert_facts(stored.facts)
        return chunk if facts == stored.facts else TraceChunk(pack_facts(facts, stored.seen))


# --- the state of a node ---------------------------------------------------------------------------

_DISK_FULL: Final = "the disk is full"


def _convert_node(node: NodeView) -> NodeView:
    return replace(
        node,
        disk_full=_disk_full(node.refusal, reported=node.disk_full),
        disk_cause=node.disk_cause or _disk_cause(node.refusal),
        recent=_convert_recent(node.recent),
        engine_info=_with_traits(node.engine_info),
    )


def _convert_snapshot(snapshot: SnapshotTaken) -> SnapshotTaken:
    return replace(_convert_report(snapshot), engine_info=_with_traits(snapshot.engine_info))


def _convert_report(report: _Report) -> _Report:
    recent = _convert_recent(report.recent)
    if not report.disk_error and recent is report.recent:
        return report
    return replace(
        report,
        disk_full=_disk_full(report.disk_error, reported=report.disk_full),
        disk_cause=report.disk_cause or _disk_cause(report.disk_error),
        recent=recent,
    )


def _convert_write_failure(failure: PersistFailed) -> PersistFailed:
    return replace(
        failure,
        disk_full=_disk_full(failure.reason, reported=failure.disk_full),
        disk_cause=failure.disk_cause or _disk_cause(failure.reason),
    )


def _disk_full(error: str, *, reported: bool | None) -> bool | None:
    """Return whether a disk error is due to a full disk, or None if that is unknown."""
    if reported is None and error.startswith(_DISK_FULL):
        return True
    return reported


def _disk_cause(error: str) -> str:
    """Return a disk error without its advice, and without the name of the LMDB function."""
    start, _, rest = error.partition(": ")
    return rest if start.startswith("mdb_") else start


def _convert_recent(recent: RecentOperations) -> RecentOperations:
    """Convert a hung disk, which release 0.9 reported as an overdue median of the commit times. A
    shorter median leaves the duration of the latest commit unknown.
    """
    if recent.latest_commit_us is None and (recent.median_commit_us or 0) >= OVERDUE_US:
        return replace(recent, latest_commit_us=recent.median_commit_us)
    return recent


# --- events ----------------------------------------------------------------------------------------

_SECRET_ERROR_CODES: Final = {
    "speaks in clear, and this node has a secret": "unencrypted",
    "knows another secret than this node": "other-secret",
    "speaks under a secret, and this node has none": "no-secret",
    "sent what does not open under our secret": "damaged",
    "sent something that came before": "replayed",
}
"""The `cluster.protocol.wire.SealErrorCode` for each message of release 0.1."""
_EVERYONE: Final = "everyone"
_FAULT_RULES: Final = {
    "loss": re.compile(r"(\d{1,9})% loss with ([^;]+)"),
    "delay": re.compile(r"(\d{1,9}) ms delay to ([^;]+)"),
}
_KEY_LABEL_CHARACTERS_MAX: Final = 40
_SPLIT: Final = "the cluster is split"


def _convert_drop(drop: MessageDropped) -> MessageDropped:
    if drop.reason != "secret" or drop.code:
        return drop
    return replace(drop, code=_SECRET_ERROR_CODES.get(drop.detail, ""))


def _convert_fault(fault: FaultInjected) -> FaultInjected:
    rule = _FAULT_RULES.get(fault.kind)
    if fault.amounts or rule is None:
        return fault
    amounts = tuple(
        (NOBODY if peer == _EVERYONE else NodeId(peer), int(amount))
        for amount, peer in rule.findall(fault.detail)
    )
    return replace(fault, amounts=amounts)


def _convert_operation(started: OperationStarted) -> OperationStarted:
    """Mark a key's label as cut or binary if it might be, so that no screen offers it as the key."""
    label = started.key
    if started.key_name is not None or label.isascii():
        return started
    is_cut = len(label) == _KEY_LABEL_CHARACTERS_MAX and label.endswith("…")
    is_binary = "·" in label or "\N{REPLACEMENT CHARACTER}" in label
    if not (is_cut or is_binary):
        return started
    name = KeyName(label[:-1] if is_cut else label, is_cut, is_binary, is_lossy=True)
    return replace(started, key_name=name)


def _convert_disagreement(disagreement: Disagreement) -> Disagreement:
    if disagreement.text == _SPLIT:
        return replace(disagreement, is_split=True)
    return disagreement


# --- external systems ------------------------------------------------------------------------------

_TRAITS_BY_SYSTEM: Final = {
    "Serf": SystemTraits(needs_addresses=True),
    "etcd": SystemTraits(checks_quorum=True, cut_off_subcodes=("cut-off",)),
    "Erlang": SystemTraits(
        checks_quorum=True, cut_off_subcodes=("rabbitmq-paused",),
        refusing_subcodes=("rabbitmq-memory-alarm", "rabbitmq-disk-alarm", "rabbitmq-file-alarm"),
    ),
    **dict.fromkeys(("Redis", "Valkey"), SystemTraits(
        checks_quorum=True, crc16_slots=True, stage_titles=(("suspected", "PFAIL"), ("dead", "FAIL")),
        term_name="epoch", state_names=(("suspect", "PFAIL"), ("dead", "FAIL")),
        refusing_subcodes=("misconf", "oom", "noreplicas"),
    )),
    "Cassandra": SystemTraits(
        fixed_owners=True, complete_findings=True, checks_quorum=True, internal_prefixes=("system_",),
        client_only_subcodes=("client-port-closed",),
    ),
    "CouchDB": SystemTraits(
        fixed_owners=True, complete_findings=True, checks_quorum=True, document_ids=True,
        internal_prefixes=("_",), empty_subcodes=("no-databases",),
        recovering_subcodes=("catching-up",), split_subcodes=("not-connected",),
    ),
}  # fmt: skip
"""The traits for recordings of release 0.2 and earlier, which store only the system's name. A new
adapter needs no entry.
"""
_RENAMED_SCREENS: Final = {
    "home": "overview",
    "matrix": "members",
    "flow": "messages",
    "plots": "metrics",
}
_CLIENTS_SERVED: Final = "All is answered; "
_ONGOING: Final = re.compile(r"\bholds? ")
_STEP_DETAIL: Final = re.compile(r" at |, else ")
_FIRST_CLAUSE: Final = re.compile(r"^(?:[\w.@-]+, )*[^,;]*")
"""Matches a cause up to its first comma or semicolon, except for commas in a list of names."""


def _with_traits(info: EngineInfo | None) -> EngineInfo | None:
    if info is None or info.traits is not None:
        return info
    return replace(info, traits=_TRAITS_BY_SYSTEM.get(info.engine))


def _with_current_screen(finding: Finding) -> Finding:
    return replace(finding, link=_RENAMED_SCREENS.get(finding.link, finding.link))


def _convert_text_finding(finding: Finding) -> Finding:
    """Convert a finding of release 0.1, which has no short forms and no separate flags or step."""
    if finding.subcode or finding.next_step or finding.short_cause or finding.short_step:
        return finding  # It is from a later release, and the recording's header is lost.
    if finding.impact.startswith(_CLIENTS_SERVED):
        impact = finding.impact.removeprefix(_CLIENTS_SERVED)
        first_word = impact.partition(" ")[0]
        if first_word.isalpha() and first_word not in finding.nodes:
            impact = impact[0].upper() + impact[1:]
        finding = replace(finding, impact=impact, clients_served=True)
    if _ONGOING.search(finding.impact):
        finding = replace(finding, ongoing=True)
    # In other findings, the text after a semicolon can be a step or a further explanation.
    if finding.must_start:
        finding = _with_separate_step(finding)
    first_clause = _FIRST_CLAUSE.findall(finding.cause)[0]
    return finding if first_clause == finding.cause else replace(finding, short_cause=first_clause)


def _with_separate_step(finding: Finding) -> Finding:
    cause, _, next_step = finding.cause.partition("; ")
    first_step = next_step.partition("; ")[0]
    short_step = _STEP_DETAIL.split(first_step)[0]
    return replace(
        finding,
        cause=cause,
        next_step=next_step,
        first_step=first_step if first_step != next_step else "",
        short_step=short_step if short_step != first_step else "",
    )


# --- episodes --------------------------------------------------------------------------------------


def with_episodes(
    timeline: FactTimeline, number: int, view: ClusterView, known_views: Mapping[int, ClusterView]
) -> ClusterView:
    """Return the stored view with index `number`, with the episodes of its incidents.

    If the view has none, they are folded from the facts, as far back as `REFOLDED_FACTS_MAX`
    allows. `known_views` has the views that are already computed, by position.
    """
    if not view.incidents or view.episodes.ids or engine_info(view) is not None:
        return view
    end = timeline.kept[number]
    began = timeline.seq_at_time(min(each.began for each in view.incidents))
    earliest = max(began, end - REFOLDED_FACTS_MAX)
    known = [position for position in known_views if earliest <= position < end]
    try:
        if known:
            start, earlier = max(known), known_views[max(known)]
        else:
            index = max(0, bisect_left(timeline.kept, earliest) - 1)
            start, earlier = timeline.kept[index], timeline.read_snapshot(index)
        if earlier.facts > view.facts or end - start > 2 * REFOLDED_FACTS_MAX:
            return view  # The recording has switched to another cluster, or has too few views.
        for first in range(start, end, FOLDED_AT_ONCE):
            earlier = fold(earlier, timeline.facts_between(first, min(end, first + FOLDED_AT_ONCE)))
    except DamagedError:
        return view
    return replace(view, episodes=earlier.episodes)


# --- the experiment results of a rehearsal ---------------------------------------------------------

_METRIC_CODES: Final = {
    "killed, until all know": "detection-kill",
    "stopped, until all know": "detection-pause",
}
"""The codes that slides read, by the names of the metrics in release 0.1, which had no codes."""


def convert_experiment(record: ExperimentRecord) -> ExperimentRecord:
    """Return an experiment's result that a rehearsal has saved, in the current format."""
    return replace(record, right=tuple(map(_convert_metric, record.right)))


def _convert_metric(metric: Metric) -> Metric:
    return replace(metric, code=metric.code or _METRIC_CODES.get(metric.name, ""))
