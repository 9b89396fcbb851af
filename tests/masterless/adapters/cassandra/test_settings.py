"""Tests the comparison of the settings that must be equal on all Cassandra nodes."""

from __future__ import annotations

import pytest

pytest.importorskip("cassandra")

from tests.masterless.adapters.cassandra.recorded import Recorded
from tests.masterless.adapters.cassandra.scenarios import (
    LOCAL,
    N2,
    N4,
    SETTINGS,
    rows,
    set_replication,
    start,
)
from tests.masterless.adapters.scenario import Session

pytestmark = pytest.mark.slow

GOSSIPING = "GossipingPropertyFileSnitch"


def configure(cluster: Recorded, name: str, usual: str, on_n4: str | None) -> None:
    for node, tables in cluster.nodes.items():
        tables[SETTINGS].append({"name": name, "value": on_n4 if node == N4 else usual})


def relocate(cluster: Recorded, node: str, dc: str, rack: str) -> None:
    for row in (*rows(cluster, "system.peers_v2", peer=node), *cluster.nodes[node][LOCAL]):
        row |= {"data_center": dc, "rack": rack}


async def test_simple_snitch_that_chooses_other_replicas_is_an_alarm(session: Session) -> None:
    cluster = start(session, "healthy")
    configure(cluster, "endpoint_snitch", GOSSIPING, "SimpleSnitch")
    relocate(cluster, N4, "datacenter1", "rack1")
    seen = await cluster.look(2)
    seen.expect("owners-disagree/snitches-differ", N4, "shop", GOSSIPING)


async def test_migration_from_simple_snitch_is_only_a_notice(session: Session) -> None:
    cluster = start(session, "healthy")
    configure(cluster, "endpoint_snitch", GOSSIPING, "SimpleSnitch")
    set_replication(cluster, datacenter1="3")
    for node in cluster.nodes:
        relocate(cluster, node, "datacenter1", "rack1")
    seen = await cluster.look(2)
    assert ("setup-incomplete/settings-differ" in seen.diagnoses, seen.status.fine) == (True, True)


async def test_data_centres_can_have_different_snitches(session: Session) -> None:
    cluster = start(session, "healthy")
    configure(cluster, "endpoint_snitch", GOSSIPING, "Ec2Snitch")
    relocate(cluster, N4, "us-east", "1a")
    assert (await cluster.look(2)).diagnoses == []


@pytest.mark.parametrize("name", ["authenticator", "authenticator.class_name"])
async def test_node_without_a_login_is_named(session: Session, name: str) -> None:
    cluster = start(session, "healthy")
    configure(cluster, name, "PasswordAuthenticator", None)
    seen = await cluster.look(2)
    seen.expect("setup-incomplete/settings-differ", N4, "AllowAllAuthenticator")


async def test_other_spellings_and_unread_settings_do_not_differ(session: Session) -> None:
    cluster = start(session, "healthy")
    configure(cluster, "endpoint_snitch", GOSSIPING, f"org.apache.cassandra.locator.{GOSSIPING}")
    cluster.nodes[N2][SETTINGS] = []
    assert (await cluster.look(2)).diagnoses == []
