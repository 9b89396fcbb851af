"""Injected faults of a real node's disk and clock. Only a node with temporary data accepts them.

The faults exist inside the process. They never fill a file system or set the machine's clock, and
`corrupt` changes one row of the node's own database.
"""

from __future__ import annotations

import msgspec

from cluster.config import MS
from cluster.protocol.store.ring import partition_of
from cluster.runtime.network.faults import FaultError
from cluster.runtime.options import NodeOptions
from cluster.runtime.storage.store import Store
from cluster.values.fault_amounts import describe_setting, is_in_range
from cluster.values.faults import FAULTS, ActiveFaultDescriptions, FaultKind


class HostFaults:
    """The active faults of one node's disk and clock."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._amounts: dict[FaultKind, int] = {}
        self.clock_offset_us = 0

    def set(self, kind: FaultKind, amount: int | None) -> None:
        """Inject a fault with an amount in milliseconds, or end it if `amount` is None."""
        row = FAULTS[kind]
        if not is_in_range(row, amount or 0) or (row.amount_max and amount == 0):
            raise FaultError(f"the amount_ms of a {kind} fault is missing or out of range")
        match kind:
            case "full disk":
                self._store.health.is_filled = amount is not None
            case "slow disk":
                self._store.health.commit_delay_s = (amount or 0) / 1_000
            case "clock":
                self.clock_offset_us = (amount or 0) * MS
            case _:
                raise FaultError(f"a real node has no {kind} fault")
        if amount is None:
            self._amounts.pop(kind, None)
        else:
            self._amounts[kind] = amount

    def try_corrupt(self, key: bytes) -> bool:
        """Damage the stored record of a key. Return False if the node has no intact record."""
        partition = partition_of(key, self._store.identity.partitions)
        return self._store.try_corrupt_record(partition, key)

    def describe_active(self) -> ActiveFaultDescriptions:
        amounts = sorted(self._amounts.items())
        return tuple(describe_setting(FAULTS[kind], amount) for kind, amount in amounts)


def create_host_faults(options: NodeOptions, store: Store) -> HostFaults | None:
    """Return the faults with which a node starts, or None if its data isn't temporary."""
    if not options.temporary_data:
        return None
    faults = HostFaults(store)
    amounts = msgspec.json.decode(options.host_faults or "{}", type=dict[FaultKind, int])
    for kind, amount in amounts.items():
        faults.set(kind, amount)
    return faults
