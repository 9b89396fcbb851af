"""The script of `demo --tour`, which kills and restarts a replica of the demo's key.

Each fault waits until the cluster has shown what precedes it, so a slow machine gives the same tour.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final

from cluster.client.demo_key.writer import KEY, REAL_PREFIX
from cluster.config import SECOND
from cluster.observe.details.key_detail import key_hash_partition_and_owners
from cluster.observe.state.assessment import assess
from cluster.observe.view.model import ClusterView
from cluster.runtime import clock
from cluster.values.fault_actions import FaultAction
from cluster.values.members import NodeId
from tui.dashboard.demo.fault_script import TIMEOUT_S, DemoScript, ScriptTarget, holds_in_time

_DEMO_KEY: Final = REAL_PREFIX + KEY
_SHOWN_US: Final = 3 * SECOND
"""Time in which the copies of a write are polled, and a dashboard plays its messages."""


class TourScript(DemoScript):
    """A script that first shows one write. Without `faults`, it chooses its own."""

    async def _prepare(self, target: ScriptTarget) -> None:
        await _wait_for(target, has_shown_write, "a write")

    async def _inject_faults(self, target: ScriptTarget) -> None:
        if self.faults:
            await super()._inject_faults(target)
            return
        ring = assess(target.view(), clock.now()).ring
        _, _, replicas = key_hash_partition_and_owners(_DEMO_KEY, ring)
        if not replicas:
            self._fail(target, "no fault was injected, because no node reports a ring")
            return
        node = replicas[0]
        # The dashboard offers both actions, so the user might have been faster.
        if node in target.demo.http_addresses_by_node():
            await self._inject(target, FaultAction("kill", (node,)), f"kill {node}")
        await _wait_for(target, partial(has_shown_outage, node), f"a write without {node}")
        if node not in target.demo.http_addresses_by_node():
            await self._inject(target, FaultAction("start", (node,)), f"start {node}")


def has_shown_write(view: ClusterView, now: int, since: int = 0) -> bool:
    """Return whether the demo's latest write began after `since`, has finished and has been shown."""
    if view.followed.key != _DEMO_KEY:
        return True  # The user follows another key, so the demo's writes aren't shown.
    if not view.followed.writes:
        return False
    write = view.followed.writes[-1]
    return write.result is not None and since < write.began <= now - _SHOWN_US


def has_shown_outage(node: NodeId, view: ClusterView, now: int) -> bool:
    """Return whether a killed node has been declared dead, and has missed a write."""
    for incident in view.incidents:
        if incident.subject == node and incident.fault and incident.stage("dead").settled:
            return has_shown_write(view, now, since=incident.began)
    return False


async def _wait_for(
    target: ScriptTarget, condition: Callable[[ClusterView, int], bool], awaited: str
) -> None:
    if not await holds_in_time(lambda: condition(target.view(), clock.now())):
        target.show_notice(f"The tour has not observed {awaited} within {TIMEOUT_S} s.")
