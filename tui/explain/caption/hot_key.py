"""The caption about a key that most requests read."""

from __future__ import annotations

from cluster.observe.state.rates import hot_key
from tui.explain.caption.moment import Caption, Moment, caption, holders, stored_on, subject


def busy_replicas(moment: Moment) -> Caption | None:
    """Explain that the replicas of a hot key do the work, whichever node a client calls."""
    if not moment.is_masterless or not moment.newest or hot_key(moment.view) != moment.copies.key:
        return None
    replicas = [copy for copy in moment.copies.nodes.values() if copy.is_replica]
    if replicas != moment.newest or replicas[0].is_deleted:
        return None
    first = f"Only {subject(holders(replicas), 'stores', 'store')} the hot key {moment.key}."
    second = "Its reads load them, so more nodes wouldn't help."
    return caption("hot key", "warn", (first, second)).stating(stored_on(replicas))
