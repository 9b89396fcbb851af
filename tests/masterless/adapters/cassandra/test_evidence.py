"""Tests of the replicas and consistency levels on which Cassandra's predictions rest."""

from types import SimpleNamespace

import pytest

pytest.importorskip("cassandra")

from cluster.observe.state.requirements import fault_tolerance, replicas_in_state
from masterless.adapters.cassandra.client import TOPOLOGY_US
from masterless.adapters.cassandra.delivery import DeliveryTracker
from masterless.adapters.cassandra.evidence import collect_health_evidence
from masterless.adapters.cassandra.recovery import RepairTracker
from masterless.adapters.cassandra.replies import StreamRow
from masterless.adapters.cassandra.state import REMINDER_US
from masterless.cli.text.status_report import predict_outage
from tests.masterless.adapters.cassandra.recorded import THREAD_POOLS
from tests.masterless.adapters.cassandra.scenarios import (
    HINTS,
    INBOUND,
    LOCAL,
    N1,
    N2,
    N3,
    N4,
    N7,
    SETTINGS,
    STREAMS,
    ago,
    rows,
    start,
)
from tests.masterless.adapters.scenario import Session


@pytest.mark.slow
async def test_a_node_with_pending_hints_is_behind(session: Session) -> None:
    await start(session, "hints-paused").look(5)
    behind = replicas_in_state(session.observations[-1].poll.evidence, "behind")
    assert [each.node for each in behind] == [N7]


async def test_no_service_is_promised_while_every_node_has_missed_writes(session: Session) -> None:
    cluster = start(session, "healthy")
    pending = {"files": 1, "oldest": ago(cluster, 0), "status": "UP"}
    port = cluster.nodes[N1][LOCAL][0]["broadcast_port"]
    for name, tables in cluster.nodes.items():
        peers = cluster.nodes.keys() - {name}
        tables[HINTS] = [pending | {"address": peer, "port": port} for peer in sorted(peers)]
    await cluster.look(5)
    notices = {each.word: each for each in session.observations[-1].status.notices}
    assert len(notices["replica-recovering"].nodes) == len(cluster.nodes)
    assert notices["nodes-serve"].subcode == "no-service"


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


@pytest.mark.parametrize(
    ("crashed", "after_s", "repairs"), [(N1, 20, [N2]), (N1, 60, []), (N3, 20, [])]
)
def test_stalled_replica_needs_a_repair_if_its_coordinator_crashes(crashed, after_s, repairs):
    tracker = RepairTracker()
    stalled = SimpleNamespace(senders=lambda _receiver, _state: [N1])
    tracker.track_unwritten_hints(SimpleNamespace(reports=[N2], down=(), at=0), stalled)
    later = SimpleNamespace(reports=[N2], down=[crashed], at=after_s * 1_000_000)
    tracker.track_unwritten_hints(later, DeliveryTracker())
    assert [each.finding.nodes[0] for each in tracker.check_pending_repairs(later)] == repairs


@pytest.mark.parametrize("has_grant", [True, False])
async def test_delivery_of_the_last_hint_file_is_not_healthy(session: Session, has_grant) -> None:
    cluster = start(session, "healthy")
    cluster.nodes[N3][THREAD_POOLS] = [{"active_tasks": 1}]
    if not has_grant:
        cluster.errors[THREAD_POOLS] = 0x2100, "no permission"
    await cluster.look()
    status = session.observations[-1].status
    assert [check.nodes for check in status.unverified] == ([[N1, N2, N4]] if has_grant else [])
    assert any(THREAD_POOLS in text for text in status.assumptions) != has_grant


@pytest.mark.slow
@pytest.mark.parametrize("period_s", [3, 4, 1_000])
async def test_status_waits_for_the_next_drops_of_a_node_with_hints(session: Session, period_s):
    cluster = start(session, "hints-paused")
    for second in range(10):
        cluster.nodes[N7][INBOUND] = [{"expired_count": 7 + second // period_s}]
        seen = await cluster.look()
        if not seen.poll.unsettled:
            break
    subcodes = [finding.subcode for finding in seen.poll.findings]
    assert not seen.poll.unsettled
    assert ("messages-dropped" in subcodes) == (period_s < 5)


async def replicate_shop(cluster, factor: int):
    """Change the replication of a keyspace, and return the state after the next read of the schema."""
    for row in rows(cluster, "system_schema.keyspaces", keyspace_name="shop"):
        row["replication"] = {"class": "SimpleStrategy", "replication_factor": str(factor)}
    cluster.at += TOPOLOGY_US
    return await cluster.look(2)


@pytest.mark.slow
async def test_raised_replication_needs_a_repair_of_each_new_replica(session: Session) -> None:
    cluster = start(session, "healthy")
    assert (await replicate_shop(cluster, 1)).status.verdict.startswith("Healthy")
    raised = await replicate_shop(cluster, 3)
    raised.expect("recovery-progress/repair-due", f"{N1} {N2} {N3} {N4}", "repair --full shop")
    assert "repair" in raised.status.verdict
    assert predict_outage(raised.view, cluster.at, [N1]).outcome == "unknown"

    repair = dict.fromkeys(StreamRow.__struct_fields__) | {
        "operation": "Repair",
        "status": "success",
    }
    cluster.nodes[N1][STREAMS] = [repair | {"last_updated_at": ago(cluster, 60)}]
    cluster.nodes[N2][STREAMS] = [repair | {"last_updated_at": ago(cluster, -1)}]
    assert (await cluster.look(2)).finding.nodes == (N1, N3, N4)
    cluster.at += REMINDER_US
    assert (await cluster.look(2)).status.verdict.startswith("Healthy")


@pytest.mark.slow
async def test_lowered_replication_needs_no_repair(session: Session) -> None:
    cluster = start(session, "healthy")
    await replicate_shop(cluster, 3)
    seen = [await replicate_shop(cluster, factor) for factor in (1, 2, 1)]
    assert ["recovery-progress/repair-due" in each.diagnoses for each in seen] == [
        False,
        True,
        False,
    ]
