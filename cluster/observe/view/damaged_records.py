"""The corrupt records that an observer knows, whether or not their nodes have noticed them."""

from __future__ import annotations

from msgspec import Struct

from cluster.values.members import NodeId
from cluster.values.replicas import Arrival


class DamagedRecord(Struct, frozen=True, gc=False):
    """One node's record of a key, from its corruption to its repair."""

    node: NodeId
    key: str
    began: int
    found_at: int = 0
    """The time at which the node reported a failed checksum in the key's partition, or 0."""
    is_observed: bool = False
    """Whether the observer has read the corrupt record."""
    repaired_at: int = 0
    """The time at which the observer found an intact record again, or 0."""
    repair: Arrival | None = None
    """The message that replaced the corrupt record, if the node reports it."""

    @property
    def replaced_at(self) -> int:
        """The best known time of the repair, or 0."""
        return self.repair.at if self.repair is not None else self.repaired_at


DamagedRecords = tuple[DamagedRecord, ...]
