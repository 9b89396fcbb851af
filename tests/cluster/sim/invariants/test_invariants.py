"""Tests that each invariant detects its violation and accepts valid behaviour."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, SECOND
from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import (
    FaultInjected,
    MemberChanged,
    MetricsReported,
    NodeStarted,
    RingChanged,
)
from cluster.protocol.effects import DropRecord, Persist, PutRecord
from cluster.protocol.messages import WriteResponse
from cluster.protocol.records.versions import EMPTY, Record, Sibling, Versions, put
from cluster.protocol.store.ring import partition_of
from cluster.sim.clients.keys import KeyOperationLog
from cluster.sim.faults import TimedFault
from cluster.sim.invariants.base import InvariantBrokenError, InvariantContext
from cluster.sim.invariants.durability import (
    HistoryInvariant,
    OwnerHasDataInvariant,
    SafeDeletionInvariant,
    UniqueDotInvariant,
    WriteSurvivalInvariant,
)
from cluster.sim.invariants.nodes import (
    FactConsistencyInvariant,
    IncidentInvariant,
    QueueLimitInvariant,
)
from cluster.sim.invariants.responses import ResponseInvariant
from cluster.sim.simulator import World
from cluster.values.members import Address, MemberRecord, MemberState, NodeId
from cluster.values.snapshot import OperationRates, RingTable

N1, N2, N3 = NodeId("n1"), NodeId("n2"), NodeId("n3")
KEY, RAW = "r1", b"r1"


class Injected:
    """A fake fault injector, which reports either that no disk was destroyed or that all were."""

    def __init__(self, lost: bool) -> None:
        self.lost = lost

    def corrupted_since(self, since: int, key: bytes) -> bool:
        return False

    def lost_since(self, node: NodeId, since: int, key: bytes) -> bool:
        return self.lost

    def clean_kills(self, settled_us: int, within_us: int) -> list[tuple[int, TimedFault]]:
        return []


def judged(
    made: World | None = None, log: KeyOperationLog | None = None, *, lost: bool = False
) -> InvariantContext:
    return InvariantContext(
        made or World(1, DEMO), log or KeyOperationLog(), Injected(lost), 2, failure_free=True
    )


def finds(invariant: str, act: Callable[[], object]) -> InvariantBrokenError:
    with pytest.raises(InvariantBrokenError) as caught:
        act()
    assert caught.value.check == invariant
    return caught.value


def world(size: int = 3) -> World:
    made = World(1, DEMO)
    for index in range(1, size + 1):
        made.start(f"n{index}", ("n1",) if index > 1 else ())
    made.run(made.now + 3 * SECOND)
    return made


def sibling(value: bytes | None, actor: str = "n1.1.1", counter: int = 1) -> Sibling:
    return Sibling(actor, counter, value, "", 0)


def held(*siblings: Sibling) -> Versions:
    return Versions({s.actor: s.counter for s in siblings}, siblings)


# --- unique version identifiers (dots) ------------------------------------------------------------


@cache
def reuse_a_dot() -> InvariantBrokenError:
    made = world(1)
    dots, host = UniqueDotInvariant(judged(made)), made.hosts[N1]

    def store(value: bytes) -> None:
        dots.on_persist(host, Persist(1, (PutRecord(0, RAW, Record(held(sibling(value)))),)))

    store(b"w1")
    store(b"w1")
    return finds("dots", lambda: store(b"w2"))


def test_dot_reused_for_two_values_is_detected() -> None:
    error = reuse_a_dot()
    assert error.code == "dot-reused"
    assert "n1.1.1:1" in error.message


# --- events that nodes report ---------------------------------------------------------------------


def fact(payload: Payload, node: NodeId = N1, epoch: int = 5, seq: int = 1) -> Fact:
    return Fact(node, epoch, seq, 0, 0, payload)


def member_record(name: NodeId, incarnation: int, state: MemberState) -> MemberRecord:
    return MemberRecord(name, 5, incarnation, state, Address("10.0.0.1:1"), Address("10.0.0.1:2"))


def metrics_report(incarnation: int) -> MetricsReported:
    counts: dict[str, int] = {}
    return MetricsReported(
        1,
        incarnation,
        OperationRates(),
        counts,
        counts,
        counts,
        0,
        0,
        0,
        0,
        0,
        (),
        {},
        "",
        "",
        0,
        0,
    )


def judge_of_words(own: int | None = None) -> FactConsistencyInvariant:
    invariant = FactConsistencyInvariant(judged())
    invariant.own_incarnation = lambda name, epoch: own
    return invariant


def test_reused_boot_epoch_is_detected() -> None:
    words = judge_of_words()
    started = NodeStarted("demo", 1, 0)
    words.on_fact(fact(started, epoch=5))
    words.on_fact(fact(started, epoch=6))
    finds("epochs", lambda: words.on_fact(fact(started, epoch=6)))


def test_decreasing_incarnation_is_detected() -> None:
    words = judge_of_words()
    words.on_fact(fact(metrics_report(3), seq=1))
    finds("incarnations", lambda: words.on_fact(fact(metrics_report(2), seq=2)))


def test_gap_in_fact_sequence_numbers_is_detected() -> None:
    words = judge_of_words()
    words.on_fact(fact(metrics_report(1), seq=1))
    finds("facts", lambda: words.on_fact(fact(metrics_report(1), seq=3)))


def test_death_accepted_from_a_push_pull_is_detected() -> None:
    dead = MemberChanged(member_record(N2, 0, MemberState.DEAD), MemberState.ALIVE, "pushpull", N3)
    finds("membership", lambda: judge_of_words().on_fact(fact(dead)))


def test_regressing_member_state_is_detected() -> None:
    words = judge_of_words()
    words.on_fact(
        fact(MemberChanged(member_record(N2, 4, MemberState.DEAD), None, "gossip", N3), seq=1)
    )
    back = MemberChanged(member_record(N2, 3, MemberState.ALIVE), MemberState.DEAD, "gossip", N3)
    finds("membership", lambda: words.on_fact(fact(back, seq=2)))


def test_incarnation_raised_by_another_node_is_detected() -> None:
    raised = MemberChanged(member_record(N2, 4, MemberState.ALIVE), None, "gossip", N3)
    judge_of_words(own=4).on_fact(fact(raised))
    finds("incarnations", lambda: judge_of_words(own=3).on_fact(fact(raised)))


def test_different_rings_for_equal_members_are_detected() -> None:
    words = judge_of_words()
    table = RingTable("aa", (N1, N2), 2, 1, ((0,), (1,)))
    words.on_fact(fact(RingChanged(table, 0, 0), node=N1))
    words.on_fact(fact(RingChanged(table, 0, 0), node=N2))
    other = replace(table, owners=((1,), (0,)))
    finds("ring", lambda: words.on_fact(fact(RingChanged(other, 0, 0), node=N3)))


# --- responses to clients -------------------------------------------------------------------------


def judge_of_answers(made: World) -> ResponseInvariant:
    return ResponseInvariant(judged(made))


@cache
def acknowledge_too_early() -> InvariantBrokenError:
    made = world()
    answers = judge_of_answers(made)
    op = answers.log.begin_operation(1, "write", KEY, made.now)
    versions = put(EMPTY, {}, "n1.1.1", op.value.encode(), "", 0)
    response = WriteResponse("ok", (N1, N2), 2, versions.context, 1)
    partition = partition_of(RAW, DEMO.ring.partitions)
    write = (PutRecord(partition, RAW, Record(versions)),)
    made.hosts[N1].disk.durable.apply(write)
    # n2 has received the write, but hasn't persisted it yet.
    made.hosts[N2].disk.enqueue_and_check_idle(Persist(999, write))
    error = finds("durability", lambda: answers.wrote(op, response))
    made.hosts[N2].disk.durable.apply(write)
    answers.wrote(op, response)
    return error


@pytest.mark.slow
def test_acknowledgement_with_fewer_than_w_durable_replicas_is_detected() -> None:
    error = acknowledge_too_early()
    assert (error.code, error.numbers) == ("write-not-durable", {"copies": 1, "needed": 2})


def test_rejected_write_that_becomes_visible_is_detected() -> None:
    answers = judge_of_answers(world(1))
    op = answers.log.begin_operation(1, "write", KEY, 0)
    answers.check_key(KEY, held(sibling(op.value.encode())), "read 2")
    answers.check_final_state({})
    op.outcome = "failed"
    finds("outcome", lambda: answers.check_final_state({}))
    finds("outcome", lambda: answers.check_key(KEY, held(sibling(op.value.encode())), "read 3"))


def test_unwritten_value_is_detected() -> None:
    answers = judge_of_answers(world(1))
    finds("values", lambda: answers.check_key(KEY, held(sibling(b"w77")), "read 1"))


def test_superseded_value_that_remains_a_sibling_is_detected() -> None:
    answers = judge_of_answers(world(1))
    first = answers.log.begin_operation(1, "write", KEY, 0)
    second = answers.log.begin_operation(1, "write", KEY, 1, read=Versions({"n1.1.1": 1}, ()))
    blind = answers.log.begin_operation(2, "write", KEY, 1)
    old, new = sibling(first.value.encode()), sibling(second.value.encode(), "n2.1.1")
    answers.check_key(KEY, held(new, sibling(blind.value.encode(), "n3.1.1")), "read 3")
    finds("siblings", lambda: answers.check_key(KEY, held(old, new), "read 4"))


# --- survival of acknowledged writes --------------------------------------------------------------


def acknowledged(history: KeyOperationLog, *, saw: Versions = EMPTY) -> bytes:
    op = history.begin_operation(1, "write", KEY, 0, read=saw)
    history.end(op, "ok", 1)
    op.acked_by = (N1, N2)
    return op.value.encode()


@cache
def lose_a_write_at_one_node() -> InvariantBrokenError:
    history = KeyOperationLog()
    acknowledged(history)
    invariant = WriteSurvivalInvariant(judged(log=history))
    return finds("survival", lambda: invariant.check_key(KEY, EMPTY, "n3"))


def test_lost_acknowledged_write_is_detected() -> None:
    error = lose_a_write_at_one_node()
    assert error.code == "write-lost"
    assert "n3" in error.message


def test_write_superseded_by_a_concurrent_write_is_detected() -> None:
    history = KeyOperationLog()
    acknowledged(history)
    blind = acknowledged(history)
    final = Versions({"n1.1.1": 1, "n2.1.1": 1}, (sibling(blind, "n2.1.1"),))
    invariant = WriteSurvivalInvariant(judged(log=history))
    finds("survival", lambda: invariant.check_key(KEY, final, "n3"))


def test_write_superseded_by_a_causally_later_write_is_not_lost() -> None:
    history = KeyOperationLog()
    first = acknowledged(history)
    second = acknowledged(history, saw=held(sibling(first)))
    third = acknowledged(history, saw=held(sibling(second, "n2.1.1")))
    WriteSurvivalInvariant(judged(log=history)).check_key(KEY, held(sibling(third, "n3.1.1")), "n3")


def test_write_whose_replicas_were_all_destroyed_is_excused_and_counted() -> None:
    history = KeyOperationLog()
    acknowledged(history)
    invariant = WriteSurvivalInvariant(judged(log=history, lost=True))
    invariant.check_key(KEY, EMPTY, "n3")
    assert invariant.excused == 1


def test_resurrected_value_is_detected() -> None:
    history = KeyOperationLog()
    value = acknowledged(history)
    delete = history.begin_operation(1, "delete", KEY, 0, read=held(sibling(value)))
    history.end(delete, "ok", 1)
    invariant = WriteSurvivalInvariant(judged(log=history))
    gone = Versions({"n1.1.1": 1, "n2.1.1": 1}, (sibling(None, "n2.1.1"),))
    invariant.check_key(KEY, gone, "n3")
    finds("resurrection", lambda: invariant.check_key(KEY, held(sibling(value)), "n3"))


# --- history check --------------------------------------------------------------------------------


@cache
def lose_a_write_from_the_history() -> InvariantBrokenError:
    history = KeyOperationLog()
    acknowledged(history)
    invariant = HistoryInvariant(judged(log=history))
    error = finds("judged", lambda: invariant.check_final_state({KEY: EMPTY}))
    excusing = HistoryInvariant(judged(log=history, lost=True))
    excusing.check_final_state({KEY: EMPTY})
    assert excusing.excused == 1
    return error


def test_history_check_detects_a_lost_write_unless_its_disks_were_destroyed() -> None:
    error = lose_a_write_from_the_history()
    assert error.code == "write-lost"


@cache
def show_an_unwritten_value() -> InvariantBrokenError:
    history = KeyOperationLog()
    value = acknowledged(history)
    invariant = HistoryInvariant(judged(log=history))
    invariant.check_final_state({KEY: held(sibling(value))})
    assert invariant.measures is not None
    assert (invariant.measures.acknowledged, invariant.measures.lost_count) == (1, 0)
    strange = held(sibling(value), sibling(b"junk", "n2.1.1"))
    return finds("judged", lambda: invariant.check_final_state({KEY: strange}))


def test_history_check_detects_an_unexplained_value() -> None:
    error = show_an_unwritten_value()
    assert error.code == "unexplained-value"
    assert "junk" in error.message


# --- bounds, deletions, incidents ----------------------------------------------------------------


def test_queue_over_its_limit_is_detected() -> None:
    made = world(1)
    QueueLimitInvariant(judged(made)).check_periodically()
    for number in range(200):
        made.hosts[N1].timers["probe", str(number)] = 0
    error = finds("bounds", QueueLimitInvariant(judged(made)).check_periodically)
    assert error.code == "limit-exceeded"
    assert "timers" in error.message


@pytest.mark.slow
def test_record_dropped_before_an_owner_has_it_is_detected() -> None:
    made = world(4)
    ring = made.hosts[N1].node.placement.ring
    partition, owners = next((p, o) for p, o in enumerate(ring.owners) if "n1" not in o)
    record = Record(held(sibling(b"w1")))
    put_it = Persist(999, (PutRecord(partition, RAW, record),))
    drop = Persist(1_000, (DropRecord(partition, RAW),))
    host = made.hosts[N1]
    host.disk.enqueue_and_check_idle(put_it)
    invariant = SafeDeletionInvariant(judged(made))
    finds("deletion", lambda: invariant.on_persist(host, drop))
    made.hosts[owners[0]].disk.durable.apply(put_it.writes)
    invariant.on_persist(host, drop)


@pytest.mark.slow
def test_missing_or_unclosed_incident_is_detected() -> None:
    made = world(3)
    invariant = IncidentInvariant(judged(made))
    made.watchers.append(invariant.on_fact)
    finds("detection", lambda: invariant.check_crash_detected("n3", made.now, SECOND))
    killed_at = made.now
    made.emit(FaultInjected("kill", N3))
    # The test emits a kill event without killing n3, so the other nodes never declare n3 dead.
    made.run(made.now + 2 * SECOND)
    finds("detection", lambda: invariant.check_crash_detected("n3", killed_at, SECOND))


@cache
def serve_a_missing_key() -> InvariantBrokenError:
    made = world(3)
    history = KeyOperationLog()
    op = history.begin_operation(1, "write", KEY, made.now - 5 * SECOND)
    history.end(op, "ok", made.now - 4 * SECOND)
    invariant = OwnerHasDataInvariant(judged(made, history))
    node = made.hosts[N1].node
    assert node is not None
    changed = fact(RingChanged(node.placement.ring_table(), 0, 0))
    error = finds("readable", lambda: invariant.on_fact(changed))
    partition = partition_of(RAW, DEMO.ring.partitions)
    record = Record(held(sibling(op.value.encode())))
    made.hosts[N1].disk.enqueue_and_check_idle(Persist(999, (PutRecord(partition, RAW, record),)))
    invariant.on_fact(changed)
    return error


@pytest.mark.slow
def test_owner_that_serves_a_key_it_lacks_is_detected() -> None:
    error = serve_a_missing_key()
    assert error.code == "owner-lacks-key"
    assert KEY in error.message


@pytest.mark.parametrize(
    ("scenario", "phrase"),
    [
        (reuse_a_dot, "with version n1.1.1:1, but that version already"),
        (acknowledge_too_early, "1 (n1) of the required 2 disks"),
        (lose_a_write_at_one_node, "is missing at n3"),
        (lose_a_write_from_the_history, "was lost"),
        (show_an_unwritten_value, "'junk' was found in 'r1'"),
        (serve_a_missing_key, "but lacks r1"),
    ],
)
def test_wording_of_violations(scenario: Callable[[], InvariantBrokenError], phrase: str) -> None:
    assert phrase in scenario().message
