"""The identity of a room's state, which lets every node recognize the state of a closed room.

A fencing token can't do that. The other side of a network split can acquire a room with a higher token
than the one that closes it, and a reopened room has the same name as the closed one.

Each state therefore has the *openings* that it descends from. An opening is the token of the acquisition
that created the room. A state has several if both sides of a split created the room and were merged.
A close stores those openings in its tombstone, and every later checkpoint of the name repeats them. A
state is *closed* if any tombstone, checkpoint or instance lists one of its openings as closed. Nodes
stop such an instance, reject its checkpoints, and never merge its state.

One process issues rising token numbers for a name. If an opening is closed, the earlier openings of
the same process also preceded that close, so a list of closes needs only one entry for each process.
A room that is created without knowledge of a close has a new opening, and survives that close.

Two attempts of one `open` request can each create the room, if the first reply is lost. Both states then
have a further opening, which is derived from the identity of the request, so that one close ends both.

Releases before 0.15 store no lineage. The token of such a checkpoint serves as its opening.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from hashlib import blake2b
from typing import Annotated, Final

from msgspec import Meta, Struct

from cluster.values.members import Count

OPENINGS_MAX: Final = 4
"""Maximum number of openings of one state. A merge keeps the earliest ones."""
CLOSED_MAX: Final = 8
"""Maximum number of processes in a list of closes, which has to fit the content type of a tombstone.
The list keeps the latest ones.
"""
_TOMBSTONE_TYPE: Final = "closed-room"
_ENTRY: Final = re.compile(r";([0-9a-f]{1,13})\.([0-9a-f]{10})")


class Opening(Struct, frozen=True, array_like=True, order=True):
    """The token with which a room was created."""

    number: Count
    process: Annotated[str, Meta(pattern=r"^[0-9a-f]{10}\Z")]
    """A hash of the token's node and boot epoch."""


Openings = Annotated[tuple[Opening, ...], Meta(max_length=64)]


def make_opening(token_number: int, node: str, epoch: int) -> Opening:
    return Opening(token_number, blake2b(f"{node}.{epoch}".encode(), digest_size=5).hexdigest())


def opening_of_request(write_id: bytes) -> Opening:
    """Return the opening that all attempts of a request share. A full list of closes drops it first."""
    return Opening(0, blake2b(write_id, digest_size=5).hexdigest())


def join_closes(*lists: Openings) -> Openings:
    """Return the latest closed opening of each process in the lists, latest first."""
    latest = {opening.process: opening for opening in sorted(set[Opening]().union(*lists))}
    return tuple(sorted(latest.values(), reverse=True))


class Lineage(Struct, frozen=True, array_like=True):
    """The origin of a room's state, and the closes of the same name that its holder knows of."""

    openings: Openings = ()
    closed: Openings = ()

    def is_closed_by(self, closed: Openings) -> bool:
        return any(
            opening.process == close.process and opening.number <= close.number
            for close in closed
            for opening in self.openings
        )

    def closes_after_closing(self, current: Opening) -> Openings:
        """Return the list of closes for the tombstone of this room. `current` is the closing
        instance's token, so that a reopened room can choose a higher one.
        """
        own = join_closes(self.openings, (current,))
        processes = {opening.process for opening in own}
        joined = join_closes(own, self.closed)
        own_first = sorted(joined, key=lambda opening: opening.process not in processes)
        return tuple(own_first[:CLOSED_MAX])


NO_LINEAGE: Final = Lineage()


def merge_lineages(lineages: Iterable[Lineage], closed: Openings = ()) -> Lineage:
    """Return the lineage of the merge of several states, with further known closes."""
    openings: set[Opening] = set()
    for lineage in lineages:
        openings.update(lineage.openings)
        closed = join_closes(closed, lineage.closed)
    return Lineage(tuple(sorted(openings)[:OPENINGS_MAX]), closed[:CLOSED_MAX])


def encode_tombstone_type(closed: Openings) -> str:
    """Return the content type of a tombstone that lists closes. Every release replicates it."""
    entries = (f";{opening.number:x}.{opening.process}" for opening in closed[:CLOSED_MAX])
    return _TOMBSTONE_TYPE + "".join(entries)


def decode_tombstone_type(content_type: str) -> Openings:
    """Return the closes that a tombstone lists. The tombstones of earlier releases list none."""
    if not content_type.startswith(_TOMBSTONE_TYPE):
        return ()
    entries = _ENTRY.findall(content_type)
    return tuple(Opening(int(number, 16), process) for number, process in entries)
