"""Tests that the parts of a screen tell one story about a faulty disk, record or clock."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import MS
from cluster.observe.health.findings import cluster_state
from cluster.sim.interactive.commands import ObserveKey
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from tests.system.truth.runs.delivery import StreamedCluster
from tui.tabs.overview import enlarged as large
from tui.tabs.overview import screen as overview

pytestmark = [pytest.mark.slow, pytest.mark.long]


def text_of(cluster: StreamedCluster, screen=overview, size=(120, 36)) -> str:
    scene = replace(cluster.scene, followed_key="cart")
    return "\n".join(screen.paint(scene, *size).lines())


def banner_of(cluster: StreamedCluster) -> str:
    return text_of(cluster).splitlines()[1]


def send(cluster: StreamedCluster, kind, node: str, value: str = "", key: str = "cart") -> None:
    cluster.send(ManualRequest(cluster.now, KeyRequest(kind, key, value, NodeId(node))))
    cluster.run(2)


def cluster_with_cart(answers_per_s: int = 0) -> StreamedCluster:
    """The replicas of `cart` are n1, n2 and n5."""
    cluster = StreamedCluster(profile="interactive", partitions=8, answers_per_s=answers_per_s)
    cluster.send(ObserveKey("cart"))
    send(cluster, "put", "n1", "A")
    return cluster


def repaired_cluster() -> StreamedCluster:
    cluster = cluster_with_cart().run("corrupt n2 cart", 1)
    send(cluster, "get", "n1")
    return cluster


@pytest.mark.parametrize("later", ["put", "get", "fault"])
def test_later_operation_or_fault_ends_the_repair(later) -> None:
    cluster = repaired_cluster()
    assert "The checksum of cart failed" in text_of(cluster)
    if later == "fault":
        cluster.run("clock n2 +1h", 1)
    else:
        send(cluster, later, "n2", "D" if later == "put" else "")
    assert "The checksum of cart failed" not in text_of(cluster)
    assert "  repaired  " not in text_of(cluster)


def test_corrupt_reply_is_never_called_outdated() -> None:
    cluster = repaired_cluster()
    text = text_of(cluster)
    assert "╌ corrupt ╌" in text
    assert "before the read repair" in text
    for _ in range(8):
        assert "outdated" not in text_of(cluster)
        cluster.run(1)


def test_narrow_card_says_that_its_record_is_bad() -> None:
    cluster = cluster_with_cart().run("corrupt n2 cart", 1)
    assert "damaged" in text_of(cluster, size=(80, 24))


def test_read_repair_of_a_full_disk_is_not_reported_as_done() -> None:
    cluster = cluster_with_cart().run("fill-disk n2", 1)
    send(cluster, "put", "n1", "B")
    send(cluster, "get", "n2")
    (text,) = {line.text for line in cluster.view.events if "read repair of cart" in line.text}
    assert text == "started a read repair of cart on n2"


def test_hint_that_a_full_disk_rejects_is_not_reported_as_stored() -> None:
    cluster = cluster_with_cart().run("fill-disk n2", "fill-disk n3", "fill-disk n4", 1)
    send(cluster, "put", "n1", "B")
    hints = [line for line in cluster.view.events if line.text.startswith("stored a hint")]
    assert {line.node for line in hints}.isdisjoint({"n2", "n3", "n4"})


def test_banner_follows_injected_slow_disks_at_once() -> None:
    cluster = cluster_with_cart(answers_per_s=30)
    for command, sentence in [
        ("slow-disk n2 200ms", "The disk of n2 is slow"),
        ("slow-disk n5 400ms", "The disks of n2 and n5 are slow"),
        ("slow-disk n5 nothing", "The disk of n2 is slow"),
        ("slow-disk n2 nothing", ""),
    ]:
        cluster.run(command)
        for _ in range(14):
            cluster.advance(500 * MS)
            banner = banner_of(cluster)
            assert sentence in banner
            assert banner.count("slow") == bool(sentence)
            assert "missing" not in banner
    assert cluster_state(cluster.view, cluster.now) == "HEALTHY"


def test_caption_says_why_a_write_waited_for_two_slow_disks() -> None:
    cluster = cluster_with_cart().run("slow-disk n2 200ms", "slow-disk n5 200ms", 1)
    send(cluster, "put", "n1", "C")
    assert "Each of n2 and n5 has a slow disk." in text_of(cluster)
    assert "This write had to wait" in text_of(cluster)


def test_large_card_names_a_slow_disk_once() -> None:
    cluster = cluster_with_cart(answers_per_s=10).run("slow-disk n2 200ms", 7)
    text = text_of(cluster, large)
    assert "slow disk 200 ms" in text
    assert "n2 slow disk" not in text


@pytest.mark.parametrize(
    ("commands", "point"),
    [
        (["corrupt n2 cart"], "n2 got a corrupt record"),
        (["slow-disk n2 200ms"], "n2's disk was slowed"),
        (["slow-disk n2 200ms", "slow-disk n2 nothing"], "n2's disk is fast again"),
        (["fill-disk n2", "free-disk n2"], "n2's disk was freed"),
        (["clock n2 +1h", "clock n2 nothing"], "n2's clock was corrected"),
    ],
)
def test_event_keeps_its_point_in_the_overview(commands, point) -> None:
    assert point in text_of(cluster_with_cart().run(*commands, 1))
