"""Tests of quorum reads and writes, and of the durability of acknowledged writes."""

from __future__ import annotations

from random import Random

import pytest

from cluster.config import DEMO
from cluster.facts.node import (
    HintsDelivered,
    MessageSent,
    MetricsReported,
    PartitionFilled,
    PersistFailed,
    ReadRepaired,
    TransferFinished,
    TransferWaited,
)
from cluster.protocol.effects import DropRecord
from cluster.protocol.inputs import PacketReceived, RequestId
from cluster.protocol.messages import (
    PROTOCOL,
    DeleteRequest,
    GetRequest,
    Packet,
    PutRequest,
    ReadResponse,
    Refusal,
    ReplicaWrite,
    ReplicaWritten,
    UpdateRequest,
    WriteResponse,
)
from cluster.protocol.records.crdt import CounterAdd
from cluster.protocol.records.typed_records import type_and_value
from cluster.protocol.records.versions import EMPTY, put
from cluster.protocol.store.ring import partition_of
from cluster.sim.simulator import NO_SPACE
from cluster.values.members import MemberState
from cluster.values.replicas import Context
from tests.support.message_data import extract_data
from tests.support.world import World


def write(
    world: World, at: str, key: bytes, value: bytes, context: Context | None = None, pw: int = 0
) -> WriteResponse:
    response = world.call(at, PutRequest(key, value, "text/plain", context or {}, pw=pw))
    assert isinstance(response, WriteResponse), response
    return response


def read(world: World, at: str, key: bytes) -> set[bytes | None]:
    response = world.call(at, GetRequest(key))
    assert isinstance(response, ReadResponse), response
    return {s.value for s in response.versions.siblings}


@pytest.mark.slow
def test_a_write_is_acknowledged_only_after_two_disks_have_it(world: World) -> None:
    response = write(world, "n1", b"key", b"blue")
    on_disk = [
        h.name for h in world.hosts.values() if h.disk.record(partition_of(b"key", 64), b"key")
    ]
    assert len(response.replicas) >= 2
    assert set(response.replicas) <= set(on_disk)
    assert response.outcome == "ok"
    assert response.primaries == len(response.replicas)


@pytest.mark.slow
def test_any_node_coordinates_reads_and_writes(world: World) -> None:
    for i, at in enumerate(["n1", "n2", "n3", "n4", "n5"]):
        write(world, at, b"key%d" % i, b"v%d" % i)
    for i, at in enumerate(["n5", "n4", "n3", "n2", "n1"]):
        assert read(world, at, b"key%d" % i) == {b"v%d" % i}


@pytest.mark.slow
def test_replica_acknowledges_only_after_the_write_is_durable(world: World) -> None:
    owner = world.owners(b"key")[0]
    other = next(name for name in world.hosts if name != owner)
    versions = put(EMPTY, {}, "x.1.1", b"v", "", 0)
    body = ReplicaWrite(9, partition_of(b"key", 64), b"key", versions)
    packet = Packet(
        "masterless", other, world.node(other).epoch, 999, 0, False, body, protocol=PROTOCOL
    )
    before = len(world.sent)

    def answers() -> list[object]:
        bodies = [p.body for _, _, p in world.sent[before:]]
        return [b for b in bodies if isinstance(b, ReplicaWritten)]

    world.give(world.hosts[owner], PacketReceived(packet, world.hosts[other].address, 50))
    assert answers() == []
    world.run(0.05)
    assert answers() == [ReplicaWritten(9)]


@pytest.mark.slow
def test_two_blind_writes_are_kept_as_siblings_and_a_read_context_resolves_them(
    world: World,
) -> None:
    write(world, "n1", b"key", b"red")
    write(world, "n2", b"key", b"green")
    response = world.call("n3", GetRequest(b"key"))
    assert isinstance(response, ReadResponse)
    assert {s.value for s in response.versions.siblings} == {b"red", b"green"}
    write(world, "n4", b"key", b"blue", context=response.versions.context)
    world.run(0.1)
    assert read(world, "n5", b"key") == {b"blue"}


@pytest.mark.slow
def test_delete_removes_only_the_versions_that_it_observed(world: World) -> None:
    context = write(world, "n1", b"key", b"red").context
    deleted = world.call("n2", DeleteRequest(b"key", context))
    assert isinstance(deleted, WriteResponse)
    world.run(0.1)
    assert read(world, "n3", b"key") == {None}
    write(world, "n4", b"key", b"late")
    world.run(0.1)
    assert b"late" in read(world, "n5", b"key")


@pytest.mark.slow
def test_write_for_a_dead_owner_succeeds_and_is_delivered_as_a_hint(world: World) -> None:
    gone = world.owners(b"key0")[0]
    world.kill(gone)
    world.until(lambda: world.all_see(gone, MemberState.DEAD), 5)
    live = [n.name for n in world.live()]
    for i in range(40):
        assert write(world, live[i % 4], b"key%d" % i, b"v").outcome == "ok"
    world.run(1)
    waiting = sum(node.hints.count_for_target(gone) for node in world.live())
    assert waiting > 0
    world.start(gone)
    world.until(lambda: world.drained(), 5, "hints to drain")
    assert sum(d.delivered for d in world.told(HintsDelivered)) == waiting
    returned = world.hosts[gone].disk
    held = [i for i in range(40) if returned.record(partition_of(b"key%d" % i, 64), b"key%d" % i)]
    assert held == [i for i in range(40) if gone in world.owners(b"key%d" % i)]


@pytest.mark.slow
def test_no_write_fails_before_a_killed_node_is_detected(world: World) -> None:
    pending: list[RequestId] = []
    for i in range(100):
        if i == 30:
            world.kill("n3")
        pending.append(world.ask(["n1", "n2", "n4", "n5"][i % 4], PutRequest(b"key%d" % i, b"v")))
        world.run(0.01)
    world.until(lambda: all(r in world.replies for r in pending), 5, "all answers")
    outcomes = {getattr(world.replies[r], "outcome", "refused") for r in pending}
    assert outcomes == {"ok"}


def test_write_without_enough_reachable_replicas_is_rejected() -> None:
    world = World(1)
    response = world.call("n1", PutRequest(b"key", b"v"))
    assert isinstance(response, Refusal)
    assert (response.status, response.error) == (503, "no quorum")
    assert isinstance(world.call("n1", PutRequest(b"key", b"v", w=1)), WriteResponse)


@pytest.mark.slow
def test_primary_only_write_fails_when_the_primaries_are_down(world: World) -> None:
    first, second, _ = world.owners(b"key")
    world.kill(first)
    world.kill(second)
    world.until(lambda: world.all_see(first, MemberState.DEAD), 5)
    world.until(lambda: world.all_see(second, MemberState.DEAD), 5)
    at = world.live()[0].name
    assert write(world, at, b"key", b"v").outcome == "ok"
    strict = write(world, at, b"key", b"w", pw=2)
    assert strict.outcome == "maybe written"
    assert strict.primaries < 2


@pytest.mark.slow
def test_full_disks_acknowledge_nothing_and_one_full_disk_gets_a_fallback(world: World) -> None:
    for host in world.hosts.values():
        host.disk.full = True
    response = world.call("n1", PutRequest(b"key", b"v"))
    assert isinstance(response, WriteResponse)
    assert (response.outcome, response.replicas) == ("maybe written", ())
    assert response.detail == NO_SPACE
    for host in world.hosts.values():
        host.disk.full = host.name == world.owners(b"key")[0]
    assert write(world, "n1", b"key", b"w").outcome == "ok"


@pytest.mark.slow
def test_hint_delivery_to_a_full_disk_is_rate_limited(world: World) -> None:
    full = world.owners(b"key")[0]
    world.hosts[full].disk.full = True
    assert write(world, "n1", b"key", b"v").outcome == "ok"
    world.until(lambda: not world.drained(), 5, "a hint for the full disk")
    before = len(world.told(PersistFailed, by=full))
    world.run(3)
    tries = len(world.told(PersistFailed, by=full)) - before
    assert 1 <= tries <= 4 * 3_000_000 // DEMO.data.hint_retry_us, tries
    world.hosts[full].disk.full = False
    world.until(lambda: world.drained(), 5, "hints to drain")


@pytest.mark.slow
def test_a_stale_replica_is_repaired_by_a_read(world: World) -> None:
    write(world, "n1", b"key", b"v")
    world.run(0.1)
    partition = partition_of(b"key", 64)
    stale = world.owners(b"key")[0]
    world.change_disk(stale, DropRecord(partition, b"key"))
    assert read(world, stale, b"key") == {b"v"}
    world.run(0.1)
    assert ReadRepaired("key", (stale,)) in world.told(ReadRepaired)
    assert world.hosts[stale].disk.load(partition, b"key") is not None


@pytest.mark.slow
def test_oversized_keys_and_values_are_rejected_with_413(world: World) -> None:
    for request in (
        PutRequest(b"k" * 1_025, b"v"),
        PutRequest(b"k", b"v" * 1_048_577),
        GetRequest(b"k" * 1_025),
    ):
        response = world.call("n1", request)
        assert isinstance(response, Refusal)
        assert response.status == 413


@pytest.mark.slow
def test_write_is_rejected_when_the_siblings_would_grow_too_large(
    world: World,
) -> None:
    """Ten conflicting values of 1 MB each would make the record too large to replicate."""
    outcomes: list[int] = []
    for _ in range(10):
        response = world.call("n1", PutRequest(b"key", b"x" * 1_000_000))
        outcomes.append(response.status if isinstance(response, Refusal) else 200)
    assert outcomes[:2] == [200, 200]
    assert outcomes[-1] == 409
    world.run(1)
    held = world.call("n2", GetRequest(b"key"))
    assert isinstance(held, ReadResponse)
    assert len(held.versions.siblings) == outcomes.count(200)
    assert write(world, "n3", b"key", b"one", held.versions.context).outcome == "ok"
    for i in range(DEMO.data.siblings_max):
        write(world, "n1", b"many", b"%d" % i)
    response = world.call("n1", PutRequest(b"many", b"one more"))
    assert isinstance(response, Refusal)
    assert response.status == 409


@pytest.mark.slow
def test_forged_contexts_cannot_grow_a_record_without_bound(world: World) -> None:
    outcomes: list[int] = []
    for i in range(4):
        context = {f"x{i}.{n}": 1 for n in range(500)}
        response = world.call("n1", PutRequest(b"key", b"v", "", context))
        outcomes.append(response.status if isinstance(response, Refusal) else 200)
    assert outcomes == [200, 200, 409, 409]
    assert read(world, "n2", b"key") == {b"v"}


@pytest.mark.slow
def test_a_new_owner_is_readable_only_after_merging_from_two_holders(world: World) -> None:
    for i in range(100):
        write(world, "n1", b"key%d" % i, b"v%d" % i)
    world.start("n6", ("n2",))
    newcomer = world.node("n6")
    world.until(
        lambda: (
            "n6" in newcomer.placement.ring.members and len(newcomer.placement.ring.members) == 6
        ),
        5,
    )
    assert newcomer.transfers.receiving
    world.until(world.agreed, 10, "the newcomer to be filled")
    for partition in newcomer.placement.owned_partitions():
        sources = {
            f.payload.source
            for f in world.facts
            if f.node == "n6"
            and isinstance(f.payload, TransferFinished)
            and f.payload.partition == partition
        }
        assert len(sources) >= 2
    assert {p.partition for p in world.told(PartitionFilled, by="n6")} >= set(
        newcomer.placement.owned_partitions()
    )
    for i in range(100):
        assert read(world, "n6", b"key%d" % i) == {b"v%d" % i}


@pytest.mark.slow
def test_blocked_transfer_reports_what_it_waits_for() -> None:
    world = World(3)
    world.until(world.agreed, 5, "a ring")
    world.call("n1", PutRequest(b"key", b"value", w=3))  # Otherwise, n4 waits for all members.
    world.kill("n2")
    world.kill("n3")
    world.until(lambda: world.all_see("n3", MemberState.DEAD), 5)
    world.start("n4", ("n1",))
    world.run(3)
    waits = {w.waiting_on for w in world.told(TransferWaited, by="n4")}
    assert any(extract_data(why) in (["n2"], ["n3"]) for why in waits)
    assert world.node("n4").transfers.receiving


@pytest.mark.slow
def test_three_survivors_of_five_finish_all_transfers_and_stop_fetching(world: World) -> None:
    """The surviving nodes must not deadlock by waiting for each other as transfer sources."""
    for i in range(60):
        write(world, "n1", b"key%d" % i, b"v%d" % i)
    world.kill("n3")
    world.run(1)
    world.kill("n4")
    world.until(lambda: len(world.node("n1").placement.ring.members) == 3, 15, "both removed")
    world.until(world.agreed, 5, "every partition to be filled")
    before = len(world.sent)
    world.run(2)
    fetches = [p for _, _, p in world.sent[before:] if type(p.body).__name__ == "Fetch"]
    assert fetches == []
    for i in range(60):
        assert read(world, "n2", b"key%d" % i) == {b"v%d" % i}


@pytest.mark.slow
def test_blocked_transfer_sends_few_requests(world: World) -> None:
    for name in ("n2", "n3", "n4"):
        world.kill(name)
    world.until(lambda: world.all_see("n4", MemberState.DEAD), 5)
    world.start("n6", ("n1",))
    world.run(5)
    before = len(world.sent)
    world.run(3)
    fetches = [p for _, _, p in world.sent[before:] if type(p.body).__name__ == "Fetch"]
    assert world.node("n6").transfers.receiving
    assert len(fetches) <= 6 * sum(len(n.transfers.receiving) for n in world.live())


@pytest.mark.slow
def test_retries_of_a_rejected_page_are_rate_limited() -> None:
    world = World(4)
    world.until(world.agreed, 5, "a ring")
    for number in range(8):  # Without any data, n5 would wait for all members.
        world.call("n1", PutRequest(b"key%d" % number, b"value"))
    world.kill("n2")
    world.start("n5", ("n1",))
    world.run(3)
    asked = [s for s in world.told(MessageSent) if s.kind == "fetch" and s.to == "n2"]
    counted = sum(p.sent.get("fetch", 0) for p in world.told(MetricsReported, by="n5"))
    assert len(asked) <= counted <= 600


@pytest.mark.slow
def test_stored_hints_are_delivered_after_a_restart(world: World) -> None:
    gone = world.owners(b"key0")[0]
    world.kill(gone)
    world.until(lambda: world.all_see(gone, MemberState.DEAD), 5)
    live = [n.name for n in world.live()]
    for i in range(30):
        write(world, live[i % 4], b"key%d" % i, b"v")
    world.run(0.5)
    keeper = next(n.name for n in world.live() if n.hints.count_for_target(gone))
    world.kill(keeper)
    world.start(gone)
    world.start(keeper)
    world.until(lambda: world.drained(), 10, "the keeper to deliver")


@pytest.mark.slow
def test_removed_member_that_returns_is_refilled_before_it_serves_reads(world: World) -> None:
    for i in range(60):
        write(world, "n1", b"key%d" % i, b"old")
    world.kill("n2")
    world.until(lambda: world.all_see("n2", MemberState.REMOVED), 15)
    world.until(world.agreed, 5)
    for i in range(60):
        context = world.call("n1", GetRequest(b"key%d" % i))
        assert isinstance(context, ReadResponse)
        write(world, "n3", b"key%d" % i, b"new", context=context.versions.context)
    world.start("n2")
    world.until(lambda: bool(world.node("n2").transfers.receiving), 2, "n2 to doubt its data")
    world.until(lambda: world.agreed() and world.drained(), 10)
    for i in range(60):
        assert read(world, "n2", b"key%d" % i) == {b"new"}


@pytest.mark.slow
def test_both_sides_of_a_partition_stay_writable_and_lose_nothing(world: World) -> None:
    world.partition(("n1", "n2"), ("n3", "n4", "n5"))
    world.run(15)
    for i in range(50):
        assert write(world, "n1", b"key%d" % i, b"small side").outcome == "ok"
        assert write(world, "n4", b"key%d" % i, b"large side").outcome == "ok"
    world.heal()
    world.until(lambda: world.agreed() and world.drained(), 20, "one view again")
    for i in range(50):
        assert read(world, "n5", b"key%d" % i) == {b"small side", b"large side"}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(6))
def test_nothing_acknowledged_is_lost_under_random_faults(seed: int) -> None:
    print(f"seed {seed}")
    rng = Random(seed)
    world = World(5, seed=seed)
    world.until(world.agreed, 20, "a ring")
    acked: dict[bytes, bytes] = {}
    pending: dict[RequestId, tuple[bytes, bytes]] = {}
    for _ in range(6):
        fault = rng.choice(["kill", "pause", "partition", "loss"])
        victim = rng.choice(sorted(world.hosts))
        if fault == "kill":
            world.kill(victim)
        elif fault == "pause":
            world.pause(victim)
        elif fault == "partition":
            names = sorted(world.hosts)
            rng.shuffle(names)
            world.partition(tuple(names[:2]), tuple(names[2:]))
        else:
            world.lose(0.2)
        for _ in range(int(rng.choice([1, 4, 12]) / 0.05)):
            key = b"key%d" % (len(acked) + len(pending))
            at = rng.choice([n.name for n in world.live()])
            pending[world.ask(at, PutRequest(key, key))] = (key, key)
            world.run(0.05)
        if fault == "kill":
            world.start(victim)
        elif fault == "pause":
            world.resume(victim)
        world.heal()
        world.lose(0)
        world.until(lambda: world.agreed() and world.drained(), 30, f"calm after {fault} {victim}")
    world.run(3)
    for request, (key, value) in pending.items():
        response = world.replies.get(request)
        if isinstance(response, WriteResponse) and response.outcome == "ok":
            acked[key] = value
    assert len(acked) > 100
    for key, value in acked.items():
        assert value in read(world, rng.choice(sorted(world.hosts)), key)


def test_default_read_and_write_quorums_overlap() -> None:
    assert DEMO.data.read_quorum + DEMO.data.write_quorum > DEMO.ring.replicas


# --- absent keys -----------------------------------------------------------------------------------


def asked(world: World, at: str, key: bytes) -> str:
    """Read a key, and return "found", "absent" or "no quorum"."""
    response = world.call(at, GetRequest(key))
    if isinstance(response, Refusal):
        return response.error
    assert isinstance(response, ReadResponse)
    return "absent" if response.versions == EMPTY else "found"


def power_cut(world: World, back: tuple[str, ...]) -> None:
    for name in list(world.hosts):
        world.kill(name)
    for name in back:
        world.start(name)
    gone = [name for name in world.hosts if name not in back]
    world.until(lambda: all(world.all_see(name, MemberState.DEAD) for name in gone), 8)


@pytest.mark.slow
def test_acknowledged_key_never_reads_as_absent_while_its_owners_are_down(world: World) -> None:
    for i in range(100):
        write(world, "n1", b"key%d" % i, b"v")
        world.call("n2", UpdateRequest(b"count%d" % i, CounterAdd(3)))
    world.run(0.1)
    power_cut(world, ("n1", "n2"))
    outcomes = {asked(world, at, b"key%d" % i) for i in range(100) for at in ("n1", "n2")}
    assert outcomes == {"found", "no quorum"}
    assert "absent" not in {asked(world, "n1", b"count%d" % i) for i in range(100)}
    for name in ("n3", "n4", "n5"):
        world.start(name)
    world.until(world.agreed, 10, "everybody to be back")
    assert {asked(world, "n1", b"key%d" % i) for i in range(100)} == {"found"}
    assert {asked(world, "n1", b"none%d" % i) for i in range(100)} == {"absent"}


def out_of_reach(world: World, at: str, key: bytes) -> tuple[str, ...]:
    """Read a key that isn't found, and return the nodes that the response lists as unreachable."""
    response = world.call(at, GetRequest(key))
    assert isinstance(response, ReadResponse)
    assert response.versions == EMPTY
    return response.out_of_reach


@pytest.mark.slow
def test_unwritten_key_is_absent_while_a_quorum_of_its_owners_responds(
    world: World,
) -> None:
    world.kill("n5")
    world.run(0.1)
    assert {out_of_reach(world, "n1", b"none%d" % i) for i in range(50)} == {()}
    world.kill("n4")
    world.until(lambda: world.all_see("n4", MemberState.DEAD), 5)
    for i in range(50):
        away = {"n4", "n5"} & set(world.owners(b"none%d" % i))
        if len(away) == 2:
            assert asked(world, "n1", b"none%d" % i) == "no quorum"
        else:
            assert out_of_reach(world, "n1", b"none%d" % i) == ("n4", "n5")


@pytest.mark.slow
def test_absent_response_during_a_partition_lists_the_unreachable_side(world: World) -> None:
    large, small = ("n3", "n4", "n5"), ("n1", "n2")
    world.partition(small, large)
    denied = 0
    # Read three times: before the other side of the partition is marked as dead, after it is
    # marked, and after it is removed from the ring.
    for since_s in (0, 3, 15):
        world.run(since_s)
        for i in range(30):
            for at, other, beyond in (("n1", "n4", small), ("n4", "n1", large)):
                key = b"%s-%d-%d" % (at.encode(), since_s, i)
                if (
                    write(world, at, key, b"v").outcome == "ok"
                    and asked(world, other, key) == "absent"
                ):
                    assert out_of_reach(world, other, key) == beyond
                    denied += 1
    assert denied


@pytest.mark.slow
@pytest.mark.parametrize("split_s", [3, 15], ids=["taken for dead", "off the ring"])
def test_node_that_returns_during_a_read_is_still_listed_as_unreachable(
    world: World, split_s: int
) -> None:
    world.partition(("n1", "n2", "n3"), ("n4", "n5"))
    world.run(split_s)
    keys = [key for i in range(10) if write(world, "n4", key := b"key%d" % i, b"v").outcome == "ok"]
    world.heal()
    # Drop the responses of n3, so that reads are still pending when n4 and n5 rejoin.
    world.cut("n3", "n1")
    reads: list[RequestId] = []
    for _ in range(100):
        reads += [world.ask("n1", GetRequest(key)) for key in keys]
        world.run(0.02)
    world.until(lambda: world.replies.keys() >= set(reads), 5)
    answers = [world.replies[number] for number in reads]
    denied = [a for a in answers if isinstance(a, ReadResponse) and a.versions == EMPTY]
    assert denied
    assert [a for a in denied if not {"n4", "n5"} <= set(a.out_of_reach)] == []


@pytest.mark.slow
def test_key_stored_only_on_fallback_nodes_is_found_when_its_owners_return(world: World) -> None:
    power_cut(world, ("n1", "n2"))
    lone = [b"key%d" % i for i in range(100) if not {"n1", "n2"} & set(world.owners(b"key%d" % i))]
    assert lone
    for key in lone:
        write(world, "n1", key, b"v")
    for name in ("n3", "n4", "n5"):
        world.start(name)
    while not (world.agreed() and world.drained()):
        assert {asked(world, at, key) for key in lone for at in ("n1", "n4")} <= {
            "found",
            "no quorum",
        }
        world.run(0.02)


@pytest.mark.slow
def test_partial_counter_on_fallback_nodes_is_not_returned_as_the_total(world: World) -> None:
    keys = [b"count%d" % i for i in range(100)]
    for key in keys:
        world.call("n1", UpdateRequest(key, CounterAdd(100)))
    world.run(0.1)
    power_cut(world, ("n1", "n2"))
    for key in keys:
        world.call("n2", UpdateRequest(key, CounterAdd(1)))
        response = world.call("n1", GetRequest(key))
        assert isinstance(response, Refusal) or type_and_value(response.versions) == (
            "counter",
            101,
        )


@pytest.mark.slow
def test_former_owners_do_not_report_a_key_as_absent() -> None:
    """A coordinator with an outdated ring queries nodes that have dropped their replicas."""
    world = World(4)
    world.until(world.agreed, 5, "a ring")
    for i in range(100):
        write(world, "n1", b"key%d" % i, b"v")
    old = world.node("n1").placement.ring
    for name in ("n5", "n6", "n7"):
        world.start(name, ("n1",))
    world.until(lambda: world.agreed() and len(world.live()) == 7, 20)
    world.run(15)
    world.node("n1").placement.ring = old
    assert "absent" not in {asked(world, "n1", b"key%d" % i) for i in range(100)}


@pytest.mark.slow
def test_node_reports_the_operations_that_failed_in_the_last_ten_seconds() -> None:
    world = World(3)
    world.until(world.agreed, 5, "a ring")
    write(world, "n1", b"key", b"blue")
    world.kill("n2")
    world.kill("n3")
    for _ in range(2):
        world.call("n1", PutRequest(b"key", b"red", "text/plain", {}))
    world.run(0.3)
    reported = world.told(MetricsReported, by="n1")[-1].recent
    assert (reported.tried, reported.failed, reported.failed_lately) == (3, 2, 2)
    world.run(6)
    assert world.told(MetricsReported, by="n1")[-1].recent.failed_lately == 0
    world.run(5)
    assert world.told(MetricsReported, by="n1")[-1].recent.tried == 0
