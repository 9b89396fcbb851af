"""Compares the list of the busiest keys with the requests that the test's own clients sent."""

from __future__ import annotations

from collections import Counter
from functools import cache, partial
from random import Random

import pytest
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.observe.details.busiest_keys import rank_keys
from cluster.observe.details.key_detail import KEY_TARGET
from cluster.observe.traces.causal_trace import TraceFilter, build_trace, trace_roots
from cluster.observe.traces.trace_index import TraceIndex
from cluster.protocol.messages import GetRequest, PutRequest
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.dashboard.key_tab.key_inspector import CHOOSING_US, KeyInspector
from tui.explain.followed import is_trace_of_key
from tui.tabs.keys.screen import paint

pytestmark = pytest.mark.slow

LONG_KEY = f"session/eu-west-1/customer/{42:080}"


def send_requests(cluster, node, period_ms, make_request, sent):
    """Schedule five seconds of requests to one node, and count them by key."""
    world = cluster.session.simulation.world
    for delay_us in range(0, 5 * SECOND, period_ms * MS):
        request = make_request()
        sent[request.key.decode(errors="replace")] += 1
        world.after(delay_us, partial(world.ask, node, request, lambda _: None))


@cache
def uneven_traffic():
    """Return a cluster in which one node serves most requests, but has a minority of the traces."""
    cluster, sent = SimulatedCluster(background_writes=False), Counter()
    send_requests(cluster, "n1", 10, lambda: GetRequest(b"hot"), sent)
    send_requests(cluster, "n1", 200, lambda: GetRequest(b"watched", trace=True), sent)
    for node in ("n2", "n3", "n4"):
        send_requests(cluster, node, 100, lambda: GetRequest(b"warm"), sent)
    send_requests(cluster, "n5", 100, lambda: PutRequest(LONG_KEY.encode(), b"v"), sent)
    return cluster.run(5), sent


def nodes_that_store(cluster, key):
    world, holders = cluster.session.simulation.world, set()

    def note(node, response):
        if response.versions.siblings:
            holders.add(node)

    for node in cluster.view.nodes:
        world.ask(node, GetRequest(key.encode(), here=True), partial(note, node))
    cluster.advance(MS)
    return holders


def test_shares_match_the_requests_that_the_clients_sent():
    cluster, sent = uneven_traffic()
    shares = {row.key[:7]: row.share for row in rank_keys(cluster.view, cluster.now).keys}
    expected = {key[:7]: count / sent.total() for key, count in sent.most_common()}
    assert list(shares) == list(expected)
    assert shares == pytest.approx(expected, abs=0.02)


@pytest.mark.parametrize("architecture", ["masterless", "single"])
@pytest.mark.parametrize(("cold_keys", "hot_share"), [(2_000, 0), (60, 0), (60, 0.3)])
def test_only_keys_that_the_clients_favour_are_listed(architecture, cold_keys, hot_share):
    cluster = SimulatedCluster(3, background_writes=False, architecture=architecture)
    random, sent = Random(1), Counter()

    def make_request():
        is_hot = random.random() < hot_share
        return GetRequest(b"hot" if is_hot else b"cold%d" % random.randrange(cold_keys))

    for node, period_ms in zip(cluster.view.nodes, (11, 47, 53), strict=False):
        send_requests(cluster, node, period_ms, make_request, sent)
    cluster.run(5)
    shares = {row.key: row.share for row in rank_keys(cluster.view, cluster.now).keys}
    busy = {key: count / sent.total() for key, count in sent.items() if count > sent.total() / 20}
    assert shares == pytest.approx(busy, abs=0.1)


def test_rare_keys_appear_only_as_suggestions_without_a_share():
    scene = SimulatedCluster(3, answers_per_s=10).run(2).scene
    assert "answer" not in "".join(paint(scene, 80, 24).lines())
    searching = replace(scene, inspection=replace(scene.inspection, typing=""))
    text = "".join(paint(searching, 80, 24).lines())
    assert "answer" in text
    assert "Busiest" not in text
    assert "%" not in text


def test_forwarded_write_is_counted_once():
    cluster, sent = SimulatedCluster(background_writes=False, architecture="failover"), Counter()
    # With equal periods, the master would always sample the same client.
    for node, period_ms in zip(cluster.view.nodes, (47, 49, 50, 51, 53), strict=True):
        send_requests(cluster, node, period_ms, partial(PutRequest, node.encode(), b"v"), sent)
    cluster.run(5)
    shares = [row.share for row in rank_keys(cluster.view, cluster.now).keys]
    assert shares == pytest.approx([0.2] * 5, abs=0.03)


@pytest.mark.parametrize("size", [(120, 36), (80, 24)])
def test_long_key_is_a_prefix_with_the_replicas_of_the_whole_key(size):
    cluster, _ = uneven_traffic()
    frame = paint(cluster.scene, *size)
    line = next(line for line in frame.lines() if "session/" in line)
    assert "(prefix)" in line
    assert set(line.strip("│ ").split()[-3:]) == nodes_that_store(cluster, LONG_KEY)
    assert any("estimated share" in line for line in frame.lines())
    followable = {hit.target for hit in frame.hits if str(hit.target).startswith(KEY_TARGET)}
    assert followable == {KEY_TARGET + key for key in ("hot", "warm", "watched")}


def test_prefix_of_many_keys_has_no_replicas():
    cluster, random = SimulatedCluster(3, background_writes=False), Random(1)
    send_requests(
        cluster, "n1", 200, lambda: GetRequest(f"{LONG_KEY}{random.random()}".encode()), Counter()
    )
    cluster.run(3)
    (row,) = rank_keys(cluster.view, cluster.now).keys
    assert (row.kind, row.replicas) == ("prefix", ())


def test_replicas_are_those_of_the_present_ring():
    cluster = SimulatedCluster(4, background_writes=False, partitions=8)
    cluster.session.simulation.world.ask("n1", PutRequest(b"k", b"v", trace=True), lambda _: None)
    leaver = min(nodes_that_store(cluster.run(1), "k"))
    cluster.run(f"leave {leaver}", 4)
    (row,) = rank_keys(cluster.view, cluster.now, suggests=True).keys
    assert set(row.replicas) == cluster.view.nodes.keys() - {leaver}


def test_list_follows_the_traffic_unless_the_user_is_choosing():
    cluster, _ = uneven_traffic()
    scene, inspector = replace(cluster.scene, live=False), KeyInspector(lambda: None)
    inspector.update_polling(scene, tab_open=True)
    inspector.show_key("warm")
    inspector.update_polling(replace(scene, now=scene.now + CHOOSING_US - 1), tab_open=True)
    assert inspector.seen.offered == ("hot", "warm", "watched")
    inspector.update_polling(replace(scene, now=scene.now + 60 * SECOND), tab_open=True)
    assert inspector.seen.offered == ("warm",)


def test_keys_with_the_same_short_label_keep_their_own_rows_and_traces():
    session = "session:5f0c1a52-7d3e-4b8a-9c61-2e47d0a9b11"
    keys = {f"{session}3", f"{session}4", "山田\u3000太郎", "山田\u200d太郎", "山田·太郎"}
    cluster = SimulatedCluster(3, background_writes=False)
    for key in sorted(keys):
        request = PutRequest(key.encode(), b"v", trace=True)
        cluster.session.simulation.world.ask("n1", request, lambda _: None)
    frame = paint(cluster.run(1).scene, 120, 36)
    followable = {hit.target for hit in frame.hits if str(hit.target).startswith(KEY_TARGET)}
    assert followable == {KEY_TARGET + key for key in keys}
    index = TraceIndex(cluster.view.trace)
    for key in keys:
        (root,) = trace_roots(index, cluster.now, matching=TraceFilter("operation", key))
        trace = build_trace(index, root, cluster.now)
        assert {each for each in keys if is_trace_of_key(trace, each)} == {key}
        assert any(trace.key in line for line in frame.lines())
        assert len(list(index.facts_about(key))) == 1
