"""Writes that masters of Redis refuse or let wait, and slots that move, as the nodes of clusters answered."""

from __future__ import annotations

import re

import pytest

from tests.tui.engines.redis.recorded import Recorded
from tui.scene import Scene
from tui.screens import home


async def test_a_slot_that_is_stuck_is_mended_at_a_node_that_knows_all_masters(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "forgotten")
    nodes = cluster.answers["127.0.0.1:27122"].nodes
    whom = next(line.split()[0] for line in nodes if ":27123@" in line)
    cluster.answers["127.0.0.1:27122"].nodes = [
        f"{line} [7000->-{whom}]" if "myself" in line else line for line in nodes
    ]
    reasons = str((await cluster.look(4)).reasons)
    assert "redis-cli --cluster fix at r27122 ends it" in reasons


async def test_a_master_that_wants_more_replicas_than_answer_refuses_each_write_to_come(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    cluster.answers["127.0.0.1:7801"].info["min_slaves_good_slaves"] = "1"
    assert (await cluster.look()).fine
    cluster.wanted = "2"
    told = await cluster.look()
    said = "Writes to slots 0-5460 are refused: r7801 has 1 of 2 replicas that must answer (NOREPLICAS)"
    assert told.verdict.startswith(said)


async def test_a_full_master_is_named_on_a_small_screen(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Recorded(monkeypatch, "misconf")
    cluster.answers["127.0.0.1:7803"].info["rdb_last_bgsave_status"] = "ok"
    for answers in cluster.answers.values():
        answers.nodes = [
            line.replace(" 5461-10922", " 0-3000 5461-10922") for line in answers.nodes
        ]
        answers.nodes = [re.sub(r" 0-5460$", " 3001-5460", line) for line in answers.nodes]
    told = await cluster.look(2)
    said = "Writes to slots 0-3000 and 5461-10922 are refused: r7802 is full (OOM)"
    assert told.verdict.startswith(f"{said}, it uses 1.8 MB of 1.0 MB.")
    assert home.paint(Scene(cluster.view, cluster.at), 80, 24).lines()[1].strip().startswith(said)


@pytest.mark.parametrize(
    ("fields", "said"),
    [
        (
            {"aof_enabled": "1", "aof_last_write_status": "err"},
            "Writes to slots 0-5460 are refused: r7801 cannot write its append-only file (MISCONF)",
        ),
        (
            {"min_slaves_good_slaves": "0"},
            "Writes to slots 0-5460 are refused: r7801 has no replica that answers (NOREPLICAS)",
        ),
        (
            {"role": "slave"},
            "Writes to slots 0-5460 are refused: r7801 takes itself for a replica (READONLY)",
        ),
        ({"rdb_last_bgsave_status": "err"}, "r7801 cannot save to its disk: unless told otherwise"),
    ],
)
async def test_writes_that_a_master_refuses_are_told_with_its_error(
    fields: dict[str, str], said: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    cluster.answers["127.0.0.1:7801"].info |= fields
    told = await cluster.look(4)
    assert told.verdict.startswith(said)
    assert told.reasons[0].word == "writes-refused"


@pytest.mark.parametrize(
    "fields",
    [
        {"maxmemory_policy": "volatile-lru", "db0": "keys=9,expires=0"},
        {"maxmemory_policy": "allkeys-lru"},
    ],
)
async def test_a_full_master_refuses_writes_where_its_policy_lets_it_evict_nothing(
    fields: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    info = cluster.answers["127.0.0.1:7801"].info
    info |= {"maxmemory": "1000000", **fields}
    assert "r7801 is full (OOM)" in (await cluster.look()).verdict
    info |= {"db0": "keys=9,expires=4"}
    assert (await cluster.look(0.5)).fine


async def test_who_looks_once_waits_whether_a_master_that_refused_writes_does_so_still(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """One replica is left and two must be there: how many must be this user may not ask."""
    cluster = Recorded(monkeypatch, "filled")
    info = cluster.answers["127.0.0.1:7801"].info
    info |= {"min_slaves_good_slaves": "1", "errorstat_NOREPLICAS": "count=7"}
    assert (await cluster.look()).fine
    assert cluster.unsettled
    info["errorstat_NOREPLICAS"] = "count=9"
    told = await cluster.look(1)
    said = "Writes to slots 0-5460 are refused: r7801 has too few replicas that answer"
    assert told.verdict.startswith(said)
    await cluster.look(1)
    assert not cluster.unsettled


@pytest.mark.parametrize("told_by", ["its clients", "itself"])
async def test_writes_that_a_master_holds_back_are_an_alarm_when_it_lasts(
    told_by: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Recorded(monkeypatch, "paused")
    master = cluster.answers["127.0.0.1:23101"]
    if told_by == "itself":
        master.clients.clear()
        master.info |= {"paused_reason": "client_pause", "paused_actions": "write"}
    assert (await cluster.look()).fine
    assert cluster.unsettled, "a failover does so for a moment"
    told = await cluster.look(3)
    said = "Writes to slots 0-5460 wait: CLIENT PAUSE at r23101"
    assert told.verdict.startswith(f"{said}; CLIENT UNPAUSE there ends it.")
    assert told.reasons[0].word == "writes-refused"
    shown = home.paint(Scene(cluster.view, cluster.at), 80, 24).lines()
    assert said in shown[1]
    assert "Writes go on when the pause ends (CLIENT UNPAUSE)." in "".join(shown)
    master.clients = [line for line in master.clients if "cmd=set" not in line]
    ended = {"paused_actions": "none"} if told_by == "itself" else {}
    master.info |= {"cmdstat_client|unpause": "calls=1", **ended}
    assert (await cluster.look(1)).fine, "BLPOP waits for a key"


async def test_who_looks_once_waits_for_the_next_write_where_a_pause_was_ordered(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "paused")
    master = cluster.answers["127.0.0.1:23101"]
    waiting = master.clients
    master.clients = [line for line in waiting if "cmd=set" not in line]
    assert (await cluster.look()).fine
    assert cluster.unsettled, "a client that gave up may try again"
    await cluster.look(1)
    master.clients = waiting
    told = await cluster.look(2.5)
    assert told.verdict.startswith("Writes to slots 0-5460 wait")
    assert not cluster.unsettled


def open_between(cluster: Recorded) -> None:
    """Slot 7 is on its way from 7801 to 7802, by what both say."""
    ids = {
        line.split()[1][10:14]: line.split()[0] for line in cluster.answers["127.0.0.1:7801"].nodes
    }
    for port, way, other in (("7801", ">", "7802"), ("7802", "<", "7801")):
        answers = cluster.answers[f"127.0.0.1:{port}"]
        answers.nodes = [
            f"{line} [7-{way}-{ids[other]}]" if "myself" in line else line for line in answers.nodes
        ]


async def test_a_reshard_that_runs_is_told_from_one_that_is_stuck(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    open_between(cluster)
    told = await cluster.look()
    assert "Slot 7 is open between r7801 and r7802: no key was seen to move yet" in told.verdict
    assert cluster.unsettled, "`status` looks again"
    for second in range(5):
        cluster.answers["127.0.0.1:7801"].info["cmdstat_migrate"] = f"calls={second}"
        told = await cluster.look(1)
    assert "Slot 7 moves from r7801 to r7802." in told.verdict
    assert (told.agree, told.fine) == (True, True)
    told = await cluster.look(7)
    assert told.verdict.startswith("Slot 7 is stuck between two masters (")
    assert told.reasons[0].word == "move-stuck"


async def test_a_slot_that_was_left_open_at_both_ends_is_stuck_for_who_looks_once(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    open_between(cluster)
    for answers in cluster.answers.values():
        answers.info["cmdstat_migrate"] = "calls=12"
    for _ in range(40):  # `poll_once` looks as long as this
        told = await cluster.look()
        if not cluster.unsettled:
            break
    assert told.reasons[0].word == "move-stuck"


async def test_a_reshard_is_told_also_between_two_slots(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Recorded(monkeypatch, "filled")
    for place, answers in cluster.answers.items():
        if not place.endswith("7803"):  # it has not heard yet
            nodes = [re.sub(r" 0-5460$", " 100-5460", line) for line in answers.nodes]
            answers.nodes = [line.replace(" 5461-10922", " 0-99 5461-10922") for line in nodes]
    told = await cluster.look()
    assert "Slots move from r7801 to r7802." in told.verdict
    assert "another table" not in told.verdict
    assert (told.agree, told.fine) == (True, True)
