"""Tests of a node's advertised addresses and of host name resolution."""

from __future__ import annotations

import asyncio
from threading import Event, Timer

import pytest

from cluster.protocol.inputs import DnsChanged
from cluster.runtime.network import names
from cluster.runtime.network.addresses import BindError, format_address
from cluster.runtime.network.names import (
    build_advertised_addresses,
    resolve_own_addresses,
    watch_dns_changes,
)
from cluster.values.members import Address
from tests.cluster.runtime.failures import raises_kind
from tests.cluster.runtime.soon import soon

ANY4, ANY6 = Address("0.0.0.0:7400"), Address("[::]:7500")
INSIDE, WINDOW = Address("10.0.0.2:7400"), Address("10.0.0.2:7500")


@pytest.mark.parametrize(
    ("gossip", "http_address", "advertise", "advertise_http", "expected"),
    [
        (INSIDE, WINDOW, "", "", ("10.0.0.2:7400", "10.0.0.2:7500")),
        (ANY4, ANY6, "n1.example:0", "", ("n1.example:7400", "n1.example:7500")),
        (INSIDE, WINDOW, "192.0.2.1:17400", "", ("192.0.2.1:17400", "192.0.2.1:7500")),
        (INSIDE, WINDOW, "[2001:db8::1]:1", "n1:2", ("[2001:db8::1]:1", "n1:2")),
        (INSIDE, "127.0.0.1:7500", "192.0.2.1:1", "", ("192.0.2.1:1", "127.0.0.1:7500")),
        (INSIDE, ANY6, "", "", ("10.0.0.2:7400", "10.0.0.2:7500")),
    ],
)
def test_advertised_addresses_follow_the_options(
    gossip: Address,
    http_address: Address,
    advertise: str,
    advertise_http: str,
    expected: tuple[str, str],
) -> None:
    found = build_advertised_addresses(gossip, http_address, advertise, advertise_http, ())
    assert (found.gossip, found.http_address) == expected


class NameService:
    """A fake resolver that the test controls."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, **hosts: tuple[str, ...]) -> None:
        self.hosts = hosts
        for constant in ("RESOLVE_INTERVAL_S", "RETRY_S"):
            monkeypatch.setattr(names, constant, 0.01)
        monkeypatch.setattr("cluster.runtime.network.addresses.resolve_all", self.resolve)
        monkeypatch.setattr(names, "resolve_all", self.resolve)

    def resolve(self, address: str) -> tuple[Address, ...]:
        host, _, port = address.rpartition(":")
        return tuple(format_address(found, int(port)) for found in self.hosts.get(host, ()))


async def test_changed_name_is_reported_and_an_unresolvable_name_keeps_its_addresses(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    service = NameService(monkeypatch, me=("10.0.0.1",), all=("10.0.0.2", "10.0.0.1"))
    advertised = names.ConfiguredAddresses("me:1", "me:2", ("all:1",))
    first = await resolve_own_addresses(advertised, pytest.fail)
    assert first == DnsChanged(
        (Address("10.0.0.1:1"), Address("10.0.0.2:1")), Address("10.0.0.1:1"), Address("10.0.0.1:2")
    )
    news: list[DnsChanged] = []
    following = asyncio.create_task(watch_dns_changes(advertised, first, news.append))
    service.hosts = {"me": ("10.0.0.3", "10.0.0.1"), "all": ()}
    await soon(lambda: news)
    assert news.pop() == DnsChanged(first.seeds, first.gossip, first.http_address, ("all:1",))
    service.hosts = {"me": ("10.0.0.3",), "all": ("10.0.0.9",)}
    await soon(lambda: news)
    assert news == [
        DnsChanged((Address("10.0.0.9:1"),), Address("10.0.0.3:1"), Address("10.0.0.3:2"))
    ]
    following.cancel()


async def test_node_waits_for_its_own_name_to_resolve_and_logs_once(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    service = NameService(monkeypatch)
    warnings: list[str] = []
    waiting = asyncio.create_task(
        resolve_own_addresses(names.ConfiguredAddresses("me:1", "me:2", ()), warnings.append)
    )
    await soon(lambda: warnings)
    service.hosts["me"] = ("10.0.0.1",)
    assert (await waiting).gossip == "10.0.0.1:1"
    assert len(warnings) == 1


def test_hung_resolver_does_not_delay_shutdown(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    asked, answered = Event(), Event()

    def silent(_address: str) -> tuple[Address, ...]:
        asked.set()
        answered.wait()
        return ()

    monkeypatch.setattr(names, "resolve_all", silent)

    async def end_early() -> None:
        waiting = asyncio.create_task(
            resolve_own_addresses(names.ConfiguredAddresses("me:1", "me:2", ()), pytest.fail)
        )
        await soon(asked.is_set)
        waiting.cancel()

    at_last = Timer(10, answered.set)
    at_last.start()
    try:
        asyncio.run(end_early())
        assert not answered.is_set()
    finally:
        at_last.cancel()
        answered.set()


async def test_non_loopback_address_of_a_host_name_is_preferred(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    NameService(monkeypatch, n1=("127.0.1.1", "10.0.0.1"), n2=("127.0.1.1",), localhost=("::1",))
    here = build_advertised_addresses(ANY4, ANY6, "n1:7400", "", ())
    found = await resolve_own_addresses(here, pytest.fail)
    assert (found.gossip, found.http_address) == ("10.0.0.1:7400", "10.0.0.1:7500")
    with raises_kind(BindError, "local-address", "n2", "127.0.1.1"):
        await resolve_own_addresses(
            build_advertised_addresses(ANY4, ANY6, "n2:7400", "", ()), pytest.fail
        )
    everywhere = ("fe80::1", "2001:db8::1", "192.0.2.1")
    NameService(monkeypatch, n3=everywhere, n4=everywhere[:1], localhost=("::1",))
    both = await resolve_own_addresses(
        build_advertised_addresses(Address("[::]:7400"), ANY6, "n3:7400", "", ()), pytest.fail
    )
    assert both.gossip == "[2001:db8::1]:7400"
    one = await resolve_own_addresses(
        build_advertised_addresses(ANY4, ANY6, "n3:7400", "", ()), pytest.fail
    )
    assert one.gossip == "192.0.2.1:7400"
    with raises_kind(BindError, "local-address", "n4", "fe80::1"):
        await resolve_own_addresses(
            build_advertised_addresses(ANY4, ANY6, "n4:7400", "", ()), pytest.fail
        )
    alone = build_advertised_addresses(ANY4, ANY6, "localhost:7400", "", ())
    assert (await resolve_own_addresses(alone, pytest.fail)).gossip == "[::1]:7400"
