"""Tests of the operation log of simulated clients."""

from __future__ import annotations

import pytest

from cluster.analysis.history import ClientOperation
from cluster.analysis.linearizability.check import check_linearizable
from cluster.config import DEMO, MS, SECOND
from cluster.protocol.messages import PutRequest
from cluster.protocol.records.versions import Sibling, Versions
from cluster.sim.clients.keys import CLIENT_TIMEOUT_US, KeyClients, KeyOperationLog
from cluster.sim.invariants.durability import HistoryInvariant
from cluster.sim.options import options_from_seed
from cluster.sim.simulator import World
from cluster.sim.trial import Trial

SEED = 11


def versions(*values: bytes | None) -> Versions:
    siblings = [Sibling(f"n1.1.{place}", 1, value, "", 0) for place, value in enumerate(values, 1)]
    return Versions({s.actor: 1 for s in siblings}, tuple(siblings))


@pytest.mark.slow
def test_masterless_history_is_not_linearizable_because_of_siblings() -> None:
    print(f"seed {SEED}")
    trial = Trial(options_from_seed(SEED, "partitions", 8 * SECOND, 5))
    trial.run()
    found = check_linearizable(trial.history.operations.values())
    assert found.result == "no"
    assert found.left_out > 0
    assert found.anomalies[0].name == "two values at once"
    invariant = next(each for each in trial.invariants if isinstance(each, HistoryInvariant))
    assert invariant.measures is not None
    assert invariant.measures.lost_count == 0
    assert invariant.measures.acknowledged > 20


@pytest.mark.slow
def test_acknowledgement_after_a_timeout_completes_the_operation() -> None:
    world = World(SEED, DEMO)
    for name in ("n1", "n2", "n3"):
        world.start(name, () if name == "n1" else ("n1",))
    world.run(world.now + 3 * SECOND)
    clients = KeyClients(world, ["n1"], CLIENT_TIMEOUT_US)
    op = clients.history.begin_operation(1, "write", "r1", world.now)
    world.pause("n1")
    request = PutRequest(b"r1", op.value.encode(), "text/plain", {})
    clients.send_request("n1", op, request, clients.give_up)
    world.run(world.now + CLIENT_TIMEOUT_US + 100 * MS)
    gave_up = op.ended
    assert (op.outcome, op.may_have_applied) == ("maybe", True)
    world.resume("n1")
    assert world.run_until(lambda: op.outcome == "ok", 10 * SECOND)
    assert (op.node, op.ended, op.gave_up_at) == ("n1", world.now, gave_up)
    assert op.ended > gave_up


def test_observed_tombstones_and_values_map_to_their_operations() -> None:
    log = KeyOperationLog()
    first = log.begin_operation(1, "write", "r1", 10)
    delete = log.begin_operation(1, "delete", "r1", 20, read=versions(first.value.encode()))
    log.begin_operation(1, "write", "r2", 25)
    last = log.begin_operation(1, "write", "r1", 30, read=versions(None))
    assert (delete.dependencies, last.dependencies) == ((first.number,), (delete.number,))


def test_full_log_evicts_the_earliest_completed_operation_and_is_incomplete() -> None:
    log = KeyOperationLog(kept_max=1)
    first, second, open_ = (log.begin_operation(1, "write", "r1", at) for at in (1, 2, 3))
    log.end(second, "ok", 4)
    assert log.complete
    log.end(first, "ok", 5)
    assert not log.complete
    assert list(log.operations.values()) == log.changes["r1"] == [first, open_]
    assert log.find_write("r1", second.value) is None
    assert [each.invoked for each in log._pending.values()] == [3]


def test_logged_operation_converts_to_a_plain_client_operation() -> None:
    op = KeyOperationLog().begin_operation(1, "count", "c1", 10, amount=3)
    assert type(op.without_subclass_fields()) is ClientOperation
    assert op.without_subclass_fields().value == "3"
