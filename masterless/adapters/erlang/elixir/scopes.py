"""Finds the `pg` scopes of one node. A scope's process and its ETS table have the same name."""

from __future__ import annotations

from collections.abc import Set
from typing import Final

from cluster.values.members import NodeId
from masterless.adapters.erlang.dist.terms import Atom
from masterless.adapters.erlang.elixir.remote import RpcClient
from masterless.adapters.erlang.readers.libraries import CANDIDATES_MAX, read_initial_calls

SCOPE: Final = (Atom("pg"), Atom("init"), 1)


class ScopeFinder:
    """A finder that examines each candidate only once for as long as its name stays registered."""

    def __init__(self, remote: RpcClient, node: NodeId) -> None:
        self.scopes: frozenset[str] = frozenset()
        self._remote = remote
        self._node = node
        self._examined: frozenset[str] = frozenset()

    async def refresh(self, registered: frozenset[str], tables: Set[str]) -> None:
        """Update `scopes`, given the names of the node's processes and tables."""
        candidates = registered & tables
        new = [Atom(name) for name in sorted(candidates - self._examined)[:CANDIDATES_MAX]]
        processes = await read_initial_calls(self._remote.send_calls, self._node, new)
        found = (str(name) for name, _, initial_call in processes if initial_call == SCOPE)
        self.scopes = (self.scopes & candidates).union(found)
        self._examined = (self._examined & candidates).union(new)
