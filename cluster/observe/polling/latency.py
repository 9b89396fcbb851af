"""Reports nodes that repeatedly respond to polls much more slowly than their peers.

Each node is compared with the other nodes, because a slow route or a busy inspector delays all of
them. The result is only a notice, because the cause can be the network between here and that node.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from statistics import median_low
from typing import Final

from msgspec.structs import replace

from cluster.observe.polling.findings import without_second_cause
from cluster.observe.polling.poll import Poll
from cluster.util.grammar import joined, singular_or_plural, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding

RESPONSE_TIMES_MAX: Final = 10
"""Number of recent polls of each node that are compared."""
SLOW_RESPONSES_MIN: Final = 3
"""Number of those polls that must be slow."""
SLOW_S: Final = 0.4
SLOW_FACTOR: Final = 4
"""A response is slow if it exceeds both `SLOW_S` and this multiple of a typical peer's time."""
SUSPECT_FACTOR: Final = 1.5
"""The multiple that causes another poll. It is lower, because the peers' first polls are slow too."""


def with_latency_check(poll: Poll, times_s: Mapping[NodeId, Sequence[float]]) -> Poll:
    """Add a notice about the slow nodes, given the recent response times of the working nodes."""
    slow: list[NodeId] = []
    for name in sorted(times_s):
        if max(times_s[name], default=0) <= SLOW_S or _is_known_to_be_slow(poll, name):
            continue
        peers_s = [max(times) for peer, times in times_s.items() if times and peer != name]
        if not peers_s:
            continue
        typical_s = median_low(peers_s)
        limit_s = max(SLOW_S, SLOW_FACTOR * typical_s)
        if sum(each > limit_s for each in times_s[name]) >= SLOW_RESPONSES_MIN:
            slow.append(name)
        elif max([*times_s[name]][-SLOW_RESPONSES_MIN:]) > max(SLOW_S, SUSPECT_FACTOR * typical_s):
            poll = replace(poll, unsettled=True, measuring=True)
    if not slow:
        return poll
    its = singular_or_plural(slow, "its", "their")
    notice = Finding(
        "node-silent",
        f"{with_verb(slow, 'responds', 'respond')} much more slowly than {its} peers",
        f"polls repeatedly take over {SLOW_S:g} s",
        tuple(slow),
        alarm=False,
        short=f"{with_verb(slow, 'responds', 'respond')} slowly",
        next_step=f"check the load, the slow requests and the network of {joined(slow)}",
        subcode="member-slow",
    )
    explained = {name for finding in poll.findings if finding.alarm for name in finding.nodes}
    return replace(poll, findings=(*poll.findings, without_second_cause(notice, explained)))


def _is_known_to_be_slow(poll: Poll, name: NodeId) -> bool:
    codes = ("answers-slow", "node-silent")
    return any(finding.code in codes and name in finding.nodes for finding in poll.findings)
