"""Folds the totals and the audits of a workload into the lanes of the Clients panel."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.analysis.availability import OUTAGE_BOUND_US
from cluster.config import SECOND
from cluster.facts.observer import WritesAudited, WritesCounted
from cluster.observe.state.data.client_writes import audit_findings
from cluster.observe.view.clients import PERIODS_MAX, ClientLane, ClientsView, WritePeriod
from cluster.observe.view.status_line import Phrase
from cluster.util.grammar import counted
from cluster.values.observer.writes import NodeWrites

STALLED_US: Final = SECOND
"""Time without an acknowledgement after which waiting writes are drawn as an outage."""
GAP_US: Final = 3 * SECOND // 2
"""Shortest time without a write that is drawn as a gap."""


def apply_write_counts(clients: ClientsView, at: int, counts: WritesCounted) -> ClientsView:
    if at < clients.counted_at:
        return clients
    lanes = dict(clients.lanes)
    for totals in counts.nodes:
        lane = lanes.get(totals.node) or ClientLane(NodeWrites(totals.node))
        lanes[totals.node] = _extend_lane(lane, totals, clients.counted_at or at, at)
    return replace(
        clients,
        lanes=lanes,
        source=counts.source,
        reads_back=counts.reads_back,
        counted_at=at,
        awaits_audit=counts.awaits_audit,
    )


def with_outage(clients: ClientsView, began: int, ended: int) -> ClientsView:
    """Add an outage, in place of any earlier report of it."""
    earlier = [each for each in clients.outages if began - each[0] > OUTAGE_BOUND_US // 2]
    return replace(clients, outages=(*earlier, (began, ended))[-PERIODS_MAX:])


def _extend_lane(lane: ClientLane, totals: NodeWrites, began: int, ended: int) -> ClientLane:
    old = lane.totals
    acknowledged = max(0, totals.acknowledged - old.acknowledged)
    failed = max(0, totals.refused + totals.unknown - old.refused - old.unknown)
    if not acknowledged and not failed and totals.current_outage_us < STALLED_US:
        return ClientLane(totals, lane.periods)
    if not acknowledged:
        began = min(began, ended - totals.current_outage_us)
    period = WritePeriod(began, ended, acknowledged, failed)
    return ClientLane(totals, _append_period(lane.periods, period)[-PERIODS_MAX:])


def _append_period(periods: tuple[WritePeriod, ...], new: WritePeriod) -> tuple[WritePeriod, ...]:
    """Add a period, or extend the last period if its writes had the same outcome."""
    if not periods or new.began - periods[-1].ended >= GAP_US:
        return (*periods, new)
    last = periods[-1]
    if _outcome(last) != _outcome(new):
        return (*periods, replace(new, began=last.ended))
    acknowledged, failed = last.acknowledged + new.acknowledged, last.failed + new.failed
    return (*periods[:-1], WritePeriod(last.began, new.ended, acknowledged, failed))


def _outcome(period: WritePeriod) -> str:
    if not period.acknowledged:
        return "none"
    return "some" if period.failed else "all"


def describe_audit(clients: ClientsView, audit: WritesAudited) -> Phrase | None:
    """Return the log line for an audit, or None if the audit found nothing new."""
    if audit.sampled:
        return None  # `WorkloadCounted` has the line for the built-in workload.
    if not audit.checked:
        return None
    if clients.audit is not None and _result(clients.audit) == _result(audit):
        return None
    if findings := audit_findings(audit):
        return Phrase("; ".join(finding.impact for finding in findings), "bad")
    return Phrase(f"The audit read back {counted(audit.checked, 'acknowledged write')}", "good")


def _result(audit: WritesAudited) -> tuple[int, int, int, str]:
    return audit.lost, audit.missing, audit.unreadable, audit.after
