"""Tests that the pictures and their captions agree with the simulator's network and disks."""

from __future__ import annotations

import re
from typing import get_args

import pytest
from msgspec.structs import replace

from cluster.config import MS
from cluster.observe.fold.episodes import recorder, reports
from cluster.sim.interactive.commands import ObserveKey
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.sim.simulator import START
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from tests.system.truth.judges.picture_checks import PictureCheck
from tests.system.truth.judges.picture_judge import RULES, Judge
from tests.system.truth.runs.delivery import StreamedCluster
from tests.system.truth.runs.scenarios import Scenario
from tests.system.truth.runs.schedules import Schedule, draw_schedule
from tui.explain.meaning import MarkKind, Meaning
from tui.explain.stage_pictures import stage_picture
from tui.tabs.overview.screen import paint

RESTART = Schedule(Scenario(("kill n4", 7, "start n4", 3), operations_per_s=20))


def test_every_kind_of_mark_has_a_rule() -> None:
    assert set(get_args(MarkKind)) == RULES.keys()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("steps", "architecture", "kinds"),
    [
        (
            RESTART.scenario.steps,
            "masterless",
            {"unanswered ping", "probe request", "news", "followed hint", "value changed", "card"},
        ),
        (("kill n4", 24), "masterless", {"followed copy", "replicas copied", "partitions owned"}),
        (("split n4,n5", 6, "heal", 3), "masterless", {"hints delivered", "comparison"}),
        (("add", 3, "leave n1", 3), "masterless", {"news", "replicas copied", "drain"}),
        (("cut n1 > n2", 8), "masterless", {"fault", "probe request"}),
        (("cut n1 n2", 8), "masterless", {"fault", "probe request"}),
        (("slow n4 500ms", 6), "masterless", {"fault", "round trip"}),
        (("kill n1", 4, "start n1", 2), "majority", {"vote", "master data"}),
    ],
)
def test_pictures_of_one_fault_are_true(steps, architecture, kinds) -> None:
    scenario = RESTART.scenario._replace(steps=steps, architecture=architecture)
    check = PictureCheck(Schedule(scenario))
    assert not check.faults()
    assert kinds <= check.judged.keys()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("steps", "architecture", "kinds"),
    [
        (("kill n1", 10), "single", {"vacancy"}),
        (("wipe n1", 5, "start n1", 5), "single", {"lacks"}),
        (("wipe n1", "wipe n2", "wipe n3", 1, "start n1", "start n2", "start n3", 12), "masterless", {"wiped"}),
    ],
)  # fmt: skip
def test_captions_of_an_outage_are_true(steps, architecture, kinds) -> None:
    check = PictureCheck(Schedule(Scenario(steps, 3, architecture=architecture)))
    assert not check.faults()
    assert kinds <= check.judged.keys()


@pytest.mark.slow
def test_caption_of_a_forming_cluster_is_true_only_at_the_start() -> None:
    check = PictureCheck(RESTART)
    now, forming = check.run.now, Meaning("forming")
    assert Judge(check.wiretap, START, START + 500 * MS).forming(forming)
    assert not Judge(check.wiretap, now, now).forming(forming)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["wiped", "concurrent", "lacks", "vacancy"])
def test_meaning_of_an_outage_is_false_in_a_healthy_cluster(kind: MarkKind) -> None:
    check = PictureCheck(Schedule(Scenario((), 3, architecture="single")))
    now = check.run.now
    assert not RULES[kind](Judge(check.wiretap, now, now), Meaning(kind, (NodeId("n1"),)))


@pytest.mark.slow
@pytest.mark.parametrize("seed", dict.fromkeys([42, 4, *range(100)]))
def test_pictures_of_overlapping_faults_are_true(seed: int) -> None:
    schedule = draw_schedule(seed)
    assert not PictureCheck(schedule).faults(), schedule.title


@pytest.mark.slow
def test_hint_does_not_get_the_badge_of_a_later_hint() -> None:
    steps = "split n1,n2", 9, "split n3,n4", 9, "heal", 4
    assert not PictureCheck(Schedule(Scenario(steps, 6, seed=2, partitions=8), "cart")).faults()


@pytest.mark.slow
def test_write_does_not_get_the_failure_of_a_read_that_times_out_beside_it() -> None:
    assert not PictureCheck(draw_schedule(83)).faults()


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    ("report_kind", "mark_kind"),
    [("hints stored", "hints kept"), ("hints delivered", "hints delivered")],
)
def test_tenfold_hint_counts_are_found(monkeypatch, report_kind, mark_kind) -> None:
    report = reports.Report

    def tenfold(*args, **fields):
        made = report(*args, **fields)
        return replace(made, count=10 * made.count) if made.kind == report_kind else made

    monkeypatch.setattr(reports, "Report", tenfold)
    monkeypatch.setattr(recorder, "Report", tenfold)
    faults = PictureCheck(RESTART).faults()
    assert any("false mark" in each and f"kind={mark_kind!r}" in each for each in faults)


@pytest.mark.slow
def test_mark_of_a_kind_without_a_rule_is_a_fault(monkeypatch) -> None:
    monkeypatch.delitem(RULES, "followed hint")
    assert any("no rule can judge 'hint " in each for each in PictureCheck(RESTART).faults())


@pytest.mark.slow
def test_sees_cell_names_the_dead_peers_and_not_one_that_has_left() -> None:
    cluster = StreamedCluster(profile="interactive").run("leave n5", 4, "split n1,n2", 5)
    incident = cluster.view.incidents[-1]
    figure = stage_picture(cluster.view, incident, incident.stage("dead"), "").figure
    assert figure.cells["n1"].texts[0] == "n3,n4 dead"


@pytest.mark.slow
def test_caption_names_the_drawn_key_when_the_cards_follow_another_one() -> None:
    cluster = StreamedCluster(profile="interactive", answers_per_s=20)
    cluster.send(ObserveKey("hello"))
    cluster.send(ManualRequest(1, KeyRequest("put", "hello", "world", NodeId("n1"))))
    cluster.run(1, "kill n4", 3, "start n4", 10)
    for _ in range(40):
        cluster.advance(500 * MS)
        text = "\n".join(paint(cluster.scene, 120, 36).lines())
        if drawn := re.search(r"a (?:write|read) of (\S+)", text):
            break
    assert drawn
    assert re.search(rf"(ring assigns|no replica of) {drawn[1].rstrip(',')}\b", text)
