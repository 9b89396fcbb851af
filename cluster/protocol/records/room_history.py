"""The history of a room's state, which shows whether one state is an ancestor of another.

The causal context of the room's record can't show that. It advances with every acquisition, even if the
state is unchanged, and a room without checkpoints changes without writing its record.

A history is a version vector with one entry for each fencing token under which the state has changed.
The changes under one token are sequential. To limit its size, a history forgets its older entries, and
records that it has. A concurrent state therefore never looks like an ancestor.
"""

from __future__ import annotations

from hashlib import blake2b
from typing import Annotated, Final

from msgspec import Meta, Struct

from cluster.values.members import Count
from cluster.values.room_lineage import Opening, Openings

EARLIER_MAX: Final = 32
"""Maximum number of earlier entries. A history keeps the room's creation and the latest entries."""


class Change(Struct, frozen=True, array_like=True, order=True):
    """One change of a state. `writer` identifies the fencing token of the instance that made it."""

    writer: Opening
    count: Count
    """The number of the change. It is 1 for the first state, and 0 for a state of version 0.15."""


Changes = Annotated[tuple[Change, ...], Meta(max_length=256)]


class History(Struct, frozen=True, array_like=True):
    """The changes that a state includes."""

    latest: Changes = ()
    """The changes that no other change of the state follows. There are several after a merge."""
    earlier: Changes = ()
    """The last change of each other writer."""
    forgotten: Count = 0
    """The highest token number among the entries that were dropped from `earlier`."""

    def covers(self, changes: Changes) -> bool:
        """Return whether the state includes the changes, and therefore all that preceded them."""
        counts = {change.writer: change.count for change in (*self.earlier, *self.latest)}
        return all(counts.get(change.writer, -1) >= change.count for change in changes)

    def may_have_forgotten(self, changes: Changes) -> bool:
        """Return whether the state might include the changes, although `covers` can't confirm that."""
        if not self.forgotten or self.covers(changes):
            return False
        known = {change.writer for change in (*self.earlier, *self.latest)}
        missing = (change.writer for change in changes if not self.covers((change,)))
        return all(writer.number <= self.forgotten and writer not in known for writer in missing)

    def has_gap_since(self, token_number: int) -> bool:
        """Return whether entries of this token or later ones are missing. Version 0.15 drops all."""
        changes = (*self.earlier, *self.latest)
        is_dropped = any(not c.count and c.writer.number > token_number for c in changes)
        return is_dropped or self.forgotten > 0

    def after(self, change: Change) -> History:
        """Return the history of the state after a further change."""
        if len(self.latest) == 1 and self.latest[0].writer == change.writer:
            return History((change,), self.earlier, self.forgotten)  # This is the common case.
        return _make_history((change,), (*self.earlier, *self.latest), self.forgotten)

    def join(self, other: History) -> History:
        """Return the history of the merge of two states."""
        latest = {c for c in self.latest if c in other.latest or not other.covers((c,))}
        latest |= {c for c in other.latest if not self.covers((c,))}
        known = (*self.earlier, *self.latest, *other.earlier, *other.latest)
        return _make_history(tuple(sorted(latest)), known, max(self.forgotten, other.forgotten))

    def with_ancestor(self, changes: Changes) -> History:
        """Return the history with changes that other evidence shows it to include."""
        return History(self.latest, tuple(sorted({*self.earlier, *changes})), self.forgotten)


NO_HISTORY: Final = History()


def _make_history(latest: Changes, known: Changes, forgotten: int) -> History:
    writers = {change.writer for change in latest}
    earlier = sorted({c.writer: c for c in sorted(known) if c.writer not in writers}.values())
    while len(earlier) > EARLIER_MAX:
        forgotten = max(forgotten, earlier.pop(1).writer.number)
    return History(latest, tuple(earlier), forgotten)


def initial_history(openings: Openings) -> History:
    """Return the history of the state that `init` returns. It is the same after each loss of a state
    without checkpoints, so that such a state is an ancestor of the lost one.
    """
    return History((Change(openings[0], 1),))


def legacy_history(openings: Openings, writer: Opening, state: bytes) -> History:
    """Return a history for a state of version 0.15. It identifies only that state and its creation."""
    digest = blake2b(writer.process.encode() + state, digest_size=5).hexdigest()
    return initial_history(openings).after(Change(Opening(writer.number, digest), 0))
