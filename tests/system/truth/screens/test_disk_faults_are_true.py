"""Tests that the screens agree with the simulator's disks while these are full or slow."""

from __future__ import annotations

import pytest

from cluster.config import MS
from cluster.observe.health.findings import cluster_state
from cluster.observe.traces import sequence
from cluster.values.faults import FAULTS
from tests.system.truth.judges.picture_checks import PictureCheck
from tests.system.truth.runs.delivery import StreamedCluster
from tests.system.truth.runs.scenarios import Scenario, Step
from tests.system.truth.runs.schedules import Schedule
from tui.explain.caption import faults
from tui.explain.followed import followed_copies
from tui.explain.pictured_story import pictured_story
from tui.tabs.overview import enlarged as large
from tui.tabs.overview import screen as overview
from tui.tabs.registry import paint_screen

pytestmark = [pytest.mark.slow, pytest.mark.long]

FULL = "fill-disk n2", 9, "free-disk n2", 3
SLOW = "slow-disk n2 200ms", 8, "slow-disk n2 nothing", 2


def check_of(steps: tuple[Step, ...], architecture="masterless") -> PictureCheck:
    return PictureCheck(Schedule(Scenario(steps, architecture=architecture, partitions=8), "cart"))


@pytest.mark.parametrize(
    ("steps", "architecture", "kinds"),
    [
        (FULL, "masterless", {"rejected commit", "fallback", "followed hint"}),
        (("fill-disk n1", *FULL, "free-disk n1", 2), "masterless", {"rejected commit"}),
        (("fill-disk n1", "fill-disk n3", "fill-disk n4", *FULL), "masterless", {"no quorum"}),
        (FULL, "majority", {"rejected commit", "value changed"}),
        (("fill-disk n1", 8, "free-disk n1", 3), "failover", {"rejected commit"}),
        (SLOW, "masterless", {"late commit"}),
        (("slow-disk n1 3s", "slow-disk n5 3s", 9), "masterless", {"fault"}),
        (("slow-disk n1 200ms", 8), "majority", {"fault"}),
        (("slow-disk n1 5s", 9), "failover", {"no quorum"}),
    ],
)
def test_pictures_of_faulty_disks_are_true(steps, architecture, kinds) -> None:
    check = check_of(steps, architecture)
    assert not check.faults()
    assert {"disk label", *kinds} <= (+check.judged).keys()


def test_wrong_label_is_found(monkeypatch) -> None:
    monkeypatch.setitem(FAULTS, "slow disk", FAULTS["slow disk"]._replace(card=("disk full",)))
    assert any("false label of n2" in each for each in check_of(SLOW[:2]).faults())


def test_caption_about_the_wrong_node_is_found(monkeypatch) -> None:
    monkeypatch.setattr(faults, "sorted_nodes", lambda _: ["n3"])
    assert any("false caption ('n3 has a" in each for each in check_of(SLOW[:2]).faults())


def test_late_ack_that_is_drawn_as_a_rejection_is_found(monkeypatch) -> None:
    monkeypatch.setattr(sequence, "disk_faults_during", lambda *_: {"n2": FAULTS["full disk"]})
    assert any("false mark 'rejected" in each for each in check_of(SLOW[:2]).faults())


def test_rejection_is_no_ack_while_the_write_has_no_result() -> None:
    full = {"n1", "n2", "n3", "n4"}
    cluster = StreamedCluster(profile="interactive", partitions=8)
    cluster.run(*(f"fill-disk {name}" for name in sorted(full)))
    kinds = set()
    for _ in range(160):
        cluster.advance(50 * MS)
        for step in pictured_story(cluster.scene, followed_copies(cluster.scene)).steps:
            if step.is_reply and step.links[0].source in full and step.links[0].target:
                kinds.add(step.meaning.code or step.meaning.kind)
    assert "rejected commit" in kinds
    assert "replicawritten" not in kinds


@pytest.mark.parametrize(
    ("architecture", "sentence"),
    [
        ("masterless", "n2 has a slow disk, so n4 keeps a hint."),
        ("majority", "This write became durable without that disk."),
    ],
)
def test_slow_disk_is_measured_and_its_late_ack_is_drawn(architecture, sentence) -> None:
    cluster = StreamedCluster(
        architecture=architecture, profile="interactive", answers_per_s=10, partitions=8
    )
    cluster.run("slow-disk n2 200ms", 7)
    for screen in (overview, large):
        text = "\n".join(screen.paint(cluster.scene, 120, 36).lines())
        assert "The disk of n2 is slow" in text
        assert "late ack" in text
        assert sentence in text


def test_demo_follows_a_key_of_the_first_full_disk_and_keeps_it_for_the_second() -> None:
    cluster = StreamedCluster(profile="interactive", partitions=8).run("fill-disk n1", 2)
    assert cluster.run("fill-disk n3", 2).view.followed.key == "cart"
    cluster = StreamedCluster(profile="interactive", partitions=8).run("fill-disk n3", 2)
    assert followed_copies(cluster.scene).nodes["n3"].is_replica


def test_full_disk_is_drawn_until_it_is_freed_and_then_its_repair() -> None:
    cluster = StreamedCluster(profile="interactive", answers_per_s=10, partitions=8)
    cluster.run("fill-disk n2", 7)
    for screen in (overview, large):
        text = "\n".join(screen.paint(cluster.scene, 120, 36).lines())
        assert "rejected" in text
        assert "n2 has a full disk, so n4 keeps a hint." in text
        assert "may be down" not in text
    assert "n2 repaired" not in "\n".join(paint_screen("events", cluster.scene, 120, 36).lines())
    cluster.run("free-disk n2", 3)
    assert cluster_state(cluster.view, cluster.now) == "HEALTHY"
    for screen in (overview, large):
        text = "\n".join(screen.paint(cluster.scene, 120, 36).lines())
        assert "n2 has free space again, so n4 delivered" in text
