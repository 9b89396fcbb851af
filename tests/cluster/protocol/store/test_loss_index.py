"""Tests that the index agrees with its records, and that a loss of many partitions stays cheap."""

from __future__ import annotations

from cProfile import Profile
from random import Random

import pytest

from cluster.protocol.store.loss_index import LossIndex, sort_key
from cluster.values.losses import DiskIds, Loss
from tests.support.scripted import DEAD, C, D, E, ScriptedNode

HOLDERS: tuple[DiskIds, ...] = (((C, 0), (D, 0)), ((D, 0), (E, 0)))


@pytest.mark.parametrize("seed", [1, 2])
def test_index_agrees_with_its_records(seed: int) -> None:
    random, index = Random(seed), LossIndex()
    records: dict[tuple[int, DiskIds], Loss] = {}
    for serial in range(200):
        partition, holders = random.randrange(3), random.choice(HOLDERS)
        if earlier := records.pop((partition, holders), None):
            index.remove(earlier)
        if random.random() < 0.8:
            returned, accepted = holders[: random.randrange(3)], random.random() < 0.3
            loss = records[partition, holders] = Loss(
                partition, holders, serial, 2, returned, accepted
            )
            index.add(loss)

        assert index.ordered == sorted(records.values(), key=sort_key)
        open_losses = [loss for loss in index.ordered if loss.is_open]
        grouped = [loss for _, group in index.open_groups() for loss in group.values()]
        assert sorted(grouped, key=sort_key) == open_losses
        firsts = [first for first, _ in index.open_groups()]
        assert firsts == [loss for loss in open_losses if loss in firsts]
        assert index.missing_disks() == {disk for loss in open_losses for disk in loss.outstanding}
        own = [loss for loss in records.values() if loss.holders == holders]
        assert index.count_open_or_accepted(holders) == sum(e.is_open or e.accepted for e in own)


def calls_beside_a_loss_of(partitions: int) -> int:
    """Count the function calls of one new record, a repeated record, a check and a report."""
    node = ScriptedNode(ring={"partitions": partitions})
    for name in (C, D, E):
        node.mark(name, DEAD)
    losses = node.core.transfers.losses
    losses.save = losses.announce = lambda: None  # Both encode every record.
    losses.merge(tuple(Loss(each, HOLDERS[0], serial=1, needed=1) for each in range(partitions)))
    with Profile() as profile:
        losses.record(Loss(0, HOLDERS[1], serial=1, needed=1))
        losses.merge(losses.of(1))
        losses.tick()
        rows = losses.status_rows()
    assert [len(row.partitions) for row in rows] == [partitions, 1]
    return sum(entry.callcount for entry in profile.getstats())


@pytest.mark.slow
def test_a_change_or_a_check_does_not_visit_every_partition() -> None:
    few = calls_beside_a_loss_of(16)
    assert calls_beside_a_loss_of(256) < 2 * few
