"""Scenarios in which Redis masters reject or pause writes, or move slots."""

from __future__ import annotations

import re

from tests.masterless.adapters.redis.recorded import Recorded, play
from tests.masterless.adapters.scenario import Session, scenario


def open_between(cluster: Recorded) -> None:
    """Make nodes 7801 and 7802 both report that slot 7 is migrating from 7801 to 7802."""
    ids = {
        line.split()[1][10:14]: line.split()[0] for line in cluster.answers["127.0.0.1:7801"].nodes
    }
    for port, way, other in (("7801", ">", "7802"), ("7802", "<", "7801")):
        answers = cluster.answers[f"127.0.0.1:{port}"]
        answers.nodes = [
            f"{line} [7-{way}-{ids[other]}]" if "myself" in line else line for line in answers.nodes
        ]


@scenario()
async def stuck_slot_with_forgotten_master(session: Session) -> None:
    cluster = play(session, "forgotten")
    nodes = cluster.answers["127.0.0.1:27122"].nodes
    whom = next(line.split()[0] for line in nodes if ":27123@" in line)
    cluster.answers["127.0.0.1:27122"].nodes = [
        f"{line} [7000->-{whom}]" if "myself" in line else line for line in nodes
    ]
    await cluster.look(4)


@scenario()
async def too_few_replicas(session: Session) -> None:
    cluster = play(session, "filled")
    cluster.answers["127.0.0.1:7801"].info["min_slaves_good_slaves"] = "1"
    await cluster.look()
    cluster.wanted = "2"
    await cluster.look()


@scenario()
async def two_shards_lack_replicas(session: Session) -> None:
    cluster = play(session, "filled")
    await cluster.look()
    cluster.failing[7804] = TimeoutError()
    del cluster.answers["127.0.0.1:7806"]
    for port in (7801, 7803):
        cluster.answers[f"127.0.0.1:{port}"].info["min_slaves_good_slaves"] = "0"
    await cluster.look(1)


@scenario()
async def full_master(session: Session) -> None:
    cluster = play(session, "misconf")
    cluster.answers["127.0.0.1:7803"].info["rdb_last_bgsave_status"] = "ok"
    for answers in cluster.answers.values():
        answers.nodes = [
            line.replace(" 5461-10922", " 0-3000 5461-10922") for line in answers.nodes
        ]
        answers.nodes = [re.sub(r" 0-5460$", " 3001-5460", line) for line in answers.nodes]
    await cluster.look(2)


@scenario(
    aof=({"aof_enabled": "1", "aof_last_write_status": "err"},),
    no_replica=({"min_slaves_good_slaves": "0"},),
    readonly=({"role": "slave"},),
    save=({"rdb_last_bgsave_status": "err"},),
)
async def master_rejects_writes(session: Session, fields: dict[str, str]) -> None:
    cluster = play(session, "filled")
    cluster.answers["127.0.0.1:7801"].info |= fields
    await cluster.look(4)


@scenario(
    volatile=({"maxmemory_policy": "volatile-lru", "db0": "keys=9,expires=0"},),
    allkeys=({"maxmemory_policy": "allkeys-lru"},),
)
async def eviction_policy(session: Session, fields: dict[str, str]) -> None:
    cluster = play(session, "filled")
    info = cluster.answers["127.0.0.1:7801"].info
    info |= {"maxmemory": "1000000", **fields}
    await cluster.look()
    info |= {"db0": "keys=9,expires=4"}
    await cluster.look(0.5)


@scenario()
async def rejected_writes_are_counted(session: Session) -> None:
    cluster = play(session, "filled")
    info = cluster.answers["127.0.0.1:7801"].info
    info |= {"min_slaves_good_slaves": "1", "errorstat_NOREPLICAS": "count=7"}
    await cluster.look()
    info["errorstat_NOREPLICAS"] = "count=9"
    await cluster.look(1)
    await cluster.look(1)


@scenario(client_list=("its clients",), info=("itself",))
async def client_pause(session: Session, told_by: str) -> None:
    cluster = play(session, "paused")
    master = cluster.answers["127.0.0.1:23101"]
    if told_by == "itself":
        master.clients.clear()
        master.info |= {"paused_reason": "client_pause", "paused_actions": "write"}
    await cluster.look()
    await cluster.look(3)
    master.clients = [line for line in master.clients if "cmd=set" not in line]
    ended = {"paused_actions": "none"} if told_by == "itself" else {}
    master.info |= {"cmdstat_client|unpause": "calls=1", **ended}
    await cluster.look(1)


@scenario()
async def write_retried_during_pause(session: Session) -> None:
    cluster = play(session, "paused")
    master = cluster.answers["127.0.0.1:23101"]
    waiting = master.clients
    master.clients = [line for line in waiting if "cmd=set" not in line]
    await cluster.look()
    await cluster.look(1)
    master.clients = waiting
    await cluster.look(2.5)


@scenario()
async def reshard_stalls(session: Session) -> None:
    cluster = play(session, "filled")
    open_between(cluster)
    await cluster.look()
    for second in range(5):
        cluster.answers["127.0.0.1:7801"].info["cmdstat_migrate"] = f"calls={second}"
        await cluster.look(1)
    await cluster.look(7)


@scenario()
async def reshard_between_slots(session: Session) -> None:
    cluster = play(session, "filled")
    for place, answers in cluster.answers.items():
        if not place.endswith("7803"):  # Node 7803 hasn't learned of the new owner yet.
            nodes = [re.sub(r" 0-5460$", " 100-5460", line) for line in answers.nodes]
            answers.nodes = [line.replace(" 5461-10922", " 0-99 5461-10922") for line in nodes]
    await cluster.look()
