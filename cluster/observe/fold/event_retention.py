"""Decides which lines a full event log keeps.

The latest lines alone would lose a fault within seconds, because every node reports its effects. The
log therefore also keeps the active faults, the user's latest actions, and the first reports after
each failure and each return.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.analysis.incidents.model import Incident
from cluster.analysis.incidents.observed.faults import ActiveFault
from cluster.observe.view.model import EVENTS_MAX, EventLine

_ALIKE_MAX: Final = 32
"""Number of old lines of each kind that are kept after a failure or a return."""
_BEGINNINGS_MAX: Final = 2 * EVENTS_MAX
_ACTIONS_MAX: Final = 100
"""Number of old lines about injected faults and repairs that are kept, besides the active faults."""
_FAULT_LEAD_US: Final = 250_000
"""Time by which the line about an injected fault can precede its incident."""


class TrimmedLog(NamedTuple):
    kept: tuple[EventLine, ...]
    dropped: tuple[EventLine, ...]


def trim_log(
    lines: Sequence[EventLine], incidents: Sequence[Incident], faults: Sequence[ActiveFault]
) -> TrimmedLog:
    """Divide chronologically ordered lines into those to keep and those to drop."""
    old, latest = lines[:-EVENTS_MAX], lines[-EVENTS_MAX:]
    starts = _period_starts(incidents, latest[0].at)
    indexes = {*_action_indexes(old, faults), *_beginning_indexes(old, starts)}
    kept = (old[index] for index in sorted(indexes))
    dropped = (line for index, line in enumerate(old) if index not in indexes)
    return TrimmedLog((*kept, *latest), tuple(dropped))


def _action_indexes(lines: Sequence[EventLine], faults: Sequence[ActiveFault]) -> list[int]:
    """Return the indexes of the latest actions, and of the actions whose faults are still active.

    Without a launcher, a node's report about its own links is the only record of an action.
    """
    active = {(fault.id.node, fault.at) for fault in faults}
    actions = [i for i, line in enumerate(lines) if line.kind.startswith(("fault.", "link."))]
    lasting = [i for i in actions if (lines[i].node, lines[i].at) in active]
    commands = [i for i in actions if lines[i].kind.startswith("fault.")]
    return [*lasting, *(commands or actions)[-_ACTIONS_MAX:]]


def _period_starts(incidents: Sequence[Incident], latest_since: int) -> list[int]:
    """Return the times of the failures and the returns whose first lines are kept, in order.

    An incident keeps its lines while its node is absent, or while the latest lines overlap it.
    """
    starts: list[int] = []
    for incident in incidents:
        back = incident.stage("back")
        if not (back.settled and 0 < incident.ended < latest_since):
            starts += filter(None, (incident.began - _FAULT_LEAD_US, back.began))
    return sorted(starts)


def _beginning_indexes(lines: Sequence[EventLine], starts: Sequence[int]) -> list[int]:
    """Return the indexes of the first lines of each kind after each start."""
    counts = Counter[tuple[int, str]]()
    ordinals: dict[int, int] = {}
    for index, line in enumerate(lines):
        period = bisect_right(starts, line.at)
        counts[period, line.kind] += 1
        if period and counts[period, line.kind] <= _ALIKE_MAX:
            ordinals[index] = counts[period, line.kind]
    return sorted(ordinals, key=lambda index: (ordinals[index], -index))[:_BEGINNINGS_MAX]
