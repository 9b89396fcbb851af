"""Tests of the addresses to which Redis nodes redirect their clients."""

from __future__ import annotations

import re

import pytest

from masterless.adapters.redis.replies import parse_cluster_nodes
from tests.masterless.adapters.redis.recorded import Recorded
from tests.masterless.adapters.resolver import Resolver

pytestmark = pytest.mark.slow


def announce(cluster: Recorded, endpoint_type: str) -> None:
    """Give each node a host name, and set the kind of endpoint in `CLUSTER SHARDS`."""
    for answers in cluster.answers.values():
        answers.nodes = [re.sub(r":(\d+)@\d+", r"\g<0>,r\1.invalid", n) for n in answers.nodes]
    lines = parse_cluster_nodes("\n".join(cluster.answers["127.0.0.1:7801"].nodes))
    entries = [
        ["id", line.id, "replication-offset", 0, "endpoint", getattr(line, endpoint_type)]
        for line in lines
    ]
    cluster.shards = [["nodes", entries]]


async def diagnoses(cluster: Recorded, seconds: float) -> list[tuple[str, int]]:
    await cluster.look(seconds)
    return [(each.subcode, len(each.nodes)) for each in cluster.view.adapter_findings]


@pytest.mark.parametrize(("kind", "expected"), [("host", [("name-unresolved", 5)]), ("ip", [])])
async def test_names_matter_only_if_redirects_use_them(monkeypatch, kind, expected) -> None:
    resolver = Resolver(monkeypatch, "r7801.invalid")
    cluster = Recorded(monkeypatch, "filled")
    announce(cluster, kind)
    assert await diagnoses(cluster, 0.3) == expected
    assert bool(resolver.asked) == bool(expected)


@pytest.mark.parametrize(("port", "subcode"), [(7803, "shared-endpoint"), (7804, "address-shared")])
async def test_shared_address_is_an_alarm_between_masters(monkeypatch, port, subcode) -> None:
    cluster = Recorded(monkeypatch, "filled", *range(7801, 7807))
    for answers in cluster.answers.values():
        answers.nodes = [line.replace(f":{port}@", ":7802@") for line in answers.nodes]
    assert await diagnoses(cluster, 0.1) == [(subcode, 2)]
