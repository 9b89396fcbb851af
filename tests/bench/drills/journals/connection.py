"""The interface for storing a journal in an external system."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping
from typing import Final

TIMEOUT_S: Final = 4.0
READ_TIMEOUT_S: Final = 20.0
Values = Mapping[int, str]
"""The values of a journal, by their numbers."""


class Connection(ABC):
    """A persistent connection to one node, for one journal. A failed request raises `RigError`."""

    @abstractmethod
    def write(self, values: Values, padding: str) -> None:
        """Store values, and wait for the acknowledgement. `padding` is replicated with the values
        to make the write larger, and is never compared.
        """

    @abstractmethod
    def read(self) -> Values:
        """Read the journal as an application would."""

    @abstractmethod
    def read_replica(self) -> Values | None:
        """Read only this node's replica of the journal. Return None if the node has no replica."""

    @abstractmethod
    def close(self) -> None: ...
