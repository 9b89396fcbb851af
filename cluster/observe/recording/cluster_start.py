"""Dates the start of a cluster, whose alarms only say that some members haven't arrived yet."""

from __future__ import annotations

from cluster.observe.health.problems.connectivity.agreement import first_start
from cluster.observe.recording.failed_requests import JOINING_US, RUN_GAP_US
from cluster.observe.state.system import engine_info
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId


class ClusterStart:
    """The start lasts until the cluster has been free of alarms, and its members have stopped arriving."""

    def __init__(self) -> None:
        self.ends_at = 0
        """The time until which the cluster was starting, or 0 if the history begins later."""
        self._members: set[NodeId] = set()
        self._was_calm = False
        self._is_over = False

    def add(self, view: ClusterView, now: int, *, has_alarm: bool) -> None:
        if self._is_over:
            return
        if not self.ends_at:
            is_young = first_start(view.nodes.values(), default=0) > now - JOINING_US
            self._is_over = not is_young or engine_info(view) is not None
        else:
            self._is_over = self._was_calm and now > self.ends_at + RUN_GAP_US
        if self._is_over:
            return
        self._was_calm |= not has_alarm
        members = {name for name, node in view.nodes.items() if node.reported_at}
        members.update(n for node in view.nodes.values() for n, at in node.heard.items() if at)
        # An arrival doesn't excuse the alarms of a member that has failed.
        has_failed = any(
            each.subject in self._members for each in view.incidents if each.began > self.ends_at
        )
        if not members <= self._members and not has_failed:
            self.ends_at = now + JOINING_US
        self._members |= members
