"""The interface between a polled source and the adapter of an external system."""

from __future__ import annotations

from typing import Protocol

from cluster.observe.polling.errors import PollError
from cluster.observe.polling.poll import Poll


class EngineAdapter(Protocol):
    """The interface of an adapter that reads the state of one external cluster."""

    every_s: float
    """Seconds between two polls. A `PollingAdapter` polls less often while nothing changes."""

    @property
    def failure(self) -> PollError | None:
        """The reason why none of the specified nodes can be read, or None if one can."""
        ...

    async def look(self, every_us: int) -> Poll:
        """Poll all nodes concurrently, and return the result. An unresponsive node doesn't cause an
        exception, but is listed in the result's `silent` field.
        """
        ...

    async def close(self) -> None: ...
