"""Tests of the replicas and consistency levels on which Cassandra's predictions rest."""

from contextlib import AsyncExitStack

import pytest

pytest.importorskip("cassandra")

from tests.tui.engines.cassandra.scenarios import LOCAL, N1, N2, N3, N4, N7, SETTINGS, rows, start
from tests.tui.engines.scenario import Session
from tui.engines.cassandra.delivery import DeliveryTracker
from tui.engines.cassandra.evidence import collect_health_evidence
from tui.status.state.requirements import fault_tolerance, replicas_in_state


@pytest.fixture
async def session(monkeypatch):
    async with AsyncExitStack() as cleanup:
        yield Session(monkeypatch, cleanup)


async def test_a_node_with_pending_hints_is_behind(session: Session) -> None:
    await start(session, "hints-paused").look(5)
    behind = replicas_in_state(session.observations[-1].poll.evidence, "behind")
    assert [each.node for each in behind] == [N7]


async def test_simple_strategy_needs_its_whole_quorum_in_one_data_centre(session: Session) -> None:
    cluster = start(session, "healthy")
    for row in (*rows(cluster, "system.peers_v2", peer=N4), *cluster.nodes[N4][LOCAL]):
        row["data_center"] = "remote"
    for row in rows(cluster, "system_schema.keyspaces", keyspace_name="shop"):
        row["replication"] = {"class": "SimpleStrategy", "replication_factor": "4"}
    await cluster.look()
    status = session.observations[-1].status
    assert (status.fine, status.single_points_of_failure) == (True, [N1, N2, N3])


async def test_the_default_role_logs_in_at_quorum(session: Session) -> None:
    cluster = start(session, "healthy")
    for row in rows(cluster, "system_schema.keyspaces", keyspace_name="system_auth"):
        row["replication"] = {"class": "SimpleStrategy", "replication_factor": "2"}
    for tables in cluster.nodes.values():
        tables[SETTINGS].append({"name": "auth_read_consistency_level", "value": "ONE"})
    await cluster.look()
    for user, is_fragile in (("monitor", False), ("cassandra", True)):
        evidence = collect_health_evidence(cluster._adapter._state, DeliveryTracker(), user)
        assert bool(fault_tolerance(evidence).single_points) == is_fragile
