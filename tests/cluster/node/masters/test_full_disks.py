"""Tests of `majority` on disks that store votes and deletes, but only a limited number of values."""

from __future__ import annotations

from functools import partial
from random import Random

import pytest
from msgspec.structs import replace

import masterless
from cluster.analysis.linearizability.check import check_linearizable, with_final_reads
from cluster.client.errors import ClientError
from cluster.config import MS, SECOND
from cluster.protocol.inputs import Input, Persisted, ProcessMeasured
from cluster.protocol.messages import CopyRequest, DeleteRequest, Packet, Precondition, VoteRequest
from cluster.protocol.records.versions import has_value
from cluster.protocol.store.ring import partition_of
from cluster.sim.disk import Disk
from cluster.sim.hosts import Host
from cluster.sim.interactive.key_listing import SimulatedKeyScan
from cluster.sim.simulator import NO_SPACE, World
from masterless import Simulation
from tests.cluster.node.masters.register_storm import FOUNDERS, KEYS, Storm
from tests.cluster.node.masters.three_voters import THREE, ThreeVoters
from tests.cluster.sim.host_faults import block_messages, unblock_messages


class SmallDisk(Disk):
    """A disk that rejects a commit which adds values beyond its capacity, like the real store."""

    capacity = 100
    has_error = False

    def finish_commit(self) -> tuple[int, list[int]]:
        after = self.durable.copy()
        for persist in self._committing:
            after.apply(persist.writes)
        self.full = count_values(after) > max(self.capacity, count_values(self.durable))
        self.has_error |= self.full
        return super().finish_commit()

    def simulate_crash(self, *, commit_completes: bool) -> None:
        if commit_completes and self._committing:
            self.finish_commit()
        super().simulate_crash(commit_completes=False)

    def error(self) -> str:
        self.has_error &= count_values(self.durable) >= self.capacity
        return NO_SPACE if self.has_error else ""


def count_values(content) -> int:
    return sum(has_value(r.versions) for rows in content.records.values() for r in rows.values())


@pytest.fixture(autouse=True)
def _report_disk_errors(monkeypatch: pytest.MonkeyPatch) -> None:
    deliver = World._deliver_input

    def deliver_with_error(world: World, host: Host, event: Input, *more) -> None:
        if isinstance(event, Persisted | ProcessMeasured):
            event = replace(event, disk_error=host.disk.error())
        deliver(world, host, event, *more)

    monkeypatch.setattr(World, "_deliver_input", deliver_with_error)
    monkeypatch.setattr("cluster.sim.hosts.Disk", SmallDisk)
    monkeypatch.setattr("cluster.sim.simulator.Disk", SmallDisk)  # A wipe creates a disk.


class SmallDisks(ThreeVoters):
    """Three voters that have the keys a and b. The master is n1."""

    def __init__(self, *capacities: int, seed: int = 1) -> None:
        super().__init__(seed=seed)
        self.disks = {name: SmallDisk() for name in THREE}
        for name, capacity in zip(THREE, capacities, strict=True):
            self.world.host(name).disk = self.disks[name]
            self.disks[name].capacity = capacity
            self.start(name)
        self.wait(3)
        assert [self.put("n1", key, "old") for key in "ab"] == ["ok", "ok"]

    def restart(self, *names: str) -> str:
        """Kill all nodes, start these nodes, and return their master."""
        for name in THREE:
            self.world.kill(name)
        for name in names:
            self.start(name)
        self.wait(5)
        (master,) = self.masters()
        return master

    def delete(self, key: str, **fields) -> str:
        response = self.ask(self.masters()[0], DeleteRequest(key.encode(), **fields))
        return getattr(response, "outcome", None) or response.error


@pytest.fixture(params=[(1, "n1"), (2, "n2")], ids=["master has space", "master is full"])
def cluster(request: pytest.FixtureRequest) -> SmallDisks:
    """Return a restarted cluster that has recovered the key c, for which only n1 has space."""
    seed, master = request.param
    cluster = SmallDisks(9, 2, 2, seed=seed)
    assert cluster.put("n1", "c", "new") == "maybe written"
    assert any(cluster.restart(*THREE) == master for _ in range(20))
    return cluster


@pytest.mark.slow
def test_delete_makes_room_for_a_recovered_write(cluster: SmallDisks) -> None:
    rule = cluster.rule("n3")
    assert cluster.get("n3", "a") == "old"
    assert cluster.delete("a") == "ok"
    cluster.wait(3)
    assert cluster.get("n3", "c") == "new"
    assert cluster.rule("n3") == rule
    cluster.restart("n2", "n3")
    assert [cluster.get("n3", key) for key in "abc"] == ["", "old", "new"]


@pytest.mark.slow
def test_write_on_a_minority_is_not_revealed(cluster: SmallDisks) -> None:
    assert cluster.get("n3", "c") == "!no quorum"
    assert cluster.delete("c", condition=Precondition(absent=True)) == "no quorum"
    assert cluster.delete("c", condition=Precondition(absent=True)) == "no quorum"
    assert b"c" in cluster.copies("n1")
    cluster.restart("n2", "n3")
    assert cluster.get("n3", "c") == ""


@pytest.mark.slow
def test_deleted_recovered_write_does_not_return(cluster: SmallDisks) -> None:
    assert cluster.delete("c") == "ok"
    assert cluster.get("n3", "c") == ""
    assert cluster.delete("a") == "ok"
    cluster.wait(3)
    assert cluster.get("n3", "c") == ""
    assert cluster.put("n3", "d", "new") == "ok"


@pytest.mark.slow
def test_plain_delete_removes_a_key_that_cannot_be_read() -> None:
    with Simulation(3, seed=1, architecture="majority") as cluster:
        client = partial(cluster.client, "n1", retry_for=0)
        for name in ("n2", "n3"):
            cluster._world.host(name).disk.capacity = 0
        with pytest.raises(ClientError):
            client().put("KEY", "value")
        cluster.kill("n3")
        cluster.kill("n1")
        cluster.start("n1")
        cluster.run(5)
        with pytest.raises(masterless.RequestError):
            client().get("KEY")
        client().request("DELETE", "/kv/KEY")
        assert not client().get("KEY")


@pytest.mark.slow
def test_larger_disks_of_a_majority_suffice(cluster: SmallDisks) -> None:
    cluster.disks["n3"].capacity = 9
    cluster.wait(8)
    assert cluster.get("n3", "c") == "new"
    assert cluster.put("n3", "d", "new") == "ok"


def test_value_that_no_majority_can_store_is_not_attempted() -> None:
    cluster = SmallDisks(9, 2, 2)
    assert [cluster.put("n1", key, "new") for key in "cd"] == ["maybe written", "no quorum"]
    assert b"d" not in cluster.copies("n1")


@pytest.mark.slow
def test_master_serves_a_committed_write_that_it_cannot_store() -> None:
    cluster = SmallDisks(2, 1, 2)
    assert cluster.put("n1", "c", "new") == "maybe written"
    assert any(cluster.restart(*THREE) == "n2" for _ in range(20))
    assert [cluster.get("n3", key) for key in "ab"] == ["old", "old"]
    assert b"b" in cluster.copies("n3")


@pytest.mark.slow
def test_master_that_lacks_a_recovered_write_lists_no_complete_keys() -> None:
    # n2 has no space for b, and is elected while all disks are full.
    cluster = SmallDisks(2, 1, 2)
    assert cluster.put("n1", "c", "new") == "maybe written"
    assert any(cluster.restart(*THREE) == "n2" for _ in range(20))
    assert b"b" not in cluster.copies("n2")
    assert SimulatedKeyScan(cluster.world).advance(60 * SECOND).gap is not None

    # The list is complete once n2 has stored b.
    for disk in cluster.disks.values():
        disk.capacity = 9
    cluster.wait(3)
    listed = SimulatedKeyScan(cluster.world).advance(60 * SECOND)
    assert (listed.keys, listed.gap) == ([b"a", b"b"], None)


def elect_n2_during_a_copy(cluster: SmallDisks) -> bool:
    """Delay the master's page with b until n2 is a candidate. Return whether n2 is elected."""
    world = cluster.world
    partition, steps = partition_of(b"b", world.config.ring.partitions), []

    def delay_page(_host: Host, packet: Packet) -> None:
        match packet.sender, packet.body, steps:
            case "n2", CopyRequest() as request, [] if request.partition == partition:
                steps.append("delayed")
                block_messages(world, "n1")
            case "n2", VoteRequest(pre_vote=False), ["delayed"]:
                steps.append("released")
                world.after(0, lambda: unblock_messages(world, "n1"))

    cluster.put("n1", "c", "new")  # Now every disk reports that it is full.
    cluster.wait(2)
    if cluster.masters() != ["n1"]:
        return False
    cluster.disks["n2"].sync_us = (200 * MS, 200 * MS)  # A rejected commit outlasts the recovery.
    world.packet_watchers.append(delay_page)
    cluster.wait(8)
    return len(steps) == 2 and cluster.masters() == ["n2"]


@pytest.mark.slow
def test_late_page_does_not_hide_an_acknowledged_write_from_a_full_master() -> None:
    # n1 and n3 have acknowledged b. n2 has no space for it, so n2 keeps copying the master.
    clusters = (SmallDisks(2, 1, 2, seed=seed) for seed in range(1, 30))
    cluster = next(filter(elect_n2_during_a_copy, clusters))
    assert cluster.get("n3", "b") in ("old", "!no quorum")

    for disk in cluster.disks.values():
        disk.capacity = 9
    cluster.wait(5)
    assert cluster.get("n3", "b") == "old"


@pytest.mark.slow
def test_acknowledged_write_survives_while_its_second_disk_is_absent() -> None:
    cluster = SmallDisks(2, 1, 2)
    assert any(cluster.restart("n1", "n2") == "n2" for _ in range(20))
    assert [cluster.get("n1", key) for key in "ab"] == ["old", "!no quorum"]
    assert cluster.delete("a") == "ok"
    cluster.wait(3)
    assert cluster.get("n1", "b") == "old"


@pytest.mark.parametrize("deleted", "ab")
@pytest.mark.parametrize("added", "cde")
def test_full_follower_copies_a_delete_that_it_missed(deleted: str, added: str) -> None:
    cluster = SmallDisks(9, 9, 2)
    cluster.world.kill("n3")
    assert cluster.delete(deleted) == cluster.put("n1", added, "new") == "ok"
    cluster.start("n3")
    assert cluster.until(lambda: cluster.copies("n3") == cluster.copies("n1"), 5)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 5))
def test_history_is_linearizable_on_small_disks_under_random_faults(seed: int) -> None:
    storm, rng = Storm(seed, "majority"), Random(seed)

    def resize_disks(*capacities: int) -> None:
        for name in FOUNDERS:
            storm.world.host(name).disk.capacity = rng.choice(capacities)

    for name in FOUNDERS:
        storm.world.host(name).disk = SmallDisk()
    for delay_us in range(0, storm.lasting_us, 4 * SECOND):
        storm.world.after(delay_us, lambda: resize_disks(0, 1, 1, 2, KEYS + 1))
    storm.world.after(storm.lasting_us, lambda: resize_disks(KEYS + 1))
    storm.run()
    history = with_final_reads(storm.operations, storm.final, storm.world.now + 1)
    assert check_linearizable(history).result == "yes"
