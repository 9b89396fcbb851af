"""Scenarios in which nodes of a Redis cluster fail or disagree."""

from __future__ import annotations

import re
from collections.abc import Iterable

from masterless.adapters.redis import adapter as redis
from masterless.adapters.redis.connection import ErrorReply
from tests.masterless.adapters.redis.recorded import Recorded, others_answer, play, read_case
from tests.masterless.adapters.scenario import Session, scenario

FAILOVER = """\
[7001]
{a} 127.0.0.1:7001@17001 myself,master - 0 NOW 1 connected 0-5460
{b} 127.0.0.1:7002@17002 master,fail - NOW-{ago} NOW-{ago} 2 disconnected 5461-10922
{c} 127.0.0.1:7003@17003 master{third} - 0 NOW-{ago} 3 connected 10923-16383
{d} 127.0.0.1:7004@17004 slave{flags} {b} 0 NOW 2 connected
state fail
"""


UNEVEN = """\
[7001]
{a} 127.0.0.1:7001@17001 myself,master - 0 NOW 1 connected 0-8191
{b} 127.0.0.1:7002@17002 master - 0 NOW 2 connected 8192-16383
{c} 127.0.0.1:7003@17003 slave{flags} {a} 0 NOW 1 connected
{d} 127.0.0.1:7004@17004 slave {a} 0 NOW 1 connected
"""


RECORDINGS = (
    "aux_fields", "disagree", "empty_ip_of_failed", "flushed", "forgotten", "hostname", "linkdown",
    "loading", "lost_appendonlydir", "minority_master", "misconf", "moved_away", "nat", "no_slots",
    "reset_master", "restarted_unsaved", "stale_own_address", "three_owners", "threedead",
    "two_noaddr_masters", "uncovered", "unread_dump", "valkey_moving",
)  # fmt: skip


@scenario(**{case: (case,) for case in RECORDINGS})
async def recording(session: Session, case: str) -> None:
    await play(session, case).look(4)


@scenario()
async def promoted_replica_dead(session: Session) -> None:
    await play(session, "heir_dead", 7301).look(2)


@scenario()
async def masters_died_together(session: Session) -> None:
    """Simulate several dead masters. One of them, r27506, is a former replica that was promoted
    before it died, which makes the order of the failures hard to infer.
    """
    await play(session, "swapped_pairs").look(1)


@scenario()
async def replica_copied_new_node(session: Session) -> None:
    await play(session, "emptied_by_lost_address").look(2)


@scenario(
    eligible=("", "", 6_000),
    nofailover=(",nofailover", "", 6_000),
    dead_replica=(",fail", "", 6_000),
    overdue=("", "", 90_000),
    two_dead=("", ",fail", 6_000),
)
async def dead_master(session: Session, flags: str, third: str, ago: int) -> None:
    ids = {letter: letter * 40 for letter in "abcd"}
    cluster = play(session, FAILOVER.format(**ids, flags=flags, third=third, ago=ago))
    others_answer(
        cluster, *([] if third else [7003]), *([] if "fail" in flags.split(",") else [7004])
    )
    await cluster.look()
    await cluster.look(2)


@scenario()
async def replica_may_not_lead(session: Session) -> None:
    ids = {letter: letter * 40 for letter in "abcd"}
    text = FAILOVER.format(**ids, flags=",nofailover", third="", ago=6_000)
    cluster = play(session, text)
    others_answer(cluster, 7003, 7004)
    cluster.answers["127.0.0.1:7004"].info["db0"] = "keys=900,expires=0"
    await cluster.look()


@scenario(replica=(7004,), master=(7002,))
async def dead_shard_with_hung_process(session: Session, hanging: int) -> None:
    ids = {letter: letter * 40 for letter in "abcd"}
    text = FAILOVER.format(**ids, flags=",fail", third="", ago=6_000)
    cluster = play(session, text)
    others_answer(cluster, 7003)
    cluster.failing[hanging] = TimeoutError()
    await cluster.look(2)


@scenario()
async def master_without_replica(session: Session) -> None:
    ids = {letter: letter * 40 for letter in "abcd"}
    cluster = play(session, UNEVEN.format(**ids, flags=""))
    others_answer(cluster, 7002, 7003, 7004)
    await cluster.look()


@scenario()
async def master_stops(session: Session) -> None:
    cluster = play(session, "filled")
    await cluster.look(1)
    del cluster.answers["127.0.0.1:7803"]
    await cluster.look()


@scenario(
    loading=(ErrorReply("LOADING Redis is loading the dataset in memory"),),
    hung=(TimeoutError(),),
    max_clients=(ErrorReply("max number of clients reached"),),
    password=(ErrorReply("WRONGPASS invalid username-password pair"),),
)
async def master_fails(session: Session, error: Exception) -> None:
    cluster = play(session, "filled")
    cluster.failing[7803] = error
    await cluster.look(2)


@scenario()
async def master_lacks_own_slots(session: Session) -> None:
    cluster = play(session, "filled")
    master = cluster.answers["127.0.0.1:7802"]
    master.nodes = [line.replace(" 5461-10922", " 5461-5999 6003-10922") for line in master.nodes]
    master.info["cluster_state"] = "fail"
    await cluster.look(3)


@scenario(full_coverage=("yes",), partial_coverage=("no",))
async def forgotten_master(session: Session, covered: str) -> None:
    cluster = play(session, "forgotten")
    # With `cluster-require-full-coverage no`, the node still serves the other slots.
    if covered == "no":
        cluster.answers["127.0.0.1:27121"].info["cluster_state"] = "ok"
    await cluster.look(4)
    # Afterwards, only a replica of another master still knows the forgotten master.
    for port in (27123, 27126):
        del cluster.answers[f"127.0.0.1:{port}"]
    await cluster.look(4)


@scenario()
async def dead_master_without_snapshot(session: Session) -> None:
    cluster = play(session, "dead_unsaved")
    await cluster.look(4)
    cluster.answers["127.0.0.1:27181"].info["rdb_saves"] = "1"
    await cluster.look(1)


@scenario()
async def dead_master_loads_data(session: Session) -> None:
    cluster = play(session, "dead_unsaved")
    cluster.failing[27182] = ErrorReply("LOADING Redis is loading the dataset in memory")
    await cluster.look(4)


@scenario()
async def one_master_recovers_late(session: Session) -> None:
    cluster = play(session, "restarted_unsaved")
    for answers in cluster.answers.values():
        answers.info["cluster_state"] = "fail"
    await cluster.look(2)
    for port in (27142, 27143):
        cluster.answers[f"127.0.0.1:{port}"].info["cluster_state"] = "ok"
    await cluster.look()


@scenario()
async def reset_master_with_full_replica(session: Session) -> None:
    cluster = play(session, "reset_master")
    cluster.answers["127.0.0.1:27126"].info["db0"] = "keys=992,expires=0"
    await cluster.look(4)


@scenario()
async def unknown_address(session: Session) -> None:
    cluster = play(session, "filled", 7801, 7899)
    await cluster.look()
    cluster = play(session, "filled", 7801, 7899)
    del cluster.answers["127.0.0.1:7803"]
    await cluster.look(2)


@scenario()
async def two_clusters(session: Session) -> None:
    cluster = play(session, "filled", 7801, 23101)
    cluster.answers |= read_case("all_filled")
    await cluster.look(4)


@scenario()
async def long_host_names(session: Session) -> None:
    cluster = play(session, "disagree")
    for answers in cluster.answers.values():
        answers.nodes = [
            re.sub(
                r"127.0.0.1:780(\d)@\d+",
                r"10.0.0.\1:6379@16379,shop-\1.shop.prod.svc.example.com",
                line,
            )
            for line in answers.nodes
        ]
    cluster.answers = {f"10.0.0.{place[-1]}:6379": a for place, a in cluster.answers.items()}
    cluster.adapter = redis.open_engine("redis", "10.0.0.1:6379", None)
    await cluster.look(4)


@scenario()
async def master_stopped_before_first_poll(session: Session) -> None:
    cluster = play(session, "filled", 7803, 7801)
    del cluster.answers["127.0.0.1:7803"]
    await cluster.look()


@scenario()
async def stopped_master_without_replica(session: Session) -> None:
    ids = {letter: letter * 40 for letter in "abcd"}
    cluster = play(session, UNEVEN.format(**ids, flags=""))
    others_answer(cluster, 7003, 7004)
    await cluster.look()


@scenario()
async def replica_stopped_before_first_poll(session: Session) -> None:
    cluster = play(session, "filled")
    del cluster.answers["127.0.0.1:7806"]
    await cluster.look()


@scenario()
async def replica_stops(session: Session) -> None:
    cluster = play(session, "filled")
    await cluster.look(2)
    del cluster.answers["127.0.0.1:7806"]
    await cluster.look()


@scenario()
async def dead_master_with_stopped_replica(session: Session) -> None:
    ids = {letter: letter * 40 for letter in "abcd"}
    text = FAILOVER.format(**ids, flags="", third="", ago=6_000)
    cluster = play(session, text)
    others_answer(cluster, 7003)
    await cluster.look()


@scenario(idle=("0",), syncing=("1",))
async def replica_rejected_by_master(session: Session, syncing: str) -> None:
    cluster = play(session, "linkdown")
    cluster.failing[7802] = ErrorReply("NOPERM this user has no permissions")
    replica = cluster.answers["127.0.0.1:7805"].info
    replica |= {"master_sync_in_progress": syncing, "master_sync_read_bytes": "0"}
    await cluster.look()
    await cluster.look(3.5)
    replica |= {"master_link_status": "up", "master_sync_in_progress": "0"}
    cluster.failing.clear()
    await cluster.look(2)


@scenario()
async def two_dead_masters(session: Session) -> None:
    cluster = play(session, "two_masters_killed")
    await cluster.look(2)
    for port in (29105, 29106):
        del cluster.answers[f"127.0.0.1:{port}"].info["db0"]
    await cluster.look(2)


@scenario(r4=((4,),), r5=((5,),), r4_r5=((4, 5),), r5_r6=((5, 6),), r4_r5_r6=((4, 5, 6),))
async def only_replicas_respond(session: Session, alive: tuple[int, ...]) -> None:
    cluster = play(session, "two_masters_killed", *(29100 + n for n in alive))
    cluster.answers = {
        place: answers for place, answers in cluster.answers.items() if int(place[-1]) in alive
    }
    for answers in cluster.answers.values():
        answers.nodes = [re.sub(r" master - ", " master,fail? - ", line) for line in answers.nodes]
    await cluster.look(2)


@scenario(promoted=("4711",), never_replicas=("-1",))
async def all_replicas_promoted(session: Session, offset: str) -> None:
    lines = [
        f"{n}-0 127.0.0.1:700{n}@1700{n} master,fail - NOW-90000 NOW-91000 {n} disconnected"
        for n in (1, 2, 3)
    ]
    ranges = ("0-5460", "5461-10922", "10923-16383")
    lines += [
        f"{n}-0 127.0.0.1:700{n}@1700{n} master - 0 NOW {n} connected {slots}"
        for n, slots in zip((4, 5, 6), ranges, strict=True)
    ]
    lines = [re.sub(r"^(\d+)-0", lambda found: found[1][0] * 40, line) for line in lines]
    lines[3] = lines[3].replace(" master", " myself,master")
    text = "\n".join(["[7004]", *lines, f"info second_repl_offset:{offset}"])
    cluster = play(session, text)
    others_answer(cluster, 7005, 7006)
    await cluster.look()


@scenario()
async def hung_master_turns_out_paused(session: Session) -> None:
    cluster = play(session, "filled")
    cluster.failing[7803] = TimeoutError()
    await cluster.look(4)
    cluster.paused.add(7803)
    await cluster.look(2)


@scenario()
async def hung_master_recovers(session: Session) -> None:
    cluster = play(session, "filled")
    cluster.failing[7803] = TimeoutError()
    await cluster.look(2)
    cluster.failing.clear()
    await cluster.look(1)


@scenario()
async def two_masters_stop(session: Session) -> None:
    cluster = play(session, "filled")
    for port, replica in ((7802, 7805), (7803, 7806)):
        del cluster.answers[f"127.0.0.1:{port}"]
        cluster.answers[f"127.0.0.1:{replica}"].info |= {
            "master_link_status": "down",
            "master_link_down_since_seconds": "7",
        }
    await cluster.look()


@scenario(
    unknown=("nobody",), from_earlier_poll=("an earlier look",), from_replica=("its replica",)
)
async def new_node_at_master_address(session: Session, told_by: str) -> None:
    cluster = play(session, "paused_replica_of_lost_address", 23603)
    if told_by != "its replica":
        cluster.failing[23606] = TimeoutError()
    lost = {name: each.nodes for name, each in cluster.answers.items()}
    if told_by == "an earlier look":
        for each in cluster.answers.values():
            each.nodes = [
                line.replace(":0@0 master,noaddr", "127.0.0.1:23602@23622 master")
                for line in each.nodes
            ]
        await cluster.look()
        for name, nodes in lost.items():
            cluster.answers[name].nodes = nodes
    if told_by == "its replica":
        others_answer(cluster, 23606)
        cluster.answers["127.0.0.1:23606"].info |= {
            "role": "slave",
            "master_host": "127.0.0.1",
            "master_port": "23602",
            "master_link_status": "down",
            "master_link_down_since_seconds": "4",
        }
    await cluster.look(2)


def leave_pings_unanswered(cluster: Recorded, port: int, observers: Iterable[int]) -> None:
    """Make the `observers` report that the node on `port` hasn't answered a ping for 19 seconds."""
    pattern = rf"(:{port}@\d+ \S+ \S+) \S+ \S+"
    for observer in observers:
        answers = cluster.answers[f"127.0.0.1:{observer}"]
        answers.nodes = [re.sub(pattern, r"\1 NOW-19000 NOW-21000", line) for line in answers.nodes]


@scenario()
async def blocked_bus_port(session: Session) -> None:
    """Block the incoming bus traffic of a master, whose own pings keep it alive."""
    cluster = play(session, "filled")
    leave_pings_unanswered(cluster, 7802, (7801, 7803, 7804, 7805, 7806))
    await cluster.look(2)


@scenario()
async def unfinished_creation(session: Session) -> None:
    nodes = (7001, "a", "0-5460"), (7002, "b", "5461-10922"), (7003, "c", "10923-16383")
    case = "".join(
        f"[{port}]\n{letter * 40} :{port}@1{port} myself,master - 0 0 1 connected {slots}\nstate fail\n"
        for port, letter, slots in nodes
    )
    await play(session, case, 7001, 7002, 7003).look(4)


@scenario(forgotten=("",), relearned=("slave,fail - NOW-9000 0 0",))
async def half_forgotten_replica(session: Session, entry: str) -> None:
    """Forget a dead spare replica on all nodes but one. The others have `entry` for it."""
    cluster = play(session, "filled")
    master = next(line for line in cluster.answers["127.0.0.1:7801"].nodes if "myself" in line)
    original = f"slave,fail {master[:40]} NOW-80000 NOW-81000 1"
    for address, answers in cluster.answers.items():
        if fields := original if address.endswith("7806") else entry:
            answers.nodes.append(f"{'e' * 40} 127.0.0.1:7807@17807 {fields} disconnected")
    await cluster.look(1)


@scenario()
async def slow_master(session: Session) -> None:
    cluster = play(session, "filled")
    await cluster.look(2)
    (slow,) = (e for e in cluster.adapter.poller.endpoints if e.address.endswith("7802"))
    slow.response_times_s.extend([1.1, 1.1, 1.1])
    await cluster.look()
