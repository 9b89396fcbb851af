"""Tests of the health check results for each sample cluster state, and of the summary line, exit
status and JSON output that `status` derives from those results.
"""

from __future__ import annotations

import msgspec
import pytest
from msgspec.structs import replace

from cluster.observe.health.findings import alarms, assess_health, entry_of, health_findings
from cluster.observe.health.statements import long_text
from cluster.observe.health.verdict import SHORT_MAX, TEXT_MAX, brief_verdict, verdict
from cluster.observe.view.status_line import Tone
from cluster.observe.wording.finding_text import describe_finding, fitted_wording, headline
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.cli.text.json_text import to_json
from masterless.cli.text.status import StatusWatch, status_text
from masterless.cli.text.status_report import build_status
from tests.cluster.observe.diagnoses import diagnosis, figures, shown
from tests.cluster.observe.scenarios import N1, N2, N3, SCENARIOS, changed
from tests.tui.story import DEAD, N4, QUIET, SECOND, view_at

EXPECTED: dict[str, tuple[Tone, list[str], list[str]]] = {
    "empty": ("plain",
        ["nodes-starting/unreported()"],
        ["critical nobody-reports/no-reports"]),
    "starting": ("plain",
        ["nodes-starting/launching(5)"],
        ["critical nobody-reports/no-reports"]),
    "joining": ("plain",
        ["nodes-starting/joining(3 5 n4 n5)"],
        ["critical views-differ/members-differ n2 n3 n4 n5"]),
    "settling": ("plain",
        ["nodes-starting/settling(5)"],
        ["critical views-differ/rings-differ"]),
    "quiet": ("good",
        ["nodes-serve/tolerant(5)", "replicas-available(3)"], []),
    "killed": ("warn",
        ["node-failed/killed(0.20 n4)", "failure-detection/unnoticed()",
         "replicas-reduced/one-missing(2 3 41 64)"],
        ["warning member-away/gone n4"]),
    "suspected-by-some": ("warn",
        ["node-failed/killed(0.42 n4)", "failure-detection/suspected-by-some(3 4 n3)",
         "replicas-reduced/one-missing(2 3 41 64)"],
        ["warning member-away/suspect n4", "warning views-differ/members-differ n3"]),
    "suspected-by-all": ("warn",
        ["node-failed/killed(0.50 n4)", "failure-detection/suspected-by-all(0.41 4)",
         "replicas-reduced/one-missing(2 3 41 64)"],
        ["warning member-away/suspect n4"]),
    "dead-for-some": ("warn",
        ["node-failed/killed(1.0 n4)", "failure-detection/dead-for-some(3 4 n5)",
         "replicas-reduced/one-missing(2 3 41 64)"],
        ["warning member-away/dead n4", "warning views-differ/members-differ n5"]),
    "dead": ("bad",
        ["node-dead/killed(3.2 n4)", "replicas-reduced/one-missing(2 3 41 64)",
         "hints-waiting(60 n4)"],
        ["warning member-away/dead n4"]),
    "returning": ("warn",
        ["node-returning/rejoining(n4)", "failure-detection/seen-by-some(2 4 n2 n5)",
         "replicas-reduced/hint-backlog(n4)"],
        ["warning views-differ/members-differ n2 n5"]),
    "back": ("warn",
        ["node-back(n4)", "recovery-progress/hints-delivered(126 15 n4 n5)",
         "replicas-reduced/hint-backlog(n4)"], []),
    "recovered": ("good",
        ["nodes-serve/tolerant(5)", "node-recovered/unaudited(1.0 1.9 126 n4)",
         "replicas-available(3)"], []),
    "recovered-and-audited": ("good",
        ["nodes-serve/tolerant(5)", "node-recovered/audited(1.0 1.9 126 n4)",
         "replicas-available(3)"], []),
    "rebuilding": ("warn",
        ["node-removed/rebuilding(9.6 n4)", "recovery-progress/transfers(30 8 n1 n2 n3 n4 n5)",
         "replicas-reduced/one-missing(2 3 40 64)"],
        ["warning member-away/removed n4"]),
    "rebuilt": ("warn",
        ["node-removed/rebuilt(14.0 38 n4)", "replicas-available(3)"],
        ["warning member-away/removed n4"]),
    "paused": ("warn",
        ["node-failed/paused(1.0 n4)", "failure-detection/suspected-by-some(3 4 n3)",
         "replicas-reduced/one-missing(2 3 41 64)"],
        ["warning member-away/suspect n4", "warning views-differ/members-differ n3"]),
    "resumed": ("warn",
        ["node-returning/answers-again(n4)", "failure-detection/seen-by-some(3 4 n5)",
         "replicas-available(3)"],
        ["warning views-differ/members-differ n5"]),
    "false-alarm": ("good",
        ["nodes-serve/tolerant(5)", "false-alarm/refuted(2.1 n4)", "replicas-available(3)"], []),
    "just-cut-off": ("bad",
        ["several-failed/cut-off(0.10 n1 n2 n3 n4 n5)", "replicas-reduced/divided(60 64)"],
        ["critical split/minority n1 n2"]),
    "cut-off": ("bad",
        ["several-failed/cut-off(1.0 n1 n2 n3 n4 n5)", "replicas-reduced/divided(60 64)"],
        ["critical split/minority n1 n2", "critical views-differ/members-differ n1 n2 n3 n4 n5"]),
    "split": ("bad",
        ["split-sides(5.0 n1 n2 n3 n4 n5)", "split-service/all-write()",
         "split-service/partial-reads(4 n1 n2)", "no-arbiter()"],
        ["critical split/minority n1 n2"]),
    "audit-failed": ("bad",
        ["data-lost/audit-failed(3 4,000)"],
        ["critical data-lost/audit-failed"]),
    "audit-failed-after-recovery": ("bad",
        ["data-lost/audit-failed(3 4,000)", "node-recovered/unaudited(1.0 1.9 126 n4)"],
        ["critical data-lost/audit-failed"]),
    "audit-while-dead": ("bad",
        ["audit-early(0 3 4,000)", "node-dead/killed(3.2 n4)",
         "replicas-reduced/one-missing(2 3 41 64)", "hints-waiting(60 n4)"],
        ["warning member-away/dead n4"]),
    "audit-while-returning": ("warn",
        ["audit-early(0 3 4,000)", "node-back(n4)",
         "recovery-progress/hints-delivered(126 15 n4 n5)",
         "replicas-reduced/hint-backlog(n4)"], []),
    "unreported-kill": ("warn",
        ["node-failed/silent(0.42 n4)", "failure-detection/suspected-by-some(3 4 n3)",
         "replicas-reduced/one-missing(2 3 41 64)"],
        ["warning member-away/suspect n4", "warning views-differ/members-differ n3"]),
    "facts-missed": ("good",
        ["nodes-serve/tolerant(5)", "replicas-available(3)", "facts-missed(812)"], []),
    "reports-ended": ("bad",
        ["nobody-reports/no-reports(12.0)"],
        ["critical nobody-reports/no-reports"]),
    "http-closed": ("warn",
        ["check-skipped(n4)", "node-silent/http-unreachable(n4)", "replicas-available(3)"], []),
    "http-fails": ("bad",
        ["member-away/http-fails(n4)", "replicas-available(3)"],
        ["critical member-away/http-fails n4"]),
    "reports-late": ("warn",
        ["check-skipped(n4)", "node-silent/reports-late(5.0 n4)", "replicas-available(3)"], []),
    "stopped-outside-sample": ("warn",
        ["node-silent/unsampled(n4)", "replicas-reduced/one-missing(2 3 41 64)"],
        ["warning member-away/gone n4"]),
    "news-spreading": ("warn",
        ["views-agreeing(3 4)", "news-spreading(0.13 n3 n4)",
         "replicas-reduced/one-missing(2 3 41 64)"],
        ["warning views-differ/members-differ n3"]),
    "two-killed": ("bad",
        ["several-failed/away(0.70 1.0 2 n2 n4)", "replicas-reduced/several-missing(1 18 3 64)"],
        ["warning member-away/gone n2 n4"]),
    "dead-owner-of-all": ("bad",
        ["node-dead/killed(3.2 n4)", "replicas-reduced/one-missing(2 3)", "hints-waiting(60 n4)"],
        ["warning member-away/dead n4"]),
    "one-replica": ("good",
        ["nodes-serve/single-points(5)", "replicas-available/one-owner()",
         "no-failure-margin()"], []),
    "leaving": ("good",
        ["nodes-serve/operations(5 n1)", "replicas-available(3)",
         "node-draining/leaving(5 n1 n2)"], []),
    "drained": ("good",
        ["nodes-serve/tolerant(5)", "replicas-available(3)"], []),
    "restart-unnoticed": ("good",
        ["nodes-serve/tolerant(5)", "nodes-agree/node-started(n4)", "replicas-available(3)"], []),
    "new-disks": ("bad",
        ["data-lost/new-disks(n3 n4)"],
        ["critical data-lost/new-disks n3 n4"]),
    "one-of-three-left": ("bad",
        ["too-few-owners/keys-refused(1 2)", "member-away/dead(n2 n3)"],
        ["critical too-few-owners/keys-refused", "critical member-away/dead n2 n3"]),
    "three-of-five-left": ("bad",
        ["member-away/dead(n4 n5)", "replicas-reduced/several-missing(1 21 3 64)"],
        ["warning member-away/dead n4 n5"]),
    "removed": ("warn",
        ["nodes-agree/node-removed(4 n5)", "replicas-reduced/one-missing(2 3 40 64)"],
        ["warning member-away/removed n5"]),
    "marked-dead-while-running": ("bad",
        ["split-service/no-quorum(2 n3)", "split-sides(n1 n2 n3)", "no-arbiter()"],
        ["critical member-away/cut-off n3", "critical views-differ/members-differ n1 n2"]),
    "two-nodes": ("good",
        ["nodes-serve/single-points(2)", "replicas-available(2)", "no-failure-margin()"], []),
    "two-of-three-left": ("warn",
        ["member-away/dead(n3)", "replicas-reduced/one-missing(2 3)"],
        ["warning member-away/dead n3"]),
    "three-nodes": ("good",
        ["nodes-serve/tolerant(3)", "replicas-available(3)"], []),
    "all-copying": ("bad",
        ["too-few-owners/owners-down()", "partitions-copying/running(256 n1 n2 n3 n4)"],
        ["critical too-few-owners/owners-down"]),
    "other-secret": ("bad",
        ["split/secrets-differ(n1 n3)"],
        ["critical split/secrets-differ n3", "critical member-away/cut-off n3"]),
    "restarted-cut-off": ("bad",
        ["split-service/no-quorum(2 n3)", "split-sides(n1 n2 n3)", "no-arbiter()"],
        ["critical split/minority n3", "critical member-away/cut-off n3"]),
    "old-secret-errors": ("bad",
        ["split-service/no-quorum(2 n3)", "split-sides(n1 n2 n3)", "no-arbiter()"],
        ["critical split/minority n3", "critical member-away/cut-off n3"]),
    "newcomer-with-other-secret": ("bad",
        ["too-few-owners/keys-refused(1 2)", "secrets-differ(10.0.0.7 n1)"],
        ["critical too-few-owners/keys-refused"]),
    "one-disk-full": ("warn",
        ["copies-missing/refusing(n3)"],
        ["warning copies-missing/refusing n3"]),
    "two-disks-full": ("warn",
        ["copies-missing/refusing(n1 n3)"],
        ["warning copies-missing/refusing n1 n3"]),
    "three-disks-full": ("bad",
        ["copies-missing/refusing(n1 n2 n3)", "few-answered(2 77)"],
        ["critical copies-missing/refusing n1 n2 n3"]),
    "four-disks-full": ("bad",
        ["writes-refused/refusing(n1 n2 n3 n4)"],
        ["critical writes-refused/refusing n1 n2 n3 n4"]),
    "full-disks-cannot-copy": ("bad",
        ["writes-refused/refusing(n2 n3 n4 n5)", "too-few-owners/owners-cannot-copy(25)",
         "partitions-copying/running(128 n2 n3)"],
        ["critical writes-refused/refusing n2 n3 n4 n5",
         "critical too-few-owners/owners-cannot-copy"]),
    "hints-for-a-full-disk": ("warn",
        ["copies-missing/refusing(n3)", "partitions-copying/running(4 n3)"],
        ["warning copies-missing/refusing n3"]),
    "few-answered": ("bad",
        ["few-answered(2 38)", "replicas-available(3)"], []),
    "most-operations-fail": ("bad",
        ["queries-refused/operations-fail(10 100 n3)", "replicas-available(3)"],
        ["critical queries-refused/operations-fail n3"]),
    "some-operations-fail": ("bad",
        ["queries-refused/operations-fail(10 33 n1 n3)", "replicas-available(3)"],
        ["critical queries-refused/operations-fail n1 n3"]),
    "one-master": ("good",
        ["nodes-serve/tolerant(5)", "master-agreed/all(1 5 n1)",
         "replica-layout/failover(5)"], []),
    "two-masters": ("bad",
        ["several-masters/all-write(3.1 n1 n3)", "followers(n1 n2 n3 n4 n5)",
         "split-sides(4.2 n1 n2 n3 n4 n5)"],
        ["critical no-master/not-followed n1 n3", "critical split/minority n1 n2"]),
    "writes-discarded": ("bad",
        ["writes-discarded/acknowledged(212 n1 n3)", "node-returning/merging()",
         "replica-layout/failover(5)"], ["critical writes-discarded/acknowledged n3 n1"]),
    "master-stepped-down": ("bad",
        ["master-missing/electing(0.20 n1)", "several-failed/cut-off(1.0 n1 n2 n3 n4 n5)"],
        ["critical no-master/not-followed", "critical split/minority n1 n2",
         "critical views-differ/members-differ n1 n2 n3 n4 n5"]),
    "minority-without-master": ("bad",
        ["split-service/no-majority(3 n1 n2)", "master-leads(2 n3 n4 n5)",
         "split-sides(6.0 n1 n2 n3 n4 n5)"],
        ["critical no-master/not-followed n3", "critical split/minority n1 n2"]),
    "single-master": ("good",
        ["nodes-serve/single-points(5 n1)", "master-agreed/all(5 n1)",
         "replica-layout/single(n1)", "no-failure-margin(n1)"], []),
    "single-master-dead": ("bad",
        ["master-missing/irreplaceable(n1)", "replica-layout/single(n1)"],
        ["critical no-master/not-followed", "critical member-away/dead n1"]),
    "elected-master-dead": ("bad",
        ["master-missing/electing(3.0 n1)", "replica-layout/majority(3 4 5)"],
        ["critical no-master/not-followed", "critical member-away/dead n1"]),
    "master-changed": ("warn",
        ["master-changed(0.90 1.1 2 n1 n2)", "node-failed/paused(2.0 n1)",
         "failure-detection/unnoticed()", "followers/count(3 n2)", "replica-layout/failover(4 5)"],
        ["warning member-away/paused n1"]),
    "paused-master-resumed": ("bad",
        ["several-masters/all-write(0.30 n1 n2)", "followers(n1 n2 n3 n4 n5)",
         "node-returning/answers-again(n1)", "replica-layout/failover(5)"],
        ["critical no-master/not-followed n1 n2"]),
    "rooms-well": ("good",
        ["nodes-serve/tolerant(5)", "rooms-well(40)", "replicas-available(3)"], []),
    "rooms-homeless": ("warn",
        ["node-failed/killed(0.30 n4)", "failure-detection/unnoticed()",
         "replicas-reduced/one-missing(2 3 41 64)", "rooms-recovering/none-running(7 n4)"],
        ["warning member-away/gone n4"]),
    "rooms-recovering": ("bad",
        ["node-dead/killed(1.4 n4)", "replicas-reduced/one-missing(2 3 41 64)",
         "hints-waiting(18 n4)", "rooms-recovering/some-running(3 7 n4)"],
        ["warning member-away/dead n4"]),
    "rooms-recovered": ("bad",
        ["node-dead/killed(2.6 n4)", "replicas-reduced/one-missing(2 3 41 64)",
         "hints-waiting(48 n4)", "rooms-recovered(1.5 2.0 7 n4)"],
        ["warning member-away/dead n4"]),
    "room-given-up": ("bad",
        ["rooms-given-up(3)", "replicas-available(3)"], []),
    "rooms-on-both-sides": ("bad",
        ["split-sides(5.0 n1 n2 n3 n4 n5)", "split-service/all-write()",
         "rooms-run-twice/split(12)", "split-service/partial-reads(4 n1 n2)", "no-arbiter()"],
        ["critical split/minority n1 n2"]),
    "rooms-healed": ("warn",
        ["node-returning/merging()", "rooms-well(40)", "replicas-available(3)"], []),
    "thousand-rooms": ("good",
        ["nodes-serve/tolerant(5)", "rooms-well(1,000)", "replicas-available(3)"], []),
    "room-runs-twice": ("bad",
        ["rooms-run-twice/one(7 n1 n2)", "replicas-available(3)"], []),
    "room-crashed": ("warn",
        ["nodes-serve/tolerant(5)", "rooms-waiting(1 2.0)", "replicas-available(3)"], []),
    "rooms-paused": ("warn",
        ["node-failed/paused(2.0 n4)", "failure-detection/suspected-by-all(4)",
         "rooms-waiting(2.0 7)", "replicas-reduced/one-missing(2 3 41 64)"],
        ["warning member-away/suspect n4"]),
    "paused-rooms-recovered": ("bad",
        ["node-dead/paused(5.0 n4)", "replicas-reduced/one-missing(2 3 41 64)",
         "rooms-recovered(4.0 7 n4)"],
        ["warning member-away/dead n4"]),
}  # fmt: skip
"""The expected result of each scenario: the severity, the messages of the status line (without the
request rates and the effect on clients), and the alarms.
"""


def outline(finding: Finding) -> str:
    """Format a health check result as its code and subcode, followed by the node names and numbers
    in its message.
    """
    return f"{diagnosis(finding)}({' '.join(sorted({*figures(long_text(finding))}))})"


@pytest.mark.slow
@pytest.mark.parametrize("name", SCENARIOS)
def test_scenario_has_the_expected_findings(name: str) -> None:
    view, now = SCENARIOS[name]()
    assessment = assess_health(view, now)
    assert (
        assessment.tone,
        [
            outline(each)
            for each, *_ in assessment.entries
            if not each.code.startswith(("client-rates", "client-effect"))
        ],
        [" ".join((each.severity, diagnosis(each), *each.nodes)) for each in alarms(view, now)],
    ) == EXPECTED[name]


@pytest.mark.slow
@pytest.mark.parametrize("name", SCENARIOS)
def test_every_output_derives_from_the_findings(name: str) -> None:
    view, now = SCENARIOS[name]()
    listed, line, report = health_findings(view, now), verdict(view, now), build_status(view, now)
    assert [each.word for each in (*report.reasons, *report.notices)] == [
        each.code for each in listed
    ]
    assert report.fine == (report.verified and not any(each.alarm for each in listed))
    assert report.fine or line.tone != "good"
    badge = assess_health(view, now).state
    if report.fine:
        assert badge in ("HEALTHY", "RECOVERING", "STARTING", "NOTICE")
    else:
        assert badge not in ("HEALTHY", "NOTICE")
    first = line.spans[0].finding
    is_cause = entry_of(first).rule.part == "cause" or first.code == "still-gone"
    is_notice = badge == "NOTICE" and entry_of(first).tone != "good"
    assert first == assess_health(view, now).entries[0].finding or is_cause or is_notice
    for form in (line, brief_verdict(view, now, SHORT_MAX)):
        assert " ".join(form.full_text[start:end] for start, end, _ in form.spans) == form.full_text
        assert all(each in listed or each.code == "still-gone" for _, _, each in form.spans)
    assert len(line.text) <= TEXT_MAX
    assert len(line.short) <= SHORT_MAX


@pytest.mark.slow
def test_news_about_rooms_does_not_displace_the_effect_on_clients() -> None:
    line = verdict(*SCENARIOS["rooms-recovered"]())
    assert shown(line)[:2] == ["node-dead/killed", "client-effect/served"]
    assert "rooms-recovered" in shown(line)


def test_absent_nodes_precede_the_outage_that_they_cause() -> None:
    cause, effect, *_ = verdict(*SCENARIOS["one-of-three-left"]()).spans
    assert (cause.finding.code, cause.finding.nodes) == ("member-away", (N2, N3))
    assert effect.finding.code == "too-few-owners"


def test_a_leaving_node_is_named_until_it_is_done() -> None:
    assert shown(verdict(*SCENARIOS["leaving"]()))[-1] == "node-draining/leaving"
    assert "node-draining/leaving" not in shown(verdict(*SCENARIOS["drained"]()))


def test_json_has_the_fields_of_a_finding() -> None:
    reported = Finding(
        "copies-missing",
        "I",
        "C",
        (N1,),
        7,
        must_start=(N2,),
        outlook="O",
        next_step="N",
        subcode="s",
        clients_served=True,
    )
    document = msgspec.json.decode(
        to_json(build_status(replace(view_at(QUIET), adapter_findings=(reported,)), QUIET))
    )
    assert document["reasons"] == [
        {
            "word": "copies-missing", "text": describe_finding(reported), "nodes": ["n1"], "severity": "warning",
            "subcode": "s", "impact": "I", "cause": "C", "next_step": "N", "steps": ["N"], "outlook": "O",
            "must_start": ["n2"], "since": 7,
        }
    ]  # fmt: skip
    assert {notice["severity"] for notice in document["notices"]} == {"info"}


@pytest.mark.slow
def test_watch_reports_new_findings_and_ignores_ages_and_counts() -> None:
    watch = StatusWatch()
    first, later = (build_status(view_at(at), at) for at in (DEAD, DEAD + SECOND))
    assert first.verdict != later.verdict
    assert watch.has_changed(first)
    assert watch.format_status(first, DEAD)[1] == first.verdict
    assert not watch.has_changed(later)
    draining = build_status(
        changed(view_at(DEAD), N1, drain=SCENARIOS["leaving"]()[0].nodes[N1].drain), DEAD
    )
    assert watch.has_changed(draining)
    assert watch.format_status(draining, DEAD)[0] == ""


def test_status_shows_a_nodes_advice_for_its_full_disk() -> None:
    advice = "the disk is full: free some space where n3 keeps its data"
    report = build_status(changed(view_at(QUIET), N3, disk_error_at=QUIET, refusal=advice), QUIET)
    assert f"- n3: {advice}." in status_text(report)


def forms(finding: Finding) -> list[str]:
    """Return each distinct text that describes a problem as the available width shrinks from 99
    columns to 1.
    """
    return list(dict.fromkeys(fitted_wording(finding, width).text for width in range(99, 0, -1)))


def test_a_narrow_line_keeps_the_step_only_where_a_node_must_be_started() -> None:
    finding = Finding(
        "queries-refused",
        "I",
        "long cause",
        next_step="the whole step",
        first_step="1st step",
        short_step="go",
        short_cause="why",
    )
    assert forms(finding) == ["I: long cause; the whole step", "I: long cause", "I: why", "I"]
    assert [form.removeprefix("I: ") for form in forms(replace(finding, must_start=(N4,)))] == [
        "long cause; the whole step", "why; the whole step", "the whole step", "why; 1st step", "1st step", "why; go", "go", "I",
    ]  # fmt: skip
    assert forms(replace(finding, cause="", short_cause="")) == [
        "I: the whole step",
        "I: 1st step",
        "I: go",
        "I",
    ]


def test_the_cause_is_dropped_instead_of_abbreviating_names() -> None:
    names = (NodeId("a@example.org"), NodeId("b@example.org"))
    finding = Finding("split", "a@example.org waits", "b@example.org hangs", names, subcode="s")
    assert fitted_wording(finding, 40).text == describe_finding(finding)
    assert fitted_wording(finding, 20).text == "a@example.org waits"


def test_text_of_a_finding_sets_no_flag_and_is_never_cut() -> None:
    finding = Finding("no-spare", "n1 holds it", "n2 is dead, long ago; start n2")
    assert headline(finding, "5 s") == "n1 holds it (5 s)"
    assert [form.partition(": ")[2] for form in forms(finding)] == [finding.cause, ""]


def test_wording_of_a_headline() -> None:
    finding = Finding("no-spare", "Slots hold keys", subcode="s", clients_served=True)
    assert headline(finding, "5 s") == "Still serving; slots hold keys (5 s)"
    assert (
        headline(replace(finding, ongoing=True), "5 s", brief=True)
        == "Serving; slots hold keys for 5 s"
    )
    assert (
        headline(Finding("no-spare", "Refused (DOWN)", subcode="s"), "5 s") == "Refused (DOWN, 5 s)"
    )


@pytest.mark.parametrize("reporting", [(N1,), (N1, N2, N3)])
def test_nodes_that_await_their_first_report_do_not_degrade_a_new_cluster(
    reporting: tuple[NodeId, ...],
) -> None:
    view, now = SCENARIOS["joining"]()
    for name in view.nodes:
        view = changed(view, name, process="running", beliefs={}, connected=name in reporting)
    assert assess_health(view, now).state == "STARTING"
