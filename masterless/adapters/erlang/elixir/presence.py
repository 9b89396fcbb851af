"""Compares the presences that each node tracks with the copies that its peers have.

A tracker shard keeps the presences of all nodes in an ETS table, each with the name of the node that
tracks it and that node's logical clock. A copy normally lags by one broadcast, so on a busy cluster it
always differs from the original. It is stale only if it differs and also stays the same.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from itertools import product
from typing import Final, NamedTuple

from cluster.values.members import NodeId
from masterless.adapters.erlang.dist.terms import Atom, Term
from masterless.adapters.erlang.elixir.programs import PRESENCE_DIGESTS
from masterless.adapters.erlang.elixir.remote import UNEXPECTED, RemoteReadError, RpcClient
from masterless.adapters.erlang.readers.libraries import UNKNOWN, PresenceTracker
from masterless.adapters.erlang.replies import as_integer, strip_elixir_prefix

ROWS_MAX: Final = 2_000_000
"""Maximum number of rows that a node examines in one read. It scans each table once per node."""
STALE_S: Final = 4.0
"""Seconds after which an unchanged copy is stale. A tracker broadcasts every 1.5 s by default."""


class PresenceReplica(NamedTuple):
    """The presences of one node in the tables of one tracker."""

    total: int
    digests: tuple[Term, ...]
    """A hash for each shard."""


class Presences(NamedTuple):
    """The result of one read of a node."""

    copies: Mapping[tuple[str, NodeId], PresenceReplica] = {}
    """The presences by the tracker's name and the node that tracks them."""
    read_at: float = 0.0


class StalePresenceReplica(NamedTuple):
    tracker: str
    origin: NodeId
    holder: NodeId
    copy: PresenceReplica


def count_rows_to_scan(trackers: Iterable[PresenceTracker], node_count: int) -> int:
    return node_count * sum(tracker.presences for tracker in trackers)


async def read_presences(
    remote: RpcClient, trackers: Sequence[PresenceTracker], origins: Sequence[NodeId]
) -> dict[tuple[str, NodeId], PresenceReplica]:
    """Summarize the presences of each origin in each tracker. Raises RemoteReadError."""
    if any(tracker.presences == UNKNOWN for tracker in trackers):
        raise RemoteReadError("they could not be counted")
    if count_rows_to_scan(trackers, len(origins)) > ROWS_MAX:
        raise RemoteReadError("there are too many")
    copies, anything, clock = {}, Atom("_"), Atom("$1")
    for tracker in trackers:
        tables = [Atom(f"{tracker.name}_shard{number}") for number in range(tracker.shards)]
        scans = list(product(origins, tables))
        selections: list[Term] = [
            [((anything, anything, ((Atom(origin), anything), clock)), [], [clock])]
            for origin, _ in scans
        ]
        totals, digests = await remote.evaluate_to_lists(
            PRESENCE_DIGESTS, 2, Some=[table for _, table in scans], Selections=selections
        )
        if not len(totals) == len(digests) == len(scans):
            raise RemoteReadError(UNEXPECTED)
        for number, origin in enumerate(origins):
            shards = slice(number * len(tables), (number + 1) * len(tables))
            copy = PresenceReplica(sum(map(as_integer, totals[shards])), tuple(digests[shards]))
            copies[strip_elixir_prefix(tracker.name), origin] = copy
    return copies


class StalePresenceDetector:
    """Times the copies that differ from their originals."""

    def __init__(self) -> None:
        self.is_measuring = False
        """Whether a copy that differed when it was first compared might still turn out stale."""
        self._compared: set[tuple[str, NodeId, NodeId]] = set()
        self._differing: dict[StalePresenceReplica, tuple[float, bool]] = {}
        """The time since which each copy has differed, and whether it did so from the start."""

    def find_stale_copies(
        self, nodes: Mapping[NodeId, Presences], links: Iterable[tuple[NodeId, NodeId]]
    ) -> list[StalePresenceReplica]:
        """Compare the given pairs of an origin and a holder, and return the stale copies."""
        compared, differing, stale = set(), {}, []
        for origin, holder in links:
            times = nodes[origin].read_at, nodes[holder].read_at
            for (tracker, node), original in nodes[origin].copies.items():
                copy = nodes[holder].copies.get((tracker, origin)) if node == origin else None
                if copy is None or len(copy.digests) != len(original.digests):
                    continue
                compared.add((tracker, origin, holder))
                if copy != original:
                    key = StalePresenceReplica(tracker, origin, holder, copy)
                    is_first = (tracker, origin, holder) not in self._compared
                    since, _ = differing[key] = self._differing.get(key, (max(times), is_first))
                    stale += [key] if min(times) - since >= STALE_S else []
        self._compared, self._differing = compared, differing
        self.is_measuring = not stale and any(is_first for _, is_first in differing.values())
        return stale
