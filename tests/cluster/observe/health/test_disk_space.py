"""Tests of a node's disk figures, and of the notice that precedes a full disk."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.health.advice import advice_steps
from cluster.observe.health.findings import assess_health
from cluster.observe.view.model import ClusterView
from cluster.protocol.inputs import ProcessMeasured, SnapshotQuery
from cluster.protocol.node_problems import problems_by_code
from cluster.values.members import NodeId
from cluster.values.snapshot import DiskUsage
from masterless import Status
from masterless.cli.text.status_report import build_status
from tests.support.world import World
from tui.scene import Scene
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow

MB, GB = 10**6, 10**9
N2 = NodeId("n2")


def snapshots(usage: DiskUsage, disk_error: str = "") -> list[Fact]:
    """Return the snapshots of three nodes, of which only n2 has measured its disk."""
    world = World(3)
    world.run(10)
    is_full = bool(disk_error)
    measured = ProcessMeasured(0, 0, disk_error=disk_error, disk_full=is_full, disk_usage=usage)
    world.give(world.hosts[N2], measured)
    return [world.call(node.name, SnapshotQuery()) for node in world.live()]


@pytest.mark.parametrize(
    ("usage", "is_low"),
    [
        (DiskUsage(1 * MB, 99 * MB), True),
        (DiskUsage(1 * MB, 101 * MB), False),
        (DiskUsage(50 * GB, 4 * GB), True),
        (DiskUsage(50 * GB, 6 * GB), False),
        (DiskUsage(50 * GB, 0, reusable_bytes=4 * GB), True),
        (DiskUsage(50 * GB, 0, reusable_bytes=6 * GB), False),
    ],
)
def test_little_free_space_is_a_notice_with_a_step(usage: DiskUsage, *, is_low: bool) -> None:
    facts = snapshots(usage)
    view, now = fold(ClusterView(), facts), facts[-1].at
    report = assess_health(view, now)
    notices = [each for each in report.findings if each.code == "disk-low"]
    assert [each.nodes for each in notices] == [(N2,)] * is_low
    assert not report.alarms
    assert any("n2" in step.text for step in advice_steps(view, now)) is is_low
    assert [problems_by_code(each.payload)["disk-low"] for each in facts] == [False, is_low, False]


def test_disk_that_rejects_writes_has_no_notice() -> None:
    facts = snapshots(DiskUsage(1 * MB, 0), "the disk is full")
    findings = assess_health(fold(ClusterView(), facts), facts[-1].at).findings
    assert "disk-low" not in {each.code for each in findings}


@pytest.mark.parametrize("disk_error", ["", "the disk is full"], ids=["low", "full"])
def test_status_compares_the_data_with_its_volume(disk_error: str) -> None:
    facts = snapshots(DiskUsage(3 * MB, 0, volume_bytes=50 * GB), disk_error)
    status = Status(fold(ClusterView(), facts), facts[-1].at)
    assert str(status).count("data takes 3.0 MB of the volume's 50.0 GB") == 1


@pytest.mark.parametrize(("data_bytes", "has_other_files"), [(5 * MB, True), (200 * MB, False)])
def test_keys_are_deleted_only_if_they_fill_the_volume(data_bytes, has_other_files) -> None:
    facts = snapshots(DiskUsage(data_bytes, 0, volume_bytes=210 * MB))
    first, second = advice_steps(fold(ClusterView(), facts), facts[-1].at)
    assert ("other files" in first.text) == has_other_files
    assert ("keys" in second.text) != has_other_files


def test_a_full_disk_has_a_step_without_the_path_for_narrow_screens() -> None:
    error = "the disk is full: other files fill the volume of /var/lib/masterless/n2"
    facts = snapshots(DiskUsage(5 * MB, 0, volume_bytes=210 * MB), error)
    (step,) = advice_steps(fold(ClusterView(), facts), facts[-1].at)
    assert "/var/lib/masterless/n2" in step.text
    assert step.shorter[-1] == "Remove the other files from n2's disk."


def test_the_notice_separates_free_space_from_reusable_space() -> None:
    facts = snapshots(DiskUsage(5 * MB, 0, reusable_bytes=45_000))
    status = Status(fold(ClusterView(), facts), facts[-1].at)
    assert "0 B is free (plus 45 kB inside the data file)" in " ".join(str(status).split())


@pytest.mark.parametrize("size", [(80, 24), (120, 36)])
def test_status_and_the_node_screen_have_both_figures(size: tuple[int, int]) -> None:
    facts = snapshots(DiskUsage(3 * MB, 250 * GB))
    view, now = fold(ClusterView(), facts), facts[-1].at
    figures = [(node.data_bytes, node.disk_free_bytes) for node in build_status(view, now).nodes]
    assert figures == [(None, None), (3 * MB, 250 * GB), (None, None)]
    scene = replace(Scene(view, now), selected=N2)
    assert "3.0 MB of data, 250.0 GB free" in "\n".join(paint_screen("node", scene, *size).lines())


@pytest.mark.parametrize("is_full", [True, False])
def test_full_disks_stop_only_new_data(*, is_full: bool) -> None:
    world = World(3)
    world.run(10)
    for host in world.hosts.values():
        world.give(host, ProcessMeasured(0, 0, disk_error="error", disk_full=is_full))
    facts = [world.call(node.name, SnapshotQuery()) for node in world.live()]
    findings = assess_health(fold(ClusterView(), facts), facts[-1].at).findings
    (effect,) = (each for each in findings if each.subcode == "writes-fail")
    assert effect.short == ("Writes that need space fail" if is_full else "All writes fail")
