"""Tests of the evidence that the CouchDB adapter collects before it reports a cluster as healthy,
and of the replies that it must not treat as normal.
"""

from __future__ import annotations

import pytest

from cluster.observe.health.findings import assess_health
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Requirement
from masterless.adapters.couchdb.recovery import CATCH_UP
from masterless.adapters.couchdb.shard_maps import Placement, subranges_by_range
from masterless.cli.text.status_report import predict_outage
from tests.masterless.adapters.couchdb.fake import (
    C1,
    C2,
    C3,
    C4,
    C5,
    RECORDED,
    FakeCluster,
    shard_map,
)
from tests.masterless.adapters.couchdb.inspector import (
    Inspector,
    alarms,
    inspecting,
    next_step,
    stages,
)
from tests.masterless.adapters.scenario import Observation

pytestmark = pytest.mark.slow

FIRST_RANGE = "00000000-1fffffff"
WHOLE, LOW, HIGH = "00000000-ffffffff", "00000000-7fffffff", "80000000-ffffffff"
JOB = {"id": "001-a", "source": f"shards/{FIRST_RANGE}/quiz.1798300056"}


def requirements(seen: Observation, kind: str) -> list[Requirement]:
    assert seen.poll.evidence is not None
    return [each for each in seen.poll.evidence.requirements if each.kind == kind]


async def test_each_database_needs_a_quorum_of_usable_copies(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.put(shard_map("_users", {WHOLE: [C1]}))
    cluster.nodes[C3].status = "maintenance_mode"
    await cluster.kill(C4)
    seen = await inspector.settled()
    assert seen.poll.evidence is not None
    assert seen.poll.evidence.members == (C1, C2, C3, C4)
    assert [(r.nodes, r.needed) for r in requirements(seen, "data")] == [
        ((C1, C2), n) for n in (1, 2)
    ]
    (users,) = requirements(seen, "system-data")
    assert users.ring is not None
    assert ("_users" in users.subject, users.needed, users.ring.members) == (True, 1, (C1,))


async def test_splits_and_catch_ups_are_operations(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.nodes[C2].splits = [JOB | {"job_state": "running"}]
    cluster.nodes[C3].splits = [JOB | {"job_state": "completed"}]
    cluster.nodes[C4].documents[FIRST_RANGE] = 3
    seen = await inspector.finds("catching-up")
    assert [(r.nodes, r.needed) for r in requirements(seen, "operation")] == [
        ((C2,), 1),
        ((C1, C2, C3, C4), 4),
    ]
    assert "disk space" in next_step(seen)


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("version", "4.0.0"),
        ("status", "draining"),
        ("splits", [JOB | {"job_state": "paused"}]),
        ("splits", [{"id": 7}]),
        ("responses", {"/_config/": (403, {"error": "forbidden"})}),
        ("responses", {"shards%2F": (200, {"update_seq": 8})}),
    ],
)
async def test_unknown_reply_is_unverified(
    cluster: FakeCluster, inspector: Inspector, field: str, value: object
) -> None:
    setattr(cluster.nodes[C2], field, value)
    seen = await inspector.settled()
    assert (alarms(seen), [check.nodes for check in seen.poll.skipped_checks]) == ([], [(C2,)])


async def test_newer_minor_version_is_verified_and_gets_a_notice(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.nodes[C2].version = "3.40.0"
    seen = await inspector.finds("members", "newer-minor")
    assert (alarms(seen), seen.poll.skipped_checks) == ([], ())


async def test_old_version_is_named(cluster: FakeCluster, inspector: Inspector) -> None:
    cluster.nodes[C1].version = "2.3.1"
    assert "3.0 or later" in str((await inspector.poll()).failure)


@pytest.mark.parametrize(
    ("path", "subcode"),
    [
        ("shards%2F", "copy-unreadable"),
        ("56/_changes", "copy-unreadable"),
        ("/_local/_dbs", "member-errors"),
    ],
)
async def test_error_about_a_nodes_own_data_is_an_alarm(
    cluster: FakeCluster, inspector: Inspector, path: str, subcode: str
) -> None:
    cluster.put(shard_map("quiz", {WHOLE: [C1, C2, C3, C4]}, shard_suffix=[*b".56"]))
    cluster.nodes[C2].responses[path] = 500, {"error": "file_corruption", "reason": "bad checksum"}
    seen = await inspector.settled()
    assert (alarms(seen), seen.finding.clients_served) == ([subcode], False)
    assert (seen.finding.nodes, "bad checksum" in seen.finding.cause) == ((C2,), True)
    cluster.nodes[C2].responses.clear()
    await inspector.finds()


@pytest.mark.parametrize("ending", [b"", b"HTTP/1.1 500 Internal Server Error\r\n\r\n"])
async def test_response_that_breaks_off_is_blamed_on_the_shard(
    cluster: FakeCluster, inspector: Inspector, ending: bytes
) -> None:
    cluster.put(shard_map("quiz", {WHOLE: [C1, C2, C3, C4]}, shard_suffix=[*b".56"]))
    beginning = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n{\r\n"
    cluster.nodes[C2].responses["56/_changes"] = 200, beginning + ending
    seen = await inspector.settled()
    assert (alarms(seen), seen.finding.nodes) == (["copy-unreadable"], (C2,))


async def test_file_that_is_smaller_than_its_data_is_not_verified_by_an_unknown_response(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    sizes = {"active": 9_142, "file": 4_100}
    cluster.nodes[C2].responses["shards%2F"] = 200, RECORDED["copy"] | {"sizes": sizes}
    seen = await inspector.settled()
    assert [check.nodes for check in seen.poll.skipped_checks] == [(C2,)]
    assert any("limit=1" in request for request in cluster.nodes[C2].requests)


async def test_failed_split_is_an_alarm(cluster: FakeCluster, inspector: Inspector) -> None:
    cluster.nodes[C2].splits = [JOB | {"job_state": "failed", "state_info": {"reason": "enospc"}}]
    seen = await inspector.finds("split-failed")
    seen.expect("move-stuck/split-failed", C2, "quiz", "enospc", "/_reshard/jobs/001-a")


async def test_full_disk_is_found_without_another_copy(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.put(shard_map("quiz", {WHOLE: [C2]}))
    # This override also applies to the request for the shard's changes, which therefore fails. The
    # adapter must still report the write failure.
    cluster.nodes[C2].responses["shards%2F"] = 200, RECORDED["copy"] | {"sizes": {"file": 40_960}}
    seen = await inspector.finds("no-writable-copy", "write-failed", "idle-member")
    seen.expect("writes-refused/no-writable-copy", C2, "quiz", "disk space")
    assert "space-short/write-failed" in seen.diagnoses
    assert C2 not in requirements(seen, "data")[0].nodes
    cluster.nodes[C2].responses.clear()
    await inspector.finds("idle-member")


async def test_failing_writes_come_before_the_faults_of_single_copies(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.put(shard_map("quiz", {LOW: [C1, C2, C3], HIGH: [C2, C3, C4]}))
    cluster.nodes[C1].is_disk_full = True
    cluster.nodes[C2].responses["shards%2F"] = 500, {"error": "noproc", "reason": "no process"}
    seen = await inspector.until(
        lambda seen: not seen.poll.unsettled and "space-short/write-failed" in seen.diagnoses
    )
    assert "writes-refused/no-writable-copy" not in seen.diagnoses
    for node, extent in ((C3, "Some"), (C4, "All")):
        cluster.nodes[node].is_disk_full = True
        seen = await inspector.until(
            lambda seen, node=node: any(
                finding.subcode == "no-writable-copy" and node in finding.nodes
                for finding in seen.poll.findings
            )
        )
        report = assess_health(seen.view, seen.poll.at)
        first = report.entries[0].finding
        assert (report.state, first.subcode) == ("UNAVAILABLE", "no-writable-copy")
        assert first.impact == f"{extent} writes to database quiz fail"
        assert first.next_step


async def test_copies_that_were_split_on_one_node_are_counted_but_never_confirmed(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.put(shard_map("quiz", {WHOLE: [C1, C2, C3], LOW: [C4], HIGH: [C4]}))
    node = cluster.nodes[C4]
    node.documents = {LOW: 0, HIGH: 2}
    (await inspector.finds("catching-up")).expect("copies-missing/catching-up", C4, "5 documents")
    node.documents[LOW] = 5
    assert len((await inspector.finds()).poll.skipped_checks) == 1
    node.status = "maintenance_mode"
    await inspector.advises("split the remaining copies of quiz")
    assert {stages(seen, C4)[CATCH_UP] for seen in await inspector.after_rounds()} == {"waiting"}
    cluster.put(shard_map("quiz", dict.fromkeys((LOW, HIGH), (C1, C2, C3, C4)), _rev="3-a"))
    await inspector.advises("wait")
    node.documents.clear()
    await inspector.advises("maintenance_mode to false")


def test_node_with_part_of_a_range_is_not_compared() -> None:
    placement = Placement(((LOW, (C2, C3)), (WHOLE, (C1,)), (HIGH, (C2, C4))))
    assert subranges_by_range(placement) == {WHOLE: {C1: (WHOLE,), C2: (LOW, HIGH)}}


@pytest.mark.parametrize("section", ["admins", "chttpd_auth"])
async def test_omitted_setup_steps_are_notices(cluster: FakeCluster, section: str) -> None:
    async with inspecting(cluster.address()) as inspector:
        seen = await inspector.settled()
    assert seen.diagnoses == ["setup-incomplete/system-database-missing"]
    assert ("_users" in seen.finding.cause, seen.status.fine) == (True, True)
    for name in ("_users", "_replicator"):
        cluster.put(RECORDED["shard_map"] | {"_id": name})
    cluster.nodes[C2].config[section] = {"secret": "confidential"}
    async with inspecting(cluster.address()) as inspector:
        seen = await inspector.settled()
    assert seen.diagnoses == ["setup-incomplete/sessions-differ"]
    assert (section in seen.finding.cause, "confidential" in repr(seen.poll)) == (True, False)


@pytest.mark.parametrize("placement", ["a:2", "a:2,nowhere:1", "a", "old:1"])
async def test_placement_needs_a_member_in_each_zone(
    cluster: FakeCluster, inspector: Inspector, placement: str
) -> None:
    documents = [{}, {"zone": "a"}, {"zone": "old", "decom": True}]
    cluster.nodes[C2].config["cluster"] = {"placement": placement}
    cluster.nodes[C2].responses["_nodes/"] = 200, {"rows": [{"doc": each} for each in documents]}
    assert alarms(await inspector.settled()) == ["placement-invalid"] * (placement != "a:2")


async def test_prediction_takes_short_names_and_shows_the_logins(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    for name in ("_replicator", "_users"):
        cluster.put(shard_map(name, {WHOLE: [C1]}))
    seen = await inspector.settled()
    result = predict_outage(seen.view, seen.poll.at, ["c1", "127.0.0.11"])
    assert (result.nodes, ["_users" in f.subject for f in result.failures]) == ([C1], [True])
    with pytest.raises(ValueError, match="c1@127"):
        predict_outage(seen.view, seen.poll.at, ["c"])


async def test_dead_member_on_a_shared_host_explains_a_silent_address(cluster: FakeCluster) -> None:
    for node in cluster.nodes.values():
        node.members.add(NodeId("c5@127.0.0.11"))
    async with inspecting(cluster.address(C1, C2, C3, C4, C5)) as inspector:
        seen = await inspector.settled()
    assert alarms(seen) == ["idle-member-down"]
    assert predict_outage(seen.view, seen.poll.at, ["127.0.0.11"]).nodes == [C1, "c5@127.0.0.11"]


async def test_copy_that_stores_no_new_writes_does_not_count_for_the_quorum(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    lagging, *others = RECORDED["shard_map"]["by_range"][FIRST_RANGE]
    cluster.nodes[lagging].documents[FIRST_RANGE] = 3
    seen = await inspector.finds("catching-up")
    assert predict_outage(seen.view, seen.poll.at, others[:1]).outcome == "unknown"
    for name in others:
        cluster.nodes[name].documents[FIRST_RANGE] = 20
    seen = await inspector.finds("copies-behind")
    prediction = predict_outage(seen.view, seen.poll.at, others[:1])
    assert (prediction.outcome, prediction.failures[0].remaining) == ("fails", others[1:])


async def test_other_address_is_reported_only_while_the_node_is_disconnected(
    cluster: FakeCluster, inspector: Inspector, monkeypatch: pytest.MonkeyPatch
) -> None:
    translated = {C4.partition("@")[2]: "127.0.0.99"}
    monkeypatch.setattr(
        "masterless.adapters.couchdb.adapter.reached_ip", lambda _, ip: translated.get(ip)
    )
    assert (await inspector.settled()).status.fine
    cluster.split(C4)
    seen = await inspector.until(lambda seen: "not-connected" in alarms(seen))
    assert any("127.0.0.99" in reason.cause for reason in seen.status.reasons)
    assert {finding.nodes for finding in seen.poll.findings if finding.alarm} == {(C4,)}
    assert "restore the old one" in next_step(seen)
