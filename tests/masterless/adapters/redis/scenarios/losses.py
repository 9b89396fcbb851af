"""Scenarios in which a Redis cluster loses keys, or is about to."""

from __future__ import annotations

import re

from tests.masterless.adapters.redis.recorded import play
from tests.masterless.adapters.scenario import Session, scenario


@scenario(
    **{
        case: (case,)
        for case in ("restarted_just_now", "restarted_empty", "all_restarted", "all_emptied")
    }
)
async def first_poll(session: Session, case: str) -> None:
    await play(session, case).look()


@scenario()
async def master_restarts_empty(session: Session) -> None:
    cluster = play(session, "filled")
    await cluster.look(2)
    cluster.play("emptied")
    await cluster.look(2)
    cluster.play("filled")  # An operator has restored the keys.
    await cluster.look(2)


@scenario(one=("0-5460",), three=("0-99 200-299 400-5460",))
async def empty_master_with_slot_ranges(session: Session, ranges: str) -> None:
    cluster = play(session, "restarted_just_now")
    for answers in cluster.answers.values():
        nodes = [re.sub(r" 0-5460$", f" {ranges}", line) for line in answers.nodes]
        if " " in ranges:
            nodes = [line.replace(" 5461-10922", " 100-199 300-399 5461-10922") for line in nodes]
        answers.nodes = nodes
    await cluster.look()


@scenario()
async def master_loads_old_file(session: Session) -> None:
    cluster = play(session, "restarted_just_now")
    master = cluster.answers["127.0.0.1:7301"].info
    master.update(db0="keys=582,expires=0,avg_ttl=0", rdb_last_load_keys_loaded="582")
    await cluster.look()
    # The replica has completed a full sync, and has lost its own keys.
    cluster.answers["127.0.0.1:7305"].info["master_link_status"] = "up"
    await cluster.look(3)


@scenario()
async def replica_outlasts_empty_master(session: Session) -> None:
    cluster = play(session, "filled")
    await cluster.look(2)
    kept = cluster.answers["127.0.0.1:7806"]
    cluster.play("emptied")
    cluster.answers["127.0.0.1:7806"] = kept
    await cluster.look()
    cluster.play("emptied")  # The replica has completed a full sync, and has lost its own keys.
    await cluster.look()


@scenario()
async def all_masters_restart_empty(session: Session) -> None:
    cluster = play(session, "all_filled")
    await cluster.look(2)
    cluster.play("all_restarted")
    await cluster.look()
    cluster.play("all_emptied")
    await cluster.look(2)
    for port in (23101, 23104):
        # An operator has restored the keys.
        cluster.answers[f"127.0.0.1:{port}"].info["db0"] = "keys=1005,expires=0"
    await cluster.look(2)


@scenario(half=(506,), nearly_all=(980,))
async def replica_takes_over_with_fewer_keys(session: Session, kept: int) -> None:
    cluster = play(session, "all_filled", 23102)
    successor = cluster.answers["127.0.0.1:23104"].info
    successor["db0"] = f"keys={kept},expires=0"
    await cluster.look(2)
    del cluster.answers["127.0.0.1:23101"]
    for answers in cluster.answers.values():
        nodes = "\n".join(answers.nodes)
        nodes = re.sub(r"(:23101@\d+) master (.*) 0-5460", r"\1 master,fail \2", nodes)
        nodes = re.sub(r"(:23104@\d+ \S*)slave \S+ (.*)", r"\1master - \2 0-5460", nodes)
        answers.nodes = nodes.splitlines()
    await cluster.look(3)
    successor["db0"] = "keys=1005,expires=0"
    await cluster.look(1)


@scenario(behind=(40_000,), in_sync=(0,))
async def replica_took_over_behind(session: Session, ahead: int) -> None:
    cluster = play(session, "all_filled", 23102)
    del cluster.answers["127.0.0.1:23101"]
    old = next(
        line.split()[0] for line in cluster.answers["127.0.0.1:23102"].nodes if ":23101@" in line
    )
    for answers in cluster.answers.values():
        nodes = "\n".join(answers.nodes)
        nodes = re.sub(r"(:23101@\d+) master (.*) 0-5460", r"\1 master,fail \2", nodes)
        nodes = re.sub(
            r"(:23104@\d+ \S*)slave \S+ \d+ (\d+|NOW\S*) \d+ (.*)",
            r"\1master - 0 \2 9 \3 0-5460",
            nodes,
        )
        answers.nodes = nodes.splitlines()
    cluster.answers["127.0.0.1:23104"].info["second_repl_offset"] = "30001"
    node = ["id", old, "replication-offset", 30_000 + ahead, "health", "fail"]
    cluster.shards = [["slots", [], "nodes", [node]]]
    await cluster.look()
    if ahead:
        successor = next(
            n.split()[0] for n in cluster.answers["127.0.0.1:23102"].nodes if ":23104@" in n
        )
        for answers in cluster.answers.values():
            answers.nodes = [
                n.replace("master,fail -", f"slave {successor}") for n in answers.nodes
            ]
        await cluster.look(1)


@scenario(both=((69_301, 67_877),), one=((32_000, 67_877),), neither=((50_863, 50_229),))
async def two_replicas_took_over_behind(session: Session, sent: tuple[int, int]) -> None:
    cluster = play(session, "two_took_over_behind")
    nodes = [line.split() for line in cluster.answers["127.0.0.1:25101"].nodes]
    ids = [words[0] for port in (25102, 25103) for words in nodes if f":{port}@" in words[1]]
    cluster.shards = [
        ["slots", [], "nodes", [["id", old, "replication-offset", offset, "health", "fail"]]]
        for old, offset in zip(ids, sent, strict=True)
    ]
    await cluster.look()


@scenario(many=(1005, False), few=(3, False), new_cluster=(1005, True))
async def one_master_keeps_its_keys(session: Session, kept: int, made: bool) -> None:
    cluster = play(session, "all_emptied")
    for port in (23101, 23104):
        info = cluster.answers[f"127.0.0.1:{port}"].info
        info |= {"db0": f"keys={kept},expires=0", "rdb_last_load_keys_loaded": str(kept)}
    for answers in cluster.answers.values():
        answers.info |= {"total_net_repl_input_bytes": "0", "uptime_in_seconds": "9"}
        if made:
            answers.info["cmdstat_cluster|addslots"] = "calls=1"
    await cluster.look(2)
    # Clients have written new keys since the restart.
    cluster.answers["127.0.0.1:23102"].info["db0"] = "keys=22,expires=0"
    cluster.answers["127.0.0.1:23105"].info["db0"] = "keys=22,expires=0"
    await cluster.look(2)


@scenario()
async def master_ignores_snapshot(session: Session) -> None:
    cluster = play(session, "unread_dump")
    info = cluster.answers["127.0.0.1:29242"].info
    info |= {"run_id": "before", "db0": "keys=1003,expires=0", "aof_enabled": "0"}
    await cluster.look(2)
    cluster.play("unread_dump")
    await cluster.look(2)
    cluster.answers["127.0.0.1:29242"].info["rdb_saves"] = "1"
    await cluster.look(2)


@scenario()
async def cluster_never_held_keys(session: Session) -> None:
    cluster = play(session, "all_emptied")
    for answers in cluster.answers.values():
        # 1,064 bytes are only three full syncs of an empty master, so they must not count as
        # evidence of lost keys.
        answers.info["total_net_repl_input_bytes"] = "1064"
        answers.info["cmdstat_cluster|nodes"] = "calls=1"
    await cluster.look(2)
    for answers in cluster.answers.values():
        # This counter shows that the cluster was created after the nodes started.
        answers.info["cmdstat_cluster|addslots"] = "calls=1"
    await cluster.look(2)


@scenario()
async def master_restarts_twice(session: Session) -> None:
    cluster = play(session, "filled")
    await cluster.look(2)
    cluster.play("emptied")
    master = cluster.answers["127.0.0.1:7803"].info
    master["db0"] = "keys=40,expires=0"
    await cluster.look(2)
    del master["db0"]
    master["run_id"] = "another"
    await cluster.look(2)


@scenario()
async def new_writes_after_loss(session: Session) -> None:
    cluster = play(session, "filled")
    await cluster.look(2)
    cluster.play("emptied")
    await cluster.look(2)
    cluster.answers["127.0.0.1:7803"].info["db0"] = "keys=40,expires=0"
    await cluster.look(60)
