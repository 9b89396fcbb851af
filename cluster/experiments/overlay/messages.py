"""The messages, timers and effects of the overlay protocols. Cluster nodes never send these."""

from __future__ import annotations

from typing import NamedTuple, NewType

from msgspec import Struct

PeerId = NewType("PeerId", str)


class BroadcastId(NamedTuple):
    """The identifier of a broadcast: its author, and the author's sequence number starting at 1."""

    author: PeerId
    number: int


class BroadcastMessage(Struct, frozen=True, array_like=True):
    dot: BroadcastId
    after: tuple[BroadcastId, ...] = ()
    """The broadcasts on which this one directly depends (see `CausalOrder`)."""
    body: bytes = b""


# --- HyParView messages ----------------------------------------------------------------------


class JoinOverlay(Struct, frozen=True, array_like=True, tag=1):
    """A message in which a new peer asks an existing peer to admit it to the overlay network. The
    existing peer replies with `AcceptLink`, and announces the new peer to others with
    `ForwardJoin`.
    """

    number: int


class ForwardJoin(Struct, frozen=True, array_like=True, tag=2):
    """A message that announces a new peer and is forwarded along a random walk. The last peer on
    the walk connects to the new peer.
    """

    newcomer: PeerId
    hops: int
    """Number of hops that remain in the walk."""


class RequestLink(Struct, frozen=True, array_like=True, tag=3):
    """A request to become neighbours.

    A peer whose active view is full replies with `RefuseLink`, unless `high_priority` is true. The sender
    sets `high_priority` if it has no neighbours or is at the end of a `ForwardJoin` walk.
    """

    number: int
    high_priority: bool


class AcceptLink(Struct, frozen=True, array_like=True, tag=4):
    """Reply that accepts the `JoinOverlay` or `RequestLink` with the same number."""

    number: int


class RefuseLink(Struct, frozen=True, array_like=True, tag=5):
    """A reply that rejects a `RequestLink` because the peer already has the maximum number of
    neighbours. The requester then tries another peer.
    """

    number: int


class DropLink(Struct, frozen=True, array_like=True, tag=6):
    """A message that says that the sender has closed its link to the recipient. The recipient keeps
    the sender in its list of backup peers (the passive view).
    """


class Shuffle(Struct, frozen=True, array_like=True, tag=7):
    """A message with which peers exchange the names of other peers that they know. The message
    carries a sample from `origin` and is forwarded along random links. The last recipient replies
    with a sample of the same size.
    """

    origin: PeerId
    hops: int
    names: tuple[PeerId, ...]


class ShuffleReply(Struct, frozen=True, array_like=True, tag=8):
    """The reply to a `Shuffle` message. It contains a sample of the sender's backup peers (the
    passive view).
    """

    names: tuple[PeerId, ...]


# --- Plumtree and flooding messages ----------------------------------------------------------


class EagerPush(Struct, frozen=True, array_like=True, tag=9):
    """A message that carries a complete broadcast to a neighbour in the broadcast tree. If the
    neighbour already has the broadcast, it replies with `Prune`.
    """

    broadcast: BroadcastMessage
    hops: int
    """Number of links that the broadcast has crossed, including this one."""


class IHave(Struct, frozen=True, array_like=True, tag=10):
    """Announcement of the broadcasts that the sender has received. The recipient replies with
    `Graft` if an announced broadcast doesn't arrive in time.
    """

    dots: tuple[BroadcastId, ...]


class Graft(Struct, frozen=True, array_like=True, tag=11):
    """A request to send a missing broadcast and to add this link to the tree.

    The recipient replies with `EagerPush` if it still has the broadcast cached.
    """

    dot: BroadcastId


class Prune(Struct, frozen=True, array_like=True, tag=12):
    """A request to remove a link from the broadcast tree. From then on, the link carries only the
    identifiers of broadcasts and not their contents.
    """


class FloodCopy(Struct, frozen=True, array_like=True, tag=13):
    """A copy of a broadcast that is sent by flooding. It has no reply."""

    broadcast: BroadcastMessage
    hops: int


ViewMessage = (
    JoinOverlay
    | ForwardJoin
    | RequestLink
    | AcceptLink
    | RefuseLink
    | DropLink
    | Shuffle
    | ShuffleReply
)
TreeMessage = EagerPush | IHave | Graft | Prune
OverlayMessage = ViewMessage | TreeMessage | FloodCopy

OverlayTimer = tuple[str, BroadcastId | None]
"""A timer's kind, and the broadcast that it refers to, if any."""


# --- effects that the state machines return --------------------------------------------------


class SendToPeer(Struct, frozen=True):
    """An instruction for the driver to send a message to a peer. Membership messages arrive in
    order unless the link breaks.
    """

    to: PeerId
    message: OverlayMessage


class SetOverlayTimer(Struct, frozen=True):
    """An instruction for the driver to call `on_timer` at a given time. Timers cannot be cancelled, so
    the handlers ignore timers that are out of date.
    """

    timer: OverlayTimer
    at: int


class LinkUp(Struct, frozen=True):
    """A notification that a peer has become a neighbour."""

    peer: PeerId


class LinkDown(Struct, frozen=True):
    """A notification that a peer is no longer a neighbour, because the link failed or was closed."""

    peer: PeerId


class DeliverBroadcast(Struct, frozen=True):
    """A notification that a peer has received a broadcast for the first time. If the peer published
    the broadcast itself, `sender` is that peer.
    """

    broadcast: BroadcastMessage
    sender: PeerId
    hops: int


class DuplicateBroadcast(Struct, frozen=True):
    """A notification that a peer has received the same broadcast again. These notifications are
    counted to measure wasted traffic.
    """

    dot: BroadcastId
    sender: PeerId


ViewEffect = SendToPeer | SetOverlayTimer | LinkUp | LinkDown
TreeEffect = SendToPeer | SetOverlayTimer | DeliverBroadcast | DuplicateBroadcast
OverlayEffect = ViewEffect | TreeEffect
