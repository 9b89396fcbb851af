"""Tests of the Plumtree broadcast protocol. A duplicate message removes a link from the tree, a
missing message adds a link, and memory use is bounded.
"""

from __future__ import annotations

import msgspec
import pytest

from cluster.config import PlumtreeConfig
from cluster.experiments.overlay.broadcast import LAZY, MISSING, Flooding, Plumtree
from cluster.experiments.overlay.messages import (
    AcceptLink,
    BroadcastId,
    BroadcastMessage,
    DeliverBroadcast,
    DuplicateBroadcast,
    EagerPush,
    FloodCopy,
    ForwardJoin,
    Graft,
    IHave,
    OverlayMessage,
    PeerId,
    Prune,
    SendToPeer,
    SetOverlayTimer,
    Shuffle,
)

ME, A, B, C = (PeerId(name) for name in ("me", "a", "b", "c"))
FIRST = BroadcastMessage(BroadcastId(A, 1), (), b"first")
CONFIG = PlumtreeConfig()


def tree(*neighbours: PeerId, config: PlumtreeConfig = CONFIG) -> Plumtree:
    made = Plumtree(ME, config)
    for peer in neighbours:
        assert made.on_link_up(peer, 0) == []
    return made


def test_broadcast_is_delivered_pushed_eagerly_and_announced_lazily() -> None:
    mine = tree(A, B, C)
    effects = mine.receive(EagerPush(FIRST, 3), A, 5)
    assert effects == [
        SendToPeer(B, EagerPush(FIRST, 4)),
        SendToPeer(C, EagerPush(FIRST, 4)),
        DeliverBroadcast(FIRST, A, 3),
    ]
    mine.receive(Prune(), C, 6)
    second = BroadcastMessage(BroadcastId(A, 2))
    assert mine.receive(EagerPush(second, 1), A, 7) == [
        SendToPeer(B, EagerPush(second, 2)),
        DeliverBroadcast(second, A, 1),
        SetOverlayTimer(LAZY, 7 + CONFIG.lazy_period_us),
    ]


def test_a_duplicate_prunes_its_link_at_both_ends() -> None:
    mine = tree(A, B)
    mine.receive(EagerPush(FIRST, 1), A, 0)
    assert mine.receive(EagerPush(FIRST, 1), B, 1) == [
        DuplicateBroadcast(FIRST.dot, B),
        SendToPeer(B, Prune()),
    ]
    assert (list(mine.eager), list(mine.lazy)) == ([A], [B])
    other = tree(A, B)
    other.receive(Prune(), B, 0)
    assert (list(other.eager), list(other.lazy)) == ([A], [B])


def test_broadcast_is_announced_on_lazy_links_except_to_its_senders() -> None:
    mine = tree(A, B)
    mine.receive(Prune(), B, 0)
    mine.receive(EagerPush(FIRST, 1), A, 0)
    assert mine.on_timer(LAZY, CONFIG.lazy_period_us) == [SendToPeer(B, IHave((FIRST.dot,)))]
    given = tree(A, B)
    given.receive(EagerPush(FIRST, 1), A, 0)
    given.receive(Prune(), A, 0)
    assert given.on_timer(LAZY, CONFIG.lazy_period_us) == []


def test_link_grafted_before_the_announcement_still_receives_it() -> None:
    """The peer joins the tree after the broadcast was pushed. It must still receive the `IHave`
    announcement, or it would never learn of the broadcast.
    """
    mine = tree(A, B)
    mine.receive(Prune(), B, 0)
    mine.receive(EagerPush(FIRST, 1), A, 1)
    mine.receive(Graft(BroadcastId(A, 99)), B, 2)
    assert B in mine.eager
    assert mine.on_timer(LAZY, 1 + CONFIG.lazy_period_us) == [SendToPeer(B, IHave((FIRST.dot,)))]


def test_missing_broadcast_is_requested_from_each_announcer_in_turn() -> None:
    mine = tree(A, B, C)
    mine.receive(Prune(), B, 0)
    dot = FIRST.dot
    assert mine.receive(IHave((dot,)), B, 0) == [
        SetOverlayTimer((MISSING, dot), CONFIG.graft_after_us)
    ]
    assert mine.receive(IHave((dot,)), C, 1) == []
    at = CONFIG.graft_after_us
    again = SetOverlayTimer((MISSING, dot), at + CONFIG.graft_again_us)
    assert mine.on_timer((MISSING, dot), at) == [SendToPeer(B, Graft(dot)), again]
    assert B in mine.eager
    assert mine.on_timer((MISSING, dot), again.at)[0] == SendToPeer(C, Graft(dot))
    assert mine.on_timer((MISSING, dot), again.at * 2) == []
    # Every peer that announced the missing broadcast has been asked for it. A new announcement must
    # restart the retry timer.
    assert mine.receive(IHave((dot,)), C, again.at * 3) != []


def test_broadcast_that_arrives_in_time_is_not_requested() -> None:
    mine = tree(A, B)
    mine.receive(IHave((FIRST.dot,)), B, 0)
    mine.receive(EagerPush(FIRST, 1), A, 1)
    assert mine.on_timer((MISSING, FIRST.dot), CONFIG.graft_after_us) == []
    assert mine.receive(IHave((FIRST.dot,)), B, CONFIG.graft_after_us) == []


def test_graft_makes_the_link_eager_and_resends_the_broadcast() -> None:
    mine = tree(A, B)
    mine.receive(Prune(), B, 0)
    mine.receive(EagerPush(FIRST, 2), A, 0)
    assert mine.receive(Graft(FIRST.dot), B, 1) == [SendToPeer(B, EagerPush(FIRST, 3))]
    assert B in mine.eager


def test_recent_broadcasts_are_announced_to_a_new_neighbour() -> None:
    mine = tree(A)
    mine.receive(EagerPush(FIRST, 1), A, 0)
    assert mine.on_link_up(B, 1) == [SendToPeer(B, IHave((FIRST.dot,)))]


def test_missing_broadcast_is_not_requested_from_a_former_neighbour() -> None:
    mine = tree(A, B)
    mine.receive(IHave((FIRST.dot,)), B, 0)
    mine.on_link_down(B)
    assert mine.on_timer((MISSING, FIRST.dot), CONFIG.graft_after_us) == []
    assert list(mine.eager) == [A]


def test_all_retained_state_is_bounded() -> None:
    config = PlumtreeConfig(kept_max=3, seen_max=5, missing_max=2, announced_max=4)
    mine = tree(A, B, config=config)
    for number in range(1, 30):
        mine.receive(EagerPush(BroadcastMessage(BroadcastId(A, number)), 1), A, 0)
    (announcement,) = mine.on_link_up(C, 0)
    assert announcement == SendToPeer(
        C, IHave(tuple(BroadcastId(A, number) for number in (27, 28, 29)))
    )
    assert mine.receive(Graft(BroadcastId(A, 1)), B, 0) == []
    waits = mine.receive(IHave(tuple(BroadcastId(B, number) for number in range(1, 9))), B, 0)
    assert len(waits) == 2


def test_flooding_forwards_each_broadcast_once() -> None:
    flood = Flooding(ME, CONFIG)
    effects = flood.receive(FloodCopy(FIRST, 1), A, [A, B, C])
    assert effects == [
        SendToPeer(B, FloodCopy(FIRST, 2)),
        SendToPeer(C, FloodCopy(FIRST, 2)),
        DeliverBroadcast(FIRST, A, 1),
    ]
    assert flood.receive(FloodCopy(FIRST, 2), B, [A, B, C]) == [DuplicateBroadcast(FIRST.dot, B)]
    mesh = Flooding(ME, CONFIG, forward_received=False)
    assert mesh.receive(FloodCopy(FIRST, 1), A, [A, B, C]) == [DeliverBroadcast(FIRST, A, 1)]


@pytest.mark.parametrize(
    "message",
    [
        EagerPush(BroadcastMessage(BroadcastId(A, 2), (FIRST.dot,), b"x"), 3),
        IHave((FIRST.dot,)),
        Graft(FIRST.dot),
        Prune(),
        Shuffle(A, 2, (A, B)),
        ForwardJoin(A, 1),
        AcceptLink(4),
    ],
)
def test_overlay_messages_round_trip_through_the_codec(message: OverlayMessage) -> None:
    assert msgspec.msgpack.decode(msgspec.msgpack.encode(message), type=OverlayMessage) == message
