"""Tests of the losses in a Redis cluster for which the evidence is weak or indirect."""

from __future__ import annotations

import re

import pytest

from tests.masterless.adapters.redis.recorded import Recorded

pytestmark = pytest.mark.slow
LOST = ["data-lost/fewer-keys-than-peers"]
UNKNOWN = ["began-empty/one-master"]
UNVERIFIED = ["failover-unverified/uncoordinated"]
OLD, NEW = "127.0.0.1:23101", "127.0.0.1:23104"


async def diagnoses(cluster: Recorded, after_s: int = 0) -> list[str]:
    cluster.at += after_s * 1_000_000
    await cluster.look()
    ignored = ("copies-missing", "member-away")
    return [each for each in cluster.observations[-1].diagnoses if not each.startswith(ignored)]


def restarted_cluster(patch: pytest.MonkeyPatch, peer_keys: int) -> Recorded:
    """Return a cluster whose master r7303 has restarted, and has emptied its replica r7304."""
    cluster = Recorded(patch, "restarted_empty")
    for address, answers in cluster.answers.items():
        keys = 0 if address.endswith(("7303", "7304")) else peer_keys
        answers.info["db0"] = f"keys={keys},expires=0"
    cluster.answers["127.0.0.1:7303"].info |= {"sync_partial_err": "1", "second_repl_offset": "-1"}
    return cluster


@pytest.mark.parametrize(
    ("peer_keys", "expected"), [(92, LOST), (12, LOST), (3, UNKNOWN), (0, UNKNOWN)]
)
async def test_empty_restart_is_an_alarm_unless_chance_explains_it(
    monkeypatch, peer_keys, expected
) -> None:
    cluster = restarted_cluster(monkeypatch, peer_keys)
    assert await diagnoses(cluster) == expected
    assert cluster.observations[-1].status.fine == (expected == UNKNOWN)


async def test_master_that_continues_its_replication_stream_has_lost_nothing(monkeypatch) -> None:
    cluster = restarted_cluster(monkeypatch, 92)
    cluster.answers["127.0.0.1:7303"].info |= {"sync_partial_err": "0", "second_repl_offset": "15"}
    assert await diagnoses(cluster) == []


async def test_master_that_was_seen_empty_before_its_restart_has_lost_nothing(monkeypatch) -> None:
    cluster = restarted_cluster(monkeypatch, 92)
    master = cluster.answers["127.0.0.1:7303"].info
    master["uptime_in_seconds"] = "90000"
    assert await diagnoses(cluster) == []
    master |= {"uptime_in_seconds": "1", "run_id": "second"}
    assert await diagnoses(cluster, 2) == []


async def test_second_restart_does_not_clear_an_inferred_loss(monkeypatch) -> None:
    cluster = restarted_cluster(monkeypatch, 92)
    await diagnoses(cluster)
    cluster.answers["127.0.0.1:7303"].info["run_id"] = "second"
    assert await diagnoses(cluster, 2) == LOST


async def test_few_keys_on_a_disconnected_replica_can_be_saved(monkeypatch) -> None:
    cluster = restarted_cluster(monkeypatch, 3)
    replica = cluster.answers["127.0.0.1:7304"].info
    replica |= {"db0": "keys=4,expires=0", "master_link_status": "down"}
    assert await diagnoses(cluster) == ["data-lost/empty-master-replica-has-keys"]


async def test_loss_names_the_replica_that_has_dropped_its_copy(monkeypatch) -> None:
    cluster = Recorded(monkeypatch, "filled")
    await cluster.look()
    replica = cluster.answers["127.0.0.1:7806"]
    cluster.play("emptied")
    cluster.answers["127.0.0.1:7806"] = replica
    assert await diagnoses(cluster) == ["data-lost/replica-has-keys"]
    cluster.play("emptied")
    assert await diagnoses(cluster) == ["data-lost/lost-in-restart"]
    finding = cluster.observations[-1].finding
    assert "r7806" in finding.cause
    assert not finding.next_step


@pytest.fixture
async def cluster(monkeypatch: pytest.MonkeyPatch) -> Recorded:
    """A cluster in which the replica `NEW` is current at its last poll."""
    cluster = Recorded(monkeypatch, "all_filled", 23102)
    stream = {"master_replid": "first", "master_repl_offset": "30000"}
    cluster.answers[OLD].info |= stream | {"connected_slaves": "1"}
    cluster.answers[NEW].info |= stream | {"slave_repl_offset": "30000"}
    await cluster.look(0.3)
    return cluster


def promote(cluster: Recorded, *, is_old_master_dead: bool, offset: int = 30_000) -> None:
    new_id = next(line.split()[0] for line in cluster.answers[NEW].nodes if "myself" in line)
    role = "master,fail -" if is_old_master_dead else f"slave {new_id}"
    for answers in cluster.answers.values():
        nodes = "\n".join(answers.nodes)
        nodes = re.sub(r"(:23101@\d+ \S*)master - (.*) 0-5460", rf"\1{role} \2", nodes)
        nodes = re.sub(r"(:23104@\d+ \S*)slave \S+ (.*)", r"\1master - \2 0-5460", nodes)
        answers.nodes = nodes.splitlines()
    stream = {"master_replid": "second", "master_replid2": "first"}
    cluster.answers[NEW].info |= stream | {"role": "master", "second_repl_offset": f"{offset + 1}"}
    cluster.answers[OLD].info |= {"role": "slave", "master_link_status": "up"}
    if is_old_master_dead:
        del cluster.answers[OLD]


async def test_failover_after_a_crash_might_have_lost_writes(cluster) -> None:
    promote(cluster, is_old_master_dead=True)
    assert await diagnoses(cluster, 3) == UNVERIFIED
    seen = cluster.observations[-1]
    notice = seen.view.adapter_findings[-1]
    assert not notice.alarm
    assert "3.1 s" in notice.impact
    assert notice.impact in seen.status.verdict
    assert await diagnoses(cluster, 301) == []


async def test_failover_to_a_disconnected_replica_is_reported_for_longer(cluster) -> None:
    cluster.answers[OLD].info |= {"connected_slaves": "0", "slave0": ""}
    await cluster.look()
    promote(cluster, is_old_master_dead=True)
    assert await diagnoses(cluster) == ["failover-unverified/replica-absent"]
    assert await diagnoses(cluster, 301) == ["failover-unverified/replica-absent"]


async def test_replica_behind_the_last_polled_offset_has_lost_writes(cluster) -> None:
    promote(cluster, is_old_master_dead=True, offset=29_000)
    assert await diagnoses(cluster) == ["data-lost/unreplicated-writes"]


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"master_replid2": "first"}, []),
        ({"master_replid2": "0"}, UNVERIFIED),  # The former master needed a full sync.
        ({"master_replid2": "first", "run_id": "restarted"}, UNVERIFIED),
    ],
)
async def test_only_a_partial_sync_of_the_same_process_verifies_a_failover(
    cluster, fields, expected
) -> None:
    promote(cluster, is_old_master_dead=False)
    assert await diagnoses(cluster) == []
    cluster.answers[OLD].info |= fields | {"master_replid": "second"}
    assert await diagnoses(cluster, 4) == expected
