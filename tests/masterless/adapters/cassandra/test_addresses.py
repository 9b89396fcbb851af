"""Tests the checks of the addresses that Cassandra nodes announce to clients."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

pytest.importorskip("cassandra")

from masterless.adapters.cassandra.addresses import check_client_addresses
from masterless.adapters.cassandra.replies import GossipRow
from tests.masterless.adapters.cassandra.scenarios import N3, N4, crash, start
from tests.masterless.adapters.scenario import Session

A, B, C = "192.0.2.1", "192.0.2.2", "192.0.2.3"


def problems(announced: dict[str, str], down: tuple[str, ...] = ()) -> list[tuple[str, ...]]:
    """Return the subcode and the nodes of each finding, without connecting to any address."""
    gossip = {
        name: GossipRow(name, 7000, 1, 1, "NORMAL", None, "true", address, None)
        for name, address in announced.items()
    }
    state = SimpleNamespace(owners=gossip, gossip=gossip, down=frozenset(down))
    return [(each.subcode, *each.nodes) for each in check_client_addresses(state)]


@pytest.mark.parametrize("loopback", ["127.0.0.1:9042", "[::1]:9042"])
def test_loopback_among_network_addresses_is_one_finding(loopback: str) -> None:
    assert problems({A: f"{A}:9042", B: loopback, C: loopback}) == [("address-local", B, C)]


def test_default_address_on_all_nodes_is_shared() -> None:
    assert problems(dict.fromkeys((A, B), "127.0.0.1:9042")) == [("address-shared", A, B)]


def test_forwarded_ports_are_not_reported() -> None:
    assert problems({A: "127.0.0.1:9042", B: "127.0.0.1:9043"}) == []


def test_replacement_can_take_over_the_address_of_a_dead_node() -> None:
    assert problems({A: f"{C}:9042", B: f"{C}:9042"}, down=(A,)) == []


@pytest.mark.slow
@pytest.mark.parametrize("is_listed", [False, True])
async def test_shared_address_is_reported(session: Session, is_listed: bool) -> None:
    cluster = start(session, "healthy")
    cluster.announced[N4] = N3
    cluster.listed += [N4] * is_listed
    seen = await cluster.look(5)
    seen.expect("address-differs/address-shared", f"{N3} {N4}", str(cluster.port(N3)))


@pytest.mark.slow
async def test_failure_does_not_mark_the_other_node_at_the_address_down(session: Session) -> None:
    cluster = start(session, "healthy")
    cluster.announced[N4] = N3
    await cluster.look(3)
    crash(cluster, N4)
    cluster.push("DOWN", N3)
    seen = await cluster.look(20)
    assert [(each.subcode, each.nodes) for each in seen.poll.findings] == [("dead-owner", (N4,))]
