"""Keeps the inspector's node out of an application's libring hash rings.

A ring with `monitor_nodes: true` adds every node that connects, including hidden nodes, and the
application then routes keys to a node that runs nothing. By default libring ignores names that
start with `remsh`, so the inspector uses such a name. An application can replace that default with
its own `node_blacklist` or `node_whitelist`, so the inspector also reads the members of each ring.

Disconnecting isn't enough to leave a ring. A ring with `node_type: :visible` starts with all
connected nodes, but never learns that a hidden node has gone. The inspector therefore removes its
own name whenever it finds it, and checks once more before it disconnects. It can't do so if it is
killed, or if the connection fails or times out, and a ring can also start just after the check. A
process on the node covers those cases by repeating the check when the connection has closed.

libring registers a ring's process and its ETS table under the same name, `libring_NAME`.

A node with fewer than 5,000 free atoms doesn't get the process that removes the inspector's name
after a disconnection.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.util.grammar import joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.erlang.commands import ShellSyntax
from masterless.adapters.erlang.dist.handshake import ErlangError
from masterless.adapters.erlang.dist.terms import Atom
from masterless.adapters.erlang.replies import as_atoms, as_list, strip_elixir_prefix
from masterless.adapters.erlang.rpc.calls import (
    REGISTERED,
    WATCH_DISCONNECT,
    CallResult,
    RemoteCall,
    remove_from_ring_call,
    ring_members_call,
)
from masterless.adapters.erlang.rpc.guard_programs import RING_PREFIX

RINGS_PER_REQUEST: Final = 128
"""Number of rings read in one batch. A connection limits the number of pending calls."""


class AddedToHashRingError(ErlangError):
    """Raised when a node has added this client to a libring hash ring. Staying connected would harm
    the application that uses the ring.
    """

    default_kind = "would-harm"


class HashRingJoinGuard:
    """Detects and removes this client's name in the libring hash rings of one node."""

    def __init__(
        self,
        node: str,
        own_name: str,
        send_calls: Callable[[list[RemoteCall]], Awaitable[list[CallResult]]],
    ) -> None:
        self._node = node
        self.inspector = own_name
        """The node name of this client's connection."""
        self._call = send_calls
        self._tables: list[Atom] = []

    async def discover_rings(self) -> None:
        """Request the node's registered names, and remember those that are rings."""
        (registered,) = await self._call([REGISTERED])
        self.record_ring_names(registered)

    def record_ring_names(self, process_names: CallResult) -> None:
        """Find the libring hash rings among a node's registered names, and store them for later
        checks.
        """
        self._tables = [
            Atom(name) for name in as_atoms(process_names) if name.startswith(RING_PREFIX)
        ]

    async def leave_rings_on_disconnect(self) -> None:
        """Make the node remove this client from its rings when the connection closes."""
        await self._call([WATCH_DISCONNECT])

    async def ensure_not_in_rings(self) -> None:
        """Remove this client from every ring that contains it, and raise AddedToHashRingError if there
        was one.
        """
        replies = await self._call_per_table(ring_members_call, self._tables)
        tables = [
            table
            for table, reply in replies.items()
            if any(self.inspector in as_list(members) for members in as_list(reply))
        ]
        if not tables:
            return
        results: dict[Atom, CallResult] = {}
        with suppress(ErlangError):
            results = await self._call_per_table(
                lambda t: remove_from_ring_call(t, self.inspector), tables
            )
        raise self._joined_ring_error(
            tables, [table for table in tables if results.get(table) != "ok"]
        )

    async def _call_per_table(
        self, make_call: Callable[[Atom], RemoteCall], tables: list[Atom]
    ) -> dict[Atom, CallResult]:
        replies: list[CallResult] = []
        for start in range(0, len(tables), RINGS_PER_REQUEST):
            replies += await self._call(
                [*map(make_call, tables[start : start + RINGS_PER_REQUEST])]
            )
        return dict(zip(tables, replies, strict=True))

    def _joined_ring_error(
        self, ring_tables: list[Atom], rings_not_left: list[Atom]
    ) -> AddedToHashRingError:
        names = sorted(
            strip_elixir_prefix(table.removeprefix(RING_PREFIX)) for table in ring_tables
        )
        rings = f"{'ring' if len(names) == 1 else 'rings'} {joined([*map(NodeId, names)])}"
        cause = (
            f"masterless disconnected because the libring {rings} on {self._node} assigned "
            "keys to its hidden node"
        )
        outcome = "It has removed its name"
        if rings_not_left:
            calls = "; ".join(
                format_remove_node_call(table, self.inspector) for table in rings_not_left
            )
            outcome = f"It could not remove its name, so run {calls} there if the name remains"
        step = (
            "If the ring has a node_whitelist, make it reject names that start with remsh. "
            "Otherwise, add ~r/^remsh/ to its node_blacklist. Then run the command again"
        )
        return AddedToHashRingError(f"{cause}. {outcome}. {step}", short=cause)


def format_remove_node_call(table: str, member: str) -> str:
    """Format the IEx call that removes a member from the ring in an ETS table."""
    ring = ShellSyntax.ELIXIR.format_atom(table.removeprefix(RING_PREFIX))
    return f"HashRing.Managed.remove_node({ring}, {ShellSyntax.ELIXIR.format_atom(member)})"


def withdrawal_finding(reason: AddedToHashRingError) -> Finding:
    """Report that the inspector stays disconnected."""
    return Finding(
        "nobody-reports",
        "The cluster is not inspected",
        reason.detail,
        short_cause=reason.short,
        subcode="joined-hash-ring",
    )


DIAGNOSES: Final = (
    Diagnosis(
        "nobody-reports",
        ("joined-hash-ring",),
        "affected",
        "masterless stays disconnected, because a hash ring has added it as an owner.",
    ),
)
