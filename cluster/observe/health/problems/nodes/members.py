"""Checks each running member: its drain, its return without data, and its clock."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from cluster.analysis.node_clocks import clock_skew_or_zero_us
from cluster.observe.health.advice_step import AdviceStep, Case, own_steps
from cluster.observe.health.rule import Rule
from cluster.observe.health.statements import info_finding, sorted_nodes
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.nodes.removal import will_be_removed
from cluster.observe.state.nodes.service import drain_of
from cluster.observe.view.model import DEMO_LAUNCHERS
from cluster.observe.wording.commands import (
    address_of,
    own_command,
)
from cluster.observe.wording.event_log import clock_skew_text
from cluster.util.grammar import joined, singular_or_plural
from cluster.values.fault_amounts import describe_amount
from cluster.values.faults import FAULTS
from cluster.values.members import MemberState
from cluster.values.observer.findings import Finding


def check_drains(assessment: Assessment) -> Iterator[Finding]:
    """Report each node that is transferring its partitions to other nodes, or that has done so."""
    membership = assessment.membership
    for name in membership.observers:
        drain = drain_of(assessment.view.nodes[name])
        if drain is None or membership.majority_state(name) is not MemberState.ALIVE:
            continue
        if drain.done and not drain.leaving:
            text = f"{name} is drained, and owns no partitions"
            yield info_finding("node-draining", text, subcode="drained", nodes=[name])
        if drain.done:
            continue
        text, subcode = f"{name} is being drained", "staying"
        if drain.leaving:
            text, subcode = f"{name} is leaving", "leaving"
        detail = drain.waiting_on and f"and is waiting for {drain.waiting_on}"
        yield info_finding("node-draining", text, subcode=subcode, nodes=[name], detail=detail)


def check_blocked_changes(assessment: Assessment) -> Iterator[Finding]:
    """Report the transfers and drains that wait for an absent member which no timer will remove."""
    view = assessment.view
    absent = {name for name in assessment.down if not will_be_removed(view, name)}
    absent.difference_update(assessment.membership.observers)
    if not absent or assessment.is_external:
        return
    for node in assessment.live_nodes:
        if (drain := drain_of(node)) and not drain.done:
            awaited = absent.intersection(drain.awaited)
            change = "leave" if drain.leaving else "drain"
            subcode, subject = "drain", f"The {change} of {node.name} waits"
        else:
            awaited = absent & {name for row in node.transfers.values() for name in row.awaited}
            subcode, subject = "transfer", f"The transfers to {node.name} wait"
        if names := sorted_nodes(awaited):
            text = f"{subject} for {joined(names)}"
            if node.damaged_partitions:
                text += (
                    f", which might have the only intact copy of a corrupt record on {node.name}"
                )
            yield info_finding("change-blocked", text, subcode=subcode, nodes=names)


def check_empty_returns(assessment: Assessment) -> Iterator[Finding]:
    names = assessment.nodes_with("returned-empty")
    if not names or assessment.wiped or assessment.lost_partitions:
        return  # An alarm about lost data has its own steps.
    text = f"{joined(names)} returned without {singular_or_plural(names, 'its', 'their')} data"
    step = f"unless you replaced the disk, check that the data volume of {joined(names)} is mounted"
    if assessment.view.launcher in DEMO_LAUNCHERS:
        step = ""
    yield info_finding("returned-empty", text, nodes=names, next_step=step)


def check_clocks(assessment: Assessment) -> Iterator[Finding]:
    """Report each skewed clock. If most nodes have the same offset, the local clock is wrong."""
    nodes = assessment.view.nodes
    offsets = {name: nodes[name].clock_ahead_us for name in assessment.membership.observers}
    median = sorted(offsets.values())[len(offsets) // 2]
    if median:
        text = clock_skew_text("This computer's", -median).text
        yield info_finding("clock-skew", text, subcode="local")
    for name, offset in offsets.items():
        if clock_skew_or_zero_us(offset, median):
            text = clock_skew_text(f"{name}'s", offset - median).text
            yield info_finding("clock-skew", text, subcode="node", nodes=[name])
    # An injected offset changes only the timestamps of writes, so it can't be measured.
    for fault in assessment.view.incident_log.cluster.host_faults:
        row = FAULTS[fault.kind]
        if row.effect == "clock" and fault.subject in offsets:
            text = f"{fault.subject}'s clock is off by {describe_amount(row, fault.amount)}"
            yield info_finding("clock-skew", text, subcode="injected", nodes=[fault.subject])


def drain_advice(case: Case) -> Iterator[AdviceStep]:
    """Yield the steps for the drained nodes without which their side can't store a write."""
    for name in case.assessment.nodes_with("drained"):
        side = case.assessment.side_of(name)
        if side is not None and not side.writable:
            command = own_command("drain", "--undo", address_of(case.assessment.view, name))
            text = f"{name} is drained, and stores no writes. To use it again, run {command}."
            yield AdviceStep(text, action="undo-drain", nodes=[name])


RULES: Final = (
    Rule(
        "change-blocked",
        check_blocked_changes,
        "info",
        "A join, a drain or a leave can't finish until an absent member returns or is forgotten.",
        subcodes={
            "transfer": "A node can't receive partitions, because an absent member has them.",
            "drain": "A node can't hand over its partitions, because a new owner is absent.",
        },
        tone="warn",
        allows_service=True,
        shown="always",
    ),
    Rule(
        "returned-empty",
        check_empty_returns,
        "info",
        "A masterless node restarted with an empty data directory within the last hour.",
        shown="always",
        dashboard="news",
        advice=(own_steps,),
    ),
    Rule(
        "node-draining",
        check_drains,
        "info",
        "A node is moving its partitions to other nodes.",
        shown="always",
        screen="ring",
        dashboard="news",
        subcodes={
            "drained": "The drain has finished, and the node is still running.",
            "leaving": "The node leaves the cluster afterwards.",
            "staying": "The node stays in the cluster afterwards.",
        },
        advice=(drain_advice,),
    ),
    Rule(
        "clock-skew",
        check_clocks,
        "info",
        "The clock of a node, or of the computer that runs the command, differs from the other "
        "clocks. The offset exceeds 1.5 s, and no late message explains it.",
        shown="always",
        subcodes={
            "local": "The clock of the computer that runs the command differs.",
            "node": "The clock of the listed node differs.",
        },
    ),
    Rule(
        "clock-skew/injected",
        check_clocks,
        "info",
        "The `clock` command of a demo or a simulation has offset the timestamps of the listed node.",
        shown="always",
        dashboard="news",
    ),
)
