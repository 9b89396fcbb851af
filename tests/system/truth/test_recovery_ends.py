"""Anti-entropy ends when the simulator's disks agree, and not much later."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from cluster.analysis.incidents.log import IncidentLog, update_incident_log
from cluster.analysis.incidents.model import IncidentStage
from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact
from cluster.protocol.messages import PutRequest, WriteResponse
from cluster.protocol.records.versions import merkle_leaf_index, scan_position
from cluster.protocol.store.hints import Hints
from cluster.protocol.store.merkle import MerkleTrees
from cluster.protocol.store.ring import partition_of
from cluster.sim.interactive.commands import AdvanceTime, Setup
from cluster.sim.interactive.session import WatchSession
from cluster.values.fault_actions import parse_fault
from tests.system.truth.runs.delivery import Delivery, StreamedCluster

pytestmark = pytest.mark.slow

WRITE_INTERVAL_US = 50 * MS
FAULTS = {
    "kill": ("kill n3", "start n3"),
    "split": ("split n3,n4", "heal"),
    "pause": ("pause n3", "resume n3"),
    "wipe": ("wipe n3", "start n3"),
}


class AuditedRecovery:
    """Writes new keys throughout, and reads the disks at the fact that ends anti-entropy."""

    def __init__(self, seed: int, interval_us: int = WRITE_INTERVAL_US) -> None:
        self._interval_us = interval_us
        self._session = WatchSession(Setup(seed, 5, rooms=0, answers_per_s=0, partitions=8))
        self._world = self._session.simulation.world
        self._delivery = Delivery(self._world)
        self._world.watchers.append(self._on_fact)
        self._log = IncidentLog()
        self.acknowledged: dict[bytes, int] = {}
        self.missing: list[tuple[str, bytes]] | None = None
        self._run(2)
        self._write()

    def play(self, fault: str, repair: str) -> None:
        self._run(1)
        self._session.handle_command(parse_fault(fault))
        self._run(4)
        self._session.handle_command(parse_fault(repair))
        for _ in range(20):
            if self.missing is None:
                self._run(1)

    def _run(self, seconds: int) -> None:
        command = AdvanceTime(self._world.now + seconds * SECOND, 10 * SECOND)
        while self._session.handle_command(command).behind:
            pass

    def _write(self) -> None:
        world = self._world
        key = f"key/{world.now}".encode()

        def on_response(response: object) -> None:
            if isinstance(response, WriteResponse) and response.outcome == "ok":
                self.acknowledged[key] = world.now

        node = ("n1", "n4")[world.now // self._interval_us % 2]
        world.ask(node, PutRequest(key, b"x", "text/plain", {}), on_response)
        world.after(self._interval_us, self._write)

    def _on_fact(self, fact: Fact) -> None:
        for arrived in self._delivery.deliver([fact]):
            self._log = update_incident_log(self._log, arrived)
        if self.missing is None and self._log.incidents:
            stage = self._log.incidents[0].stage("trees clean")
            if stage.ended:
                self.missing = list(self._missing_writes(stage))

    def _missing_writes(self, stage: IncidentStage) -> Iterator[tuple[str, bytes]]:
        hosts = self._world.hosts
        ring = hosts["n1"].node.placement.ring
        for key, at in self.acknowledged.items():
            partition = partition_of(key, ring.partitions)
            for name in ring.owners[partition]:
                if at < stage.began and not hosts[name].disk.record(partition, key):
                    yield name, key


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("seed", range(10))
def test_disks_agree_when_the_stage_ends(monkeypatch, seed: int, fault: str) -> None:
    if seed % 2:  # Without hints, anti-entropy has to repair every missed write.
        monkeypatch.setattr(Hints, "add", lambda *_: None)
    recovery = AuditedRecovery(seed)
    recovery.play(*FAULTS[fault])
    assert len(recovery.acknowledged) > 50
    assert recovery.missing == []


def test_recent_write_does_not_hide_a_missing_key_in_its_leaf(monkeypatch) -> None:
    monkeypatch.setattr(Hints, "add", lambda *_: None)
    recovery = AuditedRecovery(3, interval_us=4 * MS)
    recovery.play(*FAULTS["kill"])
    assert recovery.missing == []


def test_stage_ends_although_a_leaf_is_never_quiet(monkeypatch) -> None:
    monkeypatch.setattr(Hints, "add", lambda *_: None)
    monkeypatch.setattr(MerkleTrees, "recently_changed", lambda *_: True)
    recovery = AuditedRecovery(1)
    recovery.play(*FAULTS["kill"])
    assert recovery.missing == []


@pytest.mark.parametrize("writes", [1, 2])
def test_only_the_latest_write_explains_a_difference(writes: int) -> None:
    cluster = StreamedCluster(3, partitions=1, answers_per_s=0, background_writes=False)
    world = cluster.session.simulation.world
    trees = world.hosts["n1"].node.trees
    for _ in range(writes):
        world.ask("n1", PutRequest(b"key", b"x", "text/plain", {}), lambda _: None)
        cluster.advance(100 * MS)
    leaf = merkle_leaf_index(scan_position(b"key"), world.config.repair.tree_leaves)
    assert bool(trees.had_hash_until(0, leaf, 0)) == (writes == 1)


def test_comparison_counts_for_both_of_its_nodes() -> None:
    cluster = StreamedCluster(6, 37043, profile="interactive", partitions=8, answers_per_s=20)
    (incident,) = cluster.run(3, "kill n3", 13, "start n3", 2).view.incidents
    assert 0 < incident.ended - incident.stage("back").began < 1_500 * MS
