"""Tests of the `incidents` command, which lists node failures from the nodes' event logs."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Generator
from pathlib import Path
from typing import Any

import pytest

from cluster.analysis.incidents.model import STAGES
from cluster.values.members import NodeId
from masterless.cli.cluster_queries import FailureHistory
from masterless.cli.text.incidents import build_incidents_document, incidents_text
from masterless.cli.text.json_text import to_json
from tests.masterless.cli.scenarios import FIVE, incidents_at
from tests.tui.story import BACK, DEAD, QUIET, paused_story, split_story, story

COMMAND = [sys.executable, str(Path(__file__).parents[4] / "masterless/__main__.py")]


@pytest.mark.slow
def test_healthy_cluster_has_no_incidents() -> None:
    report = incidents_at(QUIET)
    assert (report.open, report.incidents) == (0, [])
    assert len(incidents_text(report)) == 2, "the second line gives the age of the history"


@pytest.mark.slow
def test_open_incident_reports_its_stages_and_what_it_waits_for() -> None:
    report = incidents_at(DEAD)
    assert report.open == 1
    stages = {stage.name: stage for stage in report.incidents[0].stages}
    assert list(stages) == list(STAGES)
    assert (stages["dead"].state, stages["dead"].witness) == ("done", "n5")
    assert stages["dead"].causes[0][0] == "n5"
    assert (stages["hints"].state, stages["back"].state) == ("open", "pending")
    text = "\n".join(incidents_text(report))
    assert stages["hints"].waiting_on in text
    assert {"60", "n4", "n1", "n3", "n5"} <= set(stages["hints"].waiting_on.split())


@pytest.mark.slow
def test_milestones_and_stages_are_in_chronological_order() -> None:
    lines = incidents_text(incidents_at(DEAD))
    shown = [line.split("+")[0].strip() for line in lines if "+" in line]
    assert shown == [
        "Silent",
        "· missed probe",
        "Suspect",
        "· confirmed",
        "· fallback write",
        "Keep hints",
        "Dead",
    ]


@pytest.mark.slow
def test_closed_incident_reports_its_duration() -> None:
    (incident,) = incidents_at(story()[-1].at).incidents
    assert not incident.open
    assert incident.took_us == incident.ended - incident.began > 0
    assert " 126 " in incident.summary
    assert {stage.state for stage in incident.stages} <= {"done", "overtaken", "skipped"}


@pytest.mark.slow
def test_newest_incident_is_listed_last() -> None:
    facts = list(split_story())
    began = [
        each.began
        for each in build_incidents_document(FailureHistory(facts, FIVE, [], {}), BACK).incidents
    ]
    assert len(began) == 2
    assert began == sorted(began)


@pytest.mark.slow
def test_unreachable_nodes_and_dropped_facts_are_reported() -> None:
    n1, n4 = NodeId("n1"), NodeId("n4")
    facts = [f for f in paused_story() if f.node == n1]
    report = build_incidents_document(FailureHistory(facts, [n1], [n4], {n1: 1_200}), QUIET)
    assert (report.silent, report.forgotten) == ([n4], {n1: 1_200})
    assert report.history.shorter_memories[n4] == 0
    assert "n4 and n5 could not be read" in incidents_text(report)[-1]


@pytest.mark.slow
def test_json_has_the_documented_keys() -> None:
    report = json.loads(to_json(incidents_at(DEAD)))
    assert {
        "at",
        "open",
        "reporting",
        "silent",
        "forgotten",
        "incidents",
        "cause",
        "impacts",
        "damage",
        "history_begins_at",
        "active_alarms",
        "older_failures",
        "loss",
        "unstable_periods",
        "failure_runs",
        "remembered_since",
        "cluster_restart",
        "history",
    } == set(report)
    promised = {"subject", "epoch", "fault", "open", "summary", "began", "ended", "took_us"}
    assert promised <= set(report["incidents"][0])
    moments = [moment["name"] for moment in report["incidents"][0]["milestones"]]
    assert moments == ["fault", "missed probe", "confirmed", "fallback write"]
    stage = report["incidents"][0]["stages"][0]
    assert {"name", "state", "began", "took_us", "witness", "causes", "waiting_on"} <= set(stage)


# --- Real nodes ------------------------------------------------------------------------------------


def run(*words: str) -> subprocess.CompletedProcess[str]:
    command = [*COMMAND, *words]
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)


@pytest.fixture
def nodes() -> Generator[list[dict[str, Any]]]:
    """Start four nodes and wait until they agree on the membership."""
    with subprocess.Popen(
        [*COMMAND, "up", "4", "--json", "--profile", "demo"],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,  # Discard the message that `up` prints when a node is killed.
    ) as process:
        assert process.stdout is not None
        try:
            ready = [json.loads(process.stdout.readline()) for _ in range(4)]
            wait_for(lambda: run("status", ready[0]["window"]).returncode == 0)
            yield ready
        finally:
            process.terminate()


def wait_for(true: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 45
    while not true():
        assert time.monotonic() < deadline


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.timed
def test_killed_node_is_an_open_incident_until_the_ring_is_rebuilt(
    nodes: list[dict[str, Any]],
) -> None:
    at, victim = nodes[0]["window"], nodes[2]
    assert run("incidents", at).returncode == 0
    killed = time.time_ns() // 1_000
    os.kill(victim["pid"], signal.SIGKILL)
    wait_for(lambda: run("incidents", at).returncode == 1)

    def dead_for_all() -> bool:
        ((only,), stages) = read(at)
        return only["subject"] == "n3" and stages["dead"]["state"] == "done"

    wait_for(dead_for_all)
    ((incident,), stages) = read(at)
    assert abs(incident["began"] - killed) < 2_000_000
    assert stages["silent"]["witness"] in ("n1", "n2", "n4")
    assert stages["silent"]["causes"]
    assert "n3" in stages["back"]["waiting_on"]
    assert json.loads(run("incidents", at, "--json").stdout)["silent"] == ["n3"]
    wait_for(lambda: run("incidents", at).returncode == 0)
    ((incident,), stages) = read(at)
    assert (stages["rebuilt"]["state"], stages["one view"]["state"]) == ("done", "done")


def read(at: str) -> tuple[list[dict[str, Any]], dict[str, dict[str, Any]]]:
    """Return the reported node failures (incidents), and a dictionary that maps each stage name to
    that recovery stage of the first incident.
    """
    found = json.loads(run("incidents", at, "--json").stdout)["incidents"]
    return found, {stage["name"]: stage for stage in found[0]["stages"]}
