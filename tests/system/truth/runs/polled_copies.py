"""Reports the followed key's copies as `cluster.observe.sources.copy_poller` does for the demo's real nodes.

The simulator reports each change of a disk when it happens. The poller sees only the state at each
poll, dates it by the poll, and learns nothing from a node that is paused or not connected.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from cluster.config import SECOND
from cluster.facts.observer import CopyObserved, KeyFollowed, ProcessObserved
from cluster.observe.sources.copy_poller import LOCAL_INTERVAL_S, REPLICATION_S, REQUEST_TIMEOUT_S
from cluster.values.members import NodeId

INTERVAL_US: Final = round(LOCAL_INTERVAL_S * SECOND)
REPLICATION_US: Final = round(REPLICATION_S * SECOND)
TIMEOUT_US: Final = round(REQUEST_TIMEOUT_S * SECOND)


class PolledCopies:
    def __init__(self, emit: Callable[[KeyFollowed | CopyObserved, int], None]) -> None:
        self.connected: dict[NodeId, int] = {}
        """The epoch of each node whose stream is open."""
        self.timeouts: frozenset[NodeId] = frozenset()
        """The nodes whose polls time out, even if they run."""
        self._emit = emit
        self._key = ""
        self._stored: dict[NodeId, CopyObserved] = {}
        self._reported: dict[NodeId, CopyObserved] = {}
        self._paused_at: dict[NodeId, int] = {}
        self._poll_at = 0
        self._is_confirming = False
        """Whether the next poll repeats one that has found a change."""

    def on_simulated(self, payload: KeyFollowed | CopyObserved, at: int) -> None:
        if isinstance(payload, CopyObserved):
            self._stored[payload.subject] = payload
            return
        self._key, self._stored, self._reported = payload.key, {}, {}
        self._poll_at, self._is_confirming = at, False
        self._emit(payload, at)

    def on_process(self, process: ProcessObserved, at: int) -> None:
        if process.state == "paused":
            self._paused_at[process.subject] = at
        else:
            self._paused_at.pop(process.subject, None)

    def disconnect(self, name: NodeId, at: int) -> None:
        del self.connected[name]
        if self._is_new(self._no_response(name)):
            self._report(self._no_response(name), at)

    def poll_until(self, now: int) -> None:
        while self._key and self._poll_at < now:
            if not self._is_confirming and self._changes(self._poll_at):
                self._is_confirming = True
                self._poll_at += REPLICATION_US
                continue
            self.report_changes(self._poll_at)
            self._is_confirming = False
            self._poll_at += INTERVAL_US

    def report_changes(self, at: int) -> None:
        for copy in self._changes(at):
            self._report(copy, at)

    def _changes(self, at: int) -> list[CopyObserved]:
        results: list[CopyObserved] = []
        for name, copy in self._stored.items():
            if name not in self.connected:
                continue
            if name in self.timeouts:
                results.append(self._no_response(name))
            elif name not in self._paused_at:
                results.append(copy)
            elif at >= self._paused_at[name] + TIMEOUT_US:
                results.append(self._no_response(name))
        return list(filter(self._is_new, results))

    def _no_response(self, name: NodeId) -> CopyObserved:
        return CopyObserved(self._key, name, None)

    def _is_new(self, copy: CopyObserved) -> bool:
        return copy != self._reported.get(copy.subject, self._no_response(copy.subject))

    def _report(self, copy: CopyObserved, at: int) -> None:
        self._reported[copy.subject] = copy
        self._emit(copy, at)
