"""The advice and the notices of an inspected cluster, compared with what the simulator then does."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.client.errors import RequestError
from cluster.config import SECOND
from cluster.observe.health.advice import advice_steps
from cluster.observe.health.findings import assess_health
from cluster.protocol.inputs import ForgetCommand
from cluster.runtime.http_api.http_client import REFUSES
from masterless.cli.text.incident_report import incident_report
from masterless.cli.text.incidents import (
    build_incidents_document,
    history_of_running_nodes,
    incidents_text,
    missing_history_lines,
)
from masterless.cli.text.status import with_applicable_advice
from masterless.cli.text.status_report import build_status
from tests.system.truth.runs.late_observer import LateObserver, Schedule
from tui.scene import Scene
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow


def failover_after(*steps, facts_max: int = 100_000) -> LateObserver:
    return LateObserver(Schedule(steps, nodes=3, architecture="failover", facts_max=facts_max))


def write_through(observer: LateObserver, *names: str) -> None:
    for name in names:
        observer.simulation.client(name).put(name, "acknowledged")


def lost_keys(observer: LateObserver, *keys: str) -> list[str]:
    return [key for key in keys if not observer.simulation.client().get(key).values]


def screen_text(observer: LateObserver, screen: str) -> str:
    scene = Scene(observer.dashboard(), observer.now)
    return "\n".join(paint_screen(screen, scene, 120, 36).lines())


@pytest.mark.parametrize("side", ["n1", "n2"])
def test_the_warning_names_the_nodes_whose_writes_the_heal_discards(side) -> None:
    observer = failover_after(("split", side), 6)
    write_through(observer, "n1", "n2", "n3")
    warning, *later = build_status(observer.status(), observer.now).advice
    assert build_status(observer.dashboard(), observer.now).advice == [warning, *later]
    observer.play([("heal",), 5])
    named = re.findall(r"n\d", warning.partition("since the split")[0])
    assert named == lost_keys(observer, "n1", "n2", "n3") != []


@pytest.mark.parametrize("obeys", [False, True])
def test_the_warning_about_a_paused_master_keeps_the_writes(obeys) -> None:
    observer = failover_after(("pause", "n1"), 5)
    write_through(observer, "n2")
    warning, *_, resume = build_status(observer.status(), observer.now).advice
    assert ("kill -9" in warning, "kill -CONT" in resume) == (True, True)
    observer.play([("kill", "n1"), ("start", "n1"), 5] if obeys else [("resume", "n1"), 5])
    assert lost_keys(observer, "n2") == ([] if obeys else ["n2"])


@pytest.mark.long
@pytest.mark.parametrize(("waited_s", "facts_max"), [(5, 100_000), (25, 100_000), (25, 12)])
def test_every_output_reports_the_discarded_writes(waited_s, facts_max) -> None:
    observer = failover_after(("split", "n1"), 6, facts_max=facts_max)
    write_through(observer, "n2", "n3")
    observer.play([("heal",), waited_s])
    assert len(lost_keys(observer, "n2", "n3")) == 2
    assert assess_health(observer.dashboard(), observer.now).state == "DATA LOSS"
    diagnosis = screen_text(observer, "overview").partition("Diagnosis")[2]
    assert "discarded" in diagnosis
    assert "--accept-loss" in diagnosis
    assert "discarded" in screen_text(observer, "events")

    failures = observer.failure_history()
    document = build_incidents_document(failures, observer.now)
    history = history_of_running_nodes(failures, observer.now)
    report = incident_report(history, missing_history_lines(document))
    for text in map(" ".join, (incidents_text(document), report)):
        assert set(re.findall(r"(\d+) keys", text)) == {"2"}
        assert "recovered" not in text


@pytest.mark.parametrize(
    ("fault", "actions"),
    [
        ("split", ["stop the clients", "kv list", "TCP and UDP", "real address", "--secret-file"]),
        ("pause", ["kill -9", "check the host", "kill -CONT"]),
    ],
)
def test_each_action_for_an_absent_master_is_one_step(fault, actions) -> None:
    observer = failover_after((fault, "n1"), 6)
    view, now = observer.status(), observer.now
    steps = with_applicable_advice(build_status(view, now), view, now).advice
    assert [[each for each in actions if each in step] for step in steps] == [[a] for a in actions]
    assert "discard" in steps[0]
    frame = paint_screen("overview", Scene(observer.dashboard(), now), 80, 24)
    assert "the writes made through" in "\n".join(frame.lines())


def test_only_the_restart_with_old_disks_has_the_warning() -> None:
    faults = [(verb, name) for verb in ("kill", "wipe", "start") for name in ("n1", "n2", "n3")]
    observer = LateObserver(Schedule([*faults, 10], nodes=5))
    view, now = observer.status(), observer.now
    report = with_applicable_advice(build_status(view, now), view, now)
    (loss,) = (reason for reason in report.reasons if reason.subcode == "replicas-lost")
    assert ["discards" in step for step in loss.steps] == ["restart" in step for step in loss.steps]
    steps = report.advice
    (stop,) = (step for step in steps if "stop all nodes" in step)
    assert stop.lower().startswith("if ")
    assert "restart" not in stop
    assert stop != steps[0]


def test_a_node_that_fails_after_it_has_lost_its_disk_is_to_be_brought_back() -> None:
    faults = [(verb, name) for verb in ("kill", "wipe", "start") for name in ("n1", "n2", "n3")]
    observer = LateObserver(Schedule([*faults, 10, ("kill", "n2"), 12], nodes=5))
    first = advice_steps(observer.status(), observer.now)[0]
    assert list(first.nodes) == ["n2"]
    assert "restart it" in first.text


def test_only_the_advice_for_a_demo_mentions_its_keys() -> None:
    observer = LateObserver(Schedule([("kill", "n3"), 3], nodes=3))
    status = observer.status()
    probed = status.nodes | {"n3": replace(status.nodes["n3"], http_failure=REFUSES)}
    for launcher in ("", "demo", "plain-demo", "up"):
        view = replace(status, nodes=probed, launcher=launcher)
        step = build_status(view, observer.now).advice[0]
        assert ("press s" in step, "--data" in step) == (launcher == "demo", launcher == "up")


def test_a_crash_loop_is_an_alarm_from_the_third_restart() -> None:
    observer = LateObserver(Schedule([], nodes=3))
    starts: list[int] = []
    for restarts in range(1, 5):
        observer.play([("kill", "n3"), 1, ("start", "n3")])
        starts.append(observer.now)
        observer.play([4])
        for view in (observer.status(), observer.dashboard()):
            report = build_status(view, observer.now)
            expected = [("crash-loop", ["n3"])] if restarts >= 3 else []
            assert [(each.word, each.nodes) for each in report.reasons] == expected
    (alarm,) = report.reasons
    assert re.findall(r"\b\d+", alarm.text)[:2] == ["4", str((starts[-1] - starts[0]) // SECOND)]
    assert alarm.text in report.verdict
    assert alarm.impact in screen_text(observer, "overview")


def test_failures_that_have_ended_are_not_reported_as_present() -> None:
    observer = LateObserver(Schedule([("split", "n3"), 2], nodes=3, architecture="majority"))
    for _ in range(40):
        with pytest.raises(RequestError):
            observer.simulation.client("n3", retry_for=0).get("key")
    observer.play([("heal",), 2])
    report = build_status(observer.status(), observer.now)
    assert report.fine
    assert [n.subcode for n in report.notices if n.word == "client-effect"] == []


def test_forgotten_node_has_not_returned_empty() -> None:
    observer = LateObserver(Schedule([("kill", "n3"), 4], nodes=4))
    observer.world.ask("n1", ForgetCommand(("n3",)), lambda _response: None)
    observer.play([2])
    assert observer.world.host("n2").node.members.records["n3"].is_forcibly_removed
    (incident,) = build_incidents_document(observer.failure_history(), observer.now).incidents
    assert not incident.returned_empty


def test_only_a_node_that_returned_as_a_new_process_has_restarted() -> None:
    observer = LateObserver(Schedule([("pause", "n2"), 6, ("resume", "n2"), 5], nodes=3))
    for name in ("n3", "n3", "n3"):
        observer.play([("kill", name), 3, ("start", name), 5])
    document = build_incidents_document(observer.failure_history(), observer.now)
    assert [each.restarted for each in document.incidents] == [False, True, True, True]
    assert {each.fault for each in document.incidents} == {""}
    assert [(each.kind, each.nodes) for each in document.unstable_periods] == [("crashes", ("n3",))]
    listed = [replace(each, part_of=None) for each in document.incidents]
    without_period = replace(document, incidents=listed, unstable_periods=[])
    assert "1 node failure, 3 restarts" in incidents_text(without_period)[0]
    assert "n3 restarted" in screen_text(observer, "recovery")
    assert "n3 stopped at" in screen_text(observer, "recovery")
