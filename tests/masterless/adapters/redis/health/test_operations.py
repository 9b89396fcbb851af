"""Tests of resharding and failovers, during which Redis nodes briefly report different states."""

from __future__ import annotations

import re

import pytest

from cluster.observe.health.verdict import brief_verdict
from cluster.observe.tunnels.tunnel import RouteError
from masterless.adapters.redis import client
from masterless.cli.text.status import status_text
from tests.masterless.adapters.redis.recorded import Recorded
from tests.masterless.adapters.redis.scenarios import outages


def rewrite(cluster: Recorded, pattern: str, replacement: str, *ports: int) -> None:
    """Replace a pattern in the `CLUSTER NODES` output of the nodes on `ports` (default: all)."""
    for address, node in cluster.answers.items():
        if not ports or int(address[-4:]) in ports:
            node.nodes = [re.sub(pattern, replacement, line) for line in node.nodes]


def move_slot(cluster: Recorded, *ports: int) -> None:
    """Make these nodes report that slot 5460 has moved from node r7801 to node r7802."""
    rewrite(cluster, " 0-5460", " 0-5459", *ports)
    rewrite(cluster, " 5461-", " 5460-", *ports)


async def test_resharding_is_an_operation_between_slots(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Recorded(monkeypatch, "filled")
    cluster.answers["127.0.0.1:7802"].info["cmdstat_cluster|setslot"] = "calls=2"
    assert (await cluster.look()).operations == []
    assert cluster.unsettled, "one poll can't show whether the resharding has ended"
    move_slot(cluster)
    assert len((await cluster.look()).operations) == 1
    assert not cluster.unsettled
    cluster.at += 3_000_000
    assert (await cluster.look()).operations == []
    assert not cluster.unsettled


@pytest.mark.parametrize("informed", [(7803,), (7801, 7802)])
async def test_direction_does_not_depend_on_the_order_of_replies(
    monkeypatch: pytest.MonkeyPatch, informed: tuple[int, ...]
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    move_slot(cluster, *informed)
    notices = (await cluster.look()).notices
    assert [n.nodes for n in notices if n.word == "slots-moving"] == [["r7801", "r7802"]]


@pytest.mark.parametrize(
    ("sent", "promoted_at", "received", "is_lost"),
    [
        (231, 0, 0, False),  # The replica restarted from its append-only file.
        (1_000 + 14 * 9_000, 1_000, 0, False),  # The offsets differ only by 14-byte pings.
        (1_000 + 14 * 6, 1_000, 5_000, False),
        (1_231, 1_000, 0, True),
        (231, 0, 5_000, True),
        (1_000 + 14 * 9_000, 1_000, 5_000, True),
    ],
)
async def test_offsets_prove_a_loss_only_if_they_include_writes(
    monkeypatch: pytest.MonkeyPatch, sent: int, promoted_at: int, received: int, is_lost: bool
) -> None:
    cluster = Recorded(monkeypatch, "filled", 7802)
    old = next(n for n in cluster.answers.pop("127.0.0.1:7801").nodes if "myself" in n).split()[0]
    rewrite(cluster, r"(@17801) master (.*) 0-5460", r"\1 master,fail \2")
    rewrite(cluster, r"(@17804 \S*)slave \S+ (\S+ \S+) \d+ (.*)", r"\1master - \2 9 \3 0-5460")
    cluster.answers["127.0.0.1:7804"].info |= {
        "second_repl_offset": str(promoted_at + 1),
        "total_net_repl_input_bytes": str(received),
    }
    cluster.shards = [["nodes", [["id", old, "replication-offset", sent, "health", "fail"]]]]
    reasons = {reason.word: reason for reason in (await cluster.look()).reasons}
    assert ("data-lost" in reasons) == is_lost
    copy, start = reasons["copies-missing"].steps
    assert re.search("copy .*r7801.*appendonlydir and dump.rdb", copy)
    assert start == "start r7801"


async def test_dead_shard_is_followed_by_clusterdown(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Recorded(monkeypatch, "filled", 7802)
    await cluster.look()
    monkeypatch.setattr(client, "INFO_INTERVAL_S", 3_600)
    del cluster.answers["127.0.0.1:7801"], cluster.answers["127.0.0.1:7804"]
    reason = (await cluster.look()).reasons[0]
    assert all(word in reason.cause for word in ("r7801", "r7804", "CLUSTERDOWN"))
    assert "TAKEOVER" in reason.next_step
    rewrite(cluster, r"(@1780[14] \w+)", r"\1,fail")
    for node in cluster.answers.values():
        node.info["cluster_state"] = "fail"
    assert (await cluster.look()).reasons[0].subcode.startswith("cluster-down")
    late = await cluster.adapter.report([], 100_000)
    assert late.findings[0].subcode.startswith("cluster-down"), "late replies resolve nothing"


@pytest.mark.parametrize(
    ("is_hung", "state", "step"), [(0, "dead", "start"), (1, "no reply", "resume")]
)
async def test_failed_replica_has_a_state_and_a_next_step(
    monkeypatch: pytest.MonkeyPatch, is_hung: bool, state: str, step: str
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    await cluster.look()
    del cluster.answers["127.0.0.1:7804"]
    cluster.failing = {7804: TimeoutError()} if is_hung else {}
    rewrite(cluster, "@17804 slave", "@17804 slave,fail")
    result = await cluster.look(0.2)
    assert result.reasons[0].steps[is_hung].startswith(f"{step} r7804")
    assert ("dead" in "".join(reason.text for reason in result.reasons)) != is_hung
    lines = status_text(result)
    assert any(line.startswith(f"r7804  {state} ") and "FAIL by 5" in line for line in lines)
    assert "partition" not in "".join(lines)


@pytest.mark.slow
@pytest.mark.parametrize("variant", ["eligible", "two_dead"])
async def test_narrowest_verdict_starts_with_the_outage(variant: str) -> None:
    seen = await outages.dead_master.last(variant)
    assert "CLUSTERDOWN" in brief_verdict(seen.view, seen.poll.at, 36).text[:36]
    assert "r7002" in brief_verdict(seen.view, seen.poll.at, 64).text[:64]


@pytest.mark.parametrize("reaches_voters", [True, False])
async def test_failover_is_expected_only_if_the_replica_reaches_the_voters(
    monkeypatch: pytest.MonkeyPatch, reaches_voters: bool
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    await cluster.look()
    del cluster.answers["127.0.0.1:7801"]
    if not reaches_voters:
        replica = cluster.answers["127.0.0.1:7804"]
        replica.nodes = [n.replace("@17802 master", "@17802 master,fail?") for n in replica.nodes]
    reason = (await cluster.look(0.2)).reasons[0]
    assert reason.must_start == ([] if reaches_voters else ["r7801"])


@pytest.mark.slow
@pytest.mark.parametrize("master_host", ["127.0.0.1", "127.0.0.9"])
async def test_replica_that_tries_an_old_address_gets_a_step(monkeypatch, master_host) -> None:
    cluster = Recorded(monkeypatch, "linkdown")
    cluster.answers["127.0.0.1:7805"].info["master_host"] = master_host
    step = (await cluster.look(5)).reasons[0].next_step
    assert ("CLUSTER REPLICATE" in step) == (master_host != "127.0.0.1")


@pytest.mark.slow
async def test_blocked_route_is_not_an_outage(monkeypatch) -> None:
    cluster = Recorded(monkeypatch, "filled")
    await cluster.look()
    del cluster.answers["127.0.0.1:7802"]
    cluster.failing = {7802: RouteError("forbidden")}
    result = await cluster.look(8)
    assert ([reason.subcode for reason in result.reasons], result.verified) == ([], False)


@pytest.mark.slow
@pytest.mark.parametrize(("offset", "alarms"), [(900, []), (5, ["replica-behind"])])
async def test_master_shows_the_lag_of_an_unreachable_replica(monkeypatch, offset, alarms) -> None:
    cluster = Recorded(monkeypatch, "filled")
    del cluster.answers["127.0.0.1:7804"]
    cluster.failing = {7804: RouteError("forbidden")}
    entry = f"ip=127.0.0.1,port=7804,state=online,offset={offset},lag=0"
    cluster.answers["127.0.0.1:7801"].info.update(master_repl_offset="900", slave0=entry)
    assert [reason.subcode for reason in (await cluster.look(8)).reasons] == alarms
