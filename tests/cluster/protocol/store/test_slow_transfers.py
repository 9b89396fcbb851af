"""Simulated schedules in which pages or commits take longer than the timeout of a transfer."""

from __future__ import annotations

from random import Random

import pytest
from msgspec.structs import replace

from cluster.config import DEMO
from cluster.facts.node import TransferStalled
from cluster.protocol.messages import CopyPage, FetchPage, PutRequest, WriteResponse
from cluster.protocol.store.ring import partition_of
from tests.support.world import World

pytestmark = pytest.mark.slow

PARTITIONS = 4
KEYS = [b"key%d" % number for number in range(80)]
TIMEOUT_US = DEMO.data.transfer_timeout_us
CONFIG = replace(
    DEMO,
    ring=replace(DEMO.ring, partitions=PARTITIONS),
    data=replace(DEMO.data, transfer_page_bytes=2_000),
)


def cluster_with_a_wiped_node(seed: int, config=CONFIG) -> World:
    world = World(3, seed, config)
    world.run(3)
    for key in KEYS:
        assert isinstance(world.call("n1", PutRequest(key, b"v" * 400)), WriteResponse)
    world.kill("n3")
    world.start("n3", ("n1",), wipe=True)
    world.sent.clear()
    return world


def delay_pages(world: World, delay_us) -> None:
    """Delay only the pages, as a busy node does whose probes still succeed."""
    simulator, send_now = world._world, world._world._send

    def send(host, effect) -> None:
        if isinstance(effect.packet.body, FetchPage | CopyPage):
            simulator.after(delay_us(), lambda: send_now(host, effect))
        else:
            send_now(host, effect)

    simulator._send = send


def partitions_missing_on_disk(world: World) -> set[int]:
    disk = world.hosts["n3"].disk
    places = [(partition_of(key, PARTITIONS), key) for key in KEYS]
    return {partition for partition, key in places if disk.record(partition, key) is None}


def count_pages(world: World) -> int:
    return sum(isinstance(packet.body, FetchPage | CopyPage) for _, _, packet in world.sent)


@pytest.mark.parametrize("seed", range(8))
@pytest.mark.parametrize("slow_parts", ["pages", "commits", "pages and commits"])
def test_transfer_converges_when_every_step_exceeds_the_timeout(seed: int, slow_parts: str) -> None:
    rng, world = Random(seed), cluster_with_a_wiped_node(seed)
    if "pages" in slow_parts:
        delay_pages(world, lambda: rng.randint(2 * TIMEOUT_US, 5 * TIMEOUT_US))
    if "commits" in slow_parts:
        world.hosts["n3"].disk.sync_us = (2 * TIMEOUT_US, 3 * TIMEOUT_US)
    world.until(lambda: count_pages(world) > 0, 20)
    transfers = world.node("n3").transfers
    for remaining in reversed(range(PARTITIONS)):
        world.until(lambda remaining=remaining: len(transfers.receiving) <= remaining, 90)
        assert partitions_missing_on_disk(world) <= transfers.receiving
    assert len(world.told(TransferStalled, by="n3")) < count_pages(world) / 2


def test_follower_does_not_multiply_the_requests_for_late_pages() -> None:
    architecture = replace(
        DEMO.architecture, kind="failover", founders=("n1", "n2", "n3"), survey_bytes=1_000
    )
    counts = []
    for delay_us in (1, 2 * architecture.survey_timeout_us):
        world = cluster_with_a_wiped_node(1, replace(CONFIG, architecture=architecture))
        delay_pages(world, lambda delay_us=delay_us: delay_us)
        world.until(lambda world=world: not partitions_missing_on_disk(world), 90)
        counts.append(count_pages(world))
    assert counts[1] <= 3 * counts[0]
