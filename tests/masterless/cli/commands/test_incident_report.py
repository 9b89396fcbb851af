"""Tests of `incidents FILE.rec` and `incidents --markdown`."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from msgspec.structs import replace

from cluster.facts.node import SnapshotTaken
from cluster.facts.pack import ChunkFacts
from cluster.observe.polling.poll import Poll, PolledNode, PolledState
from cluster.observe.recording.history import read_history
from cluster.observe.recording.reader import Recording
from cluster.observe.recording.timeline import FactTimeline
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.findings import ROUTE_FAILED, Finding
from masterless import main
from masterless.adapters.etcd.adapter import EtcdAdapter
from masterless.cli.cluster_queries import FailureHistory
from masterless.cli.text.incident_report import incident_report
from masterless.cli.text.incidents import history_of_running_nodes

TESTS = Path(__file__).parents[3]
REDIS = TESTS / "compat/90ce9053/redis.rec"
START_US, NODE = 1_700_000_000_000_000, NodeId("e1")
FULL = Finding("writes-refused", "Writes fail", "the disk is full", next_step="use --key=secret")


class PolledTimeline(FactTimeline):
    """One node that is polled once per second, with the given findings in each poll."""

    def __init__(self, *findings: Finding | tuple[Finding, ...] | None) -> None:
        super().__init__()
        differ, self._chunk = PollDiffer(1), ChunkFacts([], [])
        rows = {NODE: PolledNode(NODE, {NODE: PolledState(MemberState.ALIVE)})}
        for second, finding in enumerate(findings):
            self.end_us = at = START_US + second * 10**6
            found = (finding,) if isinstance(finding, Finding) else finding or ()
            facts = differ.diff(Poll(at, 10**6, rows, {}, EtcdAdapter.info, found))
            self._chunk.facts.extend(facts)
            self._chunk.seen.extend([at] * len(facts))
        self.starts, self.times, self.begin_us = [0], [START_US], START_US
        self.count = len(self._chunk.facts)

    def read_chunk(self, chunk: int) -> ChunkFacts:
        return self._chunk


def test_outages_without_a_failed_node_have_their_own_periods_and_sections() -> None:
    history = read_history(PolledTimeline(FULL, FULL, *[None] * 5, FULL, FULL, None))
    periods = [(i.began - START_US, i.ended - START_US, i.began_earlier) for i in history.impacts]
    assert periods == [(1e6, 2e6, True), (7e6, 9e6, False)]
    assert incident_report(history, []).count("## Writes fail") == 2


def test_report_contains_no_credentials_and_no_markup_from_a_server() -> None:
    quoted = Finding(
        "queries-refused", "<b>a|b", "at redis://me:secret@db or serf://db?auth=secret"
    )
    login = Finding("nobody-reports", "The route failed", "enter secret", subcode=ROUTE_FAILED)
    history = read_history(PolledTimeline(None, None, FULL, quoted, login, None))
    text = "\n".join(incident_report(history, []))
    assert "secret" not in text
    assert r"\<b\>a\|b" in text


@pytest.mark.slow
@pytest.mark.parametrize(
    ("path", "status", "subject"),
    [(REDIS, 1, "r24702"), (TESTS / "tui/export/elixir.rec", 0, "c@127.0.0.1")],
    ids=["redis", "erlang"],
)
def test_recording_of_an_external_system_lists_its_failure(path, status, subject, capsys) -> None:
    assert main(["incidents", str(path), "--json"]) == status
    (incident,) = json.loads(capsys.readouterr().out)["incidents"]
    assert incident["subject"] == subject
    assert "hints" not in [stage["name"] for stage in incident["stages"]]


@pytest.mark.slow
def test_failover_report_covers_the_whole_outage(capsys) -> None:
    main(["incidents", str(REDIS), "--markdown"])
    lines = capsys.readouterr().out.splitlines()
    assert "- **Duration:** 3.5 s" in lines
    assert "| r24702 | PFAIL | 17:56:26.1 | 0.31 s | done |" in lines


@pytest.mark.parametrize(
    ("argument", "status"),
    [("missing.rec", 3), (__file__, 3), ("redis://127.0.0.1:1?x=secret", 2)],
    ids=["missing", "other-format", "external"],
)
def test_unusable_argument_is_an_error(argument, status, capsys) -> None:
    assert main(["incidents", argument, "--markdown"]) == status
    output = capsys.readouterr()
    assert not output.out
    assert "secret" not in output.err


def test_title_is_the_worst_row_although_another_problem_is_older() -> None:
    queue = Finding("queries-refused", "One queue is down", subcode="rabbitmq-queue-down")
    memory = Finding("writes-refused", "Publishers are blocked", subcode="rabbitmq-memory-alarm")
    history = read_history(PolledTimeline(None, *[queue] * 5, (queue, memory), (queue, memory)))
    assert f"## {memory.impact}" in incident_report(history, [])


def test_title_of_an_open_incident_is_the_lead_of_status_within_one_row() -> None:
    old, new = (Finding("queries-refused", name, subcode=name) for name in ("older", "newer"))
    history = read_history(PolledTimeline(None, *[old] * 5, (new, old), (new, old)))
    assert "## newer" in incident_report(history, [])


@pytest.mark.slow
def test_text_omits_the_state_of_an_explained_node_and_json_keeps_it(capsys) -> None:
    main(["incidents", str(REDIS), "--json"])
    impacts = json.loads(capsys.readouterr().out)["impacts"]
    states = [each["impact"] for each in impacts if each["code"] == "member-away"]
    assert states
    for options in [], ["--markdown"]:
        main(["incidents", str(REDIS), *options])
        rows = capsys.readouterr().out.replace("|", "").splitlines()
        assert not [row for row in rows if row.strip().startswith(states[0])]
        assert not [row for row in rows if row.endswith(f"  {states[0]}")]


def test_each_cause_follows_the_impact_that_it_explains() -> None:
    history = read_history(PolledTimeline(None, None, FULL, None))
    assert f"- {FULL.impact}: {FULL.cause}" in incident_report(history, [])


@pytest.mark.parametrize(("seconds", "is_listed"), [(1, False), (5, True)])
def test_only_a_lasting_disagreement_is_an_impact(seconds: int, is_listed: bool) -> None:
    shifting = [Finding("views-differ", f"Dispute {n}", subcode=str(n)) for n in range(seconds)]
    history = read_history(PolledTimeline(None, None, *shifting, None))
    assert len(history.impacts) == seconds
    assert ("Dispute 0" in "".join(incident_report(history, []))) == is_listed


def test_brief_state_of_a_node_is_omitted_only_if_another_follows() -> None:
    states = [Finding("member-away", f"e1 is {s}", "", (NODE,), subcode=s) for s in ("off", "dead")]
    text = "".join(incident_report(read_history(PolledTimeline(None, None, *states, None)), []))
    assert "e1 is off" not in text
    assert "e1 is dead" in text


@pytest.mark.slow
def test_long_timeline_keeps_the_failover_in_its_middle() -> None:
    with Recording(REDIS) as recording:
        history = read_history(recording)
    takeover = next(event for event in history.events if event.kind == "slots")
    for offset in range(-10, 10):
        other = replace(takeover, at=takeover.at + offset, kind="suspect", text=str(offset))
        history.events[other] = None
    assert takeover.text in "".join(incident_report(history, []))


@pytest.mark.slow
def test_plain_text_uses_the_stage_names_of_the_system(capsys) -> None:
    main(["incidents", str(REDIS)])
    words = capsys.readouterr().out.split()
    assert "PFAIL" in words
    assert "suspected" not in words


@pytest.mark.slow
def test_impact_is_unknown_without_retained_snapshots() -> None:
    with Recording(TESTS / "cluster/observe/recording/killed-n3.rec") as recording:
        facts = [f for n in range(len(recording.starts)) for f in recording.read_chunk(n).facts]
    facts = [each for each in facts if not isinstance(each.payload, SnapshotTaken)]
    failures = FailureHistory(facts=facts, reporting=[], silent=[], forgotten={})
    lines = incident_report(history_of_running_nodes(failures, facts[-1].at), [])
    assert lines[lines.index("### Impact") + 2].startswith("Unknown")


def test_worst_impact_spans_its_repeats_and_lost_data_comes_first() -> None:
    polls = (None, None, FULL, None, FULL, None)
    lines = incident_report(read_history(PolledTimeline(*polls)), [])
    assert "- **Duration:** 2.0 s in 2 periods" in lines
    lost = Finding("data-lost", "7 keys are lost")
    assert "## 7 keys are lost" in incident_report(read_history(PolledTimeline(*polls, lost)), [])


@pytest.mark.slow
def test_writes_that_an_audit_misses_belong_to_the_audited_fault(
    capsys: pytest.CaptureFixture[str],
) -> None:
    main(["incidents", str(TESTS / "compat/10ed8c7e/mix.rec"), "--markdown"])
    (section,) = capsys.readouterr().out.split("\n## ")[1:]
    assert section.startswith("21 of 43 ")
    assert "kill n2@127.0.0.1" in section


@pytest.mark.slow
@pytest.mark.parametrize(
    ("code", "summaries", "sections"), [("writes-refused", 1, 1), ("data-lost", 0, 3)]
)
def test_repeated_incidents_get_one_summary_unless_data_was_lost(code, summaries, sections) -> None:
    outage = [None] * 5 + [replace(FULL, code=code)] * 2
    lines = incident_report(read_history(PolledTimeline(*outage * 3, None)), [])
    assert sum(line.startswith("## Summary: 3 ") for line in lines) == summaries
    assert lines.count("## Writes fail") == sections


@pytest.mark.slow
def test_stalls_with_different_alarms_are_one_kind_of_incident() -> None:
    polls: list[Finding | None] = []
    for code in ("queries-refused", "member-away", "queries-refused"):
        polls += [None] * 5 + [replace(FULL, code=code)] * 2
    lines = incident_report(read_history(PolledTimeline(*polls, None)), [])
    assert sum(line.startswith("## Summary: 3 ") for line in lines) == 1


def test_open_incident_names_what_remains_after_its_worst_impact() -> None:
    lasting = Finding("copies-missing", "One copy is left")
    lines = incident_report(read_history(PolledTimeline(None, FULL, FULL, lasting, lasting)), [])
    assert lines[lines.index("## Writes fail") + 3 :][:3] == [
        "- **End:** 2023-11-14 22:13:23.0 UTC",
        "- **Duration:** at least 2.0 s",
        "- **Still open:** One copy is left.",
    ]


def test_outage_whose_diagnosis_changes_has_one_row_and_one_cause() -> None:
    hang = Finding("queries-refused", "Writes hang", "e1 is slow", (NODE,), subcode="hung")
    fail = Finding("queries-refused", "Writes fail", "e1 is down", (NODE,), subcode="down")
    later = replace(fail, subcode="no-leader", cause="no leader is known")
    polls = None, None, hang, (hang, fail), later, later, later, None
    lines = incident_report(read_history(PolledTimeline(*polls)), [])
    assert "- **Duration:** 5.0 s" in lines
    assert [line for line in lines if line.startswith(("| Writes", "- Writes"))] == [
        "| Writes hang, then writes fail | 22:13:22.0 | 22:13:27.0 | 5.0 s |",
        "- Writes fail: no leader is known",
    ]


@pytest.mark.slow
def test_summary_keeps_the_longest_outage_and_the_open_incident() -> None:
    def outage(impact: str, polls: int) -> list[Finding | None]:
        return [None] * 5 + [Finding("queries-refused", impact)] * polls

    recovery = [Finding("copies-missing", "One copy is left")] * 10
    polls = [*outage("Brief", 2), *recovery, *outage("Long", 6), *outage("Open", 2)]
    lines = incident_report(read_history(PolledTimeline(*polls)), [])
    sections = [line for line in lines if line.startswith("## ")]
    assert sections[1:] == ["## Long", "## Open"]


def test_worst_impact_omits_lesser_problems_with_the_same_code() -> None:
    memory = Finding(FULL.code, "Publishers are blocked", subcode="rabbitmq-memory-alarm")
    lines = incident_report(read_history(PolledTimeline(None, None, memory, FULL, FULL, None)), [])
    assert f"## {memory.impact}" in lines
    assert "- **Duration:** 1.0 s" in lines
