"""Tests of the dashboard's screens for etcd clusters."""

from __future__ import annotations

import re

import pytest

from cluster.observe.state.incident_accounts import incident_stage_names
from cluster.observe.wording.incident_summary import headline
from masterless.adapters.etcd.client import METRICS
from tests.masterless.adapters.etcd import scenarios
from tests.masterless.adapters.etcd.recorded import Recorded
from tui.explain.stages import fault_label
from tui.panels.external.picture import is_diagram_worth_showing
from tui.tabs.registry import paint_screen


async def screen_text(screen, case):
    seen = await scenarios.recording.last(case)
    return "\n".join("".join(row) for row in paint_screen(screen, seen.scene, 120, 36).chars)


@pytest.mark.parametrize("screen", ["overview", "recovery"])
async def test_failure_before_the_first_poll_has_no_detection_times(screen):
    text = await screen_text(screen, "dead")
    assert "found down" in text
    assert not re.search(r"went silent|< 0\.\d+ s", text)


async def test_keys_tab_does_not_offer_traces():
    assert "trace" not in await screen_text("key", "quiet")


@pytest.mark.parametrize("case", ["dead", "lost"])
async def test_picture_yields_its_space_without_a_quorum(case):
    seen = await scenarios.recording.last(case)
    assert is_diagram_worth_showing(seen.scene) == (case == "dead")


@pytest.mark.slow
async def test_member_that_starts_after_the_first_poll_was_not_cut_off(monkeypatch):
    cluster = Recorded(monkeypatch, "dead")
    try:
        await cluster.look(2)
        await cluster.play("quiet")
        started = f"process_start_time_seconds {cluster.at // 1_000_000}"
        for answers in cluster.answers.values():
            answers[METRICS] = re.sub(
                r"(?m)^process_start_time_seconds .*", started, answers[METRICS]
            )
        await cluster.look(2)
    finally:
        await cluster.close()
    scene = cluster.observations[-1].scene
    assert "cut off" not in fault_label(scene, scene.view.incidents[0])


@pytest.mark.slow
@pytest.mark.parametrize("is_restarted", [False, True])
async def test_member_that_answers_polls_has_not_stopped(monkeypatch, is_restarted):
    cluster = Recorded(monkeypatch, "quiet")
    try:
        await cluster.look(2)
        if is_restarted:
            scenarios.kill(cluster, scenarios.AT_N3)
            await cluster.play()
        else:
            scenarios.part(cluster, scenarios.AT_N3, scenarios.AT_N1)
            scenarios.part(cluster, scenarios.AT_N3, scenarios.AT_N2)
        await cluster.look(0.5)
        await cluster.play("quiet")
        await cluster.look(5)
        scenarios.kill(cluster, scenarios.AT_N3)  # A later failure doesn't change the first one.
        await cluster.play()
        await cluster.look(2)
    finally:
        await cluster.close()
    first, second = (each for each in cluster.view.incidents if each.subject == "n3")
    assert (first.kept_responding, second.kept_responding) == (not is_restarted, False)
    assert ("silent" in headline(first, cluster.at)) == is_restarted
    assert (
        "silent" in incident_stage_names(cluster.observations[-1].scene.view, first)
    ) == is_restarted
