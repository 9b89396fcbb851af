"""Tests of two clusters that have the same node names and addresses."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, SECOND, ArchitectureConfig, ArchitectureName
from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import HealthReport, assess_health
from cluster.observe.view.model import ClusterView
from cluster.protocol.inputs import AcceptLossCommand, JoinCommand, KeyCoverageQuery, SnapshotQuery
from cluster.protocol.messages import (
    DeleteRequest,
    GetRequest,
    PutRequest,
    ReadResponse,
    Refusal,
    RoomRequest,
)
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.simulator import World
from cluster.values.members import NodeId

NAMES = ("n1", "n2", "n3", "n4")
REPLACED, LEFTOVER = NAMES[:3], "n4"
OLD_KEYS = tuple(b"old%d" % number for number in range(8))
NEW_KEYS = tuple(b"new%d" % number for number in range(8))
MERGING: tuple[ArchitectureName, ...] = ("masterless", "primary", "single", "failover")


class TwoClusters:
    """An old cluster whose n4 is paused, and a new cluster of n1 to n3 on the same addresses."""

    def __init__(self, kind: ArchitectureName = "masterless") -> None:
        founders = () if kind == "masterless" else NAMES
        config = replace(
            DEMO,
            architecture=ArchitectureConfig(kind, founders),
            ring=replace(DEMO.ring, partitions=8),
        )
        self.world = World(1, config)
        self.cluster = SimulatedCluster(self.world, list(NAMES))
        self.start(*NAMES)
        self.write(OLD_KEYS)
        self.world.pause(LEFTOVER)
        self.old_keys_on_leftover = self.stored_keys(LEFTOVER)
        for name in REPLACED:
            self.world.kill(name)
            self.world.wipe_disk(name)
        self.start(*REPLACED)

    def start(self, *names: str, restored: bool = False) -> None:
        for name in names:
            self.world.start(name, () if name == "n1" else ("n1",), from_backup=restored)
        self.run(4)

    def run(self, seconds: float) -> None:
        self.cluster.run(int(seconds * SECOND))

    def resume_leftover(self) -> None:
        self.world.resume(LEFTOVER)
        self.run(8)

    def restart_leftover(self) -> None:
        """Start n4 after the new cluster, so that the clusters stay separate even if one is empty."""
        self.world.kill(LEFTOVER)
        self.start(LEFTOVER)
        self.run(4)

    def read_errors(self, *names: str) -> set[str]:
        """Return the error codes of a read of an old key through each node. A success has no code."""
        responses = self.cluster.send_requests((name, GetRequest(OLD_KEYS[0])) for name in names)
        return {r.response.error if isinstance(r.response, Refusal) else "" for r in responses}

    def write(self, keys: tuple[bytes, ...], through: str = "n1") -> None:
        responses = self.cluster.send_requests((through, PutRequest(key, b"v")) for key in keys)
        assert all(response.is_write_ack for response in responses)
        self.run(0.5)

    def readable(self, keys: tuple[bytes, ...], through: str = "n1") -> set[bytes]:
        responses = self.cluster.send_requests((through, GetRequest(key)) for key in keys)
        return {key for key, response in zip(keys, responses, strict=True) if response.values}

    def stored_keys(self, name: str) -> set[bytes]:
        return {key for _, key in self.world.host(name).disk.partition_key_pairs()}

    def cluster_ids(self, *names: str) -> set[str]:
        return {self.cluster.node(name).identity.cluster_id for name in names}

    def health(self, *names: str) -> HealthReport:
        """Return the diagnosis after one poll of these nodes."""
        responses = self.cluster.send_requests((name, SnapshotQuery()) for name in names)
        facts = [each.response for each in responses if isinstance(each.response, Fact)]
        return assess_health(fold(ClusterView(), facts), self.world.now)

    def reported(self, *names: str) -> set[str]:
        """Return the subcodes of the alarms about another cluster in a poll of these nodes."""
        return {
            alarm.subcode for alarm in self.health(*names).alarms if alarm.code == "other-cluster"
        }


@pytest.mark.slow
@pytest.mark.parametrize("kind", [*MERGING, "majority"])
def test_cluster_with_writes_stays_separate_and_both_sides_report_it(kind) -> None:
    two = TwoClusters(kind)
    two.write(NEW_KEYS)
    two.resume_leftover()
    assert two.cluster_ids(*REPLACED).isdisjoint(two.cluster_ids(LEFTOVER))
    assert two.readable(OLD_KEYS + NEW_KEYS) == set(NEW_KEYS)
    assert two.stored_keys(LEFTOVER) == two.old_keys_on_leftover
    assert two.reported(*REPLACED) == two.reported(LEFTOVER) == {"same-members"}
    assert two.reported(*NAMES) == {"same-members"}


@pytest.mark.slow
def test_empty_cluster_returns_to_the_survivor() -> None:
    two = TwoClusters()
    two.resume_leftover()
    assert len(two.cluster_ids(*NAMES)) == 1
    assert two.readable(OLD_KEYS) == two.old_keys_on_leftover
    assert not two.reported(*NAMES)


@pytest.mark.slow
@pytest.mark.parametrize("kind", [*MERGING, "majority"])
def test_empty_cluster_refuses_requests_until_the_other_is_stopped_and_given_up(kind) -> None:
    two = TwoClusters(kind)
    two.restart_leftover()
    assert two.read_errors(*REPLACED) == {"rejoining"}
    report = two.health(*REPLACED)
    assert [alarm.code for alarm in report.alarms] == ["other-cluster", "too-few-owners"]
    assert report.effect.kind == "none-served"
    for name in NAMES:
        two.world.kill(name)
    two.start(*REPLACED)
    assert two.read_errors(*REPLACED) == {"rejoining"}
    two.cluster.send_requests((name, AcceptLossCommand(())) for name in REPLACED)
    assert two.read_errors(*REPLACED) == {""}


@pytest.mark.slow
def test_empty_cluster_opens_no_room_and_supports_no_list() -> None:
    two = TwoClusters()
    two.restart_leftover()
    room, coverage = two.cluster.send_requests(
        [("n1", RoomRequest("new", "open", keep="memory")), ("n1", KeyCoverageQuery())]
    )
    assert room.response.error == "rejoining"
    assert coverage.response.obstacle


@pytest.mark.slow
def test_empty_cluster_serves_the_old_keys_after_a_join_command() -> None:
    two = TwoClusters()
    two.restart_leftover()
    two.cluster.send_requests([("n1", JoinCommand(two.world.host(LEFTOVER).address))])
    two.run(12)
    for name in REPLACED:
        assert two.readable(OLD_KEYS, through=name) == two.old_keys_on_leftover


@pytest.mark.slow
def test_node_without_keys_keeps_serving_if_its_cluster_has_keys() -> None:
    two = TwoClusters("single")
    two.write(NEW_KEYS)
    two.restart_leftover()
    assert two.reported("n2") == {"same-members"}
    assert two.read_errors(*REPLACED) == {""}


@pytest.mark.slow
def test_empty_node_does_not_return_while_an_unreachable_peer_has_writes() -> None:
    two = TwoClusters()
    others = (NodeId("n2"), NodeId("n3"))
    two.world.network.partition((NodeId("n1"), NodeId(LEFTOVER)), others)
    two.run(3)
    two.write(NEW_KEYS, through="n2")
    two.resume_leftover()
    assert not two.stored_keys("n1")
    two.world.network.heal()
    two.run(8)
    assert two.cluster_ids(*REPLACED).isdisjoint(two.cluster_ids(LEFTOVER))
    assert two.readable(OLD_KEYS + NEW_KEYS) == set(NEW_KEYS)


@pytest.mark.slow
def test_node_without_keys_does_not_return_if_a_peer_has_writes() -> None:
    two = TwoClusters("primary")
    two.write(NEW_KEYS[:1])
    assert sum(bool(two.stored_keys(name)) for name in REPLACED) == 1
    two.resume_leftover()
    assert two.cluster_ids(*REPLACED).isdisjoint(two.cluster_ids(LEFTOVER))


@pytest.mark.slow
def test_cluster_that_has_deleted_all_its_keys_stays_separate_after_a_restart() -> None:
    two = TwoClusters()
    two.write(NEW_KEYS[:1])
    (read,) = two.cluster.send_requests([("n1", GetRequest(NEW_KEYS[0]))])
    assert isinstance(read.response, ReadResponse)
    two.cluster.send_requests([("n1", DeleteRequest(NEW_KEYS[0], read.response.versions.context))])
    two.cluster.wait(lambda: not any(map(two.stored_keys, REPLACED)), 600 * SECOND, "no tombstone")
    for name in REPLACED:
        two.world.kill(name)
    two.start(*REPLACED)
    two.resume_leftover()
    assert two.cluster_ids(*REPLACED).isdisjoint(two.cluster_ids(LEFTOVER))


@pytest.mark.slow
def test_report_outlasts_the_other_node_and_a_restart_until_the_loss_is_accepted() -> None:
    two = TwoClusters()
    two.write(NEW_KEYS)
    two.resume_leftover()
    for name in NAMES:
        two.world.kill(name)
    two.start(*REPLACED)
    assert two.reported(*REPLACED) == {"same-members"}
    two.cluster.send_requests((name, AcceptLossCommand(())) for name in REPLACED)
    assert not two.reported(*REPLACED)
    assert two.readable(NEW_KEYS) == set(NEW_KEYS)
    assert two.stored_keys(LEFTOVER) == two.old_keys_on_leftover


@pytest.mark.slow
@pytest.mark.parametrize("kind", MERGING)
@pytest.mark.parametrize(("node", "target"), [("n1", LEFTOVER), (LEFTOVER, "n1")])
def test_join_command_keeps_the_data_of_both_clusters(kind, node, target) -> None:
    two = TwoClusters(kind)
    two.write(NEW_KEYS)
    two.resume_leftover()
    two.cluster.send_requests([(node, JoinCommand(two.world.host(target).address))])
    two.run(12)
    assert len(two.cluster_ids(*NAMES)) == 1
    assert two.readable(OLD_KEYS + NEW_KEYS) == two.old_keys_on_leftover.union(NEW_KEYS)
    assert not two.reported(*NAMES)


@pytest.mark.slow
def test_majority_cluster_returns_to_the_old_data_with_copies_of_the_new_keys() -> None:
    two = TwoClusters("majority")
    two.write(NEW_KEYS)
    two.resume_leftover()
    saved_keys = tuple(sorted(two.readable(NEW_KEYS)))
    for name in NAMES:
        two.world.kill(name)
    for name in REPLACED:
        two.world.wipe_disk(name)
    two.world.start(LEFTOVER)
    for name in REPLACED:
        two.world.start(name, (LEFTOVER,), from_backup=True)
    two.run(8)
    two.write(saved_keys)
    assert two.readable(OLD_KEYS + NEW_KEYS) == {*OLD_KEYS, *NEW_KEYS}
    assert not two.reported(*NAMES)


@pytest.mark.slow
def test_second_founding_of_a_majority_cluster_is_reported_after_the_survivor_halts() -> None:
    two = TwoClusters("majority")
    two.world.kill(LEFTOVER)
    for name in REPLACED:
        two.world.kill(name)
        two.world.wipe_disk(name)
        two.world.start(name, tuple(seed for seed in NAMES if seed != name))
    two.run(4)
    two.write(NEW_KEYS)
    two.world.start(LEFTOVER)
    two.run(8)
    assert two.world.host(LEFTOVER).halted.kind == "other-history"
    assert two.reported(*REPLACED) == {"founded-twice"}


@pytest.mark.slow
def test_running_founder_of_another_cluster_is_not_reported_as_unstarted() -> None:
    two = TwoClusters("majority")
    two.run(8)
    assert "founder-missing" in {alarm.subcode for alarm in two.health(*REPLACED).alarms}
    two.write(NEW_KEYS)
    two.resume_leftover()
    assert {alarm.subcode for alarm in two.health(*REPLACED).alarms} == {"same-members"}


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["masterless", "failover"])
def test_advice_to_give_up_the_other_cluster_ends_in_one_cluster(kind) -> None:
    two = TwoClusters(kind)
    two.write(NEW_KEYS)
    two.resume_leftover()
    (alarm,) = (each for each in two.health(LEFTOVER).alarms if each.code == "other-cluster")
    for step in ("--accept-loss", "new data directory, --join"):
        assert step in alarm.next_step
    for name in REPLACED:
        two.world.kill(name)
    two.cluster.send_requests([(LEFTOVER, AcceptLossCommand(()))])
    for name in REPLACED:
        two.world.wipe_disk(name)
        two.world.start(name, (LEFTOVER,))
    two.run(12)
    assert len(two.cluster_ids(*NAMES)) == 1
    assert two.readable(OLD_KEYS + NEW_KEYS) == two.old_keys_on_leftover
    assert not two.reported(*NAMES)


@pytest.mark.slow
def test_single_poll_does_not_say_how_long_two_masters_have_existed() -> None:
    two = TwoClusters("failover")
    two.world.network.partition((NodeId("n1"),), (NodeId("n2"), NodeId("n3")))
    two.run(8)
    findings = two.health(*REPLACED).findings
    (finding,) = (each for each in findings if each.code == "several-masters")
    assert finding.impact == "Two masters: n1 and n2 both accept writes"
