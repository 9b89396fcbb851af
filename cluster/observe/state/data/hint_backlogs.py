"""Counts the pending hints, and finds the nodes that have a lasting backlog of hints.

The nodes report hints per target, and not per partition, so a backlog concerns every partition of
its target. A faulty link creates a steady flow of hints that other nodes deliver at their next
attempt. Such hints are not a backlog.

A backlog begins when a hint has outlasted several attempts to deliver it. It ends when no hint is
pending, or when all hints have been delivered promptly for some time. A lossy link therefore doesn't
make a backlog begin and end with every report.

A slow node receives every acknowledgement late, and stores hints for peers that have the writes.
Its hints therefore don't show that another node has a backlog.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from itertools import takewhile
from typing import Final, NamedTuple

from cluster.config import DEMO, PROFILES
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.view.model import ClusterSample, ClusterView, NodeView
from cluster.values.members import NodeId

_PROMPT_ATTEMPTS: Final = 3
"""Number of delivery attempts within which a hint counts as promptly delivered."""
_RECOVERY_ATTEMPTS: Final = 20
"""Number of delivery attempts without a late hint after which a backlog has ended."""


class PendingHints(NamedTuple):
    total: int
    by_holder: dict[NodeId, int]
    oldest_at: int


def pending_hints(holders: Iterable[NodeView], now: int) -> dict[NodeId, PendingHints]:
    """Return the hints for each target. A node that no longer reports has no known hints."""
    pending: dict[NodeId, PendingHints] = {}
    for node in holders:
        for queue in node.hints:
            if queue.count and is_live(node, now):
                total, by_holder, oldest_at = pending.get(queue.target, (0, {}, queue.oldest_at))
                by_holder[node.name] = queue.count
                oldest_at = min(oldest_at, queue.oldest_at)
                pending[queue.target] = PendingHints(total + queue.count, by_holder, oldest_at)
    return pending


def backlogged_nodes(
    view: ClusterView,
    now: int,
    side: Collection[NodeId],
    *,
    slow: Collection[NodeId],
    is_split: bool,
    has_faulty_links: bool,
) -> set[NodeId]:
    """Return the nodes of one side for which the other nodes of that side have a backlog."""
    profile = next((view.nodes[name].profile for name in side), "")
    config = next((each for name, each in PROFILES.items() if name == profile), DEMO)
    prompt_us = _PROMPT_ATTEMPTS * config.data.hint_retry_us

    pending = pending_hints((view.nodes[name] for name in side if name not in slow), now)
    waiting = pending.keys() & set(side)
    late = {name for name in waiting if now - pending[name].oldest_at > prompt_us}
    if is_split:
        return late  # The history also counts the hints on the other sides.

    late_at_prompt_holders = late.copy()
    if has_faulty_links:  # The flow of hints has short pauses.
        for sample in _samples_since(view, now - prompt_us):
            waiting.update(name for name, count in sample.hints_by_target.items() if count)
    if waiting != late:
        for sample in _samples_since(view, now - _RECOVERY_ATTEMPTS * config.data.hint_retry_us):
            late.update(name for name, age_us in sample.hint_ages.items() if age_us > prompt_us)
    if slow:  # The history also counts the hints of the slow nodes.
        late &= late_at_prompt_holders.union(slow)
    return late.intersection(waiting, side)


def _samples_since(view: ClusterView, start_us: int) -> Iterator[ClusterSample]:
    return takewhile(lambda sample: sample.at >= start_us, reversed(view.history))
