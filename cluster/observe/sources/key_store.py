"""The interface through which the dashboard reads and writes keys."""

from __future__ import annotations

from typing import Protocol

from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.model import ClusterView


class KeyStore(Protocol):
    """A cluster that the dashboard may write to."""

    async def perform(self, operation: KeyOperation, view: ClusterView) -> KeyOperation:
        """Send the request to `operation.node` and return the operation with its result."""
        ...
