"""Detects whether a libring hash ring has taken the inspector's node as a member.

A ring with `monitor_nodes: true` adds every node that connects, including hidden nodes, and the
application then routes keys to a node that runs nothing. By default libring ignores names that
start with `remsh`, so the inspector uses such a name. An application can replace that default with
its own `node_blacklist` or `node_whitelist`, so the inspector also reads the members of each ring.

libring registers a ring's process and its ETS table under the same name, `libring_NAME`.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

from tui.engines.erlang.calls import REGISTERED, RING_PREFIX, CallAnswer, RemoteCall, ring_members
from tui.engines.erlang.dist.handshake import ErlangError
from tui.engines.erlang.dist.terms import Atom
from tui.engines.erlang.replies import atoms, items

RINGS_PER_REQUEST: Final = 128
"""Number of rings read in one batch. A connection limits the number of pending calls."""


class JoinedRingError(ErlangError):
    """Raised when a node has added this client to a libring hash ring. Staying connected would harm
    the application that uses the ring.
    """

    default_kind = "would-harm"


class RingGuard:
    """A check that detects whether a node has added this client to one of its libring hash rings."""

    def __init__(
        self,
        node: str,
        inspector: str,
        call: Callable[[list[RemoteCall]], Awaitable[list[CallAnswer]]],
    ) -> None:
        self._node = node
        self._inspector = inspector
        self._call = call
        self._tables: list[Atom] = []

    async def find_rings(self) -> None:
        """Request the node's registered names, and remember those that are rings."""
        (registered,) = await self._call([REGISTERED])
        self.remember_rings(registered)

    def remember_rings(self, registered: CallAnswer) -> None:
        """Find the libring hash rings among a node's registered names, and store them for later
        checks.
        """
        self._tables = [Atom(name) for name in atoms(registered) if name.startswith(RING_PREFIX)]

    async def check(self) -> None:
        """Raise JoinedRingError if this client has become a member of one of the node's hash rings."""
        for start in range(0, len(self._tables), RINGS_PER_REQUEST):
            tables = self._tables[start : start + RINGS_PER_REQUEST]
            replies = await self._call([ring_members(table) for table in tables])
            for table, reply in zip(tables, replies, strict=True):
                if any(self._inspector in items(members) for members in items(reply)):
                    raise self._joined_error(table.removeprefix(RING_PREFIX))

    def _joined_error(self, ring: str) -> JoinedRingError:
        cause = (
            f"masterless disconnected because the libring ring {ring} on {self._node} assigned "
            "keys to its hidden node"
        )
        step = (
            "Set node_type: :visible for that ring, or add "
            "~r/^remsh/ to its node_blacklist, and run the command again"
        )
        return JoinedRingError(f"{cause}. {step}", short=cause)
