"""Tests of the short text output of `inspect`."""

import pytest

from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import SkippedCheck
from masterless.cli.change_log import ChangeLog
from masterless.cli.text.present import opening_lines
from masterless.cli.text.status import status_text, summary_lines, with_applicable_advice
from masterless.cli.text.status_report import build_status
from tests.system.truth.runs.scenario_run import ScenarioRun
from tests.system.truth.runs.scenarios import Scenario
from tests.tui.observed_cluster import NAMES, ObservedCluster

pytestmark = pytest.mark.slow


def scenes_of(*steps):
    return list(ScenarioRun(Scenario((1, *steps), nodes=3, partitions=8)).scenes())


def test_kill_and_restart_print_a_few_lines() -> None:
    first, *scenes = scenes_of("kill n3", 5, "start n3", 8)
    lines, now = [], first.now
    log = ChangeLog(lines.append, lambda: now)
    log.update(first.view, first.now)
    log.flush()
    lines.clear()
    for scene in scenes:
        now = scene.now
        log.update(scene.view, now)
    log.flush()
    assert len(lines) <= 13 < 20 <= len(scenes[-1].view.events) - len(first.view.events)
    assert any("n3" in line and "dead" in line for line in lines)
    assert any("Healthy" in line for line in lines[1:])


def test_outage_that_ends_before_a_pause_is_printed() -> None:
    first, *scenes = scenes_of("kill n2", "kill n3", 4, "start n2", "start n3", 8)
    lines = []
    log = ChangeLog(lines.append, lambda: 0)
    log.print_diagnosis(first.view, first.now)
    for scene in scenes:
        log.update(scene.view, scene.now)
    assert len(lines) == 1
    log.flush()
    verdicts = [line for line in lines[1:] if "  --  " in line]
    assert "fail" in verdicts[0]
    assert any("Healthy" in line for line in verdicts[1:])


def followed(scenes) -> list[str]:
    """Return the output for successive views, without the times."""
    first, *later = scenes
    lines, now = [], first.now
    log = ChangeLog(lines.append, lambda: now)
    log.update(first.view, now)
    log.flush()
    del lines[:-1]
    for scene in later:
        now = scene.now
        log.update(scene.view, now)
    log.flush()
    return [line.split("  ", 2)[2] for line in lines]


def opening(view, now) -> list[str]:
    """Return all that `inspect` prints about a cluster that doesn't change, without the times."""
    lines = []
    log = ChangeLog(lambda line: lines.append(line.split("  ", 2)[2]), lambda: now)
    log.print_diagnosis(view, now)
    lines += opening_lines(view, now, "ascii", 100)
    log.update(view, now)
    log.flush()
    return lines


def above_table(lines: list[str]) -> list[str]:
    return lines[: next(index for index, line in enumerate(lines) if line.startswith("node  "))]


def status_lines(view, now) -> list[str]:
    report = with_applicable_advice(build_status(view, now), view, now)
    return status_text(report, summary=summary_lines(view, now))


def test_slow_node_prints_a_few_lines() -> None:
    lines = followed(scenes_of("slow n2 800ms", 25))
    assert not [line for line in lines if "alive again" in line or "suspects" in line]
    assert len(lines) <= 8


def test_return_is_printed_after_a_printed_death() -> None:
    lines = followed(scenes_of("pause n3", 7, "resume n3", 4))
    assert any("n3 as alive again" in line for line in lines)


def test_expired_notice_does_not_repeat_the_healthy_verdict() -> None:
    lines = followed(scenes_of("kill n3", 3, "start n3", 35))
    assert sum(line.startswith("Healthy") for line in lines[1:]) == 1
    assert not any("just started" in line for line in lines)


def test_inspect_opens_with_the_advice_of_status() -> None:
    scene = scenes_of("kill n3", 6)[-1]
    verdict, *steps = above_table(status_lines(scene.view, scene.now))
    assert above_table(opening(scene.view, scene.now)) == [verdict, *steps]
    assert any("lost its disk" in step for step in steps)


def test_external_fault_is_printed_once_with_one_line_for_each_action() -> None:
    finding = Finding("no-spare", "Writes are at risk", "a node is down", clients_served=True)
    cluster = ObservedCluster()
    cluster.fields = {"findings": (finding.with_steps(["start it; wait", "read its log"]),)}
    cluster.poll(2)
    for lines in (opening(cluster.view, cluster.at), status_lines(cluster.view, cluster.at)):
        assert above_table(lines)[1:3] == ["- Start it; wait.", "- Read its log."]
        assert sum("at risk" in line or "its log" in line for line in lines) == 2


def test_check_that_is_briefly_skipped_prints_no_recovery() -> None:
    cluster, lines = ObservedCluster(), []
    cluster.poll(2)
    log = ChangeLog(lines.append, lambda: 0)
    log.update(cluster.view, cluster.at)
    log.flush()
    lines.clear()
    for checks in ((SkippedCheck("the status", "unreachable from here", NAMES[:1]),), ()):
        cluster.fields = {"skipped_checks": checks}
        cluster.poll()
        log.update(cluster.view, cluster.at)
    log.flush()
    assert lines == []
