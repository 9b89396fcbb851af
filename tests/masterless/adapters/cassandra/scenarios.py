"""Recorded states of a real cluster, and variations of them. Node N is named 127.0.0.1N.

`test_real` records the cases in `FOUR_NODES`. The cases in `TWO_DCS` come from a cluster that also has
nodes 5, 6 and 7 in dc2, and in which node 8 joins and leaves. `cql.read_tables` recorded them.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any

from masterless.adapters.cassandra import client
from masterless.adapters.cassandra.connection import Connection
from tests.masterless.adapters.cassandra.recorded import GOSSIP, INBOUND, Recorded, read_case
from tests.masterless.adapters.scenario import Session, scenario

N1, N2, N3, N4, N5, N6, N7, N8 = (f"127.0.0.1{number}" for number in range(1, 9))
LOCAL, SETTINGS, OUTBOUND = (
    "system.local",
    "system_views.settings",
    "system_views.internode_outbound",
)
HINTS, STREAMS = "system_views.pending_hints", "system_views.streaming"


def start(session: Session, case: str) -> Recorded:
    cluster = Recorded(session.patch, case)
    cluster.observations = session.observations
    session.cleanup.push_async_callback(cluster.close)
    return cluster


def rows(cluster: Recorded, table: str, **values: str) -> Iterator[dict[str, Any]]:
    """Yield each row whose columns have the given values, from the replies of all nodes."""
    for tables in cluster.nodes.values():
        yield from (row for row in tables[table] if values.items() <= row.items())


def ago(cluster: Recorded, seconds: int) -> str:
    return datetime.fromtimestamp(cluster.at / 1e6 - seconds, UTC).isoformat()


def set_replication(cluster: Recorded, **factors: str) -> None:
    for row in rows(cluster, "system_schema.keyspaces", keyspace_name="shop"):
        row["replication"] = {"class": "NetworkTopologyStrategy", **factors}


FOUR_NODES = ("healthy", "killed", "two-down", "isolated", "replacing", "replaced")
TWO_DCS = {
    "two-dcs": 0, "window-passed": 0, "hints-paused": 600, "handoff-off": 0, "joining": 0,
    "join-paused": 0, "join-idle": 300, "join-failed": 0, "stream-stalled": 300,
    "decommission-failed": 0,
}  # fmt: skip
"""Seconds of virtual time to advance for each recorded case, so that the adapter's time limits
expire.
"""


@scenario(**{case: (case,) for case in (*FOUR_NODES, *TWO_DCS)})
async def recorded(session: Session, case: str) -> None:
    cluster = start(session, case)
    cluster.at += TWO_DCS.get(case, 0) * 1_000_000
    await cluster.look(8)


def crash(cluster: Recorded, name: str) -> None:
    del cluster.nodes[name]
    cluster.stop_heartbeat(name, *cluster.nodes)


@scenario()
async def failure_while_watching(session: Session) -> None:
    """Simulate a crash of node 4. After a long delay, node 1 marks it as down, followed by the
    other nodes.
    """
    cluster = start(session, "healthy")
    await cluster.look(3)
    crash(cluster, N4)
    await cluster.look(2)
    await cluster.look(2)
    await cluster.look(15)
    cluster.push("DOWN", N4, N1)
    await cluster.look()
    cluster.push("DOWN", N4)
    await cluster.look(2)
    cluster.at += 4 * 3_600_000_000
    await cluster.look()
    cluster.load("healthy")
    cluster.push("UP", N4)
    await cluster.look(3)


@scenario()
async def split_while_watching(session: Session) -> None:
    """Simulate a network partition that isolates node 1 and that no failure detector has noticed
    yet, followed by a crash of node 3.
    """
    cluster = start(session, "healthy")
    await cluster.look(3)
    isolate(cluster, N1)
    await cluster.look(5)
    await cluster.look(3)
    crash(cluster, N3)
    await cluster.look(2)
    await cluster.look(3)


@scenario()
async def recent_split(session: Session) -> None:
    cluster = start(session, "healthy")
    isolate(cluster, N1)
    cluster.at += 8_000_000
    await cluster.look(8)


@scenario()
async def slow_gossip_between_survivors(session: Session) -> None:
    cluster = start(session, "healthy")
    await cluster.look(3)
    crash(cluster, N1)
    crash(cluster, N3)
    cluster.stop_heartbeat(N2, N4)
    await cluster.look(10)


@scenario()
async def hints_for_a_node_that_just_crashed(session: Session) -> None:
    cluster = start(session, "hints-paused")
    await cluster.look(5)
    crash(cluster, N7)
    await cluster.look(5)


def isolate(cluster: Recorded, name: str) -> None:
    for other in cluster.nodes.keys() - {name}:
        cluster.stop_heartbeat(name, other)
        cluster.stop_heartbeat(other, name)


@scenario(starting=(0,), disabled=(600,))
async def client_port_closed(session: Session, uptime_s: int) -> None:
    cluster = start(session, "healthy")
    del cluster.nodes[N4]
    for row in rows(cluster, GOSSIP, address=N4):
        row["generation"] = cluster.at // 1_000_000 - uptime_s
    await cluster.look(10)


@scenario()
async def replacement_before_the_token_maps_change(session: Session) -> None:
    cluster = start(session, "replacing")
    status = next(rows(cluster, GOSSIP, address=N4))["status_with_port"]
    for row in rows(cluster, GOSSIP, address=N5):
        row["status_with_port"] = status
    await cluster.look(5)


@scenario()
async def replacement(session: Session) -> None:
    """Node 5 connects to node 1, joins in place of node 4, and is then repaired."""
    cluster = start(session, "replacing")
    for tables in cluster.nodes.values():
        tables[GOSSIP] = [row for row in tables[GOSSIP] if row["address"] != N5]
        tables[STREAMS] = []
    await cluster.look(5)
    cluster.load("replacing")
    cluster.nodes[N1][HINTS] = [
        read_case("window-passed")["nodes"][N5][HINTS][0]
        | {"address": N4, "oldest": ago(cluster, 0)}
    ]
    await cluster.look(5)
    stale = next(rows(cluster, GOSSIP, address=N4))
    cluster.load("replaced")
    repairs = {name: tables[STREAMS] for name, tables in cluster.nodes.items()}
    for tables in cluster.nodes.values():
        tables[STREAMS] = []
    cluster.nodes[N5][GOSSIP] = [
        *(r for r in cluster.nodes[N5][GOSSIP] if r["address"] != N4),
        stale,
    ]
    await cluster.look(20)
    (row, *_) = (row for streams in repairs.values() for row in streams)
    cluster.nodes[N5][STREAMS] = [
        row | {"operation": "Repair", "status": "success", "last_updated_at": ago(cluster, 0)}
    ]
    await cluster.look()


@scenario(
    misspelled=({"DC1": "3"},),
    five=({"dc1": "5"},),
    single=({"dc1": "1"},),
    transient=({"dc1": "3/1"},),
)
async def replication(session: Session, factors: dict[str, str]) -> None:
    cluster = start(session, "healthy")
    set_replication(cluster, **factors)
    await cluster.look(2)


@scenario()
async def different_tokens(session: Session) -> None:
    cluster = start(session, "healthy")
    next(row for row in cluster.nodes[N2]["system.peers_v2"] if row["peer"] == N3)["tokens"].pop()
    await cluster.look(6)


@scenario()
async def handoff_disabled_during_outage(session: Session) -> None:
    cluster = start(session, "killed")
    for row in cluster.nodes[N2]["system_views.settings"]:
        row["value"] = "false" if row["name"] == "hinted_handoff_enabled" else row["value"]
    await cluster.look(5)
    cluster.load("healthy")
    await cluster.look(35)
    cluster.at += 3_600_000_000
    await cluster.look(2)


@scenario()
async def joining_node_fails(session: Session) -> None:
    """Simulate a node that fails while joining. Its peers send no STATUS_CHANGE event, because the
    node doesn't accept clients yet.
    """
    cluster = start(session, "joining")
    await cluster.look(5)
    cluster.stop_heartbeat(N8, *cluster.nodes)
    await cluster.look(12)


@scenario()
async def join_with_a_failed_stream(session: Session) -> None:
    cluster = start(session, "joining")
    for row in rows(cluster, STREAMS, status="start"):
        row["status"] = "failure"
    await cluster.look()


@scenario()
async def minimal_permissions(session: Session) -> None:
    cluster = start(session, "healthy")
    for view in (
        "internode_inbound",
        "internode_outbound",
        "pending_hints",
        "streaming",
        "settings",
    ):
        cluster.errors[f"system_views.{view}"] = 0x2100, "User monitor has no SELECT permission"
    await cluster.look(2)


@scenario(
    optional=(HINTS, 0x2100, "User monitor has no SELECT permission"),
    required=(GOSSIP, 0x2100, "User monitor has no SELECT permission"),
    missing_table=(GOSSIP, 0x2200, "table gossip_info does not exist"),
    no_auth_quorum=(
        "login",
        0x0100,
        "Unable to perform authentication: Cannot achieve consistency level LOCAL_QUORUM",
    ),
    wrong_password=("login", 0x0100, "Provided username monitor and/or password are incorrect"),
)
async def rejected(session: Session, table: str, code: int, message: str) -> None:
    """A query of one table, or the login, fails temporarily with the given error."""
    cluster = start(session, "healthy")
    cluster.errors[table] = code, message
    await cluster.look(2)
    cluster.errors.clear()
    await cluster.look(2)


def announce(cluster: Recorded, name: str, status: str) -> None:
    for row in rows(cluster, GOSSIP, address=name):
        row["status_with_port"] = status


@scenario(alone=((),), with_a_crash=((N3,),))
async def gossip_disabled(session: Session, crashed: tuple[str, ...]) -> None:
    cluster = start(session, "healthy")
    announce(cluster, N4, "shutdown,true")
    isolate(cluster, N4)
    for name in crashed:
        crash(cluster, name)
    await cluster.look(12)


@scenario(alone=((),), with_a_crash=((N3,),))
async def replacement_at_the_same_address(session: Session, crashed: tuple[str, ...]) -> None:
    cluster = start(session, "healthy")
    announce(cluster, N4, "hibernate,true")
    del cluster.nodes[N4]
    for name in crashed:
        crash(cluster, name)
    await cluster.look(5)
    cluster.load("healthy")
    await cluster.look(2)


@scenario(hibernate=("hibernate,true",), moving=("MOVING,5",), unknown=("dormant,true",))
async def status_of_a_running_node(session: Session, status: str) -> None:
    cluster = start(session, "healthy")
    announce(cluster, N4, status)
    await cluster.look(2)


@scenario(
    blocked=("connection_attempts", ()),
    expiring=("expired_count", ()),
    busy=("sent_count", ()),
    with_a_crash=("connection_attempts", (N3,)),
)
async def waiting_messages(session: Session, counter: str, crashed: tuple[str, ...]) -> None:
    """Node 1 has queued messages for node 4, and the connection statistic `counter` increases. Then
    the queue empties.
    """
    cluster = start(session, "healthy")
    link = next(row for row in cluster.nodes[N1][OUTBOUND] if row["address"] == N4)
    link |= {"pending_bytes": 348, "active_connections": 2, "expired_count": 0}
    link |= {"connection_attempts": 9, "successful_connection_attempts": 2}
    for name in crashed:
        crash(cluster, name)
    for _ in range(2):
        await cluster.look(3)
        link[counter] += 1
    link["pending_bytes"] = 0
    await cluster.look(2)


@scenario(overload=((7, 50, 90),), one_pause=((7, 50, 50),), long_ago=((7, 7, 7),))
async def expired_messages(session: Session, counts: tuple[int, ...]) -> None:
    """Node 2 reports each of `counts` in turn as its number of expired messages, and then keeps
    reporting the last count.
    """
    cluster = start(session, "healthy")
    for count in counts:
        cluster.nodes[N2][INBOUND] = [{"expired_count": count}]
        await cluster.look(3)
    await cluster.look(10)


@scenario()
async def pause(session: Session) -> None:
    """Queries to node 4 time out and its heartbeat stops. The scenario records an observation after
    12 seconds, and another after 24 seconds.
    """
    cluster = start(session, "healthy")
    await cluster.look(3)
    query = Connection.query

    async def time_out(connection: Connection, statement: str) -> list[str]:
        if connection.address.endswith(f":{cluster.port(N4)}"):
            raise TimeoutError
        return await query(connection, statement)

    session.patch.setattr(Connection, "query", time_out)
    cluster.stop_heartbeat(N4, *cluster.nodes)
    await cluster.look(12)
    await cluster.look(12)


@scenario()
async def separate_cluster(session: Session) -> None:
    """Simulate node 4 forming a separate cluster, because it lists only itself as a seed."""
    cluster = start(session, "healthy")
    for name, tables in cluster.nodes.items():
        for table, column in (
            (GOSSIP, "address"),
            (OUTBOUND, "address"),
            ("system.peers_v2", "peer"),
        ):
            tables[table] = [row for row in tables[table] if (row[column] == N4) == (name == N4)]
    cluster.listed.append(N4)
    await cluster.look(5)


@scenario(quorum=("LOCAL_QUORUM", "1"), pair=("LOCAL_QUORUM", "2"), pair_at_one=("LOCAL_ONE", "2"))
async def login_replicas(session: Session, level: str, factor: str) -> None:
    cluster = start(session, "healthy")
    for row in rows(cluster, "system_schema.keyspaces", keyspace_name="system_auth"):
        row["replication"] = {"class": "SimpleStrategy", "replication_factor": factor}
    for tables in cluster.nodes.values():
        tables[SETTINGS].append({"name": "auth_read_consistency_level", "value": level})
    await cluster.look()


@scenario(**{version: (version,) for version in ("4.0.19", "4.1.10", "5.40.0", "6.0-alpha2")})
async def version(session: Session, version: str) -> None:
    cluster = start(session, "healthy")
    for row in rows(cluster, LOCAL):
        row["release_version"] = version
    await cluster.look()


@scenario()
async def slow_reverse_dns(session: Session) -> None:
    cluster = start(session, "healthy")
    session.patch.setattr(client, "GOSSIP_WAIT_S", 0.01)
    cluster.unanswered.add(GOSSIP)
    await cluster.look(3)
    assert sum(GOSSIP.encode() in body for _, body in cluster.requests) == 1
