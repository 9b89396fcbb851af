"""Reads the libring hash rings of one node.

A ring is a `gb_trees` tree from token to member, and a key belongs to the first token at or after
its hash. The node computes a digest of each ring, and a ring is transferred only when that changes.
"""

from __future__ import annotations

from collections.abc import Set
from typing import Final

from cluster.observe.rings.phash2 import LIBRING_RANGE
from cluster.observe.rings.ring_ranges import build_layout
from cluster.values.members import NodeId
from cluster.values.observer.observed import RingLayout, RingTerms
from masterless.adapters.erlang.dist.terms import Atom, Term
from masterless.adapters.erlang.elixir.programs import RING_DIGESTS
from masterless.adapters.erlang.elixir.remote import UNEXPECTED, RpcClient, get_map_value
from masterless.adapters.erlang.elixir.syntax import format_name
from masterless.adapters.erlang.replies import as_integer, as_list, strip_elixir_prefix
from masterless.adapters.erlang.rpc.calls import CallResult
from masterless.adapters.erlang.rpc.guard_programs import RING_PREFIX

RINGS_MAX: Final = 32
RING_BYTES_MAX: Final = 2_000_000
"""Maximum size of a ring that is transferred. A ring of 200 nodes has about 1 MB."""
BUILT_IN_RING: Final = f"{RING_PREFIX}Elixir.HashRing.Worker"
"""The table of an empty ring that libring always starts."""
TEMPLATE: Final = RingLayout(
    (), (), (), 0, LIBRING_RANGE - 1, 1, 0, "phash2", RingTerms(replica="owner")
)


class RingReader:
    """A reader for the libring hash rings of one node. Each instance is used for a single
    connection.
    """

    def __init__(self, remote: RpcClient) -> None:
        self.layouts: dict[str, RingLayout] = {}
        """The layout of each ring. The same dictionary is reused until a ring changes."""
        self.skipped: dict[str, str] = {}
        """The rings that couldn't be read, each with the reason."""
        self._remote = remote
        self._digests: dict[str, Term] = {}

    async def refresh(self, ets_tables: Set[str]) -> None:
        """Read the node's rings and update `layouts`. `ets_tables` contains the names of the node's ETS
        tables.
        """
        rings = sorted(
            name for name in ets_tables - {BUILT_IN_RING} if name.startswith(RING_PREFIX)
        )
        names = {table: strip_elixir_prefix(table.removeprefix(RING_PREFIX)) for table in rings}
        skipped = {
            names[table]: f"the node has over {RINGS_MAX} rings" for table in rings[RINGS_MAX:]
        }
        layouts: dict[str, RingLayout] = {}
        some: list[Term] = [*map(Atom, rings[:RINGS_MAX])]
        digests, sizes = (
            await self._remote.evaluate_to_lists(RING_DIGESTS, 2, Some=some) if some else ([], [])
        )
        for table, digest, size in zip(rings, digests, sizes, strict=False):
            name = names[table]
            if as_integer(size) > RING_BYTES_MAX:
                skipped[name] = "the ring is too large"
            elif name in self.layouts and self._digests.get(table) == digest:
                layouts[name] = self.layouts[name]
            elif layout := parse_ring(
                await self._remote.call("ets", "lookup", Atom(table), Atom("ring"))
            ):
                layouts[name] = layout
            else:
                skipped[name] = UNEXPECTED
        self._digests, self.skipped = dict(zip(rings, digests, strict=False)), skipped
        if layouts != self.layouts:
            self.layouts = layouts


def parse_ring(rows: CallResult) -> RingLayout | None:
    """Parse `[{ring, %HashRing{}}]`, or return None if it is malformed."""
    row = next(iter(as_list(rows)), None)
    ring = row[-1] if isinstance(row, tuple) and row else None
    tree, members = get_map_value(ring, "ring"), get_map_value(ring, "nodes")
    if not isinstance(tree, tuple) or len(tree) != 2 or not isinstance(members, list):
        return None
    owners: dict[int, list[NodeId]] = {}
    pending: list[object] = [tree[1]]
    while pending:
        match pending.pop():
            case (int(token), member, smaller, larger) if 0 <= token < LIBRING_RANGE:
                owners[token] = [_member_name(member)]
                pending += (smaller, larger)
            case "nil":
                pass
            case _:
                return None
    return build_layout(TEMPLATE, owners, map(_member_name, members))


def _member_name(member: Term) -> NodeId:
    """Return the name of a ring member, which is usually a node but can be any term."""
    is_node = isinstance(member, Atom) and "@" in member
    return NodeId(str(member) if is_node else format_name(member))


def is_node_name(member: str) -> bool:
    """Return whether a ring member's name is a node name.

    The formatted name of any other Erlang term starts with punctuation.
    """
    return "@" in member and (member[0].isalnum() or member[0] in "_-")
