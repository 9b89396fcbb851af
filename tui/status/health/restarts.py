"""Decides whether it is safe to stop the next node in a rolling restart."""

from __future__ import annotations

from cluster.values.members import MemberState
from tui.status.health.alarms import alarms
from tui.status.health.room_checks import FIXED_BY_RESTARTS
from tui.status.health.verdict import verdict
from tui.status.health.voter_checks import awaited_founders
from tui.status.state.agreement import agreement
from tui.status.state.coverage import common_ring
from tui.status.state.masters import architecture_of
from tui.status.state.system import engine_info, traits_of
from tui.view.format import counted, duration, joined, with_verb
from tui.view.model import ClusterView


def restart_blocker(view: ClusterView, now: int) -> str:
    """Return the reason why a rolling restart must wait, or an empty string if the next node can be
    stopped.

    Every member must own its partitions and have all their data. `status` considers a node healthy
    while it receives partitions, because no action is needed. However, the node can't serve reads
    for those partitions yet, so stopping another node would make them fail.

    Differing rooms files and quarantined rooms are ignored, because a rolling restart is the way to
    fix them.
    """
    if any(alarm.subcode not in FIXED_BY_RESTARTS for alarm in alarms(view, now)):
        return verdict(view, now).whole
    if traits_of(view.nodes).fixed_owners and (reason := _pending_transfer_text(view)):
        return reason
    membership = agreement(view, now)
    if engine_info(view) is not None or architecture_of(view) != "masterless":
        awaited = awaited_founders(view, membership)
        return f"{with_verb(awaited, 'has', 'have')} no vote yet." if awaited else ""
    present = [n for n in view.nodes.values() if membership.state(n.name) is not MemberState.LEFT]
    if leaving := [n.name for n in present if n.drain is not None and not n.drain.done]:
        return f"{with_verb(leaving, 'is', 'are')} transferring partitions to other nodes."
    ring = common_ring(view.nodes, now)
    ring_members = () if ring is None else ring.members
    if outside := [n.name for n in present if n.drain is None and n.name not in ring_members]:
        return f"{with_verb(outside, 'has', 'have')} not joined the ring yet."
    if copying := [n for n in present if n.filling]:
        names = [n.name for n in copying]
        partitions = counted(sum(n.filling for n in copying), "partition")
        return f"{with_verb(names, 'is', 'are')} still copying {partitions}."
    return ""


def unlisted_hints_blocker(view: ClusterView, now: int, failed_at: int) -> str:
    """Return the reason to wait for hints that an external system doesn't list yet, or an empty
    string. `failed_at` is the last time at which the cluster had a problem, or 0.
    """
    engine = engine_info(view)
    returned_at = max([failed_at, *(node.started_at for node in view.nodes.values())])
    if engine is None or not engine.hint_delay_us or now - returned_at >= engine.hint_delay_us:
        return ""
    delay = duration(engine.hint_delay_us)
    return f"A node has just returned, and its hints can take {delay} to appear."


def _pending_transfer_text(view: ClusterView) -> str:
    """Describe the data that an external ring is still transferring, or return an empty string."""
    for recovery in view.observed.recoveries:
        for stage in recovery.stages:
            if stage.state == "running":
                return f"{recovery.subject} is still recovering ({stage.label})."
    if behind := sorted({link.target for link in view.observed.links if link.hints}):
        return f"Hints for {joined(behind)} are still pending."
    return next((f"{each.impact}." for each in view.troubles if each.code == "slots-moving"), "")
