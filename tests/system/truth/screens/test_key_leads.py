"""Tests that the followed key leads the demo's screens, and that the background is attributed truly."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import MS
from cluster.observe.health.findings import assess_health
from cluster.observe.health.problems import rooms
from cluster.observe.health.problems.rooms import check_rooms
from cluster.observe.health.verdict import brief_verdict
from cluster.observe.view.screen_names import ScreenName
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from tests.system.truth.judges.picture_checks import PictureCheck, marks_of
from tests.system.truth.judges.walk_checks import DashboardRun, drawn_stop
from tests.system.truth.runs.scenarios import Scenario
from tests.system.truth.runs.schedules import Schedule
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.chrome.verdict_bar import paint_health_summary
from tui.draw.frame import Frame
from tui.explain.background import OTHER_CLIENTS
from tui.hosting import InLesson
from tui.scene import Scene
from tui.tab_selection import TabSelection
from tui.tabs.registry import paint_screen

LOST_HINT = "kill n2", 7, "wipe n4", 1, "start n4", 2, "start n2", 3
SIZES = (80, 24), (120, 36)


def check_of(steps, operations_per_s: int) -> PictureCheck:
    return PictureCheck(Schedule(Scenario(steps, partitions=8, operations_per_s=operations_per_s)))


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    ("steps", "result"),
    [
        (("kill n2", 7, "start n2", 3), "followed hint"),
        (("kill n2", 28, "start n2", 3), "followed copy"),
        (("split n1,n2", 11, "heal", 3), "value changed"),
    ],
)
def test_caption_of_a_return_starts_with_the_result_of_the_key(steps, result: str) -> None:
    check = check_of(steps, 4)
    assert not check.faults()
    caption = drawn_stop(check.run.scene).caption
    (meaning,) = [each for each in caption.meanings if each.kind == result]
    assert all(value in caption.wordings[0][0] for value in meaning.values)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("operations_per_s", "kinds"), [(20, {"hints delivered", "keys repaired"}), (0, set())]
)
def test_totals_name_other_clients_only_if_those_caused_them(operations_per_s, kinds) -> None:
    check = check_of(LOST_HINT, operations_per_s)
    assert not check.faults()
    meanings = (mark.meaning for mark in marks_of(drawn_stop(check.run.scene, 20).rows))
    assert {each.kind for each in meanings if each.code == OTHER_CLIENTS} == kinds


@pytest.mark.slow
@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("answers_per_s", [0, 8])
def test_note_about_the_hints_agrees_with_the_disks(answers_per_s: int, size) -> None:
    cluster = SimulatedCluster(profile="interactive", answers_per_s=answers_per_s).run("kill n2")
    for number in range(0 if answers_per_s else 30):  # The user is no other client.
        cluster.send(ManualRequest(number, KeyRequest("put", f"key{number}", "tea", NodeId("n1"))))
    text = "".join(paint_screen("overview", cluster.run(10).scene, *size).lines())
    hosts = cluster.session.simulation.world.hosts.values()
    keys = [key for host in hosts for _, _, key, _ in host.disk.hints()]
    assert len(keys) > 10
    is_background = 2 * sum(key.startswith(b"quiz/") for key in keys) > len(keys)
    assert ("Other clients cause most hints." in text) == is_background == bool(answers_per_s)


def banner(scene: Scene, screen: ScreenName = "overview", width: int = 120) -> str:
    frame = Frame(width, 2)
    paint_health_summary(frame, scene, screen, None, "")
    return frame.lines()[1]


def demo_with_rooms() -> SimulatedCluster:
    return SimulatedCluster(
        profile="interactive", partitions=8, rooms=8, answers_per_s=10, rotate_writes=True
    )


@pytest.mark.slow
def test_merge_of_rooms_is_omitted_only_in_the_demos_own_dashboard(monkeypatch) -> None:
    cluster = demo_with_rooms().run("split n1,n2", 8, "heal")
    cluster.advance(100 * MS)
    scene = cluster.scene
    assert "rooms-run-twice" in {f.code for f in assess_health(scene.view, scene.now).findings}
    assert "twice" not in banner(scene)
    assert "DEGRADED" not in banner(scene)
    assert "twice" in banner(scene, "rooms")
    for other in (
        {"faults": "none"},
        {"mode": InLesson()},
        {"selection": TabSelection(room="room-1")},
    ):
        assert "twice" in banner(replace(scene, **other))
    monkeypatch.setattr(rooms, "MERGE_US", 50 * MS)
    assert "twice" in banner(scene)


@pytest.mark.slow
@pytest.mark.long
def test_no_stop_of_a_split_leads_with_rooms() -> None:
    scenario = Scenario((), seed=4106, partitions=8, operations_per_s=40, rooms=8)
    run = DashboardRun(Schedule(scenario)).run(4, "split n1,n2", 6, "heal", 4)
    run.dashboard.action_do("replay")
    stops_with_duplicates = 0
    while run.scene.walk:
        scene = replace(run.scene, faults="all")
        has_healed = scene.walk.incident.stage("back").began
        stops_with_duplicates += bool(has_healed and check_rooms(scene.view, scene.now).duplicated)
        assert "room" not in f"{banner(scene)} {drawn_stop(scene).caption.wordings}"
        run.dashboard.action_do("freeze")
    assert stops_with_duplicates


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    "steps",
    [
        ("slow n4 500ms", 16, "slow n4 nothing", 4),
        ("split n1,n2", 8, "heal", 5),
        ("kill n4", 6),
    ],
)
def test_badge_that_is_not_healthy_has_its_reason_in_the_banner(steps) -> None:
    cluster, judged = demo_with_rooms(), 0
    for step in steps:
        if isinstance(step, str):
            cluster.run(step)
            continue
        for _ in range(5 * step):
            cluster.advance(200 * MS)
            report = assess_health(cluster.view, cluster.now)
            reasons = {e.finding.code for e in report.entries if e.rule.state or e.tone != "good"}
            for width in (60, 100) if report.state != "HEALTHY" else ():
                line = brief_verdict(cluster.view, cluster.now, width, show_rooms=False)
                assert reasons & {span.finding.code for span in line.spans}, line.text
                judged += 1
    assert judged
