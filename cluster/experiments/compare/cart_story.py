"""The story of one shopping cart in a network split, as the clients of one design saw it.

A client on the large side reads the cart and writes it, and then a client on the small side does the
same. After the heal, a last read shows which writes the cart still has. `cart_simulation` runs it.
"""

from __future__ import annotations

from typing import Final, Literal

from msgspec import Struct

from cluster.config import ArchitectureName
from cluster.values.members import NodeId

COMPARED_DESIGNS: Final[tuple[ArchitectureName, ...]] = ("majority", "failover", "masterless")
"""The designs of the guided demo, in the order of its steps."""

Answer = Literal["saved", "refused", "unknown"]
"""The response that a client got to its write."""
Fate = Literal["refused", "unknown", "lost", "kept"]
"""The final state of a write. Only a saved write can be lost or kept."""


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
