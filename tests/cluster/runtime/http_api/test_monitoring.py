"""Tests of the metrics, liveness and readiness routes."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest
from msgspec.structs import replace
from prometheus_client.openmetrics.parser import text_string_to_metric_families as open_metrics
from prometheus_client.parser import text_string_to_metric_families as text_metrics

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import SnapshotTaken
from cluster.protocol.inputs import ForgetCommand, ProcessMeasured, RequestRefused, SnapshotQuery
from cluster.protocol.messages import GetRequest, PutRequest
from cluster.values.link_evidence import GAP_US
from cluster.values.members import MemberState, NodeId
from cluster.values.protection import ProtectionState
from cluster.values.snapshot import DiskUsage
from tests.cluster.runtime.http_api.fake_node import FakeNode, exchange, http, parse, window
from tests.support.example_files import read_example
from tests.support.world import World

N1, N3 = NodeId("n1"), NodeId("n3")
PAGE = (Path(__file__).parents[4] / "docs/operations/monitoring.md").read_text("utf-8")


def watched() -> tuple[World, FakeNode]:
    """Return a simulated cluster that has served requests and lost a node, and a `FakeNode` that
    forwards requests to n1.
    """
    world = World(4)
    world.until(world.agreed, 10, "a ring")
    for i in range(40):
        world.call("n1", PutRequest(b"key%d" % i, b"v"))
        world.call("n1", GetRequest(b"key%d" % i))
    world.kill("n3")
    world.until(lambda: world.all_see("n3", MemberState.DEAD), 5)
    for i in range(40):
        world.call("n1", PutRequest(b"key%d" % i, b"w"))
    world.run(0.5)
    node = FakeNode()
    node.answer = lambda request: world.call("n1", request)
    for fact in world.facts:
        if fact.node == "n1":
            node.totals.apply_fact(fact)
    return world, node


@pytest.mark.slow
async def test_metrics_report_operations_and_membership() -> None:
    world, node = watched()
    async with window(node) as address:
        status, headers, body = parse(await exchange(address, http("GET", "/metrics")))
        assert status == 200
        assert headers["content-type"].startswith("text/plain; version=")
        families = {f.name: f for f in text_metrics(body.decode())}
        value = {
            (s.name, *s.labels.values()): s.value for f in families.values() for s in f.samples
        }
        assert value["masterless_operations_total", "put"] == 80
        assert value["masterless_operation_duration_seconds_count", "get"] == 40
        assert value["masterless_members", "dead"] == 1
        assert value["masterless_partitions_short",] == 0
        assert value["masterless_hints", "n3"] == world.node("n1").hints.count_for_target(N3)
        world.call("n1", ForgetCommand((N3,)))
        body = parse(await exchange(address, http("GET", "/metrics")))[2]
        assert b'members{state="left"} 0.0' in body
        accept = {"Accept": "application/openmetrics-text;version=1.0.0"}
        _, headers, body = parse(await exchange(address, http("GET", "/metrics", **accept)))
        assert headers["content-type"].startswith("application/openmetrics-text")
        assert {f.name for f in open_metrics(body.decode())} >= {"masterless_operations"}


@pytest.mark.slow
async def test_request_errors_are_exported_by_service_and_class() -> None:
    world, node = World(3), FakeNode()
    world.until(world.agreed, 10, "a ring")
    node.answer = lambda request: world.call("n1", request)
    world.call("n1", GetRequest(b"absent"))
    world.call("n1", GetRequest(b"cart", r=9))
    for code in ("crashed", "no worker", "no such room"):
        world.give(world.hosts[N1], RequestRefused("rooms", code, b"party"))
    world.run(1)
    for fact in world.facts:
        if fact.node == "n1":
            node.totals.apply_fact(fact)
    async with window(node) as address:
        body = parse(await exchange(address, http("GET", "/metrics")))[2].decode()
    (family,) = (f for f in text_metrics(body) if f.name == "masterless_request_errors")
    counts = {(s.labels["service"], s.labels["class"]): s.value for s in family.samples}
    assert (counts.pop(("keys", "invalid")), counts.pop(("rooms", "failure"))) == (1, 2)
    assert list(counts.values()) == [0] * 4


@pytest.mark.slow
async def test_manual_lists_exactly_the_exported_metrics() -> None:
    world, node = watched()
    world.give(
        world.hosts[N1],
        ProcessMeasured(0, 0, disk_usage=DiskUsage(1, 1), protection=ProtectionState()),
    )
    async with window(node) as address:
        body = parse(await exchange(address, http("GET", "/metrics")))[2].decode()
    exported = set(re.findall(r"^# TYPE (masterless_\w+)", body, re.MULTILINE))
    listed = set(re.findall(r"[|,] `(masterless_\w+)", PAGE))
    assert exported == listed


@pytest.mark.slow
async def test_lapses_are_counted_for_each_peer_until_a_calm() -> None:
    world, node = World(3), FakeNode()
    world.until(world.agreed, 10, "a ring")
    node.answer = lambda request: world.call("n1", request)

    def interrupt_n3() -> None:
        world.pause("n3")
        world.until(lambda: world.all_see("n3", MemberState.DEAD), 20)
        world.resume("n3")
        world.until(world.agreed, 20, "a ring")
        world.run(2)

    async def lapses() -> dict[str, float]:
        body = parse(await exchange(address, http("GET", "/metrics")))[2].decode()
        (family,) = (f for f in text_metrics(body) if f.name == "masterless_peer_lapses")
        return {sample.labels["peer"]: sample.value for sample in family.samples}

    async with window(node) as address:
        for _ in range(3):
            interrupt_n3()
        assert await lapses() == {"n3": 3}
        world.run(GAP_US / SECOND)
        assert await lapses() == {}
        interrupt_n3()
        assert await lapses() == {"n3": 1}


def test_no_alert_advises_a_destructive_step() -> None:
    """A rule can't distinguish a network split from a loss, so it leaves such steps to `status`."""
    rules = read_example("monitoring/masterless-alerts.yml")
    actions = dict(re.findall(r"alert: (\w+).*?action: ([^\n]+)", rules, re.DOTALL))
    assert len(actions) == rules.count("- alert:")
    full_disk = "MasterlessDiskRejectsWrites"  # The operator chooses the keys to delete.
    actions[full_disk] = actions[full_disk].replace("delete keys", "")
    destructive = re.compile(r"restore|forget|accept|replace|wipe|empty|delete", re.IGNORECASE)
    assert not list(filter(destructive.search, actions.values()))
    assert re.match(r"Start or reconnect .* status", actions["MasterlessDataLost"])


@pytest.mark.slow
async def test_node_that_receives_partitions_is_alive_but_not_ready() -> None:
    world = World(3)
    world.until(world.agreed, 10, "a ring")
    state = world.call("n1", SnapshotQuery())
    assert isinstance(state, Fact)
    assert isinstance(state.payload, SnapshotTaken)
    for change, ready in (
        ({}, True),
        ({"receiving": (3, 4)}, False),
        ({"disk_error": "full"}, False),
    ):
        node = FakeNode()
        changed = replace(state, payload=replace(state.payload, **change))
        node.answer = lambda _, changed=changed: changed
        async with window(node) as address:
            status, _, body = parse(await exchange(address, http("GET", "/healthz")))
            assert (status, json.loads(body)["ready"]) == (200, ready)
            status, _, body = parse(await exchange(address, http("GET", "/healthz?ready=1")))
            assert status == (200 if ready else 503)
            assert bool(json.loads(body)["waiting_on"]) is not ready
