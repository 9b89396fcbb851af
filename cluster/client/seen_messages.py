"""The messages that a subscription has received, so that it drops duplicates after a failover."""

from __future__ import annotations

from collections import defaultdict, deque
from heapq import heappop, heappush
from typing import Literal


class _SeenNumbers:
    """The numbers of the messages that were received from one boot of one publishing node."""

    def __init__(self) -> None:
        self.numbers: set[int] = set()
        self.forgotten_until = 0
        self._heap: list[int] = []

    def add(self, number: int) -> None:
        self.numbers.add(number)
        heappush(self._heap, number)

    def forget_lowest(self) -> None:
        self.forgotten_until = heappop(self._heap)
        self.numbers.remove(self.forgotten_until)


class SeenMessages:
    """Remembers up to `capacity` messages, and the highest forgotten number of each publisher.

    A node that was cut off can retain messages of any age, so no capacity alone prevents duplicates.
    """

    def __init__(self, capacity: int) -> None:
        self._capacity = capacity
        self._publishers: defaultdict[tuple[str, int], _SeenNumbers] = defaultdict(_SeenNumbers)
        self._arrivals: deque[_SeenNumbers] = deque()

    def add(self, origin: str, epoch: int, number: int) -> Literal["new", "duplicate", "unknown"]:
        """Remember a message if it is new. The result is "unknown" if it is too old to decide."""
        publisher = self._publishers[origin, epoch]
        if number <= publisher.forgotten_until:
            return "unknown"
        if number in publisher.numbers:
            return "duplicate"
        publisher.add(number)
        self._arrivals.append(publisher)
        if len(self._arrivals) > self._capacity:
            self._arrivals.popleft().forget_lowest()
        return "new"
