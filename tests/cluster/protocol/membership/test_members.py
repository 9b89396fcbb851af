"""Tests of the member table's incremental indexes and of the gossip queue."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.config import PACKET_BYTES_MAX
from cluster.protocol.membership.gossip_queue import GossipQueue, max_encoded_size
from cluster.protocol.membership.member_table import MemberTable
from cluster.values.members import Address, MemberRecord, MemberState, NodeId
from tests.cluster.protocol.membership.lone_node import member_record

NAMES = tuple(f"n{i}" for i in range(1, 7))
records = st.builds(
    member_record,
    st.sampled_from(NAMES),
    st.sampled_from(MemberState),
    st.integers(0, 3),
    epoch=st.integers(1, 3),
)


@pytest.mark.slow
@given(st.lists(records, max_size=40))
def test_incremental_lists_match_a_full_recomputation(changes: list[MemberRecord]) -> None:
    roster = MemberTable(member_record("n1"))
    held = {NodeId("n1"): member_record("n1")}
    for change in changes:
        version = roster.version
        roster.put(change)
        held[change.name] = change
        assert roster.version > version
        others = sorted(n for n in held if n != "n1")
        for worst in MemberState:
            assert roster.peers(worst) == tuple(n for n in others if held[n].state <= worst)
        gone = (MemberState.DEAD, MemberState.REMOVED)
        assert roster.dead_members() == tuple(n for n in others if held[n].state in gone)
        assert roster.ring_members() == tuple(n for n in sorted(held) if held[n].on_ring)
        assert roster.all_records() == tuple(held[n] for n in sorted(held))


@pytest.mark.slow
@given(st.lists(records, max_size=20), st.lists(records, max_size=20))
def test_digests_are_equal_exactly_when_the_tables_are_equal(
    a: list[MemberRecord], b: list[MemberRecord]
) -> None:
    one, two = MemberTable(member_record("n1")), MemberTable(member_record("n1"))
    for change in a:
        one.put(change)
    for change in b + a:
        two.put(change)
    same = [c.precedence_key for c in one.all_records()] == [
        c.precedence_key for c in two.all_records()
    ]
    assert (one.digest() == two.digest()) is (same and len(one.records) == len(two.records))


def test_possible_holders_follow_each_change_of_the_table() -> None:
    roster = MemberTable(member_record("n1"))
    assert roster.possible_holders() == ()
    roster.put(member_record("n3"))
    roster.put(member_record("n2", MemberState.LEFT))
    assert roster.possible_holders() == ("n2", "n3")
    roster.put(replace(member_record("n3", MemberState.LEFT), draining=True))
    assert roster.possible_holders() == ("n2",)
    roster.remove_member(NodeId("n2"))
    assert roster.possible_holders() == ()


def test_a_member_that_moved_is_found_at_its_new_address_only() -> None:
    roster = MemberTable(member_record("n1"))
    roster.put(member_record("n2"))
    moved = replace(member_record("n2"), gossip=Address("10.9.9.9:7000"))
    roster.put(moved)
    assert roster.name_by_address(moved.gossip) == "n2"
    assert roster.name_by_address(member_record("n2").gossip) is None


def test_reused_address_stays_with_its_new_owner() -> None:
    roster = MemberTable(member_record("n1"))
    roster.put(member_record("n2"))
    successor = replace(member_record("n3"), gossip=member_record("n2").gossip)
    roster.put(successor)
    roster.put(replace(member_record("n2"), gossip=Address("10.9.9.9:7000")))
    assert roster.name_by_address(successor.gossip) == "n3"


@pytest.mark.slow
@given(st.lists(records, min_size=1, max_size=30), st.integers(0, PACKET_BYTES_MAX))
def test_rumours_fit_the_packet_and_the_least_sent_go_first(
    news: list[MemberRecord], room: int
) -> None:
    rumours = GossipQueue(2)
    for each in news:
        rumours.add(each)
    waiting = {c.name: 0 for c in news}
    newest = {c.name: c for c in news}
    for _ in range(200):
        least = min(waiting.values(), default=0)
        taken = rumours.take_updates(room, 9)
        assert sum(max_encoded_size(c) for c in taken) <= room
        assert all(c == newest[c.name] for c in taken)
        if taken:
            assert waiting[taken[0].name] == least
        for c in taken:
            waiting[c.name] += 1
            if waiting[c.name] == 2:
                del waiting[c.name]
        assert len(rumours) == len(waiting)
    assert (not waiting) is (room >= max(max_encoded_size(c) for c in newest.values()))
