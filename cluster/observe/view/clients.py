"""What the clients of a workload experienced, with one lane for each node."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from cluster.facts.observer import WritesAudited
from cluster.observe.view.own_writes import OwnWrite
from cluster.observe.view.rooms import NodeKey
from cluster.values.observer.writes import NodeWrites

PERIODS_MAX: Final = 120
"""Maximum number of periods in a lane. A lane without failures needs only one."""


class WritePeriod(Struct, frozen=True, array_like=True, gc=False):
    """A period in which all, some or none of the writes through a node were acknowledged."""

    began: int
    ended: int
    acknowledged: int
    failed: int
    """Number of writes that were refused or timed out. Both counts are 0 if writes only waited."""


class WriteSample(Struct, frozen=True, array_like=True, gc=False):
    """The built-in workload's writes that ended in one interval, after all retries."""

    at: int
    interval_us: int
    saved: int
    failed: int
    """Number of writes that failed or had an unknown outcome."""


class ClientLane(Struct, frozen=True, gc=False):
    totals: NodeWrites
    periods: tuple[WritePeriod, ...] = ()
    """The latest periods, oldest first. No write was sent in the gaps between them."""


class ClientsView(Struct, frozen=True, gc=False):
    lanes: dict[NodeKey, ClientLane] = {}
    """The lanes by node. Empty if no workload runs."""
    source: str = ""
    """The name of the workload's file, or an empty string for a built-in workload."""
    reads_back: bool = True
    counted_at: int = 0
    audit: WritesAudited | None = None
    """The result of the latest audit."""
    audited_at: int = 0
    awaits_audit: bool = False
    samples: tuple[WriteSample, ...] = ()
    """The last `HISTORY_MAX` intervals, oldest first."""
    outages: tuple[tuple[int, int], ...] = ()
    """The start and the end of the latest periods in which no waiting write was saved."""
    own_writes: tuple[OwnWrite, ...] = ()
    """The user's latest acknowledged writes, oldest first."""
