"""Tests of the short text output of `inspect`."""

import pytest

from masterless.cli.change_log import ChangeLog
from tests.system.truth.runs.scenario_run import ScenarioRun
from tests.system.truth.runs.scenarios import Scenario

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
    assert len(lines) <= 12 < 20 <= len(scenes[-1].view.events) - len(first.view.events)
    assert any("n3" in line and "dead" in line for line in lines)
    assert any("Healthy" in line for line in lines[1:])


def test_outage_that_ends_before_a_pause_is_printed() -> None:
    first, *scenes = scenes_of("kill n2", "kill n3", 4, "start n2", "start n3", 8)
    lines = []
    log = ChangeLog(lines.append, lambda: 0)
    log.print_verdict(first.view, first.now)
    for scene in scenes:
        log.update(scene.view, scene.now)
    assert len(lines) == 1
    log.flush()
    verdicts = [line for line in lines[1:] if "  --  " in line]
    assert "fail" in verdicts[0]
    assert any("Healthy" in line for line in verdicts[1:])
