"""The reads and writes that the user has sent from the dashboard."""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from cluster.observe.view.key_operation import KeyOperation, pending_operation


class OwnRequests(Struct, frozen=True):
    latest: KeyOperation | None = None
    """The latest read or write, which can be unfinished."""
    finished: tuple[KeyOperation, ...] = ()
    """The latest finished reads and writes, oldest first."""
    write_count: int = 0
    """Number of writes that the user has sent, including unfinished ones."""
    recent_keys: tuple[str, ...] = ()
    """The keys that were last followed, newest first."""

    def as_of(self, time_us: int) -> OwnRequests:
        """Return the requests as they were at an earlier time, without any later result."""
        sent = (each for each in (self.latest, *reversed(self.finished)) if each is not None)
        latest = max((e for e in sent if e.at <= time_us), key=lambda e: e.at, default=None)
        if latest is not None and latest.ended_at > time_us:
            latest = pending_operation(latest.request, latest.at)
        finished = tuple(each for each in self.finished if max(each.at, each.ended_at) <= time_us)
        return replace(self, latest=latest, finished=finished)
