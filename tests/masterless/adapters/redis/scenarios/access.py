"""Scenarios in which Redis nodes are running but don't serve some or all clients."""

from __future__ import annotations

from masterless.adapters.redis import adapter as redis
from masterless.adapters.redis import reachability
from masterless.adapters.redis.connection import ErrorReply
from tests.masterless.adapters.redis.recorded import play
from tests.masterless.adapters.scenario import Session, scenario


@scenario(discovered=((27501,),), listed=((27501, 27503),))
async def wrong_announced_port(session: Session, seeds: tuple[int, ...]) -> None:
    cluster = play(session, "announced_port_closed", *seeds)
    session.patch.setattr(reachability, "LATE_S", 0)
    await cluster.look(3)


@scenario(script=("SCRIPT KILL",), function=("FUNCTION KILL",))
async def busy_master(session: Session, order: str) -> None:
    cluster = play(session, "filled")
    reason = f"BUSY Redis is busy running a script. You can only call {order} or SHUTDOWN NOSAVE."
    cluster.failing[7803] = ErrorReply(reason)
    for seconds in (0.1, 40):
        await cluster.look(seconds)


@scenario()
async def busy_master_marked_dead(session: Session) -> None:
    cluster = play(session, "filled")
    cluster.failing[7803] = ErrorReply("BUSY Redis is busy running a script. SCRIPT KILL")
    for answers in cluster.answers.values():
        nodes = [line.replace(" slave ", " slave,nofailover ") for line in answers.nodes]
        answers.nodes = [
            line.replace(" master ", " master,fail ") if ":7803@" in line else line
            for line in nodes
        ]
        answers.info["cluster_state"] = "fail"
    await cluster.look(1)


@scenario(
    none=("", "Authentication required."),
    wrong=(":old@", "WRONGPASS invalid username-password pair"),
    user=("watcher:old@", "WRONGPASS invalid username-password pair"),
)
async def different_passwords(session: Session, given: str, error: str) -> None:
    cluster = play(session, "filled")
    cluster.adapter = redis.open_engine("redis", f"{given}127.0.0.1:7801", None)
    cluster.failing[7803] = ErrorReply(error)
    await cluster.look(2)


@scenario(discovered=((27501,),), listed=((27501, 27505),))
async def replica_removed(session: Session, named: tuple[int, ...]) -> None:
    cluster = play(session, "replica_deleted", *named)
    deleted = cluster.answers["127.0.0.1:27505"]
    master = next(k.split()[0] for k in cluster.answers["127.0.0.1:27501"].nodes if "myself" in k)
    before = {place: list(answers.nodes) for place, answers in cluster.answers.items()}
    (alone,) = deleted.nodes
    replica = alone.replace("master -", f"slave {master}")
    for answers in cluster.answers.values():
        answers.nodes.append(replica.replace("myself,", ""))
    deleted.nodes = [*cluster.answers["127.0.0.1:27501"].nodes[:-1], replica]
    deleted.nodes = [line.replace("myself,master", "master") for line in deleted.nodes]
    deleted.info["master_link_status"] = "up"
    await cluster.look(1)
    for place, nodes in before.items():
        cluster.answers[place].nodes = nodes
    await cluster.look(1)


@scenario()
async def clients_lack_permissions(session: Session) -> None:
    cluster = play(session, "filled")
    info = cluster.answers["127.0.0.1:7803"].info

    async def count(answered: int, denied: int, watcher: int = 0) -> None:
        info["cmdstat_get"] = (
            f"calls={answered},usec=1,rejected_calls={denied + 700},failed_calls=0"
        )
        info["cmdstat_config|get"] = f"calls=0,usec=0,rejected_calls={watcher},failed_calls=0"
        info["errorstat_MOVED"] = "count=700"
        info["errorstat_NOPERM"] = f"count={denied + watcher}"
        await cluster.look(0.1)

    await count(50, 40)
    await count(50, 40, watcher=99)
    await count(51, 80, watcher=99)
    await count(51, 95, watcher=99)
    await cluster.look(5)
    await count(60, 95, watcher=99)
    await cluster.look(1)


@scenario()
async def listed_node_in_no_cluster(session: Session) -> None:
    await play(session, "replica_deleted", 27501, 27505).look(1)
