"""The story of one shopping cart in a network split, as the clients of one design saw it.

A client on the large side reads the cart and writes it, and then a client on the small side does the
same. After the heal, a last read shows which writes the cart still has. `cart_simulation` runs it.
"""

from __future__ import annotations

from msgspec import Struct

from cluster.config import ArchitectureName
from cluster.experiments.compare.rerun import Fate
from cluster.values.action_history import Answer
from cluster.values.members import NodeId


class SideVisit(Struct, frozen=True):
    """The read and the write of one side's client."""

    nodes: tuple[NodeId, ...]
    masters: tuple[NodeId, ...]
    """The nodes of this side that acted as master."""
    read: tuple[str, ...] | None
    """The values that the read returned, or None if it failed."""
    is_stale: bool
    """Whether the read missed the latest saved write."""
    value: str
    answer: Answer


class CartStory(Struct, frozen=True):
    design: ArchitectureName
    before: str
    """The cart's value before the split."""
    large: SideVisit
    small: SideVisit
    """The side that writes last, so that no later write can have replaced its value."""
    after: tuple[str, ...]
    """The values that a read returned after the heal."""
    discarders: tuple[NodeId, ...]
    """The nodes that reported that they discarded writes."""

    @property
    def sides(self) -> tuple[SideVisit, SideVisit]:
        return self.large, self.small

    @property
    def fate(self) -> Fate:
        """The fate of the small side's write."""
        if self.small.answer != "saved":
            return self.small.answer
        return "kept" if self.small.value in self.after else "lost"

    @property
    def has_stale_read(self) -> bool:
        return any(side.is_stale for side in self.sides)

    @property
    def has_siblings(self) -> bool:
        return len(self.after) > 1
