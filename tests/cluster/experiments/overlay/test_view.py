"""Tests of HyParView: symmetric links, bounded views and replacement of dead peers."""

from __future__ import annotations

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.config import HyParViewConfig
from cluster.experiments.overlay.hyparview import PROMOTE, SHUFFLE, HyParViewMembership
from cluster.experiments.overlay.messages import (
    AcceptLink,
    DropLink,
    JoinOverlay,
    LinkDown,
    LinkUp,
    PeerId,
    RefuseLink,
    RequestLink,
    SendToPeer,
    Shuffle,
    ShuffleReply,
)
from tests.cluster.experiments.overlay.wire import Table

SMALL = HyParViewConfig(active_max=3, active_min=2, passive_max=5)
A, B, C, D, E = (PeerId(name) for name in "abcde")


def alone(config: HyParViewConfig = SMALL, seed: int = 1) -> HyParViewMembership:
    view = HyParViewMembership(A, config, Random(seed))
    view.start((), 0)
    return view


def linked(view: HyParViewMembership, *peers: PeerId) -> HyParViewMembership:
    for peer in peers:
        view.receive(RequestLink(1, high_priority=True), peer, 0)
    return view


def sent_messages(effects: list[object]) -> list[tuple[PeerId, object]]:
    return [(effect.to, effect.message) for effect in effects if isinstance(effect, SendToPeer)]


@pytest.mark.slow
@given(
    st.integers(0, 2**32),
    st.integers(2, 12),
    st.lists(
        st.tuples(st.integers(0, 11), st.sampled_from(["talk", "shuffle", "promote", "kill"]))
    ),
)
def test_links_are_symmetric_when_no_messages_are_in_flight(
    seed: int, count: int, acts: list[tuple[int, str]]
) -> None:
    table = Table(count, SMALL, Random(seed))
    for number, act in acts:
        name = table.names[number % count]
        if act == "talk":
            for _ in range(number):
                table.deliver_one()
        elif act == "kill":
            table.kill(name)
        else:
            table.wake(name, SHUFFLE if act == "shuffle" else PROMOTE)
        for view in table.views.values():
            assert len(view.active) <= SMALL.active_max
            assert len(view.passive) <= SMALL.passive_max
            assert view.name not in view.active
            assert view.name not in view.passive
            assert not view.active.keys() & view.passive.keys()
    table.settle()
    assert table.one_sided() == []


def test_a_join_is_always_accepted_and_announced_to_the_others() -> None:
    view = linked(alone(), B, C)
    effects = view.receive(JoinOverlay(7), D, 0)
    assert (D, AcceptLink(7)) in sent_messages([*effects])
    assert {
        to for to, message in sent_messages([*effects]) if type(message).__name__ == "ForwardJoin"
    } == {
        B,
        C,
    }
    assert D in view.active


def test_full_view_accepts_only_high_priority_requests_and_evicts_a_peer() -> None:
    view = linked(alone(), B, C, D)
    assert sent_messages([*view.receive(RequestLink(4, high_priority=False), E, 0)]) == [
        (E, RefuseLink(4))
    ]
    effects = view.receive(RequestLink(5, high_priority=True), E, 0)
    (gone,) = [effect.peer for effect in effects if isinstance(effect, LinkDown)]
    assert sent_messages([*effects]) == [(gone, DropLink()), (E, AcceptLink(5))]
    assert LinkUp(E) in effects
    assert gone in view.passive


def test_dead_neighbour_is_replaced_from_the_passive_view_immediately() -> None:
    view = linked(alone(), B, C)
    view.receive(Shuffle(D, 0, (D, E)), B, 0)
    assert sorted(view.passive) == [D, E]
    ((asked, request),) = sent_messages([*view.on_link_lost(B, 1)])
    assert asked in (D, E)
    assert request == RequestLink(1, high_priority=False)
    assert sent_messages([*view.receive(RefuseLink(1), asked, 2)]) == [
        (D if asked == E else E, RequestLink(2, high_priority=False))
    ]


def test_only_a_peer_without_neighbours_sends_a_high_priority_request() -> None:
    view = linked(alone(), B)
    view.receive(Shuffle(D, 0, (D,)), B, 0)
    assert sent_messages([*view.on_link_lost(B, 1)]) == [(D, RequestLink(1, high_priority=True))]


def test_isolated_peer_rejoins_through_its_contacts_at_a_limited_rate() -> None:
    view = HyParViewMembership(A, SMALL, Random(1))
    view.start((B, C), 0)
    assert sent_messages([*view.on_link_lost(B, 1)]) == []
    ((contact, message),) = sent_messages([*view.on_timer(PROMOTE, 2)])
    assert contact in (B, C)
    assert isinstance(message, JoinOverlay)


def test_acceptance_of_an_abandoned_request_drops_the_link() -> None:
    view = alone()
    assert sent_messages([*view.receive(AcceptLink(9), B, 0)]) == [(B, DropLink())]
    assert B not in view.active


def test_stale_acceptance_does_not_drop_the_link_of_a_newer_request() -> None:
    """Peer A requests a link to B, accepts B's own request, drops that link and sends a second
    request. Only then does the reply to the first request arrive.
    """
    view = alone(HyParViewConfig(active_max=1, active_min=1))
    linked(view, C)
    view.receive(Shuffle(B, 0, (B,)), C, 0)
    assert sent_messages([*view.on_link_lost(C, 1)]) == [(B, RequestLink(1, high_priority=True))]
    view.receive(RequestLink(1, high_priority=True), B, 2)
    effects = view.receive(RequestLink(1, high_priority=True), D, 3)
    assert (B, DropLink()) in sent_messages([*effects])
    assert (B, RequestLink(2, high_priority=True)) in sent_messages([*view.on_link_lost(D, 4)])
    assert sent_messages([*view.receive(AcceptLink(1), B, 5)]) == []
    view.receive(AcceptLink(2), B, 6)
    assert list(view.active) == [B]


def test_shuffle_ends_with_a_reply_and_keeps_the_passive_view_bounded() -> None:
    view = linked(alone(), B)
    names = tuple(PeerId(f"x{number}") for number in range(50))
    ((to, reply),) = sent_messages([*view.receive(Shuffle(C, 0, names), B, 0)])
    assert to == C
    assert isinstance(reply, ShuffleReply)
    assert len(view.passive) <= SMALL.passive_max
