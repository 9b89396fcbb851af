"""Measured checks, such as "no acknowledged write lost".

A check appears once it has been measured, always with its figures, and stays visible if it is violated.
A total says that it is one, and has no green mark while requests fail or data is missing.
"""

from __future__ import annotations

from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.availability import OUTAGE_BOUND_US
from cluster.analysis.masters import split_brain_duration_us, terms_with_several_masters
from cluster.observe.health.findings import assess_health
from cluster.observe.state.assessment import Assessment, Side, assess
from cluster.observe.state.data.client_writes import read_back_result
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.nodes.connection import is_disconnected
from cluster.observe.state.requirements import outdated_replicas
from cluster.util.glyphs import Glyphs
from cluster.util.grammar import counted, join_spaced
from cluster.util.percentages import format_percent
from cluster.util.quantities import duration
from tui.draw.frame import StyledSpan
from tui.explain.ring_state import sides_in_order
from tui.explain.stages import scene_incident
from tui.scene import Scene

CheckMark = Literal["yes", "no", "open", "pending"]
"""The status of a checked guarantee. The status is "pending" until the guarantee has been tested.
"""
NO_WRITE_LOST: Final = "No acknowledged write lost"
ALL_DATA_REACHABLE: Final = "All data is reachable"
_SIDES_MAX: Final = 3
"""Number of sides of a split up to which each side has its own check."""


class GuaranteeResult(Struct, frozen=True):
    """A guarantee of the cluster, such as "no write is lost", with the measurement that shows
    whether it holds.
    """

    mark: CheckMark
    text: str
    figure: str
    brief: str
    """The check and its figure in at most 34 characters."""
    is_audit: bool = False
    """Whether the result comes from the audit, which looks for acknowledged writes."""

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
    if is_disconnected(scene.view, scene.now):
        return [GuaranteeResult("pending", "Nothing can be checked", "no reports", "no reports")]
    results = [
        _check_read_back(scene),
        _check_durability(scene),
        _check_own_writes(scene),
        _check_single_master(scene),  # These two come early, in case not all checks fit.
        _check_no_discarded_writes(scene),
        *_check_data(assess(scene.view, scene.now)),
        _check_replicas_current(scene),
        _check_writes_acknowledged(scene),
        _check_availability(scene),
    ]
    results = [*_about_clients(scene, results), _check_membership_agreement(scene)]
    return [check for check in results if check is not None]


def check_read_write_guarantees(scene: Scene) -> list[GuaranteeResult]:
    """Return the guarantees about client reads and writes, each with its measured result."""
    results = [
        _check_durability(scene),
        _check_own_writes(scene),
        _check_single_master(scene),
        _check_no_discarded_writes(scene),
        _check_writes_acknowledged(scene),
        _check_availability(scene),
    ]
    return _about_clients(scene, results)


def _about_clients(scene: Scene, results: list[GuaranteeResult | None]) -> list[GuaranteeResult]:
    """Return the measured results, without a green mark unless clients are served at present."""
    measured = [check for check in results if check is not None]
    if not assess_health(scene.view, scene.now).effect.is_impaired:
        return measured
    return [replace(check, mark="pending") if check.mark == "yes" else check for check in measured]


def _is_data_missing(scene: Scene) -> bool:
    """Return whether data is lost or out of reach. A successful request then proves nothing."""
    assessment = assess(scene.view, scene.now)
    return assessment.has_lost_data or bool(assessment.unreachable)


def _has_lost_own_write(scene: Scene) -> bool:
    return any(write.fate in ("missing", "lost") for write in scene.view.clients.own_writes)


def _check_read_back(scene: Scene) -> GuaranteeResult | None:
    result = read_back_result(scene.view)
    if result is None:
        return None
    marks: dict[str, CheckMark] = {"passed": "yes", "failed": "no", "unverified": "pending"}
    text = "Every node finds the writes"
    return GuaranteeResult(marks[result.state], text, result.brief, result.brief)


def audit_result(mark: CheckMark, figure: str, brief: str) -> GuaranteeResult:
    return GuaranteeResult(mark, NO_WRITE_LOST, figure, brief, is_audit=True)


def _check_own_writes(scene: Scene) -> GuaranteeResult | None:
    """Return the result of looking for the user's acknowledged writes on the disks."""
    writes = scene.view.clients.own_writes
    fates = [write.fate for write in writes]
    if not fates:
        return None
    incident = scene_incident(scene)
    since = incident.began if incident is not None else 0
    mark: CheckMark = "yes"
    count, state = 0, "lost"
    if "lost" in fates:
        mark, count = "no", fates.count("lost")
    elif "missing" in fates:
        mark, count, state = "open", fates.count("missing"), "missing"
    elif discarded := sum(write.is_discarded and write.began >= since for write in writes):
        mark, count, state = "no", discarded, "discarded"
    elif _is_data_missing(scene):
        mark = "pending"
    figure = f"{count} of {len(fates)} {state}"
    brief = f"your writes: {figure}"
    return GuaranteeResult(mark, "Your writes are kept", figure, brief, is_audit=True)


def _check_durability(scene: Scene) -> GuaranteeResult | None:
    """Return the result of the last audit, which reads back a sample of the acknowledged writes."""
    load = scene.view.load
    if load is None or load.unreadable < 0 or not load.audited:
        return None
    figure = f"in a sample of {load.audited:,}"
    assessment = assess(scene.view, scene.now)
    if not load.unreadable:
        if _is_data_missing(scene) or _has_lost_own_write(scene):
            return None  # The sample doesn't cover the data that is known to be missing.
        accounts = incident_accounts(scene.view, scene.now)
        if any(each.confirmed and each.began > scene.view.audited_at for each in accounts):
            outdated = "not rechecked yet"
            return audit_result("pending", outdated, f"lost writes: {outdated}")
        # A workload that reuses its keys has the same sample size each time, so audits are numbered.
        check = f"check {load.audits}" if load.audits else "check"
        return audit_result("yes", figure, f"{check}: 0 of {load.audited:,} writes lost")
    mark: CheckMark = "no"
    count, state = assessment.lost_writes, "lost"
    if not count:
        mark, count = "open", assessment.unconfirmed_writes
    if not assessment.lost_writes or assessment.unreachable:
        state = "unreadable"
    brief = f"{count:,} of {load.audited:,} sampled writes {state}"
    return audit_result(mark, f"{count:,} {state} {figure}", brief)


def _check_writes_acknowledged(scene: Scene) -> GuaranteeResult | None:
    """Report whether all client writes were acknowledged, and how many were not. This differs from
    the event log, which reports individual attempts.
    """
    load = scene.view.load
    if load is None or not load.acknowledged:
        return None
    missed = load.failed + load.maybe
    text = f"{counted(load.acknowledged, 'write')} acknowledged"
    if not missed:  # The client lanes can show failed attempts beside this check.
        mark: CheckMark = "open" if _is_data_missing(scene) else "yes"
        return GuaranteeResult(
            mark, text, "0 failed after retries", "0 writes failed after retries"
        )
    result = "unacked" if load.maybe else "failed"
    return GuaranteeResult(
        "open",
        text,
        f"{missed:,} {result} since start",
        f"{counted(missed, 'write')} {result} since start",
    )


def _check_availability(scene: Scene) -> GuaranteeResult | None:
    """Report the availability since the start, as the `compare` command computes it. While
    requests fail, the share is omitted, because the verdict gives the current one.
    """
    load = scene.view.load
    if load is None or load.answered < 0:
        return None
    if assess_health(scene.view, scene.now).effect.fails:
        return GuaranteeResult("no", "All requests are served", "not now", "requests fail now")
    outage = max(load.outage_us, load.unwritten_us)
    short = outage <= OUTAGE_BOUND_US
    only_writes = load.unwritten_us > load.outage_us
    noun = "write outage" if only_writes else "longest outage"
    mark: CheckMark = "yes" if short else "open"
    if mark == "open" and outage <= scene.view.calm_outage_us:
        mark = "pending"  # The bound applies to failures, and no failure has caused this outage.
    if _is_data_missing(scene):
        mark = "open"
    text = f"{format_percent(load.answered, 1)} served since start"
    figure = "no outage" if short else f"{noun} {duration(outage)}"
    # Retries can hide an outage, and a warning beside "100% served" would have no visible cause.
    return GuaranteeResult(mark, text, figure, figure if load.answered == 1 and not short else text)


def _check_single_master(scene: Scene) -> GuaranteeResult | None:
    """Report whether two nodes ever acted as master at the same time. Return None for architectures
    that don't elect a master.
    """
    kind, periods = architecture_of(scene.view), scene.view.masters.terms
    if kind not in ("failover", "majority") or not periods:
        return None
    if kind == "majority":
        # A deposed master can keep acting until it learns of the new term, but it can't commit.
        shared = terms_with_several_masters(periods)
        figure = f"two masters in {counted(len(shared), 'term')}" if shared else "so far"
        brief = figure if shared else "one master per term"
        return GuaranteeResult("no" if shared else "yes", "No term has two masters", figure, brief)
    overlap = split_brain_duration_us(periods, scene.now)
    figure = f"several masters for {duration(overlap)}" if overlap else "so far"
    brief = figure if overlap else "one master at a time"
    return GuaranteeResult("no" if overlap else "yes", "One master at a time", figure, brief)


def _check_no_discarded_writes(scene: Scene) -> GuaranteeResult | None:
    """Report how many keys lost acknowledged writes. Return None unless the architecture is
    `failover`, the only one that discards such writes.
    """
    if architecture_of(scene.view) != "failover":
        return None
    count = assess(scene.view, scene.now).discarded_writes
    figure = f"{counted(count, 'key')} lost writes in all"
    return GuaranteeResult("no" if count else "yes", "No acked write discarded", figure, figure)


def _check_membership_agreement(scene: Scene) -> GuaranteeResult | None:
    """Report whether the nodes agree on membership. A network split counts as disagreement even
    before the nodes have detected the split.
    """
    membership = member_agreement(scene.view, scene.now)
    live, text = len(membership.observers), "Nodes agree on membership"
    if live < 2:
        return None
    if sides := sides_in_order(scene):
        sizes = f": {' | '.join(str(len(side)) for side in sides)}" if len(sides) <= 4 else ""
        figure = f"split, {len(sides)} sides{sizes}"
        return GuaranteeResult("no", text, figure, figure)
    agreeing = live if membership.all_agree else min(membership.agreeing_node_count, live)
    figure = f"{agreeing} of {live} views agree"
    return GuaranteeResult("yes" if membership.all_agree else "open", text, figure, figure)


def _check_replicas_current(scene: Scene) -> GuaranteeResult | None:
    """Report the running replicas of an external system that lack data, if there are any."""
    outdated = outdated_replicas(scene.view)
    if not outdated:
        return None
    worst = min(outdated.values(), key=lambda each: (each.state != "diverged", each.is_catching_up))
    label = worst.label
    names = [name for name, each in outdated.items() if each.label == label]
    mark: CheckMark = "open" if worst.state != "diverged" and worst.is_catching_up else "no"
    brief = f"{counted(len(names), 'replica')} {label}"
    return GuaranteeResult(mark, "Replicas are current", f"{join_spaced(names, 2)} {label}", brief)


def _check_data(assessment: Assessment) -> list[GuaranteeResult]:
    """Report whether clients can read the stored data."""
    if not assessment.replicas or not assessment.read_quorum:
        return []
    if assessment.is_external:
        return _check_external_quorum(assessment)
    if assessment.architecture != "masterless" and not assessment.masters:
        return [GuaranteeResult("no", "A master is serving", "no master", "no master is serving")]
    if assessment.is_split and len(assessment.sides) <= _SIDES_MAX:
        return [_check_side(assessment, side) for side in assessment.sides]
    mark, figure = _rate_reachability(assessment)
    return [GuaranteeResult(mark, ALL_DATA_REACHABLE, figure, figure)]


def _rate_reachability(assessment: Assessment) -> tuple[CheckMark, str]:
    total = len(assessment.replicas)
    if assessment.unreachable:
        word = "may be missing" if assessment.started_empty else "unreachable"
        if assessment.unreachable <= assessment.certainly_lost:
            word = "lost"
        return "no", f"{len(assessment.unreachable)} of {total} partitions {word}"
    if assessment.unreadable:
        return "no", f"{len(assessment.unreadable)} of {total} partitions unreadable"
    if assessment.wiped or assessment.lost_partitions:
        return "no", "writes might be lost"
    if assessment.has_lost_data:
        return "no", "writes were lost"
    # Only the nodes that are out of reach might have the latest writes.
    if assessment.is_split or assessment.below_quorum or not assessment.is_all_data_reachable:
        return "open", "reads can miss recent writes"
    if assessment.has_faulty_links:
        return "open", "some links are faulty"
    return "yes", f"{total} of {total} partitions readable"


def _check_side(assessment: Assessment, side: Side) -> GuaranteeResult:
    """Report what one side can read. The check never passes, because the network is split."""
    partitions = len(assessment.replicas)
    names, count = join_spaced(side.nodes, 4), len(side.readable)
    mark: CheckMark = "open" if count == partitions else "no"
    share = f"{count} of {partitions}"
    if side.is_impaired and count:
        share = f"up to {share}"
    elif assessment.started_empty - side.readable and side.writable:
        share = f"at least {share}"  # A partition that started empty can still be complete.
    figure = f"{share} partitions"
    brief = f"{names} can read {share}"
    return GuaranteeResult(mark, f"Readable through {names}", figure, brief)


def _check_external_quorum(assessment: Assessment) -> list[GuaranteeResult]:
    counts, quorum = assessment.replica_counts, assessment.read_quorum
    if len(counts) <= quorum:
        return []
    total, safe = sum(counts), sum(counts[quorum:])
    figure = f"{safe} of {total} partitions"
    text = f"Quorum of {quorum} {'on some side' if assessment.is_split else 'reachable'}"
    return [GuaranteeResult("yes" if safe == total else "no", text, figure, f"quorum for {figure}")]
