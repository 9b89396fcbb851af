"""Tests that the recovery of a trial includes the writes that only former owners have."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.protocol.effects import DropRecord, PutRecord
from cluster.protocol.store.misplaced import MisplacedCopies
from cluster.sim.faults import node_names
from cluster.sim.invariants.base import SIM, InvariantBrokenError
from cluster.sim.options import options_from_seed
from cluster.sim.trial import Trial

pytestmark = pytest.mark.slow


def trial_with_writes_on_former_owners() -> Trial:
    options = options_from_seed(1, "calm", SECOND, 6, rooms=0)
    options = replace(options, replicas=3, read_quorum=2, write_quorum=2, partitions=1, clients=2)
    bounds = replace(SIM, converged_within_us=15 * SECOND)
    trial = Trial(options, bounds)
    cluster, world = trial.cluster, trial.world
    trial.faults.start_initial_nodes(node_names(6))
    cluster.wait(cluster.has_converged, 30 * SECOND, "the cluster forms")
    trial.clients.start()
    cluster.run(SECOND)
    trial.clients.stop()
    cluster.run(2 * SECOND)

    # The records move to the other disks, as if those nodes had served with a ring of their own.
    (owners,) = cluster.node("n1").placement.ring.owners
    keys = [key.encode() for key in trial.history.changes]
    puts = tuple(PutRecord(0, key, world.host(owners[0]).disk.record(0, key)) for key in keys)
    drops = tuple(DropRecord(0, key) for key in keys)
    for name in cluster.expected:
        world.kill(name)
        disk = world.host(name).disk
        for tables in (disk.durable, disk._visible):
            tables.apply(drops if name in owners else puts)
    for name in cluster.expected:
        world.start(name)
    return trial


def test_final_reads_wait_for_the_writes_of_former_owners() -> None:
    trial = trial_with_writes_on_former_owners()
    trial.liveness.verify()
    assert trial.liveness.took["equal"] > 0


def test_recovery_fails_if_former_owners_keep_their_writes(monkeypatch: pytest.MonkeyPatch) -> None:
    trial = trial_with_writes_on_former_owners()
    monkeypatch.setattr(MisplacedCopies, "partitions_to_compare_with", lambda _self, _owner: [])
    with pytest.raises(InvariantBrokenError) as failure:
        trial.liveness.verify()
    assert failure.value.code == "recovery-late"
