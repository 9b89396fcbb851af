"""Measures how long the disk takes to commit."""

from __future__ import annotations

from typing import Final

from cluster.config import SECOND
from cluster.runtime import clock

BLOCKED_US: Final = 10 * SECOND
"""Time after which a transaction that hasn't reached its flush counts as a running commit. It then
waits for a page or a lock, whereas a busy processor can explain a shorter delay.
"""


class CommitTimer:
    """The duration of the latest commit. The commit thread measures it, and the event loop samples it."""

    def __init__(self) -> None:
        self._transaction_began_at = 0
        self._started_at = 0
        self._took_us = 0
        self._is_sampled = True

    def begin_transaction(self) -> None:
        self._transaction_began_at = clock.now()

    def start(self) -> None:
        """Start measuring, unless an injected delay of the same commit has already done so."""
        self._started_at = self._started_at or clock.now()

    def stop(self) -> None:
        self._transaction_began_at = 0
        if self._started_at:
            self._took_us = clock.now() - self._started_at
            self._is_sampled = False
            self._started_at = 0

    def take_sample_us(self) -> int:
        """Return the duration of the latest commit, or 0 if the disk was idle since the last call.

        A running commit counts once it is the longer one, so that a hung disk doesn't look idle.
        """
        was_sampled, self._is_sampled = self._is_sampled, True
        if started_at := self._started_at:
            return max(self._took_us, clock.now() - started_at)
        began_at = self._transaction_began_at
        if began_at and clock.now() - began_at >= BLOCKED_US:
            return clock.now() - began_at
        return 0 if was_sampled else self._took_us
