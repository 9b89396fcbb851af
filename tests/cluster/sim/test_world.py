"""Tests of the simulator's clocks, randomness, disks and network."""

from __future__ import annotations

import os
import subprocess
import sys
from random import Random
from statistics import median

import pytest

from cluster.config import DEMO, MS, SECOND
from cluster.protocol.effects import Persist, PutRecord, Response
from cluster.protocol.messages import GetRequest, PutRequest, ReadResponse, WriteResponse
from cluster.protocol.records.versions import EMPTY, Record, put
from cluster.sim.disk import Disk
from cluster.sim.network import LinkConditions, Network
from cluster.sim.simulator import World
from cluster.values.members import MemberState, NodeId

N1, N2, N3 = NodeId("n1"), NodeId("n2"), NodeId("n3")
STORY = """
from tests.cluster.sim.test_world import a_stormy_minute
print(a_stormy_minute(11))
"""


def formed(size: int, seed: int, conditions: LinkConditions | None = None) -> World:
    world = World(seed, DEMO, conditions or LinkConditions())
    for index in range(1, size + 1):
        world.start(f"n{index}", ("n1",) if index > 1 else ())
    assert world.run_until(lambda: agreed(world), 20 * SECOND), f"seed {seed}: never one view"
    return world


def agreed(world: World) -> bool:
    nodes = [host.node for host in world.hosts.values() if host.node is not None]
    return (
        len({node.members.digest() for node in nodes}) == 1
        and len({node.placement.ring.digest for node in nodes}) == 1
        and len(nodes[0].placement.ring.members) == len(world.hosts)
        and not any(node.transfers.receiving for node in nodes)
    )


def asked(world: World, name: str, request: PutRequest | GetRequest) -> Response:
    answers: list[Response] = []
    world.ask(name, request, answers.append)
    assert world.run_until(lambda: bool(answers), 5 * SECOND), f"no answer from {name}"
    return answers[0]


def a_stormy_minute(seed: int) -> str:
    stormy = LinkConditions(loss=0.05, duplicate=0.05, reorder=0.05)
    world = formed(5, seed, stormy)
    rng = world.random.stream("test")
    for second in range(20):
        moment = world.now + second * SECOND
        key = b"k%d" % rng.randrange(5)
        write = PutRequest(key, b"v%d" % second)
        world.at(moment, lambda write=write: world.ask("n1", write, lambda _answer: None))
    world.after(3 * SECOND, lambda: world.kill("n2"))
    world.after(4 * SECOND, lambda: world.pause("n3"))
    world.after(6 * SECOND, lambda: world.resume("n3"))
    world.after(9 * SECOND, lambda: world.start("n2", ("n1",)))
    world.run(world.now + 30 * SECOND)
    return f"{world.state_digest()} {world.delivered}"


@pytest.mark.slow
@pytest.mark.long
def test_equal_seeds_give_equal_runs_under_any_hash_seed() -> None:
    reported = [
        subprocess.run(
            [sys.executable, "-c", STORY],
            env={**os.environ, "PYTHONHASHSEED": hash_seed, "PYTHONPATH": os.getcwd()},
            capture_output=True,
            text=True,
            check=True,
            timeout=60,
        ).stdout.strip()
        for hash_seed in ("1", "2")
    ]
    assert reported[0] == reported[1]
    assert reported[0] != a_stormy_minute(12)


@pytest.mark.slow
def test_acknowledged_write_survives_a_crash() -> None:
    world = formed(3, seed=1)
    assert isinstance(asked(world, "n1", PutRequest(b"k", b"v")), WriteResponse)
    for name in ("n1", "n2", "n3"):
        world.kill(name)
    for name in ("n1", "n2", "n3"):
        world.start(name, ("n1",))
    assert world.run_until(lambda: agreed(world), 10 * SECOND)
    answer = asked(world, "n2", GetRequest(b"k"))
    assert isinstance(answer, ReadResponse)
    assert [s.value for s in answer.versions.siblings] == [b"v"]


@pytest.mark.slow
def test_killed_node_is_declared_dead_but_a_two_second_pause_is_tolerated() -> None:
    world = formed(5, seed=2)
    world.pause("n2")
    world.run(world.now + 2 * SECOND)
    world.resume("n2")
    world.run(world.now + 3 * SECOND)
    assert sees_everywhere(world, N2, MemberState.ALIVE)
    world.kill("n3")
    assert world.run_until(lambda: sees_everywhere(world, N3, MemberState.DEAD), 1_500 * MS)


def sees_everywhere(world: World, subject: NodeId, state: MemberState) -> bool:
    nodes = [h.node for h in world.hosts.values() if h.node is not None and h.name != subject]
    return all(node.members.state(subject) is state for node in nodes)


@pytest.mark.slow
def test_cut_link_drops_packets_and_connection_refusals() -> None:
    world = formed(3, seed=3)
    world.network.partition((N1,), (N2, N3))
    world.kill("n2")
    world.run(world.now + 700 * MS)
    node = world.host("n1").node
    assert node is not None
    assert node.members.state(N2) is not MemberState.DEAD


def test_a_slow_clock_fires_its_timers_late_and_never_early() -> None:
    world = World(4, DEMO)
    world.start("n1")
    host = world.host("n1")
    host.clock.set_drift(world.now, -100_000)
    before, started = host.clock.to_local_us(world.now), world.now
    world.run(world.now + 10 * SECOND)
    assert host.clock.to_local_us(world.now) - before == 9 * SECOND
    assert world.now - started == 10 * SECOND


def record(value: bytes) -> Record:
    return Record(put(EMPTY, {}, "n1.1.1", value, "", 0))


def test_crash_loses_uncommitted_writes() -> None:
    disk = Disk()
    disk.open()
    assert disk.enqueue_and_check_idle(Persist(1, (PutRecord(0, b"a", record(b"1")),)))
    disk.try_begin_commit()
    assert not disk.enqueue_and_check_idle(Persist(2, (PutRecord(0, b"b", record(b"2")),)))
    assert disk.load(0, b"b") is not None
    disk.simulate_crash(commit_completes=True)
    disk.open()
    assert disk.load(0, b"a") is not None
    assert disk.load(0, b"b") is None


@pytest.mark.slow
@pytest.mark.parametrize("silent", [False, True])
def test_vanished_machine_is_detected_later_than_a_crashed_process(silent: bool) -> None:
    world = formed(3, 1)
    node = world.hosts[N1].node
    assert node is not None

    def dead() -> bool:
        return node.members.records[N3].state is MemberState.DEAD

    world.kill("n3", silent=silent)
    for number in range(20):  # These writes open TCP connections to n3.
        world.ask("n1", PutRequest(b"k%d" % number, b"v"), lambda _answer: None)
    world.run(world.now + 2 * SECOND)
    assert dead() is not silent
    assert world.run_until(dead, 4 * SECOND)


def test_full_disk_rejects_and_rolls_back_all_pending_writes() -> None:
    disk = Disk()
    disk.open()
    disk.enqueue_and_check_idle(Persist(1, (PutRecord(0, b"a", record(b"1")),)))
    disk.try_begin_commit()
    disk.enqueue_and_check_idle(Persist(2, (PutRecord(0, b"b", record(b"2")),)))
    disk.full = True
    assert disk.finish_commit() == (0, [1, 2])
    assert disk.load(0, b"a") is None
    assert disk.load(0, b"b") is None


def test_corrupt_record_reads_as_absent_until_it_is_rewritten() -> None:
    disk = Disk()
    disk.open()
    disk.enqueue_and_check_idle(Persist(1, (PutRecord(0, b"a", record(b"1")),)))
    disk.try_begin_commit()
    disk.finish_commit()
    disk.open()
    assert disk.try_corrupt_record(0, b"a")
    assert disk.load(0, b"a") is None
    assert disk.scan(0, b"", 1_000) == []
    disk.enqueue_and_check_idle(Persist(2, (PutRecord(0, b"a", record(b"2")),)))
    assert disk.load(0, b"a") is not None
    disk.try_begin_commit()
    disk.finish_commit()
    assert disk.corrupt_partition_key_pairs() == []


def test_busy_stream_makes_progress_under_packet_loss() -> None:
    network = Network(Random(4), LinkConditions(loss=0.3))
    sent = range(0, 60 * SECOND, 10_000)
    late = [network.tcp_arrival_time(N1, N2, at) - at for at in sent]
    assert median(late) < SECOND / 2
    assert max(late) < 13 * SECOND
