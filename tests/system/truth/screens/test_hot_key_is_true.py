"""Compares the picture of a hot key with the simulator's packets, calls and disks."""

from __future__ import annotations

import re
from collections import Counter

import pytest
from msgspec.structs import replace

from cluster.client.demo_key.writer import WriterOrder
from cluster.config import SECOND
from cluster.protocol.messages import GetRequest, ReplicaRead, ReplicaWrite
from cluster.sim.interactive.commands import ObserveKey, Setup
from cluster.sim.interactive.links import ReplayLink, format_link, parse_link
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.sim.simulator import START
from cluster.values.hot_key import NO_CLIENTS, HotKey
from cluster.values.key_requests import KeyRequest
from tests.system.truth.runs.delivery import StreamedCluster
from tests.system.truth.runs.wiretap import Wiretap
from tui.tabs.overview import enlarged as large
from tui.tabs.overview import screen as overview

pytestmark = pytest.mark.slow
NODES = ("n1", "n2", "n3", "n4", "n5")


def text_of(cluster: StreamedCluster, screen=overview, size=(80, 24)) -> str:
    return "\n".join(screen.paint(replace(cluster.scene, followed_key="cat"), *size).lines())


def cluster_with_hot_cat() -> tuple[StreamedCluster, Wiretap]:
    cluster = StreamedCluster(partitions=8, rooms=0, answers_per_s=40, background_writes=False)
    wiretap = Wiretap(cluster.session.simulation)
    cluster.send(ObserveKey("cat"))
    cluster.send(ManualRequest(1, KeyRequest("put", "cat", "meow", "n1")))
    cluster.run(1).send(HotKey("cat"))
    return cluster.run(5), wiretap


def replica_work(wiretap: Wiretap, since: int) -> Counter[str]:
    """Count the requests that each node received from a peer, and those that it served itself."""
    work: Counter[str] = Counter()
    for (_, target), messages in wiretap.delivered.items():
        recent = (each.body for each in messages if each.at >= since)
        work[target] += sum(isinstance(body, ReplicaRead | ReplicaWrite) for body in recent)
    for call in wiretap.calls:
        if call.at >= since and call.node in getattr(call.response, "replicas", ()):
            work[call.node] += 1
    return work


def test_overview_shows_that_the_replicas_of_a_hot_key_do_the_work() -> None:
    cluster, wiretap = cluster_with_hot_cat()
    shown: Counter[str] = Counter()
    for _ in range(5):
        (row,) = re.findall(r"as replica(.*)", text_of(cluster.run(1)))
        shown.update(dict(zip(NODES, map(float, re.findall(r"([\d.]+)/s", row)), strict=True)))
    since = cluster.now - 5 * SECOND
    work = replica_work(wiretap, since)
    for name in NODES:
        assert shown[name] / 5 == pytest.approx(work[name] / 5, rel=0.25, abs=2), name
    busiest = sorted(name for name, _ in work.most_common(3))
    assert sum(work[name] for name in busiest) > 0.9 * work.total()
    assert "Only {}, {} and {} store the hot key cat.".format(*busiest) in text_of(cluster)
    picture = text_of(cluster, large)
    assert (picture.count("replica ops/s"), picture.count("other ops/s")) == (3, 2)
    assert "key cat is hot. The cards show" in picture
    calls = [call.request for call in wiretap.calls if call.at >= since]
    assert all(isinstance(each, GetRequest) for each in calls if each.key == b"cat")


@pytest.mark.parametrize("end", [HotKey(), WriterOrder("pause")])
def test_hot_key_ends_on_request_and_before_an_experiment(end) -> None:
    cluster, wiretap = cluster_with_hot_cat()
    cluster.send(end)
    since = cluster.now
    assert "as replica" not in text_of(cluster.run(2))
    assert all(call.request.key != b"cat" for call in wiretap.calls if call.at > since)


def test_audit_adds_its_reads_to_a_hot_key_only_after_a_fault() -> None:
    cluster, _ = cluster_with_hot_cat()
    players = cluster.session.simulation.players
    audits = players.audits
    cluster.run(11)
    assert players.audits == audits
    cluster.run("wipe n3", 1).run("start n3", 20)
    assert players.audits > audits


def test_replicas_of_a_hot_key_stand_out_beside_the_demos_rooms() -> None:
    cluster = StreamedCluster(partitions=8, rooms=Setup(1, 5).rooms, answers_per_s=40)
    cluster.send(ObserveKey("likes"))
    cluster.send(ManualRequest(1, KeyRequest("increment", "likes", "4", "n2")))
    cluster.run(1).send(HotKey("likes"))
    (row,) = re.findall(r"as replica(.*)", text_of(cluster.run(4)))
    rates = sorted(map(float, re.findall(r"([\d.]+)/s", row)))
    assert rates[2] > 2.5 * rates[1], rates


def test_cluster_without_clients_refuses_a_hot_key() -> None:
    assert StreamedCluster(answers_per_s=0).respond_to(HotKey("cat")).refused == NO_CLIENTS


@pytest.mark.parametrize("key", ["", "nothing", "a b", 'say "hi".'])
def test_link_keeps_a_hot_key(key: str) -> None:
    link = ReplayLink(actions=((START + 8 * SECOND, HotKey(key)),))
    assert parse_link(f"#{format_link(link)}").actions == link.actions
