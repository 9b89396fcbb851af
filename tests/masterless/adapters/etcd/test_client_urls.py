"""Tests of the client URLs that etcd members advertise."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from masterless.adapters.etcd.client import MEMBERS
from masterless.adapters.etcd.client_urls import advertised_addresses, check_client_urls
from masterless.adapters.etcd.health.poll_result import PollResult
from masterless.adapters.etcd.replies import Member
from tests.masterless.adapters.etcd.recorded import Recorded
from tests.masterless.adapters.etcd.scenarios import AT_N1, AT_N3
from tests.masterless.adapters.resolver import Resolver


@pytest.fixture
async def cluster(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Recorded]:
    recorded = Recorded(monkeypatch, "quiet")
    yield recorded
    await recorded.close()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("url", "subcode", "nodes"),
    [
        # The poller doesn't follow a URL with another scheme, so only the mock resolver sees it.
        ("https://n3.invalid:2379", "name-unresolved", ("n3",)),
        (f"http://127.0.0.1:{AT_N1}", "address-shared", ("n1", "n3")),
    ],
)
async def test_wrong_url_of_a_working_member_is_a_notice(
    monkeypatch, cluster, url, subcode, nodes
) -> None:
    Resolver(monkeypatch)
    cluster.named = list(cluster.answers)
    for answers in cluster.answers.values():
        answers[MEMBERS] = answers[MEMBERS].replace(f"http://127.0.0.1:{AT_N3}", url)
    assert (await cluster.look(1)).fine
    assert [(f.subcode, f.nodes) for f in cluster.view.adapter_findings] == [(subcode, nodes)]


@pytest.mark.parametrize(
    ("peer", "client", "down", "subcodes"),
    [
        ("n{}.invalid:2380", "localhost:2379", (), ["address-local"]),
        ("127.0.0.1:{}380", "localhost:{}379", (), []),
        ("n{}.invalid:2380", "all.invalid:2379", (), ["address-shared"]),
        ("n{}.invalid:2380", "all.invalid:2379", (2,), []),
        ("n{}.invalid:2380", "[bad:port", (), []),
    ],
)
def test_loopback_url_is_wrong_only_with_several_hosts(peer, client, down, subcodes) -> None:
    listed = {
        n: Member(n, f"n{n}", [f"http://{peer.format(n)}"], [f"http://{client.format(n)}"])
        for n in (1, 2)
    }
    poll = PollResult({}, listed, {1: "n1", 2: "n2"}, frozenset(down), 0)
    assert [f.subcode for f in check_client_urls(poll, advertised_addresses(poll))] == subcodes


@pytest.mark.parametrize(
    ("one", "other", "is_shared"),
    [
        ("127.0.0.1:2379", "localhost:2379", True),
        ("0.0.0.0:2379", "LOCALHOST.:2379", True),
        ("[::1]:2379", "[0:0:0:0:0:0:0:1]:2379", True),
        ("[::ffff:127.0.0.1]:2379", "127.0.0.1:2379", True),
        ("all.invalid.:2379", "all.invalid:2379", True),
        ("127.0.0.2:2379", "localhost:2379", False),
        ("127.0.0.1:2379", "[::1]:2379", False),
        ("127.0.0.1:2379", "localhost:2479", False),
    ],
)
def test_spellings_of_one_address_are_shared(one, other, is_shared) -> None:
    listed = {
        n: Member(n, f"n{n}", [f"http://127.0.0.1:{n}380"], [f"http://{client}"])
        for n, client in ((1, one), (2, other))
    }
    poll = PollResult({}, listed, {1: "n1", 2: "n2"}, frozenset(), 0)
    findings = check_client_urls(poll, advertised_addresses(poll))
    assert [f.nodes for f in findings] == ([("n1", "n2")] if is_shared else [])
