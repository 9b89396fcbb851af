"""Tests that a recording's reader converts the facts and stored views of old releases."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

import masterless
from cluster.experiments.pairs.model import ExperimentRecord, Metric
from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import (
    FaultInjected,
    MessageDropped,
    MetricsReported,
    OperationStarted,
    PersistFailed,
)
from cluster.facts.observer import ServiceObserved
from cluster.facts.pack import CODEC, pack_facts
from cluster.observe.recording.reader import Recording
from cluster.observe.recording.rec_format import HEAD, MAGIC, FactChunk, RecordingHeader, pack_view
from cluster.observe.recording.repair import repair_recording
from cluster.observe.recording.writer import APP, Writer
from cluster.observe.view.model import ClusterView, Disagreement, NodeView
from cluster.observe.view.trace import Trace, TraceChunk
from cluster.protocol.inputs import SnapshotQuery
from cluster.protocol.node_problems import OVERDUE_US, is_disk_hung
from cluster.values.key_names import is_about_key, key_label, reported_name
from cluster.values.members import NOBODY, NodeId
from cluster.values.observer.findings import Finding
from cluster.values.snapshot import EngineInfo, RecentOperations
from talk.slideshow.backends.recorded import load_experiment_results
from tests.compat.support import HERE as SAMPLES
from tests.support.world import World

N1, N2 = NodeId("n1"), NodeId("n2")
AT = 1_000_000
FIRST_RELEASE = "masterless 0.1.0"
DISK_FULL = "the disk is full: free some space"
TEXT_FINDING = Finding("no-spare", "All is answered; slots hold keys", "n2 is dead, long ago")
EMPTY_VIEW = ClusterView()

Record = Callable[..., Path]


def fact_of(payload: Payload) -> Fact:
    return Fact(N1, 1, 1, AT, AT, payload)


@pytest.fixture
def record(tmp_path: Path) -> Record:
    """Return a function that writes a recording with one stored view and one chunk of facts."""

    def write(
        payloads: Sequence[Payload], view: ClusterView = EMPTY_VIEW, app: str = FIRST_RELEASE
    ) -> Path:
        path = tmp_path / "old.rec"
        blob = pack_facts([fact_of(each) for each in payloads], [AT] * len(payloads))
        with path.open("wb") as file:
            writer = Writer(file, RecordingHeader(1, AT, "", 3, 2, 2, "", app))
            writer.write_record(pack_view(view, AT, 0))
            writer.write_record(FactChunk(AT, AT, 0, len(payloads), CODEC, blob))
            writer.finish_file()
        return path

    return write


def read_payload(record: Record, payload: Payload, app: str = FIRST_RELEASE) -> Any:
    with masterless.Recording(record([payload], app=app)) as recording:
        (fact,) = recording.facts()
    return fact.payload


def read_stored_view(record: Record, view: ClusterView) -> ClusterView:
    with Recording(record([PersistFailed("")], view)) as recording:
        return recording.view(0)


def read_node(record: Record, node: NodeView) -> NodeView:
    return read_stored_view(record, ClusterView(nodes={N1: node})).nodes[N1]


def read_finding(record: Record, finding: Finding, app: str = FIRST_RELEASE) -> Finding:
    return read_payload(record, ServiceObserved((finding,), 0), app).findings[0]


@pytest.fixture(scope="module")
def reports() -> list[Any]:
    """Return a snapshot and a periodic report."""
    with Recording(SAMPLES / "72649a08" / "killed-n3.rec") as recording:
        payloads = [fact.payload for fact in recording.facts_between(0, recording.count)]
    metrics_report = next(each for each in payloads if isinstance(each, MetricsReported))
    snapshot = World(1).call("n1", SnapshotQuery())
    assert isinstance(snapshot, Fact)
    return [snapshot.payload, metrics_report]


@pytest.mark.parametrize(
    ("error", "stored", "expected"),
    [
        (DISK_FULL, (None, ""), (True, "the disk is full")),
        ("mdb_txn_commit: File too large", (None, ""), (None, "File too large")),
        (DISK_FULL, (False, "over quota"), (False, "over quota")),
    ],
    ids=["full", "unknown", "reported"],
)
def test_disk_error_gets_the_fields_that_it_lacks(
    record: Record,
    reports: list[Any],
    error: str,
    stored: tuple[bool | None, str],
    expected: tuple[bool | None, str],
) -> None:
    is_full, cause = stored
    payloads = [replace(r, disk_error=error, disk_full=is_full, disk_cause=cause) for r in reports]
    payloads.append(PersistFailed(error, is_full, cause))
    converted = [read_payload(record, payload) for payload in payloads]
    node = NodeView(N1, refusal=error, disk_full=is_full, disk_cause=cause)
    converted.append(read_node(record, node))
    assert [(each.disk_full, each.disk_cause) for each in converted] == [expected] * 4


@pytest.mark.parametrize(
    ("median_us", "latest_us", "expected_us"),
    [(OVERDUE_US, None, OVERDUE_US), (OVERDUE_US - 1, None, None), (OVERDUE_US, 0, 0)],
)
def test_only_an_overdue_median_becomes_the_latest_commit(
    record: Record,
    reports: list[Any],
    median_us: int,
    latest_us: int | None,
    expected_us: int | None,
) -> None:
    recent = RecentOperations(median_commit_us=median_us, latest_commit_us=latest_us)
    converted = [read_payload(record, replace(report, recent=recent)) for report in reports]
    converted.append(read_node(record, NodeView(N1, recent=recent)))
    assert [each.recent.latest_commit_us for each in converted] == [expected_us] * 3
    assert not is_disk_hung(recent)


def test_system_without_traits_gets_them_by_its_name(record: Record, reports: list[Any]) -> None:
    info = EngineInfo("Redis", 100_000)
    snapshot = read_payload(record, replace(reports[0], engine_info=info))
    assert snapshot.engine_info.traits.crc16_slots
    assert read_node(record, NodeView(N1, engine_info=info)).engine_info == snapshot.engine_info
    other = EngineInfo("Other", 100_000)
    assert read_node(record, NodeView(N1, engine_info=other)).engine_info == other


@pytest.mark.parametrize(
    ("detail", "code", "is_mismatch"),
    [
        ("knows another secret than this node", "other-secret", True),
        ("sent what does not open under our secret", "damaged", False),
        ("sent something that came before", "replayed", False),
    ],
)
def test_rejected_secret_gets_its_code(
    record: Record, detail: str, code: str, is_mismatch: bool
) -> None:
    drop = read_payload(record, MessageDropped("secret", "n2", detail))
    assert (drop.code, drop.is_secret_mismatch) == (code, is_mismatch)


def test_fault_gets_its_amounts(record: Record) -> None:
    detail = "30% loss with everyone; 200 ms delay to n2"
    assert read_payload(record, FaultInjected("delay", N1, (), detail)).amounts == ((N2, 200),)
    assert read_payload(record, FaultInjected("loss", N1, (), detail)).amounts == ((NOBODY, 30),)
    assert read_payload(record, FaultInjected("delay", N1, (), "200 ms")).amounts == ()


@pytest.mark.parametrize(
    ("label", "key", "is_cut", "is_binary"),
    [
        ("a·b", "a\u3000b", False, True),
        ("\\" * 39 + "…", "\\" * 44, True, False),
        ("café", "café", False, False),
    ],
    ids=["binary", "cut", "whole"],
)
def test_label_matches_its_key_but_might_not_be_whole(
    record: Record, label: str, key: str, is_cut: bool, is_binary: bool
) -> None:
    stored = OperationStarted(1, "get", label, 0, (N1,))
    chunk = TraceChunk(pack_facts([fact_of(stored)], [0]))
    view = ClusterView(trace=Trace((chunk,), (fact_of(stored),)))
    trace = read_stored_view(record, view).trace
    started = read_payload(record, stored)
    assert [fact.payload for fact in (*trace.chunks[0].facts(), *trace.tail)] == [started] * 2
    name = reported_name(started)
    assert (name.is_cut, name.is_binary) == (is_cut, is_binary)
    assert key_label(started) == label
    assert is_about_key(started, key)
    assert not is_about_key(started, "other")


def test_disagreement_about_a_split_gets_its_flag(record: Record) -> None:
    stored = tuple(Disagreement(AT, (N2,), text) for text in ("the cluster is split", "n2 is dead"))
    view = read_stored_view(record, ClusterView(disagreements=stored))
    assert [each.is_split for each in view.disagreements] == [True, False]


def test_finding_of_the_first_release_gets_its_flags(record: Record) -> None:
    expected = replace(
        TEXT_FINDING,
        impact="Slots hold keys",
        clients_served=True,
        ongoing=True,
        short_cause="n2 is dead",
    )
    assert read_finding(record, TEXT_FINDING) == expected
    view = read_stored_view(record, ClusterView(adapter_findings=(TEXT_FINDING,)))
    assert view.adapter_findings == (expected,)


def test_impact_that_starts_with_a_node_keeps_its_case(record: Record) -> None:
    finding = Finding("no-spare", "All is answered; alpha is alone", nodes=(NodeId("alpha"),))
    assert read_finding(record, finding).impact == "alpha is alone"


def test_step_is_known_only_if_a_node_must_start(record: Record) -> None:
    cause = "n2 is dead; start n2 at port 7002; then wait"
    finding = Finding("queries-refused", "Reads fail", cause)
    assert read_finding(record, finding) == replace(finding, short_cause="n2 is dead")
    converted = read_finding(record, replace(finding, must_start=(N2,)))
    assert (converted.cause, converted.detail) == ("n2 is dead", cause)
    assert (converted.first_step, converted.short_step) == ("start n2 at port 7002", "start n2")


@pytest.mark.parametrize("app", ["masterless 0.2.0", "masterless 0.10.0", APP])
def test_finding_of_a_later_release_is_unchanged(record: Record, app: str) -> None:
    assert read_finding(record, TEXT_FINDING, app) == TEXT_FINDING


def test_old_node_is_converted_unless_the_recorder_refuses_such_nodes(record: Record) -> None:
    assert read_payload(record, PersistFailed(DISK_FULL), "masterless 0.15.0").disk_full
    assert read_payload(record, PersistFailed(DISK_FULL), APP).disk_full is None


def test_recording_with_a_lost_header_is_converted_before_and_after_a_repair(
    record: Record,
) -> None:
    later = replace(TEXT_FINDING, subcode="replica-link-down")
    path = record([ServiceObserved((TEXT_FINDING, later), 0)])
    data = bytearray(path.read_bytes())
    data[len(MAGIC) + HEAD.size] ^= 0xFF
    path.write_bytes(data)

    def clients_served() -> list[bool]:
        with Recording(path) as recording:
            return [f.clients_served for f in recording.view(recording.count).adapter_findings]

    assert clients_served() == [True, False]
    repair_recording(path)
    assert clients_served() == [True, False]


def test_stored_view_without_episodes_gets_them_from_the_facts() -> None:
    with Recording(SAMPLES / "72649a08" / "killed-n3.rec") as recording:
        last = len(recording.kept) - 1
        assert not recording.read_snapshot(last).episodes.ids
        assert recording.view(recording.kept[last]).episodes.ids


def test_saved_experiment_gets_the_codes_of_its_metrics(tmp_path: Path) -> None:
    metrics = Metric("killed, until all know", 0.5), Metric("other", 1), Metric("any", 1, code="c")
    result = ExperimentRecord("death-alike", 1, "", "", 1, (), (), metrics, ())
    path = tmp_path / "deck.pairs.json"
    path.write_bytes(msgspec.json.encode({result.name: result}))
    codes = [metric.code for metric in load_experiment_results(path)[result.name].right]
    assert codes == ["detection-kill", "", "c"]
