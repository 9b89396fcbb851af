"""Tests that `status` tells a wrong clock from a late message."""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

import msgspec
import pytest
from msgspec.structs import replace

from cluster.analysis.node_clocks import to_local_time
from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import SnapshotTaken
from cluster.observe.health.findings import assess_health
from cluster.protocol.inputs import SnapshotQuery
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.session import InteractiveSim
from cluster.values.members import Address
from masterless.cli import cluster_queries
from masterless.cli.errors import CommandError

Delays = tuple[float, float]
"""Seconds that a request takes to reach its node, and that the response takes to return."""
PROMPT, LATE_REQUEST, LATE_RESPONSE = (0.001, 0.001), (1.8, 0.001), (0.001, 1.8)


@pytest.fixture(scope="module")
def snapshots() -> dict[str, Fact]:
    """Return a snapshot of each node of a healthy cluster. A node's name is its HTTP address."""
    world = InteractiveSim(Setup(seed=1, nodes=3, rooms=0, partitions=8)).world
    world.run(world.now + 5 * SECOND)
    responses: list[object] = []
    for name in world.hosts:
        world.ask(name, SnapshotQuery(), responses.append)
    world.run(world.now + SECOND // 10)
    facts: dict[str, Fact] = {}
    for fact in responses:
        assert isinstance(fact, Fact)
        name = fact.node
        assert isinstance(fact.payload, SnapshotTaken)
        members = tuple(
            replace(
                each, record=replace(each.record, http_address=Address(f"{each.record.name}:1"))
            )
            for each in fact.payload.members
        )
        payload = replace(fact.payload, members=members, http_address=Address(f"{name}:1"))
        facts[f"{name}:1"] = replace(fact, payload=payload)
    return facts


@pytest.mark.slow
@pytest.mark.parametrize(
    ("ahead_s", "delays_of_n1", "expected"),
    [
        ((0, 0, 0), [LATE_RESPONSE], []),
        ((0, 0, 0), [LATE_REQUEST], []),
        ((0, 0, 0), [(0.001, 9)], []),
        ((-1.8, 0, 0), [PROMPT], [("node", ["n1"])]),
        ((1.8, 0, 0), [PROMPT], [("node", ["n1"])]),
        ((-1.8, 0, 0), [LATE_RESPONSE], [("node", ["n1"])]),
        ((-1.8, 0, 0), [LATE_REQUEST, PROMPT], [("node", ["n1"])]),
        ((1.8, 0, 0), [LATE_RESPONSE, PROMPT], [("node", ["n1"])]),
        ((30, 30, 30), [LATE_RESPONSE], [("local", [])]),
        ((-1.8, -1.8, -1.8), [LATE_REQUEST], [("local", [])]),
    ],
)
def test_only_an_offset_that_no_delay_explains_is_reported(
    snapshots: dict[str, Fact],
    monkeypatch: pytest.MonkeyPatch,
    ahead_s: Sequence[float],
    delays_of_n1: list[Delays],
    expected: list[tuple[str, list[str]]],
) -> None:
    """The last of `delays_of_n1` applies to all further requests."""
    now = snapshots["n1:1"].at
    delays = iter(delays_of_n1)

    def send(address: str, *_request: object) -> tuple[int, dict[str, str], bytes]:
        nonlocal now
        there_s, back_s = next(delays, delays_of_n1[-1]) if address == "n1:1" else PROMPT
        stamped_at = now + round((there_s + ahead_s[list(snapshots).index(address)]) * SECOND)
        now += round((there_s + back_s) * SECOND)
        (fact,) = to_local_time([snapshots[address]], snapshots[address].at - stamped_at)
        return 200, {}, msgspec.msgpack.encode(fact)

    monkeypatch.setattr(cluster_queries, "now", lambda: now)
    monkeypatch.setattr(cluster_queries, "ThreadPoolExecutor", lambda _: ThreadPoolExecutor(1))
    health = assess_health(*cluster_queries.fetch_cluster_view(send, "n1:1", CommandError))
    clocks = [each for each in health.findings if each.code == "clock-skew"]
    assert [(each.subcode, list(each.nodes)) for each in clocks] == expected
    assert not health.alarms


@pytest.mark.slow
@pytest.mark.parametrize(
    ("ahead_s", "steps_s", "local_step_s", "expected"),
    [
        ((0, 0, -3_600), (0, 0, 3_600), 0, []),
        ((0, 0, 3_600), (0, 0, -3_600), 0, []),
        ((-3_600, -3_600, -3_600), (3_600, 3_600, 3_600), 0, []),
        ((3_600, 3_600, 3_600), (0, 0, 0), 3_600, []),
        ((0, 0, -3_600), (0, 0, 60), 0, [("node", ["n3"])]),
        ((0, -3_600, -3_600), (0, 0, 3_600), 0, [("node", ["n2"])]),
        ((0, 0, 0), (0, 0, 3_600), 0, []),
    ],
)
def test_corrected_clock_is_not_blamed(
    snapshots: dict[str, Fact],
    monkeypatch: pytest.MonkeyPatch,
    ahead_s: Sequence[int],
    steps_s: Sequence[int],
    local_step_s: int,
    expected: list[tuple[str, list[str]]],
) -> None:
    now = snapshots["n1:1"].at

    def send(address: str, *_request: object) -> tuple[int, dict[str, str], bytes]:
        index, snapshot = list(snapshots).index(address), snapshots[address]
        (fact,) = to_local_time([snapshot], snapshot.at - now - ahead_s[index] * SECOND)
        assert isinstance(fact.payload, SnapshotTaken)
        recent = replace(fact.payload.recent, write_saved_at=fact.at)
        payload = replace(fact.payload, clock_step_us=steps_s[index] * SECOND, recent=recent)
        return 200, {}, msgspec.msgpack.encode(replace(fact, payload=payload))

    monkeypatch.setattr(cluster_queries, "now", lambda: now)
    monkeypatch.setattr(cluster_queries, "system_step_us", lambda: local_step_s * SECOND)
    view, at = cluster_queries.fetch_cluster_view(send, "n1:1", CommandError)
    clocks = [each for each in assess_health(view, at).findings if each.code == "clock-skew"]
    assert [(each.subcode, list(each.nodes)) for each in clocks] == expected
    nodes = view.nodes.values()
    assert tuple(node.timestamps_ahead_us // SECOND for node in nodes) == ahead_s
    assert {node.recent.write_saved_at - node.clock_ahead_us for node in nodes} == {now}
