"""Finds the nodes that drop requests from their peers. This module does no I/O.

A replica counts each message whose timeout has passed before it could be processed. The counter is
cumulative, so it takes several readings. It also rises once at the end of a pause, which is no
longer a fault by then.

A slow link loses messages in bursts, so a replica with pending hints is watched for longer.
Drops that recur after longer pauses, and those from before the first poll, are notices.

No table counts the timeouts of clients, so drops are the only evidence of overload. Reads above
`tombstone_failure_threshold` fail without a drop. To find them, compare that setting with
`system_views.tombstones_per_read`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from cluster.config import TimeUs
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.util.grammar import counted, joined, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.cassandra.replies import InternodeInboundRow, NodeReport
from masterless.adapters.cassandra.state import ClusterState

WATCH_US: Final = 2_000_000
"""Microseconds for which a counter above zero must stay the same before it counts as steady."""
HINTED_WATCH_US: Final = 9_000_000
"""Microseconds for which a node with pending hints is watched if it has ever dropped a message. This
fits the time limit of a one-shot command.
"""
BURST_US: Final = 1_000_000
"""Microseconds within which drops count as one event."""
RECENT_US: Final = 10_000_000
"""Microseconds for which an event is remembered. Two events are a fault."""
EARLIER_DROPS_MIN: Final = 100
"""Number of past drops that is worth a notice. A node can drop a few messages while it starts."""
_STEPS: Final = (
    "run nodetool tpstats to check for overload; don't restart a node under load, because its "
    "requests would move to the other nodes",
    "run nodetool gcstats to check for long pauses",
    "run date on each node to check for clocks that differ",
)
IsDropping = bool | None


class DroppedMessageTracker:
    """The expired messages of one node."""

    def __init__(self) -> None:
        self._total: int | None = None
        self._changed_at = 0
        self._events: list[int] = []

    def update(self, inbound: Iterable[InternodeInboundRow], now: TimeUs) -> IsDropping:
        """Record one reading, and return the value of `NodeReport.drops`."""
        total = sum(row.expired_count for row in inbound)
        self._events = [time for time in self._events if now - time < RECENT_US]
        has_risen = self._total is not None and total > self._total
        if has_risen and all(now - time >= BURST_US for time in self._events):
            self._events.append(now)
        if total != self._total:
            self._total, self._changed_at = total, now
        if len(self._events) > 1:
            return True
        return None if total and now - self._changed_at < WATCH_US else False


def is_catch_up_in_doubt(reports: Mapping[NodeId, NodeReport], watched_us: int) -> bool:
    """Return whether further readings might show that the target of some hints still loses writes.

    A slow link delivers its backlog at a steady rate, so its byte counters can look healthy for
    several seconds. Its messages expire in bursts that can be further apart than `WATCH_US`.
    """
    if watched_us >= HINTED_WATCH_US:
        return False
    targets = {target for report in reports.values() for target in report.hints}
    return any(
        name in targets and report.has_ever_dropped and not report.drops
        for name, report in reports.items()
    )


def check_dropped_messages(state: ClusterState) -> Iterator[Finding]:
    """Report the nodes that drop messages now, or else repeatedly, or else in the last hour."""
    histories = {name: report.drop_history for name, report in state.reports.items()}
    earlier = {
        name: history.earlier_errors
        for name, history in histories.items()
        if history.earlier_errors >= EARLIER_DROPS_MIN
    }
    if names := tuple(name for name, report in state.reports.items() if report.drops):
        code, subcode, impact = "answers-slow", "messages-dropped", "Requests can time out"
        cause = f"{with_verb(names, 'drops', 'drop')} expired messages from other nodes"
    elif names := tuple(name for name, history in histories.items() if history.is_recurring):
        code, subcode, impact = "unstable", "drops-recur", "Requests can time out intermittently"
        cause = f"{with_verb(names, 'keeps', 'keep')} dropping expired messages from other nodes"
    elif names := tuple(earlier):
        code, subcode, impact = "unstable", "drops-earlier", "Requests might have timed out"
        messages = counted(sum(earlier.values()), "expired message")
        cause = f"{joined(names)} dropped at least {messages} in the last hour"
    else:
        return
    yield Finding(
        code,
        impact,
        cause,
        names,
        alarm=code == "answers-slow",
        short_step=f"run nodetool tpstats on {joined(names, 1)}",
        subcode=subcode,
    ).with_steps(_STEPS)


DIAGNOSES: Final = (
    Diagnosis(
        "answers-slow",
        ("messages-dropped",),
        "affected",
        "A node drops expired messages from its peers.",
    ),
    Diagnosis(
        "unstable",
        ("drops-recur",),
        "none",
        "A node has dropped expired messages in at least three episodes, and might continue.",
    ),
    Diagnosis(
        "unstable",
        ("drops-earlier",),
        "none",
        "A node that started within the last hour had dropped at least 100 messages before the first poll.",
    ),
)
