"""The list of a cluster's past trouble, which `incidents` prints and the dashboard paints.

The list is derived from successive views. It isn't part of a `ClusterView`, so it is never stored.
Times are microseconds since the Unix epoch.
"""

from __future__ import annotations

from typing import Final, Literal

from msgspec import Struct

from cluster.analysis.incidents.model import Incident
from cluster.values.members import NodeId

TroubleKind = Literal["incident", "alarm", "unstable", "requests", "restart"]
"""The evidence that names a row: an incident, an alarm, an unstable period, a run of failed
requests, or a restart of all nodes.
"""


class TroubleRow(Struct, frozen=True, kw_only=True):
    """One failure, with the alarms and the failed requests that it caused."""

    kind: TroubleKind
    began: int
    ended: int
    """0 if the trouble isn't over."""
    text: str
    short: str = ""
    """A short form of the text. Empty if there is none."""
    nodes: tuple[NodeId, ...] = ()
    failed_requests: int | None = None
    """Number of valid requests that failed at the nodes, or None if no node counted them."""
    began_earlier: bool = False
    """Whether `began` is only the time at which the trouble was first seen."""
    incident: Incident | None = None
    """The incident that has the stages of the recovery. It is the latest if the row covers several."""


class TroubleList(Struct, frozen=True, kw_only=True):
    """All known trouble, and the limits of that knowledge."""

    rows: tuple[TroubleRow, ...] = ()
    """The rows in the order of their starts."""
    complete_since: int = 0
    """The time from which no node's trouble is missing, or 0 if there is no such time."""
    partial_since: int = 0
    """The earlier time from which only the trouble of `shorter_memories` is missing, or 0."""
    shorter_memories: dict[NodeId, int] = {}
    """The nodes whose own trouble is known only from a later time, with that time. It is 0 for a
    node that couldn't be read.
    """
    without_snapshots: tuple[NodeId, ...] = ()
    """The nodes that retain no snapshots, so that no alarm before `partial_since` or
    `complete_since` is known."""
    is_external: bool = False
    """Whether the cluster is an external system, which retains no history."""
    has_uncounted_requests: bool = False
    """Whether a node was down, so that the rows don't count the requests that were sent to it."""
    is_reading: bool = False
    """Whether the past is still being analyzed, so that rows are missing."""


READING: Final = TroubleList(is_reading=True)
