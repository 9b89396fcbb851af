"""Measured claims, such as "no acknowledged write lost".

A claim appears once it has been measured, always with its figures, and stays visible if it is violated.
"""

from __future__ import annotations

from typing import Final, Literal

from msgspec import Struct

from cluster.analysis.masters import split_brain_duration_us, terms_with_several_masters
from cluster.config import SECOND
from tui.draw.frame import StyledSpan
from tui.glyphs import Glyphs
from tui.scene import Scene
from tui.screens.panels.forecast import reported_config
from tui.status.health.incidents import write_audit_ran_before_recovery
from tui.status.health.refusals import SPAN_US, current_success_rate, success_rate_if_low
from tui.status.state.agreement import member_agreement
from tui.status.state.coverage import (
    live_replica_histogram,
    most_common_ring,
    replicas_per_member,
)
from tui.status.state.masters import architecture_of, leaders
from tui.status.state.system import engine_info
from tui.view.format import counted, duration

ClaimMark = Literal["yes", "no", "open", "pending"]
"""The status of a checked guarantee. The status is "pending" until the guarantee has been tested.
"""
NO_WRITE_LOST: Final = "No acknowledged write lost"

OUTAGE_BOUND_US = SECOND // 2
"""Longest time for which writes may be rejected after a kill."""


class GuaranteeResult(Struct, frozen=True):
    """A guarantee of the cluster, such as "no write is lost", with the measurement that shows
    whether it holds.
    """

    mark: ClaimMark
    text: str
    figure: str
    brief: str
    """The claim and its figure in at most 34 characters."""

    def symbol_and_colour(self, glyphs: Glyphs) -> StyledSpan:
        """Return the symbol and the colour role that show whether the guarantee holds."""
        match self.mark:
            case "yes":
                return glyphs.yes, "good"
            case "no":
                return glyphs.no, "bad"
            case "open":
                return glyphs.suspect, "warn"
            case "pending":
                return glyphs.joining, "muted"


def check_guarantees(scene: Scene) -> list[GuaranteeResult]:
    results = [
        _check_durability(scene),
        _check_single_master(scene),  # These two come early, in case not all claims fit.
        _check_no_discarded_writes(scene),
        _check_writes_acknowledged(scene),
        _check_membership_agreement(scene),
        _check_quorum(scene),
        _check_availability(scene),
    ]
    if architecture_of(scene.view) == "masterless":
        results.append(_check_load_balance(scene))
    return [claim for claim in results if claim is not None]


def check_read_write_guarantees(scene: Scene) -> list[GuaranteeResult]:
    """Return the guarantees about client reads and writes, each with its measured result."""
    results = [
        _check_durability(scene),
        _check_single_master(scene),
        _check_no_discarded_writes(scene),
        _check_writes_acknowledged(scene),
        _check_availability(scene),
    ]
    return [claim for claim in results if claim is not None]


def _check_durability(scene: Scene) -> GuaranteeResult | None:
    """Return the result of the last audit, which reads back a sample of the acknowledged writes."""
    load = scene.view.load
    if load is None or load.unreadable < 0 or not load.audited:
        return None
    figure = f"in a sample of {load.audited:,}"
    if not load.unreadable:
        if discarded_write_count(scene):
            return None  # The sample has missed the writes that are known to be lost.
        return GuaranteeResult("yes", NO_WRITE_LOST, figure, f"0 of {load.audited:,} writes lost")
    brief = f"{load.unreadable:,} of {load.audited:,} writes unreadable"
    figure = f"{load.unreadable:,} missing {figure}"
    return GuaranteeResult(
        "open" if write_audit_ran_before_recovery(scene.view) else "no",
        NO_WRITE_LOST,
        figure,
        brief,
    )


def _check_writes_acknowledged(scene: Scene) -> GuaranteeResult | None:
    """Report whether all client writes were acknowledged, and how many were not. This differs from
    the event log, which reports individual attempts.
    """
    load = scene.view.load
    if load is None or not load.acknowledged:
        return None
    missed = load.failed + load.maybe
    result = "unacked" if load.maybe else "failed"
    return GuaranteeResult(
        "open" if missed else "yes",
        f"{counted(load.acknowledged, 'write')} acknowledged",
        f"{missed:,} {result} after retries",
        f"{counted(missed, 'write')} {result} after retries",
    )


def _format_percent(fraction: float) -> str:
    """Format a share as a percentage that is never rounded up to 100."""
    return "99.9%" if 0.999 < fraction < 1 else f"{fraction:.1%}"


def _check_availability(scene: Scene) -> GuaranteeResult | None:
    """Report the cluster's availability so far. The calculation is the same one that the `compare`
    command uses for a finished run.
    """
    load = scene.view.load
    if load is None or load.answered < 0:
        return None
    share = _format_percent(load.answered)
    text = f"{share} served after retries"
    refused = success_rate_if_low(scene.view, scene.now)
    if refused is not None:
        recent = (
            f"{_format_percent(refused.answered / refused.tried)} in the last {SPAN_US // SECOND} s"
        )
        current = current_success_rate(scene.view)
        latest = f"now {_format_percent(current.answered / current.tried)}" if current else recent
        return GuaranteeResult("no", text, recent, f"{share} served, {latest}")
    outage = max(load.outage_us, load.unwritten_us)
    short = outage <= OUTAGE_BOUND_US
    only_writes = not short and load.unwritten_us > load.outage_us
    noun = "write outage" if only_writes else "longest wait" if short else "longest outage"
    mark: ClaimMark = "yes" if short else "open"
    if mark == "open" and outage <= scene.view.calm_outage_us:
        mark = "pending"  # The bound applies to failures, and no failure has caused this outage.
    brief = f"{share} served, {'max wait' if short else 'outage'} {duration(outage)}"
    return GuaranteeResult(mark, text, f"{noun} {duration(outage)}", brief)


def _check_single_master(scene: Scene) -> GuaranteeResult | None:
    """Report whether two nodes ever acted as master at the same time. Return None for architectures
    that don't elect a master.
    """
    kind, periods = architecture_of(scene.view), scene.view.court.terms
    if kind not in ("failover", "majority") or not periods:
        return None
    terms = counted(len({period.term for period in periods}), "term")
    if kind == "majority":
        # A deposed master can keep acting until it learns of the new term, but it can't commit.
        shared = terms_with_several_masters(periods)
        figure = f"two masters in {counted(len(shared), 'term')}" if shared else f"{terms} checked"
        brief = figure if shared else f"one master per term ({terms})"
        return GuaranteeResult("no" if shared else "yes", "No term has two masters", figure, brief)
    overlap = split_brain_duration_us(periods, scene.now)
    figure = f"two masters for {duration(overlap)}" if overlap else f"{terms} checked"
    brief = figure if overlap else f"one master at a time ({terms})"
    return GuaranteeResult("no" if overlap else "yes", "One master at a time", figure, brief)


def discarded_write_count(scene: Scene) -> int:
    """Return the number of acknowledged writes that former masters have discarded."""
    discards = scene.view.court.discards if architecture_of(scene.view) == "failover" else ()
    return sum(discard.count for discard in discards)


def _check_no_discarded_writes(scene: Scene) -> GuaranteeResult | None:
    """Report how many acknowledged writes were discarded. Return None unless the architecture is
    `failover`, the only one that discards such writes.
    """
    if architecture_of(scene.view) != "failover":
        return None
    count = discarded_write_count(scene)
    figure = f"{counted(count, 'write')} discarded"
    return GuaranteeResult("no" if count else "yes", "No acked write discarded", figure, figure)


def _check_membership_agreement(scene: Scene) -> GuaranteeResult | None:
    """Report whether the nodes agree on membership. A network split counts as disagreement even
    before the nodes have detected the split.
    """
    membership = member_agreement(scene.view, scene.now)
    live, text = len(membership.observers), "Nodes agree on membership"
    if live < 2:
        return None
    if sides := membership.sides or membership.network_groups:
        sizes = f": {' | '.join(str(len(side)) for side in sides)}" if len(sides) <= 4 else ""
        figure = f"split, {len(sides)} sides{sizes}"
        return GuaranteeResult("no", text, figure, figure)
    agreeing = live if membership.all_agree else min(membership.agreeing_node_count, live)
    figure = f"{agreeing} of {live} views agree"
    return GuaranteeResult("yes" if membership.all_agree else "open", text, figure, figure)


def _check_quorum(scene: Scene) -> GuaranteeResult | None:
    membership = member_agreement(scene.view, scene.now)
    counts = live_replica_histogram(scene.view.nodes, membership, scene.now)
    quorum = max((n.read_quorum for n in scene.view.nodes.values()), default=0)
    if not counts or not quorum or len(counts) <= quorum:
        return None
    total, safe = sum(counts), sum(counts[quorum:])
    figure = f"{safe} of {total} partitions"
    kind = architecture_of(scene.view)
    if kind != "masterless" and engine_info(scene.view) is None:
        if not leaders(scene.view, scene.now):
            return GuaranteeResult("no", "A master is serving", "no master", "no master is serving")
        if kind != "majority":  # The other architectures with a master have no quorum.
            mark: ClaimMark = "yes" if safe == total else "no"
            return GuaranteeResult(mark, "All data is reachable", figure, f"{figure} reachable")
    text = f"Quorum of {quorum} {'on one side' if membership.network_groups else 'reachable'}"
    return GuaranteeResult("yes" if safe == total else "no", text, figure, f"quorum for {figure}")


def _check_load_balance(scene: Scene) -> GuaranteeResult | None:
    ring = most_common_ring(scene.view.nodes, scene.now)
    config = reported_config(scene)
    if ring is None or config is None or len(ring.members) <= ring.replicas:
        return None
    replicas = replicas_per_member(ring).values()
    mean, most = sum(replicas) / len(replicas), max(replicas)
    bound = max(config.ring.load_slack, (int(mean * config.ring.load_slack) + 1) / mean)
    figure = f"largest share {most / sum(replicas):.1%}"
    text = f"Load within {bound:.2f} × the mean"
    return GuaranteeResult("yes" if most <= mean * bound + 1e-9 else "no", text, figure, figure)
