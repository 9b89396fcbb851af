"""Tests of the parsers for the replies of several Redis versions, including malformed replies."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.values.members import MemberState, NodeId
from masterless.adapters.redis.replies import (
    PARTITIONS,
    SLOTS,
    NodeEntry,
    NodeNameAssigner,
    build_ring_table,
    int_or_zero,
    parse_client_call_count,
    parse_cluster_nodes,
    parse_info,
)

A, B, C, D = ("a" * 40, "b" * 40, "c" * 40, "d" * 40)
SIX = f"""\
{A} 10.0.0.1:6379@16379 myself,master - 0 1795389318000 1 connected 0-5460
{B} 10.0.0.2:6379@16379 master - 0 1795389318592 2 connected 5461-10922
{C} 10.0.0.3:6379@16379 master,fail? - 1795389318000 1795389317100 3 disconnected 10923-16383
{D} 10.0.0.4:6379@16379 slave {B} 0 1795389318793 2 connected
"""
"""A reply in the format of Redis 6.2."""
SEVEN = f"""\
{A} 127.0.0.1:7001@17001,redis-1.example,shard-id=69bc myself,master - 0 0 1 connected 0-8191 8192-16383
{B} 127.0.0.1:7002@17002,,shard-id=69bc slave,fail {A} 1795389318000 1795389317100 1 disconnected
{C} :0@0,,shard-id=42 master,noaddr - 1795389318000 1795389317100 7 disconnected
{D} 127.0.0.1:7004@17004 handshake - 1795389318000 0 0 connected
"""
"""A reply in the format of Redis 7.2."""
FOUR = f"{A} :7001 myself,master - 0 0 connected\n{B} 10.0.0.2:7002 slave {A} 0 1 2 connected\n"
"""A reply in the format of Redis 3.2, which has no bus port. The first line lacks one field."""


def test_cluster_nodes_of_redis_6_is_parsed() -> None:
    own, second, third, copy = parse_cluster_nodes(SIX)
    assert (own.id, own.host, own.port, own.slots) == (A, "10.0.0.1", 6379, ((0, 5460),))
    assert "myself" in own.flags
    assert (second.state, third.state) == (MemberState.ALIVE, MemberState.SUSPECT)
    assert third.last_pong_us == 1795389317100_000
    assert (copy.master, copy.epoch, copy.slots) == (B, 2, ())


def test_redis_7_hostname_and_shard_fields_are_parsed() -> None:
    own, failed, nowhere = parse_cluster_nodes(SEVEN)
    assert (own.host, own.port) == ("redis-1.example", 7001)
    assert own.slots == ((0, 16383),)
    assert (failed.host, failed.state) == ("127.0.0.1", MemberState.DEAD)
    assert (nowhere.host, nowhere.state) == ("", MemberState.DEAD), "nobody can ask it any more"


def test_node_in_handshake_is_skipped() -> None:
    assert D not in {known.id for known in parse_cluster_nodes(SEVEN)}


def test_node_without_a_bus_port_is_parsed() -> None:
    (copy,) = parse_cluster_nodes(FOUR)
    assert (copy.host, copy.port) == ("10.0.0.2", 7002)


def test_ipv6_address_keeps_its_colons() -> None:
    (known,) = parse_cluster_nodes(f"{A} ::1:7001@17001 myself,master - 0 0 1 connected 7\n")
    assert (known.host, known.port, known.slots) == ("::1", 7001, ((7, 7),))


def test_migrating_slots_are_counted_per_peer() -> None:
    moves = f"[93-<-{B}] [94-<-{B}] [77->-{C}] [1->-] [99999-<-{B}] 5-3 0-99999 x-y"
    (known,) = parse_cluster_nodes(f"{A} h:1@2 myself,master - 0 0 1 connected 0-10 {moves}\n")
    assert known.slots == ((0, 10),)
    assert known.moving == (("from", B, 2), ("to", C, 1))


@given(st.text())
def test_arbitrary_text_does_not_raise(text: str) -> None:
    assert all(known.port >= 0 for known in parse_cluster_nodes(text))
    parse_info(text)
    int_or_zero(text)


WORDS = st.one_of(
    st.sampled_from(
        [A, B, "h:1@2", "myself,master", "-", "0-16383", "5-1", f"[5-<-{B}]", "", "@", ":"]
    ),
    st.text(max_size=12),
)


@pytest.mark.slow
@given(st.lists(st.lists(WORDS, min_size=6, max_size=14), max_size=6))
def test_malformed_node_lines_still_produce_a_table(rows: list[list[str]]) -> None:
    known = parse_cluster_nodes("\n".join(" ".join(row) for row in rows))
    names = NodeNameAssigner()
    names.assign_names(known)
    table = build_ring_table(known, names.by_id)
    assert len(table.owners) == PARTITIONS
    assert len(set(names.by_id.values())) == len(names.by_id), "no two share a name"


def test_info_is_parsed_as_one_field_per_line() -> None:
    assert parse_info("# Server\r\nredis_version:7.0.15\r\ndb0:keys=7,expires=0\r\nnone\r\n") == {
        "redis_version": "7.0.15",
        "db0": "keys=7,expires=0",
    }


@pytest.mark.parametrize("text", ["", "-1", "1.5", "٣", "9" * 30, "x"])
def test_invalid_count_parses_as_zero(text: str) -> None:
    assert int_or_zero(text) == 0


def test_only_client_commands_are_counted() -> None:
    assert parse_client_call_count("cmdstat_get", "calls=7,usec=9,usec_per_call=1.29") == 7
    assert parse_client_call_count("cmdstat_cluster|nodes", "calls=7,usec=9") == 0
    assert parse_client_call_count("cmdstat_replconf", "calls=7,usec=9") == 0
    assert parse_client_call_count("redis_version", "7.0.15") == 0
    assert parse_client_call_count("cmdstat_get", "lots") == 0


# --- names and slots -----------------------------------------------------------------------------


def line(id_: str, host: str, port: int, *slots: tuple[int, int], master: str = "") -> NodeEntry:
    return NodeEntry(
        id_, host, port, frozenset({"slave" if master else "master"}), master, 0, 1, slots, ()
    )


def named(*known: NodeEntry) -> dict[str, NodeId]:
    names = NodeNameAssigner()
    names.assign_names(known)
    return names.by_id


def test_nodes_of_one_host_are_named_by_their_ports() -> None:
    assert named(line(A, "::1", 7001), line(B, "::1", 7002)) == {A: "r7001", B: "r7002"}


def test_nodes_on_different_hosts_are_named_by_host() -> None:
    assert named(line(A, "10.0.0.1", 6379), line(B, "redis-2", 6379)) == {
        A: "10.0.0.1",
        B: "redis-2",
    }


def test_nodes_that_share_hosts_are_named_by_host_and_port() -> None:
    names = named(line(A, "h1", 1), line(B, "h1", 2), line(C, "h2", 1))
    assert names == {A: "h1-1", B: "h1-2", C: "h2-1"}


def test_names_are_stable_and_unique() -> None:
    names = NodeNameAssigner()
    names.assign_names([line(A, "h", 1), line(B, "h", 2)])
    names.assign_names([line(A, "h", 9), line(C, "h", 1), line(D, "", 0)])
    assert names.by_id == {A: "r1", B: "r2", C: "h-1", D: D[:8]}


def test_partition_belongs_to_the_master_of_most_of_its_slots() -> None:
    known = [
        line(A, "h", 1, (0, 5460)),
        line(B, "h", 2, (5461, 16383)),
        line(C, "h", 3, master=A),
        line(D, "h", 4, master=B),
    ]
    table = build_ring_table(known, named(*known))
    assert (table.slots, table.partitions, table.replicas, table.led) == (SLOTS, 256, 2, True)
    first = [table.members[owners[0]] for owners in table.owners]
    # Slots are displayed in partitions of 64. The 5,461 slots of r1 fill 85 partitions. The next
    # partition goes to r2, which owns 43 of its slots.
    assert first == ["r1"] * 85 + ["r2"] * 171
    assert {tuple(table.members[o] for o in owners) for owners in table.owners} == {
        ("r1", "r3"),
        ("r2", "r4"),
    }


def test_partition_with_an_unassigned_slot_has_no_owner() -> None:
    known = [line(A, "h", 1, (0, 99), (101, 16383))]
    table = build_ring_table(known, named(*known))
    assert [place for place, owners in enumerate(table.owners) if not owners] == [1]


def test_table_digest_differs_if_one_slot_differs() -> None:
    one = [line(A, "h", 1, (0, 5460)), line(B, "h", 2, (5461, 16383))]
    other = [line(A, "h", 1, (0, 5461)), line(B, "h", 2, (5462, 16383))]
    tables = [build_ring_table(known, named(*known)) for known in (one, other, one[::-1])]
    assert tables[0].owners == tables[1].owners
    assert tables[0].digest != tables[1].digest
    assert tables[0] == tables[2], "whatever the order of an answer"


@pytest.mark.slow
def test_excess_slot_ranges_are_merged() -> None:
    words = " ".join(["0-16383"] * 60_000)
    lines = [
        f"{number:040x} 127.0.0.1:{number}@1 master - 0 0 1 connected {words}" for number in (1, 2)
    ]
    first, second = parse_cluster_nodes("\n".join(lines))
    assert first.slots == ((0, 16_383),)
    assert len(second.slots) == 1
    overlapping = "5-9 7-12 13 20-30"
    (one,) = parse_cluster_nodes(f"{1:040x} 127.0.0.1:1@1 master - 0 0 1 connected {overlapping}")
    assert one.slots == ((5, 13), (20, 30))
