"""Tests of the output of `status` and `ring` for a third-party system with several hash rings."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.observe.health.restarts import reason_to_delay_restart
from cluster.observe.rings.murmur3 import cassandra_token
from cluster.observe.state.observed import invalid_key_reason
from cluster.values.observer.findings import Finding
from cluster.values.snapshot import HintCount, SystemTraits
from masterless.cli.errors import EXIT_USAGE, CommandError
from masterless.cli.text.observed_report import (
    MeasuredStageStatus,
    RecoveryStatus,
    format_recoveries,
)
from masterless.cli.text.ring import rings_json, rings_text
from masterless.cli.text.status import (
    diagnosis_fingerprint,
    finding_step_lines,
    status_text,
    summary_lines,
)
from masterless.cli.text.status_report import build_status
from tests.tui.observed_cluster import NAMES, TEMPLATE, ObservedCluster

A, B, C, D = NAMES


def cluster_with(*findings: Finding) -> ObservedCluster:
    cluster = ObservedCluster()
    cluster.fields = {"findings": findings}
    cluster.poll(2)
    return cluster


def printed(cluster: ObservedCluster) -> list[str]:
    view, now = cluster.view, cluster.at
    return status_text(build_status(view, now), summary=summary_lines(view, now))


def test_each_problem_is_printed_once_with_its_next_step() -> None:
    findings = [
        Finding(code, f"Problem {name} affects clients", f"cause {name}" + " x" * 70, (node,), next_step=f"Step {name}")
        for code, name, node in (("too-few-owners", "one", A), ("copies-missing", "two", B))
    ]  # fmt: skip
    cluster = cluster_with(*findings)
    lines = printed(cluster)
    text = "\n".join(lines)
    parts = [part for each in findings for part in (each.impact, each.cause, each.next_step)]
    assert [text.count(part) for part in parts] == [1] * 6
    assert sorted(parts, key=text.index) == parts
    assert sum(line.startswith("Problem") for line in lines) == 2


def test_full_cause_replaces_the_short_cause() -> None:
    cause = "the cluster is split" + ", and more" * 20
    finding = Finding("queries-refused", "Requests fail", cause, short_cause="the cluster is split")
    cluster = cluster_with(finding)
    text = "\n".join(printed(cluster))
    assert cause in text
    assert text.count(finding.short_cause) == 1


def test_member_that_owns_nothing_is_listed() -> None:
    notice = Finding("owns-nothing", f"{D} owns no shards", nodes=(D,), alarm=False)
    cluster = cluster_with(notice)
    assert "\n".join(printed(cluster)).count(notice.impact) == 1


def test_next_step_of_a_notice_is_printed() -> None:
    notice = Finding("not-started", f"{D} failed to join", alarm=False, next_step="Resume the join")
    cluster = cluster_with(notice)
    assert "\n".join(printed(cluster)).count(notice.next_step) == 1


def test_replaced_advice_keeps_none_of_its_earlier_steps() -> None:
    finding = Finding("no-spare", "Writes are at risk").with_steps(["copy it", "start it"])
    assert replace(finding, next_step="check again").steps == ("check again",)
    assert replace(finding, next_step="").steps == ()


def test_step_that_starts_with_a_name_or_code_keeps_its_case() -> None:
    steps = ["web is cut off", "mnesia:start() there", "start web"]
    expected = ["- web is cut off.", "- mnesia:start() there.", "- Start web."]
    assert finding_step_lines(steps, ["web"]) == expected


def test_rolling_restart_waits_for_pending_hints() -> None:
    cluster = cluster_with()
    assert not reason_to_delay_restart(cluster.view, cluster.at)
    cluster.overrides = {A: {"hints": (HintCount(B, 2, cluster.at),)}}
    cluster.poll(4)
    assert build_status(cluster.view, cluster.at).fine
    assert B in reason_to_delay_restart(cluster.view, cluster.at)


def test_watch_prints_a_new_next_step_but_not_a_new_count() -> None:
    def key(step: str) -> object:
        cluster = cluster_with(Finding("copies-missing", "Copies are behind", next_step=step))
        return diagnosis_fingerprint(build_status(cluster.view, cluster.at))

    assert key("wait for 20 documents") == key("wait for 10 documents") != key("resume the node")


def test_nodes_in_the_same_stage_share_a_line() -> None:
    running = MeasuredStageStatus("Reconnect", "running", "", 1, 4, "links", 1, 0)
    waiting = replace(running, label="Catch up", state="waiting")
    recoveries = [RecoveryStatus(node, 1, [running, waiting], 0, []) for node in (B, A)]
    (line,) = format_recoveries(recoveries)
    assert line == f"recovery of {A}, {B}: Reconnect (running, 2 of 8 links)."


def test_ring_uses_the_systems_notation_and_marks_failed_owners() -> None:
    cluster = ObservedCluster()
    cluster.rings = {"orders": replace(cluster.rings["orders"], hex_digits=8)}
    cluster.poll()
    cluster.down = {A}
    cluster.poll(4)
    lines = rings_text(cluster.view, cluster.at, "orders", None)
    first = next(line for line in lines if line.startswith("00000000  1fffffff"))
    assert f"{A} (unavailable)" in first
    assert first.count("unavailable") == 1


def test_selected_ring_is_named_even_if_it_shares_its_layout() -> None:
    cluster = ObservedCluster()
    cluster.rings["users"] = cluster.rings["orders"]
    cluster.poll()
    heading, lookup = rings_text(cluster.view, cluster.at, "users", "a\nb")
    assert heading.startswith("database users:")
    assert "\n" not in lookup


@pytest.mark.parametrize("describe", [rings_text, rings_json])
def test_key_that_no_ring_can_store_is_a_usage_error(describe) -> None:
    cluster = cluster_with()
    with pytest.raises(CommandError) as raised:
        describe(cluster.view, cluster.at, None, "_bad")
    assert raised.value.code == EXIT_USAGE


@pytest.mark.parametrize(
    ("function", "valid", "invalid"),
    [
        ("crc32", ["a", "a_", "_design/x", "_local/x"], ["", "_bad", "_design/"]),
        ("crc32-partition", ["a:b", "_design/x"], ["a", "a:", ":b", "_a:b"]),
        (
            "murmur3",
            ["alice", "a,b", "(1)", "(text)(note)a", "(text),(int)1", "(blob)0xCAFE"],
            [
                *("", "(text)", "x" * 70_000, "(int)abc", "(int)99999999999", "(itn)42"),
                *("(uuid)zz", "(blob)0xc", "(date)2020-01-01", "a,(int)1"),
            ],
        ),
    ],
)
def test_keys_that_the_system_would_reject(
    function: str, valid: list[str], invalid: list[str]
) -> None:
    cluster = ObservedCluster()
    cluster.traits = SystemTraits(document_ids=function != "murmur3")
    cluster.poll()
    view, layout = cluster.view, replace(TEMPLATE, hash_function=function)
    assert [key for key in valid if invalid_key_reason(view, layout, key)] == []
    assert [key for key in invalid if not invalid_key_reason(view, layout, key)] == []


def test_type_hints_ignore_case_and_spaces() -> None:
    assert cassandra_token(b"(INT)42") == -7160136740246525330
    assert cassandra_token(b"(text)a, (int) 1") == cassandra_token(b"(text)a,(int)1")
