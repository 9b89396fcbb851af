"""Tests of the evidence that the Redis adapter collects before it reports a cluster as healthy, of
replies that it doesn't recognize, and of the advice that depends on them.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import combinations

import pytest

from cluster.observe.polling.poll import Poll
from masterless.adapters.redis.pause_probe import KEY_PREFIX
from masterless.cli.text.status_report import predict_outage
from tests.masterless.adapters.redis.recorded import Recorded, read_case
from tests.masterless.adapters.redis.scenarios import outages

SHARDS = {7801: 7804, 7802: 7805, 7803: 7806}
"""The port of each master's replica, by the master's port, in `cases/filled.txt`."""
Change = Callable[[Recorded], object]


def info(*ports: int, **fields: str) -> Change:
    return lambda cluster: [cluster.answers[f"127.0.0.1:{p}"].info.update(fields) for p in ports]


def view(port: int, old: str, new: str) -> Change:
    def change(cluster: Recorded) -> None:
        node = cluster.answers[f"127.0.0.1:{port}"]
        node.nodes = [line.replace(old, new) for line in node.nodes]

    return change


def deny(*ports: int, subject: str = "run the 'set' command") -> Change:
    def change(cluster: Recorded) -> None:
        for port in ports:
            cluster.answers[
                f"127.0.0.1:{port}"
            ].dry_run = f"This user has no permissions to {subject}"

    return change


async def poll_after(patch: pytest.MonkeyPatch, *changes: Change, seconds: float = 0.1) -> Poll:
    cluster = Recorded(patch, "filled")
    for change in changes:
        change(cluster)
    await cluster.look(seconds)
    return cluster.observations[-1].poll


def fails_without(poll: Poll, *ports: int) -> set[str]:
    """Return the kinds of availability requirements that would no longer be met if the nodes on
    these ports stopped.
    """
    assert poll.evidence is not None
    stopped = {f"r{port}" for port in ports}
    return {r.kind for r in poll.evidence.requirements if len({*r.nodes} - stopped) < r.needed}


async def test_only_a_whole_shard_or_two_masters_are_fatal(monkeypatch: pytest.MonkeyPatch) -> None:
    poll = await poll_after(monkeypatch)
    assert not poll.skipped_checks
    pairs = combinations(range(7801, 7807), 2)
    assert {pair: kinds for pair in pairs if (kinds := fails_without(poll, *pair))} == {
        **{shard: {"data"} for shard in SHARDS.items()},
        **{masters: {"quorum"} for masters in combinations(SHARDS, 2)},
    }


NEVER_SYNCED = {"master_link_status": "down", "master_link_down_since_seconds": "-1"}
WEAKNESSES: dict[str, tuple[Change, set[int]]] = {
    "nofailover": (view(7804, "myself,slave", "myself,slave,nofailover"), {7801}),
    "never synced": (info(7804, **NEVER_SYNCED), {7801}),
    "too few votes": (view(7804, "@17802 master", "@17802 master,fail?"), {7801}),
    "full replica": (info(7804, maxmemory="1"), {7801}),
    "read-only user on a replica": (deny(7804), {7801}),
    "paused replica": (info(7804, paused_actions="write"), {7801}),
    "minimum on a replica": (info(7804, min_slaves_good_slaves="0"), {7801}),
    "minimum on a master": (info(7801, min_slaves_good_slaves="1"), {7804}),
    "minimum on both": (
        lambda c: (info(7801, min_slaves_good_slaves="1")(c), info(7804, min_slaves_good_slaves="0")(c)),
        {7801, 7804},
    ),
    "full sync": (info(7804, master_sync_in_progress="1", **NEVER_SYNCED), {7801, 7804}),
    "delayed sync": (info(7804, uptime_in_seconds="1", **NEVER_SYNCED), {7801, 7804}),
    "long delay of a sync": (
        lambda c: (info(7804, **NEVER_SYNCED)(c), info(7801, slave0="ip=x,port=7804,state=wait_bgsave")(c)),
        {7801, 7804},
    ),
    "atomic migration": (info(7801, 7802, cluster_slot_migration_active_tasks="1"), {7801, 7802}),
    "one end of a migration": (info(7803, mem_cluster_slot_import="9"), {7803}),
}  # fmt: skip


@pytest.mark.parametrize("case", WEAKNESSES)
async def test_nodes_that_must_not_stop(monkeypatch: pytest.MonkeyPatch, case: str) -> None:
    change, needed = WEAKNESSES[case]
    poll = await poll_after(monkeypatch, change)
    assert {port for port in range(7801, 7807) if fails_without(poll, port)} == needed


UNKNOWN: dict[str, Change] = {
    "flag": view(7804, "myself,slave", "myself,slave,draining"),
    "link state": view(7804, " 2 connected", " 2 throttled"),
    "slot": view(7804, "5461-10922", "5461-10922 [7-?-x]"),
    "line": lambda cluster: cluster.answers["127.0.0.1:7804"].nodes.append("something new"),
    "Redis version": info(7804, redis_version="9.0.0"),
    "Valkey version": info(7804, valkey_version="10.0.0"),
    "other product": info(7804, dragonfly_version="df-v1.30"),
    "old copy": info(7804, master_link_status="down", master_link_down_since_seconds="9"),
}


@pytest.mark.parametrize("case", UNKNOWN)
async def test_unknown_reply_is_a_skipped_check(monkeypatch: pytest.MonkeyPatch, case: str) -> None:
    poll = await poll_after(monkeypatch, UNKNOWN[case])
    assert [check.nodes for check in poll.skipped_checks] == [("r7804",)]


@pytest.mark.parametrize(
    ("port", "field"),
    [
        (7804, "aof_last_write_status"),
        (7804, "rdb_last_bgsave_status"),
        (7801, "aof_last_bgrewrite_status"),
    ],
)
async def test_disk_error_is_an_alarm(
    monkeypatch: pytest.MonkeyPatch, port: int, field: str
) -> None:
    poll = await poll_after(monkeypatch, info(port, aof_enabled="1", **{field: "err"}))
    assert [(f.subcode, f.nodes, f.alarm) for f in poll.findings] == [
        ("disk-error", (f"r{port}",), True)
    ]


async def test_recent_problem_is_pending(monkeypatch: pytest.MonkeyPatch) -> None:
    poll = await poll_after(monkeypatch, info(7801, paused_actions="write"))
    assert (poll.findings, [finding.code for finding in poll.pending]) == ((), ["writes-refused"])


async def test_master_that_responds_is_not_to_be_started(monkeypatch: pytest.MonkeyPatch) -> None:
    peers = (7802, 7803, 7804, 7805, 7806)
    poll = await poll_after(
        monkeypatch,
        *(view(port, "@17801 master", "@17801 master,fail") for port in peers),
        info(7801, *peers, cluster_state="fail"),
        info(7804, **NEVER_SYNCED),
    )
    assert (poll.findings[0].nodes, poll.findings[0].must_start) == (("r7801",), ())
    assert poll.findings[0].subcode.endswith("check-bus")


@pytest.mark.slow
async def test_fix_is_withheld_while_a_master_is_absent(monkeypatch: pytest.MonkeyPatch) -> None:
    poll = await poll_after(
        monkeypatch,
        view(7801, "0-5460", "0-5460 [7->-5b3952a9c461c49f33cf1a6a05ae4fa7c2e36de7]"),
        lambda cluster: cluster.answers.pop("127.0.0.1:7803"),
        seconds=3.2,
    )
    (step,) = (finding.next_step for finding in poll.findings if finding.code == "move-stuck")
    assert step.startswith("reach r7803 first")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("variant", "wait"), [("eligible", "election"), ("dead_replica", "restart")]
)
async def test_election_is_awaited_only_with_a_live_replica(variant: str, wait: str) -> None:
    seen = await outages.dead_master.last(variant)
    (incident,) = (each for each in seen.status.incidents if each.subject == "r7002")
    assert incident.stage("promoted").wait_code == wait


async def test_master_without_replicas_awaits_its_restart(monkeypatch: pytest.MonkeyPatch) -> None:
    ids = {letter: letter * 40 for letter in "abcd"}
    text = outages.FAILOVER.format(**ids, flags="", third="", ago=6_000)
    cluster = Recorded(monkeypatch, "\n".join(n for n in text.splitlines() if "slave" not in n))
    (incident,) = (e for e in (await cluster.look(0.3)).incidents if e.subject == "r7002")
    assert incident.stage("promoted").wait_code == "restart"


async def test_listed_node_outside_the_cluster_is_unverified(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "filled", 7801, 7899)
    own = f"{'e' * 40} :7899@17899 myself,master - 0 0 0 connected"
    cluster.answers |= read_case(f"[7899]\n{own}\nstate fail\n")
    result = await cluster.look()
    assert [reason.subcode for reason in result.reasons] == ["not-in-cluster"]
    assert len(result.skipped_checks) == 1


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (deny(7801), [("acl-differs", ("r7801",))]),
        (deny(*range(7801, 7807)), []),
        (deny(7801, subject=f"access the '{KEY_PREFIX}' key"), []),
    ],
)
async def test_only_differing_write_permissions_are_an_alarm(monkeypatch, change, expected) -> None:
    poll = await poll_after(monkeypatch, change)
    assert [(f.subcode, f.nodes) for f in poll.findings] == expected
    assert not poll.skipped_checks


@pytest.mark.parametrize("endpoint", ["?", "", "127.0.0.1"])
async def test_master_without_an_endpoint_is_an_alarm(monkeypatch, endpoint: str) -> None:
    cluster = Recorded(monkeypatch, "filled")
    id_ = next(n[:40] for n in cluster.answers["127.0.0.1:7801"].nodes if "myself" in n)
    cluster.shards = [["nodes", [["id", id_, "endpoint", endpoint, "replication-offset", 0]]]]
    assert [r.subcode for r in (await cluster.look()).reasons] == ["no-endpoint"] * (
        endpoint == "?"
    )


async def test_prediction_names_the_settings(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Recorded(monkeypatch, "filled")
    WEAKNESSES["nofailover"][0](cluster)
    await cluster.look()
    cause, effect = predict_outage(cluster.view, cluster.at, ["r7801"]).failures[0].notes
    assert "cluster-replica-no-failover" in cause
    assert "cluster-require-full-coverage" in effect
