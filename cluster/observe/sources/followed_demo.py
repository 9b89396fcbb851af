"""Follows the demo or the talk that `inspect` has found by itself to each of its later clusters.

A stopped cluster's ports can be reused by any process, so they are not contacted again. Only the
demo's own entry in the list of clusters supplies new addresses.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import Final

from cluster.observe.sources.live import FactSink
from cluster.observe.sources.own_clusters import LaunchCommand, OwnCluster, running_clusters
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.members import Address

POLL_S: Final = 0.1

ClusterWatcher = Callable[[list[Address], FactSink], Coroutine[object, None, None]]


def demo_news(command: LaunchCommand, demo: OwnCluster | None) -> str:
    """Describe the phase that a demo or a talk has entered. None stands for its end."""
    if demo is None:
        return f"The {command} has ended."
    if command == "talk" and demo.showing:
        return "The talk has stopped its cluster. Waiting for the next one…"
    if command == "talk":
        return "The talk has started a new cluster, without the earlier data."
    if demo.showing == "reset":
        return "The demo has been reset. Waiting for its new cluster…"
    if demo.showing:
        return f"The demo is showing the {demo.showing}. Waiting for it to return…"
    return "The demo has started a new cluster, without the earlier data."


class FollowedDemo:
    """A source that runs `watch` for each cluster of one demo, with the addresses of its nodes.

    `on_change` receives the demo's entry whenever it stops or starts a cluster, and None at its end.
    """

    def __init__(
        self,
        demo: OwnCluster,
        watch: ClusterWatcher,
        on_change: Callable[[OwnCluster | None], None],
    ) -> None:
        self._demo = demo
        self._watch = watch
        self._on_change = on_change

    async def run(self, sink: FactSink) -> None:
        """Pass the facts of the demo's current cluster to `sink`, until cancelled."""
        demo: OwnCluster | None = self._demo
        while demo is not None:
            if demo.showing:
                demo = await next_phase(demo)
            else:
                demo = await self._watch_until_next_phase(demo, sink)
            self._on_change(demo)
        await asyncio.get_running_loop().create_future()

    async def _watch_until_next_phase(self, demo: OwnCluster, sink: FactSink) -> OwnCluster | None:
        addresses = [Address(node.http_address) for node in demo.nodes]
        watching = asyncio.create_task(self._watch(addresses, sink), name="followed cluster")
        waiting = asyncio.create_task(next_phase(demo), name="list of clusters")
        try:
            await asyncio.wait((watching, waiting), return_when=asyncio.FIRST_COMPLETED)
            if watching.done():
                watching.result()
            return await waiting
        finally:
            await cancel_and_wait(waiting, watching)


async def next_phase(demo: OwnCluster) -> OwnCluster | None:
    """Wait until a demo has stopped its cluster or started another one, and return its entry then.
    Return None if it has ended.
    """
    was_missing = False
    while True:
        await asyncio.sleep(POLL_S)
        entry = next((each for each in running_clusters() if each.id == demo.id), None)
        # An entry can't be read while it is being rewritten.
        if entry is None and was_missing:
            return None
        was_missing = entry is None
        if entry is not None and entry.phase != demo.phase:
            return entry
