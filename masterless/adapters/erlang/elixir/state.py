"""The input of the health checks for an application."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import permutations
from typing import NamedTuple, TypeAlias

from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import RingLayout
from masterless.adapters.erlang.dist.terms import Pid
from masterless.adapters.erlang.elixir.blocked import BlockedProcess
from masterless.adapters.erlang.elixir.horde import HordeState
from masterless.adapters.erlang.elixir.names import RegistryNames
from masterless.adapters.erlang.elixir.presence import Presences
from masterless.adapters.erlang.elixir.pubsub import PubSubState


class ApplicationState(NamedTuple):
    """The latest state of the application on one responding node."""

    connected: frozenset[NodeId]
    hidden: frozenset[NodeId] = frozenset()
    connects_all: bool = True
    """Whether `global` shares its names with the connected nodes (`connect_all`)."""
    applications: frozenset[str] = frozenset()
    versions: Mapping[str, str] = {}
    """The version of each running application."""
    is_changing: bool = False
    """Whether the node is starting an application or shutting down, as it does during a deploy."""
    is_new: bool = False
    """Whether the node started so recently that it might not have started its libraries yet."""
    registered: frozenset[str] = frozenset()
    hordes: Mapping[str, HordeState] = {}
    names: Mapping[str, RegistryNames] = {}
    pubsubs: Mapping[str, PubSubState] = {}
    rings: Mapping[str, RingLayout] = {}
    blocked: tuple[BlockedProcess, ...] = ()
    callees: Mapping[str, Pid] = {}
    """The processes of this node that blocked servers are calling, by registered name."""
    trackers: Mapping[str, int] = {}
    """The number of shards of each Phoenix tracker, such as a Presence module."""
    presences: Presences = Presences()
    scopes: frozenset[str] = frozenset()
    """The names of the `pg` scopes."""
    creation: int = 0
    """The node's creation number, which changes on every restart."""


AppStates: TypeAlias = Mapping[NodeId, ApplicationState]
SubjectAndFinding = tuple[str, Finding]
"""A finding, and the name of the registry, ring or process that it is about."""


def connected_pairs(states: AppStates, names: Iterable[NodeId]) -> Iterator[tuple[NodeId, NodeId]]:
    """Yield each ordered pair of the given nodes in which both nodes are connected to each other.

    The libraries are expected to agree only between connected nodes. A network partition is
    reported by a separate finding.
    """
    for first, second in permutations(sorted(names), 2):
        if second in states[first].connected and first in states[second].connected:
            yield first, second
