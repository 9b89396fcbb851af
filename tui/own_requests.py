"""The reads and writes that the user has sent from the dashboard."""

from __future__ import annotations

from msgspec import Struct

from cluster.observe.view.key_operation import KeyOperation


class OwnRequests(Struct, frozen=True):
    latest: KeyOperation | None = None
    """The latest read or write, which can be unfinished."""
    finished: tuple[KeyOperation, ...] = ()
    """The latest finished reads and writes, oldest first."""
    write_count: int = 0
    """Number of writes that the user has sent, including unfinished ones."""
    recent_keys: tuple[str, ...] = ()
    """The keys that were last followed, newest first."""
