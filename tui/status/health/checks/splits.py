"""Checks for a network split, and reports which requests each side can serve."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain
from typing import Final

from msgspec.structs import replace

from cluster.values.findings import Finding
from cluster.values.members import MemberState, NodeId
from tui.status.health.checks.masters import term_suffix
from tui.status.health.incidents import split_sides_text
from tui.status.health.secrets import find_secret_mismatch, lone_node_secret_mismatch
from tui.status.health.statements import SHORT_NAMES_MAX, info_finding, sorted_nodes
from tui.status.state.agreement import MemberViews, NodeGroups, member_agreement
from tui.status.state.assessment import Assessment, Side
from tui.status.state.incident_accounts import incident_accounts
from tui.status.state.system import down_since_first_poll, engine_info
from tui.status.text.external_systems import (
    JOIN_DATA,
    diverged_data_findings,
    reconnect_conditions_and_actions,
    unconnected_nodes_text,
)
from tui.view.format import (
    capitalized,
    counted,
    duration,
    join_spaced,
    joined,
    singular_or_plural,
    with_verb,
)
from tui.view.model import ClusterView

NAMED_MAX: Final = 60
"""Maximum width in columns of the node names that describe a split. Longer names are abbreviated to
their distinguishing parts.
"""
_SHORT_SPLIT_MAX: Final = 60
"""Columns that an 80-column dashboard has for the verdict during a split."""


def check_split(assessment: Assessment) -> Iterator[Finding]:
    """Report the sides of a split. The alarm is raised once the sides consider each other dead."""
    view, now, membership = assessment.view, assessment.now, assessment.membership
    if mismatch := find_secret_mismatch(view, membership, now):
        yield mismatch.alarm
        return
    if membership.sides:
        yield _split_alarm(membership.sides)
    elif impact := unconnected_nodes_text(view, membership.observers):
        yield Finding("unconnected", impact, nodes=membership.observers, subcode="no-peers")
    elif notice := lone_node_secret_mismatch(view, now):
        yield notice
    if not assessment.is_split:
        return
    groups = tuple(side.nodes for side in assessment.sides)
    if not _is_detected(membership):
        yield _undetected_split_finding(view, now, groups)
        has_quorum = any(side.service != "no-quorum" for side in assessment.sides)
        if assessment.architecture == "majority" and not has_quorum:
            yield _total_outage_finding(assessment, list(chain(*groups)))
        return
    yield split_sides_finding(view, now, groups)
    if not assessment.is_external:
        yield from split_service_findings(assessment)


def _is_detected(membership: MemberViews) -> bool:
    """Return whether one side has declared another dead. A lone node might not do the same."""
    if membership.sides:
        return True
    for name, *others in membership.network_groups:
        is_accused = not others and name in membership.suspicions
        if is_accused and membership.majority_state(name) is MemberState.DEAD:
            return True
    return False


def _split_alarm(sides: NodeGroups) -> Finding:
    """Return an alarm that names the nodes outside the largest side, or all nodes in a tie."""
    largest, *others = sides
    if len(largest) > len(others[0]):
        minority = tuple(chain(*others))
        impact = f"{joined(minority, len(minority))} cannot reach the other nodes"
        return Finding("split", impact, nodes=minority, subcode="minority")
    impact = f"the sides {' | '.join(map(' '.join, sides))} cannot reach each other"
    return Finding("split", impact, nodes=tuple(chain(*sides)), subcode="even")


def _split_began(view: ClusterView, now: int, groups: NodeGroups) -> int | None:
    """Return the time of the earliest unresolved failure among the nodes of a split, if known."""
    members = set(chain(*groups))
    failures = [
        each
        for each in incident_accounts(view, now)
        if not each.ended and (each.sides or each.subject in members)
    ]
    if not failures:
        return None
    # Nodes that are still unreachable take precedence over nodes that are rejoining.
    first = min(failures, key=lambda each: (bool(each.stage("back").began), each.began))
    if down_since_first_poll(view, first):
        return None
    return first.began


def _undetected_split_finding(view: ClusterView, now: int, groups: NodeGroups) -> Finding:
    text = short = split_sides_text(groups)
    if began := _split_began(view, now, groups):
        text += f" ({duration(now - began)})"
    subcode = "split"
    if member_agreement(view, now).split.is_injected:
        subcode = "cut-off"
    return info_finding("several-failed", text, short, subcode=subcode, nodes=chain(*groups))


def split_sides_finding(view: ClusterView, now: int, groups: NodeGroups) -> Finding:
    state = "is split"
    if began := _split_began(view, now, groups):
        state = f"has been split for {duration(now - began)}"
    sides = " | ".join(join_spaced(group, 8) for group in groups)
    if len(sides) > NAMED_MAX:  # Long names are counted, not abbreviated.
        sides = " | ".join(join_spaced(group, 1) for group in groups)
    short = split_sides_text(groups)
    if len(short) > _SHORT_SPLIT_MAX:
        short = f"The cluster is split into {len(groups)} sides"
    detail = ""
    if engine_info(view) is not None and sum(map(len, groups)) == len(view.nodes):
        detail = "although every node responds to polls"
    return info_finding(
        "split-sides", f"The cluster {state}: {sides}", short, nodes=chain(*groups), detail=detail
    )


def split_service_findings(assessment: Assessment) -> Iterator[Finding]:
    """State which sides accept requests."""
    accepting: list[NodeId] = []
    rejecting: list[NodeId] = []
    for side in assessment.sides:
        if side.service == "writes":
            accepting += side.nodes
        else:
            rejecting += side.nodes
    if assessment.architecture == "masterless":
        if rejecting or not _can_writes_time_out(assessment):
            yield _quorum_service_finding(assessment, accepting, rejecting)
        yield from _partial_read_findings(assessment)
        yield info_finding("no-arbiter", "No side takes precedence over another")
        return
    if not accepting:
        yield _total_outage_finding(assessment, rejecting)
        return
    if assessment.architecture == "primary" and assessment.unreadable - assessment.started_empty:
        # The master handles one request at a time, so a missing worker can stall all of them.
        text = f"Requests fail on every side: {assessment.masters[0]} cannot reach all workers"
        short = "Requests fail on every side"
        yield info_finding(
            "split-service", text, short, subcode="workers-unreachable", nodes=accepting + rejecting
        )
        return
    without_master: list[Side] = []
    for side in assessment.sides:
        if side.service == "writes" and side.master is not None:
            yield _side_master_finding(assessment, side, side.master)
        else:
            without_master.append(side)
    if without_master:
        yield _rejecting_sides_finding(assessment, without_master)


def _can_writes_time_out(assessment: Assessment) -> bool:
    return any(side.is_impaired and side.writable for side in assessment.sides)


def _quorum_service_finding(
    assessment: Assessment, accepting: list[NodeId], rejecting: list[NodeId]
) -> Finding:
    if not rejecting:
        subject = "Both sides" if len(assessment.sides) == 2 else "All sides"
        text = f"{subject} accept writes"
        finding = info_finding("split-service", text, subcode="all-write")
        if assessment.most_unreadable:
            text += "; some reads fail"
        elif assessment.started_empty:
            text += "; reads can miss data"
        return replace(finding, summary=text, short=text)
    quorum = assessment.write_quorum
    # Such a node can still store a write, whose outcome is then unknown.
    operations = "reads or writes"
    if any(side.readable and not side.writable for side in assessment.sides):
        operations = "writes"
    subject = f"{joined(rejecting)} cannot confirm {operations}"
    detail, short = "", subject
    if accepting and not _can_writes_time_out(assessment):
        short = f"Only {joined(rejecting, SHORT_NAMES_MAX)} cannot confirm {operations}"
        detail = f"but {joined(accepting, 8)} can"
    return info_finding(
        "split-service",
        f"{subject} at the default quorum of {quorum}",
        short,
        subcode="no-quorum",
        nodes=rejecting,
        detail=detail,
    )


def _partial_read_findings(assessment: Assessment) -> Iterator[Finding]:
    """Report each side that accepts writes, but lacks the earlier data of some partitions."""
    for side in assessment.sides:
        missing = side.holders.count(())
        if side.service == "writes" and missing:
            text = f"{with_verb(side.nodes, 'has', 'have')} no replica of {counted(missing, 'partition')}"
            yield info_finding("split-service", text, subcode="partial-reads", nodes=side.nodes)


def _total_outage_finding(assessment: Assessment, nodes: list[NodeId]) -> Finding:
    missing = "a master"
    if all(side.service == "no-quorum" for side in assessment.sides):
        missing = f"a quorum of {assessment.write_quorum}"
    elif assessment.masters:
        missing = "a master and a quorum"
    text = f"All requests fail: no side has {missing}"
    short = "All requests fail"
    return info_finding("split-service", text, short, subcode="none-serves", nodes=nodes)


def _side_master_finding(assessment: Assessment, side: Side, master: NodeId) -> Finding:
    led = [name for name in side.nodes if name != master]
    text = f"{master} has no followers"
    if led:
        text = f"{master} leads {joined(led, 8)}"
    return info_finding(
        "master-leads", text + term_suffix(assessment.view, master), nodes=[master, *led]
    )


def _rejecting_sides_finding(assessment: Assessment, sides: list[Side]) -> Finding:
    """Describe all sides that reject requests in one finding, because the verdict shows one effect."""
    nodes = sorted_nodes(name for side in sides for name in side.nodes)
    subject = joined(nodes, 8)
    has = singular_or_plural(nodes, "has", "have")
    rejects = singular_or_plural(nodes, "rejects", "reject")
    if assessment.has_fixed_master:
        subcode = "master-unreachable"
        text = f"{subject} cannot reach {assessment.masters[0]} and {rejects} all requests"
    elif all(side.service == "no-quorum" for side in sides):
        subcode, text = "no-majority", f"{subject} {has} no quorum and {rejects} requests"
    else:
        subcode, text = "no-master", f"{subject} {has} no master yet"
    short = f"{joined(nodes, SHORT_NAMES_MAX)} {rejects} all requests"
    others = [other for other in assessment.sides if other not in sides]
    if all(other.writable and not other.is_impaired for other in others):
        short = f"Only {joined(nodes, SHORT_NAMES_MAX)} {rejects} requests"
        serving = [name for other in others for name in other.nodes]
        if len(nodes) > SHORT_NAMES_MAX and len(serving) == 1:
            short = f"Requests fail, except through {joined(serving)}"
    return info_finding("split-service", text, short, subcode=subcode, nodes=nodes)


def check_split_remedies(assessment: Assessment) -> Iterator[Finding]:
    """Report the steps that rejoin the nodes or the databases of an external system."""
    view = assessment.view
    if assessment.membership.sides:
        for condition, action in reconnect_conditions_and_actions(view):
            yield info_finding(
                "remedy", f"{capitalized(condition)}: {action}", subcode="join-nodes"
            )
    for finding in diverged_data_findings(view):
        text = f"{capitalized(JOIN_DATA)}: {finding.detail}"
        yield info_finding("remedy", text, subcode="join-data", nodes=finding.nodes)
