"""The statement that every key has all its replicas agrees with the simulated disks."""

from __future__ import annotations

from collections import deque
from itertools import groupby

import pytest
from msgspec.structs import replace

from cluster.config import INTERACTIVE, MS, PROFILES, SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import FaultInjected, HintsExpired
from cluster.facts.observer import CopyObserved, ProcessObserved
from cluster.observe.details.key_copies import key_copies, lagging_copies
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.health.verdict import brief_verdict, verdict
from cluster.observe.view.model import OBSERVER, ClusterView
from cluster.protocol.records.versions import merge
from cluster.sim.interactive.commands import ObserveKey
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.sim.simulator import World
from cluster.values.key_requests import KeyRequest
from tests.system.truth.runs.delivery import StreamedCluster
from tests.tui.dashboard.obedient_reader import ReaderRun, speed_up
from tests.tui.tabs.overview.simulated import SimulatedCluster

IN_FLIGHT_US = SECOND
"""Age from which the judge expects a write on every owner."""


def claim_of(view: ClusterView, now: int) -> str:
    """Return "full" or "unrepaired", or an empty string if the verdict has neither statement."""
    for finding in assess_health(view, now).findings:
        if finding.code == "replicas-available":
            return finding.subcode or "full"
    return ""


def has_outdated_card(view: ClusterView, now: int) -> bool:
    return bool(lagging_copies([*key_copies(view, view.followed.key, now).nodes.values()]))


class DiskJudge:
    """Records each frame's statement, and whether an owner's disk lacked an earlier write."""

    def __init__(self, world: World) -> None:
        self.world, self.frames, self._earlier = world, [], deque()

    def look(self, view: ClusterView, now: int) -> None:
        hosts = [host for host in self.world.hosts.values() if host.running]
        stored = {
            (host.name, *place): host.disk.record(*place).versions
            for host in hosts
            for place in host.disk.partition_key_pairs()
        }
        self._earlier.append((now, stored))
        while len(self._earlier) > 1 and self._earlier[1][0] <= now - IN_FLIGHT_US:
            self._earlier.popleft()
        owners = hosts[0].node.placement.ring.owners
        is_lacking = False
        for (_, partition, key), versions in self._earlier[0][1].items():
            for name in owners[partition]:
                held = stored.get((name, partition, key))
                is_lacking |= held is None or (held != versions and merge(held, versions) != held)
        self.frames.append((claim_of(view, now), is_lacking))

    def assert_doubt_lasted_until_the_repair(self) -> None:
        assert ("full", True) not in self.frames
        assert ("unrepaired", True) in self.frames
        since_doubt = self.frames[self.frames.index(("unrepaired", True)) :]
        claims = [claim for claim, _ in groupby(claim for claim, _ in since_doubt if claim)]
        assert claims == ["unrepaired", "full"]


@pytest.mark.slow
async def test_guided_experiment_claims_no_replica_that_a_disk_lacks(monkeypatch) -> None:
    speed_up(monkeypatch)
    run = ReaderRun((120, 36), operations_per_s=10)
    await run.wait(3)
    judge = DiskJudge(run.world)

    def on_frame() -> None:
        judge.look(run.feed.view, run.now)
        if has_outdated_card(run.feed.view, run.now):
            assert judge.frames[-1][0] != "full"

    run.on_frame = on_frame
    run.choose("lost hint")
    for step in "its read asks", "compare their data":
        await run.obey((5, 5), until=step)
        await run.wait(4)
        assert judge.frames[-1] == ("unrepaired", True)
        assert "Some replicas may lack writes" in run.lines[1]
    await run.click()
    await run.wait(4)
    judge.assert_doubt_lasted_until_the_repair()
    await run.dashboard.experiments.close()


class UnfollowedCluster(StreamedCluster):
    """A cluster whose observer follows no key, and learns of faults only from the nodes."""

    def __init__(self, seed: int) -> None:
        self.kinds: set[type] = set()
        options = {"answers_per_s": 10, "partitions": 8, "background_writes": False}
        super().__init__(5, seed, profile="interactive", **options)

    def observed(self, fact):
        self.kinds.add(type(fact.payload))
        return None if isinstance(fact.payload, FaultInjected | ProcessObserved) else fact


def with_slow_repair(monkeypatch, **data) -> None:
    """Leave time between a node's return and its first comparison."""
    repair = replace(INTERACTIVE.repair, exchange_period_us=8 * SECOND)
    membership = replace(INTERACTIVE.membership, evict_after_us=6 * SECOND)
    data = replace(INTERACTIVE.data, **data)
    profile = replace(INTERACTIVE, repair=repair, membership=membership, data=data)
    monkeypatch.setitem(PROFILES, "interactive", profile)


def judge_return_of_n2(cluster: UnfollowedCluster) -> DiskJudge:
    judge = DiskJudge(cluster.session.simulation.world)
    judge.look(cluster.view, cluster.now)
    cluster.run("start n2")
    for _ in range(60):
        cluster.advance(250 * MS)
        judge.look(cluster.view, cluster.now)
    return judge


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 7))
def test_erased_hints_are_doubted_until_the_repair(seed, monkeypatch) -> None:
    with_slow_repair(monkeypatch)
    cluster = UnfollowedCluster(seed).run("kill n2", 3, "wipe n4", "start n4", 2)
    judge_return_of_n2(cluster).assert_doubt_lasted_until_the_repair()


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 7))
def test_expired_hints_are_doubted_until_the_repair(seed, monkeypatch) -> None:
    with_slow_repair(monkeypatch, hint_window_us=SECOND)
    cluster = UnfollowedCluster(seed).run("kill n2", 5)
    judge_return_of_n2(cluster).assert_doubt_lasted_until_the_repair()
    assert HintsExpired in cluster.kinds


@pytest.mark.slow
def test_delivered_hints_leave_no_doubt() -> None:
    cluster = UnfollowedCluster(1).run("kill n2", 3, "start n2", 1)
    assert not cluster.view.lost_hints


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["kill n4", "pause n4"])
def test_hints_of_a_removed_node_are_lost(fault, monkeypatch) -> None:
    with_slow_repair(monkeypatch)
    cluster = UnfollowedCluster(1).run("kill n2", 3, fault, "start n2", 10)
    assert "n4" not in cluster.view.nodes["n1"].ring.members
    assert list(cluster.view.lost_hints) == ["n2"]


@pytest.mark.slow
def test_replica_that_stays_outdated_is_doubted_without_any_hint() -> None:
    cluster = SimulatedCluster(partitions=8).run(1)
    view, key = cluster.view, cluster.view.followed.key
    name, old = next((n, copy) for n, copy in view.followed.copies.items() if copy.held.owner)
    while cluster.view.followed.copies[name].history == old.history:
        cluster.run(1)
    view, now = cluster.view, cluster.now
    stale = Fact(OBSERVER, 99, 1, now, now, CopyObserved(key, name, old.held))
    once = fold(view, [stale])
    twice = fold(once, [replace(stale, seq=2)])
    assert has_outdated_card(once, now)
    assert [claim_of(each, now) for each in (once, twice)] == ["full", "unrepaired"]
    report = assess_health(twice, now)
    assert (report.state, report.alarms) == ("HEALTHY", ())
    for line in verdict(twice, now), brief_verdict(twice, now, 60):
        shown = [(span.finding.subcode, span.finding.nodes) for span in line.spans]
        assert ("unrepaired", (name,)) in shown


@pytest.mark.slow
@pytest.mark.parametrize("cluster_type", [SimulatedCluster, StreamedCluster])
def test_writes_in_flight_do_not_change_the_statement(cluster_type) -> None:
    cluster = cluster_type(partitions=8, answers_per_s=10, background_writes=False)
    cluster.send(ObserveKey("cart"))
    owners = [name for name, copy in cluster.run(1).view.followed.copies.items() if copy.held.owner]
    cluster.run(f"slow {owners[0]} 40ms")
    claims, outdated = set(), 0
    for number in range(200):
        if number % 5 == 0:
            cluster.send(
                ManualRequest(number + 1, KeyRequest("put", "cart", str(number), owners[1]))
            )
        cluster.advance(20 * MS)
        claims.add(claim_of(cluster.view, cluster.now))
        outdated += has_outdated_card(cluster.view, cluster.now)
    assert outdated
    assert claims == {"full"}
