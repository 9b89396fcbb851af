"""Tests that tokens and replica placement match those that the Cassandra driver computes."""

from __future__ import annotations

from importlib import import_module
from random import Random
from types import SimpleNamespace
from uuid import UUID

import pytest

from cluster.observe.rings.murmur3 import cassandra_token, token
from cluster.observe.rings.ring_ranges import degraded_ranges, owners_of
from cluster.values.members import NodeId
from masterless.adapters.cassandra.placement import (
    TokenOwner,
    compute_ring_layout,
    parse_replication_factors,
)


def test_tokens_equal_the_drivers() -> None:
    reference = pytest.importorskip("cassandra.murmur3").murmur3
    random = Random(1)
    for length in range(1, 200):
        key = random.randbytes(length)
        assert token(key) == reference(key)


@pytest.mark.parametrize(
    ("typed", "serialized"),
    [
        ("42", b"42"),
        ("(int)42", b"\0\0\0*"),
        ("(bigint)-1", b"\xff" * 8),
        ("(blob)0xcafe", b"\xca\xfe"),
        (f"(uuid){UUID(int=7)}", UUID(int=7).bytes),
        ("(text)a,b,(tinyint)1", b"\0\3a,b\0\0\1\1\0"),
        ("(int)many", b"(int)many"),
        ("(tinyint)300", b"(tinyint)300"),
    ],
)
def test_type_hints_select_the_serialization(typed: str, serialized: bytes) -> None:
    assert cassandra_token(typed.encode()) == token(serialized)


def owner(name: str, dc: str, rack: str, *tokens: int) -> TokenOwner:
    return TokenOwner(NodeId(name), dc, rack, tokens)


class Host(SimpleNamespace):
    __hash__ = object.__hash__


@pytest.mark.parametrize("seed", range(20))
def test_replicas_equal_the_drivers(seed: int) -> None:
    pytest.importorskip("cassandra")
    metadata, random = import_module("cassandra.metadata"), Random(seed)
    owners = tuple(
        owner(
            f"n{i}",
            random.choice("ab"),
            random.choice("xyz"),
            *random.sample(range(2**62), 1 + seed % 4),
        )
        for i in range(random.randint(1, 12))
    )
    hosts = {
        metadata.Murmur3Token(token): host
        for o in owners
        for host in [Host(name=o.name, datacenter=o.dc, rack=o.rack)]
        for token in o.tokens
    }
    for kind, options in (
        ("SimpleStrategy", {"replication_factor": str(random.randint(1, 4))}),
        ("NetworkTopologyStrategy", {dc: str(random.randint(1, 4)) for dc in "ab"}),
    ):
        expected = getattr(metadata, kind)(options).make_token_replica_map(hosts, sorted(hosts))
        factors = parse_replication_factors({"class": kind, **options})
        assert factors
        layout = compute_ring_layout(owners, factors)
        actual = {end: {*owners_of(layout, index)} for index, end in enumerate(layout.ends)}
        assert actual.keys() == {token.value for token in expected}
        # If a node has several tokens, the driver can list it twice and so omit another replica.
        # Cassandra never does that, so the test doesn't compare those ranges.
        reference = {
            token.value: {host.name for host in found}
            for token, found in expected.items()
            if len(found) == len({*found})
        }
        assert reference
        assert {end: actual[end] for end in reference} == reference


def test_range_of_one_token_is_not_overlooked() -> None:
    layout = compute_ring_layout((owner("a", "dc", "r", 0), owner("b", "dc", "r", 1)), (("dc", 1),))
    assert degraded_ranges(layout, frozenset({NodeId("b")}), 1) == (1, 2.0**-64, {frozenset("b")})


def test_unknown_strategies_have_no_factors() -> None:
    assert parse_replication_factors({"class": "EverywhereStrategy"}) is None
    assert parse_replication_factors({"class": "NetworkTopologyStrategy", "dc1": "3/1"}) is None
