"""Tests of rebalance plans, which depend only on the member set."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.protocol.store.ring import PlanError, Ring, build_ring, plan_ring_change
from cluster.values.members import NodeId

SLACK = 1.06
N1, N2, N3, N4, N9 = (NodeId(n) for n in ("n1", "n2", "n3", "n4", "n9"))
FIVE = tuple(NodeId(f"n{i}") for i in range(1, 6))
KEYS = dict.fromkeys(range(64), 10)


def ring_of(members: tuple[NodeId, ...], partitions: int = 64) -> Ring:
    return build_ring(members, partitions, 3, SLACK)


def test_join_plan_moves_exactly_the_replicas_that_the_new_ring_requires() -> None:
    found = plan_ring_change(ring_of(FIVE), (N9,), (), 3, SLACK, KEYS)
    after = ring_of((*FIVE, N9))
    places = [(p, o) for p, owners in enumerate(after.owners) for o in owners]
    before = ring_of(FIVE).owners
    assert [(m.partition, m.to) for m in found.moves] == [
        (p, o) for p, o in places if o not in before[p]
    ]
    assert all(m.sources == before[m.partition] and m.keys == 10 for m in found.moves)
    newcomer = next(s for s in found.shares if s.node == N9)
    assert (newcomer.before, newcomer.gives) == (0, 0)
    assert newcomer.gains == newcomer.after == after.replica_counts()[N9]
    assert newcomer.keys == 10 * newcomer.gains
    assert found.digest_after == after.digest


def test_drain_plan_moves_the_replicas_of_the_node_and_few_others() -> None:
    held = ring_of(FIVE).replica_counts()[N3]
    found = plan_ring_change(ring_of(FIVE), (), (N3,), 3, SLACK, KEYS)
    assert held <= len(found.moves) <= 1.2 * held
    share = next(s for s in found.shares if s.node == N3)
    assert (share.before, share.after, share.gains, share.gives) == (held, 0, 0, held)
    assert found.keys == 10 * len(found.moves)
    assert found.balance_after <= 1.10


def test_plan_reports_under_replication() -> None:
    three = plan_ring_change(ring_of(FIVE), (), (N1, N2), 3, SLACK, KEYS)
    assert three.short_after == 0
    two = plan_ring_change(ring_of((N1, N2, N3)), (), (N3,), 3, SLACK, KEYS)
    assert (two.short_before, two.short_after) == (0, 64)
    assert two.moves == ()


def test_missing_key_counts_are_unknown_rather_than_zero() -> None:
    found = plan_ring_change(ring_of(FIVE), (N9,), (), 3, SLACK, {})
    assert found.keys is None
    assert all(m.keys is None for m in found.moves)


@pytest.mark.parametrize(
    ("joins", "drains", "code"),
    [
        ((N1,), (), "already-member"),
        ((), (N9,), "not-member"),
        ((), FIVE, "no-members"),
    ],
)
def test_invalid_change_is_rejected_with_a_code(
    joins: tuple[NodeId, ...], drains: tuple[NodeId, ...], code: str
) -> None:
    with pytest.raises(PlanError) as caught:
        plan_ring_change(ring_of(FIVE), joins, drains, 3, SLACK, KEYS)
    assert caught.value.code == code


@pytest.mark.slow
@given(st.integers(3, 9), st.sets(st.integers(0, 8), max_size=2), st.integers(0, 2))
def test_plan_conserves_the_number_of_replicas(size: int, gone: set[int], come: int) -> None:
    members = tuple(NodeId(f"m{i}") for i in range(size))
    drains = tuple(members[i] for i in sorted(gone) if i < size - 1)
    joins = tuple(NodeId(f"j{i}") for i in range(come))
    found = plan_ring_change(ring_of(members), joins, drains, 3, SLACK, KEYS)
    for share in found.shares:
        assert share.before + share.gains - share.gives == share.after
    left = size - len(drains) + come
    assert sum(s.after for s in found.shares) == 64 * min(3, left)
