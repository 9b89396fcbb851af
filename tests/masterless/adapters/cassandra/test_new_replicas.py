"""Tests the reminder about a Cassandra node that has joined without the existing rows."""

from __future__ import annotations

from copy import deepcopy

import pytest

pytest.importorskip("cassandra")

from cluster.config import SECOND
from masterless.adapters.cassandra.replies import StreamRow
from masterless.cli.text.status_report import predict_outage
from tests.masterless.adapters.cassandra.recorded import GOSSIP
from tests.masterless.adapters.cassandra.scenarios import (
    N1,
    N4,
    OUTBOUND,
    STREAMS,
    ago,
    announce,
    rows,
    start,
)
from tests.masterless.adapters.scenario import Session

PEERS = "system.peers_v2"


@pytest.mark.slow
@pytest.mark.parametrize("join", ["without-streams", "seen-joining", "streams-listed", "long-ago"])
async def test_only_a_join_without_streaming_needs_a_repair(session: Session, join: str) -> None:
    cluster = start(session, "healthy")
    if join != "long-ago":
        for row in rows(cluster, GOSSIP, address=N4):
            row["generation"] = cluster.at // SECOND + 3
    joined = deepcopy(cluster.nodes)
    del cluster.nodes[N4]
    hidden = {PEERS: "peer", OUTBOUND: "address"}
    if join == "seen-joining":
        announce(cluster, N4, "BOOT,1")
    else:
        hidden[GOSSIP] = "address"
    for tables in cluster.nodes.values():
        for table, column in hidden.items():
            tables[table] = [row for row in tables[table] if row[column] != N4]
    await cluster.look(5)

    cluster.nodes = joined
    if join == "streams-listed":
        stream = {"operation": "Bootstrap", "status": "success", "peers": [f"/{N1}:7000"]}
        blank = dict.fromkeys(StreamRow.__struct_fields__)
        cluster.nodes[N4][STREAMS] = [blank | stream | {"last_updated_at": ago(cluster, 1)}]
    seen = await cluster.look(5)
    due = {each.nodes for each in seen.poll.findings if each.subcode == "repair-due"}
    outcome = predict_outage(seen.view, cluster.at, [N1]).outcome
    assert (due, outcome) == (
        ({(N4,)}, "unknown") if join == "without-streams" else (set(), "safe")
    )
